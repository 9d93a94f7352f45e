//! Collects the events of a rate's processes.

use std::time::Duration;

use tokio::time::timeout;

use crate::analysis::timeline::Timeline;
use crate::bench::problem::{Problem, failure};
use crate::bench::roles::{FinalReport, Roles};
use crate::launch::WorkerEvent;
use crate::measure::{Lateness, Sections, Trend};
use crate::model::config::RunArgs;
use crate::model::events::{Event, MaintenanceRound, Mark};
use crate::model::kafka::KafkaLimits;
use crate::model::result::LatencyShift;
use crate::model::units::Rate;
use crate::model::workload::Arrival;
use s3mq_clock::Anchor;

/// The processes of a rate and what they have reported so far.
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
    /// The longest that the bench itself stood still.
    pub(super) longest_pause: Duration,
    pub(super) is_interrupted: bool,
}

impl StepState {
    pub(super) fn new(run: &RunArgs, rate: Rate) -> Self {
        // At a low rate, not every interval has a commit. Several consumers' copies of a message
        // would hide that.
        let spacing = run
            .commit
            .interval()
            .max(Duration::from_secs_f64(rate.per_second().recip()));
        let timeline = Timeline::new(
            run.timeline.interval_seconds.as_duration(),
            run.percentiles().clone(),
            (1..=run.all_consumers()).map(|number| run.assignment_of(number)),
            Sections::new(spacing, run.arrival() == Arrival::Burst),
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

    /// The time since the start of the schedule.
    pub(super) fn seconds(&self, anchor: &Anchor) -> Option<f64> {
        Some((anchor.since_us(anchor.now_us()) - self.start_us?) as f64 / 1e6)
    }

    /// Reads events until the processes are `done`, for `limit` at most. `None` if one of them
    /// fails.
    pub(super) async fn listen(&mut self, limit: Duration, done: fn(&Roles) -> bool) -> Option<()> {
        let listening = async {
            while !done(&self.roles) {
                match self.roles.next().await {
                    (index, Ok(WorkerEvent::Event(event))) => self.event(index, event).ok()?,
                    (index, Ok(WorkerEvent::Ended(status))) => {
                        self.roles.0[index].ended(status).ok()?
                    }
                    (_, Err(_)) => return None,
                }
            }
            Some(())
        };
        timeout(limit, listening).await.unwrap_or(Some(()))
    }

    pub(super) fn trend(&self, run: &RunArgs) -> Trend {
        // The commits of a consumer that is still behind after its pause are left out, so the rest
        // says too little.
        if self.timeline.is_paused_while_sending() {
            return Trend::Unknown;
        }
        let all = self.roles.lateness(run);
        match Lateness::trend(&all, self.warmup_end(run)) {
            // The commits that an interruption didn't wait for are the late ones.
            Trend::Level
                if self.is_interrupted && self.roles.0.iter().any(|one| one.is_asked_to_end) =>
            {
                Trend::Unknown
            }
            trend => trend,
        }
    }

    /// A lasting change of the latency during the run, if there certainly was one.
    pub(super) fn latency_shift(&self, run: &RunArgs) -> Option<LatencyShift> {
        let all = self.roles.lateness(run);
        let mut shifts = all.iter().filter_map(|one| one.shift(self.warmup_end(run)));
        let shift = shifts.find(|shift| shift.is_certain)?;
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
    fn warmup_end(&self, run: &RunArgs) -> f64 {
        self.start_seconds() + run.warmup_seconds.unwrap_or(0.0)
    }

    pub(super) fn event(&mut self, index: usize, event: Event) -> Result<(), Problem> {
        let process = &mut self.roles.0[index];
        match event {
            Event::Progress {
                messages,
                unanswered_seconds,
            } => {
                process.messages = messages;
                process.unanswered =
                    Duration::try_from_secs_f64(unanswered_seconds).unwrap_or(process.unanswered);
            }
            Event::Produced(account) => process.account = Some(FinalReport::Produced(account)),
            Event::Consumed(account) => process.account = Some(FinalReport::Consumed(account)),
            Event::LostLease { loss, consumed } => {
                (process.lost_lease, process.account) =
                    (Some(loss), Some(FinalReport::Consumed(consumed)));
            }
            Event::Failed { .. } if process.lost_lease.is_some() => {}
            Event::Failed {
                error, exit_code, ..
            } => return Err(failure(&error, exit_code)),
            Event::Sent(interval) => {
                process.interval = Some(interval.index);
                self.timeline.sent(*interval);
            }
            Event::Received(interval) => {
                process.interval = Some(interval.index);
                self.timeline
                    .received(usize::from(process.number - 1), interval);
            }
            Event::Limited(limits) => self.kafka_limits = self.kafka_limits.and(limits),
            Event::Loads(loads) => process.loads = Some(loads),
            Event::Transfers(transfers) => process.transfers = transfers,
            Event::Lateness { commits } => process.commits = commits,
            Event::Mark(mark) => self.marks.push(mark),
            Event::Maintained(round) => self.retention.push(round),
            Event::Ready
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
