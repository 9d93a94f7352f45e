//! Input that s3mq could misread, and what it says about it.

use rustix::process::Signal;

use crate::support::harness::{Finished, s3mq};
use crate::support::store::Store;

#[test]
fn a_variable_may_have_either_name_of_its_option() {
    for (usual, released, line) in [
        ("S3MQ_DURATION", "S3MQ_SECONDS_TO_STREAM", "\nseconds-to-stream = \"7s\""),
        ("S3MQ_COMMIT_INTERVAL", "S3MQ_AUTOCOMMIT_DURATION_MS", "\nautocommit-duration-ms = \"7s\""),
    ] {
        for values in [["7s", ""], ["", "7s"], ["9s", "7s"]] {
            let plan =
                s3mq("plan --rate 10 --print-config").env(usual, values[0]).env(released, values[1]).run();
            plan.exits(0).check(plan.stdout.contains(line), format_args!("{usual}: {values:?}"));
        }
    }
}

fn plan_with_file(text: &str) -> Finished {
    let plan = s3mq("plan --rate 10 --config topic.toml");
    std::fs::write(plan.path("topic.toml"), text).unwrap();
    plan.run()
}

#[test]
fn a_typo_gets_the_name_that_was_meant() {
    s3mq("bnech").run().refuses(&["'bench'"]);
    s3mq("plan --rate 10 --durration 5s").run().refuses(&["'--duration'"]);
    s3mq("plan --rate 10 --comit_interval=5s").run().refuses(&["'--commit-interval'"]);
    s3mq("plan --rate 10 --s3-backend embeded").run().refuses(&["'embedded'"]);
    plan_with_file("comit-interval = '1s'").exits(2).complains(&["did you mean `commit-interval`?"]);
}

#[test]
fn an_ignored_variable_is_named() {
    for (variables, warning) in [
        (&["S3MQ_DURRATION"][..], "S3MQ_DURRATION is ignored; did you mean S3MQ_DURATION?"),
        (
            &["S3MQ_DURATION", "S3MQ_SECONDS_TO_STREAM"],
            "S3MQ_DURATION is ignored, since S3MQ_SECONDS_TO_STREAM",
        ),
        (&["S3MQ_DURATION", "S3MQ_PRODUCER_ID", "S3MQ_OF_ANOTHER_PROGRAM"], ""),
    ] {
        let plan = variables.iter().fold(s3mq("plan --rate 10"), |plan, name| plan.env(name, "300")).run();
        plan.exits(0).check(plan.stderr.contains(warning), warning);
        plan.check(plan.stderr.is_empty() == warning.is_empty(), "a needless warning");
    }
}

#[test]
fn a_commit_interval_that_could_be_seconds_is_named_with_its_unit() {
    for (plan, is_doubtful) in [
        (s3mq("plan --rate 10 --commit-interval 1").run(), true),
        (s3mq("plan --rate 10 --commit_interval=1").run(), true),
        (s3mq("plan --rate 10").env("S3MQ_COMMIT_INTERVAL", "1").run(), true),
        (s3mq("tune --rate 10 --commit-intervals 1,2,5s --print-config").run(), true),
        (s3mq("tune --rate 10 --commit-intervals 50,100 --print-config").run(), false),
        (plan_with_file("commit-interval = 1"), true),
        (plan_with_file("autocommit-duration-ms = 1"), false),
        (s3mq("plan --rate 10 --autocommit-duration-ms 1").run(), false),
        (s3mq("plan --rate 10 --commit-interval 1ms").run(), false),
        (s3mq("plan --rate 10 --commit-interval 500").run(), false),
    ] {
        plan.exits(0)
            .check(plan.stderr.matches("has no unit").count() == usize::from(is_doubtful), "warnings");
    }
}

#[test]
fn an_objective_that_the_commit_interval_rules_out_is_named_before_the_run() {
    let mut bench = s3mq("bench --rate 100 --slo p99<500ms").spawn();
    bench.wait_for_warning("will probably miss 'p99 < 500 ms'");
    bench.signal(Signal::KILL);
    let bench = bench.finish();
    bench.check(bench.stderr.contains("give a shorter --commit-interval"), "no remedy");
}

#[test]
fn a_consumer_says_that_it_measures_an_earlier_run() {
    let store = Store::start();
    let mut first = store.s3mq("consumer --lake-path used").spawn();
    first.wait_for_event("ready", |_| true);
    store.s3mq("producer --lake-path used --rate 100 --duration 3s").run().exits(0);
    for (consumer, warnings) in [(first.finish(), 0), (store.s3mq("consumer --lake-path used").run(), 1)] {
        consumer
            .exits(0)
            .check(consumer.stderr.matches("older than this consumer").count() == warnings, "warnings");
    }
}
