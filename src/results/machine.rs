//! Detects when the bottleneck was the measuring machine rather than the store.

use crate::base::system::machine::ResourceUsage;
use crate::results::cause::MachineSign;
use crate::results::events::{Consumed, Produced};
use crate::results::result::{Outcome, Process};
use crate::spec::role::Kind;

/// A process is busy if it uses more than this share of a core.
const BUSY_CORE: f64 = 0.9;
/// A process that is frozen for this long suggests that the machine was the bottleneck. Shorter
/// pauses are normal on a busy machine.
const LONG_PAUSE_SECONDS: f64 = 0.5;
/// The tolerated fraction of a CPU quota's periods in which a process is throttled. It isn't zero,
/// because just starting a process may use up a small quota.
const MAX_THROTTLED_SHARE: f64 = 0.05;
/// The threshold for the p99 of the send delay, above which a producer's pacer counts as late. A
/// pacer normally wakes every millisecond.
const LATE_PACER_US: u64 = 20_000;
/// A late pacer explains nothing unless it accounts for this share of the p99 of the latency.
const LATE_PACER_SHARE: f64 = 0.1;

/// Lists each sign that the machine was the bottleneck, the weakest sign first.
pub(crate) fn machine_limits(
    producers: &[Process<Produced>],
    consumers: &[Process<Consumed>],
    bench_pause_seconds: f64,
    outcome: Outcome,
) -> Vec<MachineSign> {
    let mut roles = Vec::new();
    for producer in producers {
        let summary = &producer.account.summary;
        roles.push(RoleUsage {
            name: process_name(producer, Kind::Producer, producers.len()),
            resources: summary.resources,
            active_seconds: summary.sending_seconds,
        });
    }
    for consumer in consumers {
        let summary = &consumer.account.summary;
        roles.push(RoleUsage {
            name: process_name(consumer, Kind::Consumer, consumers.len()),
            resources: summary.resources,
            active_seconds: summary.receiving_seconds,
        });
    }

    let mut signs = Vec::new();
    if matches!(outcome, Outcome::Degrading | Outcome::Collapsed) {
        signs.extend(roles.iter().filter_map(RoleUsage::busy_core));
        let latencies = consumers
            .iter()
            .filter_map(|consumer| consumer.account.summary.latency.as_ref());
        let latency_us = latencies.map(|latency| latency.p99_us).max().unwrap_or(0);
        for producer in producers {
            signs.extend(late_pacer(producer, producers.len(), latency_us));
        }
    }

    // Throttling and pauses count for every outcome, since they add latency at sustained rates too.
    signs.extend(roles.iter().filter_map(RoleUsage::throttling));
    if bench_pause_seconds >= LONG_PAUSE_SECONDS {
        signs.push(MachineSign::BenchPaused {
            seconds: bench_pause_seconds,
        });
    }
    signs.extend(roles.iter().filter_map(RoleUsage::long_pause));
    signs
}

/// The resource usage of a producer or a consumer. Each method checks for one sign of an overloaded
/// machine.
struct RoleUsage {
    name: String,
    resources: ResourceUsage,
    /// How long the role sent or received.
    active_seconds: f64,
}

impl RoleUsage {
    fn busy_core(&self) -> Option<MachineSign> {
        let share = self.resources.cpu_seconds / self.active_seconds.max(1e-9);
        let is_busy = share > BUSY_CORE && self.active_seconds > 1.0;
        is_busy.then(|| MachineSign::BusyCore {
            process: self.name.clone(),
            share,
        })
    }

    fn throttling(&self) -> Option<MachineSign> {
        let quota = self.resources.cpu_quota?;
        let share = self.resources.throttled_share?;
        let is_throttled = share > MAX_THROTTLED_SHARE;
        if !is_throttled {
            return None;
        }
        Some(MachineSign::Throttled {
            process: self.name.clone(),
            share,
            quota,
        })
    }

    fn long_pause(&self) -> Option<MachineSign> {
        let seconds = self.resources.longest_pause_seconds;
        let is_long = seconds >= LONG_PAUSE_SECONDS;
        is_long.then(|| MachineSign::Paused {
            process: self.name.clone(),
            seconds,
        })
    }
}

/// Returns a sign if a producer sent late although there was almost no backpressure from the store.
fn late_pacer(
    producer: &Process<Produced>,
    producer_count: usize,
    latency_us: u64,
) -> Option<MachineSign> {
    let summary = &producer.account.summary;
    let late_us = summary.send_delay.as_ref()?.p99_us;
    let ran_freely = summary.held_up_seconds < 0.01 * summary.sending_seconds;
    let matters = late_us as f64 >= LATE_PACER_SHARE * latency_us as f64;
    if late_us <= LATE_PACER_US || !ran_freely || !matters {
        return None;
    }

    Some(MachineSign::LatePacer {
        process: process_name(producer, Kind::Producer, producer_count),
        p99_us: late_us,
    })
}

/// The name of one of `count` processes. A result file doesn't keep names, so a process that was
/// read from a file is named by its kind and number.
fn process_name<Account>(process: &Process<Account>, kind: Kind, count: usize) -> String {
    if process.name.is_empty() {
        kind.name(process.number, count)
    } else {
        process.name.clone()
    }
}
