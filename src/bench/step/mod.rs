//! One rate: starts the consumers, the producers once the consumers are ready, and the schedule
//! once the producers are ready. Then waits until all have ended.

mod preload;
mod report;
mod state;

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::auto::StoppingRule;
use super::deadlines::{IdleTimeout, Ticks};
use super::problem::Problem;
use super::roles::{RoleProcess, Roles};
use super::{BenchError, Config, Console, Files, unless_stopped};
use crate::analysis::RunContext;
use crate::analysis::timeline::WholeTimeline;
use crate::launch::{Launcher, Worker, WorkerEvent};
use crate::model::config::ConsumerFiles;
use crate::model::events::Event;
use crate::model::result::StepReport;
use crate::model::role::{Instruction, Kind, Paths, Role, ready_timeout};
use crate::model::units::Rate;
use crate::model::workload::{Arrivals, Share};
use crate::roles::Timeout;
use s3mq_clock::Anchor;
use state::StepState;

/// One rate of a sweep.
pub(super) struct Step<'a> {
    pub(super) config: &'a Config,
    pub(super) rate: Rate,
    pub(super) topics: Vec<String>,
    pub(super) launcher: &'a dyn Launcher,
    pub(super) files: Files,
    pub(super) stop: &'a CancellationToken,
    pub(super) console: &'a mut Console,
}

/// How much later than its children a bench may receive a signal that was sent to all of them.
const SIGNAL_SKEW: Duration = Duration::from_secs(1);

/// How long a consumer may take to end when it is asked to.
const END_TIMEOUT: Duration = Duration::from_secs(30);

/// After an interruption, the schedule runs to the end of its commit interval. Longer intervals
/// count as this long.
const LAST_INTERVAL: Duration = Duration::from_secs(1);
/// The three waits after an interruption: for producers to commit what is due, for consumers to get
/// it, and for both to end when asked to.
const LAST_WAITS: [Duration; 3] = [
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(3),
];
/// How long fetching the consumers' files from workers may take after an interruption.
const COLLECT_GRACE: Duration = Duration::from_secs(10);

/// How long a role may report nothing: the time until it is ready, plus the retry timeout of one
/// request.
fn idle_timeout(config: &Config) -> Duration {
    ready_timeout(&config.info)
        + config
            .info
            .deadlines
            .requests
            .retry_timeout_seconds
            .as_duration()
}

fn idle_message(limit: Duration) -> String {
    format!(
        "has said nothing for {} s; is it stopped (SIGSTOP) or frozen?",
        limit.as_secs()
    )
}

