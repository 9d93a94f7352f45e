//! The summary of all processes of a role. Counts are summed. For durations that ran in parallel,
//! the maximum is taken. Percentiles come from the merged histograms.

use crate::base::measure::{Integrity, Percentiles, Sample};
use crate::base::system::machine::ResourceUsage;
use crate::results::events::{
    CheckpointCounts, Consumed, ConsumerSummary, Discovery, Produced, ProducerSummary,
    ProducerTimes, Requests, StoreClock, StoreStalls,
};
use crate::results::groups::SubscriptionReport;
use crate::results::lease::LostLease;
use crate::results::result::Process;
use crate::spec::RunSpec;

/// The summary of all producers; `None` if there are none. Takes the histograms out of `processes`.
pub(super) fn producer(processes: &mut [Process<Produced>]) -> Option<ProducerSummary> {
    let mut times = ProducerTimes::default();
    for process in &mut *processes {
        if let Some(own) = process.account.times.take() {
            times.send_delay.merge(&own.send_delay);
            times.commit_time.merge(&own.commit_time);
        }
    }
    let total = processes
        .iter()
        .map(|process| process.account.summary.clone())
        .reduce(add_producers)?;
    Some(ProducerSummary {
        send_delay: times.send_delay.summary(),
        commit_time: times.commit_time.summary(),
        ..total
    })
}

/// The summaries of a rate's consumers.
pub(super) struct ConsumerTotals {
    /// The summary of all consumers together.
    pub(super) consumer: ConsumerSummary,
    pub(super) subscriptions: Vec<SubscriptionReport>,
}

/// Sums up all consumers, and the members of each subscription; `None` if there are no consumers.
/// Takes the histograms out of `processes`.
pub(super) fn consumer(
    processes: &mut [Process<Consumed>],
    spec: &RunSpec,
    lost_leases: &[LostLease],
) -> Option<ConsumerTotals> {
    let percentiles = &spec.timing.percentiles;
    let mut subscription_names = spec.subscription_names().iter();
    let mut total_sample = Sample::default();
    let mut groups = Vec::new();
    let mut subscriptions = Vec::new();

    let group_of = |process: &Process<Consumed>| spec.group_of(process.number);
    for members in processes.chunk_by_mut(|a, b| group_of(a) == group_of(b)) {
        let sample = take_merged_sample(members);
        total_sample.merge(&sample);

        let mut group = members
            .iter()
            .map(|member| member.account.summary.clone())
            .reduce(add_consumers)?;
        if let Some(name) = subscription_names.next() {
            let has_drained = members
                .iter()
                .all(|member| !is_behind(member, &*members, lost_leases));
            group.integrity = Integrity::of_group(group.integrity, has_drained);
            subscriptions.push(SubscriptionReport {
                name: name.clone(),
                consumers: members.iter().map(|member| member.number).collect(),
                summary: with_latencies(group.clone(), &sample, percentiles),
            });
        }
        groups.push(group);
    }

    let total = groups.into_iter().reduce(add_consumers)?;
    Some(ConsumerTotals {
        consumer: with_latencies(total, &total_sample, percentiles),
        subscriptions,
    })
}

/// Takes the histograms out of `consumers`, and merges them.
fn take_merged_sample(consumers: &mut [Process<Consumed>]) -> Sample {
    let mut merged = Sample::default();
    for consumer in consumers {
        if let Some(sample) = consumer.account.sample.take() {
            merged.merge(&sample);
        }
    }
    merged
}

/// Whether a consumer has left messages unread. A consumer that lost its lease doesn't count if
/// another member of its `group` has read everything.
pub(super) fn is_behind<'a>(
    consumer: &Process<Consumed>,
    group: impl IntoIterator<Item = &'a Process<Consumed>>,
    lost_leases: &[LostLease],
) -> bool {
    let has_read_all = |process: &Process<Consumed>| process.account.summary.ended.has_all();
    let has_lost_lease = lost_leases
        .iter()
        .any(|lost| lost.consumer == consumer.number);
    if !has_lost_lease {
        return !has_read_all(consumer);
    }

    !group.into_iter().any(has_read_all)
}

