"""What several producers cost each other on one queue, with and without group commit, on modelled S3 Standard."""

from .markdown import PERCENTILES, origin, percentiles, table
from .run import Json, Run, latency, verdict

RATE_OF_ONE = 200
FLAGS = "--commit-interval 100ms --store-model s3-standard"


def once(run: Run, producers: int, is_grouped: bool) -> Json:
    flags = f"{FLAGS} --producers {producers} --group-commit={str(is_grouped).lower()}"
    result = run.bench(RATE_OF_ONE * producers, flags)
    return {
        "producers": producers,
        "group_commit": is_grouped,
        **latency(result),
        "requests_usd_per_month": result["cost"]["requests_usd_per_month"],
        "verdict": verdict(result),
    }


def measure(run: Run) -> Json:
    return {"rows": [once(run, count, is_grouped) for count in run["producers"] for is_grouped in (False, True)]}


def cells(row: Json) -> list[object]:
    work = [row["producers"], "yes" if row["group_commit"] else "no"]
    return [*work, *percentiles(row), f"${row['requests_usd_per_month']:,.0f}", row["verdict"]]


def render(document: Json) -> list[str]:
    columns = ["producers", "group commit", *PERCENTILES, "monthly cost of requests", "verdict"]
    caption = origin(document, f". Each row is from one run of {document['seconds']} s")
    return [table(columns, map(cells, document["rows"])), caption]
