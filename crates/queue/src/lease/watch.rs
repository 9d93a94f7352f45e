//! Decides when another process's lease has run out. Trouble of the store isn't the holder's failure, and reads may work
//! while writes don't. So once a renewal is overdue, the watcher sends a write of its own that changes nothing. The holder
//! has time to renew after the store has answered that, and again if there is more trouble meanwhile.

use std::time::Duration;

use object_store::{PutMode, UpdateVersion};
use s3mq_clock::boottime_ns;

use super::{LeaseObject, LeaseState, RENEWALS, Record, is_refused};
use crate::error::CoreError;
use crate::storage::{MAX_BACKOFF, counting_attempts};

/// What one process has seen of a lease's object, on its own clock.
#[derive(Debug, Default)]
pub(crate) struct Watch(Option<Seen>);

#[derive(Debug)]
struct Seen {
    e_tag: Option<String>,
    since_ns: u64,
    /// How long after that the lease runs out; `None` until the store has answered the write.
    lasts: Option<Duration>,
    /// The outages of the store up to then.
    unanswered: Duration,
}

impl Seen {
    fn now(e_tag: Option<String>) -> Self {
        Self { e_tag, since_ns: boottime_ns(), lasts: None, unanswered: Duration::ZERO }
    }
}

impl Watch {
    /// For a lease that nobody holds now. Whoever is found to hold it next is alive, and isn't waited for.
    pub(crate) fn from_free_lease() -> Self {
        Self(Some(Seen::now(None)))
    }

    /// How long the holder of `record`, which was just read, still has to renew it; `None` if it has just done so.
    pub(crate) async fn time_left<T: LeaseState>(
        &mut self,
        object: &LeaseObject<T>,
        record: &Record<T>,
        version: &UpdateVersion,
    ) -> Result<Option<Duration>, CoreError> {
        let new = || Seen::now(version.e_tag.clone());
        let seen = self.0.get_or_insert_with(new);
        if seen.e_tag != version.e_tag {
            *seen = new();
            return Ok(None);
        }
        let (duration, since_ns) = (record.duration(), seen.since_ns);
        let unchanged = || Duration::from_nanos(boottime_ns() - since_ns);
        if unchanged() >= seen.lasts.unwrap_or(duration / 2) {
            let no_such_version = UpdateVersion { e_tag: Some(format!("\"{:032}\"", 0)), version: None };
            let (put, attempts) =
                counting_attempts(object.put(record, PutMode::Update(no_such_version))).await;
            if let Some(error) = put.err().filter(|error| !is_refused(error)) {
                return Err(object.failed(&error));
            }
            let before = std::mem::replace(&mut seen.unanswered, object.store.availability().unanswered());
            let was_away = match seen.lasts {
                None => unchanged() > duration * 3 / 4,
                Some(_) => seen.unanswered >= before + MAX_BACKOFF,
            };
            let grace = match seen.lasts {
                // The holder may be in a pause between two attempts.
                _ if attempts > 1 || was_away => duration.max(2 * MAX_BACKOFF),
                None => duration / RENEWALS,
                Some(_) => Duration::ZERO,
            };
            seen.lasts = Some(duration.max(unchanged() + grace));
        }
        Ok(Some(seen.lasts.unwrap_or(duration).saturating_sub(unchanged())))
    }
}
