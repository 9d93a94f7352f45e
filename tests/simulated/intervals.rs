//! A bench with lists of rates and of commit intervals, and the commands that read its results.

use std::fs;
use std::os::unix::fs::symlink;

use s3mq_testkit::S3;

use crate::support::benches::{json_lines, without_figures};
use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, s3mq};
use crate::world;

const BENCH: &str = "bench --duration 3s --rates 20,40";
const ONE_RATE: &str = "bench --duration 2s --rate 40 --quiet";

/// Runs a command in the working directory of an earlier command.
fn run_after(earlier: &Finished, command: &str) -> Finished {
    s3mq(command).in_directory_of(earlier).run()
}

/// The result files below the default output directory, without their ending.
fn results(bench: &Finished) -> Vec<String> {
    let files = bench.files();
    let inside = files
        .iter()
        .filter_map(|file| file.strip_prefix("benchmark-results/"));
    let stems = inside.filter_map(|file| file.strip_suffix(".json"));
    stems.map(str::to_owned).collect()
}

/// The rate and the interval of each line that `--json` has printed.
fn json_runs(command: &Finished) -> Vec<String> {
    let mut runs = Vec::new();
    for line in json_lines(command.exits(0)) {
        let rate = line["rate"].as_f64().unwrap();
        runs.push(format!("{rate}/{}", line["autocommit_duration_ms"]));
    }
    runs
}

/// Asserts that a bench and a later report of its results both have this mark.
#[track_caller]
fn assert_mark(bench: &Finished, mark: char) {
    for command in [bench, &run_after(bench, "report")] {
        let has_mark = command.stdout.lines().any(|line| line.starts_with(mark));
        command.check(has_mark, mark);
    }
}

#[test]
fn each_interval_has_a_directory_and_all_have_one_answer() {
    let bench =
        s3mq("bench --duration 15s --rates 40,20,40 --commit-interval 1s,200ms,1000ms").run();
    assert_eq!(
        results(bench.exits(0)),
        [
            "interval-1s/20",
            "interval-1s/40",
            "interval-200ms/20",
            "interval-200ms/40"
        ]
    );
    for (interval, commits) in [("1s", 15), ("200ms", 75)] {
        let summary = bench.rows(&format!("interval-{interval}/summary.csv"));
        let counted: u32 = summary[1]["commits"].parse().unwrap();
        assert!(counted.abs_diff(commits) <= 2, "{interval}: {counted}");
    }

    run_after(&bench, "report").exits(0);
    let is_same = bench.read("report.html") == bench.read("benchmark-results/report.html");
    bench.check(is_same, "the bench wrote another report");
    snapshot!([lines_with(&bench.stderr, "will take"), bench.verdict()]);
}

#[test]
fn a_short_bench_announces_the_time_that_its_dry_run_gives() {
    let bench = s3mq(BENCH).run();
    let is_announced = bench.stderr.contains("will take about 8 seconds");
    bench.exits(0).check(is_announced, "the time");
    let plan = s3mq(BENCH).arg("--dry-run").run();
    plan.check(plan.stdout.contains("takes 8 seconds"), "the time");
}

#[test]
fn a_list_of_one_interval_makes_no_subdirectory() {
    let bench = s3mq(BENCH).arg("--commit-interval=1s,1000ms").run();
    assert_eq!(results(bench.exits(0)), ["20", "40"]);
}

#[test]
fn one_interval_meets_an_slo_but_all_must_meet_an_assertion() {
    let bench = "bench --duration 15s --rate 40 --commit-interval 200ms,400ms,1s --quiet";
    let some = s3mq(bench).arg("--slo=p50<350ms").run();
    let asserted = s3mq(bench).arg("--assert=p50<350ms").run();
    let all = s3mq(bench).arg("--slo=p50<2s").run();
    assert_mark(some.exits(0), '✓');
    assert_mark(asserted.exits(4), '✗');
    snapshot!([
        some.verdict(),
        some.errors(),
        asserted.verdict(),
        without_figures(&asserted.errors()),
        all.exits(0).verdict()
    ]);
}

#[test]
fn an_objective_on_cost_alone_chooses_from_a_list() {
    let bench = "bench --duration 15s --rate 100 --commit-interval 100ms,300ms --quiet";

    let met = s3mq(bench).arg("--slo=cost<200").run();
    let missed = s3mq(bench).arg("--slo=cost<20").run();

    assert_mark(met.exits(0), '✓');
    assert_mark(missed.exits(4), '✗');
    snapshot!([met.verdict(), without_figures(&missed.verdict())]);
}

