//! `--commit-interval fit`, and runs that last as long as their objective needs.

use serde_json::Value;

use crate::support::benches::{json_lines, without_figures};
use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, S3mq, s3mq};

/// A topic on modelled S3. Its p75 needs few commits, which keeps the simulation short.
const PLANNED_TOPIC: &str = "--store-model s3-standard --rate 20";
const TOPIC: &str = "--store-model s3-standard --rate 20 --percentiles 50,75,99";

fn fit(options: &str) -> S3mq {
    s3mq(&format!("bench {TOPIC} --commit-interval fit {options}"))
}

fn interval_ms(result: &Value) -> u64 {
    result["run"]["autocommit_duration_ms"].as_u64().unwrap()
}

fn sending_seconds(bench: &Finished) -> f64 {
    let result = bench.result(20);
    result["result"]["producer"]["sending_seconds"]
        .as_f64()
        .unwrap()
}

/// The command, with a fault rule for the embedded store.
fn with_rule(command: S3mq, rule: &str) -> S3mq {
    let file = command.path("faults.toml");
    std::fs::write(&file, format!("[[rule]]\n{rule}")).unwrap();
    command.arg("--faults").arg(file)
}

#[test]
fn a_fitted_interval_meets_the_objective_and_a_clearly_longer_one_does_not() {
    let bench = fit("--slo p99<1s --json").run();

    let rows = json_lines(bench.exits(0));
    assert_eq!(rows.len(), 1);
    assert_eq!(rows[0]["objective"], "met");
    let result = bench.result(20);
    assert_eq!(result["run"]["fit"], "longest");
    let fitted_ms = interval_ms(&result);
    let report = Finished::report_text(&bench.path("benchmark-results"));
    assert!(report.contains(&format!("commit interval {fitted_ms} ms")));
    assert!(report.contains(&format!("commit_interval={}", fitted_ms as f64 / 1e3)));
    assert_eq!(lines_with(&bench.stderr, "a run of").lines().count(), 1);

    let longer_ms = fitted_ms * 5 / 4;
    let longer = format!("bench {TOPIC} --slo p99<1s --commit-interval {longer_ms}");
    s3mq(&longer).run().exits(4);

    let plan = format!("plan {PLANNED_TOPIC} --slo p99<1s --commit-interval fit --json");
    let planned = json_lines(s3mq(&plan).run().exits(0)).remove(0);
    let planned_ms = planned["autocommit_duration_ms"].as_u64().unwrap();
    assert!(
        planned_ms.abs_diff(fitted_ms) < fitted_ms / 10,
        "{planned_ms} {fitted_ms}"
    );
}

#[test]
fn an_interval_is_corrected_once_if_the_store_is_slower_than_in_the_trials() {
    let slower = "action = 'delay'\nmethod = 'PUT'\nkey = '*.parquet'\nafter = 110\ndelay_ms = 300";

    let bench = with_rule(fit("--slo p75<1s"), slower).run();

    let runs = lines_with(&bench.exits(0).stderr, "a run of");
    assert_eq!(runs.lines().count(), 2, "{runs}");
    assert!(interval_ms(&bench.result(20)) < 650, "{runs}");
    bench.check(bench.marked_headline().unwrap().starts_with('✓'), "met");
}

#[test]
fn a_stall_in_the_first_trial_leaves_the_second_near_the_final_interval() {
    let stall = "action = 'delay'\nmethod = 'PUT'\nafter = 10\nuntil = 11\ndelay_ms = 1200";
    let command = fit("--slo p99<1s").env("SIMULATION_SIGTERM_AT", "60");

    let bench = with_rule(command, stall).run();

    let second_trial_ms = interval_ms(&bench.exits(130).json("benchmark-results/20.json.partial"));
    assert!(second_trial_ms > 700, "{second_trial_ms}");
}

