"""s3mq's latencies on Kafka against delays of a known length, and what the other parts need to drive Kafka."""

import contextlib
import os
import queue
import re
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from .markdown import goal, origin, table
from .run import Json, Run, output

# The defaults of the Java client and of librdkafka.
BATCH_SIZES = (16_384, 1_000_000)
# With idempotence, librdkafka would hold each request back until the one before is answered.
AT_ONCE = "--kafka-config linger.ms=0 --kafka-config enable.idempotence=false --kafka-partitions 1 --message-size 100"
DELAY_MS, TOLERANCE_MS, FROZEN_SECONDS = 200, 3, 5
PRODUCE_REQUEST = b"\0\0"
# Requests with the times at which to pass them on, and then None.
Frames = queue.SimpleQueue[tuple[float, bytes] | None]


def tool_command(name: str, arguments: str) -> list[str]:
    return [f"{os.environ['S3MQ_TEST_KAFKA']}/java", f"org.apache.kafka.tools.{name}", *arguments.split()]


def tool(name: str, arguments: str) -> str:
    return output(*tool_command(name, arguments))


def kafka_version() -> str:
    return tool("TopicCommand", "--version").split()[0]


def last_number(pattern: str, text: str) -> float:
    return float(re.findall(pattern, text)[-1].replace(",", "."))


def addresses(variable: str) -> list[tuple[str, int]]:
    return [(host, int(port)) for host, port in (one.split(":") for one in os.environ[variable].split(","))]


def in_background(work: Callable[..., None], *arguments: object) -> None:
    def run() -> None:
        # Either side may close a connection at any time.
        with contextlib.suppress(OSError):
            work(*arguments)

    threading.Thread(target=run, daemon=True).start()


class Proxy:
    """Delays each produce request, and so each message exactly once."""

    def __init__(self) -> None:
        self.delay_seconds = 0.0
        for own, behind in zip(addresses("KAFKA_PROXY"), addresses("KAFKA_BEHIND_PROXY"), strict=True):
            in_background(self.accept, socket.create_server(own), behind)

    def accept(self, listener: socket.socket, behind: tuple[str, int]) -> None:
        while True:
            client, broker = listener.accept()[0], socket.create_connection(behind)
            for side in (client, broker):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            frames: Frames = queue.SimpleQueue()
            in_background(self.read, client, frames, self.delay_seconds)
            in_background(self.write, broker, frames)
            in_background(self.copy, broker, client)

    @staticmethod
    def copy(source: socket.socket, sink: socket.socket) -> None:
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)

    @staticmethod
    def read(source: socket.socket, frames: Frames, delay_seconds: float) -> None:
        stream = source.makefile("rb")
        while size := stream.read(4):
            body = stream.read(int.from_bytes(size, "big"))
            frames.put((time.monotonic() + (delay_seconds if body.startswith(PRODUCE_REQUEST) else 0), size + body))
        frames.put(None)

    @staticmethod
    def write(sink: socket.socket, frames: Frames) -> None:
        for due, frame in iter(frames.get, None):
            if (early := due - time.monotonic()) > 0:
                time.sleep(early)
            sink.sendall(frame)
        sink.shutdown(socket.SHUT_WR)


def bench(run: Run, rate: int, seconds: int, flags: str, broker: str = "KAFKA_BOOTSTRAP") -> Json:
    kafka = f"--transport kafka --kafka-bootstrap {os.environ[broker]} --warmup-seconds 1"
    return run.bench(rate, f"{kafka} {flags}", seconds)


@contextlib.contextmanager
def topic(name: str, partitions: int) -> Iterator[str]:
    which = f"--bootstrap-server {os.environ['KAFKA_BOOTSTRAP']} --topic {name}"
    tool("TopicCommand", f"{which} --create --partitions {partitions}")
    yield name
    tool("TopicCommand", f"{which} --delete")


def proxied_p50_ms(run: Run, proxy: Proxy, delay_ms: int) -> float:
    proxy.delay_seconds = delay_ms / 1e3
    return float(bench(run, 200, 5, AT_ONCE, "KAFKA_PROXY")["consumer"]["latency"]["p50_us"] / 1e3)


def frozen_max_ms(run: Run) -> float:
    pid = int(Path(os.environ["S3MQ_TEST_KAFKA"], "broker.pid").read_text())
    for seconds, which in ((4, signal.SIGSTOP), (4 + FROZEN_SECONDS, signal.SIGCONT)):
        threading.Timer(seconds, os.kill, (pid, which)).start()
    return float(bench(run, 10_000, 10, "")["consumer"]["latency"]["max_us"] / 1e3)


def measure(run: Run) -> Json:
    proxy = Proxy()
    if not run.is_smoke:
        # This run warms the broker up.
        bench(run, 1_000, 15, AT_ONCE)
    frozen_ms = frozen_max_ms(run)
    direct_ms = proxied_p50_ms(run, proxy, 0)
    added_ms = proxied_p50_ms(run, proxy, DELAY_MS) - direct_ms
    shown = {"delay": abs(added_ms - DELAY_MS) <= TOLERANCE_MS, "freeze": frozen_ms >= 1e3 * FROZEN_SECONDS}
    return {
        "kafka_version": kafka_version(),
        "frozen_max_ms": frozen_ms,
        "added_p50_ms": added_ms,
        "shown": shown,
        "failed": not all(shown.values()) and not run.is_smoke,
    }


def render(document: Json) -> list[str]:
    rows = [
        [
            f"a proxy delays each produce request by {DELAY_MS} ms",
            f"the p50 latency rose by {document['added_p50_ms']:.1f} ms",
            goal(f"within {TOLERANCE_MS} ms", document["shown"]["delay"]),
        ],
        [
            f"the broker is frozen for {FROZEN_SECONDS} s",
            f"the highest latency was {document['frozen_max_ms']:,.0f} ms",
            goal("in full", document["shown"]["freeze"]),
        ],
    ]
    caption = origin(document, f" and Kafka {document['kafka_version']}")
    return [table(["known delay", "what the bench measured", "goal"], rows), caption]
