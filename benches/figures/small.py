"""The small parts: a first bench, the store models, the layers, and the picture of the report."""

import sys

from .beside_kafka import KEPT
from .markdown import PERCENTILES, command, origin, percentiles, release, table
from .run import ROOT, Json, Run, latency, output, read_result, seaweedfs

RATE = 10_000
MODELLED = "--commit-interval 100ms --store-model"


def sample(run: Run) -> Json:
    """The README's first bench. Its first rate is also the row for S3 Standard in the table of the models."""
    rates = f"--range-start {RATE} --range-end 50000 --range-step 20000"
    printed = run.s3mq(f"bench {rates} --duration {run['seconds']}s {MODELLED} s3-standard --quiet")
    return {"printed": printed, **latency(read_result(run.scratch / "benchmark-results", RATE))}


def render_sample(document: Json) -> list[str]:
    printed = document["printed"].replace(document["version"], release(document))
    return [f"```text\n{printed}\n```", origin(document)]


def models(run: Run) -> Json:
    return latency(run.bench(RATE, f"{MODELLED} s3-express"))


def render_models(document: Json) -> list[str]:
    runs = {"`s3-standard` (S3 Standard)": document.get("sample"), "`s3-express` (S3 Express One Zone)": document}
    return [
        command(f"bench --rate {RATE} --duration {document['seconds']}s {MODELLED} s3-express"),
        table(["store model", *PERCENTILES], ([model, *percentiles(one)] for model, one in runs.items() if one)),
        origin(document),
    ]


def layers(run: Run) -> None:
    """s3mq-layers stores its own results and tables. Its readers poll, so on MinIO they would measure the key lock."""
    flags = [f"--seconds={run['seconds']}", f"--rounds={run['rounds']}"]
    if run.is_smoke:
        flags = ["--seconds=0.1", "--rounds=1", "--batch-messages=1000"]
    flags += [f"--output={run.scratch}/layers.json" if run.is_dry else "--page=BENCHMARKS.md"]
    with seaweedfs():
        print(output(run.binary.with_name("s3mq-layers"), "--quiet", *flags))


def picture(run: Run) -> Json:
    """Draws the run that the part `headline` has kept. Without such a run, a dry run draws the reference sweep."""
    results = KEPT / "headline"
    if run.is_dry and not results.exists():
        results = KEPT / "reference"
    file = (run.scratch if run.is_dry else ROOT / "docs") / "report.png"
    browser = [sys.executable, "-m", "scripts.checks.browser"]
    print(output(*browser, f"--binary={run.binary}", f"--screenshot={file}", results))
    return {"file": "docs/report.png"}


def render_picture(document: Json) -> list[str]:
    return [f"![The HTML report of a bench of MinIO beside Kafka]({document['file']})"]