#[test]
fn a_stall_in_the_second_trial_shortens_the_interval_only_a_little() {
    let stall = "action = 'delay'\nmethod = 'PUT'\nafter = 60\nuntil = 62\ndelay_ms = 2000";

    let bench = with_rule(fit("--slo p99<1s --duration 90s"), stall).run();

    let (_, second_trial) = bench.stderr.split_once("a trial of 85 s").unwrap();
    let (second_trial, _) = second_trial.split_once("a run of").unwrap();
    assert!(second_trial.contains("p99 ~2."), "{second_trial}");
    let fitted_ms = interval_ms(&bench.result(20));
    assert!(fitted_ms > 650, "{fitted_ms}");
}

#[test]
fn the_limit_of_a_lower_rate_shortens_the_interval_too() {
    let limits = "--assert 20:p75<500ms --assert 40:p75<5s --duration 20s";
    let bench = s3mq(&format!(
        "bench --store-model s3-standard --rates 20,40 --commit-interval fit {limits}"
    ));

    assert!(interval_ms(&bench.run().exits(0).result(20)) < 500);
}

const MINIO_AT_S3_PRICES: &str = "--store-model minio-lan --prices s3-standard";

fn short_fit(store: &str, topic: &str) -> Finished {
    s3mq(&format!(
        "bench {store} {topic} --commit-interval fit --duration 60s --json"
    ))
    .run()
}

fn usd(bench: &Finished, column: &str) -> f64 {
    json_lines(bench.exits(0))[0][column].as_f64().unwrap()
}

#[test]
#[ignore = "slow"]
fn a_fit_to_a_faster_store_is_billed_for_the_settings_that_s3_would_need() {
    // Four quiet producers would race on S3, so they get group commit only there.
    for (rate, options, needs_group_commit) in [
        (20, "--slo p75<400ms", false),
        (30, "--slo p75<330ms --producers 4", true),
    ] {
        let topic = &format!("--rate {rate} {options}");
        let on_s3 = short_fit("--store-model s3-standard", topic);
        let on_minio = short_fit(MINIO_AT_S3_PRICES, topic);

        let s3_usd = usd(&on_s3, "bill_usd_per_month");
        let billed_usd = usd(&on_minio, "bill_with_all_commits_usd_per_month");
        assert!(
            (billed_usd / s3_usd - 1.0).abs() < 0.1,
            "{topic}: {billed_usd} {s3_usd}"
        );
        let priced_fit = &on_minio.result(rate)["result"]["fewer_commits"]["priced_fit"];
        assert_eq!(priced_fit["group_commit"] == true, needs_group_commit);
        let report = Finished::report_text(&on_minio.path("benchmark-results"));
        assert!(report.contains("S3 Standard would need a commit interval of about"));
        assert!(report.contains("for further commits that the higher bill includes"));
    }
}

#[test]
fn an_objective_beyond_the_reach_of_s3_raises_the_bill_only_at_its_prices() {
    let topic = "--rate 20 --slo p75<120ms";

    let priced = short_fit(MINIO_AT_S3_PRICES, topic);
    let unpriced = short_fit("--store-model minio-lan", topic);

    let counted_usd = usd(&priced, "bill_usd_per_month");
    assert!(usd(&priced, "bill_with_all_commits_usd_per_month") > 1.2 * counted_usd);
    let report = Finished::report_text(&priced.path("benchmark-results"));
    assert!(report.contains("S3 Standard would probably miss the objective"));
    assert!(unpriced.exits(0).result(20)["result"]["fewer_commits"].is_null());
}

#[test]
fn a_dry_run_of_a_fit_needs_no_model_and_names_the_trials() {
    let bench = s3mq("bench --rate 20 --slo p99<1s --commit-interval fit --dry-run").run();

    let stdout = &bench.exits(0).stdout;
    bench.check(stdout.contains("two minutes of trials"), "the trials");
}

