//! A role's connection to its table, and the requests that it has sent.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use super::steady::{Steady, SteadyMeter};
use crate::results::bandwidth::Transfers;
use crate::results::cost::Load;
use crate::results::cost::bill::{Loads, RoleLoads};
use crate::spec::TableSpec;
use crate::spec::role::Kind;
use crate::transport::{Health, Traffic};
use s3mq_queue::Queue;
use s3mq_queue::storage::{RequestBreakdown, Store, StoreStalls};

/// The number of fields in [`Counters`].
const COUNTERS: usize = 3;

pub(super) struct Link {
    pub(super) queue: Queue,
    /// The requests that were sent before the role was ready.
    opening: RequestBreakdown,
    steady: SteadyMeter<COUNTERS>,
    /// An outage that is longer than this counts as a stall.
    stall_threshold: Duration,
    /// The number of outages that earlier calls of [`Health::ended_stalls`] have examined.
    seen_outages: AtomicUsize,
}

impl Link {
    /// Starts counting requests. Call this when the role has become ready.
    pub(super) fn begin(queue: &Queue, table: &TableSpec) -> Self {
        let commit_interval = table.commit_interval.as_duration();
        Self {
            queue: queue.clone(),
            opening: queue.store().request_breakdown(),
            steady: SteadyMeter::new(commit_interval),
            stall_threshold: StoreStalls::threshold(commit_interval),
            seen_outages: AtomicUsize::new(0),
        }
    }

    /// Samples the request counters, for estimating the steady-state request rate. A role calls
    /// this for each batch or, if it gets few batches, once a second.
    pub(super) fn sample(&mut self) {
        self.steady.sample(s3mq_clock::monotonic_ns(), || {
            let sent = self.queue.store().request_breakdown();
            Counters::between(&self.opening, &sent).into_array()
        });
    }

    /// Discards the samples so far, so that they don't affect the steady-state request rate.
    pub(super) fn restart_steady_state(&mut self) {
        self.steady.restart();
    }

    /// Sums up the role's traffic at its end.
    pub(super) fn traffic(self, role: Kind) -> Traffic {
        let store = self.queue.store();
        let sent = store.request_breakdown();
        let steady = self.steady.finish();
        let fitted = steady.map(|steady| Counters::from_array(steady.fitted));
        let loads = RoleLoads {
            steady: fitted.map(|counters| counters.by_purpose(role)),
            thirds: steady.map(|steady| thirds(role, steady)),
            running: Counters::between(&self.opening, &sent).by_purpose(role),
        };

        Traffic {
            transfers: large_transfers(store, role),
            clock: store.clock(),
            stalls: store.availability().stalls(self.stall_threshold),
            running_requests: sent.all.since(&self.opening.all),
            requests: sent.all,
            steady_load: fitted.map(|counters| counters.all),
            loads: Some(Box::new(loads)),
        }
    }
}

/// The request rates in each third of the run. Comparing them shows whether the store's speed
/// changed.
fn thirds(role: Kind, steady: Steady<COUNTERS>) -> [Loads; 3] {
    let mut thirds = steady.thirds;
    // A new consumer is still learning when to poll. Another rate in its first third doesn't
    // mean that the store has changed.
    if role == Kind::Consumer {
        thirds[0] = steady.fitted;
    }
    thirds.map(|third| Counters::from_array(third).by_purpose(role))
}

/// The bytes and duration of large transfers: downloads for a consumer, and uploads for other
/// roles. Returns `None` if there were none.
fn large_transfers(store: &Store, role: Kind) -> Option<Transfers> {
    let [uploads, downloads] = store.transfers();
    let transferred = if role == Kind::Consumer {
        downloads
    } else {
        uploads
    };
    // Outages are subtracted, because they say nothing about the store's bandwidth.
    let outages = store.availability().unanswered();
    let busy = transferred.busy.saturating_sub(outages);
    if transferred.bytes == 0 {
        return None;
    }
    Some(Transfers {
        bytes: transferred.bytes,
        seconds: busy.as_secs_f64(),
        held_back_seconds: transferred.held_back.as_secs_f64(),
        hashing_seconds: store.hashing_time().as_secs_f64(),
        connection_speed: transferred.connection_speed,
    })
}

/// A role's requests, grouped by the kind of object that they access.
#[derive(Clone, Copy)]
struct Counters {
    all: Load,
    data_files: Load,
    subscriptions: Load,
}

impl Counters {
    /// Counts the requests that were sent between two snapshots of the counters.
    fn between(earlier: &RequestBreakdown, later: &RequestBreakdown) -> Self {
        // A `Load` is normally a rate. With a duration of one second, it holds the plain counts.
        let total = |requests| Load::per_second(&requests, 1.0);
        Self {
            all: total(later.all.since(&earlier.all)),
            data_files: total(later.data_files.since(&earlier.data_files)),
            subscriptions: total(later.subscriptions.since(&earlier.subscriptions)),
        }
    }

    /// The counters in the form that a [`SteadyMeter`] takes and returns.
    fn into_array(self) -> [Load; COUNTERS] {
        [self.all, self.data_files, self.subscriptions]
    }

    fn from_array([all, data_files, subscriptions]: [Load; COUNTERS]) -> Self {
        Self {
            all,
            data_files,
            subscriptions,
        }
    }

    /// Splits the requests by their purpose. Requests for neither a data file nor a subscription
    /// are attributed to the log.
    fn by_purpose(self, role: Kind) -> Loads {
        let Self {
            all,
            data_files,
            subscriptions,
        } = self;
        let others = data_files + subscriptions;
        let log = all.combine(others, |all, others| (all - others).max(0.0));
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
        let availability = self.queue.store().availability();
        let seen_before = self.seen_outages.load(Relaxed);
        let (seen, stalls) = availability.ended_since(seen_before, self.stall_threshold);
        self.seen_outages.store(seen, Relaxed);
        stalls.iter().map(|stall| stall.until_ns).collect()
    }
}
