"""An embedded store, so that tests need no S3 server.

@pytest.fixture
def queue():
    with s3mq.testing.Store() as store:
        yield store.queue("orders")
"""

from typing import Self, Unpack

from . import _native
from ._blocking import Queue
from ._types import QueueOptions
from ._waiting import wait

__all__ = ["Store"]


class Store:
    """An S3 server in this process, on a free loopback port, with one empty bucket in memory and random keys.

    It runs until it is closed or garbage collected. `faults` is the text of a fault file of `s3mq serve`, and `model`
    the name of a store whose latency it imitates, such as "s3-standard".
    The repository has fault files in examples/faults, and their syntax in crates/server/reference.md.
    """

    def __init__(self, bucket: str = "s3mq", *, faults: str | None = None, model: str | None = None) -> None:
        self.bucket = bucket
        self._store = _native.start_store(bucket, faults, model)

    @property
    def storage_options(self) -> dict[str, str]:
        """The options that connect to this store, for `s3mq.Queue` and for deltalake."""
        return {
            "endpoint_url": self._store.endpoint,
            "access_key_id": self._store.access_key,
            "secret_access_key": self._store.secret_key,
            "region": "us-east-1",
            "allow_http": "true",
        }

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables for this store, for other processes and for code without `storage_options`."""
        return {
            "MINIO_S3_ENDPOINT": self._store.endpoint,
            "MINIO_S3_BUCKET": self.bucket,
            "MINIO_S3_ACCESS_KEY": self._store.access_key,
            "MINIO_S3_SECRET_ACCESS_KEY": self._store.secret_key,
        }

    def url(self, path: str) -> str:
        """The URL of a table in the store's bucket."""
        return f"s3://{self.bucket}/{path}"

    def queue(self, path: str = "queue", **options: Unpack[QueueOptions]) -> Queue:
        """Connects to a queue in the store's bucket."""
        return Queue(self.url(path), self.storage_options, **options)

    def close(self) -> None:
        """Stops the store, and frees its objects."""
        wait(self._store.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if not _native.is_forked():
            self.close()
