"""The latency on the models of S3 Standard and S3 Express."""

from .markdown import PERCENTILES, command, origin, percentiles, table
from .run import Json, Run, latency

RATE = 10_000
MODELLED = "--commit-interval 100ms --store-model"
MODELS = {"s3-standard": "S3 Standard", "s3-express": "S3 Express One Zone"}


def measure(run: Run) -> Json:
    return {model: latency(run.bench(RATE, f"{MODELLED} {model}")) for model in MODELS}


def render(document: Json) -> list[str]:
    rows = [[f"`{model}` ({name})", *percentiles(document[model])] for model, name in MODELS.items()]
    return [
        command(f"bench --rate {RATE} --duration {document['seconds']}s {MODELLED} s3-standard"),
        table(["store model", *PERCENTILES], rows),
        origin(document),
    ]
