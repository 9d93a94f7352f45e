"""Adds 200 ms to each commit of the embedded store, and looks where they show in the figures."""

from statistics import median

from .markdown import goal, origin, runs_of, table
from .run import Json, Run

DELAY_MS, TOLERANCE_MS = 200, 3
RULE = f"[[rule]]\nmethod = 'PUT'\nkey = '*/_delta_log/*.json'\naction = 'delay'\ndelay_ms = {DELAY_MS}\n"
DELAYED = ("end to end", "discovered")


def once(run: Run, flags: str) -> dict[str, float]:
    consumer = run.bench(1000, f"--commit-interval 1s --poll fixed --poll-interval-ms 5 {flags}")["consumer"]
    spans = {"end to end": consumer["latency"]} | {stage["stage"]: stage for stage in consumer["stages"]}
    return {f"{name} {which}": span[f"{which}_us"] / 1e3 for name, span in spans.items() for which in ("mean", "p50")}


def expected(figure: str) -> int:
    return DELAY_MS if figure.startswith(DELAYED) else 0


def passes(figure: str, row: Json) -> bool:
    return bool(abs(row["moved"] - expected(figure)) <= TOLERANCE_MS + row["spread"])


def measure(run: Run) -> Json:
    (run.scratch / "faults.toml").write_text(RULE)
    # In turns, so that a machine that gets slower meanwhile does so for both.
    pairs = [(once(run, ""), once(run, "--faults faults.toml")) for _ in range(run["repeats"])]
    rows = {}
    for figure in pairs[0][0]:
        before, after = ([pair[side][figure] for pair in pairs] for side in (0, 1))
        rows[figure] = {
            "baseline": median(before),
            "delayed": median(after),
            "moved": median(after) - median(before),
            "spread": max(max(before) - min(before), max(after) - min(after)),
        }
    return {"rows_ms": rows, "failed": not all(passes(*row) for row in rows.items())}


def label(figure: str) -> str:
    span, _, statistic = figure.rpartition(" ")
    return f"{statistic} latency" if span == "end to end" else f"{statistic} of the stage `{span}`"


def render(document: Json) -> list[str]:
    rows = document["rows_ms"]
    other = max((figure for figure in rows if not expected(figure)), key=lambda figure: abs(rows[figure]["moved"]))
    shown = [figure for figure in rows if expected(figure) or figure == other or not passes(figure, rows[figure])]
    cells = (
        (
            label(figure) + (", the largest change in any other stage" if figure == other else ""),
            *(f"{rows[figure][column]:.1f} ms" for column in ("baseline", "moved", "spread")),
            goal(str(expected(figure)), passes(figure, rows[figure])),
        )
        for figure in shown
    )
    more = f". Each figure is {runs_of(document['repeats'])} of {document['seconds']} s"
    columns = ["figure", "without the delay", "change with the delay", "spread between equal runs", "goal"]
    return [table(columns, cells), origin(document, more)]
