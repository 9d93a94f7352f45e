"""The latency and the cost of the four types of subscription, beside a consumer without a subscription."""

from .markdown import ms, origin, table
from .run import Json, Run, latency

# The number of consumers for each type.
TYPES = {None: 1, "exclusive": 1, "failover": 2, "shared": 2, "key_shared": 2}


def once(run: Run, kind: str | None, consumers: int) -> Json:
    subscription = f"--subscription measured --subscription-type {kind}" if kind else ""
    flags = f"--consumers {consumers} --keys 64 --warmup-seconds {run['seconds'] // 3} {subscription}"
    result = run.bench(10_000, f"--commit-interval 100ms {flags}")
    return {
        "type": kind,
        "consumers": consumers,
        **latency(result),
        "usd_per_month": result["cost"]["consumer_usd_per_month"],
    }


def measure(run: Run) -> Json:
    return {"rows": [once(run, kind, consumers) for kind, consumers in TYPES.items()]}


def cells(row: Json) -> list[object]:
    kind = f"`{row['type']}`" if row["type"] else "none"
    return [kind, row["consumers"], ms(row["p50_us"]), f"${row['usd_per_month']:,.0f}"]


def render(document: Json) -> list[str]:
    columns = ["subscription", "consumers", "p50 latency", "monthly cost of the consumers' requests"]
    caption = origin(document, f". Each row is from one run of {document['seconds']} s")
    return [table(columns, map(cells, document["rows"])), caption]
