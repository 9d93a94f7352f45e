//! Queues with long logs: what opening and retention request, and the doubts that make them list.

mod opening;
mod restores;
mod upkeep;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use s3mq_queue::Maintained;
use s3mq_queue::admin::{CheckpointOptions, RetentionOptions};
use s3mq_queue::{ProducerBuilder, Queue, QueueProducer, Schema, StartAt, SubscriptionType};
use s3mq_testkit::bucket::{Bucket, Connection, Counts, Frozen, Of};
use serde_json::{Value, json};
use tokio::time::{Instant, advance, sleep};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
/// Enough versions for a long log.
const LONG: u64 = RetentionOptions::LONG_LOG + 2_000;

const NOTE: &str = "t/_s3mq/cleaned.json";
const LAST_CHECKPOINT: &str = "t/_delta_log/_last_checkpoint";
const UNCOMMITTED: &str = "t/part-3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52.parquet";
const EMPTY_COMMIT: &str =
    r#"{"commitInfo":{"s3mq.commitId":"3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52"}}"#;

/// The prefixes of the listings that cost as much as the table keeps.
const WHOLE_LOG: &str = "t/_delta_log/";
const DATA_FILES: &str = "t/";

fn entry(version: u64) -> String {
    format!("t/_delta_log/{version:020}.json")
}

fn checkpoint(version: u64) -> String {
    format!("t/_delta_log/{version:020}.checkpoint.parquet")
}

fn an_hour() -> RetentionOptions {
    RetentionOptions {
        retention: HOUR,
        deleted_file_retention: HOUR,
        compact: false,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    }
}

async fn open(connection: &Arc<Connection>) -> Queue {
    let builder = Queue::builder("s3://s3mq/t")
        .option("endpoint_url", connection.serve())
        .option("access_key_id", "key")
        .option("secret_access_key", "secret")
        .option("region", "us-east-1")
        .notifications(false);
    builder.open().await.unwrap()
}

/// What some processes have requested.
#[derive(Debug, Default)]
struct Sent {
    counts: Counts,
    /// How many listings began after an entry, like the one that confirms the end of an idle log.
    end_listings: usize,
    /// The prefixes of the other listings of the log and the data files. A listing of a single key
    /// has `first of ` before its prefix.
    listings: Vec<String>,
}

impl Sent {
    fn has_listed(&self, prefix: &str) -> bool {
        self.listings.iter().any(|listed| listed == prefix)
    }

    #[track_caller]
    fn assert_no_listing(&self) {
        self.assert_at_most_end_listings();
        assert_eq!(self.end_listings, 0, "{self:?}");
    }

    #[track_caller]
    fn assert_at_most_end_listings(&self) {
        assert!(self.listings.is_empty(), "{self:?}");
    }
}

/// The table `t`. Each operation on it is a new process, which knows nothing of earlier ones.
#[derive(Clone, Default)]
struct Table {
    bucket: Arc<Mutex<Bucket>>,
}

impl Table {
    /// A table with one message, whose log ends with a checkpoint at `version`.
    async fn with_versions(version: u64) -> Self {
        let table = Self::default();
        table.send("first").await;
        table.grow_to(version).await;
        table
    }

    /// A table whose log was cut at `LONG`, and has a checkpoint at `2 * LONG`.
    async fn cleaned() -> Self {
        let table = Self::with_versions(LONG).await;
        advance(2 * HOUR).await;
        table.send("second").await;
        table.grow_to(2 * LONG).await;
        table.round().await;
        assert!(!table.has(&entry(LONG - 1)));
        table.take_sent();
        table
    }

    async fn queue(&self) -> Queue {
        open(&Connection::open(&self.bucket)).await
    }

    /// Sends a message, and returns the key of its data file.
    async fn send(&self, message: &str) -> String {
        let producer = self.queue().await.producer().open().await.unwrap();
        producer.send(message).await.unwrap();
        producer.close().await.unwrap();
        let commit = self.get(&entry(self.latest() - 1));
        let add = str::from_utf8(&commit).unwrap().lines().last().unwrap();
        let add: Value = serde_json::from_str(add).unwrap();
        format!("t/{}", add["add"]["path"].as_str().unwrap())
    }

