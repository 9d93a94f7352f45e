//! Tables and data files of another writer, whose messages are in the column `data`.

use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch, StringArray};
use object_store::path::Path;
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use s3mq_queue::{Consumer, Lake, LostFile, Received};

use super::TestStore;
use super::streams::*;

pub const FIELDS: [(&str, &str); 2] = [("n", "long"), ("data", "string")];

pub fn messages(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("message {n}")).collect()
}

pub fn parquet(columns: Vec<(&str, ArrayRef)>, compression: Compression) -> Vec<u8> {
    let rows = RecordBatch::try_from_iter_with_nullable(
        columns
            .into_iter()
            .map(|(name, column)| (name, column, true)),
    )
    .unwrap();
    let properties = WriterProperties::builder()
        .set_compression(compression)
        .set_dictionary_enabled(false)
        .build();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
    writer.write(&rows).unwrap();
    writer.into_inner().unwrap()
}

pub fn plain(texts: &[String]) -> Vec<u8> {
    parquet(
        vec![("data", Arc::new(StringArray::from_iter_values(texts)))],
        Compression::UNCOMPRESSED,
    )
}

pub async fn put_file(store: &TestStore, lake: &Lake, name: &str, bytes: Vec<u8>) {
    put_bytes(
        store,
        &Path::parse(format!("{}/{name}", prefix(lake))).unwrap(),
        bytes,
    )
    .await;
}

/// A table of another writer with these columns.
pub async fn foreign(store: &TestStore, name: &str, fields: &[(&str, &str)]) -> Lake {
    let lake = lake(store, name);
    put(
        store,
        &entry(&lake, 0),
        &table(PLAIN_PROTOCOL, fields, "[]", "{}"),
    )
    .await;
    lake
}

pub async fn batch(consumer: &mut Consumer) -> (Vec<String>, u64) {
    match next(consumer).await.unwrap() {
        Received::Batch(batch) => {
            let texts = batch
                .messages()
                .map(|message| String::from_utf8(message.to_vec()).unwrap());
            (texts.collect(), batch.nulls)
        }
        other => panic!("{other:?}"),
    }
}

pub async fn lost(consumer: &mut Consumer) -> LostFile {
    match next(consumer).await.unwrap() {
        Received::Lost(lost) => lost,
        other => panic!("{other:?}"),
    }
}