#[test]
fn at_one_price_the_interval_with_the_fewest_requests_wins() {
    let bench = s3mq("bench --duration 15s --rate 40 --commit-interval 200ms,500ms --quiet")
        .args(["--prices=own-machines=4x0.35", "--slo=p50<2s"])
        .run();

    let choice = "is 500 ms at 40/s";
    bench.check(bench.exits(0).verdict().contains(choice), choice);
}

#[test]
fn without_an_objective_nothing_is_met() {
    let bench = s3mq("bench --duration 4s --rate 100 --commit-interval 100ms,500ms --quiet").run();

    bench.exits(0);
    bench.check(!bench.stdout.contains(" met"), "something is met");
    bench.check(!bench.stdout.contains("meets"), "something is met");
    snapshot!([without_figures(&bench.verdict())]);
}

#[test]
fn an_assertion_that_a_dearer_interval_leaves_undecided_is_not_called_met() {
    // With 200 ms, p50 is just above 100 ms.
    let options = "--duration 15s --rate 37 --arrival poisson --commit-interval 200ms,1s";
    let bench = s3mq(&format!("bench {options} --slo p50<2s --assert p50>100ms")).run();
    assert_mark(bench.exits(0), '?');
    let is_named = bench
        .verdict()
        .contains("may be missed for rate 37 (200 ms)");
    bench.check(is_named, "the verdict");
}

#[test]
fn an_slo_is_missed_if_no_interval_meets_it_at_some_rate() {
    let bench =
        s3mq("bench --duration 15s --rates 20,40 --commit-interval 200ms,1s --slo achieved>30")
            .run();
    assert_mark(bench.exits(4), '✗');
    bench.check(bench.verdict().contains("none at 20/s"), "the verdict");
}

#[test]
fn lists_come_from_flags_variables_and_files() {
    let all = ["20/200", "20/500", "40/200", "40/500"];
    let bench = s3mq("bench --duration 1s --json")
        .env("S3MQ_RATES", "20,40")
        .env("S3MQ_COMMIT_INTERVAL", "200ms,500ms")
        .run();
    assert_eq!(json_runs(&bench), all);

    let file = "rates = [40, '20']\ncommit-interval = ['500ms', '200ms']\nduration = 1";
    fs::write(bench.path("a.toml"), file).unwrap();
    let printed = run_after(&bench, "bench --config a.toml --print-config");
    fs::write(bench.path("b.toml"), &printed.exits(0).stdout).unwrap();
    assert_eq!(
        json_runs(&run_after(&bench, "bench --config b.toml --json")),
        all
    );

    let plan = run_after(&bench, "bench --config a.toml --json --dry-run --rate 7");
    assert_eq!(json_runs(&plan), ["7/200", "7/500"]);
    let search = "capacity --config a.toml --max-rate 20 --commit-interval 100ms";
    run_after(&bench, search).exits(0);

    fs::write(bench.path("c.toml"), "commit-interval = [1, 500]").unwrap();
    let refused = run_after(&bench, "bench --rate 1 --config c.toml");
    refused.exits(2).complains(&["needs a unit"]);
}

#[test]
fn wrong_lists_are_refused_before_anything_starts() {
    let cases = [
        "--rates 10,000",
        "--rates 10k,,20k",
        "--rates 10k,fast",
        "--rates 10k --rate 5",
        "--rate 5 --commit-interval 100,1s",
        "--rate 5 --commit-interval 1s,0ms",
        "--rate 5 --commit-interval 1s,auto --producers 2",
        "--rate 100 --commit-interval 100ms,5s --duration 14s --slo p99<9s",
    ];
    snapshot!(cases.map(|options| s3mq(&format!("bench {options}")).run().refusal()));
}

#[test]
fn a_plan_covers_all_intervals() {
    let options = "--rates 1k,3k --commit-interval 100ms,1s --duration 59s";
    let plan = s3mq(&format!("plan {options} --slo p99<500ms")).run();
    snapshot!([plan.exits(0).transcript()]);
}