#[test]
fn a_stall_that_leaves_the_run_undecided_shortens_the_interval_only_a_little() {
    let stall = "action = 'delay'\nmethod = 'PUT'\nafter = 200\nuntil = 201\ndelay_ms = 2200";

    let bench = with_rule(fit("--slo p99<1s"), stall).run();

    let result = bench.exits(0).result(20);
    assert_eq!(result["run"]["fit"], "corrected");
    assert!(interval_ms(&result) > 500, "{}", interval_ms(&result));
    bench.check(bench.said().contains("first run at a longer"), "the note");
}

#[test]
fn a_loss_in_a_trial_stays_the_result() {
    let loses_files =
        "action = 'status'\nstatus = 404\nmethod = 'GET'\nkey = '*.parquet'\nafter = 5";

    let bench = with_rule(fit("--slo p75<1s"), loses_files).run();

    bench.exits(3);
    assert_eq!(bench.result(20)["run"]["fit"], "trial");
}

#[test]
fn the_answer_says_how_fast_the_store_is_if_no_interval_will_do() {
    let bench = fit("--slo p75<80ms --duration 20s").run();
    let plan = s3mq(&format!(
        "plan {PLANNED_TOPIC} --slo p75<80ms --slo p99<5s --commit-interval fit"
    ))
    .run();

    assert_eq!(bench.exits(4).result(20)["run"]["fit"], "shortest");
    let answers = [
        lines_with(&bench.stdout, "No commit interval"),
        lines_with(&plan.exits(0).stdout, "no commit interval"),
    ];
    snapshot!(answers.map(|text| without_figures(&text)));
}

#[test]
fn group_commit_is_chosen_by_the_bill_unless_the_user_has_chosen() {
    for (options, is_grouped) in [
        ("--producers 3", true),
        ("--producers 3 --group-commit=false", false),
        // Most intervals have no file of a producer at such an average.
        ("--producers 3 --average-rate 1", false),
    ] {
        let bench = fit(&format!("--slo p75<2s --duration 20s {options}")).run();

        let run = &bench.exits(0).result(20)["run"];
        assert_eq!(run["group_commit"], is_grouped, "{options}");
        assert_eq!(run.get("chooses_group_commit"), None, "{options}");
    }
}

#[test]
fn quiet_producers_share_their_commits_if_they_would_race_for_versions() {
    let bench = fit("--slo p75<500ms --duration 20s --producers 6").run();

    assert_eq!(bench.exits(0).result(20)["run"]["group_commit"], true);
}

#[test]
fn producers_that_race_for_versions_get_no_interval_that_slows_them_further() {
    let bench = fit("--slo p75<300ms --duration 20s --producers 4 --group-commit=false").run();

    let result = bench.exits(4).result(20);
    assert_eq!(result["run"]["fit"], "shortest");
    assert!(interval_ms(&result) > 400, "{}", interval_ms(&result));
    let said = bench.said();
    bench.check(said.contains("would compete for versions"), "the reason");
    bench.check(!said.contains("at best"), "a best case that is unproven");
}

#[test]
fn a_fit_allows_for_races_although_faults_leave_the_round_trips_unmeasured() {
    let slight_delay = "action = 'delay'\nmethod = 'PUT'\nkey = '*.parquet'\ndelay_ms = 1";
    let command = fit("--slo p75<300ms --duration 20s --producers 4 --group-commit=false");

    let bench = with_rule(command, slight_delay).run();

    let result = bench.exits(4).result(20);
    assert_eq!(result["run"]["fit"], "shortest");
    assert!(interval_ms(&result) > 300, "{}", interval_ms(&result));
}

#[test]
fn each_client_and_each_repetition_has_the_interval_of_its_variant() {
    let options = "--slo p75<2s --duration 20s --vary message-size=100B,2MB --repeat 2";
    let command = format!(
        "bench --store-model s3-standard --rates 3,4 --percentiles 75 \
         --commit-interval fit {options}"
    );

    let bench = s3mq(&command).run();

    bench.exits(0);
    let intervals = ["100B", "2MB"].map(|size| {
        let mut intervals = Vec::new();
        for file in ["1/3", "1/4", "2/3", "2/4"] {
            let name = format!("benchmark-results/message-size-{size}/{file}.json");
            intervals.push(interval_ms(&bench.json(&name)));
        }
        intervals.dedup();
        assert_eq!(intervals.len(), 1, "{size}: {intervals:?}");
        intervals[0]
    });
    assert!(intervals[1] < intervals[0], "{intervals:?}");
}

