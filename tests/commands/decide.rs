//! The commands that turn figures into a decision: `plan`, `capacity` and `tune`.

use serde_json::Value;

use crate::support::common::python;
use crate::support::harness::{EARLY, Finished, s3mq};

fn json_lines(finished: &Finished) -> Vec<Value> {
    finished.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Has scripts/decisions.py check a decision against the files that a command left.
pub(crate) fn recompute(finished: &Finished, arguments: &str) {
    let mut script = python::interpreter();
    script.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/decisions.py")).args(arguments.split(' '));
    script.args(["--binary", env!("CARGO_BIN_EXE_s3mq")]).current_dir(finished.path("."));
    python::stdout(python::run(&mut script), 0);
}

#[test]
fn a_plan_needs_no_store_and_says_what_it_can_not_know() {
    let plan = s3mq("bench --dry-run --s3-backend s3 --rate 1k --prices r2 --repeat 3").run();
    plan.exits(0)
        .check(plan.stdout.contains("Cloudflare R2") && plan.stdout.contains("15 minutes"), "the plan");
    s3mq("plan --rate 1k --autocommit-duration-ms auto").run().refuses(&["auto", "depends on the store"]);
}

#[test]
fn a_plan_suggests_express_unless_it_is_for_another_store() {
    for (store, is_suggested) in [
        ("", true),
        ("--s3-backend minio", false),
        ("--store-model minio-lan", false),
        ("--prices r2", false),
    ] {
        let plan = s3mq(&format!("plan --rate 100 {store}")).run();
        plan.exits(0).check(plan.stdout.contains("S3 Express (") == is_suggested, store);
    }
}

#[test]
fn the_capacity_is_the_highest_rate_that_meets_the_objective() {
    let search = format!(
        "capacity --seconds-to-stream 1 --autocommit-duration-ms 50 --warmup-seconds 0 --quiet {EARLY}"
    );
    let bounded = s3mq(&format!("{search} --max-rate 3000 --slo p50<60s")).run();
    bounded.exits(0).check(bounded.stdout.contains("\ncapacity: 3000 messages/s\n"), "the line for scripts");
    bounded
        .check(bounded.stdout.ends_with("\nReport: capacity-results/report.html\n"), "the answer isn't last");
    bounded.check(bounded.said().contains("It may be higher: no higher rate was tried"), "it is a bound");
    let path = bounded.read("capacity-results/search.csv");
    let rates: Vec<_> = path.lines().skip(1).map(|line| line.split(',').next().unwrap_or_default()).collect();
    bounded.check(rates == ["1000", "2000", "3000", "3000"], format_args!("the path: {path}"));
    let report = || s3mq("report capacity-results").in_directory_of(&bounded).run();
    bounded.check(
        report().exits(0).verdict().contains("capacity of the embedded store is at least 3,000 messages/s"),
        "the report",
    );
    s3mq("bench --rate 1000 --seconds-to-stream 1 --output-dir capacity-results")
        .arg(EARLY)
        .in_directory_of(&bounded)
        .run()
        .exits(0);
    bounded.check(
        report().exits(0).verdict().starts_with("undecided: the embedded store"),
        "a later bench is no search",
    );

    // Half of the messages wait for longer than this, whatever the store does.
    s3mq("capacity --slo p50<500ms").run().refuses(&["--slo", "--commit-interval"]);
    let none = s3mq(
        "capacity --autocommit-duration-ms 50 --quiet --max-rate 1 --seconds-to-stream 2 --slo achieved>1k",
    )
    .run();
    none.exits(4).complains(&["no rate that was tried meets the objective"]);
    none.check(none.verdict().contains("misses achieved > 1000/s"), "why");
}

#[test]
fn the_cheapest_commit_interval_is_found() {
    let tune = s3mq("tune --rate 1000 --seconds-to-stream 3 --commit-intervals 50,300ms,3s --quiet")
        .arg("--slo=p99<2s")
        .arg("--max-seconds=3")
        .arg("--message-size=100B")
        .run();
    tune.exits(0);
    let command = "    s3mq bench --rate 1000 --commit-interval 300ms --message-size 100B \
                   --assert sustained --assert 'p99 < 2000 ms'";
    tune.check(tune.stdout.lines().any(|line| line == command), "the command to copy");
    tune.check(tune.stdout.ends_with("\nReport: tune-results/report.html\n"), "the answer isn't last");
    tune.check(
        ["missed", "undecided"].iter().any(|word| tune.said().contains(&format!("p99 < 2 s is {word}"))),
        "why not the cheaper one",
    );
    tune.check(tune.verdict().starts_with("undecided: commit every 300 ms"), "nine commits decide nothing");
    let page = tune.read("tune-results/report.html");
    tune.check(page.contains("commit every 300 ms"), "the winner");
    s3mq("report tune-results").in_directory_of(&tune).run().exits(0);
    tune.check(tune.read("report.html") == page, "the files alone give another report");
    tune.read("tune-results/50ms/1000.json");
    s3mq("tune --rate 1000 --seconds-to-stream 1 --commit-intervals 50ms --quiet --slo achieved>1k")
        .run()
        .exits(4)
        .complains(&["no commit interval"]);
}

#[test]
fn group_commit_is_tried_where_several_producers_keep_a_table_busy() {
    let tune = |flags: &str| {
        let roles = "--producers 3 --seconds-to-stream 2 --commit-intervals 400";
        s3mq(&format!("tune --rate 60 --quiet {roles} {flags}")).run()
    };
    let busy = tune("");
    busy.exits(0).read("tune-results/400ms-group/60.json");
    // Which is cheaper in so short a run depends on the machine.
    let has_won = busy.verdict().contains("commit every 400 ms with group commit,");
    busy.check(busy.stdout.contains("--commit-interval 400ms --group-commit ") == has_won, "the command");
    let report = s3mq("report --markdown tune-results").in_directory_of(&busy).run();
    report.exits(0).check(report.stdout.contains("ommit every 400 ms"), "the files are no tuning");
    for flags in ["--group-commit=false", "--average-rate 4.5"] {
        let plain = tune(flags);
        plain.exits(0).check(!plain.stdout.contains("with group commit"), flags);
    }
}

#[test]
fn where_group_commit_is_the_default_tune_tries_without_it_too() {
    for (flags, tried) in [("--producers 4", 2), ("--producers 2 --group-commit", 1)] {
        let tune = s3mq(&format!("tune --rate 60 --quiet --duration 2 --commit-intervals 400 {flags}")).run();
        assert_eq!(tune.files().iter().filter(|name| name.ends_with("/60.json")).count(), tried, "{flags}");
        for (name, is_on) in [("400ms", true), ("400ms-no-group", false)].into_iter().take(tried) {
            let file = tune.json(&format!("tune-results/{name}/60.json"));
            assert_eq!(file["run"]["group_commit"], is_on, "{flags}: {name}");
        }
    }
}

#[test]
fn tune_runs_a_quiet_topic_for_longer_or_says_for_how_long() {
    let tune = s3mq("tune --rate 20 --slo p99<1s --commit-intervals 200,1000 --verbose");
    let mut tune = tune.spawn();
    let role =
        tune.wait_for_line("a role", |line| line.contains("seconds_to_stream").then(|| line.to_owned()));
    assert!(
        role.contains(r#""seconds_to_stream":60.0"#) || role.contains(r#"\"seconds_to_stream\":60.0"#),
        "{role}"
    );
    tune.signal(rustix::process::Signal::INT);
    tune.finish().exits(130);
    for (command, duration) in [
        ("tune --rate 20 --duration 20", "60s"),
        ("tune --rate 20 --duration 20 --commit-intervals 100,5000", "70s"),
        ("tune --rate 1", "18m"),
        ("bench --rate 1 --duration auto", "18m"),
    ] {
        s3mq(&format!("{command} --slo p99<1s")).run().refuses(&[&format!("give --duration {duration}")]);
    }
}

#[test]
fn an_undecided_choice_is_confirmed_by_a_longer_run() {
    let tune = s3mq(
        "tune --rate 200 --seconds-to-stream 1 --commit-intervals 100,500 --slo p50<60s --max-seconds 30",
    )
    .run();
    tune.exits(0).check(tune.stderr.contains("commit interval 500 ms, until it is decided"), "which");
    tune.check(
        tune.verdict().contains("commit every 500 ms,") && tune.stdout.contains("95 % sure"),
        "the answer",
    );
    for (name, is_confirmed) in [("100ms", false), ("500ms", true)] {
        let file = tune.json(&format!("tune-results/{name}/200.json"));
        assert_eq!(file["result"]["producer"]["planned"].as_u64() > Some(2_000), is_confirmed, "{name}");
    }
    let report = s3mq("report --markdown tune-results").in_directory_of(&tune).run();
    report.exits(0).check(report.stdout.contains("ommit every 500 ms,"), "the files give another answer");
}

#[test]
fn an_interrupted_confirmation_leaves_the_earlier_result() {
    let tune = s3mq("tune --rate 2000 --seconds-to-stream 1 --commit-intervals 500 --slo p99<60s --quiet");
    let confirming =
        ["2000.json", "2000.csv.partial"].map(|name| tune.path(&format!("tune-results/500ms/{name}")));
    let tune = tune.spawn();
    crate::support::processes::wait_for("the confirmation", || {
        confirming.iter().all(|file| file.exists()).then_some(())
    });
    tune.signal(rustix::process::Signal::INT);
    let tune = tune.finish();
    tune.exits(130).check(tune.verdict().contains("commit every 500 ms,"), "the answer");
    tune.check(tune.read("tune-results/500ms/2000.json").contains("\"planned\": 2000"), "the earlier result");
}

#[test]
fn auto_ends_a_rate_early_and_its_files_give_its_interval() {
    // No commit is that fast, so the first look decides.
    let bench = s3mq("bench --rate 200 --duration auto --commit-interval 100ms --slo p50<1ms --quiet --json")
        .args(["--producers=2", "--consumers=2", "--subscription=s", "--subscription-type=shared"])
        .run();
    let row = json_lines(bench.exits(4)).remove(0);
    assert!(row["planned"].as_u64().unwrap() < 600 * 200 && row["planned"] == row["received"], "{row}");
    let low_ms = row["p99_low"].as_f64().unwrap() * 1e3;
    assert!(low_ms <= row["p99"].as_f64().unwrap() * 1e3, "{row}");
    // An answer has three digits.
    let rounded = match low_ms {
        ..999.5 => format!("{low_ms:.0}"),
        ..9_995.0 => format!("{:.2}", low_ms / 1e3),
        _ => format!("{:.1}", low_ms / 1e3),
    };
    for (command, low) in [
        ("merge benchmark-results/200.hlog", format!(" {low_ms:.1} ms ")),
        ("report --markdown benchmark-results", format!("95 % sure: {rounded}")),
    ] {
        let read = s3mq(command).in_directory_of(&bench).run();
        read.exits(0)
            .check(read.stdout.replace("sure: at least", "sure:").contains(&low), format_args!("not {low}"));
    }
    s3mq("capacity --duration auto").run().refuses(&["--duration auto", "give a time"]);
    s3mq("bench --rate 5 --duration auto --consumer-pause 1")
        .run()
        .refuses(&["--consumer-pause", "give a time"]);
}

#[test]
fn without_an_objective_nothing_is_met() {
    let tune = s3mq("tune --rate 100 --seconds-to-stream 4 --commit-intervals 100,500,500 --quiet")
        .arg("--prices=own-machines=4x0.35")
        .run();
    tune.exits(0).check(!tune.stdout.contains(" met") && !tune.stdout.contains("meets"), "something is met");
    tune.check(tune.verdict().contains("commit every 500 ms,"), "at one price, the fewest requests win");
}

#[test]
fn a_month_does_not_depend_on_the_length_of_a_planned_run() {
    let [short, long] = ["2.5", "300"].map(|seconds| {
        let plan = s3mq("plan --json --rate 300 --producers 3 --retention 7d --seconds-to-stream")
            .arg(seconds)
            .run();
        json_lines(plan.exits(0)).remove(0)
    });
    assert_eq!(short["per_second"][0]["puts"].as_f64().map(f64::round), Some(6.0));
    // Three data files a second for eight days, and three log entries for seven.
    assert_eq!(short["stored"]["objects"], 3.0 * 15.0 * 86_400.0);
    let [short, long] = [short, long].map(|plan| plan["usd_per_month"][1].as_f64().unwrap());
    assert!((short / long - 1.0).abs() < 1e-3, "{short} and {long}");
}

#[test]
#[ignore = "needs Python"]
fn decisions_follow_from_their_files() {
    let capacity =
        s3mq("capacity --seconds-to-stream 1 --autocommit-duration-ms 200 --max-rate 2000 --json").run();
    let found = json_lines(capacity.exits(0)).pop().unwrap();
    recompute(&capacity, &format!("capacity capacity-results {}", found["rate"]));
    recompute(&capacity, "report capacity-results");
    let tune = s3mq(
        "tune --rate 3000 --seconds-to-stream 1 --commit-intervals 100,500 --slo p99<60s --max-seconds 2",
    )
    .run();
    let best = tune.exits(0).stdout.split_whitespace().skip_while(|word| *word != "--commit-interval").nth(1);
    recompute(&tune, &format!("tune tune-results {} 60000", best.unwrap().trim_end_matches("ms")));
}

#[test]
fn a_plan_has_the_time_and_the_cost_of_a_replay() {
    let replay = |options: &str| {
        let plan = s3mq(&format!("plan --json --retention 7d --commit-interval 500ms {options}")).run();
        let replay = json_lines(plan.exits(0)).remove(0)["replay"].take();
        ["gets", "bytes", "seconds", "usd"].map(|name| replay[name].as_f64().unwrap())
    };
    let is_near = |a: f64, b: f64| (a / b - 1.0).abs() < 1e-6;
    // A week has 1,209,600 commits, each with an entry and a data file. A million GETs cost $0.40.
    let [gets, _, seconds, usd] = replay("--rate 100");
    assert!(
        gets == 2_419_200.0 && is_near(seconds, gets / 2e3) && is_near(usd, 0.96768),
        "{gets} {seconds} {usd}"
    );
    let [gets, _, of_two, _] = replay("--rate 100 --producers 2 --tables 2");
    assert!(gets == 4_838_400.0 && is_near(of_two, seconds), "{gets} {of_two}");
    let [_, bytes, seconds, _] = replay("--rate 1000 --message-size 1000");
    assert!((604.8e9..650e9).contains(&bytes) && is_near(seconds, bytes / 100e6), "{bytes} {seconds}");

    let plan = s3mq("plan --rate 100 --retention 7d --commit-interval 500ms").run();
    for words in
        ["replaying the retention", "2,419,200", "20.2 min", "assumed: 2,000 GETs and 100 MB a second"]
    {
        plan.exits(0).check(plan.stdout.replace("\n  ", " ").contains(words), words);
    }
}

#[test]
fn a_plan_prints_the_parts_of_its_bill_in_one_table_before_the_answer() {
    let options = "plan --rate 1k --retention 7d --subscription a";
    let (plan, json) = (s3mq(options).run(), s3mq(options).arg("--json").run());
    let parts = json_lines(json.exits(0)).remove(0)["bill"][0]["parts"].take();
    let cells = |line| Vec::from_iter(plan.exits(0).stdout.lines().nth(line).unwrap().trim().split("  "));
    let [head, row] =
        [1, 2].map(|line| cells(line).into_iter().map(str::trim).filter(|cell| !cell.is_empty()));
    let row = Vec::from_iter(head.zip(row));
    for part in ["data", "commits", "subscriptions", "retention", "storage"] {
        plan.check(row.contains(&(part, &format!("{:.0}", parts[part].as_f64().unwrap()))), part);
    }
    plan.check(plan.stdout.matches("rate/s").count() == 2, "more tables than the bill and the answer");
}

#[test]
fn a_range_whose_ends_read_the_same_is_one_figure() {
    let plan = s3mq("plan --rate 100 --prices own-machines=4x0.35").run();
    plan.exits(0)
        .check(plan.stdout.contains(" 1022\n") && plan.stdout.contains(", $0.00 for requests"), "the costs");
}

#[test]
fn a_plan_has_the_requests_of_the_peak_and_the_bill_of_the_average() {
    let plan = |rates: &str| {
        let plan = s3mq(&format!("plan --json --message-size 4KiB --retention 7d {rates}")).run();
        json_lines(plan.exits(0)).remove(0)
    };
    let [both, peak, average, below] =
        ["--rate 6k --average-rate 1.5k", "--rate 6k", "--rate 1.5k", "--rate 1.5k --average-rate 6k"]
            .map(plan);
    assert!(both["per_second"] == peak["per_second"] && both["puts"] == peak["puts"], "{both}");
    for field in ["usd_per_month", "bill", "stored", "replay"] {
        assert!(both[field] == average[field] && both[field] != peak[field], "{field}: {both}");
    }
    assert_eq!(below, average);
    s3mq("plan --rate 6k --average-rate 0").run().refuses(&["--average-rate"]);
}
