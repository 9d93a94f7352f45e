//! Takes a lease that is free, or waits for another process's lease to run out and takes it over.

use std::time::Duration;

use futures::future::BoxFuture;
use object_store::{Error, PutMode, UpdateVersion};
use s3mq_clock::boottime_ns;
use s3mq_seam::random;
use serde_json::Value;
use tokio::time::sleep;
use uuid::Uuid;

use super::cancelled::ReleaseGuard;
use super::watch::Watch;
use super::{LeaseObject, LeaseState, MAX_TRIES, POLL, Record, Version, WriteOutcome, is_refused};
use crate::error::CoreError;

/// How many times a waiting process polls a lease in each lease duration.
const POLLS_PER_LEASE: u32 = 30;

impl<T: LeaseState> LeaseObject<T> {
    /// Takes the lease for `duration`. If another process holds the lease, waits for it to expire,
    /// and fails if that process renews it. `holder` describes this process to others, `watch`
    /// detects the expiry, and `next` derives the new state from the old record.
    pub(crate) async fn take(
        self,
        watch: &mut Watch,
        holder: &str,
        duration: Duration,
        next: impl Fn(Option<&Record<T>>) -> Result<T, CoreError>,
    ) -> Result<Taken<T>, CoreError> {
        let found = self.read().await?;
        self.take_as_found(found, watch, holder, duration, next)
            .await
    }

    /// Like [`Self::take`], for an object that was just read, or whose key is new.
    pub(crate) async fn take_as_found(
        self,
        mut found: Option<(Record<T>, Version)>,
        watch: &mut Watch,
        holder: &str,
        duration: Duration,
        next: impl Fn(Option<&Record<T>>) -> Result<T, CoreError>,
    ) -> Result<Taken<T>, CoreError> {
        let id = random::id();
        let mut guard = ReleaseGuard {
            held: None,
            release: Claim::release,
        };
        let mut last_condition = None;
        let mut refused = 0;
        let mut has_warned = false;
        let mut follows_crash = false;
        let mut sent_ns = 0;
        let (record, version) = loop {
            let (before, mode) = match found {
                None => (None, PutMode::Create),
                // Our earlier PUT has taken the lease, although its response was lost.
                Some((record, version)) if record.id == id => break (record, version.tag),
                Some((record, version)) => {
                    guard.held = None;
                    if let Some(holder) = &record.holder {
                        let Some(left) = watch.time_left(&self, &record, &version).await? else {
                            return Err(CoreError::LeaseHeld {
                                key: self.key,
                                holder: holder.clone(),
                            });
                        };
                        if !left.is_zero() {
                            self.pause_for_holder(&record, left, &mut has_warned).await;
                            found = self.read().await?;
                            continue;
                        }
                        if refused == 0 {
                            tracing::warn!(
                                "taking over the lease {}, which {holder} hasn't renewed",
                                self.key
                            );
                        }
                    }

                    // A store that has refused the current ETag may expect it without quotes.
                    if last_condition.as_ref() == Some(&version.tag) {
                        self.store.switch_to_bare_etags(&self.key).await;
                    }
                    last_condition = Some(version.tag.clone());
                    (Some(record), PutMode::Update(version.tag))
                }
            };

            let record = Record {
                generation: before.as_ref().map_or(0, |before| before.generation) + 1,
                holder: Some(holder.to_owned()),
                id,
                renewal: 0,
                duration_ms: duration.as_millis() as u64,
                state: next(before.as_ref())?,
                report: before
                    .as_ref()
                    .map_or(Value::Null, |before| before.report.clone()),
            };
            follows_crash = before.is_some_and(|before| before.holder.is_some());
            // Arm the guard, so that the lease is released if this call is cancelled. After a
            // takeover, leave it unarmed, because a release would hide the previous holder's crash
            // from the next holder.
            guard.held = if follows_crash {
                None
            } else {
                Some(Claim {
                    object: self.clone(),
                    id,
                })
            };
            sent_ns = boottime_ns();
            match self.put(&record, mode).await {
                Ok(version) => break (record, version),
                Err(error) if is_refused(&error) && refused < MAX_TRIES => {
                    refused += 1;
                    tracing::debug!(key = %self.key, refused, "a PUT to take a lease was refused");
                    found = self.read().await?;
                }
                Err(error) if is_refused(&error) => return Err(CoreError::NoConditions(self.key)),
                Err(error) => return Err(self.failed(&error)),
            }
        };
        Ok(Taken {
            object: self,
            record,
            version,
            sent_ns,
            follows_crash,
            guard,
        })
    }

    /// Pauses before the next read of a lease that runs out after `left`. Warns once when less than
    /// half of the lease is left.
    async fn pause_for_holder(&self, record: &Record<T>, left: Duration, has_warned: &mut bool) {
        if left < record.duration() / 2 && !*has_warned {
            *has_warned = true;
            tracing::warn!(
                "{} doesn't renew the lease {}; it ends in {:.0} s",
                record.holder(),
                self.key,
                left.as_secs_f64()
            );
        }
        let poll_interval = (record.duration() / POLLS_PER_LEASE).min(POLL);
        sleep(left.min(poll_interval)).await;
    }
}

/// A PUT that was sent to take a lease. It may be applied even if it is cancelled.
#[derive(Debug)]
pub(super) struct Claim<T> {
    object: LeaseObject<T>,
    /// The id in the record that the PUT writes.
    id: Uuid,
}

impl<T: LeaseState> Claim<T> {
    /// Releases the lease if this claim's PUT succeeded in acquiring it.
    fn release(self) -> BoxFuture<'static, ()> {
        let Self { object, id } = self;
        Box::pin(async move {
            if let Ok(Some((record, version))) = object.read().await
                && record.id == id
            {
                let released = Record {
                    holder: None,
                    ..record
                };
                let _ = object.write(&released, version.tag).await;
            }
        })
    }
}

/// A lease that was just taken, and isn't renewed yet.
#[derive(Debug)]
pub(crate) struct Taken<T> {
    pub(super) object: LeaseObject<T>,
    pub(super) record: Record<T>,
    pub(super) version: UpdateVersion,
    /// When the PUT that took the lease was sent, on the boot-time clock.
    pub(super) sent_ns: u64,
    /// Whether the previous holder crashed.
    pub follows_crash: bool,
    pub(super) guard: ReleaseGuard<Claim<T>>,
}

impl<T: LeaseState> Taken<T> {
    pub(crate) fn state(&self) -> &T {
        &self.record.state
    }

    pub(crate) fn generation(&self) -> u64 {
        self.record.generation
    }

    /// Checks that the store enforces conditional PUTs. This renews the lease once, and expects the
    /// store to answer 412 to a further PUT with the outdated ETag.
    pub(crate) async fn with_conditions(mut self) -> Result<Self, CoreError> {
        let Self {
            object,
            record,
            version,
            ..
        } = &mut self;
        let before = version.clone();
        let renewed = Record {
            renewal: record.renewal + 1,
            ..record.clone()
        };
        *version = match object.write(&renewed, before.clone()).await? {
            WriteOutcome::Written(version) => version,
            WriteOutcome::Superseded(current) => {
                return Err(CoreError::Superseded {
                    key: object.key.clone(),
                    generation: record.generation,
                    holder: current.holder(),
                });
            }
        };
        *record = renewed;
        match object.put(record, PutMode::Update(before)).await {
            Err(Error::Precondition { .. }) => Ok(self),
            // Any other error, such as a 409, says nothing about the ETag.
            Err(error) => Err(object.failed(&error)),
            Ok(_) => Err(CoreError::NoConditions(object.key.clone())),
        }
    }
}
