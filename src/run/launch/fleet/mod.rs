//! Runs one bench on many hosts. A [`Leader`] is a launcher whose roles run on workers. The leader
//! and the workers communicate only through the bucket.
//!
//! The leader [`claim`]s a [`run`] by creating its [`manifest`], and workers [`join`] the run. Each
//! worker then has a [`link`] to the leader, which carries the [`protocol`]. Before and after a
//! rate, the hosts compare their [`clocks`]. The leader stores the [`results`] with the run.

mod bucket;
mod claim;
mod clock_comparison;
mod clocks;
mod join;
mod leader;
mod link;
mod manifest;
mod member;
mod protocol;
mod results;
mod run;
#[cfg(test)]
mod simulation;
mod worker;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub(crate) use join::Registration;
pub(crate) use leader::Leader;
pub(crate) use results::{download, results_directory};
pub(crate) use run::{CleanScope, RunPrefix, clean, is_run};
pub(crate) use worker::work;

/// The mean pause between two reads of an object that another host writes.
const POLL: Duration = Duration::from_millis(500);

/// The mean pause between two writes of a host that has no urgent message to send.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// The heartbeat timeout: a host that writes nothing for this long is considered lost.
const SILENCE: Duration = Duration::from_secs(20);

/// How long each step of leaving a run may take.
const GRACE: Duration = Duration::from_secs(4);

/// Sleeps for about `mean`. The jitter keeps hosts from synchronizing with each other or with the
/// commits.
async fn pause(mean: Duration) {
    tokio::time::sleep(mean.mul_f64(0.8 + 0.4 * s3mq_seam::random::fraction())).await;
}

/// Watches another host's heartbeat. It counts polls instead of time, so that the other host isn't
/// blamed for an outage of the store or for a pause of this host.
#[derive(Default)]
struct HeartbeatMonitor {
    beat: u64,
    polls_without_change: u32,
}

impl HeartbeatMonitor {
    /// Records the heartbeat count that a poll has read, and returns whether the count has been
    /// unchanged for [`SILENCE`].
    fn has_stopped(&mut self, beat: u64) -> bool {
        if beat == self.beat {
            self.polls_without_change += 1;
        } else {
            self.beat = beat;
            self.polls_without_change = 0;
        }
        POLL * self.polls_without_change >= SILENCE
    }
}

/// The error message for a host whose heartbeat has stopped.
fn no_heartbeat(who: &str) -> String {
    format!(
        "{who} has been silent for {} s; is it killed, frozen or cut off from the store?",
        SILENCE.as_secs()
    )
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
