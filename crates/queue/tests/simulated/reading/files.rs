//! Data files of other writers: where they are, how they are encoded, and what is wrong with them.

use std::sync::Arc;

use arrow_array::{
    ArrayRef, BinaryArray, BinaryViewArray, FixedSizeBinaryArray, Int64Array, LargeBinaryArray,
    LargeStringArray, RecordBatch, StringArray, StringViewArray,
};
use parquet::basic::{BrotliLevel, Compression, Encoding, GzipLevel, ZstdLevel};
use parquet::file::properties::{WriterProperties, WriterVersion};
use s3mq_queue::admin::Loss;
use s3mq_queue::{ErrorKind, Queue, QueueConsumer};

use crate::common::TestStore;
use crate::common::foreign::{FIELDS, messages, put_file};
use crate::common::rows::file;
use crate::support::*;

on_every_store!(
    simulated:
    every_compression_and_encoding_is_read,
    every_type_that_delta_calls_binary_or_string_is_read,
    many_row_groups_and_many_files_a_commit_come_in_order,
    paths_are_decoded_once_and_may_be_absolute,
    files_that_are_not_there_are_lost_by_name,
    a_file_with_other_rows_than_the_log_says_is_lost,
    files_of_random_bytes_are_lost_and_the_rest_comes,
    a_large_file_comes_in_parts,
    of_a_large_file_that_breaks_off_the_rest_is_lost,
);

/// Encodes a data file with the columns of [`FIELDS`].
fn parquet(data: ArrayRef, properties: WriterProperties) -> Vec<u8> {
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..data.len() as i64));
    let columns = [("n", numbers, true), ("data", data, true)];
    let rows = RecordBatch::try_from_iter_with_nullable(columns).unwrap();
    file(&rows, properties)
}

fn plain(texts: &[String]) -> Vec<u8> {
    parquet(
        Arc::new(StringArray::from_iter_values(texts)),
        WriterProperties::builder().build(),
    )
}

async fn every_compression_and_encoding_is_read(store: &TestStore) {
    let queue = foreign_queue(store, "codecs", &FIELDS).await;
    // Use few distinct values, so that the writer keeps the dictionary encoding.
    let sent: Vec<String> = (0..3_000).map(|n| format!("value {}", n % 50)).collect();
    let data: ArrayRef = Arc::new(StringArray::from_iter_values(&sent));

    let mut kinds = Vec::new();
    for compression in [
        Compression::UNCOMPRESSED,
        Compression::SNAPPY,
        Compression::GZIP(GzipLevel::default()),
        Compression::BROTLI(BrotliLevel::default()),
        Compression::LZ4,
        Compression::LZ4_RAW,
        Compression::ZSTD(ZstdLevel::default()),
    ] {
        for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
            let builder = || {
                WriterProperties::builder()
                    .set_compression(compression)
                    .set_writer_version(version)
            };
            kinds.push(builder().build());
            for encoding in [
                Encoding::PLAIN,
                Encoding::DELTA_BYTE_ARRAY,
                Encoding::DELTA_LENGTH_BYTE_ARRAY,
            ] {
                kinds.push(
                    builder()
                        .set_dictionary_enabled(false)
                        .set_column_encoding("data".into(), encoding)
                        .build(),
                );
            }
        }
    }

    for (kind, properties) in kinds.iter().enumerate() {
        let name = format!("{kind}.parquet");
        let file = parquet(data.clone(), properties.clone());
        put_file(store, &queue, &name, file).await;
        put(store, &entry(&queue, kind as u64 + 1), &add(&name, 3_000)).await;
    }

    let mut consumer = open_consumer(&queue).await;
    for properties in &kinds {
        assert_eq!(next_texts(&mut consumer).await, sent, "{properties:?}");
    }
}

async fn every_type_that_delta_calls_binary_or_string_is_read(store: &TestStore) {
    let queue = foreign_queue(store, "types", &FIELDS).await;
    let sent = messages(500);
    let arrays: [ArrayRef; 6] = [
        Arc::new(StringArray::from_iter_values(&sent)),
        Arc::new(LargeStringArray::from_iter_values(&sent)),
        Arc::new(StringViewArray::from_iter_values(&sent)),
        Arc::new(BinaryArray::from_iter_values(&sent)),
        Arc::new(LargeBinaryArray::from_iter_values(&sent)),
        Arc::new(BinaryViewArray::from_iter_values(&sent)),
    ];

    let build = || WriterProperties::builder().build();
    for (kind, array) in arrays.iter().enumerate() {
        let name = format!("{kind}.parquet");
        put_file(store, &queue, &name, parquet(array.clone(), build())).await;
        put(store, &entry(&queue, kind as u64 + 1), &add(&name, 500)).await;
    }

    let fixed: ArrayRef =
        Arc::new(FixedSizeBinaryArray::try_from_iter(["abc", "def"].iter()).unwrap());
    put_file(store, &queue, "fixed.parquet", parquet(fixed, build())).await;
    put(store, &entry(&queue, 7), &add("fixed.parquet", 2)).await;

    let mut consumer = open_consumer(&queue).await;
    for array in arrays {
        let data_type = array.data_type();
        assert_eq!(next_texts(&mut consumer).await, sent, "{data_type:?}");
    }
    assert_eq!(next_texts(&mut consumer).await, ["abc", "def"]);
}

