"""A queue made of Python's deltalake, which plain_deltalake.py measures. Each role prints its result as an event.

usage: deltalake_roles.py writer|reader RATE SECONDS INTERVAL_MS

Both roles keep their table open, and read the start of the schedule from standard input.
"""

import json
import os
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from deltalake import DeltaTable, PostCommitHookProperties, write_deltalake
from obstore.store import S3Store

URI = f"s3://{os.environ['MINIO_S3_BUCKET']}/queue"
LOGIN: dict[str, Any] = {
    "endpoint": os.environ["MINIO_S3_ENDPOINT"],
    "access_key_id": os.environ["MINIO_S3_ACCESS_KEY"],
    "secret_access_key": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
    "region": "us-east-1",
}
OPTIONS = {f"aws_{key}": value for key, value in LOGIN.items()} | {"aws_allow_http": "true"}
# As in a bench, a message is the time at which it was due.
SCHEMA = pa.schema([("data", pa.binary()), ("seq", pa.int64())])
# By default, each commit lists the log to look for expired entries.
NO_CLEANUP = PostCommitHookProperties(cleanup_expired_logs=False)
DRAIN_SECONDS = 60


def say(event: str, **fields: object) -> None:
    print(json.dumps({"event": event, **fields}), flush=True)


def writer(rate: int, seconds: int, interval: float) -> None:
    """Appends all messages that are due, once in an interval, or at once if the last append took longer."""
    table = DeltaTable.create(URI, SCHEMA, storage_options=OPTIONS)
    say("ready")
    start = cut = float(input())
    sent = 0
    while sent < rate * seconds:
        cut = max(cut + interval, time.time())
        time.sleep(max(cut - time.time(), 0))
        numbers = range(sent, min(int((time.time() - start) * rate) + 1, rate * seconds))
        batch = pa.table([[b"%.6f" % (start + number / rate) for number in numbers], numbers], schema=SCHEMA)
        write_deltalake(table, batch, mode="append", post_commithook_properties=NO_CLEANUP)
        sent = numbers.stop
    say("result", commits=table.version())


def reader(rate: int, seconds: int, interval: float) -> None:
    """Polls the log, while other threads fetch each new file with one GET."""
    table = DeltaTable(URI, storage_options=OPTIONS)
    store = S3Store.from_url(URI, client_options={"allow_http": True}, **LOGIN)
    latencies, times_received = np.zeros(rate * seconds), np.zeros(rate * seconds)

    def receive(uri: str) -> None:
        content = store.get(uri.removeprefix(f"{URI}/")).bytes()
        rows = pq.ParquetFile(pa.py_buffer(content)).read(use_threads=False)
        now, numbers = time.time(), rows["seq"].to_numpy()
        latencies[numbers] = now - rows["data"].cast(pa.float64()).to_numpy()
        times_received[numbers] += 1

    say("ready")
    deadline = float(input()) + seconds + DRAIN_SECONDS
    fetches: dict[str, Future[None]] = {}
    with ThreadPoolExecutor(8) as pool:
        while not times_received[-1] and time.time() < deadline:
            version = table.version()
            table.update_incremental()
            if table.version() == version:
                time.sleep(interval / 10)
            else:
                fetches |= {uri: pool.submit(receive, uri) for uri in table.file_uris() if uri not in fetches}
    for fetch in fetches.values():
        fetch.result()
    if (times_received != 1).any():
        sys.exit("the reader didn't get each message exactly once")
    # As in a bench, the first tenth is the warm-up.
    say("result", p50_us=round(1e6 * np.median(latencies[len(latencies) // 10 :])))


if __name__ == "__main__":
    # pyarrow imports pandas at its first conversion, which would delay the first messages.
    pa.array([0]).to_numpy()
    rate, seconds, interval_ms = map(int, sys.argv[2:])
    {"writer": writer, "reader": reader}[sys.argv[1]](rate, seconds, interval_ms / 1e3)
