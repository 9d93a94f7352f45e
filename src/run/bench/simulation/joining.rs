//! A bench's producers choose group commit as users' producers do, and `plan` predicts the choice.

use super::tables::Bench;
use crate::cost::Deployment;

#[test]
fn producers_join_a_group_if_the_plan_says_so() {
    for (rate, flags, joins) in [
        (400, "--producers 4", true),
        (400, "--producers 3", false),
        (400, "--producers 2 --commit-interval 100ms", true),
        (400, "--producers 4 --group-commit=false", false),
        (40, "--producers 8 --arrival poisson", true),
        (4, "--producers 8", false),
        (
            400,
            "--producers 4 --arrival burst --commit-interval 250ms",
            false,
        ),
    ] {
        let bench = Bench::at(rate, &format!("--duration 60s {flags}"));

        let finished = bench.run();

        let predicted = Deployment::of_run(&bench.info)
            .unwrap()
            .has_group_commit(rate.into());
        assert_eq!(predicted, joins, "{rate}/s with {flags}");
        assert_eq!(
            finished.summary["group_commit"], joins,
            "{rate}/s with {flags}"
        );
        finished.received(u64::from(rate) * 60);
    }
}

#[test]
fn the_warm_up_covers_the_time_that_joining_takes() {
    for (producers, interval_ms) in [(4, 1_000), (16, 250), (2, 100)] {
        let flags =
            format!("--duration 20s --producers {producers} --commit-interval {interval_ms}ms");
        let bench = Bench::at(400, &flags)
            .delaying("PUT", "*", 30)
            .delaying("GET", "*", 15);

        let finished = bench.run();

        let producer = &finished.step.producer;
        let intervals = bench.info.spec.timing.warmup_seconds * 1e3 / f64::from(interval_ms);
        let files_alone = (producer.files - producer.grouped_files) as f64;
        assert!(files_alone > 0.0, "{flags}");
        assert!(
            files_alone < intervals * f64::from(producers),
            "{flags}: {files_alone}"
        );
    }
}

#[test]
fn the_races_before_joining_are_not_taken_for_an_uneven_cost() {
    let bench = Bench::at(200, "--duration 30s --producers 4")
        .delaying("PUT", "*", 30)
        .delaying("GET", "*", 15);

    let thirds = bench.run().step.thirds_usd_per_month.unwrap();

    assert!(thirds[0] < 1.1 * thirds[2], "{thirds:?}");
}

#[test]
fn handlers_that_refuse_messages_carry_the_rate_and_lose_nothing() {
    for kind in ["shared", "key_shared"] {
        let bench = Bench::at(
            200,
            &format!(
                "--duration 30s --keys 1000 --subscription a --subscription-type {kind} \
                 --receivers 8 --work-time-us 20000 --nack-rate 0.01"
            ),
        );

        let finished = bench.run();

        finished.is("sustained");
        finished.has("/consumer/subscription/acknowledged", 6_000.0..=6_000.0);
        finished.has("/consumer/subscription/redelivered", 30.0..=100.0);
    }
}
