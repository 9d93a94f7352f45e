"""Proves that a user's program gets the figures of a bench, if it opens the queue with the calls of the report.

For each workload, a bench runs on modelled S3. A fixed program in Python and one in Rust then carry the same workload.
Exits with 1 unless the programs have the report's calls word for word, carry the bench's rate, and are within 10 % of
its p50 and its requests. The Python that runs this script needs the package s3mq.
"""

import argparse
import html
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from scripts.built import ROOT, add_binary_option, target_directory

PYTHON_SOURCE = Path(__file__).parent / "fixed_program.py"
RUST_SOURCE = ROOT / "benches" / "calls" / "examples" / "fixed_program.rs"
RATE, KEYS, MESSAGE_BYTES = 200, 1_000, 100
WARMUP_SECONDS = 10
# The time in which the programs open the queue, before the first message is due.
LEAD_SECONDS = 6
# A program that has handled its last message within this time of the schedule's end has kept up.
DRAIN_SECONDS = 2
TOLERANCE = 0.1


@dataclass(frozen=True)
class Workload:
    producers: int
    # With 0, a plain consumer receives. Otherwise a subscription does, with this many handlers.
    handlers: int
    subscription_type: str = "key_shared"

    @property
    def consumer_role(self) -> str:
        return self.subscription_type if self.handlers else "plain"

    @property
    def name(self) -> str:
        return f"producers_{self.producers}_{self.consumer_role}"

    @property
    def work_us(self) -> int:
        """One handler could take only a quarter of the rate."""
        return 20_000 if self.handlers else 0

    def flags(self) -> list[str]:
        flags = f"--rate {RATE} --keys {KEYS} --message-size {MESSAGE_BYTES} --commit-interval 250ms"
        flags += f" --producers {self.producers} --warmup-seconds {WARMUP_SECONDS}"
        if self.handlers:
            flags += f" --subscription a --subscription-type {self.subscription_type}"
            flags += f" --receivers {self.handlers} --work-time-us {self.work_us}"
        return flags.split()


WORKLOADS = [Workload(producers, handlers) for producers in (1, 4) for handlers in (0, 8)]
WORKLOADS.append(Workload(producers=1, handlers=8, subscription_type="shared"))


@dataclass(frozen=True)
class Figures:
    p50_ms: float
    requests_per_second: float
    carries_rate: bool


@dataclass(frozen=True)
class Program:
    language: str
    source: Path
    # What separates the statements of the report's calls.
    separator: str
    command: list[str]


def without_whitespace(code: str) -> str:
    return "".join(code.split())


