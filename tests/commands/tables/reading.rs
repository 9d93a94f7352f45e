//! What `s3mq consumer` makes of the tables of other writers: its counts, its errors and its
//! memory.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;
use s3mq_queue::{ErrorKind, Queue};

use crate::snapshot_of_every_store;
use crate::support::common::TestStore;
use crate::support::common::foreign::*;
use crate::support::common::streams::*;
use crate::support::harness::Finished;
use crate::support::tables::s3mq_on;

on_every_store!(
    a_column_that_was_added_later_is_null_in_older_files,
    a_foreign_table_read_to_its_end_is_no_loss,
    stamps_in_the_future_are_reported,
    files_elsewhere_are_refused_by_name,
    lost_files_count_towards_the_expected_messages,
    #[ignore = "slow"]
    absurd_counts_and_paths_are_not_repeated,
);

fn consumer(store: &TestStore, lake: &Queue, arguments: &str) -> Finished {
    s3mq_on(
        store,
        &format!("consumer --lake-path {} {arguments}", prefix(lake)),
    )
    .env("S3MQ_START", "earliest")
    .run()
}

/// A consumer with these arguments ends only because it has received or lost ten messages.
const EXPECTS_TEN: &str = "--expected-messages 10 --drain-timeout-seconds 600";

fn numbers(count: i64) -> (&'static str, ArrayRef) {
    ("n", Arc::new(Int64Array::from_iter_values(0..count)))
}

async fn a_column_that_was_added_later_is_null_in_older_files(store: &TestStore) {
    // `data` is there from the beginning, or comes with version 2.
    for fields in [&FIELDS[..], &FIELDS[..1]] {
        let lake = foreign(store, "column-added", fields).await;
        put_file(
            store,
            &lake,
            "old.parquet",
            parquet(vec![numbers(50)], Compression::UNCOMPRESSED),
        )
        .await;
        put(store, &entry(&lake, 1), &add("old.parquet", 50)).await;
        let wider = table(PLAIN_PROTOCOL, &FIELDS, "[]", "{}");
        put(store, &entry(&lake, 2), wider.lines().nth(1).unwrap()).await;
        put_file(store, &lake, "new.parquet", plain(&messages(3))).await;
        put(store, &entry(&lake, 3), &add("new.parquet", 3)).await;

        let mut reader = reading(&lake).open().await.unwrap();
        assert_eq!(batch(&mut reader).await, (Vec::new(), 50));
        assert_eq!(batch(&mut reader).await, (messages(3), 0));

        let summary = consumer(store, &lake, "--expected-messages 3")
            .exits(0)
            .event("consumed");
        assert_eq!(summary["received"], 3, "{summary}");
        assert_eq!(summary["lost_files"], 0, "{summary}");
    }
}

/// Messages that carry no stamp, and nulls, are counted and said. They are no loss.
async fn a_foreign_table_read_to_its_end_is_no_loss(store: &TestStore) {
    let lake = foreign(store, "foreign-whole", &FIELDS).await;
    let texts: ArrayRef = Arc::new(StringArray::from_iter(
        (0..56).map(|n| (n < 6).then_some("no stamp")),
    ));
    put_file(
        store,
        &lake,
        "there.parquet",
        parquet(vec![("data", texts)], Compression::UNCOMPRESSED),
    )
    .await;
    put(store, &entry(&lake, 1), &add("there.parquet", 56)).await;
    let consumed = consumer(store, &lake, "--expected-messages 6");
    assert_eq!(
        consumed.exits(0).event("consumed")["received"],
        6,
        "{consumed}"
    );
    snapshot_of_every_store!([consumed.errors()]);
}

async fn stamps_in_the_future_are_reported(store: &TestStore) {
    let lake = foreign(store, "foreign-future", &FIELDS).await;
    let in_2100: ArrayRef = Arc::new(StringArray::from(vec!["4102444800.000000 paid"; 10]));
    let file = parquet(vec![("data", in_2100)], Compression::UNCOMPRESSED);
    put_file(store, &lake, "early.parquet", file).await;
    put(store, &entry(&lake, 1), &add("early.parquet", 10)).await;

    let consumed = consumer(store, &lake, EXPECTS_TEN);
    snapshot_of_every_store!([consumed.exits(0).errors()]);
}

/// Delta allows a log to name files by absolute URIs. Files that this reader can't reach are
/// refused, and their messages aren't reported as lost.
async fn files_elsewhere_are_refused_by_name(store: &TestStore) {
    let mut said = Vec::new();
    for path in [
        "s3://another-bucket/x.parquet",
        "s3a://another-bucket/x.parquet",
        "gs://bucket/x.parquet",
        "abfss://container@account.dfs.core.windows.net/x.parquet",
        "file:///tmp/x.parquet",
        // As Hadoop writes them.
        "file:/tmp/x.parquet",
        "abfss:/container/x.parquet",
        "dbfs:/mnt/x.parquet",
        "https://host/x.parquet",
    ] {
        let lake = foreign(store, "elsewhere", &FIELDS).await;
        put(store, &entry(&lake, 1), &add(path, 7)).await;

        let mut reader = reading(&lake).open().await.unwrap();
        let error = error_of(&mut reader).await;
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{path}: {error:?}");
        assert!(error.to_string().contains(path), "{error}");

        let refused = consumer(store, &lake, "");
        refused.check(!refused.stderr.contains("lost"), "nothing is lost");
        said.push(refused.exits(1).errors());
    }

    snapshot_of_every_store!(said);
}

