// Shows the values at the pointer, from the table below each chart.
for (const chart of document.querySelectorAll("figure.chart")) {
  const svg = chart.querySelector("svg"), at = chart.querySelector(".at"), tip = chart.querySelector(".tip");
  const names = [...chart.querySelectorAll("th")].map((cell) => cell.textContent);
  const rows = [...chart.querySelectorAll("tbody tr")];
  const show = (event) => {
    const box = svg.getBoundingClientRect();
    const x = ((event.clientX - box.left) / box.width) * 100;
    let nearest = null;
    for (const row of rows) {
      if (!nearest || Math.abs(row.dataset.x - x) < Math.abs(nearest.dataset.x - x)) nearest = row;
    }
    if (!nearest) return;
    const values = [...nearest.cells].map((cell, index) => [names[index], cell.textContent]);
    tip.textContent = values.filter(([, value]) => value).map(([name, value]) => `${name} ${value}`).join(" · ");
    for (const end of ["x1", "x2"]) at.setAttribute(end, `${nearest.dataset.x}%`);
    at.style.visibility = "visible";
  };
  svg.addEventListener("pointermove", show);
  svg.addEventListener("pointerdown", show);
  svg.addEventListener("pointerleave", (event) => {
    // A finger that is lifted leaves, too.
    if (event.pointerType === "touch") return;
    at.style.visibility = "hidden";
    tip.textContent = "";
  });
}
// On paper nothing can be opened.
addEventListener("beforeprint", () => {
  for (const details of document.querySelectorAll("main > details")) details.open = true;
});
