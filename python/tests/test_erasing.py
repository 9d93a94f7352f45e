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
        messages = [receive(consumer) for _ in range(count)]
        return [json.loads(message.data)["id"] for message in messages]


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


def test_an_ordered_subscription_refuses_to_begin_at_a_rewritten_file(store: Store, queue: s3mq.Queue) -> None:
    with queue.producer(schema=pa.schema({"id": pa.int64()}), commit_interval=NEVER) as producer:
        for number in range(4):
            producer.send({"id": number})
            if number % 2:
                producer.flush()
    assert ids(queue.subscribe("old"), 1) == [0]
    deltalake.DeltaTable(queue.url, storage_options=store.storage_options).delete("id = 1")

    for kind in ("exclusive", "failover", "key_shared"):
        with pytest.raises(s3mq.UnsupportedError, match="rewritten.*snapshot.*latest"):
            queue.subscribe("new", type=kind, key="id")
    with pytest.raises(s3mq.UnsupportedError, match="rewritten"):
        queue.seek("old", "earliest")
    assert sorted(ids(queue.subscribe("new", type="shared"), 3)) == [0, 2, 3]


@pytest.mark.parametrize(
    "others",
    [{}, {"id": 7}, {"paid-at.day": 7, "order": {"cents": 7, "note": "secret"}}],
    ids=["only strings", "a number", "odd names"],
)
def test_no_writer_copies_strings_into_the_log(store: Store, queue: s3mq.Queue, others) -> None:
    rows = pa.Table.from_pylist([{"mail": f"secret-{name}@example.org", **others} for name in ("ann", "bob")])
    with queue.producer(schema=rows.schema) as producer:
        producer.send_batch(rows)
    wider = rows.append_column("name", [["secret"] * 2]).append_column("age", [[30, 40]])
    with queue.producer(schema=wider.schema, add_columns=True) as producer:
        producer.send_batch(wider)
    table = deltalake.DeltaTable(queue.url, storage_options=store.storage_options)
    deltalake.write_deltalake(table, wider, mode="append")
    table.delete("mail like '%ann%'")
    table.create_checkpoint()

    for version in range(1, table.version() + 1):
        earlier = deltalake.DeltaTable(queue.url, version=version, storage_options=store.storage_options)
        files = pa.table(earlier.get_add_actions(flatten=True))
        assert "secret" not in str(files.to_pylist())
    assert files["max.age"].drop_null().to_pylist()[0] == 40
    assert table.to_pyarrow_dataset().count_rows() == 3
