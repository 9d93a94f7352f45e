//! The statistics by which queries skip files.

use super::writing::DUCKDB;
use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::lake;
use crate::tables::snippets::snippet;

on_every_store!(
    #[ignore = "needs Python"]
    queries_skip_files_and_miss_no_row,
    #[ignore = "needs Python"]
    the_manuals_query_counts_only_recent_rows,
);

async fn queries_skip_files_and_miss_no_row(store: &TestStore) {
    let lake = lake(store, "queries");
    let columns = [
        ("id", json!("long")),
        ("x", json!("double")),
        ("text", json!("string")),
        ("price", json!("decimal(38,18)")),
        ("moment", json!("timestamp")),
        ("address", fields(&[("zip", json!("integer"))])),
    ];
    let producer = queue(store, &lake)
        .await
        .producer()
        .schema(schema(&fields(&columns)))
        .open()
        .await
        .unwrap();

    // In each of these files, a careless bound hides a row.
    let long = format!(r#"{{"id":4,"text":"{}😀"}}"#, "a".repeat(70));
    for rows in [
        &[r#"{"id":1,"x":1}"#, r#"{"id":2,"x":"NaN"}"#][..],
        &[r#"{"id":3,"x":-0.0}"#],
        &[&long],
        &[r#"{"id":5,"price":1.000000000000000001,"moment":"2026-01-01T00:00:00.123456Z"}"#],
        &[r#"{"id":6,"address":{"zip":1}}"#, r#"{"id":7}"#],
    ] {
        producer
            .send_all(rows.iter().map(|row| (None, row.as_bytes())))
            .await
            .unwrap();
        producer.flush().await.unwrap();
    }
    producer.close().await.unwrap();

    let checks = r#"
from datetime import UTC, datetime
from decimal import Decimal
from pyarrow.dataset import field
dataset = DeltaTable(uri, storage_options=options).to_pyarrow_dataset()
moment = datetime(2026, 1, 1, 0, 0, 0, 123400, UTC)
for sql, expression, ids in [
    ("x > 5", field("x").is_nan(), [2]),
    ("x = 0", field("x") == 0.0, [3]),
    (f"text > '{'a' * 70}z'", field("text") > "a" * 70 + "z", [4]),
    ("price > 1", field("price") > pa.scalar(Decimal(1), pa.decimal128(38, 18)), [5]),
    (f"moment > '{moment}'", field("moment") > moment, [5]),
    ("address.zip IS NULL AND id > 5", field("address", "zip").is_null() & (field("id") > 5), [7]),
]:
    assert [id for (id,) in query(f"SELECT id FROM rows WHERE {sql}").fetchall()] == ids, sql
    assert dataset.to_table(filter=expression)["id"].to_pylist() == ids, expression
print([len(list(dataset.get_fragments(field("id") >= first))) for first in (1, 6, 8)])
"#;
    let files_read = || run_python(store, &prefix(&lake), &[DUCKDB, checks].concat());

    // Readers take the first three files from the checkpoint.
    lake.make_checkpoint(3, Default::default()).await.1.unwrap();
    assert_eq!(files_read().trim(), "[5, 1, 0]");

    let compacted_files = lake.maintain(&compaction(5)).await.unwrap().compacted_files;
    assert_eq!(compacted_files, 5);
    assert_eq!(files_read().trim(), "[1, 1, 0]");
}

/// Defines `files`, pyarrow tables of random rows. They are short, so that their bounds are tight.
const RANDOM_ROWS: &str = r#"
import random, struct
from datetime import UTC, datetime, timedelta
from decimal import Decimal
random.seed(int(os.environ.get("S3MQ_SEED", "1")))
def integer(bits):
    return lambda: random.choice([-2**(bits - 1), 2**(bits - 1) - 1] + [random.randrange(-2**(bits - 1), 2**(bits - 1))] * 4)
def number(form):
    special = [0.0, -0.0, 0.1, float("nan"), float("inf"), -float("inf")]
    return lambda: random.choice([random.choice(special), *struct.unpack(form, random.randbytes(struct.calcsize(form)))])
def decimal(precision, scale):
    return lambda: Decimal(f"{random.choice('+-')}{random.randrange(10**random.randint(1, precision))}e-{scale}")
def text():
    start = random.choice(["", "a" * 31, "a" * 63, "\U0010ffff" * 32])
    return start + "".join(random.choices('a"\\\n\x7fé\ud7ff\uffff😀\U0010ffff', k=random.randrange(4)))
def time():
    anywhen = datetime.min + timedelta(microseconds=random.randrange((datetime.max - datetime.min) // timedelta.resolution))
    return random.choice([datetime.min, datetime.max, datetime(1970, 1, 1) - timedelta.resolution] + [anywhen] * 9)
def maybe(value):
    return None if random.random() < 0.15 else value()
COLUMNS = {
    "flag": (pa.bool_(), lambda: random.random() < 0.5), "tiny": (pa.int8(), integer(8)), "small": (pa.int16(), integer(16)),
    "whole": (pa.int32(), integer(32)), "big": (pa.int64(), integer(64)),
    "single": (pa.float32(), number("f")), "number": (pa.float64(), number("d")),
    "cents": (pa.decimal128(9, 2), decimal(9, 2)), "price": (pa.decimal128(38, 18), decimal(38, 18)),
    "text": (pa.string(), text), "bytes": (pa.binary(), lambda: random.randbytes(random.randrange(4))),
    "day": (pa.date32(), lambda: time().date()), "naive": (pa.timestamp("us"), time),
    "moment": (pa.timestamp("us", "UTC"), lambda: time().replace(tzinfo=UTC)),
    "address": (pa.struct([("zip", pa.int32())]), lambda: {"zip": maybe(integer(32))}),
    "items": (pa.list_(pa.float64()), lambda: [maybe(number("d")) for _ in range(random.randrange(3))]),
    "tags": (pa.map_(pa.string(), pa.string()), lambda: [(text(), maybe(text))][:random.randrange(2)]),
}
files = [
    pa.table({"id": [first, first + 1]} | {name: pa.array([maybe(value), maybe(value)], kind) for name, (kind, value) in COLUMNS.items()})
    for first in range(0, 12, 2)
]
"#;

/// `S3MQ_SEED` chooses other rows.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python"]
async fn random_rows_come_back_through_json_and_no_bound_hides_one() {
    let store = &TestStore::embedded().await;
    let theirs = lake(store, "theirs");
    let ours = lake(store, "ours");
    let write = r#"
for file in files:
    write_deltalake(uri, file, mode="append", configuration={"delta.dataSkippingNumIndexedCols": "1"}, storage_options=options)
print(len(files))
"#;
    let files = run_python(store, &prefix(&theirs), &[RANDOM_ROWS, write].concat());

    let theirs = queue(store, &theirs).await;
    let builder = queue(store, &ours)
        .await
        .producer()
        .schema(theirs.schema().await.unwrap().unwrap());
    let producer = builder.open().await.unwrap();
    let mut consumer = theirs.consumer().open().await.unwrap();
    for _ in 0..files.trim().parse::<usize>().unwrap() {
        let batch = next_batch(&mut consumer).await;
        producer
            .send_all(lines(&batch).iter().map(|line| (None, line.as_bytes())))
            .await
            .unwrap();
        producer.flush().await.unwrap();
    }
    producer.close().await.unwrap();

    let checks = r#"
import operator
from pyarrow.dataset import field
sent, dataset = pa.concat_tables(files), DeltaTable(uri, storage_options=options).to_pyarrow_dataset()
for found in [dataset.to_table(), query("SELECT * FROM rows").to_arrow_table()]:
    # As text, since NaN equals nothing, and -0.0 equals 0.0.
    for row, expected in zip(found.cast(sent.schema).sort_by("id").to_pylist(), sent.to_pylist(), strict=True):
        assert repr(row) == repr(expected), (row, expected)
database.execute("CREATE TABLE copy AS SELECT * FROM sent")
for name in [name for name, (kind, _) in COLUMNS.items() if not pa.types.is_nested(kind)]:
    (kind,) = database.execute(f"SELECT typeof({name}) FROM copy").fetchone()
    for sign, compare in [("=", operator.eq), (">=", operator.ge), ("<=", operator.le)]:
        value = random.choice(sent[name].drop_null())
        sql = f"SELECT id FROM {{}} WHERE {name} {sign} CAST(? AS {kind}) ORDER BY id"
        found, expected = (database.execute(sql.format(source), [value.as_py()]).fetchall() for source in (f"delta_scan('{uri}')", "copy"))
        assert found == expected, (sql, value, found, expected)
        # Given bounds, pyarrow takes every number for less than NaN.
        if value.as_py() != value.as_py():
            continue
        condition = compare(field(name), value)
        assert sorted(dataset.to_table(["id"], condition)["id"].to_pylist()) == sent.filter(condition)["id"].to_pylist(), condition
"#;
    run_python(
        store,
        &prefix(&ours),
        &[RANDOM_ROWS, DUCKDB, checks].concat(),
    );
}

async fn the_manuals_query_counts_only_recent_rows(store: &TestStore) {
    let lake = lake(store, "recent");
    let columns = schema(&fields(&[("time", json!("timestamp"))]));
    let builder = queue(store, &lake).await.producer().schema(columns);
    let producer = builder.open().await.unwrap();
    for year in [2000, 2200, 2201] {
        let row = json!({ "time": format!("{year}-01-01T00:00:00Z") });
        producer.send(row.to_string()).await.unwrap();
        producer.flush().await.unwrap();
    }
    producer.close().await.unwrap();

    let printed = run_python(store, "", &snippet("Recent rows", store, &lake));

    assert_eq!(printed, "2\n");
}
