//! The signs that the measuring machine limited a rate, and not the store.

use crate::model::events::{Consumed, Produced};
use crate::model::result::{Outcome, Process};
use crate::model::role::Kind;

const BUSY_CORE: f64 = 0.9;
/// Pauses from this length on count against the harness. On a busy machine, a role may lose its
/// processors for less.
const LONG_PAUSE_SECONDS: f64 = 0.5;
/// Starting a process may already use up a small CPU quota, so a few throttled periods are
/// accepted.
const MAX_THROTTLED_SHARE: f64 = 0.05;
/// A pacer is late if the p99 of its send delay is above this. It wakes every millisecond.
const LATE_PACER_US: u64 = 20_000;

/// A clause for each sign, the weakest first. Throttling and pauses add latency at sustained rates
/// too.
pub(crate) fn machine_limits(
    producers: &[Process<Produced>],
    consumers: &[Process<Consumed>],
    bench_pause_seconds: f64,
    outcome: Outcome,
) -> Vec<String> {
    let sending = named(Kind::Producer, producers)
        .map(|(name, Produced { summary, .. })| (name, summary.resources, summary.sending_seconds));
    let receiving = named(Kind::Consumer, consumers).map(|(name, Consumed { summary, .. })| {
        (name, summary.resources, summary.receiving_seconds)
    });
    let processes = Vec::from_iter(sending.chain(receiving));
    let busy = processes.iter().filter_map(|(name, resources, seconds)| {
        let share = resources.cpu_seconds / seconds.max(1e-9);
        (share > BUSY_CORE && *seconds > 1.0)
            .then(|| format!("the {name} used {:.0} % of a core", 100.0 * share))
    });
    let late = named(Kind::Producer, producers).filter_map(|(name, Produced { summary, .. })| {
        let late_us = summary.send_delay.as_ref()?.p99_us;
        (late_us > LATE_PACER_US && summary.held_up_seconds < 0.01 * summary.sending_seconds).then(
            || {
                format!(
                    "the {name} sent {:.1} ms late (p99), without waiting for the store",
                    late_us as f64 / 1e3
                )
            },
        )
    });
    let throttled = processes.iter().filter_map(|(name, resources, _)| {
        let (quota, share) = resources.cpu_quota.zip(resources.throttled_share)?;
        (share > MAX_THROTTLED_SHARE).then(|| {
            let percent = 100.0 * share;
            format!("the {name} was throttled in {percent:.0} % of the periods of its quota of {quota:.2} processors")
        })
    });
    let bench = (bench_pause_seconds >= LONG_PAUSE_SECONDS).then(|| {
        format!("the bench itself stood still for {bench_pause_seconds:.1} s, and an embedded store with it")
    });
    let paused = processes.iter().filter_map(|(name, resources, _)| {
        let seconds = resources.longest_pause_seconds;
        (seconds >= LONG_PAUSE_SECONDS)
            .then(|| format!("the {name} stood still for {seconds:.1} s"))
    });
    let is_behind = matches!(outcome, Outcome::Degrading | Outcome::Collapsed);
    busy.chain(late)
        .filter(|_| is_behind)
        .chain(throttled)
        .chain(bench)
        .chain(paused)
        .collect()
}

/// The accounts of processes with their names, which a result file doesn't keep.
fn named<Account>(
    kind: Kind,
    processes: &[Process<Account>],
) -> impl Iterator<Item = (String, &Account)> {
    processes.iter().map(
        move |Process {
                  name,
                  number,
                  account,
                  ..
              }| {
            (
                if name.is_empty() {
                    kind.name(*number, processes.len())
                } else {
                    name.clone()
                },
                account,
            )
        },
    )
}
