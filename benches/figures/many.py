"""What several producers cost each other on one queue, by default and with group commit on or off, on modelled S3 Standard."""

from .markdown import PERCENTILES, origin, percentiles, table
from .run import Json, Run, latency, verdict

RATE_OF_ONE = 200
FLAGS = "--commit-interval 100ms --store-model s3-standard"
GROUP_COMMIT = {"the default": "", "on": "--group-commit", "off": "--group-commit=false"}


def once(run: Run, producers: int, choice: str) -> Json:
    flags = f"{FLAGS} --producers {producers} {GROUP_COMMIT[choice]}"
    result = run.bench(RATE_OF_ONE * producers, flags)
    return {
        "producers": producers,
        "group_commit": choice,
        **latency(result),
        "requests_usd_per_month": result["cost"]["requests_usd_per_month"],
        "verdict": verdict(result),
    }


def measure(run: Run) -> Json:
    return {"rows": [once(run, count, choice) for count in run["producers"] for choice in GROUP_COMMIT]}


def cells(row: Json) -> list[object]:
    work = [row["producers"], row["group_commit"]]
    return [*work, *percentiles(row), f"${row['requests_usd_per_month']:,.0f}", row["verdict"]]


def render(document: Json) -> list[str]:
    columns = ["producers", "group commit", *PERCENTILES, "monthly cost of requests", "verdict"]
    caption = origin(document, f". Each row is from one run of {document['seconds']} s")
    return [table(columns, map(cells, document["rows"])), caption]
