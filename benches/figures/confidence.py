"""Runs the whole calibration of confidence intervals. It is seeded, and needs no idle machine."""

import json
import os
from collections.abc import Callable
from unittest.mock import patch

from .markdown import release, table
from .run import Json, Run, output

TEST = "simulation::confidence::the_confidence_interval_covers_the_true_p99"
SETTINGS = [(store, interval_ms) for store in ("light", "medium", "heavy") for interval_ms in (100, 500)]


def measure(run: Run) -> Json:
    file = run.scratch / "rows.jsonl"
    with patch.dict(os.environ, {} if run.is_smoke else {"S3MQ_CALIBRATION": str(file)}):
        output("cargo", "test-quick", "--lib", TEST, "--", "--include-ignored")
    if run.is_smoke:
        return None
    return {"rows": [json.loads(line) for line in file.read_text().splitlines()]}


def by_setting(document: Json, columns: list[str], cells: Callable[[list[Json]], list[str]]) -> str:
    """A table with a row for each store and commit interval. `cells` gets the stored rows of that setting."""

    def row(store: str, interval_ms: int) -> list[str]:
        having = {"store": store, "interval_ms": interval_ms}
        return [store, f"{interval_ms} ms", *cells([one for one in document["rows"] if having.items() <= one.items()])]

    return table(["tail", "commit interval", *columns], (row(*setting) for setting in SETTINGS))


def render(document: Json) -> list[str]:
    def coverage(rows: list[Json]) -> list[str]:
        return [f"{rows[0]['truth_ms']:,} ms", *(f"{row['held']} %" for row in rows)]

    def widths(rows: list[Json]) -> list[str]:
        return [f"{row['p90_percent']} %" for row in rows[1:]]

    lengths = [f"runs of {commits:,} commits" for commits in (200, 600, 3_000)]
    return [
        "The confidence interval contained the true p99 in this share of the runs:",
        by_setting(document, ["true p99", *lengths], coverage),
        "In nine of ten runs, the upper bound was at most this far above the measured p99:",
        by_setting(document, lengths[1:], widths),
        f"Calculated with {release(document)}.",
    ]
