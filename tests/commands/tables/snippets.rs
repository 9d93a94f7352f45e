//! The snippets of `docs/rows.md`. `scripts/trials/spark.py` runs those for Spark.

use s3mq_queue::Queue;
use s3mq_queue::measure::Received;

use crate::support::common::TestStore;
use crate::support::common::python::run_python;
use crate::support::common::streams::*;

on_every_store!(
    #[ignore = "needs Python"]
    python_appends_and_reads,
    #[ignore = "needs Python"]
    duckdb_reads,
);

/// The first snippet below a heading, for this table.
pub(crate) fn snippet(heading: &str, store: &TestStore, lake: &Queue) -> String {
    let section = include_str!("../../../docs/rows.md")
        .split_once(&format!("## {heading}\n"))
        .unwrap()
        .1;
    let code = section
        .split("```")
        .nth(1)
        .unwrap()
        .split_once('\n')
        .unwrap()
        .1;
    for_table(code, store, lake)
}

/// Code of the manual, with this table and its store in place of the example's.
pub(crate) fn for_table(code: &str, store: &TestStore, lake: &Queue) -> String {
    let variable = |name| {
        store
            .environment()
            .into_iter()
            .find(|(is, _)| *is == name)
            .unwrap()
            .1
    };
    code.replace("s3://my-bucket/orders", &lake.url())
        .replace(
            "localhost:9000",
            variable("MINIO_S3_ENDPOINT").trim_start_matches("http://"),
        )
        .replace("ACCESS_KEY", &variable("MINIO_S3_ACCESS_KEY"))
        .replace("SECRET_KEY", &variable("MINIO_S3_SECRET_ACCESS_KEY"))
}

/// A queue with a checkpoint, and its messages as lines.
async fn queue(store: &TestStore) -> (Queue, String) {
    let lake = lake(store, "snippet");
    send_each(&lake, 2).await;
    lake.make_checkpoint(1, Default::default()).await.1.unwrap();
    (
        lake,
        (0..20)
            .map(|n| format!("{}.{}\n", n / 10, n % 10))
            .collect(),
    )
}

/// A query returns rows in any order.
fn sorted(lines: &str) -> String {
    let mut lines: Vec<_> = lines.split_inclusive('\n').collect();
    lines.sort_unstable();
    lines.concat()
}

async fn python_appends_and_reads(store: &TestStore) {
    let (lake, sent) = queue(store).await;
    let from_latest = reading(&lake).start(s3mq_queue::StartAt::Latest);
    let mut consumer = from_latest.open().await.unwrap();
    assert_eq!(
        sorted(&run_python(store, "", &snippet("Python", store, &lake))),
        sent + "hello\n"
    );
    let Received::Batch(batch) = next(&mut consumer).await.unwrap() else {
        panic!("a batch")
    };
    assert_eq!(batch.data().collect::<Vec<_>>(), [b"hello"]);
}

async fn duckdb_reads(store: &TestStore) {
    let (lake, sent) = queue(store).await;
    let sql = snippet("DuckDB", store, &lake);
    // The extensions come from Python packages, so that the test downloads nothing. DuckDB checks
    // their signatures.
    let script = format!(
        r#"
import duckdb, importlib.resources
database = duckdb.connect(config={{"autoinstall_known_extensions": False}})
for name in ("httpfs", "delta"):
    database.load_extension(str(next(importlib.resources.files("duckdb_extension_" + name).rglob("*.duckdb_extension"))))
for (message,) in database.execute({sql:?}).fetchall():
    print(message)
"#
    );
    assert_eq!(sorted(&run_python(store, "", &script)), sent);
}
