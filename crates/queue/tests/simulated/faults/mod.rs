//! The queue on a store that fails, delays or falsifies requests. The embedded server injects
//! these faults by rules.

mod catch_up;
mod commits;
mod discovery;
mod groups;
mod overwrites;
mod preflight;
mod proxy;
mod reads;
mod thin_line;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::RowAccessor;
use s3mq_queue::measure::ProducerEpoch;
use s3mq_queue::{Error, ErrorKind, Queue};
use s3mq_server::Server;
use serde_json::Value;

use crate::common::{TestStore, connect};
use crate::support::*;

/// The request timeout is short, so that a request without an answer is soon given up.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A server that injects faults, and a queue on it.
pub(crate) struct Faulty {
    server: Server,
    pub queue: Queue,
}

impl Faulty {
    /// Starts the server. `timeout` is both the queue's retry timeout and its stall timeout.
    pub(crate) async fn new(rules: &str, timeout: Duration) -> Self {
        Self::with_timeouts(rules, timeout, timeout).await
    }

    pub(crate) async fn with_timeouts(
        rules: &str,
        retry_timeout: Duration,
        stall_timeout: Duration,
    ) -> Self {
        let TestStore { store, server } = TestStore::injecting(rules).await;
        let config = store
            .config()
            .with_timeouts(REQUEST_TIMEOUT, retry_timeout, stall_timeout);
        Self {
            server: server.unwrap(),
            queue: queue_at(&connect(config).await, "queue"),
        }
    }

    pub(crate) fn assert_all_fired(&self) {
        for count in self.server.fault_counts() {
            assert!(count.fired > 0, "{count:?} never fired");
        }
    }

    async fn get(&self, key: &Path) -> Bytes {
        let objects = self.queue.store().objects();
        retried(|| async { objects.get(key).await?.bytes().await }).await
    }

    /// Reads all actions of the log, and gives each a field `version`. Asserts that the log has
    /// only entries, and no gap.
    pub(crate) async fn log(&self) -> Vec<Value> {
        let objects = self.queue.store().objects();
        let log = key_in(&self.queue, "_delta_log");
        let listed: Vec<_> = retried(|| objects.list(Some(&log)).try_collect()).await;
        let keys: BTreeSet<_> = listed.into_iter().map(|object| object.location).collect();

        let mut actions = Vec::new();
        for (version, key) in (0..).zip(keys) {
            assert_eq!(key, entry(&self.queue, version), "a gap or a stray file");
            for line in self.get(&key).await.split(|&byte| byte == b'\n') {
                let mut action: Value = serde_json::from_slice(line).unwrap();
                action["version"] = version.into();
                actions.push(action);
            }
        }
        actions
    }

    /// Reads each stream's sequence numbers from the data files, in the order of the log.
    async fn stored_sequences(&self) -> BTreeMap<ProducerEpoch, Vec<i64>> {
        const SEQUENCE_COLUMN: usize = 2;
        let mut streams: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for action in self.log().await {
            let Some(add) = action.get("add") else {
                continue;
            };
            let tags = &add["tags"];
            let epoch = ProducerEpoch {
                producer: tags["s3mq.producer"].as_str().unwrap().parse().unwrap(),
                epoch: tags["s3mq.epoch"].as_str().unwrap().parse().unwrap(),
            };
            let stream = streams.entry(epoch).or_default();

            let key = key_in(&self.queue, add["path"].as_str().unwrap());
            let file = SerializedFileReader::new(self.get(&key).await).unwrap();
            for row in file.get_row_iter(None).unwrap() {
                stream.push(row.unwrap().get_long(SEQUENCE_COLUMN).unwrap());
            }
        }
        streams
    }
}

/// Retries a read, since the verifying reads meet the faults too.
async fn retried<T, F: Future<Output = object_store::Result<T>>>(read: impl Fn() -> F) -> T {
    for _ in 0..100 {
        if let Ok(read) = read().await {
            return read;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("it can't be read");
}

/// A fault rule for the requests with this method whose key matches `pattern`.
pub(crate) fn rule(method: &str, pattern: &str, fault: &str) -> String {
    format!("[[rule]]\nmethod = '{method}'\nkey = '{pattern}'\n{fault}\n")
}

/// A rule for commits. Its first match is the commit that creates the table.
pub(crate) fn commits(fault: &str) -> String {
    rule("PUT", "*/_delta_log/*.json", fault)
}

/// A rule for the GETs of one version's log entry.
pub(crate) fn gets_of_entry(version: u64, fault: &str) -> String {
    rule("GET", &format!("*/{version:020}.json"), fault)
}

/// A rule for the GETs of data files.
pub(crate) fn file_gets(fault: &str) -> String {
    rule("GET", "*.parquet", fault)
}

/// Whether the queue has given up on one request after its retries. The kind is `Other` if the
/// store refuses a data file while the log can be read.
fn is_failed_request(error: &Error) -> bool {
    let text = error.to_string();
    let names_a_request = text.starts_with("GET of ") || text.starts_with("PUT of ");
    names_a_request && matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Other)
}
