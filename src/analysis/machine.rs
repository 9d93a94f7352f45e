//! Detects when the bottleneck was the measuring machine rather than the store.

use crate::model::events::{Consumed, Produced};
use crate::model::result::{Outcome, Process};
use crate::model::role::Kind;
use crate::system::machine::ResourceUsage;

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

/// Describes each sign that the machine was the bottleneck, the weakest sign first.
pub(crate) fn machine_limits(
    producers: &[Process<Produced>],
    consumers: &[Process<Consumed>],
    bench_pause_seconds: f64,
    outcome: Outcome,
) -> Vec<String> {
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
        for producer in producers {
            signs.extend(late_pacer(producer, producers.len()));
        }
    }

    // Throttling and pauses count for every outcome, since they add latency at sustained rates too.
    signs.extend(roles.iter().filter_map(RoleUsage::throttling));
    if bench_pause_seconds >= LONG_PAUSE_SECONDS {
        signs.push(format!(
            "the bench itself stood still for {bench_pause_seconds:.1} s, and an embedded store \
             with it"
        ));
    }
    signs.extend(roles.iter().filter_map(RoleUsage::long_pause));
    signs
}

/// The resource usage of a producer or a consumer. Each method checks for one sign of an overloaded
/// machine, and returns its description.
struct RoleUsage {
    name: String,
    resources: ResourceUsage,
    /// How long the role sent or received.
    active_seconds: f64,
}

impl RoleUsage {
    fn busy_core(&self) -> Option<String> {
        let share = self.resources.cpu_seconds / self.active_seconds.max(1e-9);
        let is_busy = share > BUSY_CORE && self.active_seconds > 1.0;
        is_busy.then(|| format!("the {} used {:.0} % of a core", self.name, 100.0 * share))
    }

    fn throttling(&self) -> Option<String> {
        let quota = self.resources.cpu_quota?;
        let share = self.resources.throttled_share?;
        let is_throttled = share > MAX_THROTTLED_SHARE;
        if !is_throttled {
            return None;
        }
        Some(format!(
            "the {} was throttled in {:.0} % of the periods of its quota of {quota:.2} processors",
            self.name,
            100.0 * share
        ))
    }

    fn long_pause(&self) -> Option<String> {
        let seconds = self.resources.longest_pause_seconds;
        let is_long = seconds >= LONG_PAUSE_SECONDS;
        is_long.then(|| format!("the {} stood still for {seconds:.1} s", self.name))
    }
}

/// Returns a note if a producer sent late although there was almost no backpressure from the store.
fn late_pacer(producer: &Process<Produced>, producer_count: usize) -> Option<String> {
    let summary = &producer.account.summary;
    let late_us = summary.send_delay.as_ref()?.p99_us;
    let ran_freely = summary.held_up_seconds < 0.01 * summary.sending_seconds;
    if late_us <= LATE_PACER_US || !ran_freely {
        return None;
    }

    let name = process_name(producer, Kind::Producer, producer_count);
    Some(format!(
        "the {name} sent {:.1} ms late (p99), without waiting for the store",
        late_us as f64 / 1e3
    ))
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
