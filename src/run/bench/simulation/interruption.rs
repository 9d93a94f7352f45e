//! What an interrupted sweep keeps.

use super::*;
use crate::judge::{ResultSet, RunSet};
use crate::results::files::ownership::rates_in;

/// Runs 1,000 messages a second for a minute, of which 6 s are the warm-up, and interrupts the run
/// after `seconds`.
fn interrupt<Play: Future<Output = ()> + Send + 'static>(
    directory: &Path,
    flags: &str,
    seconds: f64,
    script: impl Fn(Actor, Memory) -> Play + Send + Sync,
) {
    let mut info = info_of(&format!(
        "--seconds-to-stream 60 --autocommit-duration-ms 200 {flags}"
    ));
    info.origin.begun = "2030-01-01T00:00:00Z".to_owned();
    let config = Config {
        rates: vec!["1000".parse().unwrap()],
        info,
        ..config_of("", directory)
    };
    let memory = Memory::default();
    let stop = CancellationToken::new();
    let launcher = Fake(|actor| script(actor, memory.clone()));

    s3mq_testkit::run(async {
        let interrupting = async {
            sleep(Duration::from_secs_f64(seconds)).await;
            stop.cancel();
            Instant::now()
        };
        let (SweepOutcome { steps, error }, interrupted) =
            tokio::join!(run_sweep(&config, &memory, &launcher, &stop), interrupting);
        assert_eq!(error, "interrupted");
        assert_eq!(steps.len(), 0);
        assert!(
            interrupted.elapsed() < Duration::from_secs(7),
            "{:?}",
            interrupted.elapsed()
        );
    });

    assert!(memory.topics.lock().unwrap().is_empty(), "topics are left");
}

#[test]
fn the_figures_so_far_are_those_of_a_shorter_rate_and_stay_partial() {
    for (flags, copies) in [("", 1), ("--producers 3 --consumers 2", 2)] {
        let directory = tempfile::tempdir().unwrap();

        interrupt(directory.path(), flags, 20.1, Actor::play);

        let study = ResultSet::read(&[directory.path().to_owned()]).unwrap();
        let step = &study.sweeps[0].first().measured;
        assert!(study.conclusion.is_partial(), "{:?}", step.verdict);
        assert_eq!(
            step.verdict.outcome,
            Outcome::Sustained,
            "{:?}",
            step.verdict
        );

        // Producers that commit together start up to an interval later.
        let sent = step.producer.committed;
        assert!([20_000, 20_200].contains(&sent), "{flags}: {sent}");
        assert_eq!(step.consumer.received, copies * sent, "{flags}");
        // A consumer's warm-up counts from its first message, which may be any producer's.
        let measured = step.consumer.latency.as_ref().unwrap().count;
        let after_warmup = copies * (sent - 6_000);
        assert!(measured.abs_diff(after_warmup) < 10, "{flags}: {measured}");

        crate::report::page::page(&study, &study.answer().unwrap()).unwrap();
        assert!(rates_in(directory.path()).is_empty());
        assert!(RunSet::below(&[directory.path().to_owned()]).is_err());
    }
}

#[test]
fn a_process_without_a_final_report_does_not_delay_the_exit() {
    let directory = tempfile::tempdir().unwrap();
    interrupt(directory.path(), "", 20.1, |actor, memory| async move {
        let _never_ends = actor.connection();
        actor.play(memory).await;
        std::future::pending().await
    });
    assert!(ResultSet::read(&[directory.path().to_owned()]).is_err());
}

#[test]
fn a_loss_outlives_the_consumer_that_has_reported_it() {
    let directory = tempfile::tempdir().unwrap();
    let memory = Memory::default();
    let launcher = Fake(|actor: Actor| {
        let memory = memory.clone();
        async move {
            if actor.role.kind == Kind::Producer {
                return actor.play(memory).await;
            }
            let events = actor.connection();
            events.send(Event::Ready).unwrap();
            sleep(Duration::from_secs(1)).await;
            events.send(Event::Lost { messages: 20 }).unwrap();
        }
    });
    let config = config_of("", directory.path());

    let outcome = s3mq_testkit::run(run_sweep(
        &config,
        &memory,
        &launcher,
        &CancellationToken::new(),
    ));

    let loss = "the consumer had found that at least 20 committed messages were lost";
    assert!(outcome.error.contains("ended early"), "{}", outcome.error);
    assert!(outcome.error.contains(loss), "{}", outcome.error);
}