    /// Commits this many messages, one at a time.
    async fn commit_each(&self, builder: ProducerBuilder, count: usize) -> QueueProducer {
        let producer = builder.open().await.unwrap();
        for _ in 0..count {
            producer.send("one").await.unwrap();
            producer.flush().await.unwrap();
            sleep(SECOND / 10).await;
        }
        producer
    }

    async fn round(&self) -> Maintained {
        self.queue().await.maintain(&an_hour()).await.unwrap()
    }

    /// Appends empty commits. They don't change the table, so its checkpoint is copied to the end.
    async fn grow_to(&self, version: u64) {
        let latest = self.latest();
        let queue = self.queue().await;
        let (_, made) = queue
            .make_checkpoint(latest, CheckpointOptions::default())
            .await;
        made.unwrap();
        self.fill(latest + 1..version + 1);
        self.put(&checkpoint(version), self.get(&checkpoint(latest)));
        self.point_at(version);
        self.take_sent();
    }

    /// Lets two hours pass, in which the log gets long again. Then runs a round.
    async fn later_round(&self) -> Maintained {
        advance(2 * HOUR).await;
        self.grow_to(self.latest() + LONG).await;
        self.round().await
    }

    fn point_at(&self, version: u64) {
        let hint = json!({ "version": version, "size": 1 });
        self.put(LAST_CHECKPOINT, hint.to_string());
    }

    fn fill(&self, versions: Range<u64>) {
        for version in versions {
            self.put(&entry(version), EMPTY_COMMIT);
        }
    }

    fn delete_versions(&self, versions: Range<u64>) {
        for version in versions {
            self.delete(&checkpoint(version));
            self.delete(&entry(version));
        }
    }

    fn latest(&self) -> u64 {
        let bucket = self.bucket.lock();
        let log = bucket.objects.range(entry(0)..entry(u64::MAX));
        let (key, _) = log.into_iter().next_back().unwrap();
        key[WHOLE_LOG.len()..][..20].parse().unwrap()
    }

    /// The latest version, as a new consumer finds it.
    async fn found_latest(&self) -> u64 {
        let builder = self.queue().await.consumer().start(StartAt::Latest);
        builder.open().await.unwrap().latest_version().unwrap()
    }

    /// The version with which a consumer of all messages begins.
    async fn found_oldest(&self) -> u64 {
        let consumer = self.queue().await.consumer().open().await.unwrap();
        consumer.first_version()
    }

    fn has(&self, key: &str) -> bool {
        self.bucket.lock().objects.contains_key(key)
    }

    fn get(&self, key: &str) -> Bytes {
        self.bucket.lock().objects[key].body.clone()
    }

    fn put(&self, key: &str, body: impl Into<Bytes>) {
        self.bucket.lock().put(key, body.into());
    }

    fn delete(&self, key: &str) {
        self.bucket.lock().objects.remove(key);
    }

    /// Answers the next GET of this key with a wrong 404.
    fn hide_once(&self, key: String) {
        self.bucket.lock().not_found = (key.leak(), 1);
    }

    /// The requests since the last call.
    fn take_sent(&self) -> Sent {
        let requests = std::mem::take(&mut self.bucket.lock().requests);
        let mut sent = Sent::default();
        sent.counts.add(&requests);
        for request in requests.iter().filter(|line| line.contains("list-type=")) {
            let (_, rest) = request.split_once("prefix=").unwrap();
            let prefix = rest.split(['&', ' ']).next().unwrap().replace("%2F", "/");
            if prefix.contains("s3mq") {
                continue;
            }
            if request.contains("start-after=") && request.contains("json") {
                sent.end_listings += 1;
            } else if request.contains("max-keys=1") {
                sent.listings.push(format!("first of {prefix}"));
            } else {
                sent.listings.push(prefix);
            }
        }
        sent
    }
}

#[s3mq_testkit::test]
async fn no_kind_of_opening_lists_more_than_the_end_of_a_long_log() {
    for table in [Table::with_versions(LONG).await, Table::cleaned().await] {
        table.send("last").await;
        table.take_sent().assert_at_most_end_listings();

        let queue = table.queue().await;
        for start in [
            StartAt::Earliest,
            StartAt::Latest,
            StartAt::Snapshot,
            StartAt::Version(LONG),
            StartAt::Age(SECOND),
        ] {
            queue.consumer().start(start).open().await.unwrap();
            table.take_sent().assert_at_most_end_listings();
        }

        for kind in [SubscriptionType::Exclusive, SubscriptionType::KeyShared] {
            let start = StartAt::Version(table.latest() - 1);
            // The second consumer goes on from the cursor of the first.
            for _ in 0..2 {
                let builder = queue.subscription(&kind.to_string()).start(start);
                let mut subscription = builder.subscription_type(kind).open().await.unwrap();
                assert_eq!(subscription.receive().await.unwrap().data(), b"last");
                subscription.close().await.unwrap();
                table.take_sent().assert_at_most_end_listings();
            }
        }
    }
}

