//! What happened in a run, read without s3mq's code from the store's objects and from the raw
//! output. Times are Unix microseconds.

use std::fs::read_to_string;
use std::path::Path;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use serde_json::Value;

use crate::support::common::TestStore;

/// The first delivery of a message to a consumer or a subscription.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    pub(super) due_us: i64,
    pub(super) received_us: i64,
    /// The message's version, file and index. Only a subscription's raw output has them.
    pub(super) position: Option<[i64; 3]>,
}

impl Delivery {
    pub(super) fn latency_us(&self) -> f64 {
        (self.received_us - self.due_us) as f64
    }
}

/// The rows of a consumer's raw output.
#[derive(Default)]
pub(super) struct RawOutput {
    pub(super) first_deliveries: Vec<Delivery>,
    /// The due times of the messages that had been delivered before.
    pub(super) redelivered_due_us: Vec<i64>,
}

impl RawOutput {
    /// Reads a file. A file that doesn't exist has no rows.
    pub(super) fn read(file: &Path) -> Self {
        const REDELIVERIES_COLUMN: usize = 5;
        let mut output = Self::default();
        let text = read_to_string(file).unwrap_or_default();
        for line in text.lines().skip(1) {
            let row: Vec<i64> = line.split(',').map(|cell| cell.parse().unwrap()).collect();
            let due_us = row[0];
            let received_us = row[1];
            if row.get(REDELIVERIES_COLUMN).is_some_and(|count| *count > 0) {
                output.redelivered_due_us.push(due_us);
            } else {
                output.first_deliveries.push(Delivery {
                    due_us,
                    received_us,
                    position: row[2..].first_chunk().copied(),
                });
            }
        }
        output
    }
}

/// Whether a rate ran to its end, which decides the names of its files.
#[derive(Clone, Copy)]
pub(super) enum Files {
    Whole,
    Partial,
}

/// The first deliveries to all consumers of a bench's rate.
pub(super) fn deliveries(results: &Path, rate: f64, consumers: u32, files: Files) -> Vec<Delivery> {
    deliveries_by_consumer(results, rate, consumers, files).concat()
}

/// The first deliveries to each consumer of a bench's rate, in the order of their numbers.
pub(super) fn deliveries_by_consumer(
    results: &Path,
    rate: f64,
    consumers: u32,
    files: Files,
) -> Vec<Vec<Delivery>> {
    let suffix = match files {
        Files::Whole => "",
        Files::Partial => ".partial",
    };
    let mut deliveries = Vec::new();
    for number in 1..=consumers {
        let name = if consumers == 1 {
            format!("{rate}.raw.csv{suffix}")
        } else {
            format!("{rate}.consumer-{number}.raw.csv{suffix}")
        };
        deliveries.push(RawOutput::read(&results.join(name)).first_deliveries);
    }
    deliveries
}

/// What a table holds.
pub(super) struct Table {
    /// When each message was due, in ascending order.
    pub(super) due_us: Vec<i64>,
    pub(super) last_commit_us: i64,
}

impl Table {
    pub(super) async fn read(store: &TestStore, path: &str) -> Self {
        let objects = store.store.objects();
        let get = async |key| objects.get(&key).await.unwrap().bytes().await.unwrap();
        let log = objects.list(Some(&format!("{path}/_delta_log").into()));
        let log: Vec<_> = log.try_collect().await.unwrap();
        let mut table = Self {
            due_us: Vec::new(),
            last_commit_us: 0,
        };
        for entry in log {
            if entry.location.extension() != Some("json") {
                continue;
            }
            for name in added_files(&get(entry.location).await) {
                let file = get(format!("{path}/{name}").into()).await;
                table.due_us.extend(due_times(file));
                table.last_commit_us = entry.last_modified.timestamp_micros();
            }
        }
        table.due_us.sort_unstable();
        table
    }
}

fn added_files(entry: &[u8]) -> Vec<String> {
    let mut names = Vec::new();
    for action in serde_json::Deserializer::from_slice(entry).into_iter::<Value>() {
        if let Value::String(name) = &action.unwrap()["add"]["path"] {
            names.push(name.clone());
        }
    }
    names
}

/// The due times of a data file's messages. Each message begins with its time, in seconds.
fn due_times(file: Bytes) -> Vec<i64> {
    const STAMP_BYTES: usize = 17;
    let mut times = Vec::new();
    let reader = SerializedFileReader::new(file).unwrap();
    for row in reader.get_row_iter(None).unwrap() {
        let columns = row.unwrap().into_columns();
        let Some((_, Field::Bytes(data))) = columns.iter().find(|(name, _)| name == "data") else {
            panic!("a row has no data");
        };
        let stamp = str::from_utf8(&data.data()[..STAMP_BYTES]).unwrap();
        times.push(stamp.replace('.', "").parse().unwrap());
    }
    times
}

/// A JSON document of s3mq: a result file, or an event.
#[derive(Clone, Debug)]
pub(super) struct Reported {
    pub(super) json: Value,
}

impl Reported {
    /// Reads a result file; `None` if it doesn't exist.
    pub(super) fn read(file: &Path) -> Option<Self> {
        let text = read_to_string(file).ok()?;
        let json = serde_json::from_str(&text).unwrap();
        Some(Self { json })
    }

    /// The number at a JSON pointer. Panics if there is none, since a check might pass on a 0.
    pub(super) fn number(&self, pointer: &str) -> f64 {
        let number = self.json.pointer(pointer).and_then(Value::as_f64);
        number.unwrap_or_else(|| panic!("there is no number at {pointer}"))
    }

    /// The number of a field that s3mq may leave out.
    pub(super) fn number_or_zero(&self, pointer: &str) -> f64 {
        let value = self.json.pointer(pointer);
        value.and_then(Value::as_f64).unwrap_or(0.0)
    }

    /// The reasons for the verdict, as one text.
    pub(super) fn reasons(&self) -> String {
        self.json["result"]["verdict"]["reasons"].to_string()
    }

    pub(super) fn has_outcome(&self, outcome: &str) -> bool {
        self.json["result"]["verdict"]["outcome"] == outcome
    }
}
