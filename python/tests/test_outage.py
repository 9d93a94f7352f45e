"""A store that doesn't answer, a producer that continues after that, and the versions of messages."""

import socket
from collections.abc import Iterator

import pyarrow as pa
import pytest
from conftest import PATIENCE, receive, rule

import s3mq
import s3mq.testing


def test_a_confirmation_tells_the_version_of_its_message() -> None:
    with s3mq.testing.Store() as store:
        queue = store.queue()
        with queue.producer(commit_interval=0) as producer:
            versions = [producer.send(data).version(PATIENCE) for data in "ab"]
            assert producer.send("c").result(PATIENCE) is None  # type: ignore[func-returns-value]
        with queue.consumer() as consumer:
            assert [receive(consumer).position.version for _ in "ab"] == versions == [1, 2]


def test_a_producer_continues_after_an_outage_and_reports_what_has_failed() -> None:
    with s3mq.testing.Store(faults=rule("action = 'stall'\nnth = [1, 2]", "*.parquet")) as store:
        producer = store.queue(stall_timeout=2).producer(commit_interval=0, continue_after_outage=True)

        def batches() -> Iterator[pa.RecordBatch]:
            yield pa.record_batch({"data": ["during"]})
            with pytest.raises(s3mq.UnavailableError, match="1 message has failed"):
                producer.flush()
            while producer.send("probe").exception(PATIENCE):
                pass
            yield pa.record_batch({"data": ["after"]})

        both = producer.send_batch(pa.RecordBatchReader.from_batches(pa.schema({"data": pa.string()}), batches()))
        assert isinstance(both.exception(PATIENCE), s3mq.UnavailableError)
        assert (producer.committed, producer.pending) == (0, 0)
        with pytest.raises(s3mq.UnavailableError):
            producer.close()
        with store.queue().consumer() as consumer:
            assert [receive(consumer).data for _ in range(2)] == [b"probe", b"after"]


def test_opening_waits_for_a_silent_store_no_longer_than_the_stall_timeout() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoint = f"http://127.0.0.1:{silent.getsockname()[1]}"
        options = {"endpoint_url": endpoint, "access_key_id": "key", "secret_access_key": "secret"}
        with pytest.raises(s3mq.UnavailableError, match=r"after 0\.3 s \(the stall timeout\)"):
            s3mq.Queue("s3://my-bucket/orders", options, stall_timeout=0.3)