async fn lost_files_count_towards_the_expected_messages(store: &TestStore) {
    let lake = foreign(store, "lost-and-expected", &FIELDS).await;
    put_file(store, &lake, "there.parquet", plain(&messages(3))).await;
    put(
        store,
        &entry(&lake, 1),
        &[add("gone.parquet", 7), add("there.parquet", 3)].join("\n"),
    )
    .await;

    // Nobody ends this stream, and nothing more comes. Without counting what is lost it would wait
    // a minute.
    let summary = consumer(store, &lake, EXPECTS_TEN)
        .exits(3)
        .event("consumed");

    assert_eq!(summary["received"].as_u64(), Some(3), "{summary}");
    assert_eq!(summary["lost_untracked"].as_u64(), Some(7), "{summary}");
    assert_eq!(summary["ended"].as_str(), Some("expected"));
    assert_eq!(summary["lost_files"].as_u64(), Some(1));
}

async fn absurd_counts_and_paths_are_not_repeated(store: &TestStore) {
    let lake = foreign(store, "absurd", &FIELDS).await;
    put_file(store, &lake, "there.parquet", plain(&messages(3))).await;
    let long = format!("{}%0A%1B.parquet", "x".repeat(100_000));
    let adds = [
        add("there.parquet", u64::MAX),
        add("gone.parquet", u64::MAX),
        add("gone.parquet", 7),
        add("there.parquet", 3),
    ];
    put(store, &entry(&lake, 1), &adds.join("\n")).await;

    let mut consumer = reading(&lake).open().await.unwrap();
    let unknown = ": an unknown number of messages";
    for (rows, ending) in [(None, unknown), (None, unknown), (Some(7), ": 7 messages")] {
        let lost = lost(&mut consumer).await;
        assert_eq!(lost.rows, rows, "{lost}");
        let said = lost.to_string();
        assert!(said.len() < 800, "{said}");
        assert!(!said.contains(char::is_control), "{said}");
        assert!(said.ends_with(ending), "{said}");
    }
    assert_eq!(batch(&mut consumer).await.0, messages(3));

    // A key that no client can ask for isn't lost, and can't be read.
    put(store, &entry(&lake, 2), &add(&long, 3)).await;
    let said = next(&mut consumer).await.unwrap_err().to_string();
    assert!(said.len() < 800, "{said}");
    assert!(!said.contains(char::is_control), "{said}");
    assert!(said.contains("version 2"), "{said}");

    // What can be counted is, and nothing overflows; the command ends before it comes to that key.
    let lossy = self::consumer(store, &lake, EXPECTS_TEN);
    lossy.check(
        lossy.stderr.lines().all(|line| line.len() < 1_000),
        "a line is too long",
    );
    snapshot_of_every_store!([lossy.exits(3).errors()]);
}

/// A file of a few kilobytes may decode to hundreds of megabytes.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_decoded_and_not_delivered_yet_is_bounded() {
    let store = &TestStore::embedded().await;
    const ROWS: usize = 64;
    let lake = foreign(store, "decoded", &FIELDS).await;
    let large: ArrayRef = Arc::new(StringArray::from_iter_values(
        (0..ROWS).map(|_| "x".repeat(1 << 20)),
    ));
    let file = parquet(
        vec![("data", large)],
        Compression::ZSTD(ZstdLevel::default()),
    );
    assert!(file.len() < 1 << 18, "{} bytes", file.len());
    put_file(store, &lake, "large.parquet", file).await;
    let adds: Vec<_> = (0..24).map(|_| add("large.parquet", ROWS as u64)).collect();
    // The statistics say nothing, or nothing of use.
    put(store, &entry(&lake, 1), &adds.join("\n")).await;

    let arguments = format!(
        "--expected-messages {} --max-inflight-bytes 67108864",
        24 * ROWS
    );
    let summary = consumer(store, &lake, &arguments)
        .exits(0)
        .event("consumed");

    assert_eq!(summary["received"], 24 * ROWS, "{summary}");
    // Two files of 64 MiB, and what decoding one takes besides; 24 would be 1.5 GiB.
    let peak = summary["resources"]["peak_rss_bytes"].as_u64().unwrap();
    assert!(peak < 600 << 20, "{} MiB", peak >> 20);
}

/// A file doesn't have to fit into memory: 18 row groups of 128 MiB are more than two GiB.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_one_large_file_takes_is_bounded() {
    let store = &TestStore::embedded().await;
    const ROWS: usize = 18 * 128;
    let lake = foreign(store, "one-large", &FIELDS).await;
    let text = "x".repeat(1 << 20);
    let rows = |rows: usize| {
        let data: ArrayRef = Arc::new(StringArray::from_iter_values((0..rows).map(|_| &text)));
        let n: ArrayRef = Arc::new(Int64Array::from_iter_values(0..rows as i64));
        RecordBatch::try_from_iter_with_nullable([("n", n, true), ("data", data, true)]).unwrap()
    };

    let properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(ZstdLevel::default()))
        .set_max_row_group_row_count(Some(128))
        .build();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows(1).schema(), Some(properties)).unwrap();
    for _ in 0..ROWS / 128 {
        writer.write(&rows(128)).unwrap();
    }
    put_file(store, &lake, "large.parquet", writer.into_inner().unwrap()).await;
    put(store, &entry(&lake, 1), &add("large.parquet", ROWS as u64)).await;

    let arguments = format!("--expected-messages {ROWS} --max-inflight-bytes 33554432");
    let summary = consumer(store, &lake, &arguments)
        .exits(0)
        .event("consumed");

    assert_eq!(summary["received"], ROWS, "{summary}");
    let peak = summary["resources"]["peak_rss_bytes"].as_u64().unwrap();
    assert!(peak < 400 << 20, "{} MiB", peak >> 20);
}