impl Step<'_> {
    /// Runs the rate, and returns its report and its timeline. After an interruption, they cover
    /// what was measured by then. The sweep adds the fault counts to the report.
    pub(super) async fn run(&mut self) -> Result<(StepReport, WholeTimeline), BenchError> {
        match self.run_to_its_end().await {
            // A signal that is sent to all processes may reach the children first.
            Err(BenchError::Role {
                problem: Problem::Interrupted,
                ..
            }) if timeout(SIGNAL_SKEW, self.stop.cancelled()).await.is_ok() => {
                Err(BenchError::Interrupted)
            }
            ended => ended,
        }
    }

    async fn run_to_its_end(&mut self) -> Result<(StepReport, WholeTimeline), BenchError> {
        let first_versions = self.preload().await?;
        let anchor = Anchor::now();
        unless_stopped(self.stop, self.launcher.begin_rate(&anchor)).await?;
        let meter = self.launcher.load_meter();
        let state = self.run_roles(&anchor, &first_versions).await?;
        let fleet = match state.is_interrupted {
            true => timeout(COLLECT_GRACE, self.launcher.end_rate())
                .await
                .ok()
                .and_then(Result::ok)
                .ok_or(BenchError::Interrupted)?,
            false => unless_stopped(self.stop, self.launcher.end_rate()).await?,
        };
        let nobody = || self.failed("producer", "ended without a result".to_owned());
        let (step, timeline) = self
            .report(state, &anchor, fleet, meter)
            .ok_or_else(nobody)?;
        // Consumers count the ends of streams, so the end of another program's stream makes them
        // end early.
        let mut ended = step
            .consumer
            .integrity
            .streams
            .iter()
            .filter(|stream| stream.ended_with.is_some());
        if step.has_store()
            && ended.any(|stream| {
                step.producers
                    .iter()
                    .all(|ours| ours.account.by != stream.stream)
            })
        {
            return Err(self.failed("consumer", Problem::NotAlone));
        }
        if step.producer.interrupted && step.consumer.latency.is_none() {
            return Err(BenchError::Interrupted);
        }

        Ok((step, timeline))
    }

    /// Starts all roles and reads their events until they have ended.
    async fn run_roles(
        &mut self,
        anchor: &Anchor,
        first_versions: &[Option<u64>],
    ) -> Result<StepState, BenchError> {
        let run = &self.config.info.run;
        let roles = |kind, count| {
            (1..=count)
                .map(|number| self.role(kind, number, anchor, first_versions))
                .collect::<Vec<_>>()
        };
        let producers = roles(Kind::Producer, run.processes.producers);
        let consumers = roles(Kind::Consumer, run.all_consumers());
        self.console
            .step_started(self.rate, self.rate.messages_in(run.seconds_to_stream));

        let mut state = StepState::new(run, self.rate);
        let watched = match self.start_all(&consumers, &mut state.roles) {
            Ok(()) => self.watch(&mut state, anchor, &producers).await,
            Err(error) => Err(error),
        };
        if let Err(error) = watched {
            state.roles.end().await;
            return Err(error);
        }
        Ok(state)
    }

    fn role(
        &self,
        kind: Kind,
        number: u16,
        anchor: &Anchor,
        first_versions: &[Option<u64>],
    ) -> Role {
        let Config {
            info,
            output,
            payload_path,
            ..
        } = self.config;
        let table = usize::from(info.run.processes.table_of(number)) - 1;
        let files = self
            .files
            .consumers
            .get(usize::from(number) - 1)
            .filter(|_| kind == Kind::Consumer);
        let results = ConsumerFiles {
            output_path: files.map(|files| files.rows.clone()),
            raw_output_path: files
                .filter(|_| output.raw_output)
                .map(|files| files.raw.clone()),
            hlog_output_path: files.map(|files| files.hlog.clone()),
        };
        Role {
            kind,
            number,
            rate: self.rate,
            info: info.clone(),
            topic: self.topics[table].clone(),
            first_version: first_versions.get(table).copied().flatten(),
            anchor: anchor.clone(),
            paths: Paths {
                payload: payload_path.clone(),
                results,
            },
        }
    }

    fn start_all(&self, new: &[Role], roles: &mut Roles) -> Result<(), BenchError> {
        for role in new {
            roles.0.push(RoleProcess::new(self.start(role)?, role));
        }
        Ok(())
    }

    fn start(&self, role: &Role) -> Result<Box<dyn Worker>, BenchError> {
        self.launcher
            .start(role)
            .map_err(|error| self.failed(&role.name(), format!("could not be started: {error}")))
    }

    /// The error for a `problem` of the process called `name`.
    fn failed(&self, name: &str, problem: impl Into<Problem>) -> BenchError {
        BenchError::Role {
            rate: self.rate,
            role: name.to_owned(),
            problem: problem.into(),
        }
    }

    /// Reads the events of all processes until they have ended, and starts the producers meanwhile.
    /// Asks consumers to end that miss the drain deadline.
    async fn watch(
        &mut self,
        state: &mut StepState,
        anchor: &Anchor,
        producers: &[Role],
    ) -> Result<(), BenchError> {
        let (mut ticks, limit) = (Ticks::begin(), idle_timeout(self.config));
        let info = &self.config.info;
        let mut stopping_rule = info
            .until_decided
            .then(|| StoppingRule::new(&RunContext::new(info).objective, self.rate));
        while !state.roles.have_ended() {
            let drain_ends = state.roles.drain_ends();
            let (index, event) = tokio::select! {
                // Events, and ticks that extend the deadlines after a pause of the bench, go before
                // expired deadlines.
                biased;
                () = self.stop.cancelled() => {
                    state.longest_pause = ticks.longest_pause;
                    return self.finish_interrupted(state, anchor).await.ok_or(BenchError::Interrupted);
                }
                event = state.roles.next() => event,
                late = ticks.next() => {
                    for process in state.roles.running() {
                        if let Some(drain) = &mut process.drain {
                            drain.extend(late);
                        }
                        if process.idle.tick() {
                            let problem = match process.is_ready {
                                true => idle_message(limit),
                                false => format!("was not ready within {} s", ready_timeout(&self.config.info).as_secs()),
                            };
                            return Err(self.failed(&process.name, problem));
                        }
                    }
                    self.end_if_decided(&mut stopping_rule, state, anchor).await;
                    continue;
                }
                () = sleep_until(drain_ends.unwrap_or_else(Instant::now)), if drain_ends.is_some() => {
                    self.end_lagging_consumers(&mut state.roles)?;
                    continue;
                }
            };
            let process = &mut state.roles.0[index];
            process.idle.reset();
            let taken = match event {
                Ok(WorkerEvent::Event(Event::Ready)) => {
                    process.is_ready = true;
                    process.idle = IdleTimeout::new(limit);
                    if state.roles.0.iter().all(|process| process.is_ready) {
                        self.on_all_ready(state, anchor, producers).await?;
                    }
                    Ok(())
                }
                Ok(WorkerEvent::Event(event)) => state.event(index, event),
                Ok(WorkerEvent::Ended(status)) => process.ended(status),
                Err(error) => Err(format!("failed: {error}").into()),
            };
            taken.map_err(|problem| self.failed(&state.roles.0[index].name, problem))?;
            self.begin_drain(&mut state.roles);
            let interval_seconds = self.config.info.run.timeline.interval_seconds.as_f64();
            // After the end of the schedule, the timeline's last row is stale, and the count shows
            // the progress.
            let is_on_schedule = state.seconds(anchor)
                < Some(info.run.seconds_to_stream.as_f64() + interval_seconds);
            self.console.step_progress(
                state.roles.received(),
                state.timeline.last().filter(|_| is_on_schedule),
                interval_seconds,
            );
        }
        // After a pause, all remaining events may have come before the tick that shows it.
        let _ = timeout(Duration::from_millis(1), ticks.next()).await;
        state.longest_pause = ticks.longest_pause;
        Ok(())
    }

    /// Called when all processes that were started are ready. The first time, these are the
    /// consumers, and the producers are started. The second time, all processes are told when the
    /// schedule starts.
    async fn on_all_ready(
        &self,
        state: &mut StepState,
        anchor: &Anchor,
        producers: &[Role],
    ) -> Result<(), BenchError> {
        let roles = &mut state.roles;
        if roles.with_kind(Kind::Producer).next().is_none() {
            return self.start_all(producers, roles);
        }
        let mut start_us = anchor.now_us() + self.launcher.start_lead().as_micros() as i64;
        let run = &self.config.info.run;
        if run.group_commit.is_on() && run.commit.interval() <= run.seconds_to_stream.as_duration()
        {
            // Start at a boundary of the producers' shared commit intervals, so that whole commit
            // intervals are measured.
            start_us += (-start_us).rem_euclid(run.commit.interval().as_micros() as i64);
        }
        let first = Arrivals::new(
            self.rate,
            self.rate.messages_in(run.seconds_to_stream).max(1),
            run.arrival(),
            run.arrival.seed,
            Share::WHOLE,
        )
        .next;
        let first_due_us = start_us + first.us;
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

    /// Once the `stopping_rule` finds the rate decided, ends the schedule with the first commit
    /// interval that all producers can still be told of.
    async fn end_if_decided(
        &self,
        stopping_rule: &mut Option<StoppingRule>,
        state: &mut StepState,
        anchor: &Anchor,
    ) {
        let (Some(seconds), run) = (state.seconds(anchor), &self.config.info.run) else {
            return;
        };
        if stopping_rule
            .take_if(|stopping_rule| {
                stopping_rule.is_decided(seconds, &state.timeline.sections, || state.trend(run))
            })
            .is_none()
        {
            return;
        }
        let interval = run.commit.interval().as_secs_f64();
        let told = (seconds + self.launcher.start_lead().as_secs_f64()).ceil() + 1.0;
        self.end_schedule(&mut state.roles, (told / interval).ceil() * interval)
            .await;
    }

    /// Tells the producers to end their schedule `seconds` after its start.
    async fn end_schedule(&self, roles: &mut Roles, seconds: f64) {
        let messages = (seconds * self.rate.per_second()).round() as u64;
        for process in roles
            .running()
            .filter(|process| process.kind == Kind::Producer)
        {
            process
                .worker
                .instruct(Instruction::EndAfter { messages })
                .await;
        }
    }

    /// Ends an interrupted rate within seconds, as if it had been that short, so that the messages
    /// under way count too. `None` if nothing was measured yet, or a process gives no final report.
    async fn finish_interrupted(&self, state: &mut StepState, anchor: &Anchor) -> Option<()> {
        let (run, lead) = (&self.config.info.run, self.launcher.start_lead());
        let seconds = state
            .seconds(anchor)
            .filter(|&seconds| seconds > run.warmup_seconds.unwrap_or(0.0))?;
        state.is_interrupted = true;
        let interval = run.commit.interval().min(LAST_INTERVAL).as_secs_f64();
        let end = ((seconds + lead.as_secs_f64()) / interval).ceil() * interval;
        self.end_schedule(&mut state.roles, end).await;
        let [commit, receive, account] = LAST_WAITS.map(|wait| wait + lead);
        let left = Duration::try_from_secs_f64(end - seconds).unwrap_or_default();
        state.listen(left + commit, Roles::have_sent).await?;
        state.roles.ask_to_end(Kind::Producer);
        state.listen(receive, Roles::have_ended).await?;
        state.roles.ask_to_end(Kind::Consumer);
        state.listen(account, Roles::have_ended).await?;
        state.roles.have_ended().then_some(())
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
            consumer
                .drain
                .get_or_insert_with(|| Timeout::begin(limit, max_excluded, consumer.unanswered));
        }
    }

    /// Asks the consumers to end whose drain timeout has passed. Fails if one of them has not ended
    /// some time after that.
    fn end_lagging_consumers(&self, roles: &mut Roles) -> Result<(), BenchError> {
        let now = Instant::now();
        for consumer in roles
            .running()
            .filter(|consumer| consumer.drain_ends().is_some_and(|end| end <= now))
        {
            if consumer.is_asked_to_end {
                return Err(self.failed(&consumer.name, "did not end when asked to".to_owned()));
            }
            consumer.is_asked_to_end = true;
            consumer.worker.ask_to_end();
            consumer.drain = Some(Timeout::begin(
                END_TIMEOUT,
                Duration::ZERO,
                consumer.unanswered,
            ));
        }
        Ok(())
    }
}
