"""Runs the whole calibration of src/bench/tests/confidence.rs. It is seeded, and needs no idle machine."""

import json
import os
from unittest.mock import patch

from .markdown import table
from .run import Json, Run, output

STORES = ("light", "medium", "heavy")


def measure(run: Run) -> Json:
    file = run.scratch / "rows.jsonl"
    with patch.dict(os.environ, {} if run.is_smoke else {"S3MQ_CALIBRATION": str(file)}):
        output("cargo", "test", "--release", "--package=s3mq", "--lib", "bench::tests::confidence")
    if run.is_smoke:
        return None
    # The tests run side by side, and each has its own table.
    return {"rows": sorted(map(json.loads, file.read_text().splitlines()), key=lambda row: row["table"])}


def render(document: Json) -> list[str]:
    def rows(name: str, **having: object) -> list[Json]:
        return [row for row in document["rows"] if row["table"] == name and having.items() <= row.items()]

    def setting(store: str, interval_ms: int) -> list[object]:
        runs, auto = (rows(name, store=store, interval_ms=interval_ms) for name in ("intervals", "auto"))
        return [
            f"{store}, {interval_ms} ms",
            f"{runs[0]['truth_ms']:,}",
            " / ".join(str(row["held"]) for row in runs),
            " / ".join(f"{row['p90_percent']} %" for row in runs[1:]),
            *(f"{row['right']} / {row['wrong']}, {row['median_seconds']} s" for row in auto),
        ]

    columns = [
        "tail, commit interval",
        "true p99, ms",
        "held it at 200 / 600 / 3,000 commits",
        "upper bound above the value at 600 / 3,000, at most in 90 runs",
        "`auto` right / wrong, median time: truth 15 % below the limit",
        "15 % above",
    ]
    return [table(columns, [setting(store, interval_ms) for store in STORES for interval_ms in (100, 500)])]
