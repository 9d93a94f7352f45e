"""The README's pictures: latency against rate on MinIO for both clients. The results stay as an example."""

import shutil
from pathlib import Path

from .beside_kafka import server
from .markdown import command, origin
from .run import ROOT, Json, Run, latency, output, read_result, verdict

EXAMPLE = "benchmark-results/example"
CLIENTS = ("s3mq", "deltalake")
REPORT_PICTURE = "benches/results/report.png"


def arguments(run: Run) -> str:
    rates = ",".join(f"{rate / 1e3:g}k" for rate in run["rates"])
    workload = f"--rates {rates} --message-size 1kB --commit-interval 100ms --duration {run['seconds']}s"
    return f"bench --vary client={','.join(CLIENTS)} {workload}"


def take_picture(page: Path, picture: Path) -> None:
    """Saves the top of a report, down to its costs."""
    flags = ["--headless", "--no-sandbox", "--hide-scrollbars", "--log-level=3", "--window-size=1280,2050"]
    output("chromium", *flags, f"--screenshot={picture}", page.as_uri())


def measure(run: Run) -> Json:
    servers = server("delta")
    print(run.s3mq(arguments(run)), flush=True)
    results = run.scratch / "benchmark-results"
    rows = []
    for client in CLIENTS:
        for rate in run["rates"]:
            # The sweep of a client ends at the first rate that collapses.
            if (results / f"client-{client}" / f"{rate}.json").exists():
                result = read_result(results / f"client-{client}", rate)
                rows.append({"client": client, "rate": rate, **latency(result), "verdict": verdict(result)})
    if not run.is_dry:
        shutil.rmtree(ROOT / EXAMPLE, ignore_errors=True)
        shutil.copytree(results, ROOT / EXAMPLE)
        take_picture(ROOT / EXAMPLE / "report.html", ROOT / REPORT_PICTURE)
    return {"servers": servers, "arguments": arguments(run), "rows": rows}


def render_pictures(_document: Json) -> list[str]:
    return [
        f"![The latency of s3mq and of the deltalake library on MinIO, against the rate]({EXAMPLE}/latency.svg)",
        "Each point is one run, with MinIO on the same machine. See [the method](docs/measurements.md#a-sweep).",
        f'[<img src="{REPORT_PICTURE}" width="360" alt="The report of this sweep">]({EXAMPLE})',
        f"Download [this report]({EXAMPLE}/report.html) to read it.",
    ]


def render(document: Json) -> list[str]:
    return [command(document["arguments"]), origin(document, f" and {document['servers']}")]
