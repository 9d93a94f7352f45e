//! Collects the events of a step's processes.

use std::time::Duration;

use crate::base::measure::{Lateness, Sections, Trend};
use crate::base::units::Rate;
use crate::console::process::child::ChildEvent;
use crate::results::events::{Event, MaintenanceRound, Mark};
use crate::results::kafka_limits::KafkaLimits;
use crate::results::result::LatencyShift;
use crate::results::timeline::Timeline;
use crate::run::bench::problem::Problem;
use crate::run::bench::roles::{FinalReport, ProcessEvent, Roles};
use crate::spec::RunSpec;
use s3mq_clock::Anchor;

/// The processes of a step and what they have reported so far.
pub(super) struct StepState {
    pub(super) roles: Roles,
    /// The start of the schedule, in microseconds since the anchor.
    pub(super) start_us: Option<i64>,
    /// When the first message is due, in Unix microseconds.
    pub(super) first_due_us: Option<i64>,
    pub(super) timeline: Timeline,
    pub(super) marks: Vec<Mark>,
    pub(super) retention: Vec<MaintenanceRound>,
    pub(super) kafka_limits: KafkaLimits,
    /// The longest time for which the bench's own process was frozen.
    pub(super) longest_pause: Duration,
    pub(super) is_interrupted: bool,
}

impl StepState {
    pub(super) fn new(spec: &RunSpec, rate: Rate) -> Self {
        // At a low rate, the time between commits is the time between messages. `Sections` can't
        // infer this spacing from its message counts, because several consumers may each count the
        // same message.
        let message_spacing = Duration::from_secs_f64(rate.per_second().recip());
        let commit_spacing = spec.batch_interval().max(message_spacing);
        let timeline = Timeline::new(
            spec.timing.timeline_interval.as_duration(),
            spec.timing.percentiles.clone(),
            (1..=spec.all_consumers()).map(|number| spec.group_of(number)),
            Sections::new(commit_spacing, spec.topic.arrival.pacing()),
        );
        Self {
            roles: Roles::default(),
            start_us: None,
            first_due_us: None,
            timeline,
            marks: Vec::new(),
            retention: Vec::new(),
            kafka_limits: KafkaLimits::default(),
            longest_pause: Duration::ZERO,
            is_interrupted: false,
        }
    }

    /// The time since the start of the schedule; `None` until that start has been chosen.
    pub(super) fn elapsed_seconds(&self, anchor: &Anchor) -> Option<f64> {
        let now_us = anchor.since_us(anchor.now_us());
        let start_us = self.start_us?;
        Some((now_us - start_us) as f64 / 1e6)
    }

    /// Whether the latency has been growing since the warm-up.
    pub(super) fn trend(&self, spec: &RunSpec) -> Trend {
        // Commits aren't recorded while a consumer is catching up after its pause, and the
        // remaining commits aren't enough to show a trend.
        if self.timeline.is_paused_while_sending() {
            return Trend::Unknown;
        }
        let trend = Lateness::trend(&self.roles.lateness(spec), self.warmup_end(spec));

        // A flat trend proves nothing if an interruption stopped a process early, because the
        // slowest commits are then missing from the data.
        let was_cut_off = self.is_interrupted && self.roles.is_any_asked_to_end();
        if trend == Trend::Level && was_cut_off {
            return Trend::Unknown;
        }
        trend
    }

    /// Finds a lasting rise or drop of the latency during the run. Uncertain shifts are ignored.
    pub(super) fn latency_shift(&self, spec: &RunSpec) -> Option<LatencyShift> {
        let shift = self
            .roles
            .lateness(spec)
            .iter()
            .filter_map(|lateness| lateness.shift(self.warmup_end(spec)))
            .find(|shift| shift.is_certain)?;
        Some(LatencyShift {
            after_seconds: shift.at - self.start_seconds(),
            by_seconds: shift.height,
        })
    }

    /// The start of the schedule, in seconds since the anchor.
    fn start_seconds(&self) -> f64 {
        self.start_us.unwrap_or(0) as f64 / 1e6
    }

    /// The end of the warm-up, in seconds since the anchor.
    fn warmup_end(&self, spec: &RunSpec) -> f64 {
        self.start_seconds() + spec.timing.warmup_seconds
    }

    /// Records a process's event or exit. Returns an error if the process has failed.
    pub(super) fn record(&mut self, event: ProcessEvent) -> Result<(), Problem> {
        let ProcessEvent { index, received } = event;
        match received {
            Ok(ChildEvent::Event(event)) => self.record_event(index, event),
            Ok(ChildEvent::Ended(status)) => self.roles.processes[index].record_exit(status),
            Err(error) => Err(Problem::Failed(error.to_string())),
        }
    }

    /// Records an event of the process at `index`, and closes the intervals of the timeline that
    /// all processes have reported.
    fn record_event(&mut self, index: usize, event: Event) -> Result<(), Problem> {
        let process = &mut self.roles.processes[index];
        match event {
            Event::Progress {
                messages,
                unanswered_seconds,
            } => {
                process.messages = messages;
                if let Ok(unanswered) = Duration::try_from_secs_f64(unanswered_seconds) {
                    process.unanswered = unanswered;
                }
            }
            Event::Produced(report) => process.final_report = Some(FinalReport::Produced(report)),
            Event::Consumed { consumed, .. } => {
                process.final_report = Some(FinalReport::Consumed(consumed));
            }
            Event::LostLease { loss, consumed } => {
                process.lost_lease = Some(loss);
                if let Some(last_interval) = process.interval {
                    let consumer = usize::from(process.number - 1);
                    self.timeline.lost_lease(consumer, last_interval);
                }
                process.final_report = Some(FinalReport::Consumed(consumed));
            }
            // A process that lost its lease doesn't abort the bench. The loss counts against the
            // step's verdict instead.
            Event::Failed { .. } if process.lost_lease.is_some() => {}
            Event::Failed {
                error, exit_code, ..
            } => return Err(Problem::from_failure(error, exit_code)),
            Event::Sent(sent) => {
                process.interval = Some(sent.interval.index);
                self.timeline.sent(*sent);
            }
            Event::Received(received) => {
                process.interval = Some(received.interval.index);
                self.timeline
                    .received(usize::from(process.number - 1), *received);
            }
            Event::Limited(limits) => self.kafka_limits = self.kafka_limits.merge(limits),
            Event::Loads(loads) => process.loads = Some(loads),
            Event::Transfers(transfers) => process.transfers = transfers,
            Event::Lateness { commits } => process.commits = commits,
            Event::Lost { messages } => process.lost_messages = Some(messages),
            Event::Subscription(summary) if summary.activity.removed_versions > 0 => {
                process.lost_messages.get_or_insert(0);
            }
            Event::Mark(mark) => self.marks.push(mark),
            Event::Maintained(round) => self.retention.push(round),
            Event::Ready
            | Event::Signalled
            | Event::Preloaded { .. }
            | Event::Checkpointed { .. }
            | Event::Subscription(_) => {}
        }
        if let Some(interval) = self.roles.reported_by_all() {
            self.timeline.close_through(interval);
        }
        Ok(())
    }
}
