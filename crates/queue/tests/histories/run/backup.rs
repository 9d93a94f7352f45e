//! A backup that is taken key by key while the queue runs, and later restored and used.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use s3mq_queue::{Queue, StartAt};
use s3mq_testkit::bucket::{Bucket, Connection, Objects};
use tokio::time::sleep;

use super::store::{messages_in, version_of};
use super::worker::NAME;
use super::{POLL_INTERVAL, World, open_queue};
use crate::history::{Backup, History, SECOND};
use crate::record::{Id, Moment, NEVER};

/// The commits after the restore. They usually take the log beyond a cursor that was copied late.
const NEW_COMMITS: usize = 20;
/// Further keys of a directory are copied without a pause, which keeps the history short.
const SLOW_KEYS: usize = 20;

/// The process in the names of the messages that are sent after the restore.
const NEW_PROCESS: usize = 1_000;
const DEAD_LETTERS: &str = "t-dead-letter/";

type Outcome = Result<(), Box<dyn std::error::Error>>;

pub(super) struct QueueCopy {
    plan: Backup,
    objects: Objects,
    ended: Moment,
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
    data_files.retain(|key, _| key.starts_with("t/") && !key.starts_with("t/_"));
    objects.extend(data_files);

    // The manual forbids a cleanup during a backup.
    if !world.record().has_cleanup_in(&(began..NEVER)) {
        let ended = world.record().note("a backup ends");
        world.backups.borrow_mut().push(QueueCopy {
            plan,
            objects,
            ended,
        });
    }
}

impl QueueCopy {
    /// Restores the copy beside the dead letters, which survive, and sends messages. The
    /// subscription must get its backlog and the new messages, if need be after the advised seek.
    /// It buries the new messages, and each must become a dead letter.
    pub(super) async fn restore_and_use(self, world: &World) -> Outcome {
        let history = &world.history;
        let backlog = self.backlog(world);
        let first_new_version = self.versions().max().unwrap() + 1;
        let mut objects = world.bucket.lock().objects.clone();
        objects.retain(|key, _| key.starts_with(DEAD_LETTERS));
        objects.extend(self.objects);
        let bucket: Arc<Mutex<Bucket>> = Arc::default();
        for (key, object) in objects {
            bucket.lock().put(&key, object.body);
        }
        let queue = open_queue(&Connection::open(&bucket)).await;

        let producer = queue.producer().open().await?;
        for number in 0..NEW_COMMITS {
            let id = Id {
                process: NEW_PROCESS,
                number,
            };
            producer.send(format!("{id:?}")).await?;
            producer.flush().await?;
        }
        producer.close().await?;

        let may_need_a_seek = !self.plan.follows_the_manual || history.has_foreign_cleanup();
        match receive(&queue, history, backlog.clone()).await {
            Err(error) if may_need_a_seek && error.to_string().contains("seek") => {
                let advised = advised_start(&error.to_string(), first_new_version);
                queue.seek(NAME, advised).await?;
                receive(&queue, history, backlog).await?;
            }
            outcome => outcome?,
        }
        check_dead_letters(&bucket.lock().objects)
    }

    fn versions(&self) -> impl Iterator<Item = u64> {
        self.objects.keys().filter_map(|key| version_of("t", key))
    }

    /// The messages in the copied log that no worker had got when the backup ended. Those that left
    /// the table or the log at any time are left out, since a snapshot may lack them.
    fn backlog(&self, world: &World) -> BTreeSet<Id> {
        let versions: BTreeSet<_> = self.versions().collect();
        let record = world.record();
        let mut backlog = BTreeSet::new();
        for (id, message) in &record.messages {
            let is_copied = message
                .commits
                .iter()
                .any(|commit| versions.contains(&commit.version));
            let is_delivered_later = message
                .deliveries
                .first()
                .is_some_and(|&index| record.deliveries[index].at > self.ended);
            let has_stayed = message.absences.is_empty()
                && message.cleaned_at.is_none()
                && !message.is_in_lost_file;
            if is_copied && is_delivered_later && has_stayed {
                backlog.insert(*id);
            }
        }
        backlog
    }
}

/// The latest start that an error allows.
fn advised_start(error: &str, first_new_version: u64) -> StartAt {
    if let Some((_, rest)) = error.split_once("or to version ") {
        let named: u64 = rest.split(' ').next().unwrap().parse().unwrap();
        return StartAt::Version(named.min(first_new_version));
    }
    error.rsplit('`').nth(1).unwrap().parse().unwrap()
}

/// Receives until the new messages and those that are still `missing` have come.
async fn receive(queue: &Queue, history: &History, mut missing: BTreeSet<Id>) -> Outcome {
    let builder = queue
        .subscription(NAME)
        .subscription_type(history.subscription_type)
        .ignore_removes(true)
        .poll_interval(POLL_INTERVAL);
    let mut subscription = builder.open().await?;
    missing.extend((0..NEW_COMMITS).map(|number| Id {
        process: NEW_PROCESS,
        number,
    }));
    while !missing.is_empty() {
        match subscription.receive_timeout(30 * SECOND).await {
            Ok(Some(message)) => {
                let id = Id::of(message.data());
                missing.remove(&id);
                if id.process == NEW_PROCESS {
                    message.bury("new");
                } else {
                    message.ack();
                }
            }
            Ok(None) => return Err(format!("{missing:?} never arrive").into()),
            Err(error) if error.loss().is_some() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(subscription.close().await?)
}

fn check_dead_letters(objects: &Objects) -> Outcome {
    let mut letters = BTreeSet::new();
    for (key, object) in objects {
        if key.starts_with(&format!("{DEAD_LETTERS}part-")) {
            letters.extend(messages_in(&object.body));
        }
    }
    letters.retain(|id| id.process == NEW_PROCESS);
    if letters.len() < NEW_COMMITS {
        return Err(format!("only {letters:?} become dead letters").into());
    }
    Ok(())
}
