"""The small parts: a first bench, the store models, and the layers."""

from .markdown import PERCENTILES, command, origin, percentiles, release, table
from .run import Json, Run, latency, output, read_result, seaweedfs

RATE = 10_000
MODELLED = "--commit-interval 100ms --store-model"


def sample(run: Run) -> Json:
    """The README's first bench. Its first rate is also the row for S3 Standard in the table of the models."""
    printed = run.s3mq(f"bench --rates {RATE},30k,50k --duration {run['seconds']}s {MODELLED} s3-standard --quiet")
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
