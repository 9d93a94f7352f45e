//! Makes the result of a rate from what its processes have reported.

use std::time::Duration;

use super::Step;
use super::state::StepState;
use crate::analysis::cost::steady_cost;
use crate::analysis::timeline::WholeTimeline;
use crate::analysis::{Deployment, RunContext};
use crate::bench::growth::growth;
use crate::bench::verdict::{Evidence, verdict};
use crate::bench::whole;
use crate::measure::CONFIDENCE;
use crate::measure::Stage;
use crate::model::bandwidth::{BandwidthLimit, ClientLimit, Direction};
use crate::model::cost::Cost;
use crate::model::events::CheckpointOutcome;
use crate::model::events::{ConsumerSummary, ProducerSummary};
use crate::model::fleet::FleetReport;
use crate::model::result::{Outcome, RssGrowth, StepReport};
use crate::system::machine::LoadMeter;
use s3mq_clock::Anchor;

impl Step<'_> {
    pub(super) fn report(
        &self,
        state: StepState,
        anchor: &Anchor,
        fleet: Option<FleetReport>,
        meter: Option<LoadMeter>,
    ) -> Option<(StepReport, WholeTimeline)> {
        let (rate, info) = (self.rate, &self.config.info);
        let (run, trend) = (&info.run, state.trend(&info.run));
        let latency_shift = state.latency_shift(run);
        let StepState {
            roles,
            timeline,
            marks,
            retention,
            kafka_limits,
            longest_pause,
            is_interrupted,
            ..
        } = state;
        let (lost_leases, loads) = (roles.lost_leases(), roles.loads());
        let loads_in_thirds = roles.loads_in_thirds();
        let bandwidth_limits = roles.bandwidth_limits(rate);
        let window = roles.window_limit();
        let (mut producers, mut consumers) = roles.accounts();
        let mut producer = whole::producer(&mut producers)?;
        producer.interrupted = is_interrupted;
        let (consumer, subscriptions) = whole::consumer(&mut consumers, run, &lost_leases)?;
        let (bench_pause_seconds, warmup_seconds) = (
            longest_pause.as_secs_f64(),
            run.warmup_seconds.unwrap_or(0.0),
        );
        let interval_seconds = run.timeline.interval_seconds.as_f64();
        // Skipped checkpoints had no effect on the timeline.
        let begun = marks
            .iter()
            .filter(|mark| mark.outcome != CheckpointOutcome::Skipped);
        let timeline = timeline.end(begun.map(|mark| anchor.since_us(mark.started_us)));
        let (verdict, tentative) = verdict(&Evidence {
            rate,
            trend,
            commit_interval: run.commit.interval(),
            interval_seconds,
            bench_pause_seconds,
            producers: &producers,
            consumers: &consumers,
            producer: &producer,
            consumer: &consumer,
            subscriptions: &subscriptions,
            lost_leases: &lost_leases,
            timeline: &timeline.rows,
        });

        let grown = |rss_bytes| growth(&timeline.rows, interval_seconds, warmup_seconds, rss_bytes);
        let rss_growth = RssGrowth {
            producer: grown(|row| row.producer_rss_bytes),
            consumer: grown(|row| row.consumer_rss_bytes),
        };
        let confidence_intervals = match verdict.outcome {
            Outcome::Sustained => timeline
                .sections
                .bounds(run.percentiles().and_usual().iter(), CONFIDENCE),
            _ => Vec::new(),
        };
        let mut step = StepReport {
            rate,
            transport: info.transport(),
            fleet,
            latency_shift: latency_shift.filter(|_| verdict.outcome == Outcome::Sustained),
            verdict: kafka_limits.mark(verdict),
            bandwidth_limit: None,
            client_limit: None,
            tentative,
            confidence_intervals,
            kafka_limits,
            cost: Cost::default(),
            bill: None,
            polling_usd_per_month: None,
            thirds_usd_per_month: None,
            loads,
            round_trips_us: self.config.round_trips_us,
            unsent: producer.planned.saturating_sub(producer.committed),
            first_due_us: state.first_due_us,
            timeline_start_us: timeline
                .start_us
                .map(|start_us| anchor.origin_us() + start_us),
            marks,
            retention,
            faults: Vec::new(),
            bench_pause_seconds,
            machine_load: None,
            rss_growth,
            pause_effect: timeline.pause_effect.clone(),
            lost_leases,
            producer,
            consumer,
            subscriptions,
            producers,
            consumers,
        };
        step.machine_load = meter.and_then(|meter| meter.stop(step.cpu_seconds()));
        if matches!(
            step.verdict.outcome,
            Outcome::Degrading | Outcome::Collapsed
        ) {
            name_limit(&mut step, run.commit.interval(), &bandwidth_limits, window);
        }
        let deployment = Deployment::new(info);
        step.cost = steady_cost(info, &step);
        step.bill = deployment.measured_bill(&step);
        step.thirds_usd_per_month =
            loads_in_thirds.map(|thirds| thirds.map(|loads| deployment.usd_with(&step, loads)));
        step.polling_usd_per_month = RunContext::new(info).polling_usd(&step);
        Some((step, timeline))
    }
}