#[test]
fn results_with_other_intervals_are_moved_or_left_out() {
    let bench = |options| format!("{ONE_RATE} --commit-interval {options}");
    let first = s3mq(&bench("200ms,300ms --repeat 2")).run();
    let own = "900ms --repeat 2 --output-dir benchmark-results/interval-mine";
    run_after(first.exits(0), &bench(own)).exits(0);

    for options in [
        "300ms,400ms",
        "500ms",
        "200ms,400ms --repeat 2",
        "300ms --repeat 2",
        "200ms,500ms --repeat 2",
    ] {
        let latest = run_after(&first, &bench(options));
        let report = run_after(&first, "report");

        assert_eq!(report.exits(0).verdict(), latest.exits(0).verdict());
        for ms in [200, 300, 400, 500, 900] {
            let is_named = lines_with(&report.stdout, "Messages of").contains(&format!("{ms} ms"));
            report.check(is_named == options.contains(&format!("{ms}ms")), ms);
        }
    }

    let files = first.files();
    assert!(
        files
            .iter()
            .any(|name| name.ends_with("/interval-400ms/40.json"))
    );
    assert!(
        first
            .path("benchmark-results/interval-mine/2/40.json")
            .exists()
    );
}

#[test]
fn no_repetition_is_written_through_a_link() {
    let bench = s3mq(ONE_RATE).args(["--commit-interval=200ms,1s", "--repeat=2"]);
    fs::create_dir(bench.path("benchmark-results")).unwrap();
    fs::create_dir(bench.path("saved")).unwrap();
    symlink("../saved", bench.path("benchmark-results/interval-1s")).unwrap();
    bench.run().exits(2).complains(&["interval-1s is a link"]);
}

#[test]
fn an_interrupted_bench_is_resumed_only_with_its_intervals() {
    let bench = |options| format!("{BENCH} --commit-interval {options}");
    let first = s3mq(&bench("200ms,500ms"))
        .env("SIMULATION_SIGTERM_AT", "5")
        .run();
    assert_eq!(results(first.exits(130)), ["interval-200ms/20"]);
    assert!(run_after(&first, "report").verdict().starts_with("partial"));

    let mut refusals = Vec::new();
    for other in [
        "200ms --resume",
        "200ms,1s --resume",
        "200ms,500ms --resume --keys 3",
    ] {
        refusals.push(run_after(&first, &bench(other)).failure(2));
    }
    let rest = run_after(&first, &bench("500ms,200ms --resume --json"));
    assert_eq!(json_runs(&rest), ["20/500", "40/200", "40/500"]);
    assert!(!run_after(&first, "report").verdict().contains("partial"));

    run_after(&first, &bench("200ms")).exits(0);
    refusals.push(run_after(&first, &bench("200ms,500ms --resume")).failure(2));
    snapshot!(refusals);
}

#[test]
fn a_repeated_bench_shows_the_worst_run_of_each_interval() {
    let bench = s3mq(ONE_RATE)
        .args(["--commit-interval=100ms,200ms", "--repeat=3"])
        .run();
    let file = "benchmark-results/interval-200ms/2/40.json";
    let mut result = bench.exits(0).json(file);
    let mut verdicts = Vec::new();
    for outcome in ["degrading", "lossy"] {
        result["result"]["verdict"]["outcome"] = outcome.into();
        fs::write(bench.path(file), result.to_string()).unwrap();
        verdicts.push(run_after(&bench, "report").verdict());
    }
    snapshot!(verdicts);
}

#[test]
fn a_repetition_with_duplicates_does_not_hide_one_with_a_loss() {
    let bench = s3mq(ONE_RATE)
        .args(["--commit-interval=100ms,200ms", "--repeat=2"])
        .run();
    let file = |run| format!("benchmark-results/interval-200ms/{run}/40.json");
    for (run, fault, p99_us) in [(1, "duplicated", 900_000), (2, "lost", 200_000)] {
        let mut json = bench.exits(0).json(&file(run));
        let result = &mut json["result"];
        result["verdict"]["outcome"] = "lossy".into();
        result["consumer"]["integrity"]["streams"][0][fault] = 5.into();
        result["consumer"]["latency"]["p99_us"] = p99_us.into();
        fs::write(bench.path(&file(run)), json.to_string()).unwrap();
    }
    let verdict = run_after(&bench, "report").verdict();
    assert!(verdict.contains("messages were lost"), "{verdict}");
}

