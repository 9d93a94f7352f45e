"""Sends test messages with the deltalake package, so that `s3mq consumer` can measure that client's latency.

usage: python deltalake_writer.py PATH MESSAGES

It needs `pip install deltalake pyarrow`, and the MINIO_S3_* variables. Start the consumer first:

    s3mq consumer --lake-path PATH --expected-messages MESSAGES --commit-interval 200ms --progress
"""

import os
import sys
import time

import pyarrow as pa
from deltalake import DeltaTable, write_deltalake

MESSAGES_PER_SECOND = 1_000
COMMIT_INTERVAL_SECONDS = 0.2
SCHEMA = pa.schema([("data", pa.binary())])


def open_table(path: str) -> DeltaTable:
    options = {
        "endpoint_url": os.environ["MINIO_S3_ENDPOINT"],
        "access_key_id": os.environ["MINIO_S3_ACCESS_KEY"],
        "secret_access_key": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
        "region": os.environ.get("MINIO_S3_REGION", "us-east-1"),
        "allow_http": "true",
    }
    uri = f"s3://{os.environ['MINIO_S3_BUCKET']}/{path}"
    return DeltaTable.create(uri, SCHEMA, mode="ignore", storage_options=options)


def send(table: DeltaTable, messages: int) -> None:
    # pyarrow's first conversion is slow, and would delay the first messages.
    pa.array([b""])
    start = time.time()
    next_commit = start
    sent = 0
    while sent < messages:
        next_commit = max(next_commit + COMMIT_INTERVAL_SECONDS, time.time())
        time.sleep(max(next_commit - time.time(), 0))
        due = min(int((time.time() - start) * MESSAGES_PER_SECOND), messages)

        # The stamp is the time when the message was due, in Unix seconds. The time of writing would
        # hide how long the message has waited for the commit.
        stamps = [b"%.6f" % (start + number / MESSAGES_PER_SECOND) for number in range(sent, due)]
        write_deltalake(table, pa.table([stamps], schema=SCHEMA), mode="append")
        sent = due


if __name__ == "__main__":
    if len(sys.argv) != 3 or not sys.argv[2].isdigit():
        sys.exit(__doc__)
    send(open_table(sys.argv[1]), int(sys.argv[2]))
