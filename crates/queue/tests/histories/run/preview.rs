//! Holds a preview against the round that follows it. Both run on a copy of the bucket, where no
//! other process disturbs them.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use s3mq_queue::admin::RetentionOptions;
use s3mq_testkit::bucket::{Bucket, Connection, Objects};

use super::store::{actions, version_of};
use super::{World, open_queue};

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// The bucket as a round of the history has found it.
pub(super) struct RoundStart {
    objects: Objects,
    options: RetentionOptions,
    at_ms: i64,
}

/// The effects that a preview promises.
#[derive(Debug, PartialEq)]
struct Effects {
    expired_files: u64,
    cleaned_messages: u64,
}

impl RoundStart {
    pub(super) fn now(world: &World, options: &RetentionOptions) -> Self {
        let mut objects = world.bucket.lock().objects.clone();
        objects.remove("t/_s3mq/maintainer.json");
        Self {
            objects,
            options: options.clone(),
            at_ms: s3mq_clock::wall_us() / 1_000,
        }
    }

    /// `has_lost_file` excuses the preview from knowing how many files can be merged.
    pub(super) async fn check_preview(self, has_lost_file: bool) -> Outcome {
        let mut options = self.options.clone();
        let bucket: Arc<Mutex<Bucket>> = Arc::default();
        bucket.lock().objects = self.objects.clone();
        let queue = open_queue(&Connection::open(&bucket)).await;
        options.retention = self.retention_for_now();

        let preview = queue.round_effects(&options).await?;
        let requests = bucket.lock().requests.concat();
        if requests.contains(": PUT ") || requests.contains(": POST ") {
            return Err("it writes".into());
        }
        let round = queue.maintain(&options).await?;

        let promised = Effects {
            expired_files: preview.preview.expired.files,
            cleaned_messages: preview.cleaned_messages,
        };
        let done = Effects {
            expired_files: round.expired_files,
            cleaned_messages: self.messages_cleaned_from(&bucket.lock().objects),
        };
        if promised != done {
            return Err(format!("it promises {promised:?}, and the round has {done:?}").into());
        }
        if !has_lost_file && preview.compacted_files != round.compacted_files {
            let promised = preview.compacted_files;
            let merged = round.compacted_files;
            return Err(format!("it promises to merge {promised} files, not {merged}").into());
        }
        Ok(())
    }

    /// A retention whose cutoff is that of the original round, or the next quiet moment. No object
    /// then passes the cutoff between the preview and the round.
    fn retention_for_now(&self) -> Duration {
        const QUIET_MS: i64 = 1_500;
        let mut cutoff_ms = self.at_ms - self.options.retention.as_millis() as i64;
        let mut times_ms: Vec<_> = self
            .objects
            .iter()
            .filter(|(key, _)| !key.contains("_s3mq"))
            .map(|(_, object)| object.written_ms)
            .collect();
        times_ms.sort_unstable();
        for written_ms in times_ms {
            if (written_ms - cutoff_ms).abs() < QUIET_MS {
                cutoff_ms = written_ms + QUIET_MS;
            }
        }
        Duration::from_millis((s3mq_clock::wall_us() / 1_000).abs_diff(cutoff_ms))
    }

    fn messages_cleaned_from(&self, after: &Objects) -> u64 {
        let mut messages = 0;
        for (key, entry) in &self.objects {
            if version_of("t", key).is_none() || after.contains_key(key) {
                continue;
            }
            for add in actions(&entry.body, "add") {
                // Only the file itself shows which of another client's rows are messages.
                let file = format!("t/{}", add["path"].as_str().unwrap());
                let can_be_counted = add.get("tags").is_some() || self.objects.contains_key(&file);
                if add["dataChange"] == true && can_be_counted {
                    let stats: serde_json::Value =
                        serde_json::from_str(add["stats"].as_str().unwrap()).unwrap();
                    messages += stats["numRecords"].as_u64().unwrap();
                }
            }
        }
        messages
    }
}
