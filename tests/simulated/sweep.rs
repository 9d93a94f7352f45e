//! A bench that sustains a rate with the records of a file.

use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;

#[test]
fn a_bench_sends_the_records_of_a_file() {
    let bench = s3mq(
        "bench --rate 400 --seconds-to-stream 1 --autocommit-duration-ms 100 --preload-versions 3",
    );
    std::fs::write(bench.path("orders"), "first\nsecond\n").unwrap();

    let finished = bench
        .args(["--payload-file=orders", "--producers=2", "--quiet"])
        .run();

    finished.exits(0);
    let document = finished.result(400);
    let run = &document["run"];
    let result = &document["result"];
    let expected =
        serde_json::json!({ "file": "orders", "format": "lines", "records": 2, "mean_bytes": 5.5 });
    finished.check(run["payload_file"] == expected, &run["payload_file"]);
    finished.check(
        result["verdict"]["outcome"] == "sustained",
        &result["verdict"],
    );
    finished.check(
        result["producer"]["data_bytes"] == 2_200,
        "bytes of the messages",
    );
    finished.check(
        result["consumer"]["unreadable"] == 0,
        "messages without a due time",
    );
    snapshot!([lines_with(&finished.said(), "of orders")]);
}

#[test]
fn resuming_the_rest_with_a_longer_timeout_judges_the_whole_sweep() {
    let bench = |options| {
        s3mq(&format!(
            "bench --s3-backend embedded --quiet --duration 1s --assert achieved>150 {options}"
        ))
    };
    let first = bench("--rate 100").run();
    let rest = bench("--rate 300 --resume --stall-timeout-seconds 600")
        .in_directory_of(first.exits(4))
        .run();
    let rows = rest.exits(4).rows("summary.csv");
    assert_eq!(
        Vec::from_iter(rows.iter().map(|row| &row["rate"])),
        ["100", "300"]
    );
}
