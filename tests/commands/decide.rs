//! `s3mq plan`, a dry run, and what `capacity` does regardless of the figures that it measures.

use crate::support::benches::json_lines;
use crate::support::harness::s3mq;

#[test]
fn a_plan_needs_no_store_and_says_what_it_can_not_know() {
    let plan = s3mq("bench --dry-run --bucket a-bucket --rate 1k --prices r2 --repeat 3").run();
    snapshot!([
        plan.exits(0).transcript(),
        s3mq("plan --rate 1k --autocommit-duration-ms auto")
            .run()
            .refusal()
    ]);
}

#[test]
fn a_dry_run_shows_dollars_only_if_its_bench_would() {
    for (options, has_dollars) in [
        ("", false),
        ("--s3-backend minio", false),
        ("--s3-backend minio --commit-interval 100ms,1s", false),
        ("--s3-backend minio --prices s3-standard", true),
        ("--s3-backend minio --slo cost<50", true),
        ("--s3-backend minio --broker-cost-per-month 50", true),
        ("--store-model s3-standard", true),
    ] {
        let plan = s3mq(&format!("bench --dry-run --rate 100 {options}")).run();
        plan.exits(0)
            .check(plan.stdout.contains(" requests"), "the requests");
        plan.check(plan.stdout.contains('$') == has_dollars, "the dollars");
        plan.check(plan.stdout.starts_with("The bench takes "), "the time");
    }
}

#[test]
fn a_dry_run_warns_of_a_bench_that_is_too_short_for_its_objective() {
    let options = "--rate 100 --commit-interval 100ms,5s --duration 14s --slo p99<9s";
    let dry_run = s3mq(&format!("bench --dry-run {options}")).run();
    let has_warned = dry_run.stderr.contains("the bench would not start");
    dry_run.exits(0).check(has_warned, "the warning");
}

#[test]
fn a_verbose_plan_names_the_average_rate_of_its_amounts() {
    let plan = s3mq("plan --verbose --rate 1k --average-rate 17").run();
    let words = "replay are for the average of 17 messages/s";
    plan.exits(0).check(plan.stdout.contains(words), words);
}

#[test]
fn a_dry_run_says_that_it_leaves_out_the_preload() {
    let dry_run = s3mq("bench --dry-run --rate 10 --preload-versions 300").run();
    let words = "at least 600 PUTs";
    dry_run
        .exits(0)
        .check(dry_run.stdout.contains(words), words);
}

#[test]
fn a_plan_suggests_express_unless_it_is_for_another_store() {
    for (store, is_suggested) in [
        ("", true),
        ("--s3-backend minio", false),
        ("--store-model minio-lan", false),
        ("--prices r2", false),
    ] {
        let plan = s3mq(&format!("plan --verbose --rate 100 {store}")).run();
        plan.exits(0)
            .check(plan.stdout.contains("S3 Express (") == is_suggested, store);
    }
}

#[test]
fn a_topic_that_is_too_quiet_to_decide_its_objective_is_refused() {
    let bench = s3mq("bench --rate 1 --duration auto --slo p99<1s").run();
    snapshot!([bench.refusal()]);
}

#[test]
fn a_month_does_not_depend_on_the_length_of_a_planned_run() {
    let [short, long] = ["2.5", "300"].map(|seconds| {
        let plan = s3mq("plan --json --rate 300 --producers 3 --retention 7d --seconds-to-stream")
            .arg(seconds)
            .run();
        json_lines(plan.exits(0)).remove(0)
    });
    assert_eq!(
        short["per_second"][0]["puts"].as_f64().map(f64::round),
        Some(6.0)
    );
    // Three data files a second for eight days, and three log entries for seven.
    assert_eq!(short["stored"]["objects"], 3.0 * 15.0 * 86_400.0);
    let [short, long] = [short, long].map(|plan| plan["usd_per_month"][1].as_f64().unwrap());
    assert!((short / long - 1.0).abs() < 1e-3, "{short} and {long}");
}

#[test]
fn a_plan_has_the_time_and_the_cost_of_a_replay() {
    let replay = |options: &str| {
        let plan = s3mq(&format!(
            "plan --json --retention 7d --commit-interval 500ms {options}"
        ))
        .run();
        let replay = json_lines(plan.exits(0)).remove(0)["replay"].take();
        ["gets", "bytes", "seconds", "usd"].map(|name| replay[name].as_f64().unwrap())
    };
    let is_near = |a: f64, b: f64| (a / b - 1.0).abs() < 1e-6;

    // A week has 1,209,600 commits, each with an entry and a data file. A million GETs cost $0.40.
    let [gets, _, seconds, usd] = replay("--rate 100");
    assert_eq!(gets, 2_419_200.0);
    assert!(is_near(seconds, gets / 2e3), "{gets} {seconds}");
    assert!(is_near(usd, 0.96768), "{usd}");

    let [_, bytes, seconds, _] = replay("--rate 10000 --message-size 1000");
    assert!((6_048e9..6_500e9).contains(&bytes), "{bytes}");
    assert!(is_near(seconds, bytes / 500e6), "{bytes} {seconds}");

    let plan = s3mq("plan --verbose --rate 100 --retention 7d --commit-interval 500ms").run();
    snapshot!([plan.exits(0).transcript()]);
}