@dataclass(frozen=True)
class Trial:
    binary: str
    seconds: int
    directory: Path

    @contextmanager
    def store(self) -> Iterator[dict[str, str]]:
        """Starts a new modelled store, and gives the environment that leads to it."""
        command = [self.binary, "serve", "--store-model", "s3-standard", "--exit-on-stdin-eof"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
            environment = dict(os.environ)
            for line in server.stdout or ():
                name, _, value = line.removeprefix("export ").strip().partition("=")
                environment[name] = value
                if name == "MINIO_S3_SECRET_ACCESS_KEY":
                    break
            yield environment

    def bench(self, workload: Workload) -> Figures:
        output = self.directory / workload.name
        command = [self.binary, "bench", "--quiet", f"--duration={self.seconds}s", f"--output-dir={output}"]
        with self.store() as environment:
            subprocess.run([*command, *workload.flags()], env=environment, stdout=subprocess.DEVNULL, check=True)
        result = json.loads((output / f"{RATE}.json").read_text())["result"]
        loads = [result[role]["steady_load"] for role in ("producer", "consumer")]
        return Figures(
            p50_ms=result["consumer"]["latency"]["p50_us"] / 1e3,
            requests_per_second=sum(load["puts"] + load["gets"] + load["lists"] for load in loads),
            carries_rate=result["verdict"]["outcome"] == "sustained",
        )

    def check_calls(self, program: Program, workload: Workload) -> None:
        page = (self.directory / workload.name / "report.html").read_text()
        found = re.search(f"<h3>s3mq in {program.language}</h3><pre[^>]*>(.*?)</pre>", page, re.DOTALL)
        if not found:
            sys.exit(f"the report of {workload.name} has no calls in {program.language}")
        source = without_whitespace(program.source.read_text())
        for call in html.unescape(found[1]).split(program.separator):
            if without_whitespace(call) not in source:
                sys.exit(f"{program.source} lacks this call of the report of {workload.name}:\n{call}")

    def run(self, program: Program, workload: Workload) -> Figures:
        """Runs the program as the consumer, and as each producer."""
        self.check_calls(program, workload)
        start = time.time() + LEAD_SECONDS
        flags = f"--start-us {int(start * 1e6)} --seconds {self.seconds} --warmup-seconds {WARMUP_SECONDS}"
        flags += f" --rate {RATE} --keys {KEYS} --message-bytes {MESSAGE_BYTES} --producers {workload.producers}"
        flags += f" --handlers {workload.handlers} --work-us {workload.work_us}"
        roles = [f"{workload.consumer_role} --number 0"]
        roles += [f"producer --number {number}" for number in range(workload.producers)]

        def run_role(role: str) -> str:
            command = [*program.command, *role.split(), *flags.split()]
            return subprocess.check_output(command, env=environment, text=True, timeout=LEAD_SECONDS + 2 * self.seconds)

        with self.store() as environment, ThreadPoolExecutor(len(roles)) as pool:
            printed = "".join(pool.map(run_role, roles))

        handled = [(int(due), int(at)) for due, at in re.findall(r"^handled (\d+) (\d+)$", printed, re.MULTILINE)]
        measured_from_us = (start + WARMUP_SECONDS) * 1e6
        latencies_us = [at - due for due, at in handled if due >= measured_from_us]
        ended = max(at for _, at in handled) / 1e6
        return Figures(
            p50_ms=statistics.median(latencies_us) / 1e3,
            requests_per_second=sum(map(float, re.findall(r"^requests (\S+)$", printed, re.MULTILINE))),
            carries_rate=len(handled) == RATE * self.seconds and ended < start + self.seconds + DRAIN_SECONDS,
        )


def matches(program: Figures, bench: Figures) -> bool:
    ratios = [program.p50_ms / bench.p50_ms, program.requests_per_second / bench.requests_per_second]
    return program.carries_rate and bench.carries_rate and all(abs(ratio - 1) <= TOLERANCE for ratio in ratios)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add_binary_option(parser)
    parser.add_argument("--seconds", type=int, default=90, help="the length of each run [default: 90]")
    built = target_directory() / "release" / "examples" / RUST_SOURCE.stem
    parser.add_argument("--rust-program", default=str(built), help="the built Rust program [default: %(default)s]")
    arguments = parser.parse_args()
    python = Program("Python", PYTHON_SOURCE, separator="\n", command=[sys.executable, str(PYTHON_SOURCE)])
    rust = Program("Rust", RUST_SOURCE, separator=";", command=[arguments.rust_program])

    # The workloads run at the same time, since each takes only a few percent of a processor.
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor(len(WORKLOADS)) as pool:
        trial = Trial(arguments.binary, arguments.seconds, Path(directory))
        benches = list(pool.map(trial.bench, WORKLOADS))
        of_python = list(pool.map(partial(trial.run, python), WORKLOADS))
        of_rust = list(pool.map(partial(trial.run, rust), WORKLOADS))

    has_failed = False
    for workload, bench, in_python, in_rust in zip(WORKLOADS, benches, of_python, of_rust, strict=True):
        for name, figures in (("bench", bench), ("Python", in_python), ("Rust", in_rust)):
            is_right = matches(figures, bench)
            has_failed |= not is_right
            line = f"{workload.name:22}  {name:6}  p50 {figures.p50_ms:.0f} ms  {figures.requests_per_second:.1f} requests/s"
            print(line, "" if is_right else f"  FAILED: {figures}")
    sys.exit(has_failed)


main()
