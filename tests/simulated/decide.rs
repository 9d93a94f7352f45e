//! The decisions of `capacity` and `--duration auto`.

use crate::support::benches::{json_lines, recompute, without_figures};
use crate::support::excerpts::lines_with;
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
fn a_search_announces_its_time_limit() {
    let search = s3mq("capacity --max-rate 10 --duration 2 --max-seconds 150").run();

    let announcement = "the runs send for at most 3 minutes (--max-seconds)";
    search.check(search.exits(0).stderr.contains(announcement), announcement);
}

#[test]
fn an_interrupted_confirmation_leaves_the_earlier_result() {
    let search = s3mq("capacity --max-rate 200 --duration 4 --commit-interval 200ms --quiet");

    let search = search.env("SIMULATION_SIGTERM_AT", "10").run();

    // The confirmation had begun.
    search.exits(130).read("capacity-results/200.csv.partial");
    let earlier = search.json("capacity-results/200.json");
    assert_eq!(earlier["result"]["producer"]["planned"], 800);
    snapshot!([without_figures(&search.verdict())]);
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

    let bench = "bench --rate 1000 --duration 15 --commit-interval 100ms,200ms,1s --slo p50<350ms";
    let bench = s3mq(bench).run();
    let choice = "is 200 ms at 1,000/s";
    bench.check(bench.exits(0).verdict().contains(choice), choice);
    recompute(&bench, "choice benchmark-results 200 350");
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
