//! Queues that were copied or restored: positions come again, and every object has a new date.

use s3mq_queue::Error;
use s3mq_testkit::bucket::Objects;

use super::*;
use crate::support::{open_consumer, queue_at, remaining_texts};

const NAME: &str = "billing";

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
