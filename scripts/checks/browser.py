"""Opens the report of results in Chromium as its readers do, and checks what they see.

usage: python -m scripts.checks.browser DIR [DIR ...]

DIR is the --output-dir of `s3mq bench` or `capacity`.
At the width of a phone and of a desk, light and dark: the page logs no error,
fetches nothing, scrolls in one direction only, and axe-core finds nothing that keeps people out. At a desk, no table is cut off,
and the first screen of 1,300 x 900 has the verdict, a chart at full width and the top of the table. Its figures are those of {rate}.json,
its bars are as long as their labels say, and a chart shows its values under the pointer.

Each chart is saved with its button. Those files and the picture of `report -o latency.svg` must stand alone, light and dark:
they load as an image, their text is legible and neither cut off nor covered, and their lines differ in more than colour.
Exits with 1 where something is wrong.

Needs Chromium, and the Python packages playwright and axe-playwright-python.
"""

import argparse
import base64
import itertools
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, sync_playwright

from scripts.built import add_binary_option
from scripts.checks.decisions import milliseconds

DESK, HEIGHT = 1300, 900
WIDTHS = (360, DESK)
CUT_OFF = "regions => regions.filter(one => one.scrollWidth > one.clientWidth).map(one => one.ariaLabel)"
FIRST_SCREEN = {"the verdict": "h1", "the table": "[aria-label=Answer] tbody tr", "a chart": "figure.chart .legend"}
# WCAG's least contrast for text.
MIN_CONTRAST = 4.5
TEXTS = """texts => texts.filter(one => !one.closest('.halo')).map(one =>
    ({words: one.textContent, colour: getComputedStyle(one).fill, ...one.getBoundingClientRect().toJSON()}))"""
LINES = """lines => lines.filter(one => one.querySelector('.marker')).map(one => {
    const style = getComputedStyle(one.querySelector('.line'));
    return {name: one.dataset.name, fill: style.fill, look: style.strokeDasharray + one.querySelector('.marker').getAttribute('d')};
})"""
BARS = """figure => [...figure.querySelectorAll('.track:not(:has(.broken))')].map(track => ({
    label: track.nextElementSibling.textContent,
    pixels: [...track.children].reduce((sum, part) => sum + part.getBoundingClientRect().width, 0),
}))"""
LOADS = "source => Object.assign(new Image(), {src: source}).decode().then(() => true, () => false)"


def below_the_fold(page: Page) -> list[str]:
    """What belongs on the first screen, and isn't wholly there."""
    boxes = {name: page.locator(selector).first.bounding_box() for name, selector in FIRST_SCREEN.items()}
    return [name for name, box in boxes.items() if not box or box["y"] + box["height"] > HEIGHT]


def expected(directory: str) -> list[list[float]]:
    """The p50 and the p99 of each rate in milliseconds, from the JSON. A collapsed rate has none."""
    rows = []
    for file in sorted(Path(directory).glob("*.json"), key=lambda file: float(file.stem)):
        result = json.loads(file.read_text())["result"]
        if result["verdict"]["outcome"] != "collapsed":
            rows.append([result["consumer"]["latency"][name] / 1e3 for name in ("p50_us", "p99_us")])
    return rows


def shown(page: Page) -> list[list[float]]:
    """The same figures as the answer's table has them."""
    head, *rows = page.eval_on_selector_all("[aria-label=Answer] tr", "rows => rows.map(row => [...row.cells].map(cell => cell.textContent))")
    cells = [[row[head.index(name)] for name in ("p50", "p99")] for row in rows]
    return [[milliseconds(cell) for cell in row] for row in cells if row[0] != "-"]


def bars_out_of_scale(page: Page) -> list[str]:
    """The bars of stages whose length on the screen doesn't fit their label, judged by the longest whole bar."""
    bars = [bar for bar in page.locator("figure.bars").first.evaluate(BARS) if bar["label"].endswith("s")]
    amounts = [milliseconds(bar["label"].split(" to ")[-1].removeprefix("over ")) for bar in bars]
    pixels_per_ms = max((bar["pixels"] for bar in bars), default=0) / max(amounts, default=1)
    return [bar["label"] for bar, ms in zip(bars, amounts) if abs(bar["pixels"] - ms * pixels_per_ms) > 3 + pixels_per_ms + 0.01 * bar["pixels"]]


