"""Proposed schemas, the settings of columns, and rows as other programs write them."""

import enum
import io
import json
import math
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

import deltalake
import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from conftest import PATIENCE, receive

import s3mq
from s3mq.testing import Store

AT = datetime(2026, 3, 14, 9, 30, 0, 123000, UTC)
INSTANT = pa.timestamp("us", "UTC")
ID = UUID("0b2e6c1a-7f3d-4e58-8a41-0c5d2f7b9e63")
EXTRA = pa.field("extra", pa.string(), metadata={"s3mq.json": "true"})


class State(enum.Enum):
    PAID = "paid"


def through(queue: s3mq.Queue, schema: Any, *rows: Any) -> list[Any]:
    with queue.producer(schema=schema) as producer:
        for row in rows:
            producer.send(row)
    with queue.consumer() as consumer:
        return [receive(consumer).row for _ in rows]


def test_dicts_fit_their_proposal(queue: s3mq.Queue, caplog: pytest.LogCaptureFixture) -> None:
    same = {"at": AT, "day": AT.date(), "price": Decimal("1.50"), "raw": b"\xff", "data": {"n": [1]}}
    rows = [same | {"extra": {"id": ID, "none": None}}, same | {"extra": "a"}]
    schema = s3mq.propose_schema(rows)
    assert "`extra` has values of mixed types" in caplog.text and "decimal(38,2)" in schema
    assert through(queue, schema, *rows) == [same | {"extra": f'{{"id":"{ID}","none":null}}'}, same | {"extra": '"a"'}]


def test_a_sample_is_dicts_or_lines() -> None:
    assert s3mq.propose_schema(io.BytesIO(b'\xef\xbb\xbf{"n": 1}\r\n\r\n')) == s3mq.propose_schema([{"n": 2}])
    for wrong in ("events.jsonl", {"n": 1}, pd.DataFrame({"n": [1]})):
        with pytest.raises(TypeError, match="an open file"):
            s3mq.propose_schema(wrong)
    with pytest.raises(s3mq.InvalidError, match="row 1: `n`: a value of the class set"):
        s3mq.propose_schema([{"n": 1}, {"n": {1}}])
    with pytest.raises(s3mq.InvalidError, match="give it one type"):
        s3mq.propose_schema([{"n": 1}, {"n": b"1"}])


def test_uuids_and_enums_fit(queue: s3mq.Queue) -> None:
    schema = pa.schema({"text": pa.string(), "native": pa.uuid(), "state": pa.string()})
    received = through(queue, schema, {"text": ID, "native": ID, "state": State.PAID})
    assert received == [{"text": str(ID), "native": ID.bytes, "state": "paid"}]


def test_a_frame_without_a_schema_is_told_the_remedy(queue: s3mq.Queue) -> None:
    with queue.producer() as producer, pytest.raises(s3mq.InvalidError, match=r"`schema` .* a new table"):
        producer.send_batch(pd.DataFrame({"cents": [5]}))


def test_the_json_of_protobuf_fits(queue: s3mq.Queue) -> None:
    # The output of `MessageToJson` in protobuf 7.37.1.
    line = (
        '{"id": "9007199254740993", "total": "18446744073709551615", "ratio": "Infinity", "raw": "//4=", '
        '"at": "2026-03-14T09:30:00.123456789Z", "extra": {"a": [1.0, "b"]}}'
    )
    plain = {"id": pa.int64(), "total": pa.decimal128(20), "ratio": pa.float64(), "raw": pa.binary()}
    schema = pa.schema([*plain.items(), pa.field("at", INSTANT, metadata={"s3mq.truncate": "true"}), EXTRA])
    [row] = through(queue, schema, line)
    at = AT.replace(microsecond=123456)
    assert list(row.values()) == [2**53 + 1, 2**64 - 1, math.inf, b"\xff\xfe", at, '{"a":[1.0,"b"]}']


@pytest.mark.filterwarnings("ignore:.*epoch")
def test_the_json_of_pandas_polars_and_duckdb_fits(queue: s3mq.Queue, tmp_path: Path) -> None:
    row = {"id": 2**53 + 1, "at": AT, "day": date(2026, 3, 14)}
    with duckdb.connect() as database:
        database.register("frame", pa.Table.from_pylist([row]))
        database.execute(f"SET TimeZone = 'Asia/Kathmandu'; COPY frame TO '{tmp_path}/rows.json'")
    lines = [
        (tmp_path / "rows.json").read_text(),
        pd.DataFrame([row]).to_json(orient="records", lines=True, date_format="epoch"),
        pd.DataFrame([row]).to_json(orient="records", lines=True, date_format="iso", date_unit="ns"),
        pl.DataFrame([row]).write_ndjson(),
        json.dumps({name: str(value) for name, value in row.items()}),
    ]
    epoch = {"s3mq.epoch": "milliseconds"}
    times = [pa.field("at", INSTANT, metadata=epoch), pa.field("day", pa.date32(), metadata=epoch)]
    assert through(queue, pa.schema([("id", pa.int64()), *times]), *lines) == [row] * len(lines)


def test_another_client_gives_a_column_a_setting(store: Store, queue: s3mq.Queue) -> None:
    frame = pd.DataFrame({"at": [pd.Timestamp(AT) + pd.Timedelta(999, "ns")]})
    with queue.producer(schema=pa.Schema.from_pandas(frame)) as producer:
        with pytest.raises(s3mq.InvalidError, match=r"s3mq\.truncate"):
            producer.send_batch(frame)
        table = deltalake.DeltaTable(store.url("orders"), storage_options=store.storage_options)
    table.alter.set_column_metadata("at", {"s3mq.truncate": "true"})
    with queue.producer() as producer, queue.consumer() as consumer:
        producer.send_batch(frame)
        assert receive(consumer).row == {"at": AT}


def test_a_column_of_json_is_an_ordinary_string_for_readers(store: Store, queue: s3mq.Queue) -> None:
    through(queue, pa.schema([EXTRA]), {"extra": ["a"]})
    with queue.producer() as producer, queue.consumer() as consumer:
        batch = consumer.poll_batch(PATIENCE)
        assert batch
        producer.send_batch(batch)
    other = pa.table({"extra": ["{"]})
    deltalake.write_deltalake(store.url("orders"), other, mode="append", storage_options=store.storage_options)
    with queue.consumer() as consumer:
        assert [receive(consumer).row["extra"] for _ in range(3)] == ['["a"]', '["a"]', "{"]
