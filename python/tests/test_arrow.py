"""Batches."""

import asyncio
from collections.abc import Iterator
from typing import Any

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from conftest import NEVER, PATIENCE, receive, send

import s3mq
import s3mq.aio
from s3mq.testing import Store


def test_every_layout_of_bytes_is_sent(queue: s3mq.Queue) -> None:
    # A view holds up to 12 bytes itself, and points to longer values.
    a, b = "a" * 13, "b" * 13
    kinds = [
        pa.binary(),
        pa.large_binary(),
        pa.binary_view(),
        pa.binary(13),
        pa.string(),
        pa.large_string(),
        pa.string_view(),
    ]
    values = ["-" * 13, a, b, None]
    columns = [pa.array(values, kind) for kind in kinds]
    columns += [pa.array(values).dictionary_encode(null_encoding=nulls) for nulls in ("mask", "encode")]
    with queue.producer(commit_interval=NEVER) as producer:
        for column in columns:
            rows = pa.record_batch({"data": column[:3], "key": column[1:]})
            producer.send_batch(rows.slice(1))
            producer.send_batch(rows.slice(2, 0))
        producer.send_batch(pa.table({"key": pa.chunked_array([["x"], [None]], pa.string()), "data": ["c", "d"]}))
        producer.send_batch(pa.table({"key": [None], "data": ["e"]}))
        producer.send_batch(pa.array(["f"]))
        producer.send_batch(pa.table({"data": pa.chunked_array([], pa.string())}))
    with queue.consumer() as consumer:
        batch = next(consumer.batches())
    assert batch.data == [text.encode() for text in [a, b] * len(columns) + list("cdef")]
    assert batch.key == [*[b, None] * len(columns), "x", None, None, None]
    assert pa.table(batch).to_pydict() == pa.record_batch(batch).to_pydict() == {"key": batch.key, "data": batch.data}
    assert pa.RecordBatchReader.from_stream(batch).read_all().num_rows == len(batch)


def test_columns_series_and_keys_that_are_all_null_are_sent(queue: s3mq.Queue) -> None:
    rows = {"data": ["a", "b"]}
    batches = [
        pa.table(rows)["data"],
        pa.chunked_array([["-", "a"], [], ["b"]], pa.string())[1:],
        pa.chunked_array([pa.array([{"data": "-"}, {"data": "a"}, {"data": "b"}])[1:]]),
        pa.table(rows | {"key": pa.nulls(2)}),
        pd.Series(["a", "b"], index=[7, 3], name="text"),
        pd.Series([b"a", b"b"]),
        pd.Series(["a", "b"], dtype="category"),
        pd.DataFrame(rows).assign(key=None),
        pd.DataFrame(rows).assign(key=float("nan")),
        pl.Series(["a", "b"]),
        pl.Series(["a", "b"], dtype=pl.Categorical),
        pl.concat([pl.Series([b"a"]), pl.Series([b"b"])], rechunk=False),
        pl.DataFrame(rows).with_columns(key=None),
        pl.DataFrame({"data": ["-", "a", "b"]}).with_columns(key=None)[1:],
    ]
    with queue.producer(commit_interval=NEVER) as producer:
        for batch in [*batches, pa.chunked_array([], pa.string()), pl.Series([])]:
            producer.send_batch(batch)
    with queue.consumer() as consumer:
        received = next(consumer.batches())
    assert received.data == [b"a", b"b"] * len(batches) and set(received.key) == {None}


def test_what_a_null_masks_is_never_sent(queue: s3mq.Queue) -> None:
    def masked(*values: bytes) -> Any:
        """The second value is null, and still in the buffer."""
        return pa.Array.from_buffers(pa.binary(), 2, [pa.py_buffer(b"\1"), *pa.array(values).buffers()[1:]])

    rows = pa.StructArray.from_arrays([pa.array(["-", "secret"])], ["data"], mask=pa.array([False, True]))
    nulls = [
        rows,
        pa.chunked_array([rows]),
        pa.chunked_array([masked(b"-", b"secret")]),
        pa.DictionaryArray.from_arrays([0, 1], masked(b"-", b"secret")),
        pd.Series(["-", None]),
        pl.Series(["-", None]),
        pl.Series([{"data": "-"}, None]),
    ]
    with queue.producer(commit_interval=NEVER) as producer:
        for batch in nulls:
            with pytest.raises(s3mq.InvalidError, match="null in row 1.*nothing was sent"):
                producer.send_batch(batch)
        with pytest.raises(s3mq.InvalidError, match="null in row 0"):
            producer.send_batch(pl.Series([None]))
        for secret in (b"secret", b"\xff"):
            producer.send_batch(pa.table({"data": ["a", "b"], "key": masked(b"ann", secret)}))
    with queue.consumer() as consumer:
        received = next(consumer.batches())
    assert (received.data, received.key) == ([b"a", b"b"] * 2, ["ann", None] * 2)