/// The requests for sending a message and for a round, on a table with this many versions.
async fn requests_at(versions: u64) -> Counts {
    let table = Table::with_versions(versions).await;
    table.send("last").await;
    table.round().await;
    table.take_sent().counts
}

#[s3mq_testkit::test]
async fn requests_do_not_grow_with_the_log() {
    let young = requests_at(100).await;
    let old = requests_at(LONG).await;
    let older = requests_at(5 * LONG).await;
    assert_eq!(format!("{old:?}"), format!("{older:?}"));
    assert_eq!(old.puts, young.puts);
    assert!(old.lists < young.lists, "{old:?}, {young:?}");
    assert!(old.gets < young.gets + 260, "{old:?}, {young:?}");
}

#[s3mq_testkit::test]
async fn a_short_log_takes_one_listing_and_no_search() {
    let cut_short = Table::with_versions(LONG).await;
    advance(2 * HOUR).await;
    cut_short.round().await;
    cut_short.take_sent();
    for table in [Table::with_versions(100).await, cut_short] {
        assert_eq!(table.found_latest().await, table.latest());
        let sent = table.take_sent();
        assert_eq!(sent.listings, [WHOLE_LOG]);
        assert!(sent.counts.gets < 16, "{sent:?}");
    }
}

#[s3mq_testkit::test]
async fn the_end_is_found_at_any_distance_and_despite_a_wrong_404() {
    let table = Table::with_versions(LONG).await;
    for distance in [1, 2, 15, 16, 17, 31, 32, 33, 300] {
        let latest = LONG + distance;
        table.fill(LONG + 1..latest + 1);
        assert_eq!(table.found_latest().await, latest);
        table.hide_once(entry(latest));
        assert_eq!(table.found_latest().await, latest);
    }
    table.take_sent().assert_at_most_end_listings();
}

#[s3mq_testkit::test]
async fn a_log_that_grows_during_each_request_opens_without_a_listing() {
    let table = Table::with_versions(LONG).await;
    table.bucket.lock().other_delay = SECOND / 20;
    let writer = table.clone();
    tokio::spawn(async move {
        for version in LONG + 1..2 * LONG {
            writer.put(&entry(version), EMPTY_COMMIT);
            sleep(SECOND / 100).await;
        }
    });
    sleep(SECOND).await;
    let before = table.latest();
    let found = table.found_latest().await;
    assert!((before..before + 200).contains(&found), "{before}, {found}");
    table.take_sent().assert_no_listing();
}

#[s3mq_testkit::test]
async fn no_producer_commits_into_a_gap() {
    for (gap, end) in [(1..2, 3), (5..6, 100), (40..55, 56), (3..103, 203)] {
        let table = Table::with_versions(LONG).await;
        table.fill(LONG + 1..LONG + gap.start);
        table.fill(LONG + gap.end..LONG + end);
        let error = table.queue().await.producer().open().await.unwrap_err();
        let first_missing = (LONG + gap.start).to_string();
        assert!(error.to_string().contains(&first_missing), "{error}");
    }
}

#[s3mq_testkit::test]
async fn no_producer_commits_into_a_gap_that_gets_do_not_see_past() {
    for gap in [1..21, 5..45, 1..30_000] {
        let table = Table::with_versions(LONG).await;
        table.fill(LONG + 1..LONG + gap.start);
        table.fill(LONG + gap.end..LONG + gap.end + 5);
        advance(10 * SECOND).await;
        let error = table.queue().await.producer().open().await.unwrap_err();
        let first_missing = (LONG + gap.start).to_string();
        assert!(error.to_string().contains(&first_missing), "{error}");
    }
}

