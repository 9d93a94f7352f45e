"""What a message costs in instructions and allocations, counted by valgrind in all threads of a process.

The store isn't instrumented. A figure is the difference between a long and a short run, which leaves out start and end.
"""

import json
import os
import platform
import re
import resource
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from unittest.mock import patch

from .markdown import origin, table
from .run import ROOT, Json, Run, check, compile_library, output

STORED = ROOT / "benches" / "results" / "code-cost.json"
# The commands of s3mq-calls.
CALLS = {
    "send": "`send_keyed`",
    "receive": "`receive`",
    "exclusive": "`receive` and `ack` with an `exclusive` subscription",
    "key-shared": "`receive` and `ack` with a `key_shared` subscription",
    "reply": "`receive`, `send` of a reply, and `ack`",
}
# glibc then grows large buffers without a copy. In its heap, that depends on what lies behind them, and so on timing.
MAPPED = "MALLOC_MMAP_THRESHOLD_=16384"
BATCH_MESSAGES = 1_000
# A client sizes its pool of connections by this limit. It fills a small pool in every run, but how much of a large pool
# it uses depends on how fast the store answers.
OPEN_FILES = 40
# With stopped clocks, a client that pauses before a retry would wait for ever.
TIMEOUT_SECONDS = 1_800
MAX_INCREASE = 0.02
# The bench's roles allocate for a batch, and not for a message. A larger batch takes a few more allocations, which
# come to about 0.001 per message.
MAX_ROLE_ALLOCATIONS = {"batch": 1_300, "message": 0.005}
TABLES = (f"table-{number}" for number in count())

# The time is decades ahead of the kernel's monotonic clock, so that no deadline in the kernel is ever reached.
STOPPED_CLOCKS_LIBRARY = """
#include <time.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    *time = (struct timespec){1800000000, 0};
    return 0;
}
"""

Command = Sequence[str | Path]


@contextmanager
def stopped_clocks(run: Run) -> Iterator[None]:
    """Stops the clocks of each process that is started meanwhile.

    A client checks the log again as time passes, so a slow run would send more requests than a fast one. The
    library reaches every clock because crates/features gives rustix the feature `use-libc`.
    """
    library = run.scratch / "stopped-clocks.so"
    compile_library(STOPPED_CLOCKS_LIBRARY, library)
    with patch.dict(os.environ, LD_PRELOAD=str(library)):
        yield


@contextmanager
def few_open_files() -> Iterator[None]:
    """Limits the open files of each process that is started meanwhile."""
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (OPEN_FILES, hard_limit))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft_limit, hard_limit))


@contextmanager
def repeatable_store(run: Run) -> Iterator[None]:
    """Runs an empty embedded store, whose clients do the same work however fast they run."""
    with stopped_clocks(run), run.serve(), few_open_files():
        yield


def valgrind(options: list[str], command: Command) -> subprocess.CompletedProcess[str]:
    words = ["env", MAPPED, "valgrind", *options, *command]
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS)
    check(done.returncode == 0, done.stderr)
    return done


def instructions(command: Command) -> int:
    """Leaves out memcpy: a response is copied only if it arrives in several pieces, and that depends on timing."""
    with tempfile.NamedTemporaryFile() as file:
        valgrind(["--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={file.name}"], command)
        lines = Path(file.name).read_text().splitlines()

    total = 0
    is_copying = False
    for line in lines:
        if line.startswith("fn="):
            is_copying = line.startswith(("fn=__memcpy", "fn=__memmove"))
        elif line[:1].isdigit() and not is_copying:
            total += int(line.split()[1])
    return total


def allocations_and_output(command: Command) -> tuple[int, str]:
    done = valgrind(["--tool=dhat", "--dhat-out-file=/dev/null"], command)
    blocks = re.findall(r"Total:.* in ([\d,]+) blocks", done.stderr)[-1]
    return int(blocks.replace(",", "")), done.stdout


def allocations(command: Command) -> int:
    blocks, _ = allocations_and_output(command)
    return blocks


def lowest_counts(run: Run, counter: Callable[[Command], int], batches: int) -> dict[str, int]:
    """Timing only adds work, as when a response arrives in several pieces."""
    program = run.binary.with_name("s3mq-calls")
    counts: dict[str, list[int]] = {calls: [] for calls in CALLS}
    for _ in range(run["runs"]):
        path = next(TABLES)
        with repeatable_store(run):
            for calls in CALLS:
                counts[calls].append(counter([program, calls, path, str(batches)]))
    print(f"{counter.__name__} of {batches} batches: {counts}", flush=True)
    return {calls: min(counts[calls]) for calls in CALLS}


