"""s3mq beside Kafka's Java client, with keys and a distant broker."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from .kafka import Proxy, kafka_version
from .markdown import goal, ms, origin, table
from .run import KAFKA, Json, Run, check, latency, within

KEYS, BYTES, WARMUP_SECONDS = 10_000, 100, 1
# The delay in ms, the partitions and the rate.
NEAR = [(20, partitions, 500) for partitions in (6, 24, 96)]
CASES = {1: [*NEAR, (200, 6, 1_000)], 3: NEAR}
# Unmeasured, for each client: the partitions, the rate and the seconds. Until then, compiling keeps the JVMs busy.
WARM_UP = {1: (24, 1_000, 30), 3: (24, 500, 120)}
MAX_RATIO = 1.25


def of_s3mq(run: Run, partitions: int, rate: int, seconds: int) -> Json:
    kafka = f"--transport kafka --kafka-bootstrap {os.environ['KAFKA_PROXY']} --kafka-partitions {partitions}"
    result = run.bench(rate, f"{kafka} --keys {KEYS} --message-size {BYTES} --warmup-seconds {WARMUP_SECONDS}", seconds)
    return latency(result) | {"harness_bound": result["verdict"]["harness_bound"]}


def on_cluster(run: Run, brokers: int) -> Json:
    proxy, rows = Proxy(), []
    command = [f"{os.environ['S3MQ_TEST_KAFKA']}/java", str(Path(__file__).with_name("JavaClient.java"))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java:

        def of_java(partitions: int, rate: int, seconds: int) -> Json:
            work = (partitions, brokers, KEYS, BYTES, rate, seconds, WARMUP_SECONDS)
            print(os.environ["KAFKA_PROXY"], *work, file=java.stdin, flush=True)
            said = next(iter(java.stdout or ()), "").split()
            check(said, "the Java client failed")
            return dict(zip(("p50_us", "p99_us"), map(int, said), strict=True))

        if not run.is_smoke:
            of_java(*WARM_UP[brokers])
            of_s3mq(run, *WARM_UP[brokers])
        for delay_ms, partitions, rate in CASES[brokers]:
            proxy.delay_seconds = delay_ms / 1e3
            work = (partitions, rate, WARMUP_SECONDS + run["seconds"])
            turns = [{"s3mq": of_s3mq(run, *work), "java": of_java(*work)} for _ in range(run["runs"])]
            rows.append(
                {"brokers": brokers, "delay_ms": delay_ms, "partitions": partitions, "rate": rate, "turns": turns}
            )
    return {"kafka_version": kafka_version(), "rows": rows}


def measure(run: Run) -> Json:
    one, three = (within([KAFKA, "--brokers", str(brokers)], on_cluster, run, brokers) for brokers in CASES)
    return one | {"rows": one["rows"] + three["rows"]}


def cells(row: Json) -> Iterator[object]:
    yield from (row["brokers"], f"{row['delay_ms']} ms", row["partitions"], f"{row['rate']:,}")
    ours, theirs = (
        [median(turn[side][name] for turn in row["turns"]) for name in ("p50_us", "p99_us")]
        for side in ("s3mq", "java")
    )
    is_bound = any(turn["s3mq"]["harness_bound"] for turn in row["turns"])
    yield " / ".join(map(ms, ours)) + (", slow client" if is_bound else "")
    yield " / ".join(map(ms, theirs))
    ratios = [our / their for our, their in zip(ours, theirs, strict=True)]
    yield " / ".join(f"{ratio:.2f}" for ratio in ratios)
    is_near = (row["delay_ms"], row["partitions"], row["rate"]) in NEAR
    yield goal(f"at most {MAX_RATIO}", max(ratios) <= MAX_RATIO) if is_near else goal("slow client", is_bound)


def render(document: Json) -> list[str]:
    runs = "one run" if document["runs"] == 1 else f"the median of {document['runs']} runs"
    more = f" and Kafka {document['kafka_version']}. Figures are p50 / p99 of {runs} of {document['seconds']} s"
    columns = ["brokers", "delay", "partitions", "messages/s", "s3mq, ms", "Java, ms", "ratio", "goal"]
    return [origin(document, more), table(columns, map(cells, document["rows"]))]
