"""How many messages the Python package carries, one at a time beside confluent-kafka, and in batches."""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from functools import cache
from pathlib import Path
from statistics import median
from unittest.mock import patch
from uuid import uuid4

from .markdown import goal, origin, runs_of, table, thousands
from .run import KAFKA, ROOT, SCRIPTS, Json, Process, Run, output, within

# The package is measured on the Python that users have. These scripts run on an older one, because of DuckDB.
USERS_PYTHON = "python3.15"

# For the command and each function of python_roles.py: its label, and our goal as a multiple of confluent-kafka's rate.
WORKS = {
    "send": ("sending one message at a time (`send`)", 1),
    "iterate": ("receiving and acknowledging one message at a time", 2),
    "send_batches": ("sending Arrow batches (`send_batch`)", None),
    "receive_batches": ("receiving and acknowledging Arrow batches (`batches`)", None),
    "command": ("the same messages in Rust (`receive --subscription`)", None),
}


@cache
def interpreter(wheel: str, scratch: Path, packages: tuple[str, ...] = ("confluent-kafka", "pyarrow")) -> Path:
    """The Python of an environment with the package. `wheel` is such an environment, a wheel, or empty to build one."""
    if wheel and (ROOT / wheel).is_dir():
        return ROOT / wheel / "bin" / "python"
    wheel = str(ROOT / (wheel or output(SCRIPTS / "release/wheel.sh", "target/wheels")))
    output(USERS_PYTHON, "-m", "venv", scratch / "venv")
    pip = [str(scratch / "venv/bin/pip"), "install", "--quiet", "--disable-pip-version-check"]
    output(*pip, "--constraint=python/tests/requirements.txt", wheel, *packages)
    return scratch / "venv/bin/python"


def role(run: Run, topic: str, *arguments: object) -> Process:
    # Without -I, the modules beside the script would hide those of the same name.
    command = [interpreter(run["wheel"], run.scratch), "-I", Path(__file__).with_name("python_roles.py"), *arguments]
    print("$ python_roles.py", *arguments, file=sys.stderr, flush=True)
    with patch.dict(os.environ, TOPIC=topic):
        return Process(list(map(str, command)), run.scratch / uuid4().hex, subprocess.PIPE)


def rate(run: Run, topic: str, *arguments: object) -> float:
    with role(run, topic, *arguments) as process:
        return float(process.event("result")["per_second"])


def medians(run: Run, once: Callable[[], dict[str, float]]) -> dict[str, float]:
    runs = [once() for _ in range(run["runs"])]
    return {name: median(one[name] for one in runs) for name in runs[0]}


def single(run: Run) -> dict[str, float]:
    topic, count = uuid4().hex, run["messages"]
    rates = {name: rate(run, topic, name, count) for name in ("kafka_send", "send", "kafka_iterate", "iterate")}
    clean(run, topic)
    return rates


def beside_kafka(run: Run) -> dict[str, float]:
    # Once to warm the broker's JVM.
    single(run)
    return medians(run, lambda: single(run))


def command_rate(run: Run, topic: str, count: int) -> float:
    """The messages a second of a subscription in Rust. Its output is discarded, since a disk would set the pace."""
    command = run.command(f"receive --lake-path {topic} --subscription command")
    began = time.monotonic()
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    return count / (time.monotonic() - began)


def batches(run: Run) -> dict[str, float]:
    topic, count = uuid4().hex, 2 * run["messages"]
    rates = {name: rate(run, topic, name, count) for name in ("send_batches", "receive_batches")}
    rates["command"] = command_rate(run, topic, count)
    clean(run, topic)
    return rates


def clean(run: Run, topic: str) -> None:
    run.s3mq(f"clean --yes --lake-path {topic}")


def measure(run: Run) -> Json:
    environment = str(interpreter(run["wheel"], run.scratch).parent.parent)
    run = Run(run.binary, run.scratch, run.settings | {"wheel": environment}, run.is_smoke, run.is_dry)
    figures = within([KAFKA], beside_kafka, run) | medians(run, lambda: batches(run))
    return {"python": output(f"{environment}/bin/python", "--version"), "figures": figures}


def cells(figures: Json, name: str) -> list[str]:
    (label, times), ours, theirs = WORKS[name], figures[name], figures.get(f"kafka_{name}")
    beside = [thousands(theirs), goal(f"{times} times", ours >= times * theirs)] if times else ["", ""]
    return [label, thousands(ours), *beside]


def render(document: Json) -> list[str]:
    more = (
        f" and {document['python']}. Each rate is {runs_of(document['runs'])} with {document['messages']:,} messages, "
        "or with twice as many for batches"
    )
    columns = ["task", "s3mq on MinIO, messages/s", "confluent-kafka on Kafka, messages/s", "goal"]
    figures = document["figures"]
    return [table(columns, (cells(figures, name) for name in WORKS if name in figures)), origin(document, more)]
