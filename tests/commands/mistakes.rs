//! Input that s3mq could misread, and what it says about it.

use rustix::process::Signal;

use crate::support::excerpts::{grouped, lines_with};
use crate::support::harness::{Finished, s3mq};

#[test]
fn a_variable_may_have_either_name_of_its_option() {
    for (usual, released, line) in [
        (
            "S3MQ_DURATION",
            "S3MQ_SECONDS_TO_STREAM",
            "\nduration = \"7s\"",
        ),
        (
            "S3MQ_COMMIT_INTERVAL",
            "S3MQ_AUTOCOMMIT_DURATION_MS",
            "\ncommit-interval = \"7s\"",
        ),
    ] {
        for values in [["7s", ""], ["", "7s"], ["9s", "7s"]] {
            let plan = s3mq("plan --rate 10 --print-config")
                .env(usual, values[0])
                .env(released, values[1])
                .run();
            plan.exits(0).check(
                plan.stdout.contains(line),
                format_args!("{usual}: {values:?}"),
            );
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
    snapshot!([
        s3mq("bnech").run().refusal(),
        s3mq("plan --rate 10 --durration 5s").run().refusal(),
        s3mq("plan --rate 10 --comit_interval=5s").run().refusal(),
        s3mq("plan --rate 10 --s3-backend embeded").run().refusal(),
        plan_with_file("comit-interval = '1s'").failure(2)
    ]);
}

#[test]
fn an_ignored_variable_is_named() {
    let plan = |variables: &[&str]| {
        variables
            .iter()
            .fold(s3mq("plan --rate 10"), |plan, name| plan.env(name, "300"))
            .run()
    };
    snapshot!([
        plan(&["S3MQ_DURRATION"]).exits(0).errors(),
        plan(&["S3MQ_DURATION", "S3MQ_SECONDS_TO_STREAM"])
            .exits(0)
            .errors(),
    ]);
    let silent = plan(&[
        "S3MQ_DURATION",
        "S3MQ_PRODUCER_ID",
        "S3MQ_OF_ANOTHER_PROGRAM",
    ]);
    silent
        .exits(0)
        .check(silent.stderr.is_empty(), "a needless warning");
}

#[test]
fn a_commit_interval_that_could_be_seconds_is_named_with_its_unit() {
    let mut texts = Vec::new();
    for (plan, is_doubtful) in [
        (s3mq("plan --rate 10 --commit-interval 1").run(), true),
        (s3mq("plan --rate 10 --commit_interval=1").run(), true),
        (
            s3mq("plan --rate 10")
                .env("S3MQ_COMMIT_INTERVAL", "1")
                .run(),
            true,
        ),
        (plan_with_file("commit-interval = 1"), true),
        (plan_with_file("commit-interval = 1.0"), true),
        (plan_with_file("commit-interval = '1,000'"), false),
        (plan_with_file("autocommit-duration-ms = 1"), false),
        (
            s3mq("plan --rate 10 --autocommit-duration-ms 1").run(),
            false,
        ),
        (s3mq("plan --rate 10 --commit-interval 1ms").run(), false),
        (s3mq("plan --rate 10 --commit-interval 500").run(), false),
    ] {
        let expected_warnings = usize::from(is_doubtful);
        plan.exits(0);
        plan.check(plan.complaints().len() == expected_warnings, "warnings");
        texts.push(plan.errors());
    }

    snapshot!(grouped(texts));
}

#[test]
fn an_objective_that_the_commit_interval_rules_out_is_named_before_the_run() {
    let mut bench = s3mq("bench --rate 100 --slo p99<500ms").spawn();
    bench.wait_for_warning("p99 < 500 ms");
    bench.signal(Signal::KILL);
    snapshot!([lines_with(&bench.finish().stderr, "p99 < 500 ms")]);
}

#[test]
fn an_objective_with_the_wrong_sign_gets_a_warning() {
    let objectives = [
        "--slo p99>1s --slo achieved<5",
        "--slo p99<5s --slo achieved>5 --slo lost=0 --assert p99>1s",
    ];
    snapshot!(objectives.map(|flags| {
        s3mq(&format!("plan --rate 10 {flags}"))
            .run()
            .exits(0)
            .errors()
    }));
}

#[test]
fn a_misread_list_or_a_shortened_name_gets_a_hint() {
    let from_file = s3mq("plan --config topic.toml");
    std::fs::write(from_file.path("topic.toml"), r#"rates = ["2,500", "10"]"#).unwrap();
    let plans = [
        from_file,
        s3mq("plan --rates").arg("2,500, 7,500"),
        s3mq("plan --rate 10 --commit-interval").arg("1s 100ms"),
        s3mq("plan --rate 1k,2k"),
        s3mq("bench --rate 1k --warmup 5s"),
        s3mq("plan --rate 1k --lease 5s"),
        s3mq("plan --rate 1k --commit-intervals 200,400"),
        s3mq("plan --rate 1k --commit-interval 200,400"),
    ];
    snapshot!(plans.map(|plan| plan.run().stderr));
}

#[test]
fn varied_values_get_the_warnings_and_the_hints_of_their_options() {
    let too_many: Vec<_> = (1..=10_000).map(|number| number.to_string()).collect();
    let flags = [
        "--vary=keys=100, 2,500, 7,500",
        "--vary=message-size=32,64,128KB",
        "--vary=retention=1d,7200,14400",
        "--vary=commit-interval=1,5",
        "--producers=1,4",
        &format!("--vary=keys={}", too_many.join(",")),
    ];
    snapshot!(flags.map(|flag| s3mq("plan --rate 10").arg(flag).run().stderr));
}
