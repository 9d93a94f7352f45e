"""Tables of rows. deltalake, DuckDB, pandas and polars are the other writers and readers."""

import asyncio
import importlib.resources
import json
import math
import random
import struct
import sys
from collections import OrderedDict
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any

import deltalake
import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.compute as pc
import pytest
from conftest import NEVER, PATIENCE, Run, end, receive, send

import s3mq
import s3mq.aio
from s3mq.testing import Store

Row = dict[str, Any]
TYPES = {
    "flag": pa.bool_(),
    "byte": pa.int8(),
    "short": pa.int16(),
    "integer": pa.int32(),
    "long": pa.int64(),
    "float": pa.float32(),
    "double": pa.float64(),
    "decimal": pa.decimal128(38, 18),
    "string": pa.string(),
    "binary": pa.binary(),
    "date": pa.date32(),
    "instant": pa.timestamp("us", "UTC"),
    "naive": pa.timestamp("us"),
    "struct": pa.struct({"n": pa.int64(), "inner": pa.struct({"s": pa.string(), "x": pa.float64()})}),
    "list": pa.list_(pa.struct({"price": pa.decimal128(5, 2), "tags": pa.list_(pa.string())})),
    "map": pa.map_(pa.int32(), pa.binary()),
}
EVERY_TYPE = pa.schema({"id": pa.int64(), **TYPES})
ORDERS = pa.schema([pa.field("customer", pa.string(), nullable=False), ("cents", pa.int64())])