#[test]
fn a_verbose_plan_prints_the_parts_of_its_bill_in_one_table() {
    let options = "plan --verbose --rate 1k --retention 7d --subscription a";

    let plan = s3mq(options).run();
    let json = s3mq(options).arg("--json").run();

    let parts = json_lines(json.exits(0)).remove(0)["bill"][0]["parts"].take();
    plan.exits(0);
    let cells_of_line = |index: usize| {
        let (_, table) = plan.stdout.split_once("\n$/month").unwrap();
        let line = table.lines().nth(index).unwrap();
        line.split("  ")
            .map(str::trim)
            .filter(|cell| !cell.is_empty())
    };
    let headings = cells_of_line(1);
    let amounts = cells_of_line(2);
    let row = Vec::from_iter(headings.zip(amounts));

    for part in ["data", "commits", "subscriptions", "retention", "storage"] {
        let amount = format!("{:.0}", parts[part].as_f64().unwrap());
        plan.check(row.contains(&(part, amount.as_str())), part);
    }
    plan.check(
        plan.stdout.matches("rate/s").count() == 2,
        "more tables than the resources and the bill",
    );
}

#[test]
fn a_range_whose_ends_read_the_same_is_one_figure() {
    let plan = s3mq("plan --rate 100 --prices own-machines=4x0.35").run();
    snapshot!([plan.exits(0).transcript()]);
}

#[test]
fn a_plan_has_the_requests_of_the_peak_and_the_bill_of_the_average() {
    let plan = |rates: &str| {
        let plan = s3mq(&format!(
            "plan --json --message-size 4KiB --retention 7d {rates}"
        ))
        .run();
        json_lines(plan.exits(0)).remove(0)
    };

    let both = plan("--rate 6k --average-rate 1.5k");
    let peak = plan("--rate 6k");
    let average = plan("--rate 1.5k");
    let peak_below_average = plan("--rate 1.5k --average-rate 6k");

    assert_eq!(both["per_second"], peak["per_second"], "{both}");
    assert_eq!(both["puts"], peak["puts"], "{both}");
    for field in ["usd_per_month", "bill", "stored", "replay"] {
        assert_eq!(both[field], average[field], "{field}: {both}");
        assert_ne!(both[field], peak[field], "{field}: {both}");
    }
    assert_eq!(peak_below_average, average);

    snapshot!([s3mq("plan --rate 6k --average-rate 0").run().refusal()]);
}

#[test]
fn a_search_or_a_duration_that_can_not_work_is_refused() {
    let commands = [
        // Half of the messages wait for longer than this, whatever the store does.
        "capacity --slo p50<500ms",
        "capacity --duration auto",
        "bench --rate 5 --duration auto --consumer-pause 1",
    ];
    snapshot!(commands.map(|command| s3mq(command).run().refusal()));
}

#[test]
fn a_search_for_an_objective_out_of_reach_fails_and_leaves_its_report() {
    let search =
        s3mq("capacity --max-rate 1 --commit-interval 50ms --duration 1 --slo cost<0.01 --quiet");
    search.run().exits(4).read("capacity-results/report.html");
}

#[test]
fn a_plan_fits_80_columns_and_keeps_its_cost() {
    let plan = s3mq(
        "plan --rate 6000 --message-size 400B --subscription billing --retention 7d --producers 3",
    )
    .env("COLUMNS", "80")
    .run();
    assert!(
        plan.exits(0)
            .stdout
            .lines()
            .all(|line| line.chars().count() <= 80)
    );
    snapshot!([plan.stdout.clone()]);
}

#[test]
fn a_flag_overrides_the_variable_of_an_option_that_it_conflicts_with() {
    for (flags, variable, rates) in [
        (
            "--range-start 10 --range-end 30 --range-step 10",
            "S3MQ_RATE",
            3,
        ),
        ("--rate 7", "S3MQ_RANGE_START", 1),
    ] {
        let plan = s3mq(&format!("plan --json {flags}"))
            .env(variable, "5")
            .run();
        assert_eq!(json_lines(plan.exits(0)).len(), rates);
    }
}

#[test]
fn a_plan_takes_more_processes_than_one_host_runs() {
    for processes in [
        "--producers 100",
        "--consumers 100",
        "--subscription a --subscription b --subscription-type shared --consumers 50",
    ] {
        s3mq(&format!("plan --rate 10k {processes}")).run().exits(0);
        let dry_run = s3mq(&format!("bench --dry-run --rate 10k {processes}")).run();
        dry_run
            .exits(0)
            .check(dry_run.stdout.contains("needs --workers"), processes);
    }
}

#[test]
fn a_chart_gets_its_directory() {
    let plan = s3mq("plan --rate 100 --chart new/cost.svg").run();
    assert!(plan.exits(0).read("new/cost.svg").starts_with("<svg"));
}
