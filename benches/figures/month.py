"""The memory and the time of a checkpoint and of a round, on a queue that keeps a month of data files."""

import json
import os
import resource
import subprocess
import time
from pathlib import Path

from .aged import YOUNG_VERSIONS, Log, execute
from .markdown import origin, table
from .python import interpreter
from .run import RSS_UNIT_BYTES, Json, Process, Run, check, within

JOBS = {
    "checkpoint": "a checkpoint of `s3mq producer`, which has its own process",
    "library_checkpoint": "a producer's checkpoint, in the library",
    "round": "a round of `maintain`",
    "library_round": "a round in the library",
    "preview": "`maintain --dry-run`",
}
RETENTION_SECONDS = 31 * 86_400
# After this many commits, a checkpoint is overdue for a producer with the shortest checkpoint interval.
COMMITS_UNTIL_OVERDUE = 10


def cost_of(process: Process) -> Json:
    seconds, megabytes = process.finish()
    # A child's peak memory begins at that of its parent.
    own_megabytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * RSS_UNIT_BYTES / 1e6
    check(megabytes > own_megabytes, f"this script's own {own_megabytes:.0f} MB hide the memory of a job")
    return {"seconds": seconds, "megabytes": megabytes}


def in_commands(run: Run, log: Log, arguments: str) -> Json:
    """The cost of a command. A commit comes first, so that the command can't reuse a checkpoint."""
    execute(run, f"send --lake-path {log.name}")
    with run.start(f"{arguments.format(version=log.latest())} --lake-path {log.name}") as process:
        return cost_of(process)


def in_library(run: Run, log: Log, job: str) -> Json:
    """The cost of a job of month_roles.py. The seconds are the job's own, without starting Python."""
    python = interpreter(run["wheel"], run.scratch, ("obstore",))
    roles = Path(__file__).with_name("month_roles.py")
    command = [str(python), "-I", str(roles), job, log.name, str(RETENTION_SECONDS)]
    with Process(command, run.scratch / job, subprocess.DEVNULL) as process:
        cost = cost_of(process)
        return cost | json.loads(process.printed.read_text())


def name_files(name: str, files: int) -> int:
    """Makes a queue's checkpoint name this many young files, and returns its size in bytes."""
    now_ms = int(time.time() * 1e3)
    return Log(name).write_checkpoint(YOUNG_VERSIONS, range(now_ms - files, now_ms))


def measure_queue(run: Run, files: int) -> Json:
    name = f"files-{files}"
    run.s3mq(f"preload --quiet --lake-path {name} --versions {YOUNG_VERSIONS}")
    # Another process writes the large checkpoint, so that this one stays small.
    checkpoint_bytes = within([], name_files, name, files)
    log = Log(name)
    for _ in range(COMMITS_UNTIL_OVERDUE):
        execute(run, f"send --lake-path {name}")
    os.sync()

    maintain = f"maintain --retention {RETENTION_SECONDS}s"
    jobs = {
        "library_checkpoint": in_library(run, log, "checkpoint"),
        "library_round": in_library(run, log, "round"),
        "checkpoint": in_commands(run, log, "checkpoint --at-version {version}"),
        "round": in_commands(run, log, maintain),
        "preview": in_commands(run, log, f"{maintain} --dry-run"),
    }

    named_files = json.loads(log.read("_last_checkpoint"))["numOfAddFiles"]
    check(named_files > files, f"the last checkpoint has only {named_files:,} data files")
    return {"files": files, "checkpoint_megabytes": checkpoint_bytes / 1e6, "jobs": jobs}


def measure(run: Run) -> Json:
    check(len(run["files"]) > 1, "--files needs two sizes, to tell what a further million takes")
    return {"queues": [measure_queue(run, files) for files in run["files"]]}


def cell(cost: Json) -> str:
    return f"{cost['megabytes']:,.0f} MB, {cost['seconds']:,.1f} s"


def for_each_million(small: Json, large: Json, job: str) -> Json:
    millions = (large["files"] - small["files"]) / 1e6
    return {unit: (large["jobs"][job][unit] - small["jobs"][job][unit]) / millions for unit in ("megabytes", "seconds")}


def render(document: Json) -> list[str]:
    small, *_, large = queues = document["queues"]
    rows = []
    for job, label in JOBS.items():
        costs = [queue["jobs"][job] for queue in queues]
        rows.append([label, *map(cell, costs), cell(for_each_million(small, large, job))])

    columns = ["", *(f"{queue['files'] / 1e6:g} million files" for queue in queues), "each further million"]
    sizes = " and ".join(f"{queue['checkpoint_megabytes']:,.0f} MB" for queue in queues)
    longest_commit = max(cost.get("commit_seconds", 0) for queue in queues for cost in queue["jobs"].values())
    method = (
        ". The cells have the peak memory and the time of one run, and the last column is calculated from them. "
        f"The checkpoints had {sizes}. "
        f"In the library, the producer's slowest commit meanwhile took {longest_commit:.2f} s"
    )
    return [table(columns, rows), origin(document, method)]
