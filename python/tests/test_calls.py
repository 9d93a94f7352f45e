"""Runs the calls that a report shows. The tests in src/report/calls check that they stand here word for word."""

import pytest
from conftest import receive

import s3mq
from s3mq.testing import Store

schema = '{"type": "struct", "fields": [{"name": "id", "type": "long"}]}'
key_column = "id"


@pytest.fixture(autouse=True)
def variables_of_the_store(no_other_store: None, store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in store.environment.items():
        monkeypatch.setenv(name, value)


def test_the_defaults() -> None:
    queue = s3mq.Queue("orders")
    producer = queue.producer(commit_interval=1, keys=False)
    consumer = queue.consumer(commit_interval=1)
    with producer, consumer:
        producer.send(b"paid")
        assert receive(consumer).data == b"paid"


def test_every_option() -> None:
    queue = s3mq.Queue(
        "orders", hedging=False, notifications=False, request_timeout=31, retry_timeout=61, stall_timeout=121
    )
    producer = queue.producer(
        commit_interval=0.015,
        group_commit=True,
        keys=True,
        compression="zstd",
        encoding="prefix",
        checkpoint_interval=7,
        retention="600s",
    )
    consumer = queue.subscribe(
        "a",
        type="key_shared",
        ack_interval=0.2,
        nack_delay=0.05,
        lease=45,
        ack_timeout=50,
        max_redeliveries=3,
        poll_interval=0.0015,
    )
    with producer, consumer:
        producer.send(b"paid", key="ann")
        message = receive(consumer)
        message.ack()
        assert (message.key, message.data) == ("ann", b"paid")


def test_rows_with_a_key() -> None:
    queue = s3mq.Queue("orders")
    producer = queue.producer(commit_interval=0, schema=schema, key="id")
    consumer = queue.consumer(commit_interval=0.01)
    with producer, consumer:
        producer.send({"id": 1})
        assert receive(consumer).row == {"id": 1}


def test_rows_with_drawn_keys() -> None:
    queue = s3mq.Queue("orders")
    producer = queue.producer(commit_interval=1, group_commit=False, schema=schema, key=key_column)
    consumer = queue.consumer(commit_interval=1)
    with producer, consumer:
        producer.send({"id": 1})
        assert receive(consumer).row == {"id": 1}