def test_a_large_table_keeps_to_the_size_of_a_batch_and_batches_may_be_kept(queue: s3mq.Queue) -> None:
    rows = [b"%010d" % number for number in range(5000)]
    with queue.producer(max_batch_bytes=1600) as producer:
        producer.send_batch(pa.table({"data": rows})).result(PATIENCE)
        assert producer.committed == 5000
    kept: list[s3mq.Batch] = []
    with queue.consumer(max_inflight_bytes=10_000) as consumer:
        while sum(map(len, kept)) < 5000:
            kept.append(next(consumer.batches()))
    assert [data for batch in kept for data in batch.data] == rows and max(map(len, kept)) <= 160


def test_what_is_no_batch_of_messages_is_refused(queue: s3mq.Queue) -> None:
    def failing() -> Iterator[Any]:
        yield pa.record_batch({"data": ["sent"]})
        raise OSError("the source broke")

    def interrupted() -> Iterator[Any]:
        yield from ()
        raise KeyboardInterrupt

    wrong = [
        (pa.table({"value": ["a"]}), "`value` would be lost"),
        (pa.table([["a"], ["b"]], ["data", "data"]), "`data` would be lost"),
        (pa.table({"key": ["a"]}), "no column `data`"),
        (pa.table({"data": [1]}), "`data` is Int64"),
        (pa.table({"data": ["a"], "key": [b"\xff"]}), "`key` can't be read"),
        (pa.table({"data": ["a", None]}), "null in row 1.*nothing was sent"),
        (pa.table({"data": ["a", "b"], "key": [None, 1]}), "`key` is Int64"),
        (pa.chunked_array([[1]]), "`data` is Int64"),
        (
            pa.RecordBatchReader.from_batches(pa.schema({"data": pa.string()}), failing()),
            "(?s)broke.*first 1 rows were sent",
        ),
    ]
    with queue.producer() as producer:
        for batch, words in wrong:
            with pytest.raises(s3mq.InvalidError, match=words):
                producer.send_batch(batch)
        with pytest.raises(KeyboardInterrupt):
            producer.send_batch(pa.RecordBatchReader.from_batches(pa.schema({"data": pa.string()}), interrupted()))
        with pytest.raises(TypeError, match="not list"):
            producer.send_batch([b"a"])  # type: ignore[arg-type]
    assert producer.committed == 1


def test_a_batch_is_refused_forwarded_and_acknowledged_as_a_whole(store: Store, queue: s3mq.Queue) -> None:
    send(queue, "a", "b", "c")

    async def main() -> None:
        queue = await s3mq.aio.Queue.open(store.url("orders"), store.storage_options)
        async with queue.subscribe("billing", nack_delay=0) as billing, queue.producer() as producer:
            async for batch in billing.batches(max_messages=2):
                assert (batch.data, batch.position) == ([b"a", b"b"], (1, 0, 0))
                if batch.redeliveries:
                    await producer.send_batch(batch)
                    batch.ack()
                    billing.stop()
                batch.nack()
        assert (await queue.statistics("billing")).backlog == 3

    asyncio.run(main())


def test_an_index_of_pandas_is_ignored_unless_it_has_a_name(queue: s3mq.Queue) -> None:
    frame = pd.DataFrame({"data": list("1234"), "key": list("abcd")})
    filtered = frame[frame.key != "c"]
    with queue.producer(commit_interval=NEVER) as producer:
        producer.send_batch(filtered)
        producer.send_batch(filtered.set_index([[7, 8, 9], ["x", "y", "z"]]))
        with pytest.raises(s3mq.InvalidError, match="`order` would be lost"):
            producer.send_batch(filtered.rename_axis("order"))
    with queue.consumer() as consumer:
        messages = [receive(consumer) for _ in range(producer.committed)]
    assert [(message.key, message.data) for message in messages] == [("a", b"1"), ("b", b"2"), ("d", b"4")] * 2
