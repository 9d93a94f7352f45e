//! Draws a bench with an objective near its figures. All outputs must assess each run alike.

use std::collections::HashMap;
use std::fs;

use rand::prelude::*;

use super::judge::check_wording;
use super::scenario::pick;
use crate::generated::seeds;
use crate::support::harness::{Finished, s3mq};

const FAULTS: [&str; 4] = [
    "action = 'delay'\ndelay_ms = 5",
    "action = 'delay'\ndelay_ms = 300",
    "action = 'bandwidth'\nbytes_per_second = 60000",
    "action = 'stall'\nafter = 2\nuntil = 4",
];
const CONDITIONS: [&str; 8] = [
    "lost=0",
    "max<60s",
    "sustained",
    "p50<130ms",
    "p50<550ms",
    "p85<1s",
    "cost<45",
    "cost<140",
];

fn run_drawn(seed: u64) -> Finished {
    let random = &mut SmallRng::seed_from_u64(seed);
    let command = s3mq(&format!(
        "bench --faults faults.toml --message-size 1KB --rates {} --duration {} \
         --commit-interval {} {} {}",
        pick(random, &["50", "100", "50,100"]),
        pick(random, &[4, 6, 15]),
        pick(random, &["200ms", "1s"]),
        pick(random, &["--assert", "--slo"]),
        pick(random, &CONDITIONS),
    ));
    let fault = pick(random, &FAULTS);
    let rule = format!("[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\n{fault}");
    fs::write(command.path("faults.toml"), rule).unwrap();
    command.run()
}

/// The rows of each table in `text` that has a column `verdict`. Cells end at a `separator`.
fn verdict_tables<'a>(text: &'a str, separator: &str) -> Vec<Vec<Vec<&'a str>>> {
    let mut tables = Vec::new();
    for paragraph in text.split("\n\n") {
        let lines = paragraph.lines().filter(|line| !line.contains("--"));
        let mut rows: Vec<Vec<_>> = lines
            .map(|line| line.split(separator).map(str::trim).collect())
            .collect();
        if rows.first().is_some_and(|head| head.contains(&"verdict")) {
            tables.push(rows.split_off(1));
        }
    }
    tables
}

/// The words that people see for a row of the summary, as the manual maps them.
fn verdict_of(row: &HashMap<String, String>) -> &'static str {
    match row["verdict"].as_str() {
        "lossy" => "lossy",
        "degrading" | "collapsed" if row["harness_bound"] == "true" => "undecided (slow machine)",
        _ if row["tentative"] == "true" => "undecided (too short)",
        "sustained" => "sustained",
        _ => "not sustained",
    }
}

fn judge(bench: &Finished) {
    check_wording(bench);
    let rows = bench.rows("summary.csv");
    let markdown = bench.then("report --markdown").stdout;
    let html = bench.read("benchmark-results/report.html");
    let tables = [
        verdict_tables(&bench.stdout, "  "),
        verdict_tables(&markdown, "|"),
    ]
    .concat();
    bench.check(tables.len() >= 2, "the tables");

    for (index, row) in rows.iter().enumerate() {
        let verdict = verdict_of(row);
        let result = bench.result(&row["rate"]);
        bench.check(
            result["result"]["verdict"]["outcome"] == row["verdict"],
            "the JSON",
        );
        let progress = format!("rate {}: {verdict},", row["rate"]);
        bench.check(bench.stderr.contains(&progress), "the progress line");
        for word in [verdict, &row["objective"]] {
            bench.check(html.contains(&format!(">{word}<")), "the page");
            for table in &tables {
                bench.check(table[index].contains(&word), format!("{word} in {table:?}"));
            }
        }
    }

    let has = |word| rows.iter().any(|row| row["objective"] == word);
    let headline = bench.marked_headline().unwrap();
    let is_sustained = rows.iter().all(|row| verdict_of(row) == "sustained");
    let is_met = is_sustained && !has("missed") && !has("undecided");
    bench.check(
        headline.starts_with('✓') == is_met,
        "a tick if and only if all is sustained and met",
    );
    if bench.status.success() {
        bench.check(!has("missed"), "no miss in a bench that passes");
        let has_fallen_behind = rows.iter().any(|row| row["verdict"] != "sustained");
        bench.check(
            !has_fallen_behind
                || bench
                    .stdout
                    .replace("\n  ", " ")
                    .contains("--assert still pass"),
            "why it passes",
        );
    } else {
        bench
            .exits(4)
            .check(headline.starts_with(['✗', '?']), "the mark of a failure");
    }

    let chart = bench.read("benchmark-results/latency.svg");
    let record = bench.json("benchmark-results/bench.record");
    let limits_percentile = record["objective"].to_string().contains("\"p");
    bench.check(
        limits_percentile || !chart.contains(">objective met<"),
        "only judged points to pass",
    );
}

#[test]
fn seeds_all_outputs_of_a_run_agree() {
    for seed in seeds(0..6) {
        let bench = run_drawn(seed);
        println!("{}", bench.stdout);
        judge(&bench);
    }
}
