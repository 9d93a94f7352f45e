//! What `report`, `compare` and the other readers of results say about a client. The results are
//! those in `tests/results/reference`, with another client written into them.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::benches::json_lines;
use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, files_below, s3mq};
use crate::support::releases::{copy_results, json};

/// Copies the reference results of a transport to `to`, and applies `edit` to each `{rate}.json`.
fn copy_reference(transport: &str, to: &Path, edit: impl Fn(&mut Value)) {
    let from = Path::new(crate::ROOT)
        .join("tests/results/reference")
        .join(transport);
    fs::create_dir_all(to).unwrap();
    for name in files_below(&from) {
        let copy = to.join(&name);
        fs::copy(from.join(&name), &copy).unwrap();
        if name.ends_with(".json") {
            let mut file = json(&copy);
            edit(&mut file);
            fs::write(copy, file.to_string()).unwrap();
        }
    }
}

/// Makes a result that of deltalake, in a run that was too short to show how it ages.
fn as_deltalake(file: &mut Value) {
    let run = &mut file["run"];
    run["client"] = "deltalake".into();
    run["notifications"] = false.into();
    run["hedging"] = false.into();
    run["checkpoint_interval"] = 100.into();
    run["retention_seconds"] = Value::Null;
    file["result"]["consumer"]["discovery"]["notified"] = 0.into();
}

/// Makes a result that of deltalake, whose commits took 10 ms at first and `late_ms` at last.
fn as_aged(file: &mut Value, late_ms: u64) {
    as_deltalake(file);
    let commits = |versions: u64, ms: u64| {
        let mut commit_time = file["result"]["producer"]["commit_time"].clone();
        commit_time["p50_us"] = (1_000 * ms).into();
        commit_time["p75_us"] = (1_200 * ms).into();
        json!({ "versions": versions, "commit_time": commit_time })
    };
    file["result"]["aging"] = json!({ "early": commits(30, 10), "late": commits(290, late_ms) });
}

/// Makes a result a variant of one bench, which varied one option.
fn as_variant(file: &mut Value, name: &str, value: &str, directory: &str) {
    file["run"]["variant"] = json!([{ "name": name, "value": value }]);
    file["run"]["invocation"] = json!({ "id": "a", "order": 1, "subdirectory": directory });
}

fn set_cost(file: &mut Value, usd_per_month: u64) {
    let cost = &mut file["result"]["cost"];
    cost["requests_usd_per_month"] = usd_per_month.into();
    cost["storage_usd_per_month"] = 0.into();
    cost["retention_usd_per_month"] = Value::Null;
}

/// The report on a sweep of the store, after `edit`.
fn report_on(edit: impl Fn(&mut Value)) -> Finished {
    let command = s3mq("report results");
    copy_reference("delta", &command.path("results"), edit);
    command.run()
}

/// The report on a bench of both clients, after `edit` has changed the results of deltalake.
fn report_on_both(edit: impl Fn(&mut Value)) -> Finished {
    let command = s3mq("report results");
    copy_reference("delta", &command.path("results/client-s3mq"), |file| {
        as_variant(file, "client", "s3mq", "client-s3mq");
        file["run"]["retention_seconds"] = Value::Null;
        set_cost(file, 2_000);
    });
    copy_reference("delta", &command.path("results/client-deltalake"), |file| {
        as_aged(file, 50);
        as_variant(file, "client", "deltalake", "client-deltalake");
        set_cost(file, 3_000);
        edit(file);
    });
    command.run()
}

fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn an_answer_says_how_much_the_commits_slowed() {
    let slowed = report_on(|file| as_aged(file, 50));
    let steady = report_on(|file| as_aged(file, 10));
    let short = report_on(as_deltalake);

    let last_lines = |report: &Finished| {
        let text = on_one_line(&report.exits(0).stdout);
        text[text.find("At 250,000/s, the").unwrap()..].to_owned()
    };
    snapshot!([
        slowed.exits(0).stdout.clone(),
        last_lines(&steady),
        last_lines(&short)
    ]);
    for name in ["report.md", "report.svg"] {
        let text = slowed.then(&format!("report results -o {name}")).read(name);
        for words in ["client deltalake", "5.0 times", "--preload-versions"] {
            slowed.check(text.contains(words), format_args!("{words} in {name}"));
        }
    }
}

#[test]
fn the_log_is_blamed_only_if_the_store_kept_their_speed() {
    for has_store_slowed in [false, true] {
        let report = report_on(|file| {
            as_aged(file, 50);
            let aging = &mut file["result"]["aging"];
            let like = if has_store_slowed { "late" } else { "early" };
            aging["early"]["put_time"] = aging["early"]["commit_time"].clone();
            aging["late"]["put_time"] = aging[like]["commit_time"].clone();
        });

        let text = on_one_line(&report.exits(0).stdout);
        assert_eq!(text.contains("PUTs slowed too"), has_store_slowed);
        assert_eq!(text.contains("with a log of about"), !has_store_slowed);
        assert_eq!(text.contains("A longer log"), !has_store_slowed);
    }
}