def check(browser, report, directories):
    problems = []
    for scheme in ("light", "dark"):
        for width in WIDTHS:
            page = browser.new_page(viewport={"width": width, "height": HEIGHT}, color_scheme=scheme)
            here = f"{scheme}, {width} px: "
            page.on("console", lambda message: problems.append(f"{here}the console says {message.text}"))
            page.on("pageerror", lambda error: problems.append(f"{here}an error: {error}"))
            requests = []
            page.on("request", lambda request: requests.append(request.url))
            page.goto(report.as_uri())
            if len(requests) != 1:
                problems.append(f"{here}it fetches {requests[1:]}")
            if width == DESK and (below := below_the_fold(page)):
                problems.append(f"{here}the first screen lacks {below}")
            if page.locator("figure.chart").first.bounding_box()["width"] < 0.9 * width:
                problems.append(f"{here}the main chart doesn't have the full width")
            if wrong := bars_out_of_scale(page):
                problems.append(f"{here}these bars are out of scale: {wrong}")
            page.evaluate("document.querySelectorAll('details').forEach(details => details.open = true)")
            overflow = page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")
            if overflow > 0:
                problems.append(f"{here}it is {overflow} px wider than the window")
            if cut := page.eval_on_selector_all(".scroll" if width == DESK else "[aria-label=Answer]", CUT_OFF):
                problems.append(f"{here}these tables are cut off: {cut}")
            for violation in Axe().run(page).response["violations"]:
                nodes = [node["html"][:200] for node in violation["nodes"][:3]]
                problems.append(f"{here}{violation['id']}: {violation['help']}: {nodes}")
            chart = page.locator("figure.chart .plot > svg").first
            chart.scroll_into_view_if_needed()
            chart.hover()
            if not page.locator("figure.chart .tip").first.inner_text():
                problems.append(f"{here}a chart shows no value under the pointer")
            if len(directories) == 1 and any(Path(directories[0]).glob("*.json")) and not all(
                abs(a - b) <= 0.51 + 0.005 * a for mine, theirs in zip(expected(directories[0]), shown(page), strict=True)
                for a, b in zip(mine, theirs, strict=True)
            ):
                problems.append(f"{here}the figures are {shown(page)}, and should be {expected(directories[0])}")
            page.close()
    return problems


def save_charts(browser: Browser, report: Path) -> list[Path]:
    """Presses the button of each chart, and returns the files that arrive."""
    page = browser.new_page()
    page.goto(report.as_uri())
    page.evaluate("document.querySelectorAll('main > details').forEach(details => details.open = true)")
    files = []
    for chart in page.locator("figure.chart").all():
        with page.expect_download() as download:
            # Chromium drops downloads that come faster than ten a second.
            chart.get_by_role("button", name="Save SVG").click(delay=110)
        files.append(report.with_name(download.value.suggested_filename))
        download.value.save_as(files[-1])
    page.close()
    return files


def luminance(colour: str) -> float:
    """The relative luminance of `rgb(…)`, as WCAG defines it."""
    shares = [int(part) / 255 for part in re.findall(r"\d+", colour)]
    red, green, blue = (share / 12.92 if share <= 0.04045 else ((share + 0.055) / 1.055) ** 2.4 for share in shares)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


def overlap(a: dict, b: dict) -> bool:
    """Whether two texts cover each other. The box of a text has a few empty pixels above and below it."""
    width = min(a["right"], b["right"]) - max(a["left"], b["left"])
    height = min(a["bottom"], b["bottom"]) - max(a["top"], b["top"])
    return width > 0 and height > 4


def picture_problems(page: Page, file: Path) -> list[str]:
    if not page.evaluate(LOADS, "data:image/svg+xml;base64," + base64.b64encode(file.read_bytes()).decode()):
        return ["it doesn't load as an image"]
    page.goto(file.as_uri())
    frame = page.evaluate("document.documentElement.getBoundingClientRect().toJSON()")
    background = luminance(page.evaluate("getComputedStyle(document.querySelector('rect')).fill"))
    texts = page.eval_on_selector_all("text", TEXTS)
    lines = page.eval_on_selector_all(".series", LINES)

    problems = []
    if not any(text["words"].startswith("Measured on") for text in texts):
        problems.append("it doesn't say what was measured")
    for text in texts:
        if min(text["left"], text["top"]) < 0 or text["right"] > frame["right"] or text["bottom"] > frame["bottom"]:
            problems.append(f"`{text['words']}` is cut off")
        darker, lighter = sorted([background, luminance(text["colour"])])
        if (lighter + 0.05) / (darker + 0.05) < MIN_CONTRAST:
            problems.append(f"`{text['words']}` is too faint")
    for a, b in itertools.combinations(texts, 2):
        if overlap(a, b):
            problems.append(f"`{a['words']}` covers `{b['words']}`")
    problems += [f"the line `{line['name']}` is filled" for line in lines if line["fill"] != "none"]
    for a, b in itertools.combinations(lines, 2):
        if a["name"] != b["name"] and a["look"] == b["look"]:
            problems.append(f"`{a['name']}` and `{b['name']}` look alike in grey")
    return problems


def check_pictures(browser: Browser, files: list[Path]) -> list[str]:
    problems = []
    for scheme in ("light", "dark"):
        page = browser.new_page(color_scheme=scheme)
        for file in files:
            problems += [f"{scheme}, {file.name}: {problem}" for problem in picture_problems(page, file)]
        page.close()
    return problems


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directories", nargs="+", metavar="DIR")
    add_binary_option(parser)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, sync_playwright() as playwright:
        report = Path(directory) / "report.html"
        subprocess.run([arguments.binary, "report", *arguments.directories, "--output", report], check=True)
        picture = report.with_name("latency.svg")
        subprocess.run([arguments.binary, "report", *arguments.directories, "--output", picture], check=True, stdout=subprocess.DEVNULL)
        # As root, as in a container, Chromium doesn't start in its sandbox.
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-sandbox"])
        problems = check(browser, report, arguments.directories)
        problems += check_pictures(browser, [picture, *save_charts(browser, report)])
        size = report.stat().st_size
        browser.close()
    print(f"{size / 1e6:.2f} MB, {len(problems)} problems", *problems, sep="\n")
    sys.exit(bool(problems))


if __name__ == "__main__":
    main()
