"""How far apart the extra checkpoints of a queue with a day of retention are, and what they cost, on MinIO.

The queue is aged as in old.py. A stream of ten commits a second then runs on it. The size of the checkpoint alone decides
the distance, so that stream can also stand for a slower one.
"""

import resource
import time
from itertools import pairwise

from .markdown import ms, table
from .old import YOUNG_VERSIONS, Log, stream
from .run import Json, Run, check

# This version has a regular checkpoint, and the next one comes 11,000 versions later.
VERSIONS = 201_000
# With a day of retention, the store has the files of two days and of three hourly rounds.
STORED_SECONDS = 51 * 3_600


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def stream_with_cpu(run: Run, name: str) -> Json:
    before = children_cpu_seconds()
    latency = stream(run, name)
    return latency | {"cpu_seconds": children_cpu_seconds() - before}


def aged_queue(run: Run, name: str, files: int) -> Log:
    run.s3mq(f"preload --quiet --lake-path {name} --versions {YOUNG_VERSIONS}")
    log = Log(name)
    log.extend_to(VERSIONS - 1)
    log.write_checkpoint(VERSIONS - 1, [int(time.time() * 1e3)] * files)
    log.extend_to(VERSIONS)
    run.s3mq(f"maintain --lake-path {name} --retention 1d")
    return log


def measure(run: Run) -> None:
    rate = run["commit_rate"]
    log = aged_queue(run, "old", rate * STORED_SECONDS)
    old = stream_with_cpu(run, "old")
    young = stream_with_cpu(run, "young")

    names = sorted(path.name for path in log.directory.glob("*.checkpoint.parquet"))
    versions = [int(name.partition(".")[0]) for name in names]
    distances = [later - earlier for earlier, later in pairwise(versions) if earlier >= VERSIONS]
    check(distances, "no extra checkpoint was written; give more --seconds")
    cpu_seconds = old["cpu_seconds"] - young["cpu_seconds"]
    rows = [
        ["versions between checkpoints", ", ".join(map(str, distances))],
        ["size of a checkpoint", f"{len(log.read(names[-1])) / 1e6:.1f} MB"],
        ["share of a processor", f"{cpu_seconds / (sum(distances) / rate):.1%}"],
        ["p99 latency", ms(old["p99_us"])],
        ["p99 latency on a young queue", ms(young["p99_us"])],
    ]
    print(table(["", f"commits a second: {rate}"], rows))
