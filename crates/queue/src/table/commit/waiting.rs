//! How a writer that loses version after version asks a busy producer for a pause. The log shows
//! nothing of such a writer.
//!
//! The request is a hint, so errors are ignored. Its key has the form of a preflight's object,
//! which all releases know as temporary. If its writer is killed, it stays and does no harm, since
//! only a recent request counts.

use std::time::Duration;

use object_store::ObjectStoreExt;
use object_store::path::Path;
use s3mq_clock::BootInstant;
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::log::lake::Lake;
use crate::storage::PREFLIGHT;

/// How often a waiting writer asks, and a busy producer looks.
const INTERVAL: Duration = Duration::from_secs(4);
const WARN_AFTER: Duration = Duration::from_secs(20);
/// A writer may lose this many versions by chance, or while the store has an outage.
const BAD_LUCK: u32 = 3;

fn key(lake: &Lake) -> Path {
    lake.prefix()
        .child(PREFLIGHT)
        .join(&Uuid::nil().to_string())
}

/// The side of the writer that waits, for one commit.
#[derive(Default)]
pub(super) struct Asking {
    asked: Option<BootInstant>,
    has_warned: bool,
}

impl Asking {
    /// Asks for a pause if a commit that began at `start` has waited for long.
    pub(super) async fn lost(&mut self, lake: &Lake, start: BootInstant, versions: u32) {
        if versions <= BAD_LUCK || self.asked.unwrap_or(start).elapsed() < INTERVAL {
            return;
        }
        if self.asked.is_some()
            && start.elapsed() > WARN_AFTER
            && !std::mem::replace(&mut self.has_warned, true)
        {
            let (place, seconds) = (lake.describe(), start.elapsed().as_secs());
            tracing::warn!(
                "a commit to {place} has lost to other writers for {seconds} s; give them a longer commit interval"
            );
        }
        let _ = lake
            .store()
            .objects()
            .put(&key(lake), s3mq_seam::random::id().to_string().into())
            .await;
        self.asked = Some(BootInstant::now());
    }

    pub(super) async fn committed(self, lake: &Lake) {
        if self.asked.is_some() {
            let _ = tokio::time::timeout(INTERVAL, lake.store().objects().delete(&key(lake))).await;
        }
    }
}

/// The side of the busy producer.
#[derive(Debug, Default)]
pub(super) struct Listening {
    looked: Option<BootInstant>,
    look: JoinSet<Option<String>>,
    /// The ETag of the last request.
    seen: Option<String>,
}

impl Listening {
    /// Whether a writer has asked for a pause. It never waits for the store.
    pub(super) fn is_asked(&mut self, lake: &Lake) -> bool {
        if self.looked.get_or_insert_with(BootInstant::now).elapsed() >= INTERVAL
            && self.look.is_empty()
        {
            self.looked = Some(BootInstant::now());
            let (store, key) = (lake.store().clone(), key(lake));
            self.look.spawn(async move {
                let request = store.objects().get(&key).await.ok()?.meta;
                let is_recent = store.age_of(&request) < Some(WARN_AFTER);
                request.e_tag.filter(|_| is_recent)
            });
        }
        let Some(Ok(Some(tag))) = self.look.try_join_next() else {
            return false;
        };
        self.seen.replace(tag.clone()) != Some(tag)
    }
}
