"""Typed rows beside plain bytes and beside deltalake. The two sides of each comparison take turns."""

import json
import os
import random
import sys
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

from .markdown import goal, ms, origin, runs_of, table, thousands
from .python import clean, interpreter, medians
from .run import SCRIPTS, Json, Run, check, latency, output, unless_failed

Figures = dict[str, float]
RATE = 10_000
ORDER_MS = 10
FIRST_MS = 1_767_225_600_000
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


def orders(count: int) -> Iterator[str]:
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
            "note": draw.randbytes(12).hex() if draw.random() < 0.2 else None,
            "items": items,
        }
        yield json.dumps(order, separators=(",", ":")) + "\n"


def saved(run: Run, count: int) -> Path:
    path = run.scratch / f"orders-{count}.jsonl"
    if not path.exists():
        with path.open("w") as file:
            file.writelines(orders(count))
        os.sync()
    return path


def schema_flag(run: Run) -> str:
    return f"--schema {run.scratch / 'schema.json'}"


def role(run: Run, *arguments: object) -> Json:
    # Without -I, the modules beside the script would hide those of the same name.
    script = [run["python"], "-I", Path(__file__).with_name("rows_roles.py")]
    print("$ rows_roles.py", *arguments, file=sys.stderr, flush=True)
    return json.loads(output(*script, *map(str, arguments), cwd=run.scratch))


def send_json(run: Run, topic: str, lines: Path) -> float:
    """The seconds that `s3mq send` takes."""
    with lines.open("rb") as file, run.start(f"send --quiet --lake-path {topic} {schema_flag(run)}", file) as process:
        return process.finish()[0]


def latencies(run: Run) -> Figures:
    flags = f"--commit-interval 100ms --payload-file {saved(run, min(run['messages'], 10 * RATE))}"
    results = {side: run.bench(RATE, f"{flags} {more}") for side, more in (("bytes", ""), ("rows", schema_flag(run)))}
    return {f"{side}_p50_us": latency(result)["p50_us"] for side, result in results.items()}


def rates(run: Run) -> Figures:
    count = run["messages"]
    lines, ours, theirs = saved(run, count), [uuid4().hex, uuid4().hex], [uuid4().hex, uuid4().hex]
    seconds = {
        "send_json": send_json(run, ours[0], lines),
        "deltalake_json": role(run, "deltalake_json", theirs[0], lines),
        "send_arrow": role(run, "send_arrow", ours[1], lines),
        "deltalake_write": role(run, "deltalake_write", theirs[1], lines),
        "receive_arrow": role(run, "receive_arrow", ours[1], count),
        "deltalake_read": role(run, "deltalake_read", theirs[1], count),
    }
    clean(run, *ours)
    return {f"{name}_per_second": count / one for name, one in seconds.items()}


def queries(run: Run) -> Figures:
    ours, theirs, count = uuid4().hex, uuid4().hex, run["messages"]
    role(run, "send_in_commits", ours, saved(run, count), max(count // run["versions"], 1))
    role(run, "deltalake_write", theirs, saved(run, count))
    maintained = json.loads(run.s3mq(f"maintain --lake-path {ours} --retention 1d --compact"))
    check(maintained["compacted_files"], "nothing was compacted; give at least 1000 --versions")

    def sums() -> Figures:
        (compacted, found), (at_once, expected) = (role(run, "sum_by_country", topic) for topic in (ours, theirs))
        check(found == expected, f"the compacted table has the sums {found}, not {expected}")
        return {"compacted_seconds": compacted, "at_once_seconds": at_once}

    return medians(run, sums)


WORKS: dict[str, Callable[[Run], Figures]] = {
    "latency": latencies,
    "rates": lambda run: medians(run, lambda: rates(run)),
    "queries": queries,
}


def measure(run: Run) -> Json:
    python = interpreter(run["wheel"], run.scratch, (f"--requirement={SCRIPTS / 'requirements.txt'}",))
    run = Run(run.binary, run.scratch, run.settings | {"python": python}, run.is_smoke, run.is_dry)
    (run.scratch / "schema.json").write_text(json.dumps(SCHEMA))
    figures: Figures = {}
    failed = []
    for name in run["only"]:
        found = unless_failed(WORKS[name], run)
        figures |= found or {}
        failed += [] if found else [name]
        print(json.dumps(figures), file=sys.stderr, flush=True)
    return {"wheel": None, "packages": role(run, "versions"), "figures": figures, "failed": failed}


def rows(document: Json) -> Iterator[list[str]]:
    of = document["figures"]
    for work, own, others, share in [
        ("writing JSON lines", "send_json", "deltalake_json", 1),
        ("writing an Arrow table", "send_arrow", "deltalake_write", 0.8),
        ("reading into an Arrow table", "receive_arrow", "deltalake_read", 0.8),
    ]:
        if f"{own}_per_second" in of:
            ours, theirs = of[f"{own}_per_second"], of[f"{others}_per_second"]
            wanted = goal(f"{share} times", ours >= share * theirs)
            yield [work, f"{thousands(ours)} rows/s", f"{thousands(theirs)} rows/s", wanted]
    if "compacted_seconds" in of:
        ours, theirs = of["compacted_seconds"], of["at_once_seconds"]
        work = f"a DuckDB query, after {document['versions']:,} commits by s3mq or one by deltalake"
        yield [work, ms(1e6 * ours), ms(1e6 * theirs), goal("twice at most", ours <= 2 * theirs)]


def render(document: Json) -> list[str]:
    of = document["figures"]
    more = f", {document['packages']}. Each figure is {runs_of(document['runs'])} with {document['messages']:,} rows"
    blocks = [table(["task", "s3mq", "deltalake", "goal"], rows(document)), origin(document, more)]
    if "rows_p50_us" in of:
        blocks.append(
            f"A bench sent {RATE:,} of these orders a second for {document['seconds']} s, with a commit interval of "
            f"100 ms. The p50 latency was {ms(of['rows_p50_us'])} as typed rows, and {ms(of['bytes_p50_us'])} as plain "
            "bytes."
        )
    return blocks
