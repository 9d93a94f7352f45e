//! Runs sweeps on a paused clock, with tasks in place of processes. The tests in this file use a
//! transport in memory. Most of the modules use Delta tables, through [`tables::Bench`].

mod averages;
mod bills;
mod calibration;
mod choices;
mod commits;
mod directories;
mod groups;
mod interruption;
mod joining;
mod pauses;
mod plans;
mod rows;
mod savings;
mod services;
mod stalls;
mod sure;
mod tables;
mod verdicts;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::*;
use crate::fixtures::info_with_objective;
use crate::report;
use crate::report::answer::Answer;
use crate::results::events::Event;
use crate::results::record::CommandKind;
use crate::results::result::{Outcome, StepReport};
use crate::run::launch::Launcher;
use crate::run::launch::fake::{Actor, Fake};
use crate::spec::options::defaults;
use crate::spec::role::Kind;
use crate::spec::tests::info_of;
use crate::transport::Transport;
use crate::transport::memory::Memory;

/// A sweep of the rates 1,000 and 2,000.
pub(crate) fn config_of(flags: &str, directory: &Path) -> Config {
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
        info: info_of(&format!(
            "--seconds-to-stream 0.5 --autocommit-duration-ms 10 {flags}"
        )),
    }
}

/// All findings and tables of these rates.
fn findings_text(info: &RunInfo, steps: &[StepReport]) -> String {
    let sweep = crate::fixtures::sweep_of("", steps, info);
    let tables = report::findings::render_sweep(info, &sweep.rates);
    let answer = crate::fixtures::answer_of(crate::judge::Kind::Sweep, vec![sweep]);
    format!("{answer}\n{tables}")
}

/// How a sweep ended.
#[derive(Debug)]
pub(crate) struct SweepOutcome {
    /// The finished rates.
    pub(crate) steps: Vec<StepReport>,
    /// The error's text, which is empty if the sweep succeeded.
    pub(crate) error: String,
}

pub(crate) async fn run_sweep(
    config: &Config,
    transport: &dyn Transport,
    launcher: &dyn Launcher,
    stop: &CancellationToken,
) -> SweepOutcome {
    let quiet = true;
    let mut console = Console::new(quiet);
    let mut recorder = Recorder::new(CommandKind::Bench, config, str::to_owned);
    let running = async {
        unless_stopped(stop, transport.check(&config.info.spec, &config.rates)).await?;
        for &rate in &config.rates {
            let run = run::RunTask {
                config,
                rate,
                transport,
                launcher,
                stop,
                console: &mut console,
                recorder: &mut recorder,
            };
            run.execute().await?;
        }
        Ok(())
    };
    let failure: Option<Failure> = running.await.err();
    recorder.end(failure.as_ref()).unwrap();
    SweepOutcome {
        steps: recorder.into_steps(),
        error: failure.map(|failure| failure.message).unwrap_or_default(),
    }
}

/// Runs a sweep whose roles follow `script`, and checks that no topic and no role is left behind.
async fn sweep<Play: Future<Output = ()> + Send + 'static>(
    flags: &str,
    memory: Memory,
    script: impl Fn(Actor, Memory) -> Play + Send + Sync,
) -> (Vec<StepReport>, String) {
    let directory = tempfile::tempdir().unwrap();
    let launcher = &Fake(|actor| script(actor, memory.clone()));
    let config = config_of(flags, directory.path());
    let SweepOutcome { steps, error } =
        run_sweep(&config, &memory, launcher, &CancellationToken::new()).await;

    assert!(memory.topics.lock().unwrap().is_empty(), "topics are left");
    assert_eq!(Arc::strong_count(&memory.topics), 1, "roles are left");
    assert_eq!(
        crate::results::files::ownership::rates_in(directory.path()).len(),
        steps.len()
    );
    (steps, error)
}

/// Whether the store answers a role, according to that role's reports.
#[derive(Clone, Copy)]
enum StoreState {
    Up,
    Down,
}

