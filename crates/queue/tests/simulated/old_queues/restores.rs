//! Queues that were copied or restored: positions come again, and every object has a new date.

use s3mq_queue::Error;
use s3mq_testkit::bucket::Objects;

use super::*;
use crate::support::{open_consumer, queue_at, remaining_texts, utf8};

const NAME: &str = "billing";
const TYPES: [SubscriptionType; 3] = [
    SubscriptionType::Exclusive,
    SubscriptionType::Shared,
    SubscriptionType::KeyShared,
];

impl Table {
    fn back_up(&self) -> Objects {
        self.bucket.lock().objects.clone()
    }

    /// Sets the objects below `prefix` back to a backup.
    fn restore(&self, backup: &Objects, prefix: &str) {
        self.bucket
            .lock()
            .objects
            .retain(|key, _| !key.starts_with(prefix));
        for (key, object) in backup {
            if key.starts_with(prefix) {
                self.put(key, object.body.clone());
            }
        }
    }

    /// Receives all messages of the subscription, acknowledges only `acknowledged`, and returns all.
    async fn receive(
        &self,
        kind: SubscriptionType,
        acknowledged: &[&str],
    ) -> Result<Vec<String>, Error> {
        let builder = self
            .queue()
            .await
            .subscription(NAME)
            .subscription_type(kind);
        let mut subscription = builder.open().await?;
        let mut texts = Vec::new();
        let mut held = Vec::new();
        while let Some(message) = subscription.receive_timeout(10 * SECOND).await? {
            let text = utf8(message.data());
            if acknowledged.contains(&text.as_str()) {
                message.ack();
            } else {
                held.push(message);
            }
            texts.push(text);
        }
        subscription.close().await?;
        Ok(texts)
    }

    /// A queue of `a`, `b` and `new`, whose cursor has also read `undone`.
    async fn with_late_cursor(kind: SubscriptionType, acknowledged: &[&str]) -> Self {
        let table = Self::default();
        table.send("a").await;
        table.send("b").await;
        let backup = table.back_up();
        table.send("undone").await;
        table.receive(kind, acknowledged).await.unwrap();
        table.restore(&backup, WHOLE_LOG);
        table.send("new").await;
        table
    }

    /// Commits a file that always has the same name.
    fn append_as_other_client(&self, text: &str) {
        let file = crate::common::foreign::plain(&[text.to_owned()]);
        let add = json!({ "add": {
            "path": "other.parquet",
            "size": file.len(),
            "partitionValues": {},
            "modificationTime": s3mq_clock::wall_us() / 1_000,
            "dataChange": true,
        }});
        self.put("t/other.parquet", file);
        self.put(&entry(self.latest() + 1), format!("{add}\n"));
    }

    /// Buries all messages of the subscription.
    async fn bury_all(&self) -> Result<(), Error> {
        let mut subscription = self.queue().await.subscription(NAME).open().await?;
        while let Some(message) = subscription.receive_timeout(10 * SECOND).await? {
            message.bury("invalid");
        }
        subscription.close().await
    }

    async fn dead_letters(&self) -> Vec<String> {
        let letters = queue_at(self.queue().await.store(), "t-dead-letter");
        remaining_texts(&mut open_consumer(&letters).await).await
    }

    /// Rewrites the dead letters' transactions as releases up to 0.1.8 wrote them.
    fn forget_fingerprints(&self) {
        for (key, object) in self.back_up() {
            if !key.starts_with("t-dead-letter/_delta_log/") {
                continue;
            }
            let mut entry = String::new();
            for line in str::from_utf8(&object.body).unwrap().lines() {
                let mut action: Value = serde_json::from_str(line).unwrap();
                if let Some(txn) = action.get_mut("txn") {
                    txn["version"] = 1.into();
                }
                entry += &format!("{action}\n");
            }
            self.put(&key, entry);
        }
    }
}

#[s3mq_testkit::test]
async fn a_position_that_comes_again_gets_a_dead_letter_only_for_a_new_message() {
    for is_of_earlier_release in [false, true] {
        let table = Table::default();
        table.send("backed up").await;
        let backup = table.back_up();
        table.send("undone").await;
        table.bury_all().await.unwrap();
        if is_of_earlier_release {
            table.forget_fingerprints();
        }

        table.restore(&backup, "t/");
        table.send("new").await;
        table.bury_all().await.unwrap();

        assert_eq!(table.dead_letters().await, ["backed up", "undone", "new"]);
    }
}

#[s3mq_testkit::test]
async fn a_file_name_that_comes_again_gets_a_dead_letter_for_its_new_message() {
    let table = Table::default();
    table.send("backed up").await;
    let backup = table.back_up();
    table.append_as_other_client("old");
    table.bury_all().await.unwrap();

    table.restore(&backup, "t/");
    table.append_as_other_client("new");
    table.bury_all().await.unwrap();

    assert_eq!(table.dead_letters().await, ["backed up", "old", "new"]);
}

