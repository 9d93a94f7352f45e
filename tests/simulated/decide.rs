//! The decisions of `capacity`, `tune` and `--duration auto`.

use crate::support::benches::{headline, json_lines, recompute, without_figures};
use crate::support::excerpts::lines_with;
use crate::support::harness::Finished;
use crate::support::harness::s3mq;

#[test]
fn the_capacity_is_the_highest_rate_that_meets_the_objective() {
    let mut texts = Vec::new();
    let search =
        "capacity --seconds-to-stream 1 --autocommit-duration-ms 50 --warmup-seconds 0 --quiet";

    let bounded = s3mq(&format!("{search} --max-rate 3000 --slo p50<60s")).run();

    bounded.exits(0).check(
        bounded.stdout.contains("\ncapacity: 3000 messages/s\n"),
        "the line for scripts",
    );
    bounded.check(
        bounded
            .stdout
            .ends_with("\nReport: capacity-results/report.html\n"),
        "the answer isn't last",
    );
    texts.push(without_figures(&lines_with(&bounded.said(), "higher")));

    let path = bounded.read("capacity-results/search.csv");
    let rates: Vec<_> = path
        .lines()
        .skip(1)
        .map(|line| line.split(',').next().unwrap_or_default())
        .collect();
    bounded.check(
        rates == ["1000", "2000", "3000", "3000"],
        format_args!("the path: {path}"),
    );

    let report = || bounded.then("report capacity-results");
    texts.push(without_figures(&report().exits(0).verdict()));

    bounded
        .then("bench --rate 1000 --seconds-to-stream 1 --output-dir capacity-results")
        .exits(0);
    // A later bench is no search.
    texts.push(without_figures(&report().exits(0).verdict()));

    let none = s3mq(
        "capacity --autocommit-duration-ms 50 --quiet --max-rate 1 --seconds-to-stream 2 --slo achieved>1k",
    )
    .run();
    texts.push(none.failure(4));
    texts.push(without_figures(&none.verdict()));

    snapshot!(texts);
}

#[test]
fn the_cheapest_commit_interval_is_found() {
    let mut texts = Vec::new();
    let tune =
        s3mq("tune --rate 1000 --seconds-to-stream 3 --commit-intervals 50,300ms,3s --quiet")
            .arg("--slo=p99<2s")
            .arg("--max-seconds=3")
            .arg("--message-size=100B")
            .run();

    tune.exits(0);
    texts.push(lines_with(&tune.stdout, "s3mq bench"));
    tune.check(
        tune.stdout
            .ends_with("\nReport: tune-results/report.html\n"),
        "the answer isn't last",
    );
    // The answer says why the cheaper interval lost. Nine commits decide nothing.
    texts.push(without_figures(&lines_with(&tune.said(), "p99 < 2 s is")));
    texts.push(without_figures(&tune.verdict()));

    let page = tune.read("tune-results/report.html");
    texts.push(without_figures(headline(&page)));
    tune.then("report tune-results").exits(0);
    tune.check(
        tune.read("report.html") == page,
        "the files alone give another report",
    );
    tune.read("tune-results/50ms/1000.json");

    let unreachable =
        "tune --rate 1000 --seconds-to-stream 1 --commit-intervals 50ms --quiet --slo achieved>1k";
    texts.push(s3mq(unreachable).run().failure(4));

    snapshot!(texts);
}

#[test]
fn group_commit_is_tried_where_several_producers_keep_a_table_busy() {
    let tune = |flags: &str| {
        let roles = "--producers 3 --seconds-to-stream 2 --commit-intervals 400";
        s3mq(&format!("tune --rate 60 --quiet {roles} {flags}")).run()
    };
    let busy = tune("");
    busy.exits(0).read("tune-results/400ms-group/60.json");

    let report = Finished::report_text(&busy.path("tune-results"));
    let texts = [
        busy.verdict(),
        lines_with(&busy.stdout, "s3mq bench"),
        lines_with(&report, "ommit every"),
    ];
    snapshot!(texts.map(|text| without_figures(&text)));
    for flags in ["--group-commit=false", "--average-rate 4.5"] {
        let plain = tune(flags);
        plain
            .exits(0)
            .check(!plain.stdout.contains("with group commit"), flags);
    }
}

#[test]
fn where_group_commit_is_the_default_tune_tries_without_it_too() {
    for (flags, tried) in [("--producers 4", 2), ("--producers 2 --group-commit", 1)] {
        let tune = s3mq(&format!(
            "tune --rate 60 --quiet --duration 2 --commit-intervals 400 {flags}"
        ))
        .run();
        assert_eq!(
            tune.files()
                .iter()
                .filter(|name| name.ends_with("/60.json"))
                .count(),
            tried,
            "{flags}"
        );
        for (name, is_on) in [("400ms", true), ("400ms-no-group", false)]
            .into_iter()
            .take(tried)
        {
            let file = tune.json(&format!("tune-results/{name}/60.json"));
            assert_eq!(file["run"]["group_commit"], is_on, "{flags}: {name}");
        }
    }
}

