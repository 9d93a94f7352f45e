//! How certain a run with real roles is: its trend, and `--duration auto`.

use super::tables::Bench;
use super::*;

#[test]
fn the_drifting_wait_of_rare_messages_is_no_growth() {
    // Each message comes 23 ms earlier in its interval than the one before.
    let mut bench = Bench::at(1, "--seconds-to-stream 2 --autocommit-duration-ms 250");
    bench.rate = "4.4".parse().unwrap();
    bench.run().is("sustained");
}

#[test]
fn four_commits_show_an_overload() {
    for arrival in ["uniform", "burst"] {
        let bench = Bench::at(
            100,
            &format!("--seconds-to-stream 4 --message-size 500 --arrival {arrival}"),
        )
        .unhedged();
        let finished = bench
            .rule(
                "method = 'PUT'\nkey = '*.parquet'\naction = 'bandwidth'\nbytes_per_second = 42500",
            )
            .run();
        finished.is("degrading");
        assert_eq!(finished.summary["tentative"], false, "{arrival}");
    }
}

#[test]
fn a_run_of_two_commits_is_tentative_and_bounds_no_tail() {
    let finished = Bench::at(2_000, "--seconds-to-stream 2").run();

    finished.is("sustained");
    assert_eq!(finished.summary["tentative"], true);
    assert!(finished.summary["p99_high"].is_null());
    for words in [
        "Undecided, since the run is too short: ",
        "to show whether the backlog grows",
        "try --duration 5m",
        "p99 latency: ~",
    ] {
        finished.says(words);
    }
}

#[test]
fn auto_ends_all_producers_after_the_same_message_once_the_objective_is_decided() {
    // A miss needs no upper end, and so is decided at the first look.
    for (objective, flags, seconds) in [
        (
            "p50<1s",
            "--producers 3 --consumers 2 --keys 9 --partition-by key",
            10.0..15.0,
        ),
        ("p99<10ms", "", 10.0..15.0),
        ("p99<1s", "", 25.0..35.0),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mut info = info_of(&format!(
            "--seconds-to-stream 600 --warmup-seconds 1 --autocommit-duration-ms 100 {flags}"
        ));
        info.spec.timing.until_decided = true;
        info.goals.objective = vec![objective.to_owned()];
        let config = Config {
            rates: vec!["200".parse().unwrap()],
            info,
            ..config_of("", directory.path())
        };
        let memory = Memory::default();
        let launcher = Fake(|actor: Actor| actor.play(memory.clone()));

        let SweepOutcome { steps, error } = s3mq_testkit::run(run_sweep(
            &config,
            &memory,
            &launcher,
            &CancellationToken::new(),
        ));

        assert_eq!(error, "");
        let step = &steps[0];
        let sent = steps[0].producer.sending_seconds;
        assert!(seconds.contains(&sent), "{objective}: {sent} s");
        assert_eq!(sent.fract(), 0.0, "{objective}: {sent} s");
        assert_eq!(step.producer.committed, 200 * sent as u64);
        assert_eq!(step.unsent, 0);
        assert_eq!(step.consumer.received, step.to_receive());
        assert_eq!(step.verdict.outcome, Outcome::Sustained);
        let decided = crate::fixtures::judged(step, &[objective])
            .assessment
            .decision();
        assert_ne!(decided, crate::judge::Decision::Undecided, "{objective}");
    }
}
