//! What an interrupted command still finishes, and which results it keeps.

use std::time::Duration;

use s3mq_testkit::S3;
use tokio::time::timeout;

use crate::record::moved_to;
use crate::support::harness::{Finished, s3mq};
use crate::world;

/// A command promises to notice a signal within this time.
const NOTICED: Duration = Duration::from_secs(5);
const SIGTERM_AT: &str = "SIMULATION_SIGTERM_AT";

#[s3mq_testkit::test]
async fn an_interrupted_producer_commits_what_it_has_handed_over() {
    let store = world::start(S3::default()).await;
    let command =
        "producer --lake-path cut --rate 100 --seconds-to-stream 50 --autocommit-duration-ms 100";
    let mut producer = store.spawn(command);

    producer.wait_for_progress().await;
    producer.terminate();
    let producer = timeout(NOTICED, producer.finish()).await.unwrap();

    producer.exits(130);
    let produced = producer.event("produced");
    producer.check(
        produced["interrupted"] == true,
        "it does not say that it was interrupted",
    );
    producer.check(
        produced["committed"].as_u64() > Some(0),
        "it committed nothing",
    );

    // The producer has ended its stream, so this consumer ends too.
    let consumer = store.run("consumer --start earliest --lake-path cut").await;
    consumer.exits(0);
    consumer.check(
        consumer.event("consumed")["received"] == produced["committed"],
        "not all of it was received",
    );
}

#[s3mq_testkit::test]
async fn an_interrupted_consumer_leaves_a_partial_file() {
    let store = world::start(S3::default()).await;
    let command =
        "producer --lake-path long --rate 100 --seconds-to-stream 50 --autocommit-duration-ms 100";
    let _producer = store.spawn(command);
    let directory = tempfile::tempdir().unwrap();
    let files = format!(
        "--output-path {0}/long.csv --raw-output-path {0}/long.raw.csv",
        directory.path().display()
    );
    let mut consumer = store.spawn(&format!(
        "consumer --start earliest --lake-path long {files} --log-frequency 1"
    ));

    consumer.wait_for_progress().await;
    consumer.terminate();
    let consumer = Finished {
        directory: directory.into(),
        ..timeout(NOTICED, consumer.finish()).await.unwrap()
    };

    consumer.exits(130);
    consumer.check(
        consumer.event("consumed")["ended"] == "interrupted",
        "it does not say that it was interrupted",
    );
    consumer.check(
        consumer.files() == ["long.csv.partial", "long.raw.csv.partial"],
        "expected partial files only",
    );
    // As many lines as messages, and a header.
    let lines = consumer.event("consumed")["received"].as_u64().unwrap() as usize + 1;
    for name in ["long.csv.partial", "long.raw.csv.partial"] {
        consumer.check(
            consumer.read(name).lines().count() == lines,
            format_args!("{name} lacks lines"),
        );
    }
}

/// The results of the finished runs are kept, are printed, and can be reported.
#[test]
fn an_interrupted_search_or_set_of_runs_keeps_what_is_finished() {
    let cases = [
        (
            "capacity --autocommit-duration-ms 200",
            "capacity-results",
            "search.csv",
        ),
        (
            "bench --rate 1000 --commit-interval 200ms,300ms,400ms",
            "benchmark-results",
            "interval-200ms/summary.csv",
        ),
        (
            "bench --rate 1000 --repeat 9 --autocommit-duration-ms 200",
            "benchmark-results",
            "1/summary.csv",
        ),
    ];

    let errors = cases.map(|(command, directory, first)| {
        let finished = s3mq(&format!("{command} --seconds-to-stream 2 --quiet"))
            .env(SIGTERM_AT, "4.3")
            .run();

        finished.read(&format!("{directory}/{first}"));
        finished.check(
            finished.stdout.contains("Partial"),
            "the answer is not marked",
        );
        finished.then(&format!("report {directory}")).exits(0);
        finished.failure(130)
    });

    snapshot!(errors);
}