#[s3mq_testkit::test]
async fn only_the_end_of_an_idle_log_is_confirmed_by_a_listing() {
    let table = Table::with_versions(LONG).await;
    assert_eq!(table.found_latest().await, LONG);
    table.take_sent().assert_no_listing();

    advance(10 * SECOND).await;
    assert_eq!(table.found_latest().await, LONG);
    let sent = table.take_sent();
    sent.assert_at_most_end_listings();
    assert_eq!(sent.end_listings, 1, "{sent:?}");
}

#[s3mq_testkit::test]
async fn a_commit_between_the_search_and_the_listing_is_no_gap() {
    let table = Table::with_versions(LONG).await;
    advance(10 * SECOND).await;
    table.put(&entry(LONG + 1), EMPTY_COMMIT);
    // The search requests this entry twice.
    table.bucket.lock().not_found = (entry(LONG + 1).leak(), 2);
    assert_eq!(table.found_latest().await, LONG + 1);
    let sent = table.take_sent();
    sent.assert_at_most_end_listings();
    assert_eq!(sent.end_listings, 1, "{sent:?}");
}

#[s3mq_testkit::test]
async fn a_store_without_no_such_key_is_listed_and_not_searched() {
    for table in [Table::with_versions(LONG).await, Table::cleaned().await] {
        table.bucket.lock().drops_no_such_key = true;
        assert_eq!(table.found_latest().await, table.latest());
        let sent = table.take_sent();
        assert!(sent.has_listed(WHOLE_LOG), "{sent:?}");
        assert!(sent.listings.len() < 5, "{sent:?}");
    }
}

#[s3mq_testkit::test]
async fn a_last_checkpoint_that_is_missing_or_wrong_leads_to_a_listing() {
    let table = Table::with_versions(LONG).await;
    table.grow_to(LONG + 500).await;
    for version in [LONG + 7, LONG + 900] {
        table.point_at(version);
        assert_eq!(table.found_latest().await, LONG + 500);
        assert!(table.take_sent().has_listed(WHOLE_LOG));
    }
    table.delete(LAST_CHECKPOINT);
    assert_eq!(table.found_latest().await, LONG + 500);
    assert!(table.take_sent().has_listed(WHOLE_LOG));

    // An earlier checkpoint only takes more entries.
    table.point_at(LONG);
    assert_eq!(table.found_latest().await, LONG + 500);
    table.take_sent().assert_at_most_end_listings();
}

#[s3mq_testkit::test]
async fn a_checkpoint_in_the_cleaned_part_is_not_taken_for_the_end() {
    let table = Table::with_versions(LONG).await;
    let stale = table.get(&checkpoint(LONG));
    table.grow_to(LONG + 100).await;
    advance(2 * HOUR).await;
    table.round().await;

    // Frozen writers bring back all that the search asks for.
    table.put(&entry(LONG - RetentionOptions::LONG_LOG), EMPTY_COMMIT);
    table.put(&entry(LONG), EMPTY_COMMIT);
    table.put(&checkpoint(LONG), stale);
    table.point_at(LONG);
    assert_eq!(table.found_latest().await, table.latest());
}

#[s3mq_testkit::test]
async fn a_checkpoint_in_parts_is_opened_and_later_deleted() {
    let table = Table::with_versions(LONG).await;
    let whole = table.get(&checkpoint(LONG));
    let columns = ParquetRecordBatchReaderBuilder::try_new(whole.clone()).unwrap();
    let empty = ArrowWriter::try_new(Vec::new(), columns.schema().clone(), None).unwrap();
    let part = |number: u8| {
        format!(
            "t/_delta_log/{LONG:020}.checkpoint.{number:010}.{:010}.parquet",
            2
        )
    };
    table.put(&part(1), whole);
    table.put(&part(2), empty.into_inner().unwrap());
    table.delete(&checkpoint(LONG));
    table.send("second").await;
    assert!(table.take_sent().has_listed(WHOLE_LOG));

    table.later_round().await;
    assert!(!table.has(&part(1)));
    assert!(!table.has(&part(2)));
}

#[s3mq_testkit::test]
async fn a_cleanup_without_a_note_is_reported_as_a_loss() {
    let table = Table::cleaned().await;
    table.delete_versions(LONG..LONG + 2);
    let queue = table.queue().await;
    let opened = queue.consumer().start(StartAt::Version(LONG)).open().await;
    let error = opened.unwrap_err().to_string();
    assert!(error.contains("versions 12000-12001 are gone"), "{error}");
    assert!(table.take_sent().has_listed(WHOLE_LOG));
}

