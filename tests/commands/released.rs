//! What releases have stored still opens (CHANGELOG.md). The files are in
//! `tests/released`.

use std::fs;
use std::path::PathBuf;

use object_store::ObjectStoreExt;
use serde_json::Value;

use crate::support::excerpts::grouped;
use crate::support::harness::{files_below, s3mq};
use crate::support::releases::{
    RELEASES, copy_released, copy_results, json, released, with_results,
};
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};
use s3mq_queue::storage;

const SHORT_BENCH: &str =
    "bench --rate 100 --seconds-to-stream 1 --autocommit-duration-ms 100 --quiet";

/// A store that has the tables of a release under the names of their directories.
fn with_table(release: &str) -> Store {
    let store = Store::start();
    let directory = released(release, "");
    let config =
        storage::Config::of_server(store.endpoint(), "s3mq", ACCESS_KEY, SECRET_KEY).unwrap();

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = crate::support::common::connect(config).await;
        // The log sorts first, so no subscription is older than its table.
        for name in files_below(&directory)
            .into_iter()
            .filter(|name| name.starts_with("table/") || name.starts_with("rows"))
        {
            let bytes = fs::read(directory.join(&name)).unwrap();
            client
                .objects()
                .put(&name.into(), bytes.into())
                .await
                .unwrap();
        }
    });
    store
}

/// The fields that are read in old results, but no longer written.
const DROPPED: [&str; 5] = [
    "run.delays",
    "result.producer.effort",
    "result.consumer.effort",
    "result.producer.producer",
    "result.producer.epoch",
];

/// Asserts that `new` has every field of `old`, with the same type where both have a value.
fn assert_has_fields(path: &str, old: &Value, new: &Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (name, old) in old {
                let path = format!("{path}.{name}");
                if DROPPED.iter().any(|dropped| path.ends_with(dropped)) {
                    assert!(!new.contains_key(name), "{path} is written");
                    continue;
                }
                assert!(new.contains_key(name), "{path} is not written");
                assert_has_fields(&path, old, &new[name]);
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            for (old, new) in old.iter().zip(new) {
                assert_has_fields(path, old, new);
            }
        }
        (Value::Null, _) | (_, Value::Null) => {}
        _ => assert_eq!(
            std::mem::discriminant(old),
            std::mem::discriminant(new),
            "{path}"
        ),
    }
}

#[test]
fn released_fields_and_columns_are_written() {
    let bench = s3mq(SHORT_BENCH).run();

    let new = bench.exits(0).path("benchmark-results");
    let file = json(&new.join("100.json"));
    assert_eq!(file["format_version"], 3);

    let columns = |file: PathBuf| {
        csv::Reader::from_path(file)
            .unwrap()
            .headers()
            .unwrap()
            .clone()
    };
    for release in RELEASES {
        let old = released(release, "results");
        assert_has_fields(release, &json(&old.join("100.json")), &file);
        for name in ["summary.csv", "100.csv", "100.intervals.csv"] {
            let written = columns(new.join(name));
            for column in &columns(old.join(name)) {
                assert_eq!(
                    written.iter().any(|one| one == column),
                    column != "delays",
                    "{release}: {column} of {name}"
                );
            }
        }
    }
}

