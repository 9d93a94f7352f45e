//! Reads the content of dead letters that have no fingerprint. Only the content shows whether such a
//! letter is of the message that has its position now, or of one that a restore has undone.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use bytes::Bytes;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use crate::blocking::offload;
use crate::consume::position::Position;
use crate::data::columns::{
    DATA, KEY, ORIGIN_FILE, ORIGIN_MESSAGE, ORIGIN_VERSION, PRODUCER, SEQ, SUBSCRIPTION,
};
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::table::live_files::{Order, live_files};

/// The hash of each letter by its original position; `None` if the letter is gone or unreadable.
pub(super) type ContentHashes = BTreeMap<Position, Option<u64>>;

/// Finds the newest letter for each `wanted` position in a `version` of the dead-letter table.
pub(super) async fn read_contents(
    lake: &Lake,
    version: u64,
    subscription: &SubscriptionName,
    mut wanted: BTreeSet<Position>,
) -> Result<ContentHashes, CoreError> {
    let mut contents: ContentHashes = wanted.iter().map(|position| (*position, None)).collect();
    let mut files = live_files(lake, version, Order::ByTime).await?;
    while !wanted.is_empty()
        && let Some(file) = files.pop()
    {
        let Ok(key) = lake.data_key(&file.path) else {
            continue;
        };
        let Some(body) = lake.read_file_twice(&key).await? else {
            continue;
        };
        let name = subscription.to_string();
        let letters = offload(body.len(), move || letters_in(body, &name)).await?;
        // The letters of an unreadable file are written again, since a duplicate beats a loss.
        for (position, hash) in letters.unwrap_or_default() {
            if wanted.remove(&position) {
                contents.insert(position, Some(hash));
            }
        }
    }
    Ok(contents)
}

/// The hashes of a subscription's letters in a data file; `None` if the file can't be read.
fn letters_in(file: Bytes, subscription: &str) -> Option<BTreeMap<Position, u64>> {
    let mut letters = BTreeMap::new();
    let reader = ParquetRecordBatchReaderBuilder::try_new(file).ok()?;
    for rows in reader.build().ok()? {
        letters.extend(hash_letters(&rows.ok()?, subscription)?);
    }
    Some(letters)
}

/// Hashes the messages of a subscription's letters; `None` if these rows aren't dead letters.
pub(super) fn hash_letters(
    rows: &RecordBatch,
    subscription: &str,
) -> Option<BTreeMap<Position, u64>> {
    let column = |name| rows.column_by_name(name);
    let data = column(DATA)?.as_binary_opt::<i32>()?;
    let keys = Vec::from_iter(column(KEY)?.as_string_opt::<i32>()?);
    let producers = Vec::from_iter(column(PRODUCER)?.as_primitive_opt::<Int32Type>()?);
    let numbers = Vec::from_iter(column(SEQ)?.as_primitive_opt::<Int64Type>()?);
    let subscriptions = column(SUBSCRIPTION)?.as_string_opt::<i32>()?;
    let versions = column(ORIGIN_VERSION)?.as_primitive_opt::<Int64Type>()?;
    let files = column(ORIGIN_FILE)?.as_primitive_opt::<Int32Type>()?;
    let messages = column(ORIGIN_MESSAGE)?.as_primitive_opt::<Int64Type>()?;

    let mut letters = BTreeMap::new();
    for row in 0..rows.num_rows() {
        if subscriptions.value(row) == subscription {
            let position = Position {
                version: versions.value(row) as u64,
                file: files.value(row) as u32,
                message: messages.value(row) as u64,
            };
            let mut hasher = DefaultHasher::new();
            (data.value(row), keys[row], producers[row], numbers[row]).hash(&mut hasher);
            letters.insert(position, hasher.finish());
        }
    }
    Some(letters)
}
