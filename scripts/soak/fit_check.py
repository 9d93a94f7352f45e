"""Checks `--commit-interval fit` on drawn topics, with modelled S3 in simulated time.

usage: python -m scripts.soak.fit_check --binary s3mq-simulated [--seed SEED] [--topics COUNT] [--searches COUNT]

- The first run confirms the interval of at least 90 % of the topics.
- For at most 5 %, a ten times longer run misses an objective that was called met.
- The bill is at most 10 % above that of the best interval that a run with as many commits calls met. Only the first few
  topics get this search.

Prints a line for each topic, and exits with 1 if one of these doesn't hold. A hundred topics take about half an hour.
"""

import argparse
import json
import math
import os
import random
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from scripts.built import program

# The search lengthens the interval by this factor, until so many intervals in a row aren't met.
SEARCH_FACTOR = 1.03
SEARCH_PATIENCE = 3


@dataclass(frozen=True)
class Topic:
    seed: int
    limit_ms: int
    options: list[str]


@dataclass(frozen=True)
class Bench:
    """The last run of a bench."""

    is_met: bool
    interval_ms: int
    has_group_commit: bool
    p99_ms: float
    seconds: float
    bill: float
    # The runs that a fit has made after its trials.
    runs: int


@dataclass(frozen=True)
class Findings:
    is_confirmed_at_once: bool
    is_missed_later: bool
    is_too_dear: bool


def draw(seed: int) -> Topic:
    chance = random.Random(seed)

    def between(low: float, high: float) -> int:
        return round(math.exp(chance.uniform(math.log(low), math.log(high))))

    limit_ms = between(500, 3000)
    rate = between(20, 200)
    # A simulation pays for each byte, so these topics are light.
    bytes_per_second = between(10_000, 300_000)
    options = f"--slo p99<{limit_ms}ms --producers {between(1, 16)} --rate {rate}"
    options += f" --message-size {bytes_per_second // rate}B"
    options += chance.choice(["", " --arrival poisson"])
    options += chance.choice(["", " --subscription a --retention 1d"])
    return Topic(seed, limit_ms, options.split())


def bench(binary: str, topic: Topic, seed: int, options: str) -> Bench:
    command = [binary, "bench", "--store-model", "s3-standard", "--json", *topic.options, *options.split()]
    environment = os.environ | {"SIMULATION_SEED": str(seed)}
    with tempfile.TemporaryDirectory() as directory:
        done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 4):
        sys.exit(f"`{' '.join(command)}` exited with {done.returncode}:\n{done.stderr}")
    row = json.loads(done.stdout)
    return Bench(
        is_met=row["objective"] == "met",
        interval_ms=row["autocommit_duration_ms"],
        has_group_commit=row["group_commit"],
        p99_ms=1e3 * row["p99"],
        seconds=row["planned"] / row["rate"],
        bill=row["bill_usd_per_month"],
        runs=done.stderr.count(": a run of"),
    )


def settings(interval_ms: int, has_group_commit: bool, seconds: float) -> str:
    group_commit = str(has_group_commit).lower()
    return f"--commit-interval {interval_ms}ms --group-commit={group_commit} --duration {math.ceil(seconds)}s"


def best_bill(binary: str, topic: Topic, fitted: Bench) -> float:
    best = fitted.bill
    factor = 1.0
    misses = 0
    while misses < SEARCH_PATIENCE:
        factor *= SEARCH_FACTOR
        options = settings(round(factor * fitted.interval_ms), fitted.has_group_commit, factor * fitted.seconds)
        tried = bench(binary, topic, topic.seed, options)
        misses += 1
        if tried.is_met:
            best = min(best, tried.bill)
            misses = 0
    return best


def check(binary: str, first_unsearched: int, topic: Topic) -> Findings:
    fitted = bench(binary, topic, topic.seed, "--commit-interval fit")
    line = f"{topic.seed}: {' '.join(topic.options)}: {fitted}"
    is_missed_later = False
    is_too_dear = False
    if fitted.is_met:
        options = settings(fitted.interval_ms, fitted.has_group_commit, 10 * fitted.seconds)
        # With the same seed, the long run would begin as the short one did.
        long_run = bench(binary, topic, topic.seed + 1, options)
        is_missed_later = long_run.p99_ms >= topic.limit_ms
        line += f", long run {long_run.p99_ms:.0f} ms"
        if topic.seed < first_unsearched:
            best = best_bill(binary, topic, fitted)
            is_too_dear = fitted.bill > 1.1 * best
            line += f", best bill {best}"
    print(line, flush=True)
    return Findings(fitted.is_met and fitted.runs == 1, is_missed_later, is_too_dear)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=program, required=True)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--topics", type=int, default=100)
    parser.add_argument("--searches", type=int, default=10)
    arguments = parser.parse_args()

    topics = [draw(arguments.seed + number) for number in range(arguments.topics)]
    check_topic = partial(check, os.path.abspath(arguments.binary), arguments.seed + arguments.searches)
    with ThreadPoolExecutor(os.process_cpu_count()) as pool:
        findings = list(pool.map(check_topic, topics))

    confirmed = sum(found.is_confirmed_at_once for found in findings)
    missed = sum(found.is_missed_later for found in findings)
    too_dear = sum(found.is_too_dear for found in findings)
    print(f"Of {len(topics)} topics, {confirmed} were confirmed at once, {missed} missed later, {too_dear} too dear.")
    sys.exit(confirmed < 0.9 * len(topics) or missed > 0.05 * len(topics) or too_dear > 0)


if __name__ == "__main__":
    main()