#[s3mq_testkit::test]
async fn a_cursor_that_has_only_read_undone_commits_goes_on_with_its_backlog() {
    for kind in TYPES {
        for (acknowledged, backlog) in [("a", ["b", "new"]), ("b", ["a", "new"])] {
            let table = Table::with_late_cursor(kind, &[acknowledged]).await;

            let stats = table
                .queue()
                .await
                .monitor(NAME)
                .unwrap()
                .stats()
                .await
                .unwrap();
            let received = table.receive(kind, &backlog).await.unwrap();

            assert_eq!(stats.backlog, 2, "{kind}");
            assert_eq!(received, backlog, "{kind}");
        }
    }
}

#[s3mq_testkit::test]
async fn the_advice_for_a_refused_cursor_skips_nothing() {
    const FIRST_AFTER_RESTORE: u64 = 5;
    for kind in TYPES {
        let table = Table::with_late_cursor(kind, &["a", "undone"]).await;
        let error = table.receive(kind, &[]).await.unwrap_err().to_string();
        let (_, advice) = error.split_once("or to version ").expect(&error);
        let named: u64 = advice.split(' ').next().unwrap().parse().unwrap();

        for start in [
            StartAt::Version(named.min(FIRST_AFTER_RESTORE)),
            StartAt::Earliest,
        ] {
            table.queue().await.seek(NAME, start).await.unwrap();
            let received = table.receive(kind, &["a", "b", "new"]).await.unwrap();

            assert!(
                received.join(" ").ends_with("b new"),
                "{kind}: {received:?}"
            );
        }
    }
}

#[s3mq_testkit::test]
async fn a_cursor_in_an_undone_snapshot_is_sent_to_a_new_snapshot() {
    let table = Table::default();
    table.send("a").await;
    let backup = table.back_up();
    table.send("undone").await;
    let builder = table
        .queue()
        .await
        .subscription(NAME)
        .start(StartAt::Snapshot);
    builder.open().await.unwrap().close().await.unwrap();
    table.restore(&backup, WHOLE_LOG);

    let error = table.receive(TYPES[0], &[]).await.unwrap_err().to_string();
    let advised: StartAt = error.rsplit('`').nth(1).unwrap().parse().unwrap();
    table.queue().await.seek(NAME, advised).await.unwrap();

    assert_eq!(advised, StartAt::Snapshot);
    assert_eq!(table.receive(TYPES[0], &["a"]).await.unwrap(), ["a"]);
}

#[s3mq_testkit::test]
async fn data_files_that_were_restored_long_before_their_log_stay_with_it() {
    let table = Table::default();
    table.send("a").await;
    table.send("b").await;
    let options = RetentionOptions {
        retention: 100 * HOUR,
        compact: true,
        ..an_hour()
    };
    table.queue().await.maintain(&options).await.unwrap();
    let before = table.queue().await.summarize().await.unwrap();
    advance(3 * HOUR).await;
    table.restore(&table.back_up(), WHOLE_LOG);

    let round = table.queue().await.maintain(&options).await.unwrap();

    assert_eq!(round.deleted_data_files, 0);
    let after = table.queue().await.summarize().await.unwrap();
    let second = |ms: Option<i64>| ms.unwrap() / 1_000;
    assert_eq!(
        second(after.oldest.written_ms),
        second(before.oldest.written_ms)
    );
}

#[s3mq_testkit::test]
async fn compaction_of_a_copy_keeps_the_order_and_the_retention_beside_another_client() {
    let table = Table::default();
    table.send("placed").await;
    table.send("paid").await;
    advance(10 * SECOND).await;
    table.append_as_other_client("cancelled");
    advance(HOUR + 60 * SECOND).await;
    table.restore(&table.back_up(), "t/");
    let options = RetentionOptions {
        compact: true,
        ..an_hour()
    };

    let queue = table.queue().await;
    let first = queue.maintain(&options).await.unwrap();
    let second = queue.maintain(&options).await.unwrap();

    assert_eq!(first.compacted_files, 2);
    assert_eq!(second.expired_files, 0);
    let mut snapshot = queue
        .consumer()
        .start(StartAt::Snapshot)
        .open()
        .await
        .unwrap();
    assert_eq!(
        remaining_texts(&mut snapshot).await,
        ["placed", "paid", "cancelled"]
    );
}

fn hinted_version(table: &Table) -> Value {
    let hint: Value = serde_json::from_slice(&table.get(LAST_CHECKPOINT)).unwrap();
    hint["version"].clone()
}

#[s3mq_testkit::test]
async fn a_round_replaces_a_hint_that_names_no_checkpoint() {
    let table = Table::default();
    table.send("a").await;

    for case in ["the round writes a checkpoint", "the checkpoint exists"] {
        table.point_at(99);
        table.round().await;

        assert_eq!(hinted_version(&table), 2, "{case}");
    }
}

#[s3mq_testkit::test]
async fn an_older_checkpoint_never_moves_a_valid_hint_back() {
    let table = Table::default();
    table.send("a").await;
    table.round().await;
    let queue = table.queue().await;

    for case in ["the checkpoint is new", "the checkpoint exists"] {
        crate::support::checkpoint(&queue, 1).await;

        assert_eq!(hinted_version(&table), 2, "{case}");
    }
}
