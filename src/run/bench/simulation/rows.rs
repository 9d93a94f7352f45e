//! A plan and an answer correctly calculate the files, requests and bill of rows.

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::plans::check_bench;
use super::tables::Bench;
use crate::fixtures::plan_of;
use crate::spec::PayloadFile;
use crate::spec::workload::{KeyColumn, PayloadFormat, Records, RowTable};

/// A payload file for a table of a string and eight longs.
struct Orders {
    file: NamedTempFile,
    records: Records,
}

/// One line of the payload file, padded with `blanks` spaces.
fn order_line(number: usize, blanks: usize) -> String {
    let padding = " ".repeat(blanks);
    let amounts: String = (0..8)
        .map(|index| format!(r#","amount_{index}":{}"#, number + index))
        .collect();
    format!("{{{padding}\"note\":\"order {number:04}\"{amounts}}}\n")
}

impl Orders {
    /// Each record has `blanks` of white space that its row lacks.
    fn new(count: usize, blanks: usize) -> Self {
        let lines: String = (0..count)
            .map(|number| order_line(number, blanks))
            .collect();
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, lines).unwrap();
        Self {
            records: Records::read(file.path(), PayloadFormat::Lines, None).unwrap(),
            file,
        }
    }

    fn bench(&self, rate: u32, flags: &str) -> Bench {
        let amounts =
            (0..8).map(|index| json!({ "name": format!("amount_{index}"), "type": "long" }));
        let fields: Value = amounts
            .chain([json!({ "name": "note", "type": "string" })])
            .collect();
        let table = RowTable::new(
            &json!({ "type": "struct", "fields": fields }).to_string(),
            KeyColumn::Omitted,
        )
        .unwrap();

        let Self { file, records } = self;
        let mut bench = Bench::at(rate, flags);
        bench.info.spec.topic.payload_file = Some(PayloadFile {
            file: file.path().into(),
            format: PayloadFormat::Lines,
            records: records.count(),
            mean_bytes: records.mean_bytes(),
        });
        bench.info.spec.topic.features.rows = Some(table.check(records).unwrap());
        bench.payload_path = Some(file.path().into());
        bench
    }
}

#[track_caller]
fn assert_near(calculated: f64, counted: f64, tolerance: f64) {
    assert!(
        (calculated / counted - 1.0).abs() <= tolerance,
        "calculated {calculated}, counted {counted}"
    );
}

#[test]
fn files_get_full_by_the_size_of_rows_and_not_of_their_json() {
    let orders = Orders::new(4, 3_000_000);
    let bench = orders.bench(4, "--seconds-to-stream 2");
    check_bench(&bench, Some(&orders.records), "12 MB of JSON a second");
    assert_eq!(bench.info.full_file_ms(bench.rate), None);
}

#[test]
fn a_plan_knows_of_statistics() {
    // The producers race for the first and the last versions. In a minute, the PUTs that they lose
    // have little weight.
    let orders = Orders::new(100, 0);
    let flags = "--producers 4 --group-commit --seconds-to-stream 60";

    let (plan, finished) = check_bench(&orders.bench(100, flags), Some(&orders.records), flags);

    // The leader reads the statistics of three files for each commit.
    finished.has("/loads/uploads/gets", 2.9..=3.1);
    assert_near(
        plan.bill[0].parts.data,
        finished.number("/bill/parts/data"),
        0.01,
    );

    let sent =
        finished.number("/loads/uploads/bytes_sent") + finished.number("/loads/commits/bytes_sent");
    // The rest of an entry is only estimated. Without the statistics, the plan would be a fifth
    // short.
    assert_near(plan.per_second[0].bytes_sent, sent, 0.1);
}

#[test]
fn footers_do_not_shrink_at_the_average_rate() {
    let orders = Orders::new(100, 0);
    let mut peak = orders.bench(100, "--seconds-to-stream 8");
    peak.info.spec.topic.average_rate = "5".parse().ok();
    let average = orders.bench(5, "--seconds-to-stream 8");
    let [calculated, counted] =
        [peak, average].map(|bench| bench.run().number("/bill/floor/storage"));
    assert_near(calculated, counted, 0.1);
}

#[test]
fn kafka_is_estimated_from_the_json() {
    let orders = Orders::new(100, 1_000);
    let mut bench = orders.bench(100, "--seconds-to-stream 2");
    bench.info.price_basis.kafka_prices.replicas = 3_u16.try_into().ok();
    let plan = plan_of(&bench.info, Some(&orders.records), bench.rate);
    let planned = json!(plan.kafka);
    assert_near(
        planned["ingress_bytes_per_second"].as_f64().unwrap(),
        // A record has 9 bytes of framing, and at this rate a batch of its own.
        100.0 * (orders.records.mean_bytes() + 9.0 + 61.0),
        1e-9,
    );
    bench
        .run()
        .says(&crate::base::amounts::dollars(plan.kafka.usd_per_month));
}
