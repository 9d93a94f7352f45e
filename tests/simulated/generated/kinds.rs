//! Crosses the kinds of commands with variants, repetitions, gates, Kafka and comparisons. Whatever
//! shows a command's runs must agree with that command's exit code.

use std::fs;
use std::path::Path;

use rand::prelude::*;
use serde_json::{Value, json};

use super::judge::check_wording;
use super::scenario::pick;
use crate::generated::seeds;
use crate::support::harness::{Finished, files_below, s3mq};

const GATES: [&str; 6] = [
    "",
    "--assert lost=0",
    "--assert max<1s",
    "--slo max<1s",
    "--slo p50<300ms",
    "--slo cost<100 --assert max<1s",
];
/// The rules for the uploads of the new command. The old command has a healthy store.
const FAULTS: [&str; 3] = [
    "action = 'delay'\ndelay_ms = 400",
    "action = 'delay'\ndelay_ms = 1500\nnth = [6]",
    "action = 'delay'\ndelay_ms = 1",
];

fn draw_command(random: &mut SmallRng) -> String {
    let bench = format!(
        "bench {} {} {}",
        pick(random, &["--rate 20", "--rates 20,40"]),
        pick(
            random,
            &[
                "--commit-interval 200ms",
                "--commit-interval 200ms,400ms",
                "--commit-interval 200ms --vary producers=1,2"
            ]
        ),
        pick(random, &["", "--repeat 2"]),
    );
    let capacity = "capacity --max-rate 20 --commit-interval 200ms --max-seconds 12";
    let command = pick(random, &[&bench, &bench, &bench, &bench, capacity]);
    format!(
        "{command} --duration 4 --no-hedging --quiet {}",
        pick(random, &GATES)
    )
}

/// Makes a sweep look as if Kafka had carried it, since no broker runs on a simulated clock.
fn disguise_as_kafka(directory: &Path) {
    for name in files_below(directory)
        .iter()
        .filter(|name| name.ends_with(".json"))
    {
        let file = directory.join(name);
        let mut result: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        result["result"]["transport"] = "kafka".into();
        result["run"]["kafka"] = json!({
            "librdkafka_version": "", "brokers": 1, "partitions": 1, "replication_factor": 1,
            "settings": {}, "durability": "no replica", "is_durable": false,
        });
        fs::write(file, result.to_string()).unwrap();
    }
}

/// Runs a report, and checks that the terminal, Markdown and HTML have the same mark.
fn report(command: &Finished, directories: &str) -> Finished {
    let markdown = command.then(&format!("report --markdown {directories}"));
    let report = command.then(&format!("report {directories}"));

    let mark = mark_of(report.exits(0));
    check_wording(&report);
    markdown.check(markdown.stdout.starts_with(&format!("**{mark}")), mark);
    report.check(
        report
            .read("report.html")
            .contains(&format!("<h1 data-mark=\"{mark}\"")),
        "the page's mark",
    );
    report
}

fn mark_of(command: &Finished) -> char {
    let headline = command.marked_headline();
    command.check(headline.is_some(), "an answer");
    headline.unwrap().chars().next().unwrap()
}

#[test]
fn seeds_every_kind_of_report_shows_a_failed_gate() {
    for seed in seeds(0..3) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let command = draw_command(random);
        let rule = pick(random, &FAULTS);
        println!("{command}, with {rule}");

        let new = s3mq(&format!("{command} --faults faults.toml --output-dir new"));
        fs::write(
            new.path("faults.toml"),
            format!("[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\n{rule}"),
        )
        .unwrap();
        let new = new.run();
        new.then(&format!("{command} --output-dir old"));
        new.then("bench --rate 20 --duration 4 --output-dir kafka")
            .exits(0);
        disguise_as_kafka(&new.path("kafka"));

        assert_eq!(report(&new, "new").marked_headline(), new.marked_headline());
        let beside_others = ["old new", "new old", "new kafka"].map(|names| report(&new, names));
        if new.status.success() {
            let is_gated = command.contains("--slo");
            new.check(mark_of(&new) != '✗' || !is_gated, "no cross for a pass");
            continue;
        }

        new.exits(4)
            .check(matches!(mark_of(&new), '✗' | '?'), "the mark of a failure");
        beside_others[0].check(mark_of(&beside_others[0]) != '✓', "no tick");
        if command.starts_with("bench") {
            for shown in &beside_others {
                let text = shown.stdout.replace("\n  ", " ");
                shown.check(text.contains(" in new"), "the failed check");
            }
            let compared = new.then("compare old new --force");
            compared.check(
                compared.stdout.contains("second set has failed"),
                "the failed check",
            );
        }
    }
}
