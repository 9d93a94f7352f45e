//! Tables and data files of another writer, whose messages are in the column `data`.

use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch, StringArray};
use object_store::path::Path;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use s3mq_queue::measure::{LostFile, Received};
use s3mq_queue::{Queue, QueueConsumer};

use super::TestStore;
use super::rows::file;
use super::streams::*;

/// The names and types of the columns that most of these tables have.
pub const FIELDS: [(&str, &str); 2] = [("n", "long"), ("data", "string")];

pub fn messages(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("message {n}")).collect()
}

/// Encodes a data file with these nullable columns, without dictionaries.
pub fn parquet(columns: Vec<(&str, ArrayRef)>, compression: Compression) -> Vec<u8> {
    let nullable = columns
        .into_iter()
        .map(|(name, column)| (name, column, true));
    let rows = RecordBatch::try_from_iter_with_nullable(nullable).unwrap();
    let properties = WriterProperties::builder()
        .set_compression(compression)
        .set_dictionary_enabled(false)
        .build();
    file(&rows, properties)
}

/// Encodes an uncompressed data file that has only the column `data`.
pub fn plain(texts: &[String]) -> Vec<u8> {
    let data = Arc::new(StringArray::from_iter_values(texts));
    parquet(vec![("data", data)], Compression::UNCOMPRESSED)
}

/// Stores a file in the table's directory. Special characters in `name` are not escaped.
pub async fn put_file(store: &TestStore, table: &Queue, name: &str, bytes: Vec<u8>) {
    let key = Path::parse(format!("{}/{name}", prefix(table))).unwrap();
    put_bytes(store, &key, bytes).await;
}

/// A table of another writer with these columns.
pub async fn foreign(store: &TestStore, name: &str, fields: &[(&str, &str)]) -> Queue {
    let lake = lake(store, name);
    let first_entry = table(PLAIN_PROTOCOL, fields, "[]", "{}");
    put(store, &entry(&lake, 0), &first_entry).await;
    lake
}

/// Expects a batch next. Returns its messages, and how many nulls were left out.
pub async fn batch(consumer: &mut QueueConsumer) -> (Vec<String>, u64) {
    match next(consumer).await.unwrap() {
        Received::Batch(batch) => {
            let texts = batch
                .data()
                .map(|message| String::from_utf8(message.to_vec()).unwrap());
            (texts.collect(), batch.part().batch.nulls)
        }
        other => panic!("{other:?}"),
    }
}

/// Expects the report of a lost file next.
pub async fn lost(consumer: &mut QueueConsumer) -> LostFile {
    match next(consumer).await.unwrap() {
        Received::Lost(lost) => lost,
        other => panic!("{other:?}"),
    }
}
