"""Tables of rows beside tables of bytes, pyarrow, deltalake and DuckDB. The two sides of each row take turns.

This process loads no rows itself: its peak memory would count as that of its children.
"""

import json
import os
import random
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

from .markdown import goal, origin, table
from .python import clean, interpreter, medians
from .run import SCRIPTS, Json, Process, Run, check, latency, output

Figures = dict[str, float]
RATE = 10_000
# An order every 10 ms, and so a commit for each half second of their time.
ORDER_MS, ORDERS_A_COMMIT = 10, 50
FIRST_MS = 1_767_225_600_000
LARGE_ROW_BYTES, MAX_DEPTH = 1_000_000, 24
COUNTRIES = ("US", "DE", "GB", "FR", "JP", "BR", "IN", "CA", "NO", "KE")


def struct(**fields: Json) -> Json:
    columns = [{"name": name, "type": kind, "nullable": True, "metadata": {}} for name, kind in fields.items()]
    return {"type": "struct", "fields": columns}


def array(element: Json) -> Json:
    return {"type": "array", "elementType": element, "containsNull": True}


SCHEMA = struct(
    id="long",
    at="timestamp",
    at_ms="long",
    customer="string",
    country="string",
    cents="long",
    weight_kg="double",
    is_gift="boolean",
    note="string",
    items=array(struct(sku="string", count="integer", cents="long")),
)


