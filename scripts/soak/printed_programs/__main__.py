"""Proves that the example programs of a report get the figures of its bench.

For each workload, a bench runs on modelled S3. Its printed Python and Rust programs then carry the same workload: a
driver calls their functions as they are, and only replaces `handle`. Exits with 1 unless the programs' p50 and requests
are within 10 % of the bench's, and they carry its rate. The Python that runs this script needs the package s3mq.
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
from pathlib import Path

from scripts.built import ROOT, add_binary_option, target_directory

HERE = Path(__file__).parent
# Cargo finds the Rust programs here, and builds them with the workspace's dependencies.
EXAMPLES = ROOT / "benches" / "calls" / "examples"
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
    def name(self) -> str:
        return f"producers_{self.producers}_{self.subscription_type if self.handlers else 'plain'}"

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

    def printed(self, workload: Workload, language: str) -> str:
        page = (self.directory / workload.name / "report.html").read_text()
        found = re.search(f"<h3>{language}</h3><pre[^>]*>(.*?)</pre>", page, re.DOTALL)
        if not found:
            sys.exit(f"the report of {workload.name} has no program in {language}")
        return html.unescape(found[1])

    def python(self, workload: Workload) -> Figures:
        program = self.directory / f"{workload.name}.py"
        program.write_text(self.printed(workload, "Python"))
        return self.drive(workload, [sys.executable, str(HERE / "driver.py"), str(program)])

    def build_rust(self) -> None:
        EXAMPLES.mkdir(exist_ok=True)
        names = []
        for workload in WORKLOADS:
            program = self.printed(workload, "Rust")
            functions = program.partition("async fn handle(")[0]
            name = '"a", ' if workload.handlers else ""
            driver = (HERE / "driver.rs").read_text().replace("/* name */ ", name)
            (EXAMPLES / f"{workload.name}.rs").write_text(functions + driver)
            # The whole program must compile too.
            (EXAMPLES / f"{workload.name}_whole.rs").write_text(program)
            names += [f"--example={workload.name}", f"--example={workload.name}_whole"]
        try:
            subprocess.run(["cargo", "build", "--release", *names], cwd=ROOT, check=True)
        finally:
            for file in EXAMPLES.glob("producers_*.rs"):
                file.unlink()

    def rust(self, workload: Workload) -> Figures:
        return self.drive(workload, [str(target_directory() / "release" / "examples" / workload.name)])

    def drive(self, workload: Workload, driver: list[str]) -> Figures:
        """Runs a driver as the consumer, which is number 0, and as each producer."""
        start = time.time() + LEAD_SECONDS
        settings = {
            "START_US": int(start * 1e6),
            "SECONDS": self.seconds,
            "WARMUP_SECONDS": WARMUP_SECONDS,
            "RATE": RATE,
            "KEYS": KEYS,
            "MESSAGE_BYTES": MESSAGE_BYTES,
            "PRODUCERS": workload.producers,
            "WORK_US": workload.work_us,
        }

        def run(number: int) -> str:
            variables = {f"DRIVER_{name}": str(value) for name, value in (settings | {"NUMBER": number}).items()}
            limit = LEAD_SECONDS + 2 * self.seconds
            return subprocess.check_output(driver, env=environment | variables, text=True, timeout=limit)

        with self.store() as environment, ThreadPoolExecutor(workload.producers + 1) as pool:
            printed = "".join(pool.map(run, range(workload.producers + 1)))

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
    arguments = parser.parse_args()

    # The workloads run at the same time, since each takes only a few percent of a processor.
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor(len(WORKLOADS)) as pool:
        trial = Trial(arguments.binary, arguments.seconds, Path(directory))
        benches = list(pool.map(trial.bench, WORKLOADS))
        trial.build_rust()
        of_python = list(pool.map(trial.python, WORKLOADS))
        of_rust = list(pool.map(trial.rust, WORKLOADS))

    has_failed = False
    for workload, bench, python, rust in zip(WORKLOADS, benches, of_python, of_rust, strict=True):
        for name, figures in (("bench", bench), ("Python", python), ("Rust", rust)):
            is_right = matches(figures, bench)
            has_failed |= not is_right
            line = f"{workload.name:22}  {name:6}  p50 {figures.p50_ms:.0f} ms  {figures.requests_per_second:.1f} requests/s"
            print(line, "" if is_right else f"  FAILED: {figures}")
    sys.exit(has_failed)


main()
