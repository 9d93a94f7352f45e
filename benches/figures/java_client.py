"""s3mq beside Kafka's Java client, with keys and a distant broker."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .kafka import Proxy, kafka_version
from .markdown import PERCENTILES, goal, origin, percentiles, table
from .run import Json, Run, check, latency

KEYS, BYTES, WARMUP_SECONDS = 10_000, 100, 1
# The delay in ms, the partitions and the rate.
CASES = [(20, 24, 500), (200, 6, 1_000)]
# The partitions, the rate and the seconds of each client's unmeasured run, during which the JVMs compile their code.
WARM_UP = (24, 1_000, 30)
REPLICAS = 1
MAX_RATIO = 1.25


def of_s3mq(run: Run, partitions: int, rate: int, seconds: int) -> Json:
    kafka = f"--transport kafka --kafka-bootstrap {os.environ['KAFKA_PROXY']} --kafka-partitions {partitions}"
    result = run.bench(rate, f"{kafka} --keys {KEYS} --message-size {BYTES} --warmup-seconds {WARMUP_SECONDS}", seconds)
    return latency(result) | {"harness_bound": result["verdict"]["harness_bound"]}


def measure(run: Run) -> Json:
    proxy, rows = Proxy(), []
    command = [f"{os.environ['S3MQ_TEST_KAFKA']}/java", str(Path(__file__).with_name("JavaClient.java"))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java:

        def of_java(partitions: int, rate: int, seconds: int) -> Json:
            work = (partitions, REPLICAS, KEYS, BYTES, rate, seconds, WARMUP_SECONDS)
            print(os.environ["KAFKA_PROXY"], *work, file=java.stdin, flush=True)
            said = next(iter(java.stdout or ()), "").split()
            check(said, "the Java client failed")
            return dict(zip(("p50_us", "p99_us"), map(int, said), strict=True))

        if not run.is_smoke:
            of_java(*WARM_UP)
            of_s3mq(run, *WARM_UP)
        for delay_ms, partitions, rate in CASES:
            proxy.delay_seconds = delay_ms / 1e3
            work = (partitions, rate, run["seconds"])
            clients = {"s3mq": of_s3mq(run, *work), "java": of_java(*work)}
            rows.append({"delay_ms": delay_ms, "partitions": partitions, "rate": rate, **clients})
    is_met = all(is_near_java(row) for row in rows)
    return {"kafka_version": kafka_version(), "rows": rows, "failed": not is_met and not run.is_smoke}


def is_near_java(row: Json) -> bool:
    ours = row["s3mq"]
    return all(ours[name] <= MAX_RATIO * us for name, us in row["java"].items() if ours[name])


def cells(row: Json) -> Iterator[list[object]]:
    work, ours, theirs = [f"{row['delay_ms']} ms", row["partitions"], f"{row['rate']:,}"], row["s3mq"], row["java"]
    client = "s3mq (slow client)" if ours["harness_bound"] else "s3mq"
    yield [*work, client, *percentiles(ours), goal(f"at most {MAX_RATIO} times Java's", is_near_java(row))]
    yield [*work, "Java", *percentiles(theirs), ""]


def render(document: Json) -> list[str]:
    more = f" and Kafka {document['kafka_version']}. Each row is from one run of {document['seconds']} s"
    columns = ["added delay", "partitions", "messages/s", "client", *PERCENTILES, "goal"]
    return [table(columns, (one for row in document["rows"] for one in cells(row))), origin(document, more)]
