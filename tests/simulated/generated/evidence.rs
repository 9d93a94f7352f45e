//! What happened in a bench, read without s3mq's code from the store's objects and from the raw
//! output.

use std::fs::read_to_string;
use std::path::Path;

use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use regex::Regex;
use serde_json::Value;

use super::draw::Bench;
use crate::support::common::TestStore;

/// Times are Unix microseconds.
pub(super) struct Evidence {
    /// When each message in the table was due, in ascending order.
    pub(super) stored: Vec<i64>,
    pub(super) last_commit: i64,
    /// When each message was due, and when it was first delivered to a consumer or a subscription.
    pub(super) delivered: Vec<(i64, i64)>,
    /// What the bench says: `{rate}.json`, its answer, and the floor of the mean latency in its
    /// report.
    pub(super) file: Value,
    pub(super) answer: String,
    pub(super) floor: Option<f64>,
}

impl Evidence {
    pub(super) async fn gather(
        bench: &Bench,
        store: &TestStore,
        results: &Path,
        answer: String,
    ) -> Self {
        let read = |name: &str| read_to_string(results.join(name)).unwrap();
        let mut delivered = Vec::new();
        for number in 1..=bench.consumers {
            let consumer = if bench.consumers == 1 {
                String::new()
            } else {
                format!(".consumer-{number}")
            };
            for row in read(&format!("{}{consumer}.raw.csv", bench.rate))
                .lines()
                .skip(1)
            {
                let row: Vec<i64> = row.split(',').map(|cell| cell.parse().unwrap()).collect();
                let is_redelivery = row.get(5) > Some(&0);
                delivered.extend((!is_redelivery).then_some((row[0], row[1])));
            }
        }
        let report = read("report.html");
        let floor = report.split_once("Stages, mean ms").and_then(|(_, table)| {
            let cells = Regex::new("<td>[^<]*</td><td>([^<]*)</td>")
                .unwrap()
                .captures(table)?;
            Some(1e3 * cells[1].replace('k', "e3").parse::<f64>().ok()?)
        });
        let (stored, last_commit) = read_table(store, &format!("t/{}", bench.rate)).await;
        let file = serde_json::from_str(&read(&format!("{}.json", bench.rate))).unwrap();
        Self {
            stored,
            last_commit,
            delivered,
            file,
            answer,
            floor,
        }
    }
}

async fn read_table(store: &TestStore, table: &str) -> (Vec<i64>, i64) {
    let objects = store.store.objects();
    let get = async |key| objects.get(&key).await.unwrap().bytes().await.unwrap();
    let log: Vec<_> = objects
        .list(Some(&format!("{table}/_delta_log").into()))
        .try_collect()
        .await
        .unwrap();
    let (mut due, mut last_commit) = (Vec::new(), 0);
    for entry in log
        .into_iter()
        .filter(|entry| entry.location.extension() == Some("json"))
    {
        for action in
            serde_json::Deserializer::from_slice(&get(entry.location).await).into_iter::<Value>()
        {
            let Value::String(path) = &action.unwrap()["add"]["path"] else {
                continue;
            };
            last_commit = entry.last_modified.timestamp_micros();
            let file =
                SerializedFileReader::new(get(format!("{table}/{path}").into()).await).unwrap();
            for row in file.get_row_iter(None).unwrap() {
                let data = row
                    .unwrap()
                    .into_columns()
                    .into_iter()
                    .find(|(name, _)| name == "data");
                let Some((_, Field::Bytes(data))) = data else {
                    panic!("a row of {path} has no data")
                };
                due.push(
                    str::from_utf8(&data.data()[..17])
                        .unwrap()
                        .replace('.', "")
                        .parse()
                        .unwrap(),
                );
            }
        }
    }
    due.sort_unstable();
    (due, last_commit)
}
