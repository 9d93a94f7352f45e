//! Builds a step's report from the events of its processes.

use std::time::Duration;

use super::hosts::add_hosts;
use super::library::attribute_busy_cores;
use super::state::StepState;
use super::{Measurement, Step};
use crate::base::measure::{Bounds, CONFIDENCE, Log, Stage};
use crate::base::system::machine::MachineLoad;
use crate::cost::plan::whole_file_factor;
use crate::cost::{add_costs, batches_of_sent_part};
use crate::results::bandwidth::{BandwidthLimit, ClientLimit, Direction};
use crate::results::cause::Cause;
use crate::results::cost::Cost;
use crate::results::events::{CheckpointOutcome, ConsumerSummary, Mark, ProducerSummary};
use crate::results::hosts::{RateHosts, delaying_pause_seconds};
use crate::results::result::{Outcome, RssGrowth, StepReport, Verdict};
use crate::results::timeline::WholeTimeline;
use crate::run::bench::growth::growth;
use crate::run::bench::totals::{self, ConsumerTotals};
use crate::run::bench::verdict::{Evidence, judge};
use crate::spec::RunSpec;
use crate::spec::client::Client;
use s3mq_clock::Anchor;

impl Step<'_> {
    /// Builds the step's complete report, with its verdict, bottleneck and cost. Returns `None` if
    /// no producer, or no consumer, has given a final report.
    pub(super) fn report(
        &self,
        state: StepState,
        anchor: &Anchor,
        hosts: RateHosts,
    ) -> Option<Measurement> {
        let info = &self.config.info;
        let spec = &info.spec;
        // These figures are taken first, because `sum_up` consumes the state.
        let latency_shift = state.latency_shift(spec);
        let loads_in_thirds = state.roles.loads_in_thirds();
        let bandwidth_limits = state.roles.bandwidth_limits(self.rate);
        let window_limit = state.roles.window_limit();

        let Measurement {
            mut report,
            timeline,
        } = self.sum_up(state, anchor, &hosts)?;
        add_hosts(&mut report, hosts);
        if report.verdict.outcome == Outcome::Sustained {
            report.latency_shift = latency_shift;
            report.confidence_intervals = confidence_intervals(&timeline, spec);
        }
        if let Some(table) = spec.table()
            && table.client().ages()
        {
            report.aging = timeline.commits.aging(Log {
                preloaded_versions: table.preload_versions,
                cycle: table.checkpoint_interval(),
            });
        }
        if let Some(cause) = report.kafka_limits.client_limit() {
            report.add_cause(cause);
        }

        if matches!(
            report.verdict.outcome,
            Outcome::Degrading | Outcome::Collapsed
        ) {
            match report.client {
                Some(Client::S3mq) | None => record_bottleneck(
                    &mut report,
                    spec.batch_interval(),
                    &bandwidth_limits,
                    window_limit,
                ),
                Some(Client::Deltalake) => attribute_busy_cores(&mut report),
            }
        }
        if let Some(path) = &self.config.payload_path {
            report.kafka_batches = batches_of_sent_part(info, path, report.producer.committed);
            report.whole_file_factor = whole_file_factor(info, &report, path);
        }
        add_costs(&mut report, info, loads_in_thirds);
        Some(Measurement { report, timeline })
    }

    /// Makes a report with the totals of all processes, and with the verdict.
    fn sum_up(&self, state: StepState, anchor: &Anchor, hosts: &RateHosts) -> Option<Measurement> {
        let spec = &self.config.info.spec;
        let trend = state.trend(spec);
        let lost_leases = state.roles.lost_leases();
        let loads = state.roles.loads();
        let hashing_seconds = state.roles.hashing_seconds();
        let bench_pause_seconds = state.longest_pause.as_secs_f64();

        let mut processes = state.roles.into_final_reports();
        let mut producer = totals::producer(&mut processes.producers)?;
        producer.interrupted = state.is_interrupted;
        let ConsumerTotals {
            consumer,
            subscriptions,
        } = totals::consumer(&mut processes.consumers, spec, &lost_leases)?;
        let timeline = state
            .timeline
            .end(checkpoint_starts_us(&state.marks, anchor));

        let judgement = judge(&Evidence {
            rate: self.rate,
            trend,
            commit_interval: spec.batch_interval(),
            interval_seconds: spec.timing.timeline_interval.as_f64(),
            bench_pause_seconds: delaying_pause_seconds(bench_pause_seconds, hosts.fleet.as_ref()),
            producers: &processes.producers,
            consumers: &processes.consumers,
            producer: &producer,
            consumer: &consumer,
            subscriptions: &subscriptions,
            lost_leases: &lost_leases,
            timeline: &timeline.rows,
        });

        let report = StepReport {
            rate: self.rate,
            transport: self.config.info.spec.transport(),
            client: spec.client(),
            verdict: Verdict::from_causes(&judgement.causes),
            causes: judgement.causes,
            lost_is_incomplete: consumer.lost_is_incomplete(),
            tentative: judgement.is_tentative,
            kafka_limits: state.kafka_limits,
            loads,
            hashing_seconds,
            unsent: producer.planned.saturating_sub(producer.committed),
            first_due_us: state.first_due_us,
            timeline_start_us: timeline
                .start_us
                .map(|start_us| anchor.origin_us() + start_us),
            marks: state.marks,
            retention: state.retention,
            bench_pause_seconds,
            rss_growth: rss_growth(&timeline, spec),
            pause_effect: timeline.pause_effect.clone(),
            lost_leases,
            producer,
            consumer,
            subscriptions,
            producers: processes.producers,
            consumers: processes.consumers,

            // The fields below are placeholders. The sweep fills in `faults`, and `Self::report`
            // fills in the rest.
            faults: Vec::new(),
            fleet: None,
            round_trips_us: None,
            latency_shift: None,
            aging: None,
            kafka_batches: None,
            whole_file_factor: None,
            confidence_intervals: Vec::new(),
            machine_load: None,
            workers: Vec::new(),
            bandwidth_limit: None,
            client_limit: None,
            cost: Cost::default(),
            bill: None,
            fewer_commits: None,
            polling_usd_per_month: None,
            thirds_usd_per_month: None,
        };
        Some(Measurement { report, timeline })
    }
}

