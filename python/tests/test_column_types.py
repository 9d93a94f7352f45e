"""Each column type of pyarrow, pandas and polars arrives with the value that the user sees, or is refused by name."""

from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from conftest import receive

import s3mq

# This UUID's bytes are valid UTF-8.
ID = UUID(int=1)
DAY, INSTANT, PRICE = date(2026, 1, 31), datetime(2026, 1, 31, 12, tzinfo=UTC), Decimal("1.50")
NOON, SECOND = INSTANT.replace(tzinfo=None), timedelta(seconds=1)
REPEATED = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Oslo"))
INTEGERS = [f"{kind}{bits}" for kind in ("Int", "UInt") for bits in (8, 16, 32, 64)]
LISTS = [pa.list_, pa.large_list, pa.list_view, pa.large_list_view, lambda item: pa.list_(item, 2)]


def columns(value: Any, arrow: Any = (), pandas: Any = (), polars: Any = ()) -> list[Any]:
    """Columns with this one value, in these types of each library."""
    return [
        *(pa.array([value], kind) for kind in arrow),
        *(pd.Series([value], dtype=kind) for kind in pandas),
        *(pl.Series([value], dtype=kind) for kind in polars),
    ]


def unchanged(value: Any, *kinds: Any) -> list[tuple[Any, Any]]:
    return [(column, value) for column in columns(value, *kinds)]


def frame(column: Any, name: str, **others: Any) -> Any:
    make = {pd.Series: pd.DataFrame, pl.Series: pl.DataFrame}.get(type(column), pa.table)
    return make({name: column, **others})


def schema_of(table: Any) -> Any:
    return pa.Schema.from_pandas(table) if isinstance(table, pd.DataFrame) else table.schema


def describe(value: Any) -> str:
    return str(getattr(value, "dtype", None) or getattr(value, "type", ""))


ARRIVING = [
    *unchanged(True, ["bool"], [bool, "boolean", object], [pl.Boolean]),
    *unchanged(7, INTEGERS, [*INTEGERS, "uint64", "int8[pyarrow]", object], [getattr(pl, kind) for kind in INTEGERS]),
    *unchanged(0.5, ["f2", "f4", "f8"], ["f2", "Float32", "Float64", object], [pl.Float16, pl.Float32, pl.Float64]),
    *unchanged(PRICE, [getattr(pa, f"decimal{bits}")(5, 2) for bits in (32, 64, 128, 256)], [object], [pl.Decimal(5, 2)]),
    *unchanged("ä", ["string", "large_string", "string_view"], ["str", "string[python]", object], [pl.String]),
    *unchanged("ä", [pa.dictionary(pa.int8(), pa.string())], ["category"], [pl.Categorical, pl.Enum(["a", "ä"])]),
    *unchanged("[]", [pa.json_(), pa.run_end_encoded(pa.int32(), pa.string())]),
    *unchanged(b"8\0bytes\xff", ["binary", "large_binary", "binary_view", pa.binary(8)], [object], [pl.Binary]),
    *unchanged(DAY, ["date32", "date64"], [object, "category"], [pl.Date]),
    *unchanged(NOON, [pa.timestamp("s"), pa.timestamp("ns")], ["datetime64[s]", object], [pl.Datetime("ms")]),
    *unchanged(INSTANT, [pa.timestamp("ms", "+05:45")], ["datetime64[ns, CET]", object], [pl.Datetime("ns", "CET")]),
    *unchanged([1, 2], [kind(pa.int8()) for kind in LISTS], [object], [pl.List(pl.Int8), pl.Array(pl.Int8, 2)]),
    *unchanged([1, 2], [pa.fixed_shape_tensor(pa.int8(), [2])]),
    *unchanged({"at": [NOON, None]}, [None], [object], [None]),
    *unchanged({"a": 1}, [pa.map_(pa.string(), pa.int8())], [], [pl.Map(pl.String, pl.Int8)]),
    *((column, ID.bytes) for column in columns(ID, [pa.uuid()], [object])),
    (pd.Series([INSTANT, REPEATED, pd.NaT], dtype=object), INSTANT),
    (pd.Series([np.array([NOON], "datetime64[ns]")]), [NOON]),
]
# Each column comes with a Delta type that its exported values would fit, if there is one.
REFUSED = [
    (pl.Series([ID]), pa.binary()),
    *((column, pa.int64()) for column in columns(1, [pa.bool8()], [], [pl.Int128, pl.UInt128])),
    *((column, pa.int64()) for column in columns(time(1), ["time32[s]", "time64[us]"], [object], [pl.Time])),
    *((column, pa.int64()) for column in columns(SECOND, ["duration[s]"], ["timedelta64[s]"], [pl.Duration])),
    (pa.array([(1, 1, 1)], pa.month_day_nano_interval()), pa.int64()),
    (pa.UnionArray.from_sparse(pa.array([0], "int8"), [pa.array([1])]), pa.int64()),
    (pa.array([b"a"], pa.opaque(pa.binary(), "hugeint", "DuckDB")), pa.binary()),
    (pl.Series([b"a"], dtype=pl.Extension("our.pickle", pl.Binary)), pa.binary()),
    (pa.ListArray.from_arrays([0, 1], pa.array([2], pa.bool8())), pa.list_(pa.int8())),
    (pd.Series([pd.Period("2026-01")]), pa.int64()),
    (pd.Series([pd.Interval(1, 2)]), pa.struct({"left": pa.int64(), "right": pa.int64()})),
    *((pd.Series([value]), pa.float64()) for value in (1j, 2**70, Decimal("inf"), object())),
    (pd.Series([DAY, NOON]), pa.date32()),
    (pd.Series([DAY, NOON], dtype="category"), pa.date32()),
    (pd.Series([{"at": [DAY, NOON]}]), pa.struct({"at": pa.list_(pa.date32())})),
    *((pd.Series([NOON, other], dtype=object), pa.timestamp("us")) for other in (INSTANT, 5, pd.Timestamp(1))),
]


