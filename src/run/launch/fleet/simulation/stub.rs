//! Roles that carry no messages, and a bench that runs them. A role only keeps to its schedule and
//! reports a result, so that one test can afford hundreds of workers.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::*;
use crate::base::measure::Sample;
use crate::base::units::Rate;
use crate::console::process::child::ChildEvent;
use crate::results::events::{
    Consumed, ConsumerSummary, Ended, Event, Produced, ProducerEpoch, ProducerSummary,
};
use crate::results::files::partial_name;
use crate::results::record::CommandKind;
use crate::results::result::StepReport;
use crate::run::bench::sweep::{self, SweepOptions};
use crate::run::bench::{Config, Console, Recorder, Session};
use crate::run::launch::Worker;
use crate::run::launch::fleet::protocol::files_of;
use crate::spec::options::{OutputArgs, defaults};
use crate::spec::role::{Instruction, Kind, Role};
use crate::spec::tests::info_of;
use crate::spec::{GivenTiming, RunSpec};
use crate::transport::Transport;

/// How long a role runs at each rate.
pub(super) const RUN_SECONDS: u64 = 10;
/// What each role claims to have sent or received.
const MESSAGES: u64 = 1_000;
const LATENCY_US: i64 = 5_000;

/// How a bench ended.
pub(super) struct SweepOutcome {
    /// The finished rates.
    pub(super) steps: Vec<StepReport>,
    /// The error's text, which is empty if the bench succeeded.
    pub(super) error: String,
}

/// Runs a bench of the rates 1,000 and 2,000, and then dismisses the workers.
pub(super) async fn run_sweep(
    flags: &str,
    directory: &Path,
    leader: Leader,
    stop: CancellationToken,
) -> SweepOutcome {
    let config = config_of(flags, directory);
    let spec = &config.info.spec;
    let quiet = true;
    let mut session = Session {
        given_timing: GivenTiming {
            duration: spec.timing.duration,
            warmup_seconds: None,
            usual_warmup_seconds: None,
            commit_interval: spec.stored_table().commit_interval,
            group_commit: None,
            poll_interval_ms: None,
        },
        recorder: Recorder::new(CommandKind::Bench, &config, str::to_owned),
        variants: vec![config],
        transports: vec![Box::new(NoTopics)],
        launcher: Box::new(leader),
        stop,
        console: Console::new(quiet),
        _output_lock: tempfile::tempfile().unwrap(),
        _payloads: Vec::new(),
    };
    let options = SweepOptions {
        repeat: 1,
        resumes: false,
    };

    let failure = Box::pin(sweep::run(&mut session, options)).await.err();

    let mut steps = Vec::new();
    for sweep in session.experiment().unwrap().sweeps {
        steps.extend(sweep.finished.into_iter().map(|run| run.result));
    }
    session.launcher.end().await;
    SweepOutcome {
        steps,
        error: failure.map(|failure| failure.message).unwrap_or_default(),
    }
}

fn config_of(flags: &str, directory: &Path) -> Config {
    let mut info = info_of(&format!("--duration 0.5 --commit-interval 10ms {flags}"));
    info.environment.store = "http://private:9000".to_owned();
    Config {
        rates: ["1000", "2000"].map(|rate| rate.parse().unwrap()).into(),
        output: OutputArgs {
            output_dir: directory.to_owned(),
            ..defaults()
        },
        transport_index: 0,
        repetition: None,
        payload_path: None,
        fit: None,
        info,
    }
}

struct NoTopics;

#[async_trait]
impl Transport for NoTopics {
    async fn prepare(&self, _: &RunSpec, rate: Rate) -> Result<String, Failure> {
        Ok(rate.to_string())
    }

    async fn clean_up(&self, _: &RunSpec, _: Rate) -> Result<(), Failure> {
        Ok(())
    }

    async fn abandon(&self, _: &RunSpec, _: Rate) {}
}

/// A worker's handle on a role, which is a task.
pub(super) struct StubRole {
    events: mpsc::UnboundedReceiver<Event>,
    start_us: watch::Sender<Option<i64>>,
    task: JoinSet<()>,
}

impl StubRole {
    pub(super) fn start(role: &Role, world: Arc<World>) -> Self {
        let (reporter, events) = mpsc::unbounded_channel();
        let start_us = watch::Sender::new(None);
        let mut task = JoinSet::new();
        task.spawn(play(role.clone(), start_us.subscribe(), reporter, world));
        Self {
            events,
            start_us,
            task,
        }
    }
}

#[async_trait]
impl Worker for StubRole {
    async fn next(&mut self) -> io::Result<ChildEvent> {
        match self.events.recv().await {
            Some(event) => Ok(ChildEvent::Event(event)),
            None => Ok(ChildEvent::Ended(ExitStatus::from_raw(0))),
        }
    }

    async fn instruct(&mut self, instruction: Instruction) {
        if let Instruction::StartAt { unix_us } = instruction {
            self.start_us.send_replace(Some(unix_us));
        }
    }

    async fn end(mut self: Box<Self>) {
        self.task.shutdown().await;
    }
}

/// Reports progress for [`RUN_SECONDS`], and then a result.
async fn play(
    role: Role,
    mut start_us: watch::Receiver<Option<i64>>,
    reporter: mpsc::UnboundedSender<Event>,
    world: Arc<World>,
) {
    let report = |event| drop(reporter.send(event));
    report(Event::Ready);
    if role.kind == Kind::Producer {
        let start_us = start_us.wait_for(Option::is_some).await.unwrap().unwrap();
        let start_ns = role.anchor.ns_at(start_us).unwrap();
        sleep(Duration::from_nanos(start_ns - s3mq_clock::monotonic_ns())).await;
        locked(&world.starts_ns).push(start_ns);
    }
    for _ in 0..RUN_SECONDS {
        wait(1).await;
        report(Event::progress(0, Duration::ZERO));
    }

    for file in files_of(&role) {
        fs::write(partial_name(&file.path), "# no figures\n").unwrap();
    }
    if role.kind == Kind::Producer {
        report(produced(&role));
    } else {
        report(consumed());
    }
}

fn produced(role: &Role) -> Event {
    Event::Produced(Box::new(Produced {
        by: ProducerEpoch {
            producer: role.number.into(),
            epoch: Default::default(),
        },
        summary: ProducerSummary {
            planned: MESSAGES,
            committed: MESSAGES,
            sending_seconds: RUN_SECONDS as f64,
            ..Default::default()
        },
        times: None,
    }))
}

fn consumed() -> Event {
    let summary = ConsumerSummary {
        ended: Ended::EndOfStream,
        received: MESSAGES,
        ..Default::default()
    };
    let mut sample = Sample::default();
    sample.latencies.record(LATENCY_US, MESSAGES);
    Event::Consumed {
        consumed: Box::new(Consumed {
            summary,
            sample: Some(sample),
        }),
        lost_is_incomplete: false,
    }
}
