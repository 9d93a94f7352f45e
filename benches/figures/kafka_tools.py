"""What Kafka's own tools carry: ProducerPerformance sends unthrottled while ConsumerPerformance reads."""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from threading import Timer

from .kafka import BATCH_SIZES, last_number, tool, tool_command, topic
from .run import Json, Run, check

BYTES, PARTITIONS = 100, 6
TIMEOUT_SECONDS = 180


@contextmanager
def running(name: str, arguments: str) -> Iterator[Iterator[str]]:
    """The lines that a tool prints. The tool is killed at the end of the `with`, or if it hangs."""
    with subprocess.Popen(tool_command(name, arguments), stdout=subprocess.PIPE, text=True) as process:
        watchdog = Timer(TIMEOUT_SECONDS, process.kill)
        watchdog.start()
        try:
            yield iter(process.stdout or ())
        finally:
            watchdog.cancel()
            process.kill()


def line_with(text: str, lines: Iterator[str]) -> str:
    line = next((line for line in lines if text in line), "")
    check(line, f"one of Kafka's tools ended without printing '{text}'")
    return line


def await_join(broker: str, group: str) -> None:
    deadline, listing = time.monotonic() + TIMEOUT_SECONDS, f"--bootstrap-server {broker} --list --state Stable"
    while group not in tool("consumer.group.ConsumerGroupCommand", listing).split():
        check(time.monotonic() < deadline, "ConsumerPerformance didn't join its group")


def flood(run: Run, name: str, batch_size: int) -> Json:
    broker, messages = os.environ["KAFKA_BOOTSTRAP"], run["messages"]
    # From a file, or the producer would spend its time drawing random letters.
    payload = run.scratch / "payload"
    payload.write_text("x" * BYTES)
    reading = f"--bootstrap-server {broker} --topic {name} --messages {messages} --timeout {TIMEOUT_SECONDS}000"
    sending = f"--topic {name} --num-records {messages} --payload-file {payload} --throughput -1"
    settings = f"bootstrap.servers={broker} acks=all linger.ms=5 batch.size={batch_size}"
    with topic(name, PARTITIONS), running("ConsumerPerformance", f"{reading} --group {name}") as consumer:
        columns = line_with("end.time", consumer).split(", ")
        await_join(broker, name)
        with running("ProducerPerformance", f"{sending} --producer-props {settings}") as producer:
            sent, sent_at = line_with("99th", producer), time.time()
        read = dict(zip(columns, line_with(", ", consumer).split(", "), strict=True))
    check(int(read["data.consumed.in.nMsg"]) == messages, f"ConsumerPerformance didn't get {messages} messages: {read}")
    read_at = datetime.strptime(read["end.time"], "%Y-%m-%d %H:%M:%S:%f").astimezone().timestamp()
    sent_rate, lag_seconds = last_number(r"([\d.,]+) records/sec", sent), max(read_at - sent_at, 0)
    return {
        "batch_size": batch_size,
        "sent_rate": sent_rate,
        "lag_seconds": lag_seconds,
        # A consumer that doesn't keep up lowers the rate.
        "rate": messages / (messages / sent_rate + lag_seconds),
        "acknowledged_p99_ms": last_number(r"(\d+) ms 99th", sent),
    }


def measure(run: Run) -> Json:
    """A flood with each batch size, after one that warms the broker up."""
    if not run.is_smoke:
        flood(run, "warm-up", BATCH_SIZES[0])
    return [flood(run, f"flood-{batch_size}", batch_size) for batch_size in BATCH_SIZES]
