"""The runs of Pathway's article on MinIO."""

from .beside_kafka import server
from .markdown import command, ms, origin, table
from .run import Json, Run, latency, verdict

# The figures of https://pathway.com/developers/templates/kafka-alternative, by commit interval and rate.
PUBLISHED = {
    (1_000, 70_000): {"p50_us": 1_450_000},
    (1_000, 150_000): {"p50_us": 1_680_000},
    (1_000, 250_000): {"p50_us": 1_980_000},
    (100, 10_000): {"p50_us": 260_000, "p99_us": 670_000},
    (100, 30_000): {"p50_us": 280_000, "p99_us": 640_000},
    (100, 70_000): {"p50_us": 1_240_000, "p99_us": 41_320_000},
}


def measure(run: Run) -> Json:
    rows = []
    for interval_ms, rate in PUBLISHED:
        result = run.bench(rate, f"--commit-interval {interval_ms}ms")
        rows.append({"interval_ms": interval_ms, "rate": rate, **latency(result), "verdict": verdict(result)})
    return {"servers": server("delta"), "rows": rows}


def cells(row: Json) -> list[str]:
    theirs = PUBLISHED[row["interval_ms"], row["rate"]]
    figures = [ms(side.get(name)) for name in ("p50_us", "p99_us") for side in (row, theirs)]
    return [f"{row['interval_ms']:,} ms", f"{row['rate']:,}", *figures, row["verdict"]]


def render(document: Json) -> list[str]:
    first = document["rows"][0]
    figures = [f"{side}'s {name}" for name in ("p50", "p99") for side in ("s3mq", "Pathway")]
    seconds = document["seconds"]
    return [
        command(f"bench --rate {first['rate']} --commit-interval {first['interval_ms']}ms --duration {seconds}s"),
        table(["commit interval", "messages/s", *figures, "s3mq's verdict"], map(cells, document["rows"])),
        origin(document, f" and {document['servers']}. Each row is from one run of {seconds} s"),
    ]
