//! The files, the requests and the bill of rows.

use serde_json::json;

use super::plans::assert_as_planned;
use crate::bench::{Bench, number};
use crate::support::orders::fields;

/// A line for a table of a string and eight longs, with `blanks` spaces that its row lacks.
fn order(number: usize, blanks: usize) -> String {
    let mut line = format!(r#"{{{}"note":"order {number:04}""#, " ".repeat(blanks));
    for index in 0..8 {
        line += &format!(r#","amount_{index}":{}"#, 100 + number + index);
    }
    line + "}"
}

fn with_orders(bench: Bench, count: usize, blanks: usize) -> Bench {
    let names: Vec<_> = (0..8).map(|index| format!("amount_{index}")).collect();
    let mut columns = vec![("note", json!("string"))];
    for name in &names {
        columns.push((name, json!("long")));
    }
    let lines: Vec<_> = (0..count).map(|number| order(number, blanks)).collect();
    bench
        .file("schema", fields(&columns).to_string())
        .file("payload-file", lines.join("\n"))
}

#[test]
fn files_get_full_by_the_size_of_rows_and_not_of_their_json() {
    // The JSON of a commit interval has 10 MB.
    let bench = with_orders(Bench::at(100, "--duration 2"), 4, 100_000);

    let ran = bench.run();

    assert_as_planned(&ran, &bench.plan());
    assert!(!ran.text().contains("a data file is full"));
}

#[test]
fn a_plan_knows_of_statistics() {
    // The producers race for the first and the last versions. In a minute, the PUTs that they lose
    // have little weight.
    let flags = "--producers 4 --group-commit --duration 60";
    let bench = with_orders(Bench::at(8, flags), 100, 0);

    let plan = bench.plan();
    let bench = bench.run();

    assert_as_planned(&bench, &plan);
    // The leader reads the statistics of three files for each commit.
    bench.has("/loads/uploads/gets", 2.9..=3.1);
    bench.has_about(
        "/bill/parts/data",
        number(&plan, "/bill/0/parts/data"),
        0.01,
    );

    // The rest of an entry is only estimated. Without the statistics, the plan would be a fifth
    // short.
    let sent =
        bench.number("/loads/uploads/bytes_sent") + bench.number("/loads/commits/bytes_sent");
    let planned = number(&plan, "/per_second/0/bytes_sent");
    assert!((planned / sent - 1.0).abs() <= 0.1, "{planned} for {sent}");
}

#[test]
fn footers_do_not_shrink_at_the_average_rate() {
    const STORAGE: &str = "/bill/floor/storage";
    let at_peak = with_orders(Bench::at(100, "--duration 8 --average-rate 5"), 100, 0).run();
    let at_average = with_orders(Bench::at(5, "--duration 8"), 100, 0).run();

    at_peak.has_about(STORAGE, at_average.number(STORAGE), 0.1);
}

#[test]
fn kafka_is_estimated_from_the_json() {
    let flags = "--duration 2 --kafka-replication-factor 3";
    let bench = with_orders(Bench::at(100, flags), 100, 1_000);

    let plan = bench.plan();
    let summary = bench.run().summary;

    // A record has 9 bytes of framing, and at this rate a batch of its own.
    let record_bytes = order(0, 1_000).len() as f64 + 9.0 + 61.0;
    let ingress = number(&plan, "/kafka/ingress_bytes_per_second");
    assert!((ingress - 100.0 * record_bytes).abs() < 1e-3, "{ingress}");
    let planned_usd = format!("{:.2}", number(&plan, "/kafka/usd_per_month"));
    assert_eq!(summary["kafka_estimate_usd_per_month"], planned_usd);
}
