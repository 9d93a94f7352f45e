"""What polars, deltalake and DuckDB take to query a day-old queue on modelled S3, with and without compaction.

A real producer commits a row for each second of the day, as fast as it can. The row's time says which second it is.
"""

import importlib.resources
import json
import os
import subprocess
import threading
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median

from .markdown import origin, runs_of, table
from .run import Json, Run, check, delta_options, plain_store, within

FIRST_TIME = datetime(2026, 1, 1, tzinfo=UTC)
RECENT_SECONDS = 300
# A reader that skips no file would take about an hour.
MAX_QUERY_SECONDS = 60
# At one commit a second, producers write a checkpoint for each 400 commits. The queries come just before one.
COMMITS_AFTER_ROUND = 399
SCHEMA = {"type": "struct", "fields": [{"name": "time", "type": "timestamp", "nullable": True, "metadata": {}}]}
QUEUES = {"plain": "", "compacted": "--compact"}


def commit_each(run: Run, seconds: range) -> None:
    """Commits one row for each of these seconds."""
    schema = run.scratch / "schema.json"
    schema.write_text(json.dumps(SCHEMA))
    command = run.command(f"send --lake-path day --schema {schema} --commit-interval auto")
    environment = os.environ | {"RUST_LOG": "s3mq=debug"}
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stderr=pipe, env=environment, text=True) as sender:
        assert sender.stdin
        assert sender.stderr
        for second in seconds:
            row = {"time": (FIRST_TIME + timedelta(seconds=second)).isoformat()}
            print(json.dumps(row), file=sender.stdin, flush=True)
            check(any("committed version" in line for line in sender.stderr), "`send` has ended early")
        sender.communicate()
    check(sender.returncode == 0, "`send` has failed")


def query_polars(url: str, since: datetime) -> Json:
    os.environ["POLARS_MAX_THREADS"] = "32"
    import polars as pl

    began = time.monotonic()
    queue = pl.scan_delta(url, storage_options=delta_options())
    queue.collect_schema()
    opened = time.monotonic()
    rows = queue.filter(pl.col("time") >= since).select(pl.len()).collect().item()
    return {"open": opened - began, "count": time.monotonic() - began, "rows": rows}


def query_deltalake(url: str, since: datetime) -> Json:
    # Imported here, so that the other parts need no package.
    import pyarrow.compute as pc  # type: ignore[import-untyped]
    from deltalake import DeltaTable

    began = time.monotonic()
    queue = DeltaTable(url, storage_options=delta_options())
    opened = time.monotonic()
    rows = queue.to_pyarrow_dataset().count_rows(filter=pc.field("time") >= since)
    return {"open": opened - began, "count": time.monotonic() - began, "rows": rows}


def query_duckdb(url: str, since: datetime) -> Json:
    import duckdb

    database = duckdb.connect(config={"autoinstall_known_extensions": False})
    for name in ("httpfs", "delta"):
        files = Path(str(importlib.resources.files(f"duckdb_extension_{name}")))
        database.load_extension(str(next(files.rglob("*.duckdb_extension"))))
    database.execute(f"""
        CREATE SECRET (
            TYPE s3, ENDPOINT '{os.environ["MINIO_S3_ENDPOINT"].removeprefix("http://")}',
            URL_STYLE 'path', USE_SSL false, REGION 'us-east-1',
            KEY_ID '{os.environ["MINIO_S3_ACCESS_KEY"]}', SECRET '{os.environ["MINIO_S3_SECRET_ACCESS_KEY"]}'
        )""")
    began = time.monotonic()
    database.execute(f"DESCRIBE FROM delta_scan('{url}')").fetchall()
    opened = time.monotonic()
    # Each `delta_scan` opens the table anew.
    query = f"SELECT count(*) FROM delta_scan('{url}') WHERE time >= TIMESTAMPTZ '{since.isoformat()}'"
    limit = threading.Timer(MAX_QUERY_SECONDS, database.interrupt)
    limit.start()
    try:
        [(rows,)] = database.execute(query).fetchall()
    except duckdb.InterruptException:
        rows = None
    finally:
        limit.cancel()
    return {"open": opened - began, "count": time.monotonic() - opened, "rows": rows}


READERS = {"polars": query_polars, "deltalake": query_deltalake, "DuckDB": query_duckdb}


def query(run: Run, commits: int) -> Json:
    """The median seconds of each reader. Each run is a new process, so that nothing is cached."""
    url = f"s3://{os.environ['MINIO_S3_BUCKET']}/day"
    since = FIRST_TIME + timedelta(seconds=commits - RECENT_SECONDS)
    figures = {}
    for name, reader in READERS.items():
        runs = [within([], reader, url, since) for _ in range(run["runs"])]
        check(all(one["rows"] in (RECENT_SECONDS, None) for one in runs), f"{name} has counted wrongly: {runs}")
        figures[name] = {step: median(one[step] for one in runs) for step in ("open", "count")}
    return figures


def measure(run: Run) -> Json:
    day = run["versions"]
    commits = day + COMMITS_AFTER_ROUND
    with run.serve(f"--data-dir {run.scratch / 'plain'}"):
        commit_each(run, range(day))
    subprocess.run(["cp", "-Rp", run.scratch / "plain", run.scratch / "compacted"], check=True)

    figures = {}
    for name, flag in QUEUES.items():
        directory = f"--data-dir {run.scratch / name}"
        with run.serve(directory):
            run.s3mq(f"maintain --lake-path day --retention 1d {flag}")
            # Without the record of the round, no extra checkpoint comes among the further commits.
            plain_store("day/_s3mq").delete("maintainer.json")
            checkpoint = last_checkpoint()
            commit_each(run, range(day, commits))
            check(last_checkpoint() == checkpoint, "a checkpoint was due; choose another number of --versions")
        with run.serve(f"{directory} --store-model s3-standard"):
            figures[name] = query(run, commits)
    return figures


def last_checkpoint() -> bytes:
    return bytes(plain_store("day/_delta_log").get("_last_checkpoint").bytes())


def cell(seconds: float) -> str:
    return f"{seconds:.1f} s" if seconds < MAX_QUERY_SECONDS else f"over {MAX_QUERY_SECONDS} s"


def render(document: Json) -> list[str]:
    rows = []
    for reader in READERS:
        for step, label in (("open", "opening"), ("count", "opening, and counting the last five minutes")):
            rows.append([reader, label, *(cell(document[queue][reader][step]) for queue in QUEUES)])
    method = f". The queue had {document['versions']:,} commits, and each figure is {runs_of(document['runs'])}"
    return [table(["reader", "work", "without `--compact`", "with `--compact`"], rows), origin(document, method)]
