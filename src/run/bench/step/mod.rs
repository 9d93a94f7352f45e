//! Runs one step of a sweep, which measures one message rate. It starts the consumers, then the
//! producers, and then the schedule, each time waiting until all processes are ready. Finally it
//! waits until they have ended.

mod hosts;
mod interruption;
mod library;
mod preload;
mod report;
mod state;

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::auto::StoppingRule;
use super::deadlines::{IdleTimeout, Ticks};
use super::problem::Problem;
use super::roles::{ProcessEvent, RoleProcess, Roles};
use super::{BenchError, Config, Console, Files, unless_stopped};
use crate::base::measure::Trend;
use crate::base::units::Rate;
use crate::console::process::child::ChildEvent;
use crate::results::events::Event;
use crate::results::result::StepReport;
use crate::results::timeline::WholeTimeline;
use crate::run::launch::{Launcher, Worker};
use crate::run::roles::Timeout;
use crate::spec::options::ConsumerFiles;
use crate::spec::role::{Instruction, Kind, Paths, Role, ready_timeout};
use crate::spec::workload::{Arrivals, Share};
use s3mq_clock::Anchor;
use state::StepState;

/// The measurement of one message rate within a sweep.
pub(super) struct Step<'a> {
    pub(super) config: &'a Config,
    pub(super) rate: Rate,
    pub(super) topic: String,
    pub(super) launcher: &'a dyn Launcher,
    pub(super) files: &'a Files,
    pub(super) stop: &'a CancellationToken,
    pub(super) console: &'a mut Console,
}

/// The results of a step.
pub(super) struct Measurement {
    pub(super) report: StepReport,
    pub(super) timeline: WholeTimeline,
}

/// When a signal goes to the whole process group, the bench may receive it this much later than its
/// children.
const SIGNAL_SKEW: Duration = Duration::from_secs(1);

/// How long a consumer may take to end when it is asked to.
const END_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a process may stay silent before it counts as hung: the startup timeout, plus the retry
/// timeout of one request.
fn idle_timeout(config: &Config) -> Duration {
    let retry_timeout = config.info.deadlines.requests.retry_timeout_seconds;
    ready_timeout(&config.info.spec, config.info.deadlines.requests) + retry_timeout.as_duration()
}

/// Whether a consumer saw an end-of-stream marker from a producer that isn't part of this step.
fn has_foreign_stream_ended(report: &StepReport) -> bool {
    for stream in &report.consumer.integrity.streams {
        let is_ours = report
            .producers
            .iter()
            .any(|producer| producer.account.by == stream.stream);
        if stream.ended_with.is_some() && !is_ours {
            return true;
        }
    }
    false
}

