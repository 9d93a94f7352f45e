//! What `--assert` and `--slo` make of the figures of a run.

use crate::support::benches::without_figures;
use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;

const BENCH: &str = "bench --range-start 1000 --range-end 2000 --range-step 1000 \
                     --seconds-to-stream 1 --autocommit-duration-ms 50 --warmup-seconds 0 --quiet";

#[test]
fn a_failed_assertion_fails_the_bench() {
    let asserting = |assertions: &[&str]| {
        assertions
            .iter()
            .fold(s3mq(BENCH), |bench, assertion| {
                bench.arg("--assert").arg(assertion)
            })
            .run()
    };
    asserting(&["sustained", "p50<60s", "lost=0", "2000:cost<1000000"]).exits(0);
    let one = asserting(&["p50<60s", "2000:p99<1ms"]);
    one.exits(4);
    one.check(
        one.files()
            .contains(&"benchmark-results/2000.json".to_owned()),
        "the results are there",
    );
    let both = asserting(&["p50<1ms"]);
    snapshot!([&one, both.exits(4)].map(|bench| without_figures(&bench.errors())));
}

#[test]
fn a_collapsed_rate_is_never_a_pass() {
    let bench = "bench --s3-backend embedded --rate 100 --seconds-to-stream 2 --autocommit-duration-ms 100 \
                 --drain-timeout-seconds 0.2 --warmup-seconds 0 --quiet --assert p50<60s --assert sustained";
    let slow = "method = 'GET'\nkey = '*.parquet'\ndelay_ms = 3_000";
    let bench = s3mq(bench).delaying(slow).run();
    snapshot!([bench.exits(4).errors()]);
}

#[test]
fn the_objective_of_a_file_counts_in_every_command() {
    let mut texts = Vec::new();
    for objective in ["slo = 'cost<0.01'", "assert = ['cost<0.01']"] {
        let run = |command: &str| {
            let command =
                s3mq(command).args(["--config=topic.toml", "--seconds-to-stream=1", "--quiet"]);
            std::fs::write(command.path("topic.toml"), objective).unwrap();
            command.run()
        };
        for command in [
            "bench --rate 100",
            "tune --rate 100 --commit-intervals 500",
            "capacity --max-rate 1",
        ] {
            let missed = run(command);
            texts.push(without_figures(&missed.exits(4).verdict()));
            missed.check(
                !missed.stdout.contains("doesn't sustain"),
                "it contradicts the verdict",
            );
        }
        let plan = run("plan --rate 100");
        texts.push(lines_with(&plan.exits(0).stdout, "cost <"));
    }
    snapshot!(texts);
}

#[test]
fn a_limit_on_the_cost_is_decided_with_a_long_commit_interval() {
    let bench = s3mq("bench --rate 10 --commit-interval 15s --duration auto --slo cost<3.5").run();
    bench.check(bench.exits(0).stdout.contains('✓'), "it isn't decided");
}
