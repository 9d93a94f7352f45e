"""What a message costs in instructions and allocations, counted by valgrind in all threads of a process.

The store isn't instrumented. A figure is the difference between a long and a short run, which leaves out start and end.
"""

import json
import platform
import re
import subprocess
from collections.abc import Sequence
from itertools import count
from pathlib import Path
from statistics import median

from .markdown import origin, table
from .run import ROOT, Json, Run, check, output

STORED = ROOT / "benches" / "results" / "code-cost.json"
# The commands of s3mq-calls.
CALLS = {
    "send": "`send_keyed`",
    "receive": "`receive`",
    "exclusive": "`receive` and `ack` with an `exclusive` subscription",
    "key-shared": "`receive` and `ack` with a `key_shared` subscription",
}
INSTRUCTIONS = ("cachegrind", r"I\s+refs:\s+([\d,]+)")
ALLOCATIONS = ("dhat", r"Total:.* in ([\d,]+) blocks")
# glibc then grows large buffers without a copy. In its heap, that depends on what lies behind them, and so on timing.
MAPPED = "MALLOC_MMAP_THRESHOLD_=16384"
BATCH_MESSAGES = 1_000
MAX_INCREASE = 0.02
# The bench's roles allocate for a batch, and not for a message. A larger batch takes a few more allocations, which
# come to about 0.001 per message.
MAX_ROLE_ALLOCATIONS = {"batch": 1_300, "message": 0.005}
TABLES = (f"table-{number}" for number in count())


def counted(counter: tuple[str, str], command: Sequence[str | Path]) -> int:
    tool, pattern = counter
    valgrind = ["env", MAPPED, "valgrind", f"--tool={tool}", f"--{tool}-out-file=/dev/null"]
    done = subprocess.run([*valgrind, *command], capture_output=True, text=True, check=False)
    check(done.returncode == 0, done.stderr)
    return int(re.findall(pattern, done.stderr)[-1].replace(",", ""))


def per_message(run: Run, counter: tuple[str, str]) -> dict[str, float]:
    program, sizes = run.binary.with_name("s3mq-calls"), (run["batches"], 5 * run["batches"])
    with run.serve():
        short, long = (
            {calls: counted(counter, [program, calls, path, str(batches)]) for calls in CALLS}
            for batches, path in zip(sizes, TABLES, strict=False)
        )
    return {calls: (long[calls] - short[calls]) / ((sizes[1] - sizes[0]) * BATCH_MESSAGES) for calls in CALLS}


def role_allocations(run: Run, batches: int, batch_messages: int) -> dict[str, int]:
    flags = f"--quiet --lake-path {next(TABLES)} --commit-interval 200ms --interval-seconds 3600 --no-hedging"
    schedule = f"--rate {5 * batch_messages} --messages {batches * batch_messages}"
    # One file at a time, or the number of connections would depend on timing.
    reading = "--start earliest --max-inflight-messages 1"
    return {
        "producer": counted(ALLOCATIONS, run.command(f"producer {flags} {schedule}")),
        "consumer": counted(ALLOCATIONS, run.command(f"consumer {flags} {reading}")),
    }


def role_failures(run: Run) -> list[str]:
    batches, large = 40, 10 * BATCH_MESSAGES
    with run.serve():
        few = role_allocations(run, batches, BATCH_MESSAGES)
        many = role_allocations(run, 2 * batches, BATCH_MESSAGES)
        fuller = role_allocations(run, batches, large)
    failures = []
    for role in few:
        each = {
            "batch": (many[role] - few[role]) / batches,
            "message": (fuller[role] - few[role]) / (batches * (large - BATCH_MESSAGES)),
        }
        for unit, most in MAX_ROLE_ALLOCATIONS.items():
            print(said := f"the bench's {role} allocates {each[unit]:.4g} times a {unit}, and may {most} times")
            failures += [said] * (each[unit] > most)
    return failures


def increases(figures: Json, stored: Json) -> list[str]:
    if stored["made_with"] != figures["made_with"]:
        return [f"the stored counts are of {stored['made_with']}: run `just figures code-cost` on the commit before"]
    return [
        f"{calls}: {now:,.0f} instructions a message, more than {MAX_INCREASE:.0%} above the stored {before:,.0f}"
        for calls in CALLS
        if (now := median(figures["instructions"][calls]))
        > (1 + MAX_INCREASE) * (before := median(stored["instructions"][calls]))
    ]


def measure(run: Run) -> Json:
    """A dry run fails if there are more instructions than stored; another run stores its own."""
    runs = [per_message(run, INSTRUCTIONS) for _ in range(run["runs"])]
    figures = {
        "made_with": ", ".join([output("rustc", "--version"), " ".join(platform.libc_ver()), platform.machine()]),
        "instructions": {calls: [one[calls] for one in runs] for calls in CALLS},
        "allocations": per_message(run, ALLOCATIONS),
    }
    if run.is_smoke:
        return figures
    failed = role_failures(run) + (increases(figures, json.loads(STORED.read_text())) if run.is_dry else [])
    print(*failed, sep="\n")
    return figures | {"failed": failed}


def render(document: Json) -> list[str]:
    def row(calls: str) -> list[str]:
        runs = document["instructions"][calls]
        spread = (max(runs) - min(runs)) / median(runs)
        return [CALLS[calls], f"{median(runs):,.0f}", f"{spread:.1%}", f"{document['allocations'][calls]:.2f}"]

    columns = ["calls", "instructions per message", f"spread of {document['runs']} runs", "allocations per message"]
    return [table(columns, map(row, CALLS)), origin(document | {"machine": None}, f", {document['made_with']}")]