#[test]
fn a_report_on_deltalake_has_nothing_that_holds_only_for_our_client() {
    let report = report_on(|file| {
        as_aged(file, 50);
        file["result"]["verdict"]["harness_bound"] = true.into();
    });

    let text = report.exits(0).stdout.clone() + &Finished::report_text(&report.path("results"));
    for words in [
        "best case",
        "minimum cost $",
        "slow client",
        "would save",
        "less than",
        "--poll",
        "--retention",
        "--duration auto",
        "notification",
        "queue.producer",
    ] {
        assert!(!text.contains(words), "`{words}` is in {text}");
    }
    for words in [
        "machine may be the limit",
        "client: deltalake",
        "RecordBatchWriter",
    ] {
        assert!(text.contains(words), "`{words}` is not in {text}");
    }
}

#[test]
fn the_answer_says_which_clients_meet_the_objective() {
    let both_meet = report_on_both(|_| ());
    let one_misses = report_on_both(|file| {
        let result = &mut file["result"];
        for percentile in result["consumer"]["percentiles"].as_array_mut().unwrap() {
            percentile["us"] = 900_000.into();
        }
        result["consumer"]["latency"]["p99_us"] = 900_000.into();
        for bounds in result["confidence_intervals"].as_array_mut().unwrap() {
            bounds["low_us"] = 850_000.into();
            bounds["high_us"] = 950_000.into();
        }
    });

    snapshot!([
        both_meet.exits(0).stdout.clone(),
        one_misses.exits(0).marked_headline().unwrap()
    ]);
    let picture = both_meet.then("report results -o a.svg").read("a.svg");
    for line in ["s3mq on MinIO: p99", "deltalake on MinIO: p99"] {
        both_meet.check(picture.contains(line), line);
    }
}

#[test]
fn an_older_result_of_the_library_is_billed_for_the_topic_and_shown_for_reference() {
    // Only the result of our client says that messages are kept for a day.
    let command = s3mq("report results");
    for client in ["s3mq", "deltalake"] {
        let directory = format!("client-{client}");
        copy_reference("delta", &command.path("results").join(&directory), |file| {
            as_variant(file, "client", client, &directory);
            if client == "deltalake" {
                as_deltalake(file);
                set_cost(file, 3_000);
            }
        });
    }

    let report = command.run();

    snapshot!([lines_with(&report.exits(0).stdout, "deltalake")]);
}

#[test]
fn an_undecided_miss_of_one_client_does_not_sound_like_a_pass() {
    let report = report_on_both(|file| {
        let result = &mut file["result"];
        for percentile in result["consumer"]["percentiles"].as_array_mut().unwrap() {
            percentile["us"] = 510_000.into();
        }
        result["consumer"]["latency"]["p99_us"] = 510_000.into();
        for bounds in result["confidence_intervals"].as_array_mut().unwrap() {
            bounds["low_us"] = 450_000.into();
            bounds["high_us"] = 550_000.into();
        }
    });

    let headline = on_one_line(&report.exits(0).stdout);
    let expected = "and deltalake may miss it";
    report.check(headline.contains(expected), expected);
}

#[test]
fn deltalake_is_never_the_cheaper_side() {
    let beside_ours = report_on_both(|file| set_cost(file, 1));

    let command = s3mq("report results");
    copy_reference("kafka", &command.path("results/kafka"), |_| ());
    copy_reference("delta", &command.path("results/delta"), |file| {
        as_aged(file, 50);
        set_cost(file, 1);
    });
    let beside_kafka = command.run();

    for report in [&beside_ours, &beside_kafka] {
        let text = report.exits(0).then("report results --markdown").stdout;
        assert!(text.contains("$1 at this pace"), "{text}");
        for words in ["cheapest", "times as high"] {
            assert!(!text.contains(words), "`{words}` is in {text}");
        }
    }
    snapshot!([beside_kafka.stdout.clone()]);
    let settings = beside_kafka.then("report results --markdown").stdout;
    assert!(!lines_with(&settings, "partitions: ").contains("client"));
}

#[test]
fn of_two_intervals_of_deltalake_the_longer_wins_even_if_it_cost_more() {
    let command = s3mq("report results");
    for (interval_ms, usd) in [(100, 50), (200, 90)] {
        let directory = format!("interval-{interval_ms}ms");
        let path = command.path("results").join(&directory);
        copy_reference("delta", &path, |file| {
            as_aged(file, 50);
            let interval = format!("{interval_ms}ms");
            as_variant(file, "commit-interval", &interval, &directory);
            file["run"]["autocommit_duration_ms"] = interval_ms.into();
            set_cost(file, usd);
        });
    }

    let report = command.run();

    let verdict = report.exits(0).verdict();
    let expected = "the longest interval that meets p99 < 500 ms is 200 ms";
    report.check(verdict.starts_with(expected), expected);
}