async fn many_row_groups_and_many_files_a_commit_come_in_order(store: &TestStore) {
    let queue = foreign_queue(store, "groups", &FIELDS).await;
    let sent = messages(2_000);
    let groups = WriterProperties::builder()
        .set_max_row_group_row_count(Some(7))
        .build();
    let first_half: ArrayRef = Arc::new(StringArray::from_iter_values(&sent[..1_000]));
    put_file(store, &queue, "0.parquet", parquet(first_half, groups)).await;

    let mut commit = vec![add("0.parquet", 1_000)];
    for file in 0..20 {
        let part = &sent[1_000 + file * 50..1_050 + file * 50];
        let name = format!("{}.parquet", file + 1);
        put_file(store, &queue, &name, plain(part)).await;
        commit.push(add(&name, 50));
    }

    put_file(store, &queue, "none.parquet", plain(&[])).await;
    commit.push(add("none.parquet", 0));
    put(store, &entry(&queue, 1), &commit.join("\n")).await;

    let mut consumer = open_consumer(&queue).await;
    let mut came = Vec::new();
    for _ in 0..commit.len() {
        let batch = next_stamped_batch(&mut consumer).await;
        came.extend(batch.data().map(utf8));
    }

    assert_eq!(came, sent);
}

async fn paths_are_decoded_once_and_may_be_absolute(store: &TestStore) {
    let queue = foreign_queue(store, "paths", &FIELDS).await;
    let bucket = &store.store.config().bucket;
    let here = format!("s3://{bucket}/{}", prefix(&queue));
    let sent = messages(3);

    let keys_and_paths = [
        ("plain name.parquet", "plain%20name.parquet".to_owned()),
        ("a%20b.parquet", "a%2520b.parquet".to_owned()),
        ("100%.parquet", "100%25.parquet".to_owned()),
        (
            "day=2024-01-01 00%3A00/x.parquet",
            "day=2024-01-01%2000%253A00/x.parquet".to_owned(),
        ),
        ("day=00:30/x.parquet", "day=00:30/x.parquet".to_owned()),
        ("file:/x.parquet", "file%3A/x.parquet".to_owned()),
        (
            "grüße-日本.parquet",
            "gr%C3%BC%C3%9Fe-%E6%97%A5%E6%9C%AC.parquet".to_owned(),
        ),
        ("naïve.parquet", "naïve.parquet".to_owned()),
        ("a+b&c=d.parquet", "a+b&c=d.parquet".to_owned()),
        ("absolute.parquet", format!("{here}/absolute.parquet")),
        (
            "absolute two.parquet",
            format!("{here}/absolute%20two.parquet"),
        ),
        (
            "hadoop.parquet",
            format!("{}/hadoop.parquet", here.replacen("s3:", "s3a:", 1)),
        ),
    ];
    let mut version = 0;
    for (key, path) in &keys_and_paths {
        version += 1;
        put_file(store, &queue, key, plain(&sent)).await;
        put(store, &entry(&queue, version), &add(path, 3)).await;
    }

    let mut consumer = open_consumer(&queue).await;
    for (key, _) in &keys_and_paths {
        assert_eq!(next_texts(&mut consumer).await, sent, "{key}");
    }
}

async fn files_that_are_not_there_are_lost_by_name(store: &TestStore) {
    let queue = foreign_queue(store, "not-there", &FIELDS).await;
    let paths = ["vanished.parquet", "../sibling/x.parquet"];
    let adds: Vec<_> = paths.iter().map(|path| add(path, 7)).collect();
    put(store, &entry(&queue, 1), &adds.join("\n")).await;
    put_file(store, &queue, "there.parquet", plain(&messages(3))).await;
    put(store, &entry(&queue, 2), &add("there.parquet", 3)).await;

    let mut consumer = open_consumer(&queue).await;
    for path in paths {
        let lost = next_lost(&mut consumer).await;
        assert_eq!(lost.path, path);
        assert_eq!(lost.rows, Some(7), "{path}");
        assert_eq!(lost.version, 1, "{path}");
        assert!(
            lost.reason.contains("no longer there"),
            "{path}: {}",
            lost.reason
        );
    }
    assert_eq!(next_texts(&mut consumer).await, messages(3));
}

