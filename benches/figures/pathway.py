"""The runs of Pathway's article on MinIO."""

from .beside_kafka import server
from .markdown import command, ms, origin, table
from .run import Json, Run, check, latency, read_result, unless_failed, verdict

# For each commit interval in ms, the rates for which the article gives figures, and both ends of its range.
RATES = {1_000: (10_000, 70_000, 150_000, 250_000), 100: (30_000, 70_000, 250_000)}
# The part `headline` measures this commit interval and rate, so it has no row here.
HEADLINE = (100, 10_000)
# The rates of `just bench`, which --whole-range adds at each commit interval.
RANGE = range(10_000, 250_001, 40_000)
# The figures of https://pathway.com/developers/templates/kafka-alternative, by commit interval and rate.
PUBLISHED = {
    (1_000, 70_000): {"p50_us": 1_450_000},
    (1_000, 150_000): {"p50_us": 1_680_000},
    (1_000, 250_000): {"p50_us": 1_980_000},
    (100, 10_000): {"p50_us": 260_000, "p99_us": 670_000},
    (100, 30_000): {"p50_us": 280_000, "p99_us": 640_000},
    (100, 70_000): {"p50_us": 1_240_000, "p99_us": 41_320_000},
}


def arguments(rate: int, interval: str, seconds: int) -> str:
    return f"bench --rate {rate} --commit-interval {interval} --duration {seconds}s"


def bench(run: Run, interval_ms: int, rate: int) -> Json:
    interval = f"{interval_ms}ms"
    seconds = run["seconds_at_100ms"] if interval_ms == 100 else run["seconds"]
    print(run.s3mq(f"{arguments(rate, interval, seconds)} --quiet"), flush=True)
    result = read_result(run.scratch / "benchmark-results", rate)
    return latency(result) | {"verdict": verdict(result)}


def measure(run: Run) -> Json:
    added = RANGE if run["whole_range"] else ()
    rows = [
        {"interval_ms": interval_ms, "rate": rate}
        | (unless_failed(bench, run, interval_ms, rate) or {"verdict": "failed"})
        for interval_ms, rates in RATES.items()
        for rate in sorted({*rates, *added})[: 2 if run.is_smoke else None]
    ]
    failures = [row["verdict"] == "failed" for row in rows]
    check(not all(failures), "every run failed")
    return {"servers": server("delta"), "rows": rows, "failed": any(failures)}


def cells(row: Json) -> list[str]:
    theirs = PUBLISHED.get((row["interval_ms"], row["rate"]), {})
    figures = [ms(side.get(name)) for name in ("p50_us", "p99_us") for side in (row, theirs)]
    return [f"{row['interval_ms']:,} ms", f"{row['rate']:,}", *figures, row["verdict"]]


def render(document: Json) -> list[str]:
    first = document["rows"][0]
    figures = [f"{side}'s {name}" for name in ("p50", "p99") for side in ("s3mq", "Pathway")]
    durations = f"{document['seconds']} s, or of {document['seconds_at_100ms']} s at 100 ms"
    interval_ms, rate = HEADLINE
    theirs = PUBLISHED[HEADLINE]
    return [
        command(arguments(first["rate"], f"{first['interval_ms']}ms", document["seconds"])),
        table(["commit interval", "messages/s", *figures, "s3mq's verdict"], map(cells, document["rows"])),
        origin(document, f" and {document['servers']}. Each row is from one run of {durations}"),
        (
            f"At {rate:,} messages a second with commits every {interval_ms} ms, Pathway's p50 is "
            f"{ms(theirs['p50_us'])} and its p99 is {ms(theirs['p99_us'])}. For s3mq at that rate, see "
            "[MinIO beside Kafka](#minio-beside-kafka), whose messages have 100 bytes."
        ),
    ]
