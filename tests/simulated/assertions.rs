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
            let command = s3mq(command).args(["--config=topic.toml", "--seconds-to-stream=1"]);
            let topic = format!("{objective}\nquiet = true");
            std::fs::write(command.path("topic.toml"), topic).unwrap();
            command.run()
        };

        for command in ["bench --rate 100", "capacity --max-rate 1"] {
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

fn run_with_rule(command: &str, rule: &str) -> crate::support::harness::Finished {
    let command = s3mq(&format!("{command} --faults faults.toml"));
    let rule = format!("[[rule]]\nmethod = 'PUT'\n{rule}");
    std::fs::write(command.path("faults.toml"), rule).unwrap();
    command.run()
}

#[test]
fn fewer_commits_are_no_saving_unless_the_interval_is_auto() {
    let slow = "key = '*.parquet'\naction = 'delay'\ndelay_ms = 200";
    let bench = "bench --rate 100 --duration 15 --slo cost<200 --commit-interval";
    let fixed = run_with_rule(&format!("{bench} 100ms"), slow);
    let result = fixed.exits(4).result(100);
    let usd = |field: &str| result["result"][field]["usd_per_month"].as_f64().unwrap();
    assert!(usd("bill") < 200.0);
    assert!(
        (280.0..295.0).contains(&usd("fewer_commits")),
        "{}",
        usd("fewer_commits")
    );

    let auto = run_with_rule(&format!("{bench} auto"), slow);
    assert!(auto.result(100)["result"]["fewer_commits"].is_null());
}

#[test]
fn a_run_until_decided_does_not_end_during_a_stall() {
    let bench = run_with_rule(
        "bench --rate 200 --duration auto --commit-interval 200ms --slo p50<1s",
        "key = '*/_delta_log/*.json'\nnth = [40]\naction = 'stall'\nseconds = 3",
    );
    bench.check(
        bench.marked_headline().unwrap().starts_with('✓'),
        "a decided answer",
    );
}

#[test]
fn a_plan_names_a_crowded_table_and_counts_retention() {
    let plan = "plan --rate 3200 --producers 16 --commit-interval 100ms";
    let says = |options: &str, words| {
        let text = s3mq(&format!("{plan} {options}")).run().stdout;
        text.replace("\n  ", " ").contains(words)
    };
    assert!(says("--group-commit=false", "21 commits a second, not 160"));
    assert!(says("", "with group commit"));
    assert!(!says("", "commits a second"));

    let [plain, kept] = ["--json", "--json --retention 7d"].map(|options| {
        let text = s3mq(&format!("{plan} {options}")).run().stdout;
        let json: serde_json::Value = serde_json::from_str(&text).unwrap();
        json["per_second"][0]["gets"].as_f64().unwrap()
    });
    assert!(kept > plain);
}

#[test]
fn a_stall_before_the_steady_state_is_not_billed_twice() {
    run_with_rule(
        "bench --rate 100 --duration 8 --commit-interval 100ms --assert cost<320",
        "key = '*/_delta_log/*.json'\nnth = [20]\naction = 'stall'\nseconds = 3",
    )
    .exits(0);
}

#[test]
fn a_slow_store_is_billed_for_all_that_a_table_takes() {
    run_with_rule(
        "bench --rate 100 --duration 10 --commit-interval 20 --store-model s3-standard --assert cost<570",
        "key = '*.parquet'\naction = 'delay'\ndelay_ms = 200",
    ).exits(4);
}

#[test]
fn the_headline_says_what_decided_the_exit_code() {
    let bench = "bench --duration 20 --subscription a --work-time-us 300000";
    let passed = s3mq(&format!("{bench} --rates 2,4 --assert p50<100s")).run();
    let failed = s3mq(&format!("{bench} --rates 4,8 --assert p50<8s")).run();
    for (bench, words) in [
        (
            passed.exits(0),
            "handlers are too slow for 4. The checks of --assert still pass",
        ),
        (
            failed.exits(4),
            "✗ The check 'p50 < 8 s' is missed for rate 8",
        ),
    ] {
        bench.check(bench.marked_headline().unwrap().contains(words), words);
    }
}
