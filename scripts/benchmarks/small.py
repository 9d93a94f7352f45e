"""The small parts: a first bench, the store models, the layers, and the picture of the report."""

import sys

from .beside_kafka import KEPT
from .markdown import command, ms, origin, percentiles, release, table
from .run import ROOT, SCRIPTS, Json, Run, latency, output, seaweedfs, stage

MODELS = ("s3-standard", "s3-express", "minio-lan")
STAGES = ("stored", "discovered", "fetched")


def sample(run: Run) -> Json:
    rates = "--range-start 1000 --range-end 3000 --range-step 1000"
    return {"printed": run.s3mq(f"bench {rates} --duration {run['seconds']}s --quiet")}


def render_sample(document: Json) -> list[str]:
    printed = document["printed"].replace(document["version"], release(document))
    return [f"```\n{printed}\n```", origin(document)]


def models(run: Run) -> Json:
    rows = {}
    for model in MODELS:
        result = run.bench(10_000, f"--commit-interval 100ms --store-model {model}")
        rows[model] = latency(result) | {f"{name}_us": stage(result["consumer"], name)["mean_us"] for name in STAGES}
    return {"rows": rows}


def render_models(document: Json) -> list[str]:
    columns = ["model", "p50 ms", "p99 ms", *(f"`{name}`, mean ms" for name in STAGES)]
    rows = [
        [f"`{model}`", *percentiles(row), *(ms(row[f"{name}_us"]) for name in STAGES)]
        for model, row in document["rows"].items()
    ]
    arguments = f"bench --rate 10k --duration {document['seconds']}s --commit-interval 100ms --store-model MODEL"
    return [command(arguments), origin(document), table(columns, rows)]


def layers(run: Run) -> None:
    """The program keeps its own results and page. On MinIO its readers, which poll, would measure the key lock."""
    flags = [f"--seconds={run['seconds']}", f"--rounds={run['rounds']}"]
    if run.is_smoke:
        flags = ["--seconds=0.1", "--rounds=1", "--batch-messages=1000"]
    flags += [f"--output={run.scratch}/layers.json" if run.is_dry else "--page=docs/layers.md"]
    with seaweedfs():
        print(output(run.binary.with_name("s3mq-layers"), "--quiet", *flags))


def picture(run: Run) -> Json:
    """Of the run that the part `headline` has kept. A dry run keeps none, so it may draw the checkout's own results."""
    results = KEPT / "headline"
    if run.is_dry and not results.exists():
        results = KEPT / "reference"
    file = (run.scratch if run.is_dry else ROOT / "docs") / "report.png"
    print(output(sys.executable, SCRIPTS / "browser.py", f"--binary={run.binary}", f"--screenshot={file}", results))
    return {"file": "docs/report.png"}


def render_picture(document: Json) -> list[str]:
    return [f"![The report of the run with Kafka's median p99]({document['file']})"]
