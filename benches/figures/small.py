"""The small parts: the store models and the layers."""

from .markdown import PERCENTILES, command, origin, percentiles, table
from .run import Json, Run, latency, output, seaweedfs

RATE = 10_000
MODELLED = "--commit-interval 100ms --store-model"
MODELS = {"s3-standard": "S3 Standard", "s3-express": "S3 Express One Zone"}


def models(run: Run) -> Json:
    return {model: latency(run.bench(RATE, f"{MODELLED} {model}")) for model in MODELS}


def render_models(document: Json) -> list[str]:
    rows = [[f"`{model}` ({name})", *percentiles(document[model])] for model, name in MODELS.items()]
    return [
        command(f"bench --rate {RATE} --duration {document['seconds']}s {MODELLED} s3-standard"),
        table(["store model", *PERCENTILES], rows),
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