/// Completes a summary with the figures that are computed from histograms.
fn with_latencies(
    summary: ConsumerSummary,
    sample: &Sample,
    percentiles: &Percentiles,
) -> ConsumerSummary {
    ConsumerSummary {
        latency: sample.latencies.summary(),
        percentiles: percentiles.of(&sample.latencies),
        latency_since_handed_over: sample.since_handed_over.summary(),
        stages: sample.stages.summary(),
        ..summary
    }
}

/// The summary of two producers, without the figures that are computed from histograms.
fn add_producers(a: ProducerSummary, b: ProducerSummary) -> ProducerSummary {
    ProducerSummary {
        planned: a.planned + b.planned,
        committed: a.committed + b.committed,
        sending_seconds: a.sending_seconds.max(b.sending_seconds),
        achieved_rate: sum_if_both(a.achieved_rate, b.achieved_rate),
        held_up_seconds: a.held_up_seconds.max(b.held_up_seconds),
        files: a.files + b.files,
        data_bytes: a.data_bytes + b.data_bytes,
        file_bytes: a.file_bytes + b.file_bytes,
        commits: a.commits + b.commits,
        commit_retries: a.commit_retries + b.commit_retries,
        grouped_files: a.grouped_files + b.grouped_files,
        conflicts: a.conflicts + b.conflicts,
        wasted_data_puts: a.wasted_data_puts + b.wasted_data_puts,
        wasted_commit_puts: a.wasted_commit_puts + b.wasted_commit_puts,
        cold_open_seconds: a.cold_open_seconds.max(b.cold_open_seconds),
        checkpoints: CheckpointCounts {
            made: a.checkpoints.made + b.checkpoints.made,
            failed: a.checkpoints.failed + b.checkpoints.failed,
            skipped: a.checkpoints.skipped + b.checkpoints.skipped,
            abandoned: a.checkpoints.abandoned + b.checkpoints.abandoned,
        },
        checkpoint_requests: add_requests(a.checkpoint_requests, &b.checkpoint_requests),
        resources: add_resources(a.resources, b.resources),
        interrupted: a.interrupted || b.interrupted,
        store_server: a.store_server.or(b.store_server),
        wall_clock_step_us: larger_step(a.wall_clock_step_us, b.wall_clock_step_us),
        store_clock: more_precise_clock(a.store_clock, b.store_clock),
        store_stalls: longer_stalls(a.store_stalls, b.store_stalls),
        requests: add_requests(a.requests, &b.requests),
        running_requests: add_requests(a.running_requests, &b.running_requests),
        steady_load: sum_if_both(a.steady_load, b.steady_load),
        send_delay: None,
        commit_time: None,
    }
}

