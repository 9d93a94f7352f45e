"""Rows that deltalake deletes from a queue."""

import json
import time

import deltalake
import pyarrow as pa
import pytest
from conftest import NEVER, PATIENCE, receive

import s3mq
from s3mq.testing import Store


def ids(consumer: s3mq.Consumer, count: int) -> list[int]:
    with consumer:
        return [json.loads(receive(consumer).data)["id"] for _ in range(count)]


def test_a_deletion_is_skipped_or_a_snapshot_starts_after_it(
    store: Store, queue: s3mq.Queue, caplog: pytest.LogCaptureFixture
) -> None:
    with queue.producer(schema=pa.schema({"id": pa.int64()}), commit_interval=NEVER) as producer:
        for number in range(3):
            producer.send({"id": number})
        producer.flush()
        deltalake.DeltaTable(queue.url, storage_options=store.storage_options).delete("id = 1")
        producer.send({"id": 3})

    with pytest.raises(s3mq.UnsupportedError, match=r"skip_change_commits.*ignore_removes.*snapshot"):
        ids(queue.consumer(start=0), 4)
    assert ids(queue.consumer(start=0, skip_change_commits=True), 4) == [0, 1, 2, 3]
    assert ids(queue.subscribe("billing", start=0, skip_change_commits=True), 4) == [0, 1, 2, 3]
    deadline = time.monotonic() + PATIENCE
    while "skipped version 2 " not in caplog.text:
        assert time.monotonic() < deadline
        time.sleep(0.01)

    assert ids(queue.consumer(), 3) == [0, 2, 3]
    assert ids(queue.subscribe("new", start="snapshot"), 3) == [0, 2, 3]
    queue.seek("billing", "snapshot")
    assert ids(queue.subscribe("billing"), 3) == [0, 2, 3]
