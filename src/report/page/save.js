// Saves a chart as a file. Each chart has a picture of itself in a template.
for (const chart of document.querySelectorAll("figure.chart")) {
  const button = chart.querySelector("button.save");
  button.hidden = false;
  button.addEventListener("click", () => {
    const picture = chart.querySelector("template").content.firstElementChild;
    const text = new XMLSerializer().serializeToString(picture);
    const words = chart.querySelector("figcaption").textContent.toLowerCase().match(/[a-z0-9.]+/g);
    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([text], { type: "image/svg+xml" }));
    link.download = `${words.join("-")}.svg`;
    link.click();
  });
}