#[test]
fn each_interval_is_compared_with_itself() {
    let bench = format!("{ONE_RATE} --repeat 5 --commit-interval 200ms,500ms --output-dir");
    let gate = "--fail-on p50>30%";
    let old = s3mq(&format!("{bench} old")).run();
    run_after(old.exits(0), &format!("{bench} new")).exits(0);
    run_after(&old, &format!("compare old new {gate}")).exits(0);

    // Only the short interval gets slower. It stays faster than the long interval.
    for run in 1..=5 {
        let file = format!("new/interval-200ms/{run}/40.json");
        let mut result = old.json(&file);
        result["result"]["consumer"]["percentiles"][0]["us"] = (200_000 + run).into();
        fs::write(old.path(&file), result.to_string()).unwrap();
    }
    let slower = run_after(&old, &format!("compare old new {gate}"));
    slower
        .exits(4)
        .complains(&["rate 40 (200 ms): 'p50>30%' fails"]);
    run_after(&old, &format!("compare old/interval-500ms new {gate}")).exits(0);
    let lacking = run_after(&old, &format!("compare old new/interval-500ms {gate}"));

    snapshot!([
        lacking.failure(4),
        run_after(&old, "report old new").verdict(),
        run_after(&old, "report old/interval-200ms old/interval-500ms").verdict(),
    ]);
}

#[test]
fn a_report_names_runs_by_the_setting_that_differs() {
    let bench = "bench --duration 1s --rates 20,40 --quiet --output-dir";
    let plain = s3mq(&format!("{bench} plain")).run();
    for (options, names) in [
        ("--producers 2", ["1 producer", "2 producers"]),
        ("--producers 4", ["1 producer", "4 producers"]),
        (
            "--producers 4 --group-commit",
            ["1 producer", "group commit, 4 producers"],
        ),
        ("--commit-interval 200ms", ["1000 ms", "200 ms"]),
        ("--message-size 1kB", ["17 bytes", "1,000 bytes"]),
        ("--no-hedging", ["hedging", "no hedging"]),
        ("--tag disk=ssd", ["no disk", "disk ssd"]),
        (
            "--store-model s3-express",
            ["embedded store", "modelled s3-express"],
        ),
        ("--producers 2 --consumers 2 --keys 9", ["plain", "other"]),
        ("", ["plain", "other"]),
    ] {
        run_after(&plain, &format!("{bench} other {options}")).exits(0);
        let report = run_after(&plain, "report plain other");
        for name in names {
            report.check(report.stdout.contains(&format!("\n{name}  ")), name);
        }
    }
}

#[s3mq_testkit::test]
async fn a_fleet_takes_about_the_time_that_its_leader_announces() {
    let store = world::start(S3::default()).await;
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().display();
    let worker = store.spawn("worker --run runs/first --name a");
    let leader = format!("{BENCH} --run runs/first --workers 1 --output-dir {results}");
    let began = tokio::time::Instant::now();

    let bench = store.run(&leader).await;

    let seconds = began.elapsed().as_secs();
    let is_announced = bench.stderr.contains("will take about 32 seconds");
    bench.exits(0).check(is_announced, "the time");
    assert!(seconds.abs_diff(32) <= 8, "{seconds} s");
    worker.finish().await.exits(0);
}

#[s3mq_testkit::test]
async fn the_dry_run_of_a_fleet_gives_the_time_that_its_leader_announces() {
    let store = world::start(S3::default()).await;
    let dry_run = format!("{BENCH} --run runs/first --workers 1 --dry-run");

    let plan = store.run(&dry_run).await;

    let is_given = plan.stdout.contains("takes 32 seconds");
    plan.exits(0).check(is_given, "the time");
}

#[s3mq_testkit::test]
async fn a_resumed_fleet_stores_the_results_of_all_intervals() {
    let store = world::start(S3::default()).await;
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().display();
    for run in ["first", "second"] {
        let worker = store.spawn(&format!("worker --run runs/{run} --name a"));
        let leader = format!(
            "{ONE_RATE} --commit-interval 200ms,1s --run runs/{run} --workers 1 --resume \
             --output-dir {results}"
        );
        store.run(&leader).await.exits(0);
        worker.finish().await.exits(0);
        fs::remove_dir_all(directory.path().join("interval-1s")).unwrap();
    }

    let bucket = &store.store.config().bucket;
    let report = format!("report --markdown s3://{bucket}/runs/second");
    let report = store.run(&report).await;
    let has_both = report.stdout.contains("commit interval 200 ms or 1000 ms");
    report.exits(0).check(has_both, "an interval is missing");
}
