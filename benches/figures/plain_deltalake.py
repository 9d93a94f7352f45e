"""Python's deltalake as writer and reader, beside s3mq, on modelled S3 Standard."""

import re
import subprocess
import sys
import time
from contextlib import ExitStack
from importlib.metadata import version
from pathlib import Path

from .markdown import ms, origin, table
from .run import Json, Process, Run, check, latency

RATE, INTERVALS_MS = 10_000, (100, 1_000)
MODEL = "--store-model s3-standard"
ROLES = Path(__file__).with_name("deltalake_roles.py")
# The kinds of requests, each with its methods.
KINDS = {"PUT": ["PUT", "POST"], "LIST": ["LIST"], "GET": ["GET", "HEAD"]}
# Fault rules that never fire. The server reports how many requests each has matched.
COUNTERS = "".join(
    f"[[rule]]\nname = '{kind}'\nmethod = {methods}\nnth = [1_000_000_000]\naction = 'reset'\n"
    for kind, methods in KINDS.items()
)


def of_deltalake(run: Run, interval_ms: int) -> Json:
    counters = run.scratch / "counters.toml"
    counters.write_text(COUNTERS)
    with run.serve(f"{MODEL} --faults {counters}") as server, ExitStack() as stack:
        roles = []
        for name in ("writer", "reader"):
            command = [sys.executable, *map(str, (ROLES, name, RATE, run["seconds"], interval_ms))]
            roles.append(stack.enter_context(Process(command, run.scratch / name, subprocess.PIPE)))
            roles[-1].await_text("ready")
        start = time.time()
        for role in roles:
            role.tell(str(start))
        written, read = (role.event("result") for role in roles)
        server.child.terminate()
        server.child.wait()
    counts = dict(re.findall(r'"(\w+)" .* fired 0 of ([\d,]+) times', server.printed.read_text()))
    check(counts.keys() == KINDS.keys(), "the server didn't report its requests")
    return {
        "p50_us": read["p50_us"],
        "commits": written["commits"],
        "requests": {kind: int(count.replace(",", "")) for kind, count in counts.items()},
    }


def of_s3mq(run: Run, interval_ms: int) -> Json:
    result = run.bench(RATE, f"--commit-interval {interval_ms}ms {MODEL}")
    counts = dict.fromkeys(KINDS, 0)
    for row in result["producer"]["running_requests"] + result["consumer"]["running_requests"]:
        kind = "PUT" if row["purpose"].endswith("_put") else "LIST" if row["purpose"] == "list" else "GET"
        counts[kind] += row["attempts"]
    return latency(result) | {"commits": result["producer"]["commits"], "requests": counts}


def measure(run: Run) -> Json:
    return {
        "deltalake_version": version("deltalake"),
        "rows": [
            {"interval_ms": interval_ms, "program": program, **of_program(run, interval_ms)}
            for interval_ms in INTERVALS_MS
            for program, of_program in (("deltalake", of_deltalake), ("s3mq", of_s3mq))
        ],
    }


def render(document: Json) -> list[str]:
    def cells(row: Json) -> list[str]:
        counts = [row["commits"] / document["seconds"], *(row["requests"][kind] / row["commits"] for kind in KINDS)]
        return [f"{row['interval_ms']:,} ms", row["program"], ms(row["p50_us"]), *(f"{one:.1f}" for one in counts)]

    columns = ["commit interval", "program", "p50 latency", "commits/s", *(f"{kind}s per commit" for kind in KINDS)]
    more = f" and deltalake {document['deltalake_version']}. Each row is from one run of {document['seconds']} s"
    return [table(columns, map(cells, document["rows"])), origin(document, more)]
