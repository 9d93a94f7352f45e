//! What a report says of a sustained rate: its answer, its costs and the calls with its settings.

use std::fs;

use crate::support::benches::{headline, without_figures};
use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;

const BENCH: &str = "bench --range-start 500 --range-end 1000 --range-step 500 \
                     --seconds-to-stream 2 --autocommit-duration-ms 50 --quiet";

#[test]
fn a_report_has_the_answer_and_the_figures_of_the_results() {
    let mut texts = Vec::new();
    let bench = s3mq(BENCH)
        .args(["--broker-cost-per-month=400", "--slo=p50<60s"])
        .run();
    bench.exits(0);

    let report = bench.then("report -o page.html");

    texts.push(without_figures(&report.exits(0).verdict()));
    let page = bench.read("page.html");
    texts.push(without_figures(headline(&page)));
    report.check(
        page == bench.read("benchmark-results/report.html"),
        "the bench wrote another report",
    );
    for words in [
        "This is a test server",
        "would cost a month",
        "the broker</span>",
        "<b>$400</b>",
        "objective: p50 &lt; 60 s",
        "best case about",
        "objects, after a month",
    ] {
        report.check(page.contains(words), words);
    }
    for rate in ["500", "1000"] {
        let result = bench.result(rate);
        let p99_us = result["result"]["consumer"]["latency"]["p99_us"]
            .as_f64()
            .unwrap();
        report.check(
            page.contains(&format!("{:.0} ms", p99_us / 1e3)),
            format_args!("p99 of {rate}"),
        );
    }
    report.check(!page.contains("src="), "it fetches something");
    report.check(!page.contains("href="), "it fetches something");

    let markdown = bench.then("report --markdown benchmark-results");
    markdown
        .exits(0)
        .check(markdown.stdout.contains("\n| 1,000 | "), "a row");
    texts.push(lines_with(&markdown.stdout, "producers: 1"));

    // With a second sweep, the report has both answers.
    fs::create_dir(bench.path("other")).unwrap();
    for name in ["500.json", "500.hlog", "500.intervals.csv"] {
        fs::copy(
            bench.path(&format!("benchmark-results/{name}")),
            bench.path(&format!("other/{name}")),
        )
        .unwrap();
    }
    bench.then("report benchmark-results other").exits(0);
    let page = bench.read("report.html");
    texts.push(without_figures(headline(&page)));
    report.check(
        page.contains("other: p50"),
        "the second sweep has no legend",
    );

    snapshot!(texts);
}

#[test]
fn a_profile_or_a_price_file_brings_kafka_into_the_answer() {
    for flags in ["", "--config topic.toml", "--prices kafka.toml"] {
        let bench = s3mq(&format!(
            "bench --rate 100 --duration 1s --commit-interval 100ms {flags}"
        ));
        fs::write(bench.path("topic.toml"), "kafka-replication-factor = 3").unwrap();
        fs::write(bench.path("kafka.toml"), "[kafka]").unwrap();
        let bench = bench.run();
        let is_compared = bench.exits(0).said().contains("3 zones and 3 replicas");
        bench.check(is_compared != flags.is_empty(), "whether Kafka is compared");
    }
}

#[s3mq_testkit::test]
async fn a_bench_has_the_prices_of_its_store_and_of_its_encryption() {
    let kms = ("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms");
    for (bucket, encryption, words) in [
        ("queue--use1-az4--x-s3", None, "on S3 Express One Zone"),
        ("plain", Some(kms), "is for calls to KMS"),
    ] {
        // The embedded store of a bench has neither a directory bucket nor encryption.
        let store =
            crate::support::common::TestStore::of(s3mq_server::Config::in_memory(bucket)).await;
        let results = tempfile::tempdir().unwrap();
        let options = format!(
            "--bucket {bucket} --output-dir {}",
            results.path().display()
        );
        let bench = format!("bench --rate 100 --duration 1s --commit-interval 100ms {options}");
        let bench = store
            .spawn_with(&bench, encryption.as_slice())
            .finish()
            .await;
        let page = bench
            .exits(0)
            .read(results.path().join("report.html").to_str().unwrap());
        bench.check(page.contains(words), words);
    }
}