/// Reports progress for `seconds`, or until the role is asked to end.
async fn linger(actor: &Actor, seconds: u64, store: StoreState) {
    for second in 0..seconds {
        if actor.stop.is_cancelled() {
            return;
        }
        let unanswered = match store {
            StoreState::Up => Duration::ZERO,
            StoreState::Down => Duration::from_secs(second),
        };
        actor.report(Event::progress(0, unanswered));
        sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn each_consumer_gets_all_messages_of_its_topic() {
    let (steps, error) = s3mq_testkit::run(sweep(
        "--producers 4 --consumers 3",
        Memory::default(),
        Actor::play,
    ));
    assert_eq!(error, "");
    let counts: Vec<_> = steps
        .iter()
        .map(|step| (step.producer.committed, step.consumer.received))
        .collect();
    assert_eq!(counts, [(500, 1_500), (1_000, 3_000)]);
    assert!(steps.iter().all(|step| step.consumer.is_whole()));
}

#[s3mq_testkit::test]
async fn a_consumer_receives_although_each_check_of_its_end_outlasts_a_tick() {
    let memory = Memory {
        check_time: Some(Duration::from_secs(2)),
        ..Memory::default()
    };

    let (steps, error) = sweep("", memory, Actor::play).await;

    assert_eq!(error, "");
    assert_eq!(steps[0].consumer.received, 500);
}

#[test]
fn a_dropped_or_doubled_batch_makes_a_rate_lossy() {
    for copies in [0, 2] {
        let memory = Memory {
            copies: Some(copies),
            ..Memory::default()
        };

        let (steps, _) = s3mq_testkit::run(sweep("", memory, Actor::play));

        let step = &steps[0];
        let consumer = &steps[0].consumer;
        assert_eq!(step.verdict.outcome, Outcome::Lossy);
        assert_eq!(
            consumer.received + consumer.lost() - consumer.integrity.duplicated(),
            500
        );
        assert_eq!(consumer.lost() > 0, copies == 0, "{copies} copies");
        assert_eq!(
            consumer.integrity.duplicated() > 0,
            copies == 2,
            "{copies} copies"
        );
    }
}

#[test]
fn the_answer_names_duplicates_unless_another_rate_has_lost_messages() {
    let [dropped, doubled] = [0, 2].map(|copies| {
        let memory = Memory {
            copies: Some(copies),
            ..Memory::default()
        };
        let (steps, _) = s3mq_testkit::run(sweep("", memory, Actor::play));
        steps
    });
    let headline = |steps| {
        Answer::from_steps(steps, &info_with_objective(&[]))
            .headline()
            .to_owned()
    };
    let steps = [&doubled[0], &dropped[1]];
    assert_eq!(
        headline(&steps[..1]),
        "At 1,000 messages/s, messages were duplicated."
    );
    assert_eq!(
        headline(&steps),
        "At 2,000 messages/s, messages were lost, duplicated or reordered."
    );
}

#[s3mq_testkit::test]
async fn a_silent_role_is_named_and_finished_rates_stay() {
    struct Case {
        silent: Kind,
        is_ready: bool,
        problem: &'static str,
    }
    let cases = [
        Case {
            silent: Kind::Producer,
            is_ready: true,
            problem: "the producer has said nothing for 210 s; is it stopped (SIGSTOP) or frozen?",
        },
        Case {
            silent: Kind::Consumer,
            is_ready: true,
            problem: "the consumer has said nothing for 210 s; is it stopped (SIGSTOP) or frozen?",
        },
        Case {
            silent: Kind::Consumer,
            is_ready: false,
            problem: "the consumer was not ready within 150 s",
        },
    ];

    for Case {
        silent,
        is_ready,
        problem,
    } in cases
    {
        let (steps, error) = sweep("", Memory::default(), |actor, memory| async move {
            if actor.role.rate.per_second() < 2e3 {
                return actor.play(memory).await;
            }
            if is_ready {
                actor.report(Event::Ready);
            }
            if actor.role.kind != silent {
                linger(&actor, u64::MAX, StoreState::Up).await;
            }
            std::future::pending().await
        })
        .await;

        assert_eq!(steps.len(), 1);
        assert_eq!(error, format!("rate 2000: {problem}"));
    }
}

#[s3mq_testkit::test]
async fn a_producer_that_reports_may_take_an_hour() {
    let began = Instant::now();
    let (steps, error) = sweep("", Memory::default(), |actor, memory| async move {
        actor.report(Event::Ready);
        linger(&actor, 3_600, StoreState::Up).await;
        actor.starting_now().play(memory).await;
    })
    .await;

    assert_eq!(error, "");
    assert_eq!(steps[1].consumer.received, 1_000);
    assert!(began.elapsed() >= Duration::from_secs(7_200));
}

#[s3mq_testkit::test]
async fn a_consumer_that_misses_the_drain_deadline_collapses_its_rate_unless_the_store_was_down() {
    for (seconds, store, collapses) in [
        (50, StoreState::Up, false),
        (70, StoreState::Up, true),
        (170, StoreState::Down, false),
        (190, StoreState::Down, true),
    ] {
        let (steps, error) = sweep(
            "--consumers 2",
            Memory::default(),
            |actor, mut memory| async move {
                if actor.role.number == 2 {
                    actor.report(Event::Ready);
                    linger(&actor, seconds, store).await;
                }
                if actor.stop.is_cancelled() {
                    // The consumer has received nothing.
                    memory = Memory::default();
                    memory
                        .prepare(&actor.role.spec, actor.role.rate)
                        .await
                        .unwrap();
                }
                actor.play(memory).await;
            },
        )
        .await;

        assert_eq!(error, "", "{seconds} s");
        assert_eq!(steps.len(), 2, "{seconds} s");
        let verdict = &steps[0].verdict;
        assert_eq!(
            verdict.outcome == Outcome::Collapsed,
            collapses,
            "{seconds} s: {verdict:?}"
        );
        let reasons = verdict.reasons.concat();
        let names_consumer = reasons.contains("consumer 2 of 2 had not caught up");
        assert_eq!(names_consumer, collapses, "{seconds} s: {verdict:?}");
    }
}