#[s3mq_testkit::test]
async fn what_an_interrupted_cleanup_has_left_is_still_delivered() {
    let table = Table::cleaned().await;
    assert_eq!(table.found_oldest().await, LONG);
    table.fill(LONG - 5..LONG);
    table.hide_once(entry(LONG - 1));
    assert_eq!(table.found_oldest().await, LONG - 5);
}

#[s3mq_testkit::test]
async fn an_unreadable_note_does_not_keep_a_table_from_opening() {
    let table = Table::cleaned().await;
    table.put(NOTE, "{");
    assert_eq!(table.found_latest().await, table.latest());
    table.bucket.lock().outage = Some((503, "SlowDownRead", Of::ReadsOfKey(NOTE)));
    assert_eq!(table.found_latest().await, table.latest());
}

#[s3mq_testkit::test]
async fn falling_back_to_a_listing_does_not_extend_the_stall_timeout() {
    let table = Table::with_versions(100).await;
    let connection = Connection::open(&table.bucket);
    let queue = open(&connection).await;
    connection.freeze(Frozen::Now);
    let began = Instant::now();
    queue.consumer().open().await.unwrap_err();
    assert_eq!(began.elapsed().as_secs(), 120);
}

#[s3mq_testkit::test]
async fn the_hints_of_a_deleted_table_do_not_mislead_the_next() {
    let table = Table::cleaned().await;
    table.delete_versions(0..table.latest() + 1);
    table.send("anew").await;
    table.hide_once(entry(0));
    assert_eq!(table.found_oldest().await, 0);
    assert_eq!(table.found_latest().await, 2);
}

#[s3mq_testkit::test]
async fn a_commit_into_the_cleaned_part_is_not_confirmed() {
    let table = Table::with_versions(LONG).await;
    let connection = Connection::open(&table.bucket);
    let producer = open(&connection).await.producer().open().await.unwrap();
    connection.freeze(Frozen::BeforeACommit);
    producer.send("late").await.unwrap();
    sleep(2 * SECOND).await;

    table.grow_to(2 * LONG).await;
    sleep(15 * SECOND).await;
    table.grow_to(3 * LONG).await;
    let options = RetentionOptions {
        retention: RetentionOptions::MIN_RETENTION,
        ..an_hour()
    };
    table.queue().await.maintain(&options).await.unwrap();
    connection.freeze(Frozen::No);
    let error = producer.flush().await.unwrap_err();
    assert!(error.to_string().contains("cleaned"), "{error}");
    assert!(!table.has(&entry(LONG + 1)));
}

#[s3mq_testkit::test]
async fn a_producer_that_has_outlived_the_retention_closes_without_a_listing() {
    let table = Table::with_versions(LONG).await;
    let producer = table.queue().await.producer().open().await.unwrap();
    for _ in 0..2 {
        producer.send("early").await.unwrap();
        producer.flush().await.unwrap();
    }
    table.later_round().await;
    producer.send("late").await.unwrap();
    producer.flush().await.unwrap();
    assert!(!table.has(&entry(LONG + 1)));
    table.take_sent();
    producer.close().await.unwrap();
    table.take_sent().assert_no_listing();
}

#[s3mq_testkit::test]
async fn rows_before_the_last_checkpoint_take_the_listing_of_one_block() {
    let table = Table::default();
    let field = json!({ "name": "id", "type": "long", "nullable": true, "metadata": {} });
    let schema = json!({ "type": "struct", "fields": [field] }).to_string();
    let queue = table.queue().await;
    let builder = queue.producer().schema(Schema::from_json(&schema).unwrap());
    builder.open().await.unwrap().close().await.unwrap();
    table.grow_to(LONG).await;
    table.grow_to(LONG + 1_200).await;

    let builder = queue.consumer().start(StartAt::Version(LONG + 1_100));
    let mut consumer = builder.open().await.unwrap();
    assert!(
        consumer
            .receive_timeout(5 * SECOND)
            .await
            .unwrap()
            .is_none()
    );
    assert_eq!(
        table.take_sent().listings,
        ["t/_delta_log/0000000000000001"]
    );
}

#[s3mq_testkit::test]
async fn a_round_lists_no_block_while_the_oldest_entries_are_young() {
    let table = Table::with_versions(LONG).await;
    table.round().await;
    table.take_sent().assert_at_most_end_listings();

    // The round after the first cut lists the data files for the first time.
    let table = Table::cleaned().await;
    table.round().await;
    assert_eq!(table.take_sent().listings, [DATA_FILES]);
    table.round().await;
    table.take_sent().assert_at_most_end_listings();
}

