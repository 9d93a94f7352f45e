//! How certain the verdict of a short run is, and when `--duration auto` ends a run.

use crate::bench::Bench;

#[test]
fn the_drifting_wait_of_rare_messages_is_no_growth() {
    // Each message comes 23 ms earlier in its interval than the one before.
    let bench = Bench::at(4.4, "--duration 2 --commit-interval 250ms").run();
    bench.is("sustained");
}

#[test]
fn four_commits_show_an_overload() {
    let line = "method = 'PUT'\nkey = '*.parquet'\naction = 'bandwidth'\nbytes_per_second = 42500";
    // Adaptive polling would add a wait of its own to the late commits, and scatter them.
    let bench = Bench::at(100, "--duration 4 --message-size 500 --no-hedging")
        .with("--poll fixed --poll-interval-ms 20")
        .rule(line);
    for arrival in ["uniform", "burst"] {
        let bench = bench.with(&format!("--arrival {arrival}")).run();

        bench.is("degrading");
        assert_eq!(bench.summary["tentative"], "false", "{arrival}");
    }
}

#[test]
fn a_run_of_two_commits_is_tentative_and_bounds_no_tail() {
    let bench = Bench::at(2_000, "--duration 2").run();

    bench.is("sustained");
    assert_eq!(bench.summary["tentative"], "true");
    assert_eq!(bench.summary["p99_high"], "");
    bench.says("Undecided, since the run is too short: ");
    bench.says("to show whether the backlog grows");
    bench.says("try --duration 5m");
    bench.says("p99 latency: ~");
}

#[test]
fn auto_ends_all_producers_after_the_same_message_once_the_objective_is_decided() {
    let bench = Bench::at(
        200,
        "--duration auto --warmup-seconds 1 --commit-interval 500ms",
    );
    let many = "--producers 3 --consumers 2 --keys 9 --partition-by key";
    // The first look decides both limits, since a miss needs no upper end.
    for (limit, roles, objective, code) in
        [("p50<1s", many, "met", 0), ("p99<10ms", "", "missed", 4)]
    {
        let flags = format!("--slo {limit} {roles}");

        let bench = bench.with(&flags).run_to_exit(code);

        bench.is("sustained");
        assert_eq!(bench.summary["objective"], objective, "{flags}");
        bench.has("/producer/sending_seconds", 10.0..=14.0);
        let sent_seconds = bench.number("/producer/sending_seconds");
        assert_eq!(sent_seconds.fract(), 0.0, "{flags}");
        assert_eq!(bench.number("/producer/committed"), 200.0 * sent_seconds);
        assert_eq!(bench.result["unsent"], 0);
        let consumers = bench.result["consumers"].as_array().unwrap().len();
        bench.received(consumers as u64 * 200 * sent_seconds as u64);
    }
}