@pytest.mark.parametrize(("column", "value"), ARRIVING, ids=describe)
def test_a_value_arrives_in_a_row(queue: s3mq.Queue, column: Any, value: Any) -> None:
    table = frame(column, "x")
    with queue.producer(schema=schema_of(table)) as producer:
        producer.send_batch(table)
    with queue.consumer() as consumer:
        assert repr(receive(consumer).row["x"]) == repr(value)


@pytest.mark.parametrize(("column", "kind"), REFUSED, ids=describe)
def test_a_column_of_rows_is_refused_by_name(queue: s3mq.Queue, column: Any, kind: pa.DataType) -> None:
    with queue.producer(schema=pa.schema({"mine": kind})) as producer, pytest.raises(s3mq.InvalidError, match="mine"):
        producer.send_batch(frame(column, "mine"))
    assert producer.committed == 0


def test_a_table_of_bytes_takes_only_bytes_and_text(queue: s3mq.Queue) -> None:
    sent = []
    with queue.producer() as producer:
        for column, value in ARRIVING + REFUSED:
            if isinstance(value, str | bytes) and "run_end" not in describe(column):
                producer.send_batch(frame(column, "data"))
                producer.send_batch(column)
                sent += [value.encode() if isinstance(value, str) else value] * 2
                continue
            with pytest.raises(s3mq.InvalidError, match="column `?data"):
                producer.send_batch(frame(column, "data"))
            with pytest.raises(s3mq.InvalidError, match="column `?key"):
                producer.send_batch(frame(column, "key", data=["a"] * len(column)))
            with pytest.raises(s3mq.InvalidError):
                producer.send_batch(column)
        with pytest.raises(s3mq.InvalidError, match="column data"):
            producer.send_batch(pd.Series(np.array([b"a\0b"])))
    with queue.consumer() as consumer:
        assert [receive(consumer).data for _ in range(producer.committed)] == sent


def test_the_objects_of_polars_are_refused_in_a_schema_a_stream_and_a_subclass(queue: s3mq.Queue) -> None:
    class Orders(pl.DataFrame):
        pass

    orders = Orders({"id": [ID]})
    with pytest.raises(s3mq.InvalidError, match="`id` has Python objects"):
        queue.producer(schema=orders.schema)
    with queue.producer(schema=pa.schema({"id": pa.binary()})) as producer:
        for batch in (orders, orders.lazy().collect_batches()):
            with pytest.raises(s3mq.InvalidError, match="`id` has Python objects"):
                producer.send_batch(batch)


def test_the_bytes_of_a_uuid_never_pass_for_text(queue: s3mq.Queue) -> None:
    ids, text = pa.array([ID], pa.uuid()), pa.string()
    given = {
        "plain": (ids, text),
        "list": (pa.ListArray.from_arrays([0, 1], ids), pa.list_(text)),
        "map": (pa.MapArray.from_arrays([0, 1], ["a"], ids), pa.map_(text, text)),
        "dict": (pa.StructArray.from_arrays([ids], ["a"]), pa.map_(text, text)),
    }
    with queue.producer(schema=pa.schema({name: kind for name, (_, kind) in given.items()})) as producer:
        for name, (column, _) in given.items():
            with pytest.raises(s3mq.InvalidError, match=f"`{name}` has UUIDs"):
                producer.send_batch(frame(column, name))
    with queue.dead_letters().producer() as producer, pytest.raises(s3mq.InvalidError, match="`key` has UUIDs"):
        producer.send_batch(frame(ids, "key", data=["a"]))


def test_pyarrow_names_a_sparse_column(queue: s3mq.Queue) -> None:
    with queue.producer() as producer, pytest.raises(TypeError, match="column data"):
        producer.send_batch(pd.DataFrame({"data": pd.arrays.SparseArray([1])}))
