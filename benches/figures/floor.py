"""How close latency comes to the round trips of a real MinIO, with one node and with four."""

from statistics import median

from .beside_kafka import server
from .markdown import PERCENTILES, goal, ms, origin, runs_of, table
from .run import BESIDE, MINIO, Json, Run, latency, output, within

RATE = 10_000
LATENCIES = ("p50_us", "p99_us")
USUAL = "--commit-interval 100ms"
COLUMNS = ("MinIO nodes", "options", "four round trips", PERCENTILES[0], "goal", PERCENTILES[1], "goal")
# The flags of each row, and its goals for p50 and p99: milliseconds, plus a multiple of the four round trips.
WORKS = {
    USUAL: ((50, 2), (100, 4)),
    f"{USUAL} --poll adaptive": ((55, 2.5), (110, 6)),
    "--commit-interval auto": ((0, 2.5), None),
}


def once(run: Run, flags: str) -> Json:
    result = run.bench(RATE, flags)
    return latency(result) | {"round_trips_us": result["round_trips_us"]}


def on_one_store(run: Run) -> Json:
    turns = run.turns()
    figures: Json = {name + mark: [] for name in WORKS for mark, _ in turns}
    for _ in range(run["runs"]):
        for name in WORKS:
            for mark, turn in turns:
                figures[name + mark].append(once(turn, name))
            # So that neither binary always goes first.
            turns.reverse()
    return figures


def measure(run: Run) -> Json:
    return {
        "servers": server("delta"),
        "beside": run["beside"] and output(run["beside"], "--version"),
        "nodes": {str(nodes): within([MINIO, "--nodes", str(nodes)], on_one_store, run) for nodes in run["nodes"]},
    }


def middle(runs: list[Json], figure: str) -> float | None:
    values = [one[figure] for one in runs]
    return None if None in values else median(values)


def row(nodes: str, name: str, runs: list[Json]) -> list[str]:
    round_trips_us = middle(runs, "round_trips_us")
    cells = [nodes, f"`{name}`", ms(round_trips_us)]
    for figure, limit in zip(LATENCIES, WORKS[name.removesuffix(BESIDE)], strict=True):
        us = middle(runs, figure)
        most_us = 1e3 * limit[0] + limit[1] * round_trips_us if limit and round_trips_us else None
        cells += [ms(us), goal(ms(most_us), us <= most_us) if us and most_us else ""]
    return cells


def rows(document: Json) -> dict[tuple[str, str], list[str]]:
    return {
        (nodes, name): row(nodes, name, runs)
        for nodes, works in document["nodes"].items()
        for name, runs in works.items()
    }


def render_goals(document: Json) -> list[str]:
    """All rows with their goals, for whoever measures."""
    return [table(COLUMNS, rows(document).values())]


def render(document: Json) -> list[str]:
    beside = f" beside {document['beside']}" if document["beside"] else ""
    more = f"{beside} and {document['servers']}. Each row is {runs_of(document['runs'])} of {document['seconds']} s"
    shown = rows(document)
    # The part `headline` gives this latency.
    shown.pop(("1", USUAL), None)
    return [table(COLUMNS, shown.values()), origin(document, more)]
