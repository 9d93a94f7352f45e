"""The library's jobs that month.py measures. A producer commits once a second while it does the job in the background.

usage: month_roles.py checkpoint|round QUEUE RETENTION_SECONDS
"""

import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any

from obstore.store import S3Store

import s3mq

POLL_SECONDS = 0.05
TIMEOUT_SECONDS = 1_800


class Job:
    def __init__(self, queue: str) -> None:
        self.store = S3Store(
            os.environ["MINIO_S3_BUCKET"],
            prefix=queue,
            endpoint=os.environ["MINIO_S3_ENDPOINT"],
            access_key_id=os.environ["MINIO_S3_ACCESS_KEY"],
            secret_access_key=os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
            region="us-east-1",
            client_options={"allow_http": True},
        )
        self.longest_commit_seconds = 0.0

    def read(self, key: str) -> Any:
        try:
            return json.loads(bytes(self.store.get(key).bytes()))
        except FileNotFoundError:
            return None

    def commit_until(self, producer: s3mq.Producer, is_done: Callable[[], object]) -> float:
        """Returns the seconds until `is_done` holds."""
        began = next_commit = time.monotonic()
        while not is_done():
            now = time.monotonic()
            if now > began + TIMEOUT_SECONDS:
                sys.exit("the job didn't end")
            if now >= next_commit:
                producer.send(b"hello")
                producer.flush()
                self.longest_commit_seconds = max(self.longest_commit_seconds, time.monotonic() - now)
                next_commit = now + 1
            time.sleep(POLL_SECONDS)
        return time.monotonic() - began

    def checkpoint(self, queue: s3mq.Queue) -> float:
        before = self.read("_delta_log/_last_checkpoint")
        with queue.producer(checkpoint_interval=1) as producer:
            return self.commit_until(producer, lambda: self.read("_delta_log/_last_checkpoint") != before)

    def round(self, queue: s3mq.Queue, retention_seconds: float) -> float:
        lease = "_s3mq/maintainer.json"
        with queue.producer(retention=retention_seconds) as producer:
            self.commit_until(producer, lambda: self.read(lease))
            return self.commit_until(producer, lambda: "report" in self.read(lease))


def main() -> None:
    name, path, retention_seconds = sys.argv[1:]
    job, queue = Job(path), s3mq.Queue(path)
    seconds = job.checkpoint(queue) if name == "checkpoint" else job.round(queue, float(retention_seconds))
    print(json.dumps({"seconds": seconds, "commit_seconds": job.longest_commit_seconds}))


if __name__ == "__main__":
    main()
