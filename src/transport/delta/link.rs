//! A role's connection to its table, and the requests that it has sent.

use s3mq_queue::storage::Transferred;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use crate::model::bandwidth::Transfers;
use crate::model::bill::{Loads, RoleLoads};
use crate::model::cost::Load;
use crate::model::role::Kind;
use crate::model::steady::{Steady, SteadyMeter};
use crate::transport::{Health, Traffic};
use s3mq_queue::Queue;
use s3mq_queue::storage::{RequestBreakdown, StoreStalls};

pub(super) struct Link {
    pub(super) queue: Queue,
    /// The requests until the role was ready.
    opening: RequestBreakdown,
    steady: SteadyMeter<3>,
    /// A longer outage is a stall.
    threshold: Duration,
    seen_outages: AtomicUsize,
}

impl Link {
    /// Begins to count for a role that is ready now.
    pub(super) fn begin(queue: &Queue, commit_interval: Duration) -> Self {
        Self {
            queue: queue.clone(),
            opening: queue.store().request_breakdown(),
            steady: SteadyMeter::new(commit_interval),
            threshold: StoreStalls::threshold(commit_interval),
            seen_outages: AtomicUsize::new(0),
        }
    }

    /// Reads the counters of requests. A role calls this for each batch or, if it gets few batches,
    /// once a second.
    pub(super) fn sample(&mut self) {
        let totals = || counters(&self.queue.store().request_breakdown(), &self.opening);
        self.steady.sample(s3mq_clock::monotonic_ns(), totals);
    }

    /// Leaves the requests so far out of the steady state.
    pub(super) fn restart_steady_state(&mut self) {
        self.steady.restart();
    }

    pub(super) fn traffic(self, role: Kind) -> Traffic {
        let store = self.queue.store();
        let (sent, steady) = (store.request_breakdown(), self.steady.finish());
        let loads = RoleLoads {
            steady: steady.map(|steady| loads(role, steady.fitted)),
            thirds: steady.map(|steady| thirds(role, steady)),
            running: loads(role, counters(&sent, &self.opening)),
        };
        let [uploads, downloads] = store.transfers();
        let Transferred {
            bytes,
            busy,
            held_back,
            connection_speed,
            ..
        } = if role == Kind::Consumer {
            downloads
        } else {
            uploads
        };
        // The time in which the store was down says nothing about its bandwidth.
        let seconds = busy
            .saturating_sub(store.availability().unanswered())
            .as_secs_f64();
        Traffic {
            transfers: (bytes > 0).then_some(Transfers {
                bytes,
                seconds,
                held_back_seconds: held_back.as_secs_f64(),
                connection_speed,
            }),
            clock: store.clock(),
            stalls: store.availability().stalls(self.threshold),
            running_requests: sent.all.since(&self.opening.all),
            requests: sent.all,
            steady_load: steady.map(
                |Steady {
                     fitted: [all, ..], ..
                 }| all,
            ),
            loads: Some(Box::new(loads)),
        }
    }
}

/// All requests since `then`, those for data files, and those for subscriptions.
fn counters(now: &RequestBreakdown, then: &RequestBreakdown) -> [Load; 3] {
    [
        (&now.all, &then.all),
        (&now.data_files, &then.data_files),
        (&now.subscriptions, &then.subscriptions),
    ]
    .map(|(now, then)| Load::per_second(&now.since(then), 1.0))
}

/// A role's loads in each third of the run.
fn thirds(role: Kind, steady: Steady<3>) -> [Loads; 3] {
    let mut thirds = steady.thirds;
    // A consumer learns when to poll in the first third, so its requests there show no change of
    // the store.
    if role == Kind::Consumer {
        thirds[0] = steady.fitted;
    }
    thirds.map(|third| loads(role, third))
}

/// Splits a role's [`counters`] by the purpose of the requests.
fn loads(role: Kind, [all, data_files, subscriptions]: [Load; 3]) -> Loads {
    let log = all.combine(data_files + subscriptions, |all, others| {
        (all - others).max(0.0)
    });
    match role {
        Kind::Consumer => Loads {
            downloads: data_files,
            finding_commits: log,
            subscriptions,
            ..Loads::default()
        },
        _ => Loads {
            uploads: data_files,
            commits: log,
            subscriptions,
            ..Loads::default()
        },
    }
}

impl Health for Link {
    fn server(&self) -> Option<String> {
        self.queue.store().server()
    }

    fn unanswered(&self) -> Duration {
        self.queue.store().availability().unanswered()
    }

    fn stall_timeout(&self) -> Duration {
        self.queue.store().config().stall_timeout
    }

    fn ended_stalls(&self) -> Vec<u64> {
        let (seen, stalls) = self
            .queue
            .store()
            .availability()
            .ended_since(self.seen_outages.load(Relaxed), self.threshold);
        self.seen_outages.store(seen, Relaxed);
        stalls.iter().map(|stall| stall.until_ns).collect()
    }
}