/// Sleeps until `deadline`, or forever if there is none.
async fn sleep_until_deadline(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

impl Step<'_> {
    /// Runs the step, and returns its report and its timeline. After an interruption, both cover
    /// the time until then. The caller adds the counts of injected faults to the report.
    pub(super) async fn run(&mut self) -> Result<Measurement, BenchError> {
        let mut reported_loss = None;
        let mut measured = self.measure(&mut reported_loss).await;
        if let Err(BenchError::Role { problem, .. }) = &measured
            && matches!(problem, Problem::Interrupted)
            && self.is_signalled_too().await
        {
            measured = Err(BenchError::Interrupted);
        }
        match (measured, reported_loss) {
            (Err(error), Some(loss)) if error.loss().is_none() => Err(BenchError::AfterLoss {
                error: Box::new(error),
                run: self.config.name_of(self.rate),
                loss,
            }),
            (measured, _) => measured,
        }
    }

    /// Whether the bench gets a signal that one of its children has got. A signal that is sent to
    /// all processes may reach the children first, so this waits briefly.
    async fn is_signalled_too(&self) -> bool {
        timeout(SIGNAL_SKEW, self.stop.cancelled()).await.is_ok()
    }

    /// Preloads the table, runs the roles, and makes the report. A loss that a consumer has
    /// reported is put into `reported_loss`, even if the step fails.
    async fn measure(
        &mut self,
        reported_loss: &mut Option<String>,
    ) -> Result<Measurement, BenchError> {
        let first_version = self.preload().await?;

        let anchor = Anchor::now();
        unless_stopped(self.stop, self.launcher.begin_rate(&anchor)).await?;
        let mut state = StepState::new(&self.config.info.spec, self.rate);
        let ran = self.run_roles(&mut state, &anchor, first_version).await;
        *reported_loss = state.roles.reported_loss();
        if let Err(error) = ran {
            state.roles.end().await;
            return Err(error);
        }
        let hosts = if state.is_interrupted {
            self.end_interrupted_rate().await?
        } else {
            unless_stopped(self.stop, self.launcher.end_rate()).await?
        };

        let Some(measurement) = self.report(state, &anchor, hosts) else {
            return Err(self.failed("producer", Problem::NoResult));
        };
        let report = &measurement.report;
        // A consumer stops once it has seen the expected number of end-of-stream markers, so a
        // marker from another program makes it stop early.
        if report.has_store() && has_foreign_stream_ended(report) {
            return Err(self.failed("consumer", Problem::NotAlone));
        }
        if report.producer.interrupted && report.consumer.latency.is_none() {
            return Err(BenchError::Interrupted);
        }
        Ok(measurement)
    }

    /// Starts all roles and reads their events until they have ended.
    async fn run_roles(
        &mut self,
        state: &mut StepState,
        anchor: &Anchor,
        first_version: Option<u64>,
    ) -> Result<(), BenchError> {
        let spec = &self.config.info.spec;
        let producers: Vec<_> = (1..=spec.topic.producers)
            .map(|number| self.role(Kind::Producer, number, anchor, first_version))
            .collect();
        let consumers: Vec<_> = (1..=spec.all_consumers())
            .map(|number| self.role(Kind::Consumer, number, anchor, first_version))
            .collect();
        self.console.step_started(
            &self.config.name_of(self.rate),
            self.rate.messages_in(spec.timing.duration),
        );

        self.start_all(&consumers, &mut state.roles)?;
        self.watch(state, anchor, &producers).await
    }

    /// Describes the work of one process. `first_version` is the result of [`Self::preload`].
    fn role(&self, kind: Kind, number: u16, anchor: &Anchor, first_version: Option<u64>) -> Role {
        let info = &self.config.info;
        Role {
            kind,
            number,
            rate: self.rate,
            spec: info.spec.clone(),
            deadlines: info.deadlines.requests,
            topic: self.topic.clone(),
            first_version,
            anchor: anchor.clone(),
            paths: Paths {
                payload: self.config.payload_path.clone(),
                results: self.result_files(kind, number),
            },
        }
    }

    /// The result files that a process writes. Only consumers write any.
    fn result_files(&self, kind: Kind, number: u16) -> ConsumerFiles {
        if kind != Kind::Consumer {
            return ConsumerFiles::default();
        }
        let paths = &self.files.consumers[usize::from(number) - 1];
        ConsumerFiles {
            output_path: Some(paths.rows.clone()),
            raw_output_path: self.config.output.raw_output.then(|| paths.raw.clone()),
            hlog_output_path: Some(paths.hlog.clone()),
        }
    }

    /// Starts a process for each of the `roles`, and adds it to `started`.
    fn start_all(&self, roles: &[Role], started: &mut Roles) -> Result<(), BenchError> {
        for role in roles {
            let worker = self.start(role)?;
            started.processes.push(RoleProcess::new(worker, role));
        }
        Ok(())
    }

    fn start(&self, role: &Role) -> Result<Box<dyn Worker>, BenchError> {
        self.launcher
            .start(role)
            .map_err(|error| self.failed(&role.name(), Problem::NotStarted(error)))
    }

    /// The error for a `problem` of the process called `name`.
    fn failed(&self, name: &str, problem: Problem) -> BenchError {
        BenchError::Role {
            run: self.config.name_of(self.rate),
            role: name.to_owned(),
            problem,
        }
    }

    /// Reads the events of all processes until they have ended, and starts the producers once the
    /// consumers are ready. A consumer that misses the drain deadline is asked to end.
    async fn watch(
        &mut self,
        state: &mut StepState,
        anchor: &Anchor,
        producers: &[Role],
    ) -> Result<(), BenchError> {
        let mut ticks = Ticks::begin();
        let mut stopping_rule = self.stopping_rule();
        while !state.roles.have_ended() {
            let drain_deadline = state.roles.drain_deadline();
            tokio::select! {
                // The drain deadline is polled last. If the bench was frozen, it must first handle
                // the queued events, and the tick that extends the deadline.
                biased;
                () = self.stop.cancelled() => {
                    state.longest_pause = ticks.longest_pause;
                    return self.finish_interrupted(state, anchor).await;
                }
                event = state.roles.next() => {
                    self.on_event(event, state, anchor, producers).await?;
                    self.begin_drain(&mut state.roles);
                    self.show_progress(state, anchor);
                }
                bench_pause = ticks.next() => {
                    self.on_tick(&mut state.roles, bench_pause)?;
                    self.end_if_decided(&mut stopping_rule, state, anchor).await;
                }
                () = sleep_until_deadline(drain_deadline) => {
                    self.end_lagging_consumers(&mut state.roles).await?;
                }
            }
        }

        // Pauses of the bench are detected by late ticks. After a pause, the queued events may end
        // the loop before the late tick is seen, so check for one more tick.
        let _ = timeout(Duration::from_millis(1), ticks.next()).await;
        state.longest_pause = ticks.longest_pause;
        Ok(())
    }

    /// The rule that ends a run with `--duration auto`. Other runs have none.
    fn stopping_rule(&self) -> Option<StoppingRule> {
        let info = &self.config.info;
        if !info.spec.timing.until_decided {
            return None;
        }
        let objective = info.goals.conditions();
        let commit_interval = info.spec.batch_interval();
        let rule = StoppingRule::new(&objective, self.rate, commit_interval);
        Some(rule.not_before(info.spec.timing.least_seconds))
    }

    /// Handles a process's event or exit. Returns an error if the process has failed.
    async fn on_event(
        &self,
        event: ProcessEvent,
        state: &mut StepState,
        anchor: &Anchor,
        producers: &[Role],
    ) -> Result<(), BenchError> {
        let index = event.index;
        let process = &mut state.roles.processes[index];
        process.idle.reset();

        if matches!(event.received, Ok(ChildEvent::Event(Event::Signalled))) {
            if self.is_signalled_too().await {
                return Ok(());
            }
            return Err(self.failed(&process.name, Problem::Interrupted));
        }
        if matches!(event.received, Ok(ChildEvent::Event(Event::Ready))) {
            process.is_ready = true;
            process.idle = IdleTimeout::new(idle_timeout(self.config));
            if state.roles.are_ready() {
                self.on_all_ready(state, anchor, producers).await?;
            }
            return Ok(());
        }
        state
            .record(event)
            .map_err(|problem| self.failed(&state.roles.processes[index].name, problem))
    }

    /// Extends the drain deadlines by the time for which the bench was frozen. Fails if a process
    /// has been silent for too long.
    fn on_tick(&self, roles: &mut Roles, bench_pause: Duration) -> Result<(), BenchError> {
        for process in roles.running() {
            if let Some(drain) = &mut process.drain {
                drain.extend(bench_pause);
            }
            let has_timed_out = process.idle.tick();
            if has_timed_out {
                let problem = if process.is_ready {
                    Problem::Silent(idle_timeout(self.config))
                } else {
                    Problem::NotReady(ready_timeout(
                        &self.config.info.spec,
                        self.config.info.deadlines.requests,
                    ))
                };
                return Err(self.failed(&process.name, problem));
            }
        }
        Ok(())
    }

    fn show_progress(&mut self, state: &StepState, anchor: &Anchor) {
        let spec = &self.config.info.spec;
        let interval_seconds = spec.timing.timeline_interval.as_f64();
        // After the end of the schedule, only the count of messages shows the progress, because the
        // timeline's last row is stale.
        let stale_after = spec.timing.duration.as_f64() + interval_seconds;
        let elapsed_seconds = state.elapsed_seconds(anchor);
        let last_row = match elapsed_seconds {
            Some(seconds) if seconds >= stale_after => None,
            _ => state.timeline.last(),
        };
        self.console.step_progress(
            state.roles.received(),
            last_row,
            interval_seconds,
            elapsed_seconds,
        );
    }

    /// Advances the startup once all processes so far are ready. When the consumers are ready, it
    /// starts the producers. When those are ready too, it tells all processes when the schedule
    /// starts.
    async fn on_all_ready(
        &self,
        state: &mut StepState,
        anchor: &Anchor,
        producers: &[Role],
    ) -> Result<(), BenchError> {
        let roles = &mut state.roles;
        if !roles.have_producers() {
            return self.start_all(producers, roles);
        }

        let start_us = self.schedule_start_us(anchor);
        let first_due_us = start_us + self.first_arrival_us();
        for process in roles.running() {
            let unix_us = if process.kind == Kind::Consumer {
                first_due_us
            } else {
                start_us
            };
            process
                .worker
                .instruct(Instruction::StartAt { unix_us })
                .await;
        }
        state.first_due_us = Some(first_due_us);
        state.start_us = Some(anchor.since_us(start_us));
        Ok(())
    }

    /// Chooses when the schedule starts, in Unix microseconds.
    fn schedule_start_us(&self, anchor: &Anchor) -> i64 {
        let earliest_us = anchor.now_us() + self.launcher.start_lead().as_micros() as i64;
        let spec = &self.config.info.spec;
        let interval = spec.batch_interval();
        if !spec.expects_group_commit() || interval > spec.timing.duration.as_duration() {
            return earliest_us;
        }

        // The schedule starts at a boundary of the producers' shared commit intervals, so that
        // whole commit intervals are measured.
        let until_boundary_us = (-earliest_us).rem_euclid(interval.as_micros() as i64);
        earliest_us + until_boundary_us
    }

    /// When the first message is due, in microseconds since the start of the schedule.
    fn first_arrival_us(&self) -> i64 {
        let spec = &self.config.info.spec;
        let messages = self.rate.messages_in(spec.timing.duration).max(1);
        let arrivals = Arrivals::new(
            self.rate,
            messages,
            spec.topic.arrival,
            spec.topic.seed,
            Share::WHOLE,
        );
        arrivals.next.us
    }

    /// Ends the schedule early once `stopping_rule` can tell whether the step passes. The schedule
    /// then ends at the first boundary of a commit interval that leaves enough time to notify all
    /// producers.
    async fn end_if_decided(
        &self,
        stopping_rule: &mut Option<StoppingRule>,
        state: &mut StepState,
        anchor: &Anchor,
    ) {
        let Some(seconds) = state.elapsed_seconds(anchor) else {
            return;
        };
        let Some(rule) = stopping_rule else {
            return;
        };
        let spec = &self.config.info.spec;
        let trend = || match state.trend(spec) {
            Trend::Level if state.timeline.is_stalled() => Trend::Unknown,
            trend => trend,
        };
        if !rule.is_decided(seconds, &state.timeline.sections, trend) {
            return;
        }
        *stopping_rule = None;

        let interval = spec.batch_interval().as_secs_f64();
        let earliest_end = (seconds + self.launcher.start_lead().as_secs_f64()).ceil() + 1.0;
        let end = (earliest_end / interval).ceil() * interval;
        self.end_schedule(&mut state.roles, end).await;
    }

    /// Tells the producers to end their schedule `seconds` after its start.
    async fn end_schedule(&self, roles: &mut Roles, seconds: f64) {
        let messages = (seconds * self.rate.per_second()).round() as u64;
        for process in roles.running() {
            if process.kind == Kind::Producer {
                let instruction = Instruction::EndAfter { messages };
                process.worker.instruct(instruction).await;
            }
        }
    }

    /// Starts the drain timeout of each consumer once the last producer has ended.
    fn begin_drain(&self, roles: &mut Roles) {
        if !roles.have_sent() {
            return;
        }
        let deadlines = &self.config.info.deadlines;
        let limit = deadlines.drain_timeout_seconds.as_duration();
        let max_excluded = deadlines.requests.stall_timeout_seconds.as_duration();
        for consumer in roles.running() {
            if consumer.drain.is_none() {
                consumer.drain = Some(Timeout::begin(limit, max_excluded, consumer.unanswered));
            }
        }
    }

    /// Asks each consumer that has missed its drain deadline to end. Fails if such a consumer is
    /// still running `END_TIMEOUT` later.
    async fn end_lagging_consumers(&self, roles: &mut Roles) -> Result<(), BenchError> {
        let now = Instant::now();
        for consumer in roles.running() {
            let is_overdue = consumer.drain_deadline().is_some_and(|end| end <= now);
            if !is_overdue {
                continue;
            }
            if consumer.is_asked_to_end {
                return Err(self.failed(&consumer.name, Problem::DidNotEnd));
            }

            consumer.ask_to_end().await;
            consumer.drain = Some(Timeout::begin(
                END_TIMEOUT,
                Duration::ZERO,
                consumer.unanswered,
            ));
        }
        Ok(())
    }
}
