"""The Python jobs that short.py times. Each line of standard input names a job, and is answered with its seconds."""

import os
import sys
import time

import pyarrow as pa
from deltalake import write_deltalake

import s3mq

from .run import delta_options


def send() -> None:
    with s3mq.Queue("python").producer() as producer:
        producer.send(b"hello")


def append() -> None:
    url = f"s3://{os.environ['MINIO_S3_BUCKET']}/deltalake"
    write_deltalake(url, pa.table({"data": [b"hello"]}), mode="append", storage_options=delta_options())


if __name__ == "__main__":
    for line in sys.stdin:
        job = {"python": send, "deltalake": append}[line.strip()]
        began = time.monotonic()
        job()
        print(time.monotonic() - began, flush=True)
