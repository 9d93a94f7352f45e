"""How close latency comes to the round trips of a real MinIO, with one node and with four."""

import re
from dataclasses import replace
from pathlib import Path
from statistics import median

from .markdown import goal, origin, table
from .run import MINIO, Json, Run, output, requests, stage, within

# The rate, the flags, and the goals for p50 and p99: milliseconds, plus a multiple of R.
WORKS = {
    "one consumer": (10_000, "--commit-interval 100ms", (50, 2), (100, 4)),
    "four consumers": (10_000, "--commit-interval 100ms --consumers 4", (50, 2), (100, 4)),
    "polling only": (10_000, "--commit-interval 100ms --poll adaptive", (55, 2.5), (110, 6)),
    "`auto` commits": (10_000, "--commit-interval auto", (0, 2.5), None),
    "4 producers, 3,200/s": (3_200, "--commit-interval 100ms --producers 4", None, None),
}
BESIDE = " (beside)"


def once(run: Run, rate: int, flags: str) -> Json:
    (round_trips_ms,) = re.findall(r"^floor: .* ([\d.]+) ms", run.s3mq("check"), re.MULTILINE)
    consumer = run.bench(rate, flags)["consumer"]
    commits = consumer["discovery"]["notified"] + consumer["discovery"]["polled"]
    return {
        "r_ms": float(round_trips_ms),
        "p50_ms": consumer["latency"]["p50_us"] / 1e3,
        "p99_ms": consumer["latency"]["p99_us"] / 1e3,
        "discovered_ms": stage(consumer, "discovered")["mean_us"] / 1e3,
        "log_gets": requests(consumer, "commit_get") / commits,
    }


def on_one_store(run: Run) -> Json:
    turns = [("", run)] + ([(BESIDE, replace(run, binary=Path(run["beside"])))] if run["beside"] else [])
    figures: Json = {name + mark: [] for name in WORKS for mark, _ in turns}
    for _ in range(run["runs"]):
        for name, (rate, flags, *_goals) in WORKS.items():
            for mark, turn in turns:
                figures[name + mark].append(once(turn, rate, flags))
            # So that neither binary always goes first.
            turns.reverse()
    return figures


def measure(run: Run) -> Json:
    return {
        "beside": run["beside"] and output(run["beside"], "--version"),
        "nodes": {str(nodes): within([MINIO, "--nodes", str(nodes)], on_one_store, run) for nodes in run["nodes"]},
    }


def row(nodes: str, name: str, runs: list[Json]) -> list[str]:
    ms = {figure: median(one[figure] for one in runs) for figure in runs[0]}
    cells = [nodes, name, f"{ms['r_ms']:.1f}"]
    for figure, limit in zip(("p50_ms", "p99_ms"), WORKS[name.removesuffix(BESIDE)][2:], strict=True):
        most = limit[0] + limit[1] * ms["r_ms"] if limit else None
        cells += [f"{ms[figure]:.1f}", "" if most is None else goal(f"{most:.1f}", ms[figure] <= most)]
    return [*cells, f"{ms['discovered_ms']:.1f}", f"{ms['log_gets']:.2f}"]


def render(document: Json) -> list[str]:
    beside = f" beside {document['beside']}" if document.get("beside") else ""
    more = f"{beside}, in ms. Runs of {document['seconds']} s for each row: {document['runs']}"
    columns = ["nodes", "work", "R", "p50", "goal", "p99", "goal", "mean of `discovered`", "log GETs per commit"]
    rows = [row(nodes, name, runs) for nodes, works in document["nodes"].items() for name, runs in works.items()]
    return [origin(document, more), table(columns, rows)]
