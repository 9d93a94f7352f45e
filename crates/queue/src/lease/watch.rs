//! Decides when another process's lease has run out.
//!
//! A holder shouldn't lose its lease because the store fails, and reads may work while writes
//! don't. So once a renewal is overdue, the watcher sends a *probe*: a write that changes nothing.
//! After the store has answered the probe, the holder gets a grace period in which to renew. The
//! holder gets another grace period if the store has failed meanwhile.
//!
//! A process that lives for less than a lease would never see a lease run out. So the time before
//! its first look counts too, as far as the store's dates show it beyond doubt. A wrong date can
//! end a living holder's lease, but can't give the lease two holders.

use std::time::Duration;

use object_store::{PutMode, UpdateVersion};
use s3mq_clock::boottime_ns;

use super::{LeaseObject, LeaseState, RENEWALS, Record, Version, is_refused};
use crate::error::CoreError;
use crate::storage::{MAX_BACKOFF, counting_attempts};

/// How much of a lease's age is disregarded: dates have whole seconds, and the clocks of the
/// store's nodes may disagree.
const DATE_TOLERANCE: Duration = Duration::from_secs(10);
/// The time that a living holder needs to renew after an outage, since it may be in a pause between
/// two attempts.
const LAST_CHANCE: Duration = MAX_BACKOFF.saturating_mul(2);

/// What one process has seen of a lease's object, on its own clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watch(Option<Seen>);

/// One version of a lease's object, as this process has watched it.
#[derive(Clone, Debug, Default)]
struct Seen {
    e_tag: Option<String>,
    /// When this version was first seen, on the boot-time clock.
    since_ns: u64,
    /// How long the object had been unchanged at `since_ns`, by the store's dates.
    age: Duration,
    /// Whether `age` was longer than the lease.
    was_expired: bool,
    /// How long after `since_ns` the lease runs out; `None` until the store has answered a probe.
    lasts: Option<Duration>,
    /// The total length of the store's outages when it answered the last probe.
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

impl Watch {
    /// A watch for a lease that nobody holds now. Whoever is found to hold it next is alive, and
    /// isn't waited for.
    pub(crate) fn from_free_lease() -> Self {
        Self(Some(Seen::now(None)))
    }

    /// Whether the lease had run out at the first look, by the store's dates, and wasn't renewed
    /// since. If the store works, it is then renewed or can be taken over within
    /// [`DATE_TOLERANCE`].
    pub(crate) fn seems_expired(&self) -> bool {
        self.0.as_ref().is_some_and(|seen| seen.was_expired)
    }

    /// How long the holder of `record`, which was just read, still has to renew it; `None` if it
    /// has just done so.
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

        // This much of the lease had certainly passed before the first look.
        let passed = seen.age.saturating_sub(DATE_TOLERANCE);
        let until_overdue = (duration / 2).saturating_sub(passed);
        let rest = duration.saturating_sub(passed);
        if seen.elapsed() >= seen.lasts.unwrap_or(until_overdue) {
            let attempts = probe_writes(object, record).await?;
            let unanswered_before = seen.unanswered;
            seen.unanswered = object.store.availability().unanswered();
            let had_outage = match seen.lasts {
                // The first probe was answered much later than it was due.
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
                // An outage may have ended just before the first look.
                LAST_CHANCE
            };
            seen.lasts = Some(rest.max(seen.elapsed() + grace));
            tracing::debug!(key = %object.key, ?grace, had_outage, "a lease's renewal is overdue");
        }
        let lasts = seen.lasts.unwrap_or(rest);
        Ok(Some(lasts.saturating_sub(seen.elapsed())))
    }
}

/// Finds out whether the store answers writes, with a PUT that it has to refuse. Returns how many
/// attempts the PUT took.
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
