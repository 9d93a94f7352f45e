"""How close latency comes to the round trips of a real MinIO, with one node and with four."""

from statistics import median

from .beside_kafka import server
from .markdown import PERCENTILES, goal, ms, ms_above, origin, runs_of, table
from .run import BESIDE, MINIO, Json, Run, latency, output, within

RATE = 10_000
LATENCIES = ("p50_us", "p99_us")
USUAL = "--commit-interval 100ms"
QUICKEST = "--commit-interval auto"
# The flags of each row, and its goals for p50 and p99: milliseconds, plus a multiple of the four round trips.
WORKS = {
    USUAL: ((50, 2), (100, 4)),
    f"{USUAL} --poll adaptive": ((55, 2.5), (110, 6)),
    QUICKEST: ((0, 2.5), None),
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


def render_goals(document: Json) -> list[str]:
    """All rows with their goals, for whoever measures."""
    columns = ["MinIO nodes", "options", "four round trips", PERCENTILES[0], "goal", PERCENTILES[1], "goal"]
    rows = [row(nodes, name, runs) for nodes, works in document["nodes"].items() for name, runs in works.items()]
    return [table(columns, rows)]


def quickest_table(document: Json) -> str:
    rows = []
    for nodes, works in document["nodes"].items():
        times = [ms(middle(works[QUICKEST], figure)) for figure in ("round_trips_us", *LATENCIES)]
        rows.append([nodes, f"`{QUICKEST}`", *times])
    return table(["MinIO nodes", "options", "four round trips", *PERCENTILES], rows)


def additions_table(document: Json, reference_nodes: str) -> str:
    """What polling and further nodes add to the usual settings, whose own latency the part `headline` gives."""
    reference = document["nodes"][reference_nodes][USUAL]
    rows = []
    for nodes, works in document["nodes"].items():
        for name in WORKS:
            if name == QUICKEST or works[name] is reference:
                continue
            added = [ms_above(middle(works[name], figure), middle(reference, figure)) for figure in LATENCIES]
            rows.append([nodes, f"`{name}`", *added])
    return table(["MinIO nodes", "options", "added to p50", "added to p99"], rows)


def render(document: Json) -> list[str]:
    reference_nodes = next(iter(document["nodes"]))
    reference = "one node" if reference_nodes == "1" else f"{reference_nodes} nodes"
    beside = f" beside {document['beside']}" if document["beside"] else ""
    more = f"{beside} and {document['servers']}. Each row is {runs_of(document['runs'])} of {document['seconds']} s"
    return [
        quickest_table(document),
        f"The next table compares other settings with a run of `{USUAL}` on {reference}:",
        additions_table(document, reference_nodes),
        origin(document, more),
    ]