/// Each command replaces the answer of another only with a finished rate of its own.
#[test]
#[ignore = "slow"]
fn an_interruption_gives_the_figures_so_far_and_leaves_the_earlier_answer() {
    let commands = [
        "bench --rate 1000 --duration 50",
        "bench --rate 1000 --duration auto --slo p99<60s",
        "bench --rate 1000 --duration 50 --repeat 2",
        "bench --rate 1000 --duration 50 --commit-interval 100ms,200ms",
        "capacity --duration 50",
    ];
    let errors = commands.map(|command| {
        let first =
            s3mq("bench --rate 1000 --duration 1 --commit-interval 100ms --quiet --output-dir out")
                .run();
        let earlier: Vec<_> = first
            .exits(0)
            .files()
            .into_iter()
            .map(|name| (first.read(&name), name))
            .collect();

        let second = s3mq(&format!(
            "{command} --warmup-seconds 0 --quiet --output-dir out"
        ));
        let second = second.in_directory_of(&first).env(SIGTERM_AT, "4.3").run();

        second.check(
            second.stdout.contains("out/report.partial.html"),
            "no report of its own",
        );
        second.check(
            second
                .read("out/report.partial.html")
                .contains("(partial, "),
            "no figures",
        );
        let folder = moved_to(&second);
        for (text, name) in &earlier {
            second.check(
                second.read(&name.replacen("out", &folder, 1)) == *text,
                format_args!("{name} has changed"),
            );
        }

        let third =
            s3mq("bench --rate 500 --duration 1 --commit-interval 100ms --quiet --output-dir out");
        let third = third.in_directory_of(&first).run();
        third.exits(0).check(
            !third.path("out/report.partial.html").exists(),
            "the earlier answer is still there",
        );
        second.failure(130)
    });

    snapshot!(errors);
}

#[test]
fn a_resumed_sweep_does_not_answer_with_a_later_bench_that_was_interrupted() {
    let sweep =
        "bench --range-start 1000 --range-end 2000 --range-step 1000 --warmup-seconds 0 --quiet";
    let short = format!("{sweep} --duration 1 --commit-interval 100ms");
    let first = s3mq(&short).run();
    let second = s3mq(&format!("{sweep} --duration 50")).in_directory_of(first.exits(0));
    let second = second.env(SIGTERM_AT, "4.3").run();
    second.exits(130).check(
        second.rows("1000.csv.partial").len() > 1,
        "it has measured nothing",
    );

    let resumed = first.then(&format!("{short} --resume"));

    resumed.exits(0);
    resumed.check(
        resumed.stdout.contains("2,000"),
        "not the answer of the sweep",
    );
    resumed.check(!resumed.stdout.contains("artial"), "the answer is partial");
}

#[test]
fn a_search_for_the_capacity_leaves_results_below_its_directory() {
    let first = s3mq("bench --rate 1000 --duration 1 --quiet --output-dir out/before").run();
    let search =
        s3mq("capacity --duration 1 --quiet --output-dir out").in_directory_of(first.exits(0));
    let search = search.env(SIGTERM_AT, "3.3").run();
    search.exits(130).read("out/search.csv");
    search.check(
        search
            .files()
            .iter()
            .any(|name| name.ends_with("before/1000.json")),
        "they are gone",
    );
}

/// A decided rate goes on to the end of its commit interval, which an interruption doesn't await.
#[test]
fn an_interruption_shortens_a_rate_that_is_already_decided() {
    let command = "bench --rate 100 --duration auto --commit-interval 20s --warmup-seconds 0 \
                   --slo lost=0 --quiet";
    let whole = s3mq(command).run().exits(0).result(100);
    let end_seconds = whole["result"]["producer"]["sending_seconds"]
        .as_f64()
        .unwrap();

    let sigterm_at = (end_seconds - 4.5).to_string();
    let bench = s3mq(command).env(SIGTERM_AT, &sigterm_at).run();
    let file = bench.exits(130).json("benchmark-results/100.json.partial");
    assert_eq!(file["result"]["unsent"], 0);
    assert_eq!(file["result"]["verdict"]["outcome"], "sustained");
}
