"""The four types of subscription beside a consumer without one: latency, cost, fairness, and the time of a failover."""

import csv
import json
import time
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path

from .markdown import origin, percentiles, table
from .run import Json, Process, Run, latency

# Each with so many consumer processes.
TYPES = [("none", 1), ("exclusive", 1), ("failover", 2), ("shared", 2), ("key_shared", 2)]
# A handler that works so long on each message can do 10,000 a second.
WORK_US = 100


def subscribed(kind: str) -> str:
    return "" if kind == "none" else f"--subscription measured --subscription-type {kind}"


def role(run: Run, name: str, path: str, flags: str) -> Process:
    return run.start(f"{name} --quiet --lake-path {path} --commit-interval 100ms {flags}")


def received_us(raw: Path) -> list[int]:
    with raw.open(newline="") as file:
        # A killed consumer leaves its last row unfinished.
        return [int(row["received_us"]) for row in csv.DictReader(file) if row["generation"]]


def paced(run: Run, kind: str, consumers: int) -> Json:
    flags = f"--consumers {consumers} --keys 64 --warmup-seconds {run['seconds'] // 3} {subscribed(kind)}"
    result = run.bench(10_000, f"--commit-interval 100ms {flags}")
    return {
        "type": kind,
        "consumers": consumers,
        **latency(result),
        "usd_per_month": result["cost"]["consumer_usd_per_month"],
    }


def shares(run: Run, slow_factor: int, rate: int) -> list[float]:
    """The messages a second that each of four consumers handles, the first of them slower."""
    path, seconds = f"shares-{slow_factor}", run["seconds"]
    raw = [run.scratch / f"{path}-{number}.csv" for number in range(4)]
    with ExitStack() as stack:
        consumers = []
        for file, factor in zip(raw, (slow_factor, 1, 1, 1), strict=True):
            flags = f"{subscribed('shared')} --work-time-us {factor * WORK_US} --raw-output-path {file}"
            consumers.append(stack.enter_context(role(run, "consumer", path, flags)))
        for consumer in consumers:
            consumer.await_text('"ready"')
        time.sleep(3)
        # In the first 5 s, slots go to those who have time.
        stack.enter_context(role(run, "producer", path, f"--rate {rate} --duration {seconds + 5}")).finish()
        end_us = time.time() * 1e6
        for consumer in consumers:
            consumer.finish()
    return [sum(end_us - seconds * 1e6 < at < end_us for at in received_us(file)) / seconds for file in raw]


def failover_seconds(run: Run, path: str) -> float:
    """How long nothing is received when the active consumer of a `failover` subscription is killed."""
    raw = [run.scratch / f"{path}-{number}.csv" for number in range(2)]
    with ExitStack() as stack:
        flags = [f"{subscribed('failover')} --raw-output-path {file}" for file in raw]
        consumers = [stack.enter_context(role(run, "consumer", path, one)) for one in flags]
        producer = stack.enter_context(role(run, "producer", path, "--rate 1000 --duration 12"))
        time.sleep(5)
        partial = [Path(f"{file}.partial") for file in raw]
        active = max(range(2), key=lambda number: partial[number].stat().st_size)
        consumers[active].child.kill()
        producer.finish()
        consumers[1 - active].finish()
    times = sorted(received_us(partial[active]) + received_us(raw[1 - active]))
    return max(after - before for before, after in pairwise(times)) / 1e6


def with_gaps(run: Run) -> Json:
    """Refuses half of many messages. Returns the gaps between the acknowledged ones, and what each of the last took."""
    raw = run.scratch / "gaps.csv"
    with run.start("producer --quiet --lake-path flood --rate max --messages 1000000 --keys 64") as producer:
        producer.finish()
    flags = "--nack-rate 0.5 --nack-delay-ms 600000 --max-ack-holes 100000 --expected-messages 100000"
    with role(run, "consumer", "flood", f"{subscribed('exclusive')} {flags} --raw-output-path {raw}") as consumer:
        consumer.finish()
    stats, times = json.loads(run.s3mq("stats --lake-path flood --subscription measured --json")), received_us(raw)
    return {"gaps": stats["ack_holes"], "us_per_message": (times[-1] - times[-10_001]) / 10_000}


def measure(run: Run) -> Json:
    rounds = range(run["rounds"])
    runs = [paced(run, *kind) for number in rounds for kind in TYPES[number:] + TYPES[:number]]
    runs.sort(key=lambda one: one["p50_us"])
    with run.serve():
        return {
            "rows": [[one for one in runs if one["type"] == kind][len(rounds) // 2] for kind, _ in TYPES],
            "equal": shares(run, 1, 20_000),
            "with_a_slow_one": shares(run, 10, 35_000),
            "failover_seconds": [failover_seconds(run, f"failover-{number}") for number in rounds],
            "with_gaps": with_gaps(run),
        }


def render(document: Json) -> list[str]:
    more = f" and the embedded store. Runs of {document['seconds']} s for each row: {document['rounds']}"
    columns = ["type", "consumers", "p50 ms", "p99 ms", "consumers' requests, $ a month"]
    rows = [
        [row["type"], row["consumers"], *percentiles(row), f"{row['usd_per_month']:.0f}"] for row in document["rows"]
    ]
    parts = ", ".join(f"{100 * one / sum(document['equal']):.0f} %" for one in document["equal"])
    failovers = ", ".join(f"{seconds:.1f}" for seconds in document["failover_seconds"])
    gaps = document["with_gaps"]
    findings = (
        f"- `shared`: four equally fast consumers got {parts} of the messages. Under overload, with one of them ten\n"
        f"  times slower, they handled {sum(document['with_a_slow_one']):,.0f} a second; the three fast ones alone can "
        f"handle {3 * 1_000_000 // WORK_US:,}.\n"
        f"- `failover`: after `kill -9` of the active consumer, nothing came for {failovers} s. The lease is 3 s.\n"
        f"- With {gaps['gaps']:,} gaps between acknowledged messages, delivering a message and writing its row of "
        f"`--raw-output-path` took {gaps['us_per_message']:.0f} µs."
    )
    return [origin(document, more), table(columns, rows), findings]