#[test]
fn a_limit_on_the_cost_of_deltalake_is_refused() {
    let report = report_on(|file| {
        as_deltalake(file);
        file["run"]["objective"] = json!(["cost < 500"]);
    });

    let command = s3mq("compare before after --fail-on cost>10%");
    for set in ["before", "after"] {
        for run in 1..=5 {
            let directory = command.path(&format!("{set}/{run}"));
            copy_reference("delta", &directory, as_deltalake);
        }
    }
    let with_limit = command.run();
    let without_limit = with_limit.then("compare before after --fail-on p99>10%");

    snapshot!([
        report.failure(2),
        with_limit.failure(2),
        lines_with(&without_limit.exits(0).stdout, "deltalake")
    ]);
}

#[test]
fn the_other_client_is_a_difference_in_settings() {
    let command = s3mq("compare older library");
    for directory in ["older", "library"] {
        copy_results("e4d9ef5f", "results", &command.path(directory));
    }
    let mut file = json(&command.path("library/100.json"));
    as_deltalake(&mut file);
    fs::write(command.path("library/100.json"), file.to_string()).unwrap();
    let log = fs::read_to_string(command.path("library/100.hlog")).unwrap();
    let log = log.replace("#[run: {", r#"#[run: {"client":"deltalake","#);
    fs::write(command.path("library/100.hlog"), log).unwrap();

    let compared = command.run();

    let bench = "bench --rate 100 --duration 3s --quiet";
    let then = |arguments: &str| compared.then(arguments);
    snapshot!([
        compared.failure(2),
        then(&format!("{bench} --resume --output-dir library")).failure(2),
        then("merge older/100.hlog library/100.hlog").failure(2),
        lines_with(&then("report older library").exits(0).stdout, "undecided ("),
    ]);
}

#[test]
fn a_report_and_a_comparison_name_the_measured_versions_of_the_library() {
    let command = s3mq("compare older newer");
    for (directory, version) in [("older", "1.1.5"), ("newer", "2.0.0")] {
        copy_reference("delta", &command.path(directory), |file| {
            as_deltalake(file);
            file["run"]["deltalake_version"] = version.into();
        });
    }

    let compared = command.run();

    let comparison = on_one_line(&compared.exits(0).stdout);
    let versions = "version of deltalake: 1.1.5 and 2.0.0";
    compared.check(comparison.contains(versions), versions);
    let report = compared.then("report older -o report.md").read("report.md");
    assert!(report.contains("deltalake 1.1.5"), "{report}");
}

#[test]
fn a_chosen_poll_interval_is_a_further_difference_between_two_clients() {
    let command = s3mq("compare ours chosen");
    copy_reference("delta", &command.path("ours"), |_| ());
    copy_reference("delta", &command.path("default"), as_deltalake);
    copy_reference("delta", &command.path("chosen"), |file| {
        as_deltalake(file);
        file["run"]["poll"] = "fixed".into();
        file["run"]["poll_interval_ms"] = 7.into();
    });

    let chosen = command.run();
    let default = chosen.then("compare ours default");

    snapshot!([default.failure(2), chosen.failure(2)]);
}

#[test]
fn the_files_of_a_bench_name_its_client() {
    let bench = s3mq("bench --rate 100 --duration 1s --quiet --vary producers=1,2").run();

    bench.exits(0);
    let sweep = "benchmark-results/producers-1";
    for directory in [sweep, "benchmark-results"] {
        let summary = bench.read(&format!("{directory}/summary.csv"));
        let mut lines = summary.lines();
        assert!(lines.next().unwrap().ends_with(",client"), "{summary}");
        assert!(lines.all(|line| line.ends_with(",s3mq")), "{summary}");
    }
    let result = bench.json(&format!("{sweep}/100.json"));
    assert_eq!(result["run"]["client"], "s3mq");
    let log = bench.read(&format!("{sweep}/100.hlog"));
    assert!(log.contains(r#""client":"s3mq""#));
}

#[test]
fn a_dry_run_of_deltalake_gives_only_the_time_and_the_bytes() {
    let dry_run = "bench --dry-run --rate 10k --duration 1m --store-model s3-standard";
    let alone = s3mq(dry_run).arg("--client=deltalake").run();
    let both = s3mq(dry_run).arg("--vary=client=s3mq,deltalake").run();
    let as_json = s3mq(dry_run).args(["--client=deltalake", "--json"]).run();

    snapshot!([alone.exits(0).stdout.clone(), both.exits(0).stdout.clone()]);
    let line = &json_lines(as_json.exits(0))[0];
    assert_eq!(line["messages"], 600_000);
    assert!(line.get("usd").is_none() && line.get("puts").is_none());
}
