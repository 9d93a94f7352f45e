"""Has consumers of an older s3mq and of this build share a subscription of each type, as they do during an upgrade.

    scripts/with-minio.sh python -m scripts.soak.upgrade_soak OLDER_BINARY

While messages flow, the oldest consumer is replaced again and again, by the two builds in turn: first after SIGTERM, then
after SIGKILL. The producer is upgraded between these two phases. Fails if a message is lost or changed, comes twice before
the first kill, or overtakes one of its key, and if a consumer ends by itself.
"""

import argparse
import itertools
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from scripts.built import add_binary_option, program

# How many consumers run at a time.
CONSUMERS = {"exclusive": 1, "failover": 2, "shared": 3, "key_shared": 3}
KEYS = 50
TIMEOUT_SECONDS = 120
INTERRUPTED = 130


class TrialError(Exception):
    """What went wrong with one type of subscription."""


def require(condition: object, problem: str) -> None:
    if not condition:
        raise TrialError(problem)


def message(number: int) -> str:
    return f"key{number % KEYS}:{number:09}"


@dataclass
class Consumer:
    build: str
    process: subprocess.Popen[bytes]
    output: Path

    def received(self) -> list[str]:
        # The last line may be incomplete.
        return self.output.read_text().split("\n")[:-1]


class Trial:
    """One subscription, with its producer and all consumers that it has had."""

    def __init__(self, kind: str, options: argparse.Namespace, directory: Path, cleanup: ExitStack) -> None:
        self.kind, self.options, self.directory, self.cleanup = kind, options, directory, cleanup
        self.random = random.Random(f"{options.seed} {kind}")
        self.consumers: list[Consumer] = []
        self.running: list[Consumer] = []
        self.sent = 0
        self.producer = self.start_producer("older")

    def start(self, build: str, arguments: str, output: Path) -> subprocess.Popen[bytes]:
        binary = self.options.binary if build == "new" else self.options.older
        command = [binary, *arguments.split(), "-K", ":", "--lake-path", f"{self.directory.name}/{self.kind}"]
        with output.open("wb") as stdout, output.with_suffix(".log").open("wb") as stderr:
            process = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=stdout, stderr=stderr)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        return process

    def start_producer(self, build: str) -> subprocess.Popen[bytes]:
        return self.start(build, "send --commit-interval 100", self.directory / f"{self.kind}-producer-{build}.txt")

    def end_producer(self) -> None:
        self.producer.communicate(timeout=TIMEOUT_SECONDS)
        require(self.producer.returncode == 0, "the producer has failed")

    def start_consumer(self, build: str, flags: str = "") -> Consumer:
        output = self.directory / f"{self.kind}-{len(self.consumers)}-{build}.txt"
        flags += f" --subscription s --subscription-type {self.kind} --lease-seconds {self.options.lease_seconds}"
        self.consumers.append(Consumer(build, self.start(build, f"receive {flags}", output), output))
        return self.consumers[-1]

    def ledger(self) -> Counter[str]:
        return Counter(line for consumer in self.consumers for line in consumer.received())

    def send_for(self, seconds: float) -> None:
        assert self.producer.stdin
        for _ in range(round(10 * seconds)):
            self.producer.stdin.write("".join(f"{message(self.sent + index)}\n" for index in range(20)).encode())
            self.sent += 20
            time.sleep(0.1)
        for consumer in self.running:
            require(consumer.process.poll() is None, f"{consumer.output.stem} has ended by itself")

    def flow(self) -> None:
        """Sends for a while, and goes on until those messages have come."""
        self.send_for(1)
        awaited, deadline = set(map(message, range(self.sent))), time.monotonic() + TIMEOUT_SECONDS
        while awaited := awaited - self.ledger().keys():
            require(time.monotonic() < deadline, f"{len(awaited):,} messages don't come, such as {min(awaited)}")
            self.send_for(0.5)
        # Without this, a consumer that has just taken over would always be killed before its first save.
        self.send_for(self.random.uniform(0, 3))

    def stop_oldest(self, how: signal.Signals) -> None:
        consumer = self.running.pop(0)
        consumer.process.send_signal(how)
        code = consumer.process.wait(TIMEOUT_SECONDS)
        require(code in (INTERRUPTED, -how), f"{consumer.output.stem} has exit code {code} after {how.name}")

    def drain(self, build: str) -> list[str]:
        consumer = self.start_consumer(build)
        require(consumer.process.wait(TIMEOUT_SECONDS) == 0, f"{consumer.output.stem} has failed")
        return consumer.received()

    def run(self) -> None:
        builds = itertools.cycle(["older", "new"])
        for how in signal.SIGTERM, signal.SIGKILL:
            require(set(self.ledger().values()) <= {1}, "messages came twice although no consumer was killed")
            for _ in range(self.options.rounds):
                while len(self.running) < CONSUMERS[self.kind]:
                    self.running.append(self.start_consumer(next(builds), "--follow"))
                    self.flow()
                self.stop_oldest(how)
            if how == signal.SIGTERM:
                self.end_producer()
                self.producer = self.start_producer("new")
        while self.running:
            self.stop_oldest(signal.SIGKILL)
        # A backlog behind leases that have long run out.
        self.send_for(self.options.lease_seconds + 10)
        self.end_producer()
        self.drain("new")
        require(not self.drain("older"), "the older build got messages after the new one had drained the subscription")

    def check(self) -> str:
        """Compares what was sent and received, and returns the figures."""
        ledger, sent = self.ledger(), set(map(message, range(self.sent)))
        require(sent <= ledger.keys(), f"{len(sent - ledger.keys()):,} messages were lost")
        require(ledger.keys() <= sent, f"{len(ledger.keys() - sent):,} messages came that were never sent")
        counts: Counter[str] = Counter()
        for consumer in self.consumers:
            by_key = sorted(consumer.received(), key=lambda line: line[: line.index(":") + 1])
            require(self.kind == "shared" or by_key == sorted(by_key), f"{consumer.output.stem} got a key out of order")
            counts[consumer.build] += len(by_key)
        require(all(counts.values()), f"one build got no message: {dict(counts)}")
        return (
            f"{self.sent:,} sent, none lost, {counts['older'] + counts['new'] - self.sent:,} repeated after kills; "
            f"the older build got {counts['older']:,} and the new one {counts['new']:,}"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("older", type=program, help="the s3mq of an earlier release")
    add_binary_option(parser)
    parser.add_argument("--types", nargs="+", choices=list(CONSUMERS), default=list(CONSUMERS), help="[default: all]")
    parser.add_argument("--rounds", type=int, default=6, help="replacements with each signal [default: %(default)s]")
    parser.add_argument("--lease-seconds", type=int, default=3, help="[default: %(default)s]")
    parser.add_argument("--seed", type=int, default=0, help="for the times between replacements [default: %(default)s]")
    options = parser.parse_args()
    if "MINIO_S3_ENDPOINT" not in os.environ:
        parser.error("run it under scripts/with-minio.sh")
    directory = Path(tempfile.mkdtemp(prefix="s3mq-upgrade-"))
    print(f"messages and logs: {directory}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    has_failed = False
    for kind in options.types:
        try:
            with ExitStack() as cleanup:
                trial = Trial(kind, options, directory, cleanup)
                trial.run()
                print(f"{kind}: {trial.check()}", flush=True)
        except (TrialError, BrokenPipeError, subprocess.TimeoutExpired) as problem:
            print(f"{kind}: FAILED: {problem}", flush=True)
            has_failed = True
    if has_failed:
        sys.exit("the upgrade failed")


if __name__ == "__main__":
    main()