#[test]
fn released_results_are_reported_compared_and_merged() {
    let report = with_results("report").args(RELEASES).run();

    // From the fourth release on, the verdicts are tentative.
    let firm = report.stdout.matches("  sustained  ").count();
    let tentative = report.stdout.matches("  undecided (too short)").count();
    report.exits(0);
    report.check(firm == 3, "the firm answers");
    report.check(tentative == RELEASES.len() - 3, "the tentative answers");

    let page = report.read("report.html");
    report.check(
        page.contains(r#"<th scope="row">4b0107a</th>"#),
        "a row for each",
    );
    report.check(page.contains("begun unknown"), "when the first began");
    report.check(
        page.matches("<td>unknown</td>").count() == 2,
        "its stage `queued` and its throttled requests",
    );

    with_results("compare 4b0107a")
        .arg(RELEASES[1..].join(","))
        .run()
        .exits(0);

    let merged = with_results("merge 4b0107a/100.hlog 47941dd/100.hlog").run();
    merged
        .exits(0)
        .check(merged.stdout.contains(" 470 "), "the messages of both");
}

#[test]
fn results_of_a_tuning_of_several_tables_and_with_a_baseline_are_reported_and_compared() {
    let mut texts = Vec::new();
    for name in ["tuning", "tables", "baseline"] {
        let directory = released("8fa37ef5", name);
        let report = s3mq("report --markdown").arg(&directory).run();
        texts.push(report.exits(0).stdout.clone());

        let comparison = s3mq("compare").arg(&directory).arg(&directory).run();
        comparison.exits(0);
        comparison.check(comparison.stdout.contains("p50"), name);
    }
    snapshot!(texts);
}

#[test]
fn a_tuning_is_reported_alike_without_its_record() {
    let with_record = s3mq("report --markdown tuning");
    copy_released("8fa37ef5", "tuning", &with_record.path("tuning"));
    let without_record = s3mq("report --markdown tuning");
    copy_released("8fa37ef5", "tuning", &without_record.path("tuning"));
    fs::remove_file(without_record.path("tuning/bench.record")).unwrap();

    assert_eq!(
        without_record.run().exits(0).stdout,
        with_record.run().exits(0).stdout
    );
}

#[test]
fn a_tuning_that_tried_group_commit_has_a_variant_for_each_choice() {
    let command = s3mq("report --markdown tuning");
    let tuning = command.path("tuning");
    copy_released("8fa37ef5", "tuning", &tuning);
    fs::rename(tuning.join("300ms"), tuning.join("100ms-group")).unwrap();
    let record = fs::read_to_string(tuning.join("bench.record")).unwrap();
    let record = record.replace(r#""300ms""#, r#""100ms-group""#);
    fs::write(tuning.join("bench.record"), record).unwrap();
    let file = tuning.join("100ms-group/1000.json");
    let mut result = json(&file);
    result["run"]["group_commit"] = true.into();
    result["run"]["chooses_group_commit"] = false.into();
    fs::write(&file, result.to_string()).unwrap();

    let report = command.run();

    report.exits(0);
    for variant in ["100 ms, group-commit=false", "100 ms, group-commit=true"] {
        report.check(report.stdout.contains(variant), variant);
    }
}

#[test]
fn a_stored_failure_against_a_baseline_is_still_reported() {
    let command = s3mq("report --markdown baseline");
    copy_results("8fa37ef5", "baseline", &command.path("baseline"));
    let file = command.path("baseline/bench.record");
    let mut record = json(&file);
    let failure = "rate 100: 'p50>1%' fails";
    record["baseline"]["fail_on"] = vec!["p50>1%"].into();
    record["baseline"]["comparison"]["failures"] = vec![failure].into();
    fs::write(&file, record.to_string()).unwrap();

    let report = command.run();

    report.exits(0);
    report.check(report.stdout.starts_with("**✗"), "the mark");
    report.check(report.stdout.contains("--fail-on: rate 100"), "the failure");
}

#[test]
fn a_difference_in_tables_names_no_option() {
    let comparison = s3mq("compare")
        .arg(released("8fa37ef5", "results"))
        .arg(released("8fa37ef5", "tables"))
        .run();

    let said = &comparison.exits(2).stderr;
    comparison.check(said.contains("--producers"), "an option that differs");
    comparison.check(said.contains(" tables"), "the tables");
    comparison.check(!said.contains("--tables"), "no such option");
}

#[test]
fn results_of_several_tables_are_not_resumed() {
    let bench = s3mq(&format!(
        "{SHORT_BENCH} --producers 2 --resume --output-dir old"
    ));
    copy_results("8fa37ef5", "tables", &bench.path("old"));

    snapshot!([bench.run().failure(2)]);
}

#[test]
fn a_bench_that_varied_its_tables_is_reported_but_not_resumed() {
    let report = s3mq("report old");
    let directory = report.path("old");
    copy_results("8fa37ef5", "tables", &directory);
    let variant = serde_json::json!([{ "name": "tables", "value": "2" }]);
    let mut record = json(&directory.join("bench.record"));
    record["sweeps"][0]["variant"] = variant.clone();
    fs::write(directory.join("bench.record"), record.to_string()).unwrap();
    let mut result = json(&directory.join("100.json"));
    result["run"]["variant"] = variant;
    fs::write(directory.join("100.json"), result.to_string()).unwrap();

    let report = report.run();
    let resumed = s3mq(&format!("{SHORT_BENCH} --resume --output-dir old"))
        .in_directory_of(report.exits(0))
        .run();

    report.check(report.stdout.contains("tables=2"), "the variant");
    resumed
        .exits(2)
        .check(resumed.stderr.contains("several tables"), "the reason");
}

#[test]
fn the_reference_results_are_reported() {
    s3mq("report")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/results/reference"
        ))
        .run()
        .exits(0);
}

