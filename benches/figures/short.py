"""How long a job takes that sends or receives one message on modelled S3, beside an append of deltalake."""

import subprocess
import time
from collections import defaultdict
from importlib.metadata import version
from statistics import median

from .markdown import origin, runs_of, table
from .python import interpreter
from .run import BESIDE, ROOT, Json, Run, check

MESSAGE = b"hello\n"
SUBSCRIPTION_TYPES = ("exclusive", "shared", "key_shared")
LABELS = {
    "send": "`s3mq send`",
    "python": "Python: opening a producer, sending and closing",
    "deltalake": "for comparison, one append with `write_deltalake`",
} | {kind: f"`receive --subscription`, `{kind}`" for kind in SUBSCRIPTION_TYPES}


def time_command(run: Run, arguments: str, expected: bytes) -> float:
    command = run.command(arguments)
    began = time.monotonic()
    printed = subprocess.check_output(command, input=b"key:" + MESSAGE)
    seconds = time.monotonic() - began
    check(printed == expected, f"`{arguments}` has printed {printed!r}")
    return seconds


def time_python(process: subprocess.Popen[str], job: str) -> float:
    assert process.stdout
    print(job, file=process.stdin, flush=True)
    return float(process.stdout.readline())


def measure(run: Run) -> Json:
    python = interpreter(run["wheel"], run.scratch, (f"deltalake=={version('deltalake')}", "pyarrow"))
    roles = [str(python), "-m", "benches.figures.short_roles"]
    seconds: dict[str, list[float]] = defaultdict(list)
    with (
        run.serve("--store-model s3-standard"),
        subprocess.Popen(roles, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process,
    ):
        for _ in range(1 + run["runs"]):
            for job in ("python", "deltalake"):
                seconds[job].append(time_python(process, job))
            for number, (mark, turn) in enumerate(run.turns()):
                path = f"--lake-path queue{number}"
                seconds[f"send{mark}"].append(time_command(turn, f"send --quiet -K : {path}", b""))
                for kind in SUBSCRIPTION_TYPES:
                    receive = f"receive --subscription {kind} --subscription-type {kind} {path}"
                    seconds[kind + mark].append(time_command(turn, receive, MESSAGE))
    # The first run has created the tables and the subscriptions.
    return {"jobs": {job: median(times[1:]) for job, times in seconds.items()}}


def render(document: Json) -> list[str]:
    rows = []
    for job, label in LABELS.items():
        for mark in ("", BESIDE):
            if seconds := document["jobs"].get(job + mark):
                rows.append([label + mark, f"{seconds * 1e3:,.0f} ms"])
    return [table(["job", "time"], rows), origin(document, f". Each time is {runs_of(document['runs'])}")]
