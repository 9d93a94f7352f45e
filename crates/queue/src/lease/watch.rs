//! Decides when another process's lease has run out.
//!
//! A holder shouldn't lose its lease because the store fails, and reads may work while writes
//! don't. So once a renewal is overdue, the watcher sends a *probe*: a write that changes nothing.
//! After the store has answered the probe, the holder gets a grace period in which to renew. The
//! holder gets another grace period if the store has failed meanwhile.
//!
//! A process that lives for less than a lease duration would never see a lease expire. So the
//! lease's age at the first read counts too, as far as the store's timestamps prove it. A wrong
//! timestamp can end a live holder's lease, but can't give the lease two holders.

use std::time::Duration;

use object_store::{PutMode, UpdateVersion};
use s3mq_clock::boottime_ns;

use super::{LeaseObject, LeaseState, RENEWALS, Record, Version, is_refused};
use crate::error::CoreError;
use crate::storage::{MAX_BACKOFF, counting_attempts};

/// A safety margin that is subtracted from a lease's age. The store's timestamps have whole
/// seconds, and the clocks of its nodes may disagree.
const DATE_TOLERANCE: Duration = Duration::from_secs(10);
/// The grace period in which a live holder can renew after an outage. The holder may be in a retry
/// backoff when the outage ends.
const LAST_CHANCE: Duration = MAX_BACKOFF.saturating_mul(2);

/// Detects the expiry of another process's lease, by timing how long its object stays unchanged.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watch(Option<Seen>);

/// One version of a lease's object, as this process has watched it.
#[derive(Clone, Debug, Default)]
struct Seen {
    e_tag: Option<String>,
    /// When this version was first seen, on the boot-time clock.
    since_ns: u64,
    /// How long the object had been unchanged at `since_ns`, by the store's timestamps.
    age: Duration,
    /// Whether `age` was longer than the lease.
    was_expired: bool,
    /// How long after `since_ns` the lease runs out; `None` until the store has answered a probe.
    lasts: Option<Duration>,
    /// The store's cumulative outage at the time of the last probe.
    unanswered: Duration,
}

impl Seen {
    fn now(e_tag: Option<String>) -> Self {
        Self {
            e_tag,
            since_ns: boottime_ns(),
            ..Self::default()
        }
    }

    /// How long this process has seen the object unchanged.
    fn elapsed(&self) -> Duration {
        Duration::from_nanos(boottime_ns() - self.since_ns)
    }
}

impl<T> Record<T> {
    /// Whether the lease has a holder, and the store's timestamps don't prove that it has run out.
    pub(crate) fn is_held(&self, version: &Version) -> bool {
        self.holder.is_some() && version.age < self.duration() + DATE_TOLERANCE
    }
}

impl Watch {
    /// A watch for a lease that nobody holds now. The next holder that it sees must have just taken
    /// the lease, and so counts as alive at once.
    pub(crate) fn from_free_lease() -> Self {
        Self(Some(Seen::now(None)))
    }

    /// Whether the lease had expired at the first read, by the store's timestamps, and wasn't
    /// renewed since. If the store works, such a lease is renewed or can be taken over within
    /// [`DATE_TOLERANCE`].
    pub(crate) fn seems_expired(&self) -> bool {
        self.0.as_ref().is_some_and(|seen| seen.was_expired)
    }

    /// Returns the time until the lease expires, given its freshly read `record`. Returns `None` if
    /// the lease was renewed since the previous call.
    pub(crate) async fn time_left<T: LeaseState>(
        &mut self,
        object: &LeaseObject<T>,
        record: &Record<T>,
        Version { tag, age }: &Version,
    ) -> Result<Option<Duration>, CoreError> {
        let duration = record.duration();
        let seen = self.0.get_or_insert_with(|| Seen {
            age: *age,
            was_expired: *age >= duration,
            ..Seen::now(tag.e_tag.clone())
        });
        if seen.e_tag != tag.e_tag {
            *seen = Seen::now(tag.e_tag.clone());
            return Ok(None);
        }

        // This much of the lease had certainly passed before the first read.
        let passed = seen.age.saturating_sub(DATE_TOLERANCE);
        let until_overdue = (duration / 2).saturating_sub(passed);
        let rest = duration.saturating_sub(passed);
        if seen.elapsed() >= seen.lasts.unwrap_or(until_overdue) {
            let attempts = probe_writes(object, record).await?;
            let unanswered_before = seen.unanswered;
            seen.unanswered = object.store.availability().unanswered();
            let had_outage = match seen.lasts {
                // Infer an outage if the first probe was answered much later than it was due.
                None => seen.elapsed() > until_overdue + duration / 4,
                Some(_) => seen.unanswered >= unanswered_before + MAX_BACKOFF,
            };
            let grace = if attempts > 1 || had_outage {
                duration.max(LAST_CHANCE)
            } else if seen.lasts.is_some() {
                // The holder has had its grace period, and the store has worked throughout.
                Duration::ZERO
            } else if passed.is_zero() {
                duration / RENEWALS
            } else {
                // Allow for an outage that may have ended just before the first read.
                LAST_CHANCE
            };
            seen.lasts = Some(rest.max(seen.elapsed() + grace));
            tracing::debug!(key = %object.key, ?grace, had_outage, "a lease's renewal is overdue");
        }
        let lasts = seen.lasts.unwrap_or(rest);
        Ok(Some(lasts.saturating_sub(seen.elapsed())))
    }
}

/// Tests whether the store answers writes, with a conditional PUT whose ETag can't match. Returns
/// how many attempts the PUT took.
async fn probe_writes<T: LeaseState>(
    object: &LeaseObject<T>,
    record: &Record<T>,
) -> Result<u32, CoreError> {
    let no_such_version = UpdateVersion {
        e_tag: Some(format!("\"{:032}\"", 0)),
        version: None,
    };
    let (put, attempts) =
        counting_attempts(object.put(record, PutMode::Update(no_such_version))).await;
    if let Err(error) = put
        && !is_refused(&error)
    {
        return Err(object.failed(&error));
    }
    Ok(attempts)
}