/// When each checkpoint began, in microseconds since the anchor. Skipped checkpoints are left out,
/// because they had no effect on the timeline.
fn checkpoint_starts_us(marks: &[Mark], anchor: &Anchor) -> impl Iterator<Item = i64> {
    marks
        .iter()
        .filter(|mark| mark.outcome != CheckpointOutcome::Skipped)
        .map(|mark| anchor.since_us(mark.started_us))
}

/// How much the memory of the producers and of the consumers has grown during the run.
fn rss_growth(timeline: &WholeTimeline, spec: &RunSpec) -> RssGrowth {
    let rows = &timeline.rows;
    let interval = spec.timing.timeline_interval.as_f64();
    let warmup = spec.timing.warmup_seconds;
    RssGrowth {
        producer: growth(rows, interval, warmup, |row| row.producer_rss_bytes),
        consumer: growth(rows, interval, warmup, |row| row.consumer_rss_bytes),
    }
}

/// The confidence intervals of the user's percentiles and of the default percentiles.
fn confidence_intervals(timeline: &WholeTimeline, spec: &RunSpec) -> Vec<Bounds> {
    let percentiles = spec.timing.percentiles.with_defaults();
    timeline.sections.bounds(percentiles.iter(), CONFIDENCE)
}

/// Finds the bottleneck of a step that wasn't sustained, and records it in the report. The client's
/// CPU and transfer windows are checked before the bandwidth, because they also make transfers
/// slow.
fn record_bottleneck(
    step: &mut StepReport,
    commit_interval: Duration,
    bandwidth_limits: &[BandwidthLimit],
    window_limit: Option<ClientLimit>,
) {
    let is_busy = step.has_host_with(MachineLoad::is_overloaded_by_us);
    step.client_limit = if is_busy {
        Some(ClientLimit::Processors)
    } else {
        window_limit
    };
    if let Some(limit) = step.client_limit {
        step.add_cause(Cause::Client { limit });
        return;
    }

    step.bandwidth_limit = bandwidth_bottleneck(step, commit_interval, bandwidth_limits);
    if let Some(limit) = step.bandwidth_limit {
        step.add_cause(Cause::Bandwidth { limit });
    }
}

/// Returns the first of the `candidates` that the step's latencies don't rule out.
fn bandwidth_bottleneck(
    step: &StepReport,
    commit_interval: Duration,
    candidates: &[BandwidthLimit],
) -> Option<BandwidthLimit> {
    // Constant uploading doesn't prove a lack of bandwidth. If the store's latency exceeds the
    // commit interval, some upload is always in flight, whatever the bandwidth is.
    let may_be_uploads = !are_uploads_latency_bound(&step.producer, &step.consumer)
        && is_delay_mainly_in_producer(&step.consumer, commit_interval);
    candidates
        .iter()
        .copied()
        .find(|limit| match limit.direction {
            Direction::Uploads => may_be_uploads,
            Direction::Downloads => true,
        })
}

/// Whether the tail latency arises mainly in the producer rather than in the consumer. It compares
/// the p99s of the stages up to the upload with those of fetching and delivering. The producer is
/// allowed one commit interval, which it spends on batching anyway.
fn is_delay_mainly_in_producer(consumer: &ConsumerSummary, commit_interval: Duration) -> bool {
    // If no message was measured, the uploads can't be ruled out as the bottleneck.
    if consumer.stages.is_empty() {
        return true;
    }
    let until_stored = [
        Stage::HandedOver,
        Stage::Sealed,
        Stage::Queued,
        Stage::Stored,
    ];
    let producer_us = summed_p99_us(consumer, &until_stored);
    let consumer_us = summed_p99_us(consumer, &[Stage::Fetched, Stage::Delivered]);
    producer_us > consumer_us + commit_interval.as_micros() as u64
}

/// The sum of the p99 durations of these `stages`.
fn summed_p99_us(consumer: &ConsumerSummary, stages: &[Stage]) -> u64 {
    consumer
        .stages
        .iter()
        .filter(|row| stages.contains(&row.stage))
        .map(|row| row.p99_us)
        .sum()
}

/// Whether the store's latency, rather than its bandwidth, explains the duration of uploads. That
/// is assumed if the median data file takes less than twice as long to store as the much smaller
/// log entry of a commit.
fn are_uploads_latency_bound(producer: &ProducerSummary, consumer: &ConsumerSummary) -> bool {
    let stored = consumer
        .stages
        .iter()
        .find(|row| row.stage == Stage::Stored);
    match (stored, &producer.commit_time) {
        (Some(stored), Some(commit)) => stored.p50_us < 2 * commit.p50_us,
        _ => false,
    }
}