/// The summary of two consumers, without the figures that are computed from histograms.
fn add_consumers(a: ConsumerSummary, b: ConsumerSummary) -> ConsumerSummary {
    let recovery_seconds = if never_recovered(&a) || never_recovered(&b) {
        None
    } else {
        max_of_known(a.recovery_seconds, b.recovery_seconds)
    };
    ConsumerSummary {
        ended: if a.ended.has_all() { b.ended } else { a.ended },
        received: a.received + b.received,
        warmup: a.warmup + b.warmup,
        beyond_window: a.beyond_window + b.beyond_window,
        negative_latencies: a.negative_latencies + b.negative_latencies,
        unreadable: a.unreadable + b.unreadable,
        unstamped: a.unstamped + b.unstamped,
        lost_untracked: a.lost_untracked.saturating_add(b.lost_untracked),
        lost_files: a.lost_files + b.lost_files,
        retractions: a.retractions + b.retractions,
        open_streams: [a.open_streams, b.open_streams].concat(),
        integrity: Integrity {
            streams: [a.integrity.streams, b.integrity.streams].concat(),
        },
        cold_open_seconds: max_of_known(a.cold_open_seconds, b.cold_open_seconds),
        discovery: add_discoveries(a.discovery, b.discovery),
        first_version: a.first_version.min(b.first_version),
        last_version: a.last_version.max(b.last_version),
        receiving_seconds: a.receiving_seconds.max(b.receiving_seconds),
        wall_clock_step_us: larger_step(a.wall_clock_step_us, b.wall_clock_step_us),
        store_clock: more_precise_clock(a.store_clock, b.store_clock),
        store_stalls: longer_stalls(a.store_stalls, b.store_stalls),
        recovery_seconds,
        pause: a.pause.or(b.pause),
        subscription: match (a.subscription, b.subscription) {
            (Some(a), Some(b)) => Some(a.and(b)),
            (a, b) => a.or(b),
        },
        resources: add_resources(a.resources, b.resources),
        requests: add_requests(a.requests, &b.requests),
        running_requests: add_requests(a.running_requests, &b.running_requests),
        steady_load: sum_if_both(a.steady_load, b.steady_load),
        latency: None,
        percentiles: Vec::new(),
        latency_since_handed_over: None,
        stages: Vec::new(),
    }
}

/// Whether a consumer never caught up after a stall of the store.
fn never_recovered(consumer: &ConsumerSummary) -> bool {
    // A standby consumer that got no messages has no backlog to recover from.
    consumer.received > 0 && consumer.store_stalls.count > 0 && consumer.recovery_seconds.is_none()
}

/// Adds up how many commits two consumers discovered by notification and by polling; `None` unless
/// both have reported it.
fn add_discoveries(a: Option<Discovery>, b: Option<Discovery>) -> Option<Discovery> {
    let a = a?;
    let b = b?;
    Some(Discovery {
        notified: a.notified + b.notified,
        polled: a.polled + b.polled,
        why_no_notifications: a.why_no_notifications.or(b.why_no_notifications),
    })
}

/// The sum of two figures, which is unknown if either figure is.
fn sum_if_both<T: std::ops::Add<Output = T>>(a: Option<T>, b: Option<T>) -> Option<T> {
    Some(a? + b?)
}

fn add_requests(mut a: Requests, b: &Requests) -> Requests {
    a.add(b);
    a
}

/// Sums the processor time, and takes the maximum of each other figure.
fn add_resources(a: ResourceUsage, b: ResourceUsage) -> ResourceUsage {
    ResourceUsage {
        cpu_seconds: a.cpu_seconds + b.cpu_seconds,
        peak_rss_bytes: a.peak_rss_bytes.max(b.peak_rss_bytes),
        longest_pause_seconds: a.longest_pause_seconds.max(b.longest_pause_seconds),
        cpu_quota: max_of_known(a.cpu_quota, b.cpu_quota),
        throttled_share: max_of_known(a.throttled_share, b.throttled_share),
    }
}

/// The larger of two figures, or the only one that is known.
fn max_of_known(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.max(b)),
        _ => a.or(b),
    }
}

fn larger_step(a_us: i64, b_us: i64) -> i64 {
    if a_us.abs() >= b_us.abs() { a_us } else { b_us }
}

/// Picks the reading of the store's clock with the smaller uncertainty. Processes on one host share
/// a clock, so the reading is valid for all of them.
fn more_precise_clock(a: Option<StoreClock>, b: Option<StoreClock>) -> Option<StoreClock> {
    a.into_iter()
        .chain(b)
        .min_by_key(|clock| clock.uncertainty_us)
}

/// Of two processes' stall statistics, picks those that include the longest stall.
fn longer_stalls(a: StoreStalls, b: StoreStalls) -> StoreStalls {
    if a.longest_seconds >= b.longest_seconds {
        a
    } else {
        b
    }
}