#[test]
fn an_interrupted_fit_calls_its_figures_those_of_a_trial() {
    let bench = fit("--slo p99<1s").env("SIMULATION_SIGTERM_AT", "60").run();

    let said = bench.exits(130).said();
    bench.check(said.contains("those of a short trial"), "the trial");
    bench.check(!said.contains("--resume"), "advice that would be refused");
}

#[test]
fn a_fit_that_can_not_be_made_is_refused() {
    let latency = ["an objective on latency"];
    fit("").run().refuses(&latency);
    fit("--slo cost<50").run().refuses(&latency);
    fit("--slo p99<1s --resume").run().refuses(&["--resume"]);
    let in_list = s3mq("bench --rate 20 --slo p99<1s --commit-interval 1s,fit");
    in_list.run().refuses(&["give it alone"]);
    let capacity = s3mq("capacity --slo p99<1s --commit-interval fit");
    capacity.run().refuses(&["only `bench` and `plan`"]);
    let without_model = s3mq("plan --rate 20 --slo p99<1s --commit-interval fit");
    without_model.run().refuses(&["--store-model"]);
}

#[test]
fn a_run_with_an_objective_on_latency_lasts_until_it_is_decided() {
    let bench = |options: &str| s3mq(&format!("bench {TOPIC} {options}")).run();

    let slow = bench("--slo p99<3s --commit-interval 1400ms");
    let quick = bench("--slo p75<3s --commit-interval 1s");

    slow.exits(0)
        .check(slow.marked_headline().unwrap().starts_with('✓'), "met");
    assert!((350.0..500.0).contains(&sending_seconds(&slow)));
    assert!((60.0..70.0).contains(&sending_seconds(quick.exits(0))));
}

#[test]
fn a_bench_announces_its_length_and_warns_if_that_can_not_decide() {
    let mut announcements = Vec::new();
    for options in [
        "--slo p99<9s --commit-interval 1s",
        "--slo p99<9s --commit-interval 4s",
        "--slo p99<9s --commit-interval 1400ms --duration 300",
        "--slo p99<9s --commit-interval 1400ms --repeat 2",
        "--slo p99<9s --consumer-pause 5s",
        "--assert p99<9s",
        "--slo cost<900",
    ] {
        let bench = s3mq(&format!("bench {TOPIC} {options}"));

        let stopped = bench.env("SIMULATION_SIGTERM_AT", "3").run();

        let mut announcement = vec![options];
        for line in stopped.exits(130).stderr.lines() {
            if line.contains("will take") || line.contains("too few commits") {
                announcement.push(line);
            }
        }
        announcements.push(announcement.join("\n"));
    }
    snapshot!(announcements);
}

#[test]
#[ignore = "slow"]
fn the_advised_length_decides_the_objective() {
    // The first run lacks commits, and the second is near its limit.
    for (limit, first) in [("p99<1s", "60s"), ("p99<665ms", "140s")] {
        let bench = |duration: &str| {
            let options = format!("--commit-interval 500ms --slo {limit} --duration {duration}");
            s3mq(&format!("bench {TOPIC} {options} --json")).run()
        };
        let short = bench(first);
        assert_eq!(json_lines(&short)[0]["objective"], "undecided", "{limit}");
        let said = Finished::report_text(&short.path("benchmark-results"));
        let (_, advice) = said.split_once("try --duration ").unwrap();
        let (advised, _) = advice.split_once('.').unwrap();

        let long = bench(advised);

        assert_eq!(
            json_lines(&long)[0]["objective"],
            "met",
            "{limit}: {advised}"
        );
    }
}
