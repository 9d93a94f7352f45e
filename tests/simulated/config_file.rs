//! Benches that run with `--config`, `--tag`, `--json` and `--resume`.

use std::fs;

use serde_json::Value;

use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;

const FILE: &str = "rate = '1k'\nseconds-to-stream = 1\nautocommit-duration-ms = 50\n\
                    message-size = 100\nquiet = true\n\
                    tag = ['network=10G', 'who=me']\nassert = 'sustained'\n";

#[test]
fn options_come_from_a_file_and_a_flag_goes_before_it() {
    let bench = s3mq("bench --config bench.toml --message-size 200 --json")
        .env("S3MQ_SECONDS_TO_STREAM", "2");
    fs::write(bench.path("bench.toml"), FILE).unwrap();

    let finished = bench.run();

    finished
        .exits(0)
        .check(finished.stdout.lines().count() == 1, "a line for each rate");
    let line: Value = serde_json::from_str(&finished.stdout).unwrap();
    finished.check(line["message_bytes"] == 200, &line);
    finished.check(line["planned"] == 2000, &line);
    finished.check(line["p50"].is_number(), &line);
    finished.check(line["verdict"] == "sustained", &line);
    let result = finished.result(1000);
    finished.check(result["run"]["tags"]["network"] == "10G", "tags");

    // A range on the command line excludes the rate of the file.
    let range =
        "bench --config bench.toml --range-start 100 --range-end 100 --range-step 1 --print-config";
    let ranged = finished.then(range);
    ranged
        .exits(0)
        .check(!ranged.stdout.contains("\nrate ="), "the rate of the file");

    // The printed file gives the same configuration.
    let print = |options: &str| finished.then(&format!("bench {options} --print-config"));
    let printed = print("--config bench.toml --message-size 200");
    printed
        .exits(0)
        .check(printed.stdout.contains("\nmessage-size = 200\n"), "a flag");
    printed.check(
        printed.stdout.contains("\n# payload = \"random\"\n"),
        "a default is a comment",
    );

    fs::write(finished.path("printed.toml"), &printed.stdout).unwrap();
    let again = print("--config printed.toml");
    again.exits(0).check(
        again.stdout == printed.stdout,
        format_args!("it was\n{}", printed.stdout),
    );
}

#[test]
fn a_bench_goes_on_where_it_was_interrupted() {
    let sweep = "bench --range-start 100 --range-step 100 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet";
    let first = s3mq(&format!("{sweep} --range-end 200")).run();
    first.exits(0);
    let before = first.read("benchmark-results/200.json");

    let resumed = first.then(&format!("{sweep} --range-end 400 --resume"));

    let kept = lines_with(&resumed.exits(0).stdout, "finished");
    resumed.check(
        resumed.read("benchmark-results/200.json") == before,
        "a finished rate ran again",
    );
    let summary = resumed.read("benchmark-results/summary.csv");
    resumed.check(summary.lines().count() == 5, "the summary has all rates");

    let report = first.then("report benchmark-results");
    let other = first.then(&format!(
        "{sweep} --range-end 200 --resume --message-size 50"
    ));
    snapshot!([kept, report.exits(0).verdict(), other.failure(2)]);
}