def random_value(rng: random.Random, kind: pa.DataType) -> Any:
    """A random value of this type. Half of the values are extremes."""
    if rng.random() < 0.15:
        return None

    def between(low: int, high: int) -> int:
        return rng.choice([low, high, rng.randint(low, high), rng.randint(low, high)])

    some = range(rng.randrange(3))
    if pa.types.is_boolean(kind):
        return rng.random() < 0.5
    if pa.types.is_integer(kind):
        return between(-(2 ** (kind.bit_width - 1)), 2 ** (kind.bit_width - 1) - 1)
    if pa.types.is_floating(kind):
        form = "f" if kind.bit_width == 32 else "d"
        any_bits = struct.unpack(form, rng.randbytes(kind.bit_width // 8))[0]
        return rng.choice([math.nan, math.inf, -math.inf, 0.0, -0.0, *[any_bits] * 5])
    if pa.types.is_decimal(kind):
        return Decimal(f"{between(1 - 10**kind.precision, 10**kind.precision - 1)}e-{kind.scale}")
    if pa.types.is_string(kind):
        return "a" * rng.choice([0, 31, 32]) + "".join(rng.choices('z"\\\0\né\ufffd\U00020bb7\U0010ffff', k=len(some)))
    if pa.types.is_binary(kind):
        return rng.randbytes(len(some))
    if pa.types.is_date(kind):
        return date.fromordinal(between(1, date.max.toordinal()))
    if pa.types.is_timestamp(kind):
        micros = between(0, (datetime.max - datetime.min) // timedelta(microseconds=1))
        return (datetime.min + timedelta(microseconds=micros)).replace(tzinfo=UTC if kind.tz else None)
    if pa.types.is_struct(kind):
        return {field.name: random_value(rng, field.type) for field in kind}
    if pa.types.is_map(kind):
        return {-key: random_value(rng, kind.item_type) for key in some}
    return [random_value(rng, kind.value_type) for _ in some]


def random_rows(seed: int, count: int) -> list[Row]:
    rng = random.Random(seed)
    return [{"id": id} | {name: random_value(rng, kind) for name, kind in TYPES.items()} for id in range(count)]


def exactly(rows: Any) -> list[str]:
    """Rows in the order of their ids, as text that tells all values apart, and in which NaN equals NaN."""
    table = pa.Table.from_pylist(rows, EVERY_TYPE) if isinstance(rows, list) else pa.table(rows).cast(EVERY_TYPE)
    return [repr(row) for row in table.sort_by("id").to_pylist()]


def messages(queue: s3mq.Queue, count: int) -> list[s3mq.Message]:
    with queue.consumer() as consumer:
        return [receive(consumer) for _ in range(count)]


def rows(queue: s3mq.Queue, count: int) -> list[Row]:
    return [message.row for message in messages(queue, count)]


def delta(store: Store, path: str = "orders") -> deltalake.DeltaTable:
    return deltalake.DeltaTable(store.url(path), storage_options=store.storage_options)


def write(store: Store, table: Any, **options: Any) -> None:
    deltalake.write_deltalake(store.url("orders"), table, storage_options=store.storage_options, **options)


@pytest.fixture
def sql(store: Store) -> Iterator[duckdb.DuckDBPyConnection]:
    """A DuckDB connection. The extensions come from Python packages, so that nothing is downloaded."""
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        for name in ("httpfs", "delta"):
            files = importlib.resources.files(f"duckdb_extension_{name}")
            database.load_extension(str(next(files.rglob("*.duckdb_extension"))))
        options = store.storage_options
        database.execute(f"""
            SET TimeZone = 'UTC';
            CREATE SECRET (
                TYPE s3, ENDPOINT '{options["endpoint_url"].removeprefix("http://")}', URL_STYLE 'path', USE_SSL false,
                REGION 'us-east-1', KEY_ID '{options["access_key_id"]}', SECRET '{options["secret_access_key"]}'
            )""")
        yield database


def test_every_type_comes_back_as_it_was_sent_by_every_way(store: Store, queue: s3mq.Queue) -> None:
    sent = random_rows(seed=1, count=300)
    with queue.producer(schema=EVERY_TYPE, commit_interval=NEVER) as producer:
        for row in sent:
            producer.send(row)
    received = messages(queue, len(sent))
    assert [repr(message.row) for message in received] == [repr(row) for row in sent]

    copy = store.queue("copy")
    with copy.producer(schema=delta(store).schema().to_json()) as producer, queue.consumer() as consumer:
        for message in received[:100]:
            producer.send(message.data)
        assert consumer.poll_batch(PATIENCE, max_messages=100)
        batch = consumer.poll_batch(PATIENCE)
        assert batch and exactly(batch.rows) == exactly(pa.record_batch(batch)) == exactly(sent[100:])
        assert batch.data == [message.data for message in received[100:]]
        producer.send_batch(batch)
    assert exactly(rows(copy, len(sent))) == exactly(sent)


@pytest.mark.duckdb_delta
def test_others_read_every_type(store: Store, queue: s3mq.Queue, sql: duckdb.DuckDBPyConnection) -> None:
    sent = random_rows(seed=2, count=200)
    with queue.producer(schema=EVERY_TYPE) as producer:
        table = pa.Table.from_pylist(sent, EVERY_TYPE)
        for part in (table[:3], table[3:101].to_batches()[0], table.to_struct_array().chunk(0)[101:]):
            producer.send_batch(part)
    assert exactly(delta(store).to_pyarrow_table(engine="datafusion")) == exactly(sent)
    assert exactly(delta(store).to_pyarrow_dataset().to_table()) == exactly(sent)
    assert exactly(sql.sql(f"FROM delta_scan('{queue.url}')")) == exactly(sent)
    frame = pl.read_delta(queue.url, storage_options=store.storage_options)
    assert exactly(frame.to_arrow().to_pylist()) == exactly(sent)


def test_every_type_of_another_writer_is_read(store: Store, queue: s3mq.Queue) -> None:
    written = random_rows(seed=3, count=200)
    write(store, pa.Table.from_pylist(written, EVERY_TYPE))
    assert [repr(row) for row in rows(queue, len(written))] == [repr(row) for row in written]


@pytest.mark.duckdb_delta
def test_no_reader_skips_a_row_that_matches(store: Store, queue: s3mq.Queue, sql: duckdb.DuckDBPyConnection) -> None:
    sent = random_rows(seed=4, count=12)
    with queue.producer(schema=EVERY_TYPE, commit_interval=NEVER) as producer:
        for first in range(0, len(sent), 2):
            producer.send_batch(pa.Table.from_pylist(sent[first : first + 2], EVERY_TYPE))
            producer.flush()
    # The same rows without statistics say what is right.
    sql.register("arrow", pa.Table.from_pylist(sent, EVERY_TYPE))
    sql.execute("CREATE TABLE plain AS FROM arrow")
    files, rng = delta(store).to_pyarrow_dataset(), random.Random(4)
    for column in [*list(TYPES)[:-3], "struct.n", "struct.inner.s", "struct.inner.x"]:
        quoted = ".".join(f'"{name}"' for name in column.split("."))
        present = sql.sql(f"SELECT id FROM plain WHERE {quoted} IS NOT NULL ORDER BY id").fetchall()
        for condition in ("IS NULL", *(f"{operator} getvariable('x')" for operator in ("=", ">=", "<="))):
            sql.execute(f"SET VARIABLE x = (SELECT {quoted} FROM plain WHERE id = {rng.choice(present)[0]})")
            where = f"WHERE {quoted} {condition} ORDER BY id"
            found = sql.sql(f"SELECT id FROM delta_scan('{queue.url}') {where}").fetchall()
            assert found == sql.sql(f"SELECT id FROM plain {where}").fetchall(), where
    table = pa.Table.from_pylist(sent, EVERY_TYPE)
    for column in list(TYPES)[:-3]:
        field = pc.field(column)
        for match in (field.is_null(), *(field == value for value in table[column].drop_null()[:4])):
            found = files.to_table(["id"], filter=match).sort_by("id")
            assert found["id"].to_pylist() == table.filter(match)["id"].to_pylist(), match
    assert len(list(files.get_fragments(pc.field("id") >= 10))) == 1


def test_no_footer_has_bounds_that_leave_out_nan(store: Store, queue: s3mq.Queue) -> None:
    schema = pa.schema({"n": pa.int64(), "x": pa.float64(), "map": pa.map_(pa.string(), pa.list_(pa.float32()))})
    with queue.producer(schema=schema, commit_interval=NEVER) as producer:
        for x in (1, math.nan):
            producer.send({"n": 1, "x": x, "map": {"k": [x]}})
    (file,) = delta(store).to_pyarrow_dataset().get_fragments()
    assert [file.metadata.row_group(0).column(leaf).is_stats_set for leaf in range(4)] == [True, False, True, False]


@pytest.mark.parametrize(
    ("row", "problem"),
    [
        ({"customer": "ann", "cents": 1.9}, "`cents`: 1.9 doesn't fit the type long"),
        ({"customer": "ann", "cents": True}, "`cents`: true doesn't fit"),
        ({"customer": "ann", "cents": 10**5000}, "`cents`: an int of more than 128 bits"),
        ({"customer": "ann", "cents": np.timedelta64(1, "ns")}, "`cents`: a value of the class timedelta64"),
        ({"customer": "ann", "cents": np.datetime64(1, "ns")}, "`cents`: .* doesn't fit"),
        ({"customer": "ann", "cent": 1}, "`cent`: the schema has no such field"),
        ({"customer": "\ud800"}, "`customer`: a str with half of a surrogate pair"),
        ({"customer": date.min}, "`customer`: .* doesn't fit the type string"),
        ({"cents": 1}, "`customer`: it is missing"),
        ({1: 1}, "1 is not the name of a field"),
        ('{"customer": "ann"} {}', "invalid JSON"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_bad_row_is_refused_and_the_producer_goes_on(queue: s3mq.Queue, row: Any, problem: str) -> None:
    with queue.producer(schema=ORDERS) as producer:
        producer.send({"customer": "before"})
        with pytest.raises(s3mq.InvalidError, match=problem):
            producer.send(row)
        producer.send(b'{"customer": "after"}')
    assert producer.committed == 2
    assert rows(queue, 2) == [{"customer": "before", "cents": None}, {"customer": "after", "cents": None}]


def test_what_is_no_row_is_refused(store: Store, queue: s3mq.Queue) -> None:
    cycle: Row = {}
    cycle |= {"a": cycle, "b": cycle}
    with queue.producer(schema=ORDERS) as producer:
        with pytest.raises(s3mq.InvalidError, match="contains itself"):
            producer.send(cycle)
        with pytest.raises(s3mq.InvalidError, match="key"):
            producer.send({"customer": "ann"}, key="ann")
        with pytest.raises(TypeError, match="a dict or JSON, not list"):
            producer.send(["ann", 1])
        with pytest.raises(s3mq.InvalidError, match="must be a table"):
            producer.send_batch(pa.array(["ann"]))
        with pytest.raises(s3mq.InvalidError, match="row 1 is null"):
            producer.send_batch(pa.array([{"customer": "ann"}, None]))
    assert producer.committed == 0
    with pytest.raises(TypeError, match="an Arrow schema or Delta's JSON"):
        queue.producer(schema=["customer"])
    with pytest.raises(s3mq.InvalidError, match="`wait` has the type Duration"):
        queue.producer(schema=pa.schema({"wait": pa.duration("s")}))

    send(of_bytes := store.queue("bytes"), "paid")
    with pytest.raises(s3mq.InvalidError, match="has bytes"):
        rows(of_bytes, 1)
    with of_bytes.producer() as producer, pytest.raises(TypeError, match="bytes or a str, not dict"):
        producer.send({"customer": "ann"})


def test_the_values_of_numpy_pandas_and_other_zones_are_taken(queue: s3mq.Queue) -> None:
    noon = datetime(2026, 1, 31, 12, tzinfo=UTC)
    given = {
        "flag": (np.True_, True),
        "byte": (pd.NA, None),
        "long": (np.uint64(7), 7),
        "float": (np.float32(0.5), 0.5),
        "decimal": (19.99, Decimal("19.99")),
        "binary": (bytearray(b"a"), b"a"),
        "date": (pd.NaT, None),
        "instant": (pd.Timestamp(noon).tz_convert("Asia/Kathmandu"), noon),
        "naive": (np.datetime64("2026-01-31T12:00", "ns"), noon.replace(tzinfo=None)),
        "list": (({"tags": np.array(["a"])},), [{"price": None, "tags": ["a"]}]),
        "map": ([(1, b"")], {1: b""}),
    }
    with queue.producer(schema=EVERY_TYPE) as producer:
        producer.send(OrderedDict((name, value) for name, (value, _) in given.items()))
        for refused, cause in (
            (noon.replace(tzinfo=None), "has no zone"),
            (pd.Timestamp(1, tz="UTC"), "s3mq.truncate"),
            (1767225600, "s3mq.epoch"),
        ):
            with pytest.raises(s3mq.InvalidError, match=cause):
                producer.send({"instant": refused})
    assert rows(queue, 1) == [dict.fromkeys(EVERY_TYPE.names) | {name: value for name, (_, value) in given.items()}]


def test_what_python_has_no_class_for_is_sent_again_unchanged(queue: s3mq.Queue) -> None:
    schema = pa.schema({"day": pa.date32(), "at": TYPES["instant"], "map": pa.map_(pa.list_(pa.int8()), pa.int8())})
    row = {"day": "+10000-01-01", "at": "0000-12-31T23:59:59.999999Z", "map": [([1], 2)]}
    with queue.producer(schema=schema) as producer:
        producer.send(row)
    assert rows(queue, 1) == [row]


def test_nesting_ends_at_the_stated_depth(store: Store, queue: s3mq.Queue) -> None:
    kind, value = pa.int64(), 1
    for _ in range(24):
        kind, value = pa.map_(pa.string(), kind), [("k", value)]
    with pytest.raises(s3mq.InvalidError, match="more than 24 levels"):
        queue.producer(schema=pa.schema({"x": pa.list_(kind)}))
    with queue.producer(schema=pa.schema({"x": kind})) as producer, queue.consumer() as consumer:
        producer.send({"x": value})
        producer.flush()
        batch = consumer.poll_batch(PATIENCE)
        assert batch and pa.table(batch).to_pylist() == [{"x": value}]
        producer.send_batch(batch)
        with pytest.raises(s3mq.InvalidError, match="more than 24 levels"):
            producer.send_batch(pa.table({"x": pa.nulls(1, pa.map_(pa.string(), pa.map_(pa.string(), kind)))}))
    assert delta(store).to_pyarrow_dataset().to_table().to_pylist() == [{"x": value}] * 2


def test_a_slice_of_nested_structs_is_sent(queue: s3mq.Queue) -> None:
    kind = pa.struct({"inner": pa.struct({"n": pa.int64()})})
    sent = [{"s": {"inner": {"n": n}}, "pair": [{"inner": {"n": -n}}, None]} for n in range(5)]
    table = pa.Table.from_pylist(sent, pa.schema({"s": kind, "pair": pa.list_(kind, 2)}))
    with queue.producer(schema=table.schema) as producer:
        producer.send_batch(table[2:4])
        producer.send_batch(table.to_struct_array().chunk(0)[1:][3:])
    assert rows(queue, producer.committed) == sent[2:]


def test_an_empty_slice_is_sent(queue: s3mq.Queue) -> None:
    batch = pa.record_batch({"text": ["a", "b", "c"], "bytes": [b"a", b"b", b"c"]})
    with queue.producer(schema=batch.schema) as producer:
        producer.send_batch(batch.slice(2, 0))
        producer.send_batch(batch.slice(2))
    assert rows(queue, producer.committed) == [{"text": "c", "bytes": b"c"}]


@pytest.mark.parametrize("kind", ["string", "large_string", "string_view"])
def test_a_string_that_is_not_utf8_harms_no_other_row(queue: s3mq.Queue, kind: str) -> None:
    def unchecked(*values: bytes) -> Any:
        return pa.array(values, kind.replace("string", "binary")).view(kind)

    with queue.producer(schema=ORDERS, commit_interval=NEVER) as producer:
        producer.send({"customer": "before"})
        # The second array is valid UTF-8 as a whole, but a character is split between two values.
        for names in (unchecked(b"a", b"\xff"), unchecked(b"a", b"\xc3", b"\xa4")):
            for column in (names, pa.DictionaryArray.from_arrays(pa.array(range(len(names))), names)):
                with pytest.raises(s3mq.InvalidError, match="row 1: `customer`: a string that is not UTF-8"):
                    producer.send_batch(pa.table({"customer": column}))
        producer.send_batch(pa.table({"customer": unchecked(b"\xff", b"after")[1:]}))
    assert [row["customer"] for row in rows(queue, producer.committed)] == ["before", "after"]


def test_what_pandas_exports_only_as_metadata_is_refused(queue: s3mq.Queue) -> None:
    months = pd.period_range("2026-01", periods=2, freq="M")
    indexed = pd.DataFrame({"customer": ["a", "b"]}, index=pd.RangeIndex(5, 7, name="cents"))
    with queue.producer(schema=ORDERS) as producer:
        for frame, problem in (
            (indexed, "the index `cents` of pandas would be lost"),
            (pd.DataFrame({"customer": "a", "cents": months}), "`cents` has the type pandas.period"),
            (pd.DataFrame({"customer": "a", "cents": pd.Categorical(months)}), "`cents` has the type pandas.period"),
        ):
            with pytest.raises(s3mq.InvalidError, match=problem):
                producer.send_batch(frame)
            with pytest.raises(s3mq.InvalidError, match=problem):
                queue.producer(schema=pa.Schema.from_pandas(frame))
        producer.send_batch(indexed.reset_index())
    assert [row["cents"] for row in rows(queue, producer.committed)] == [5, 6]


@pytest.mark.parametrize("mixed", [[1, "x"], ["x", 1]])
def test_a_column_of_mixed_types_is_refused_like_any_misfit(queue: s3mq.Queue, mixed: list[object]) -> None:
    with queue.producer(schema=ORDERS) as producer, pytest.raises(s3mq.InvalidError, match="column cents"):
        producer.send_batch(pd.DataFrame({"customer": "a", "cents": mixed}))


@pytest.mark.parametrize(
    ("values", "kind"),
    [
        ([2.5, True, False], pa.float64()),
        ([2.5, np.True_], pa.float64()),
        ([[2.5], None, [True]], pa.list_(pa.float64())),
        ([{"y": 2.5}, None, {"y": False}], pa.struct({"y": pa.float64()})),
    ],
)
def test_a_boolean_among_the_numbers_of_pandas_is_refused(queue: s3mq.Queue, values, kind) -> None:
    with queue.producer(schema=pa.schema({"x": kind})) as producer:
        with pytest.raises(s3mq.InvalidError, match="nothing was sent"):
            producer.send_batch(pd.DataFrame({"x": values}))
        producer.send_batch(pd.DataFrame({"x": values}).head(1))
    assert producer.committed == 1


def test_a_frame_of_pandas_is_converted_by_value(store: Store, queue: s3mq.Queue) -> None:
    frame = pd.DataFrame(
        {
            "country": pd.Categorical(["pl", "de", None, "pl"]),
            "count": np.array([1, 2, 3, 4], np.uint32),
            "at": pd.date_range("2026-01-01", periods=4, tz="Europe/Warsaw", unit="ns"),
            "price": [Decimal("1.50"), None, Decimal("20.00"), None],
            "note": ["a", None, "c", "d"],
        }
    ).iloc[[3, 0, 2]]
    with queue.producer(schema=pa.Schema.from_pandas(frame)) as producer:
        producer.send_batch(frame)
        producer.send_batch(pd.DataFrame({"count": [5, None], "at": [math.nan] * 2, "price": [0.1, 2], "note": None}))
        with pytest.raises(s3mq.InvalidError, match=r"row 1: `at`: .*\(nothing was sent\)"):
            producer.send_batch(frame.assign(at=frame["at"] + pd.to_timedelta([0, 1, 0], unit="ns")))
    midnight = datetime(2025, 12, 31, 23, tzinfo=UTC)
    assert [tuple(row.values()) for row in rows(queue, producer.committed)] == [
        ("pl", 4, midnight + timedelta(3), None, "d"),
        ("pl", 1, midnight, Decimal("1.50"), "a"),
        (None, 3, midnight + timedelta(2), Decimal("20.00"), "c"),
        (None, 5, None, Decimal("0.10"), None),
        (None, None, None, Decimal("2.00"), None),
    ]
    assert delta(store).protocol().min_reader_version == 1


def test_a_frame_of_polars_is_converted_by_value(store: Store, queue: s3mq.Queue) -> None:
    frame = pl.DataFrame(
        {
            "name": ["longer than a view holds", None, "c"],
            "size": pl.Series(["s", "m", None], dtype=pl.Enum(["s", "m"])),
            "count": pl.Series([1, 2, 3], dtype=pl.UInt32),
            "at": pl.Series([datetime.min.replace(year=2026), None, None], dtype=pl.Datetime("ns")),
            "items": [[{"sku": "a"}], None, [{"sku": "b"}, {"sku": None}]],
            "point": pl.Series([[1, 2], None, [3, 4]], dtype=pl.Array(pl.Int8, 2)),
        }
    )
    untyped = pl.DataFrame({"name": [None, None], "items": [[{"sku": None}], []], "point": [[], [None]]})
    with queue.producer(schema=frame.schema) as producer:
        for part in (frame[:1], frame[1:], untyped):
            producer.send_batch(part)
    expected = frame.to_dicts() + [dict.fromkeys(frame.columns) | row for row in untyped.to_dicts()]
    assert rows(queue, 5) == expected
    with queue.consumer() as consumer:
        assert consumer.poll(PATIENCE)
        assert pl.DataFrame(consumer.poll_batch(PATIENCE)).to_dicts()[:2] == expected[1:3]
    assert delta(store).protocol().reader_features == ["timestampNtz"]


def test_a_stream_says_how_many_rows_it_sent_and_a_frame_may_change_afterwards(queue: s3mq.Queue) -> None:
    cents = np.arange(3)
    good = pa.table({"customer": ["a", "b", "c"], "cents": cents})
    bad = pa.table({"customer": ["d", None], "cents": [3, 4]})
    with queue.producer(schema=ORDERS, commit_interval=NEVER) as producer:
        producer.send_batch(good.slice(0, 0))
        with pytest.raises(s3mq.InvalidError, match=r"row 4: `customer`: .* \(the first 3 rows were sent\)"):
            producer.send_batch(pa.concat_tables([good, bad]))
        cents[:] = -1
    assert [row["cents"] for row in rows(queue, producer.committed)] == [0, 1, 2]


def test_a_frame_is_sent_in_as_many_commits_as_it_needs(queue: s3mq.Queue) -> None:
    with queue.producer(schema=ORDERS, max_batch_bytes=10_000, commit_interval=NEVER) as producer:
        producer.send_batch(pa.table({"customer": ["a"] * 5000, "cents": range(5000)}))
    received = messages(queue, 5000)
    assert [message.row["cents"] for message in received] == list(range(5000))
    assert len({message.position[:2] for message in received}) > 3


def test_anothers_table_has_its_partitions_its_new_columns_and_the_subscriptions_key(
    store: Store, queue: s3mq.Queue
) -> None:
    first = {"n": 1, "day": date(2026, 1, 31), "place": "a%20b/c", "at": datetime(2026, 1, 31, 12, tzinfo=UTC)}
    write(store, pa.Table.from_pylist([first]), partition_by=["day", "place", "at"])
    with queue.subscribe("billing", type="key_shared", key="day") as billing:
        (message := receive(billing)).ack()
        assert (message.key, message.row) == ("2026-01-31", first)
        second = first | {"n": 2, "added": "new"}
        write(store, pa.Table.from_pylist([second]), mode="append", schema_mode="merge")
        assert receive(billing).row == second
    with queue.consumer(key="n") as consumer:
        batch = consumer.poll_batch(PATIENCE)
        assert batch and batch.key == ["1"]


def test_a_dead_letter_has_the_json_of_its_row(queue: s3mq.Queue) -> None:
    with queue.producer(schema=ORDERS, key="customer") as producer:
        producer.send({"customer": "ann", "cents": 1})
    with queue.subscribe("billing", max_redeliveries=0, nack_delay=0) as billing:
        receive(billing).nack()
        while billing.statistics().backlog:
            assert billing.poll(0.02) is None
            billing.flush()
    (dead,) = messages(queue.dead_letters(), 1)
    assert (dead.key, json.loads(dead.data)) == ("ann", {"customer": "ann", "cents": 1})


def test_compaction_needs_a_retention(queue: s3mq.Queue) -> None:
    with pytest.raises(s3mq.InvalidError, match="compact needs a retention"):
        queue.producer(schema=ORDERS, compact=True)
    with queue.producer(schema=ORDERS, compact=True, retention="7d") as producer:
        producer.send({"customer": "ann"})
    assert producer.committed == 1


def test_asyncio_sends_and_receives_rows(store: Store) -> None:
    async def main() -> list[tuple[str | None, int]]:
        queue = await s3mq.aio.Queue.open(store.url("orders"), store.storage_options)
        async with queue.producer(schema=ORDERS, key="customer") as producer:
            await producer.send({"customer": "ann", "cents": 1})
            await producer.send_batch(pa.table({"cents": [2], "customer": ["bob"]}))
        async with queue.consumer() as consumer:
            received = [await anext(consumer) for _ in range(2)]
        return [(message.key, message.row["cents"]) for message in received]

    assert asyncio.run(main()) == [("ann", 1), ("bob", 2)]


def test_creating_a_table_that_spark_cannot_alter_warns(python: Run) -> None:
    code = """
        import pyarrow as pa, s3mq
        item = pa.struct([pa.field("n", pa.int64(), nullable=False)])
        for _ in range(2):
            s3mq.Queue("orders").producer(schema=pa.schema({"items": pa.list_(item)})).close()
    """
    status, _, complaints = end(python(code))
    assert status == 0 and complaints.count("`items.element.n` is NOT NULL within an array") == 1, complaints


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux caps memory")
def test_a_small_frame_that_stands_for_gigabytes_is_converted_in_parts(python: Run) -> None:
    code = """
        import pyarrow as pa, re, resource, s3mq
        schema = pa.schema({f"c{index}": pa.decimal128(38) for index in range(100)} | {"n": pa.int8()})
        frame = pa.table({"n": [None] * 1_000_000 + [128]})
        with s3mq.Queue("orders").producer(schema=schema) as producer, open("/proc/self/status") as status:
            cap = (int(re.search(r"VmData:\\s*(\\d+)", status.read())[1]) << 10) + (500 << 20)
            resource.setrlimit(resource.RLIMIT_DATA, (cap, cap))
            try:
                producer.send_batch(frame)
            except s3mq.InvalidError as error:
                print(error)
            producer.send_batch(frame[:170_000])
        print(producer.committed)
    """
    refusal = "row 1000000: `n`: 128 doesn't fit the type byte (nothing was sent)"
    assert end(python(code))[:2] == (0, f"{refusal}\n170000\n")


def test_a_received_row_with_json_can_be_sent_again(store: Store, queue: s3mq.Queue) -> None:
    schema = pa.schema([pa.field("details", pa.string(), metadata={"s3mq.json": "true"})])
    values = [{"a": [1, "1"]}, "text", 1, None]
    with queue.producer(schema=schema) as producer:
        for value in values:
            producer.send({"details": value})

    copy = store.queue("copy")
    with queue.consumer() as consumer, copy.producer(schema=schema) as producer:
        for _ in values:
            message = receive(consumer)
            producer.send(message.row)
            producer.send(message.data)

    with copy.consumer() as consumer:
        for value in values:
            assert [json.loads(receive(consumer).data) for _ in range(2)] == 2 * [{"details": value}]