#[test]
fn a_newer_format_is_refused_by_name() {
    let mut texts = Vec::new();
    for arguments in [
        "report 47941dd",
        "compare 4b0107a 47941dd",
        "merge newer.hlog",
        "bench --rate 100 --resume --output-dir 47941dd",
    ] {
        let command = with_results(arguments);
        fs::write(command.path("47941dd/100.json"), r#"{"format_version":99}"#).unwrap();
        fs::write(
            command.path("newer.hlog"),
            r#"#[run: {"format_version":99}]"#,
        )
        .unwrap();
        texts.push(command.run().failure(2));
    }
    snapshot!(grouped(texts));
}

#[test]
fn released_tables_are_appended_to_and_read_whole() {
    for release in RELEASES {
        let (producers, messages) = if release == "4b0107a" {
            (1, 200)
        } else {
            (3, 250)
        };
        let store = with_table(release);
        store
            .s3mq("producer --lake-path table --rate max --messages 10 --producer-id 9")
            .arg("--append-to-existing")
            .run()
            .exits(0);
        let consumer = store
            .s3mq(&format!(
                "consumer --start earliest --lake-path table --producers {}",
                producers + 1
            ))
            .run();
        consumer.exits(0).check(
            consumer.event("consumed")["received"] == messages + 10,
            release,
        );
    }
}

#[test]
#[ignore = "slow"]
fn released_subscriptions_go_on_where_they_were() {
    for release in &RELEASES[1..] {
        let store = with_table(release);
        for name in ["exclusive", "key_shared"] {
            let of_it = |command: &str| {
                store.s3mq(&format!(
                    "{command} --lake-path table --subscription {name}"
                ))
            };
            let backlog = || {
                let stats = of_it("stats --json").run();
                serde_json::from_str::<Value>(&stats.exits(0).stdout).unwrap()["backlog"].take()
            };
            assert_eq!(backlog(), 50, "{release}: {name}");
            let received = of_it("receive --lease-seconds 60").run();
            let count = received.exits(0).stdout.lines().count();
            assert_eq!(count, 50, "{release}: {name}");
            assert_eq!(backlog(), 0, "{release}: {name}");
        }
    }
}

#[test]
fn released_rows_are_appended_to_and_keep_their_subscription_and_dead_letter() {
    for release in &RELEASES[4..] {
        let store = with_table(release);
        let numbers = |arguments: &str| {
            let received = store
                .s3mq(&format!("receive --lake-path {arguments}"))
                .run();
            let rows = received
                .exits(0)
                .stdout
                .lines()
                .map(|line| line.parse::<Value>().unwrap());
            rows.map(|row| row["n"].as_u64().unwrap())
                .collect::<Vec<_>>()
        };

        store
            .s3mq("send --lake-path rows")
            .stdin_of("{\"n\":30}\n")
            .run()
            .exits(0);

        assert_eq!(numbers("rows"), Vec::from_iter(0..=30), "{release}");
        let unacknowledged = numbers("rows --subscription exclusive --lease-seconds 60");
        assert_eq!(unacknowledged, Vec::from_iter(10..=30), "{release}");
        assert_eq!(numbers("rows-dead-letter"), [3], "{release}");
    }
}

#[test]
fn released_column_settings_apply_and_a_crashed_subscription_is_taken_over() {
    let store = with_table("1fa03e05");
    // Each value but the first fits only because of its column's setting.
    let sent = r#"{"n":3,"at":1767225600,"fine":"2026-01-01T00:00:00.123456789Z","any":[1,true]}"#;
    let stored =
        r#""at":"2026-01-01T00:00:00Z","fine":"2026-01-01T00:00:00.123456Z","any":[1,true]"#;
    store
        .s3mq("send --lake-path rows-settings")
        .stdin_of(sent)
        .run()
        .exits(0);
    for (options, first) in [("", 0), ("--subscription crashed --lease-seconds 60", 1)] {
        let received = store
            .s3mq(&format!("receive --lake-path rows-settings {options}"))
            .run();
        let rows = (first..=3).map(|n| format!("{{\"n\":{n},{stored}}}\n"));
        assert_eq!(received.exits(0).stdout, String::from_iter(rows));
    }
}

#[test]
fn results_are_read_however_they_were_saved() {
    let release = RELEASES.last().unwrap();
    let output_of = |arguments: &str, encode: fn(String) -> Vec<u8>| {
        let command = with_results(arguments);
        for name in files_below(&command.path(release)) {
            let path = command.path(release).join(name);
            fs::write(&path, encode(fs::read_to_string(&path).unwrap())).unwrap();
        }
        command.run().exits(0).stdout.clone()
    };
    for arguments in [
        format!("report {release}"),
        format!("merge {release}/100.hlog"),
    ] {
        let expected = output_of(&arguments, String::into_bytes);
        assert_eq!(
            output_of(&arguments, |text| as_on_windows(&text).into_bytes()),
            expected
        );
        assert_eq!(
            output_of(&arguments, |text| in_utf16(&as_on_windows(&text))),
            expected
        );
    }
}

fn as_on_windows(text: &str) -> String {
    format!("\u{feff}{}", text.replace('\n', "\r\n"))
}

fn in_utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}