#[test]
fn a_report_has_the_calls_with_the_settings_of_its_run() {
    let bench = s3mq(
        "bench --rate 100 --duration 1 --commit-interval 200ms --quiet --keys 5 --subscription a \
         --subscription-type key_shared --consumers 2 --receivers 4 --max-redeliveries 3",
    )
    .run();

    let page = bench.exits(0).read("benchmark-results/report.html");
    for words in [
        "queue.producer(commit_interval=0.2, keys=True)",
        ".max_redeliveries(3)",
        "the run at 100/s.",
        "2 consumers, with 4 handlers in each",
    ] {
        bench.check(page.contains(words), words);
    }
}

#[test]
fn a_bench_replaces_the_pictures_of_earlier_benches_but_not_the_users() {
    const PICTURE: &str = "benchmark-results/latency.svg";
    let first = s3mq(BENCH)
        .args(["--output-dir", "benchmark-results/1"])
        .run();
    let stale = first.exits(0).path("benchmark-results/1/latency.svg");
    assert!(stale.exists());

    let second = s3mq(BENCH).arg("--repeat=2").in_directory_of(&first).run();
    let picture = second.exits(0).read(PICTURE);
    assert!(!stale.exists());
    for words in ["p99 of 2 runs", "This is a test server"] {
        second.check(picture.contains(words), words);
    }
    let report = s3mq("report -o again.svg").in_directory_of(&first).run();
    assert_eq!(report.exits(0).read("again.svg"), picture);

    fs::write(first.path(PICTURE), "<svg>mine</svg>").unwrap();
    let third = s3mq(BENCH).in_directory_of(&first).run();
    assert_eq!(third.exits(0).read(PICTURE), "<svg>mine</svg>");
    third.check(third.stderr.contains("no picture: "), "no warning");
}

#[test]
fn an_answer_has_dollars_only_on_amazons_store_or_on_request() {
    for (flags, has_dollars) in [
        ("", false),
        ("--slo p50<9s --retention 1d", false),
        ("--store-model minio-lan", false),
        ("--store-model s3-standard", true),
        ("--prices s3-standard", true),
        ("--slo cost<9000", true),
        ("--broker-cost-per-month 400", true),
    ] {
        let bench = s3mq(&format!(
            "bench --rate 100 --duration 5s --commit-interval 200ms {flags}"
        ))
        .run();
        let report = bench.exits(0).then("report");

        for answer in [&bench, report.exits(0)] {
            answer.check(answer.stdout.contains('$') == has_dollars, "the dollars");
            answer.check(
                answer.stdout.contains("requests/s") != has_dollars,
                "the requests",
            );
        }
        let is_aside = report
            .read("report.html")
            .contains("the same traffic on S3");
        bench.check(is_aside != has_dollars, "the report's dollars");
    }
}

#[test]
fn two_intervals_have_one_picture_and_a_table_for_the_owner() {
    const INTERVALS: &str =
        "bench --duration 4s --rates 400,800 --commit-interval 100ms,200ms --repeat 2";
    let bench = s3mq(INTERVALS).run();

    let mut pictures = bench.exits(0).files();
    pictures.retain(|file| file.ends_with(".svg"));
    assert_eq!(pictures, ["benchmark-results/latency.svg"]);
    let picture = bench.read(&pictures[0]);
    for words in [
        "interval 100 ms: p50",
        "interval 100 ms: p99",
        "interval 200 ms: p50",
        "interval 200 ms: p99",
        "the worst of its repeated runs",
    ] {
        bench.check(picture.contains(words), words);
    }
    bench.check(
        bench.stdout.contains("bytes/month"),
        "the table has no bytes",
    );
    bench.check(!bench.stdout.contains('$'), "the table has dollars");

    // In a comparison, each set has its own lines for each interval.
    let later = s3mq(INTERVALS).arg("--output-dir=later");
    later.in_directory_of(&bench).run().exits(0);
    let report = bench.then("report benchmark-results later");
    let page = report.exits(0).read("report.html");
    for words in ["later, 100 ms: p99 of 2 runs", "later, 200 ms, 2 runs"] {
        report.check(page.contains(words), words);
    }
}
