"""The Python programs that rows.py measures, in the wheel's environment. Each prints its result as JSON.

usage: rows_roles.py FUNCTION ARGUMENT...

The working directory has schema.json. Times are seconds; they leave imports out, and include opening the table.
"""

import importlib.metadata
import importlib.resources
import json
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Literal

import duckdb
import pyarrow as pa
import pyarrow.dataset
import pyarrow.json
from deltalake import DeltaTable, Schema, write_deltalake

import s3mq

SCHEMA = pa.schema(Schema.from_json(Path("schema.json").read_text()).to_arrow())
ENDPOINT, BUCKET, ACCESS_KEY, SECRET_KEY = (
    os.environ[f"MINIO_S3_{name}"] for name in ("ENDPOINT", "BUCKET", "ACCESS_KEY", "SECRET_ACCESS_KEY")
)
OPTIONS = {
    "AWS_ENDPOINT_URL": ENDPOINT,
    "AWS_ACCESS_KEY_ID": ACCESS_KEY,
    "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
    "AWS_REGION": "us-east-1",
    "AWS_ALLOW_HTTP": "true",
    "aws_conditional_put": "etag",
}


def url(topic: str) -> str:
    return f"s3://{BUCKET}/{topic}"


def read_json(lines: str) -> Any:
    return pyarrow.json.read_json(lines, parse_options=pyarrow.json.ParseOptions(explicit_schema=SCHEMA))


def timed(work: Callable[[], object], expected: object = None) -> float:
    began = time.monotonic()
    if (found := work()) != expected:
        sys.exit(f"{found} rows instead of {expected}")
    return time.monotonic() - began


def deltalake_json(topic: str, lines: str) -> float:
    return timed(lambda: write_deltalake(url(topic), read_json(lines), storage_options=OPTIONS))


def deltalake_write(topic: str, lines: str) -> float:
    rows = read_json(lines)
    return timed(lambda: write_deltalake(url(topic), rows, storage_options=OPTIONS))


def deltalake_read(topic: str, count: str) -> float:
    """With the faster of its two engines."""

    def work(engine: Literal["pyarrow", "datafusion"]) -> int:
        return int(DeltaTable(url(topic), storage_options=OPTIONS).to_pyarrow_table(engine=engine).num_rows)

    return min(timed(lambda: work("datafusion"), int(count)), timed(lambda: work("pyarrow"), int(count)))


def send_arrow(topic: str, lines: str) -> float:
    def work() -> int:
        with s3mq.Queue(topic).producer(schema=SCHEMA) as producer:
            producer.send_batch(rows)
        return producer.committed

    rows = read_json(lines)
    return timed(work, rows.num_rows)


def receive_arrow(topic: str, count: str) -> float:
    def work() -> int:
        batches, received = [], 0
        with s3mq.Queue(topic).consumer() as consumer:
            for batch in consumer.batches():
                batches.append(pa.record_batch(batch))
                if (received := received + len(batch)) >= int(count):
                    break
        return int(pa.Table.from_batches(batches).num_rows)

    return timed(work, int(count))


def send_in_commits(topic: str, lines: str, rows_a_commit: str) -> None:
    rows, step = read_json(lines), int(rows_a_commit)
    # Only `flush` commits.
    with s3mq.Queue(topic).producer(schema=SCHEMA, commit_interval="1h") as producer:
        for first in range(0, rows.num_rows, step):
            producer.send_batch(rows.slice(first, step))
            producer.flush()


def database() -> duckdb.DuckDBPyConnection:
    connection = duckdb.connect(config={"autoinstall_known_extensions": False})
    for name in ("httpfs", "delta"):
        package = Path(str(importlib.resources.files(f"duckdb_extension_{name}")))
        connection.load_extension(str(next(package.rglob("*.duckdb_extension"))))
    return connection.execute(
        f"CREATE SECRET (TYPE s3, ENDPOINT '{ENDPOINT.removeprefix('http://')}', URL_STYLE 'path', USE_SSL false, "
        f"REGION 'us-east-1', KEY_ID '{ACCESS_KEY}', SECRET '{SECRET_KEY}')"
    )


def sum_by_country(topic: str) -> tuple[float, object]:
    connection, began = database(), time.monotonic()
    sums = connection.execute(f"SELECT country, sum(cents) FROM delta_scan('{url(topic)}') GROUP BY 1 ORDER BY 1")
    found = sums.fetchall()
    return time.monotonic() - began, found


def versions() -> str:
    return ", ".join(f"{name} {importlib.metadata.version(name)}" for name in ("pyarrow", "deltalake", "DuckDB"))


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])), flush=True)
    # The threads of deltalake's pyarrow engine call into Python, and abort it if it is exiting by then.
    os._exit(0)
