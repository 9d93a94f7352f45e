//! A backup that is taken key by key while the queue runs, and later restored and used.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use s3mq_queue::{Queue, StartAt};
use s3mq_testkit::bucket::{Bucket, Connection, Objects};
use tokio::time::sleep;

use super::worker::NAME;
use super::{POLL_INTERVAL, World, open_queue};
use crate::history::{Backup, History, SECOND};
use crate::record::NEVER;

/// The commits after the restore. They usually take the log beyond a cursor that was copied late.
const NEW_COMMITS: usize = 20;
/// Further keys of a directory are copied without a pause, which keeps the history short.
const SLOW_KEYS: usize = 20;

type Outcome = Result<(), Box<dyn std::error::Error>>;

pub(super) struct QueueCopy {
    plan: Backup,
    objects: Objects,
}

pub(super) async fn take(world: &World, plan: Backup) {
    let began = world.record().note("a backup begins");
    let mut directories = ["t/_delta_log/", "t/_s3mq/"];
    if plan.follows_the_manual {
        directories.reverse();
    }

    let mut objects = Objects::new();
    for directory in directories {
        let mut keys: Vec<String> = world.bucket.lock().objects.keys().cloned().collect();
        keys.retain(|key| key.starts_with(directory));
        for (index, key) in keys.into_iter().enumerate() {
            if index < SLOW_KEYS {
                sleep(plan.pause).await;
            }
            if let Some(object) = world.bucket.lock().objects.get(&key) {
                objects.insert(key, object.clone());
            }
        }
    }
    let mut data_files = world.bucket.lock().objects.clone();
    data_files.retain(|key, _| !key.starts_with("t/_"));
    objects.extend(data_files);

    // The manual forbids a cleanup during a backup.
    if !world.record().has_cleanup_in(&(began..NEVER)) {
        world.record().note("a backup ends");
        world.backups.borrow_mut().push(QueueCopy { plan, objects });
    }
}

impl QueueCopy {
    /// Restores the copy to another bucket, and sends messages. The subscription must get them all,
    /// or ask for a seek.
    pub(super) async fn restore_and_use(self, history: &History) -> Outcome {
        let bucket: Arc<Mutex<Bucket>> = Arc::default();
        for (key, object) in self.objects {
            bucket.lock().put(&key, object.body);
        }
        let queue = open_queue(&Connection::open(&bucket)).await;

        let producer = queue.producer().open().await?;
        for number in 0..NEW_COMMITS {
            producer.send(format!("new {number}")).await?;
            producer.flush().await?;
        }
        producer.close().await?;

        let may_need_a_seek = !self.plan.follows_the_manual || history.has_foreign_cleanup();
        match receive_new_messages(&queue, history).await {
            Err(error) if may_need_a_seek && error.to_string().contains("seek") => {
                queue.seek(NAME, StartAt::Earliest).await?;
                receive_new_messages(&queue, history).await
            }
            outcome => outcome,
        }
    }
}

async fn receive_new_messages(queue: &Queue, history: &History) -> Outcome {
    let builder = queue
        .subscription(NAME)
        .subscription_type(history.subscription_type)
        .ignore_removes(true)
        .poll_interval(POLL_INTERVAL);
    let mut subscription = builder.open().await?;
    let mut received = BTreeSet::new();
    while received.len() < NEW_COMMITS {
        match subscription.receive_timeout(30 * SECOND).await {
            Ok(Some(message)) => {
                if message.data().starts_with(b"new") {
                    received.insert(message.data().to_vec());
                }
                message.ack();
            }
            Ok(None) => return Err(format!("only {} new messages arrive", received.len()).into()),
            Err(error) if error.loss().is_some() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(subscription.close().await?)
}
