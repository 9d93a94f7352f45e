//! The signs that the measuring machine limited a rate, and not the store.

use crate::model::events::{Consumed, Produced};
use crate::model::result::{Outcome, Process};
use crate::model::role::Kind;
use crate::system::machine::ResourceUsage;

/// A process is busy if it uses more than this share of a core.
const BUSY_CORE: f64 = 0.9;
/// A pause of at least this length is a sign that the machine was the limit. Shorter pauses are
/// normal on a busy machine.
const LONG_PAUSE_SECONDS: f64 = 0.5;
/// Starting a process may already use up a small CPU quota, so a few throttled periods are
/// accepted.
const MAX_THROTTLED_SHARE: f64 = 0.05;
/// A pacer is late if the p99 of its send delay is above this. It wakes every millisecond.
const LATE_PACER_US: u64 = 20_000;

/// Returns a clause for each sign that the machine was the limit, the weakest sign first.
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

/// What a producer or a consumer used of its machine. Each method looks for one sign.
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

/// Returns a clause if a producer sent late although the store hardly held it up.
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
