//! One bench over many hosts. A [`Leader`] is a launcher whose roles run on workers, and they meet
//! only in the bucket.
//!
//! Workers [`join`] a [`run`]. Each then has a [`link`] to the leader, which carries the
//! [`protocol`]. Before and after a rate, they compare their [`clocks`]. The leader stores the
//! [`results`] with the run.

mod bucket;
mod clocks;
mod join;
mod leader;
mod link;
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
pub(crate) use results::download;
pub(crate) use run::{Run, clean, is_run};
pub(crate) use worker::work;

/// The mean pause between two reads of an object that another host writes.
const POLL: Duration = Duration::from_millis(500);

/// The mean pause between two writes of a host that has nothing urgent to say.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// A host that writes nothing for this long is lost.
const SILENCE: Duration = Duration::from_secs(20);

/// How long each step of leaving a run may take.
const GRACE: Duration = Duration::from_secs(4);

/// Sleeps for about `mean`. The jitter keeps hosts out of step with each other and with the
/// commits.
async fn pause(mean: Duration) {
    tokio::time::sleep(mean.mul_f64(0.8 + 0.4 * s3mq_seam::random::fraction())).await;
}

/// Watches another host's heartbeat. Counts polls, so that an outage of the store or a pause of
/// this host isn't silence.
#[derive(Default)]
struct HeartbeatMonitor {
    beat: u64,
    polls: u32,
}

impl HeartbeatMonitor {
    /// Takes the beat that a poll has read, and returns whether the host has been silent for too
    /// long.
    fn has_stopped(&mut self, beat: u64) -> bool {
        *self = Self {
            beat,
            polls: if beat == self.beat { self.polls + 1 } else { 0 },
        };
        POLL * self.polls >= SILENCE
    }
}

fn no_heartbeat(who: &str) -> String {
    format!(
        "{who} has been silent for {} s; is it killed, frozen or cut off from the store?",
        SILENCE.as_secs()
    )
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