async fn a_file_with_other_rows_than_the_log_says_is_lost(store: &TestStore) {
    let queue = foreign_queue(store, "other-rows", &FIELDS).await;
    put_file(store, &queue, "less.parquet", plain(&messages(5))).await;
    put(
        store,
        &entry(&queue, 1),
        &[add("less.parquet", 8), add("less.parquet", 5)].join("\n"),
    )
    .await;
    let mut consumer = open_consumer(&queue).await;
    let lost = next_lost(&mut consumer).await;
    assert_eq!(lost.rows, Some(8));
    assert!(
        lost.reason.contains("5 rows instead of 8"),
        "{}",
        lost.reason
    );
    assert_eq!(next_texts(&mut consumer).await, messages(5));
}

async fn files_of_random_bytes_are_lost_and_the_rest_comes(store: &TestStore) {
    let queue = foreign_queue(store, "random", &FIELDS).await;
    let whole = plain(&messages(50));

    let mut commit = Vec::new();
    for file in 0..60_usize {
        let bytes = match file % 3 {
            0 => (0..file * 40).map(|_| rand::random()).collect(),
            1 => whole[..whole.len() * file / 60].to_vec(),
            // The frame of a Parquet file with nothing sensible in it.
            _ => {
                let inner: Vec<u8> = (0..200).map(|_| rand::random()).collect();
                [
                    b"PAR1",
                    inner.as_slice(),
                    &(180 + file as u32).to_le_bytes(),
                    b"PAR1",
                ]
                .concat()
            }
        };
        put_file(store, &queue, &format!("{file}.parquet"), bytes).await;
        commit.push(add(&format!("{file}.parquet"), 50));
    }

    put_file(store, &queue, "whole.parquet", whole).await;
    commit.push(add("whole.parquet", 50));
    put(store, &entry(&queue, 1), &commit.join("\n")).await;

    let mut consumer = open_consumer(&queue).await;
    for _ in 0..60 {
        next_lost(&mut consumer).await;
    }
    assert_eq!(next_texts(&mut consumer).await, messages(50));
}

/// A file of this many messages of 16 KiB, 20 in each row group.
fn large(count: usize) -> Vec<u8> {
    let texts = messages(count)
        .into_iter()
        .map(|text| format!("{text:16384}"));
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(20))
        .build();
    parquet(Arc::new(StringArray::from_iter_values(texts)), properties)
}

/// Opens a consumer that may hold 1 MiB, and so decodes a large file in parts of half that size.
async fn with_little_room(queue: &Queue) -> QueueConsumer {
    let builder = consumer_builder(queue).max_inflight_bytes(1 << 20);
    builder.open().await.unwrap()
}

fn trimmed(texts: Vec<String>) -> impl Iterator<Item = String> {
    texts.into_iter().map(|text| text.trim_end().to_owned())
}

async fn a_large_file_comes_in_parts(store: &TestStore) {
    let queue = foreign_queue(store, "large", &FIELDS).await;
    put_file(store, &queue, "large.parquet", large(200)).await;
    put_file(store, &queue, "small.parquet", plain(&messages(3))).await;
    put(
        store,
        &entry(&queue, 1),
        &[add("large.parquet", 200), add("small.parquet", 3)].join("\n"),
    )
    .await;
    let mut consumer = with_little_room(&queue).await;
    let mut received = Vec::new();
    let mut parts = 0;
    while received.len() < 200 {
        received.extend(trimmed(next_texts(&mut consumer).await));
        parts += 1;
    }
    assert_eq!(received, messages(200));
    assert!(parts >= 4, "{parts} parts");
    assert_eq!(next_texts(&mut consumer).await, messages(3));
}

async fn of_a_large_file_that_breaks_off_the_rest_is_lost(store: &TestStore) {
    let queue = foreign_queue(store, "large-broken", &FIELDS).await;
    let mut file = large(200);
    // Find the padding of a message in the last row group.
    let blanks = file
        .windows(1_000)
        .rposition(|bytes| bytes.iter().all(|byte| *byte == b' '))
        .unwrap();
    // This byte makes the text invalid UTF-8.
    file[blanks] = 0xff;

    put_file(store, &queue, "large.parquet", file).await;
    put_file(store, &queue, "small.parquet", plain(&messages(3))).await;
    let commit = [add("large.parquet", 200), add("small.parquet", 3)];
    put(store, &entry(&queue, 1), &commit.join("\n")).await;

    let mut consumer = with_little_room(&queue).await;
    let mut received = Vec::new();
    let lost = loop {
        match next_batch(&mut consumer).await {
            Ok(batch) => received.extend(trimmed(texts(&batch))),
            Err(error) => break error,
        }
    };

    assert!(received.len() >= 100, "{}", received.len());
    assert_eq!(received, messages(received.len()));
    assert_eq!(lost.kind(), ErrorKind::Lost, "{lost}");
    let Some(Loss::File { messages: count }) = lost.loss() else {
        panic!("{lost}")
    };
    assert_eq!(count, Some(200 - received.len() as u64), "{lost}");

    assert_eq!(next_texts(&mut consumer).await, messages(3));
}