/// Says what kept a rate from being sustained. Our own limits come first, since they make transfers
/// slow too.
fn name_limit(
    step: &mut StepReport,
    commit_interval: Duration,
    bandwidth_limits: &[BandwidthLimit],
    window: Option<ClientLimit>,
) {
    let is_busy = step
        .machine_load
        .is_some_and(|load| load.is_overloaded_by_us());
    step.client_limit = is_busy.then_some(ClientLimit::Processors).or(window);
    step.verdict.harness_bound |= step.client_limit.is_some();
    // Uploads that each take longer than a commit interval are always under way, whatever the
    // bandwidth is. So being busy doesn't make them the limit.
    let may_be_uploads = !are_all_puts_slow(&step.producer, &step.consumer)
        && waits_most_before_the_commit(&step.consumer, commit_interval);
    let is_plausible = |limit: &&BandwidthLimit| match limit.direction {
        Direction::Uploads => may_be_uploads,
        Direction::Downloads => true,
    };
    if step.client_limit.is_none() {
        step.bandwidth_limit = bandwidth_limits.iter().find(is_plausible).copied();
    }
    step.verdict
        .reasons
        .splice(..0, step.bandwidth_limit.map(|limit| limit.to_string()));
    step.verdict
        .reasons
        .extend(step.client_limit.map(|limit| limit.to_string()));
}

/// Whether slow messages were held up longer before their data file was stored than after a
/// consumer had their log entry. The commit interval doesn't count as being held up.
fn waits_most_before_the_commit(consumer: &ConsumerSummary, commit_interval: Duration) -> bool {
    let p99_us = |stages: &[Stage]| -> u64 {
        let rows = consumer.stages.iter();
        rows.filter(|row| stages.contains(&row.stage))
            .map(|row| row.p99_us)
            .sum()
    };
    let before_us = p99_us(&[
        Stage::HandedOver,
        Stage::Sealed,
        Stage::Queued,
        Stage::Stored,
    ]);
    let after_us = p99_us(&[Stage::Fetched, Stage::Delivered]);
    // Without a measured message, nothing speaks against the uploads.
    consumer.stages.is_empty() || before_us > after_us + commit_interval.as_micros() as u64
}

/// Whether storing a data file took about as long as a commit. Then the store's latency is the
/// limit, and not its bandwidth.
fn are_all_puts_slow(producer: &ProducerSummary, consumer: &ConsumerSummary) -> bool {
    let stored = consumer
        .stages
        .iter()
        .find(|row| row.stage == Stage::Stored);
    stored
        .zip(producer.commit_time.as_ref())
        .is_some_and(|(stored, commit)| stored.p50_us < 2 * commit.p50_us)
}