def orders(count: int, note_bytes: int = 0) -> Iterator[str]:
    """JSON lines, the same each time."""
    draw = random.Random(1)
    for number in range(count):
        at_ms = FIRST_MS + number * ORDER_MS
        items: list[Json] = [
            {"sku": f"sku-{draw.randrange(5_000)}", "count": draw.randint(1, 4), "cents": draw.randrange(99, 20_000)}
            for _ in range(draw.randint(1, 3))
        ]
        order = {
            "id": number,
            "at": datetime.fromtimestamp(at_ms / 1e3, UTC).isoformat(timespec="milliseconds"),
            "at_ms": at_ms,
            "customer": f"customer-{draw.randrange(100_000)}",
            "country": draw.choice(COUNTRIES),
            "cents": sum(item["count"] * item["cents"] for item in items),
            "weight_kg": round(draw.uniform(0.1, 30), 2),
            "is_gift": draw.random() < 0.1,
            "note": draw.randbytes(note_bytes // 2 or 12).hex() if note_bytes or draw.random() < 0.2 else None,
            "items": items,
        }
        yield json.dumps(order, separators=(",", ":")) + "\n"


def saved(run: Run, count: int, note_bytes: int = 0) -> Path:
    path = run.scratch / f"orders-{count}-{note_bytes}.jsonl"
    if not path.exists():
        with path.open("w") as file:
            file.writelines(orders(count, note_bytes))
        os.sync()
    return path


def schema_flag(run: Run) -> str:
    return f"--schema {run.scratch / 'schema.json'}"


def role(run: Run, *arguments: object) -> Json:
    # Without -I, the modules beside the script would hide those of the same name.
    script = [run["python"], "-I", Path(__file__).with_name("rows_roles.py")]
    print("$ rows_roles.py", *arguments, file=sys.stderr, flush=True)
    return json.loads(output(*script, *map(str, arguments), cwd=run.scratch))


def send(run: Run, topic: str, flags: str, lines: Path, times: int = 1) -> tuple[float, float]:
    """The seconds and peak megabytes of `s3mq send`, which gets the file so many times."""
    arguments = f"send --quiet --lake-path {topic} {flags}"
    if times == 1:
        with lines.open("rb") as file, run.start(arguments, file) as process:
            return process.finish()
    with subprocess.Popen(["cat", *[str(lines)] * times], stdout=subprocess.PIPE) as cat:
        assert cat.stdout
        with run.start(arguments, cat.stdout) as process:
            return process.finish()


def latencies(run: Run) -> Figures:
    flags = f"--commit-interval 100ms --payload-file {saved(run, min(run['messages'], 10 * RATE))}"
    results = {side: run.bench(RATE, f"{flags} {more}") for side, more in (("bytes", ""), ("rows", schema_flag(run)))}
    return {f"{side}_{name[:3]}_ms": us / 1e3 for side in results for name, us in latency(results[side]).items()}


def rates(run: Run) -> Figures:
    count = run["messages"]
    lines, ours, theirs = saved(run, count), [uuid4().hex, uuid4().hex], [uuid4().hex, uuid4().hex]
    seconds = {
        "send_json": send(run, ours[0], schema_flag(run), lines)[0],
        "deltalake_json": role(run, "deltalake_json", theirs[0], lines),
        "send_arrow": role(run, "send_arrow", ours[1], lines),
        "deltalake_write": role(run, "deltalake_write", theirs[1], lines),
        "receive_arrow": role(run, "receive_arrow", ours[1], count),
        "deltalake_read": role(run, "deltalake_read", theirs[1], count),
    }
    clean(run, *ours)
    return {f"{name}_per_second": count / one for name, one in seconds.items()}


def queries(run: Run) -> Figures:
    ours, theirs, count = uuid4().hex, uuid4().hex, run["versions"] * ORDERS_A_COMMIT
    role(run, "send_in_commits", ours, saved(run, count), ORDERS_A_COMMIT)
    role(run, "deltalake_write", theirs, saved(run, count))
    files: Figures = role(run, "files_since", ours, FIRST_MS + count * ORDER_MS - 60_000)
    maintained = json.loads(run.s3mq(f"maintain --lake-path {ours} --retention 1d --compact"))
    check(maintained["compacted_files"], "nothing was compacted; give at least 1000 --versions")

    def sums() -> Figures:
        (compacted, found), (at_once, expected) = (role(run, "sum_by_country", topic) for topic in (ours, theirs))
        check(found == expected, f"the compacted table has the sums {found}, not {expected}")
        return {"compacted_seconds": compacted, "at_once_seconds": at_once}

    return files | medians(run, sums)


def peaks(run: Run, name: str, flags: str, lines: Path, times: int = 1) -> Figures:
    topic = uuid4().hex
    sending = send(run, topic, flags, lines, times)[1]
    with Process(run.command(f"receive --lake-path {topic}"), Path(os.devnull), subprocess.DEVNULL) as process:
        receiving = process.finish()[1]
    clean(run, topic)
    return {f"send_{name}_mb": sending, f"receive_{name}_mb": receiving}


def memory(run: Run) -> Figures:
    """The fewer rows must fill all buffers: a consumer holds 64 MiB of files, and as much decoded."""
    lines, large = saved(run, run["messages"]), saved(run, run["large_rows"], LARGE_ROW_BYTES)
    return (
        peaks(run, "few", schema_flag(run), lines, 2)
        | peaks(run, "many", schema_flag(run), lines, 20)
        | peaks(run, "large", schema_flag(run), large)
        | peaks(run, "large_bytes", "", large)
    )


def refusals(run: Run) -> Figures:
    def seconds(depth: int, line: str, reason: str) -> float:
        column: Json = "long"
        for _ in range(depth):
            column = array(column)
        (schema := run.scratch / "deep.json").write_text(json.dumps(struct(deep=column)))
        command, began = run.command(f"send --lake-path {uuid4().hex} --schema {schema}"), time.monotonic()
        done = subprocess.run(command, input=line, capture_output=True, text=True, check=False)
        check(done.returncode > 0 and reason in done.stderr, f"no refusal that says {reason}: {done.stderr}")
        return time.monotonic() - began

    row = '{"deep":' + "[" * 1_000_000 + "]" * 1_000_000 + "}\n"
    return {"refusal_seconds": max(seconds(MAX_DEPTH, row, "line 1"), seconds(MAX_DEPTH + 1, "{}\n", str(MAX_DEPTH)))}


WORKS: dict[str, Callable[[Run], Figures]] = {
    "latency": lambda run: medians(run, lambda: latencies(run)),
    "rates": lambda run: medians(run, lambda: rates(run)),
    "queries": queries,
    "memory": memory,
    "refusals": lambda run: medians(run, lambda: refusals(run)),
}


def measure(run: Run) -> Json:
    python = interpreter(run["wheel"], run.scratch, (f"--requirement={SCRIPTS / 'requirements.txt'}",))
    run = Run(run.binary, run.scratch, run.settings | {"python": python}, run.is_smoke, run.is_dry)
    (run.scratch / "schema.json").write_text(json.dumps(SCHEMA))
    figures: Figures = {}
    for name in run["only"]:
        figures |= WORKS[name](run)
        print(json.dumps(figures), file=sys.stderr, flush=True)
    return {"wheel": None, "packages": role(run, "versions"), "figures": figures}


def rows(document: Json) -> Iterator[list[str]]:
    of = document["figures"]

    def pair(*names: str) -> str:
        return " / ".join(f"{of[name]:,.0f}" for name in names)

    if "rows_p50_ms" in of:
        is_met = all(of[f"rows_{name}_ms"] <= of[f"bytes_{name}_ms"] + 10 for name in ("p50", "p99"))
        yield [
            f"p50 / p99 at {RATE:,} a second, 100 ms commits, ms",
            pair("rows_p50_ms", "rows_p99_ms"),
            f"as bytes: {pair('bytes_p50_ms', 'bytes_p99_ms')}",
            goal("10 ms more at most", is_met),
        ]
    for work, own, other, others, share in [
        ("JSON lines in", "send_json", "`read_json`, `write_deltalake`", "deltalake_json", 1),
        ("Arrow in", "send_arrow", "`write_deltalake`", "deltalake_write", 0.8),
        ("Arrow out", "receive_arrow", "`to_pyarrow_table`", "deltalake_read", 0.8),
    ]:
        if f"{own}_per_second" in of:
            ours, theirs = of[f"{own}_per_second"], of[f"{others}_per_second"]
            wanted = goal("as many" if share == 1 else f"{share} times", ours >= share * theirs)
            yield [f"{work}, rows/s", f"{round(ours, -3):,.0f}", f"{other}: {round(theirs, -3):,.0f}", wanted]
    if "compacted_seconds" in of:
        ours, theirs = of["compacted_seconds"], of["at_once_seconds"]
        yield [
            f"DuckDB's sums by country, {document['versions']:,} commits, compacted, ms",
            f"{1e3 * ours:,.0f}",
            f"written at once: {1e3 * theirs:,.0f}",
            goal("twice at most", ours <= 2 * theirs),
        ]
        yield [
            "files read for the last minute before that, deltalake / DuckDB",
            pair("deltalake_files", "duckdb_files"),
            f"{of['holding_files']:,} hold it",
            goal("twice at most", max(of["deltalake_files"], of["duckdb_files"]) <= 2 * of["holding_files"]),
        ]
    for work, own, other, others, times in [
        (f"peak MB of `send` / `receive`, {20 * document['messages']:,} rows", "many", "a tenth of them", "few", 1.25),
        (f"the same, {document['large_rows']:,} rows of 1 MB", "large", "as bytes", "large_bytes", 2),
    ]:
        ours, theirs = ([f"{side}_{name}_mb" for side in ("send", "receive")] for name in (own, others))
        if ours[0] in of:
            is_met = all(of[one] <= times * of[beside] for one, beside in zip(ours, theirs, strict=True))
            yield [work, pair(*ours), f"{other}: {pair(*theirs)}", goal(f"{times} times at most", is_met)]
    if "refusal_seconds" in of:
        took = of["refusal_seconds"]
        yield ["refusing deeper nesting, ms", f"{1e3 * took:,.0f}", "", goal("under a second", took < 1)]


def render(document: Json) -> list[str]:
    more = (
        f", MinIO, {document['packages']}, and orders of ten columns, one nested. Times and rates are medians of "
        f"{document['runs']} runs, of {document['seconds']} s or {document['messages']:,} rows"
    )
    return [origin(document, more), table(["work", "rows", "beside it", "goal"], rows(document))]