def per_message(run: Run, counter: Callable[[Command], int]) -> dict[str, float]:
    # The short run needs over 32 batches. Opening a shorter log parses all of its entries, and the long run lacks that
    # work, so the difference would be too low.
    few_batches = run["batches"]
    many_batches = 5 * few_batches
    short = lowest_counts(run, counter, few_batches)
    long = lowest_counts(run, counter, many_batches)
    messages = (many_batches - few_batches) * BATCH_MESSAGES
    return {calls: (long[calls] - short[calls]) / messages for calls in CALLS}


def start_instructions(run: Run) -> int:
    """Counts a whole process that opens a producer on an existing queue, and closes it."""
    command: Command = [run.binary.with_name("s3mq-calls"), "send", next(TABLES), "0"]
    with repeatable_store(run):
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True, timeout=TIMEOUT_SECONDS)
        return instructions(command)


@dataclass(frozen=True)
class RoleCounts:
    # A producer that falls behind its schedule writes fewer batches than were planned.
    batches: int
    messages: int
    allocations: dict[str, int]


def count_roles(run: Run, planned_batches: int, batch_messages: int) -> RoleCounts:
    messages = planned_batches * batch_messages
    flags = f"--quiet --lake-path {next(TABLES)} --commit-interval 200ms --interval-seconds 3600 --no-hedging"
    schedule = f"--rate {5 * batch_messages} --messages {messages}"
    # One file at a time, or the number of connections would depend on timing.
    reading = "--start earliest --max-inflight-messages 1"

    of_producer, events = allocations_and_output(run.command(f"producer {flags} {schedule}"))
    of_consumer = allocations(run.command(f"consumer {flags} {reading}"))
    summary = json.loads(events.splitlines()[-1])
    return RoleCounts(summary["files"], messages, {"producer": of_producer, "consumer": of_consumer})


def role_failures(run: Run) -> list[str]:
    batches = 40
    with run.serve():
        few = count_roles(run, batches, BATCH_MESSAGES)
        many = count_roles(run, 2 * batches, BATCH_MESSAGES)
        fuller = count_roles(run, batches, 10 * BATCH_MESSAGES)
    print(few, many, fuller, sep="\n")

    failures = []
    for role, base in few.allocations.items():
        per_batch = (many.allocations[role] - base) / (many.batches - few.batches)
        # The fuller run may have written another number of batches, so their allocations are subtracted.
        for_messages = fuller.allocations[role] - base - per_batch * (fuller.batches - few.batches)
        each = {"batch": per_batch, "message": for_messages / (fuller.messages - few.messages)}
        for unit, most in MAX_ROLE_ALLOCATIONS.items():
            print(said := f"the bench's {role} allocates {each[unit]:.4g} times a {unit}, and may {most} times")
            failures += [said] * (each[unit] > most)
    return failures


def gated_counts(document: Json) -> dict[str, float]:
    counts = {"instructions to start a client": document["start"]}
    for calls in CALLS:
        counts[f"instructions a message of {calls}"] = document["instructions"][calls]
        counts[f"allocations a message of {calls}"] = document["allocations"][calls]
    return counts


def increases(figures: Json, stored: Json) -> list[str]:
    if stored["made_with"] != figures["made_with"]:
        return [f"the stored counts are of {stored['made_with']}: run `just figures code-cost` on the commit before"]
    before = gated_counts(stored)
    failures = []
    for name, now in gated_counts(figures).items():
        if now > (1 + MAX_INCREASE) * before[name]:
            failures.append(f"{now:,.2f} {name}, more than {MAX_INCREASE:.0%} above the stored {before[name]:,.2f}")
    return failures


def measure(run: Run) -> Json:
    """A dry run fails if a count is higher than the stored one; another run stores its own."""
    figures = {
        "made_with": ", ".join([output("rustc", "--version"), " ".join(platform.libc_ver()), platform.machine()]),
        "instructions": per_message(run, instructions),
        "allocations": per_message(run, allocations),
        "start": min(start_instructions(run) for _ in range(run["runs"])),
    }
    if run.is_smoke:
        return figures
    failed = role_failures(run) + (increases(figures, json.loads(STORED.read_text())) if run.is_dry else [])
    print(*failed, sep="\n")
    return figures | {"failed": failed}


def render(document: Json) -> list[str]:
    def row(calls: str) -> list[str]:
        return [CALLS[calls], f"{document['instructions'][calls]:,.0f}", f"{document['allocations'][calls]:.2f}"]

    columns = ["calls", "instructions per message", "allocations per message"]
    start_millions = document["start"] / 1e6
    return [
        table(columns, map(row, CALLS)),
        f"A process that only opens a producer and closes it takes {start_millions:.1f} million instructions.",
        origin(document | {"machine": None}, f", {document['made_with']}"),
    ]
