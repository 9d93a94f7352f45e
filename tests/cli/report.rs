//! `s3mq report`. Whether a browser shows it is tested by scripts/browser.py.

use std::fs;

use serde_json::Value;

use crate::harness::{EARLY, s3mq};

const BENCH: &str = "bench --range-start 500 --range-end 1000 --range-step 500 --seconds-to-stream 2 \
                     --autocommit-duration-ms 50 --quiet";

#[test]
fn a_report_has_the_answer_and_the_figures_of_the_results() {
    let bench = s3mq(BENCH).args(["--broker-cost-per-month=400", "--slo=p50<60s", EARLY]).run();
    bench.exits(0);
    let report = s3mq("report -o page.html").in_directory_of(&bench).run();
    report.exits(0).check(report.stdout.contains("1,000 messages/s are sustained"), "the answer");
    let page = bench.read("page.html");
    report.check(page.contains("<h1>1,000 messages/s are sustained with p50 &lt; 60 s."), "the answer");
    report.check(page == bench.read("benchmark-results/report.html"), "the bench wrote another report");
    for words in [
        "This is the embedded store",
        "would cost a month",
        "broker: $400.00",
        "objective: p50 &lt; 60 s",
        "floor of p50",
    ] {
        report.check(page.contains(words), words);
    }
    for rate in ["500", "1000"] {
        let result: Value =
            serde_json::from_str(&bench.read(&format!("benchmark-results/{rate}.json"))).unwrap();
        let p99_us = result["result"]["consumer"]["latency"]["p99_us"].as_f64().unwrap();
        report.check(page.contains(&format!("{:.1}</td>", p99_us / 1e3)), format_args!("p99 of {rate}"));
    }
    report.check(!page.contains("src=") && !page.contains("href="), "it fetches something");
    let markdown = s3mq("report --markdown benchmark-results").in_directory_of(&bench).run();
    markdown.exits(0).check(markdown.stdout.contains("\n| 1000 | sustained | "), "a row");
    markdown.check(markdown.stdout.contains("messages of 17 bytes, producers: 1"), "what it is of");

    // Of another sweep beside it, both answers are there.
    fs::create_dir(bench.path("other")).unwrap();
    for name in ["500.json", "500.hlog", "500.intervals.csv"] {
        fs::copy(bench.path(&format!("benchmark-results/{name}")), bench.path(&format!("other/{name}")))
            .unwrap();
    }
    s3mq("report benchmark-results other").in_directory_of(&bench).run().exits(0);
    let page = bench.read("report.html");
    report.check(
        page.contains("<h1>At 500 messages/s, each meets") && page.contains("other: p50"),
        "two sweeps",
    );
}

#[test]
fn what_comes_from_outside_is_escaped() {
    let bench = s3mq(BENCH).run();
    bench.exits(0);
    let file = "benchmark-results/500.json";
    let mut result: Value = serde_json::from_str(&bench.read(file)).unwrap();
    result["run"]["store"] = "<script>alert(1)</script>".into();
    result["result"]["verdict"]["reasons"] = vec!["<img onerror=alert(2)>"].into();
    fs::write(bench.path(file), result.to_string()).unwrap();
    s3mq("report benchmark-results").in_directory_of(&bench).run().exits(0);
    let page = bench.read("report.html");
    bench.check(page.contains("&lt;script&gt;alert(1)"), "the store");
    bench.check(!page.contains("<script>alert(1)") && !page.contains("<img"), "not escaped");
}

#[test]
fn what_are_no_results_is_refused_on_one_line() {
    s3mq("report nothing").run().exits(2).complains(&["nothing"]);
    let report = s3mq("report .");
    fs::write(report.path("100.json"), "{}").unwrap();
    report.run().exits(2).complains(&["100.json", "no result of"]);
    s3mq("report .").run().exits(2).complains(&["no results"]);
}