#[s3mq_testkit::test]
async fn a_round_lists_only_the_blocks_that_it_cleans() {
    let table = Table::with_versions(LONG).await;
    advance(2 * HOUR).await;
    table.grow_to(5 * LONG).await;
    // The log also has one earlier checkpoint.
    assert_eq!(table.round().await.deleted_log_files, LONG + 1);
    assert_eq!(
        table.take_sent().listings,
        [
            "first of t/_delta_log/",
            "t/_delta_log/0000000000000000",
            "t/_delta_log/0000000000000001"
        ]
    );
}

#[s3mq_testkit::test]
async fn a_late_entry_in_an_earlier_block_is_deleted_with_the_next_cut() {
    let table = Table::cleaned().await;
    table.put(&entry(7), EMPTY_COMMIT);
    assert_eq!(table.found_oldest().await, LONG);
    table.later_round().await;
    assert!(!table.has(&entry(7)));
}

#[s3mq_testkit::test]
async fn expired_files_are_deleted_by_name_and_the_rest_once_a_day() {
    let table = Table::cleaned().await;
    table.round().await;
    let third = table.send("third").await;
    table.put(UNCOMMITTED, "");

    let mut deleted = 0;
    for round in 0..5 {
        deleted += table.later_round().await.deleted_data_files;
        let sent = table.take_sent();
        assert!(!sent.has_listed(DATA_FILES), "{sent:?}");
        assert!(!sent.has_listed(WHOLE_LOG), "{sent:?}");
        if round == 0 {
            assert!(table.has(&third));
        }
    }
    assert_eq!(deleted, 3);
    assert!(!table.has(&third));
    assert!(table.has(UNCOMMITTED));

    // The checkpoint is left with the protocol, the metadata and a `txn` for each producer.
    table.fill(table.latest() + 1..table.latest() + 2);
    table.round().await;
    let hint: Value = serde_json::from_slice(&table.get(LAST_CHECKPOINT)).unwrap();
    assert_eq!(hint["size"], 5);

    advance(14 * HOUR).await;
    assert_eq!(table.later_round().await.deleted_data_files, 1);
    assert!(!table.has(UNCOMMITTED));
}

#[s3mq_testkit::test]
async fn merged_batches_stay_as_long_as_their_entries() {
    let table = Table::cleaned().await;
    let third = table.send("third").await;
    let options = RetentionOptions {
        retention: 10 * HOUR,
        compact: true,
        ..an_hour()
    };
    let queue = table.queue().await;
    assert_eq!(queue.maintain(&options).await.unwrap().compacted_files, 2);
    table.take_sent();

    advance(5 * HOUR).await;
    table.send("fourth").await;
    queue.maintain(&options).await.unwrap();
    assert!(table.has(&third));
    advance(11 * HOUR).await;
    queue.maintain(&options).await.unwrap();
    assert!(!table.has(&third));
    assert!(!table.take_sent().has_listed(DATA_FILES));
}

#[s3mq_testkit::test]
async fn a_restored_file_is_not_deleted_by_its_earlier_removal() {
    let table = Table::cleaned().await;
    let third = table.send("third").await;
    table.later_round().await;
    let add = json!({ "add": {
        "path": third.strip_prefix("t/"),
        "size": table.get(&third).len(),
        "partitionValues": {},
        "modificationTime": i64::MAX / 2,
        "dataChange": true,
    }});
    table.put(&entry(table.latest() + 1), add.to_string());

    let mut deleted = 0;
    for _ in 0..3 {
        deleted += table.later_round().await.deleted_data_files;
    }

    assert!(deleted > 0);
    assert!(table.has(&third));
}

#[s3mq_testkit::test]
async fn the_round_after_that_of_an_earlier_release_lists_the_data_files() {
    let table = Table::cleaned().await;
    table.round().await;
    let note: Value = serde_json::from_slice(&table.get(NOTE)).unwrap();
    let released = json!({ "table": note["table"], "withoutMessages": note["withoutMessages"] });
    table.put(NOTE, released.to_string());
    table.take_sent();
    table.round().await;
    assert_eq!(table.take_sent().listings, [DATA_FILES]);
}