#[test]
fn an_undecided_choice_is_confirmed_by_a_longer_run() {
    let tune = s3mq(
        "tune --rate 200 --seconds-to-stream 1 --commit-intervals 100,500 --slo p50<60s --max-seconds 30",
    )
    .run();
    let mut texts = vec![
        lines_with(&tune.exits(0).stderr, "commit interval"),
        tune.verdict(),
        lines_with(&tune.stdout, "95% CI"),
    ];
    for (name, is_confirmed) in [("100ms", false), ("500ms", true)] {
        let file = tune.json(&format!("tune-results/{name}/200.json"));
        assert_eq!(
            file["result"]["producer"]["planned"].as_u64() > Some(2_000),
            is_confirmed,
            "{name}"
        );
    }
    let report = Finished::report_text(&tune.path("tune-results"));
    texts.push(lines_with(&report, "ommit every"));
    snapshot!(texts.iter().map(|text| without_figures(text)));
}

#[test]
fn tune_announces_only_the_runs_that_it_may_make() {
    let mut announcements = Vec::new();
    for options in [
        "--duration 40s",
        "--duration 40s --consumer-pause 5s",
        "--duration auto",
    ] {
        let tune = s3mq(&format!(
            "tune --rate 10 --commit-intervals 100,500 --slo p50<60s {options}"
        ));

        let stopped = tune.env("SIMULATION_SIGTERM_AT", "5").run();

        let words: Vec<_> = stopped.exits(130).stderr.split_whitespace().collect();
        let text = words.join(" ");
        let (announcement, _) = text.split_once(" commit interval").unwrap();
        announcements.push(format!("{options}: {announcement}"));
    }
    snapshot!(announcements);
}

#[test]
fn an_interrupted_confirmation_leaves_the_earlier_result() {
    let tune =
        s3mq("tune --rate 2000 --seconds-to-stream 1 --commit-intervals 500 --slo p99<60s --quiet");
    let tune = tune.env("SIMULATION_SIGTERM_AT", "8").run();
    // The confirmation had begun.
    tune.exits(130).read("tune-results/500ms/2000.csv.partial");
    snapshot!([without_figures(&tune.verdict())]);
    tune.check(
        tune.read("tune-results/500ms/2000.json")
            .contains("\"planned\": 2000"),
        "the earlier result",
    );
}

#[test]
#[ignore = "slow"]
fn auto_ends_a_rate_early_and_its_files_give_its_interval() {
    // No commit is that fast, so the first look decides.
    let bench = s3mq(
        "bench --rate 200 --duration auto --commit-interval 100ms --slo p50<1ms --quiet --json",
    )
    .args([
        "--producers=2",
        "--consumers=2",
        "--subscription=s",
        "--subscription-type=shared",
    ])
    .run();

    let row = json_lines(bench.exits(4)).remove(0);
    assert!(row["planned"].as_u64().unwrap() < 600 * 200, "{row}");
    assert_eq!(row["planned"], row["received"], "{row}");

    let low_ms = row["p99_low"].as_f64().unwrap() * 1e3;
    assert!(low_ms <= row["p99"].as_f64().unwrap() * 1e3, "{row}");
    // An answer has three digits.
    let rounded = match low_ms {
        ..999.5 => format!("{low_ms:.0}"),
        ..9_995.0 => format!("{:.2}", low_ms / 1e3),
        _ => format!("{:.1}", low_ms / 1e3),
    };
    for (command, low) in [
        (
            "merge benchmark-results/200.hlog",
            format!(" {low_ms:.1} ms "),
        ),
        (
            "report --markdown benchmark-results",
            format!("95% CI: {rounded}"),
        ),
    ] {
        let read = bench.then(command);
        read.exits(0).check(
            read.stdout.replace("CI: at least", "CI:").contains(&low),
            format_args!("not {low}"),
        );
    }
}

#[test]
fn without_an_objective_nothing_is_met() {
    let tune = s3mq("tune --rate 100 --seconds-to-stream 4 --commit-intervals 100,500,500 --quiet")
        .arg("--prices=own-machines=4x0.35")
        .run();

    tune.exits(0);
    tune.check(!tune.stdout.contains(" met"), "something is met");
    tune.check(!tune.stdout.contains("meets"), "something is met");
    // At one price, the fewest requests win.
    snapshot!([without_figures(&tune.verdict())]);
}

#[test]
#[ignore = "needs Python"]
fn decisions_follow_from_their_files() {
    let capacity =
        s3mq("capacity --seconds-to-stream 1 --autocommit-duration-ms 200 --max-rate 2000 --json")
            .run();
    let found = json_lines(capacity.exits(0)).pop().unwrap();
    recompute(
        &capacity,
        &format!("capacity capacity-results {}", found["rate"]),
    );
    recompute(&capacity, "report capacity-results");

    let tune = s3mq(
        "tune --rate 3000 --seconds-to-stream 1 --commit-intervals 100,500 --slo p99<60s --max-seconds 2",
    )
    .run();
    let best = tune
        .exits(0)
        .stdout
        .split_whitespace()
        .skip_while(|word| *word != "--commit-interval")
        .nth(1);
    let best_ms = best.unwrap().trim_end_matches("ms");
    recompute(&tune, &format!("tune tune-results {best_ms} 60000"));
}

#[test]
fn a_search_says_why_it_tries_no_lower_rate() {
    let search = s3mq(
        "capacity --s3-backend embedded --quiet --slo p99<1s --duration 2s --commit-interval 200ms",
    )
    .delaying("method = 'GET'\nkey = '*.parquet'\ndelay_ms = 1_500")
    .run();
    snapshot!([search.exits(4).errors()]);
}
