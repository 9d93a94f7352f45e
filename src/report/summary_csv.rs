//! `summary.csv`: one row for each rate. Latencies are in seconds with six decimals. A field is
//! empty if nothing was measured. `--json` prints the same row as JSON.

use serde_json::{Map, Value};

use super::cells::{attempts_of_both_roles, stage_summary};
use crate::base::measure::Stage;
use crate::cost::{ClusterName, minimum_usd};
use crate::judge::{CatchUp, Run};
use crate::results::events::Purpose;
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::options::{CommitInterval, value_name};
use crate::spec::variant::varied_settings;

/// The bytes of the file; empty if there are no runs.
pub(crate) fn summary_csv(runs: &[Run]) -> Vec<u8> {
    csv_of(runs.iter().map(SummaryRow::of_sweep).collect())
}

/// The finished runs of one sweep.
pub(crate) struct SummedSweep {
    pub(crate) repetition: u16,
    /// The runs, lowest rate first.
    pub(crate) runs: Vec<Run>,
}

/// The bytes of the file that covers all variants. It has further columns for the repetition, and
/// for each varied option.
pub(crate) fn summary_of_variants(sweeps: &[&SummedSweep]) -> Vec<u8> {
    let runs = sweeps.iter().flat_map(|sweep| &sweep.runs);
    let settings = varied_settings(runs.map(|run| &run.info.origin.variant));
    let mut rows = Vec::new();
    for sweep in sweeps {
        for run in &sweep.runs {
            let mut row = SummaryRow::new(run);
            row.count("repetition", sweep.repetition.into());
            for &setting in &settings {
                let column = format!("vary_{}", setting.flag().replace('-', "_"));
                let option = run.info.origin.variant.get(setting);
                row.text(&column, option.map_or("", |option| &option.value));
            }
            add_client(&mut row, &run.info);
            rows.push(row);
        }
    }
    csv_of(rows)
}

fn csv_of(rows: Vec<SummaryRow>) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for (index, row) in rows.into_iter().enumerate() {
        // Writing to memory can't fail.
        if index == 0 {
            let _ = writer.write_record(row.cells.iter().map(|(name, _)| name));
        }
        let _ = writer.write_record(row.cells.into_iter().map(|(_, cell)| cell.text()));
    }
    writer.into_inner().unwrap_or_default()
}

/// The row of a rate as a JSON object; a field is `null` if nothing was measured.
pub(crate) fn summary_json(run: &Run) -> Map<String, Value> {
    let row = SummaryRow::of_sweep(run);
    row.cells
        .into_iter()
        .map(|(name, cell)| (name, cell.json()))
        .collect()
}

/// The value of a column.
enum Cell {
    Text(String),
    /// The number as it is written; empty if there is none.
    Number(String),
    Flag(bool),
}

impl Cell {
    fn text(self) -> String {
        match self {
            // Spreadsheets run text that begins like a formula, quoted or not. An apostrophe marks
            // it as text.
            Self::Text(text) if text.trim_start().starts_with(['=', '+', '-', '@']) => {
                format!("'{text}")
            }
            Self::Text(text) | Self::Number(text) => text,
            Self::Flag(flag) => flag.to_string(),
        }
    }

    fn json(self) -> Value {
        match self {
            Self::Text(text) => text.into(),
            // Parsing fails only if the cell is empty. An empty cell becomes `null`.
            Self::Number(text) => serde_json::from_str(&text).unwrap_or_default(),
            Self::Flag(flag) => flag.into(),
        }
    }
}

/// The row of one rate. Each cell comes with the name of its column, so that the header and the
/// rows can't get out of step.
#[derive(Default)]
struct SummaryRow {
    cells: Vec<(String, Cell)>,
}

impl SummaryRow {
    /// The whole row in the summary of one sweep.
    fn of_sweep(run: &Run) -> Self {
        let mut row = Self::new(run);
        add_client(&mut row, &run.info);
        row
    }

    /// Adds the columns with which both kinds of summary begin, in the order of the file.
    fn new(run: &Run) -> Self {
        let info = &run.info;
        let mut row = Self::default();
        add_verdict_and_counts(&mut row, &run.measured);
        add_latency(&mut row, info, &run.measured);
        add_other_times(&mut row, &run.measured);
        add_requests(&mut row, &run.measured);
        add_memory_and_stalls(&mut row, &run.measured);
        add_settings(&mut row, run);
        add_transport(&mut row, info, &run.measured);
        add_catch_up(&mut row, &run.measured);
        add_confidence(&mut row, &run.measured);
        add_bill_and_objective(&mut row, run);
        row.text("variant", &info.origin.variant.to_text());
        row.flag(
            "lost_is_incomplete",
            run.measured.consumer.lost_is_incomplete(),
        );
        row.usd(
            "bill_with_all_commits_usd_per_month",
            run.measured.fewer_commits.map(|fewer| fewer.usd_per_month),
        );
        let high_usd = run.measured.has_store().then(|| run.cost.high_usd());
        row.usd("bill_high_usd_per_month", high_usd);
        row.usd(
            "kafka_tuned_usd_per_month",
            kafka_usd(run, ClusterName::Tuned),
        );
        row
    }

    fn push(&mut self, name: &str, cell: Cell) {
        self.cells.push((name.to_owned(), cell));
    }

    fn empty(&mut self, name: &str) {
        self.push(name, Cell::Number(String::new()));
    }

    fn text(&mut self, name: &str, text: &str) {
        self.push(name, Cell::Text(text.to_owned()));
    }

    fn flag(&mut self, name: &str, flag: bool) {
        self.push(name, Cell::Flag(flag));
    }

    fn count(&mut self, name: &str, count: u64) {
        self.push(name, Cell::Number(count.to_string()));
    }

    fn number(&mut self, name: &str, value: Option<f64>, decimals: usize) {
        match value {
            Some(value) => self.push(name, Cell::Number(format!("{value:.decimals$}"))),
            None => self.empty(name),
        }
    }

    fn usd(&mut self, name: &str, usd: Option<f64>) {
        self.number(name, usd, 2);
    }

    fn rate(&mut self, name: &str, per_second: Option<f64>) {
        self.number(name, per_second, 3);
    }

    fn share(&mut self, name: &str, share: Option<f64>) {
        self.number(name, share, 4);
    }

    fn seconds(&mut self, name: &str, seconds: Option<f64>) {
        self.number(name, seconds, 6);
    }

    /// Adds a time that is given in microseconds and written in seconds.
    fn time_us(&mut self, name: &str, us: Option<u64>) {
        self.seconds(name, us.map(|us| us as f64 / 1e6));
    }

    /// Adds an amount of memory. The cell is empty for 0 bytes, which stands for unknown.
    fn memory(&mut self, name: &str, bytes: u64) {
        if bytes > 0 {
            self.count(name, bytes);
        } else {
            self.empty(name);
        }
    }
}

/// Adds the client, which Kafka doesn't have. It is the last column, after those of the variants.
fn add_client(row: &mut SummaryRow, info: &RunInfo) {
    match info.spec.client() {
        Some(client) => row.text("client", &client.to_string()),
        None => row.empty("client"),
    }
}

fn add_verdict_and_counts(row: &mut SummaryRow, step: &StepReport) {
    let producer = &step.producer;
    let consumer = &step.consumer;
    row.push("rate", Cell::Number(step.rate.to_string()));
    row.text("verdict", step.verdict.outcome.into());
    row.flag("harness_bound", step.verdict.harness_bound);
    row.count("planned", producer.planned);
    row.count("committed", producer.committed);
    row.count("received", consumer.received);
    row.count("unsent", step.unsent);
    row.count("lost", consumer.lost());
    row.count("duplicated", consumer.integrity.duplicated());
    row.count("out_of_order", consumer.integrity.out_of_order());
    row.count("unreadable", consumer.unreadable);
    row.count("negative_latencies", consumer.negative_latencies);
    row.rate("achieved_rate", producer.achieved_rate);
}

/// Adds the end-to-end latency (scheduled send to delivery), at the percentiles that the user
/// chose.
fn add_latency(row: &mut SummaryRow, info: &RunInfo, step: &StepReport) {
    let latency = step.consumer.latency.as_ref();
    row.count("measured", latency.map_or(0, |latency| latency.count));
    for percentile in info.spec.timing.percentiles.iter() {
        let measured = &step.consumer.percentiles;
        let value = measured.iter().find(|value| value.percentile == percentile);
        row.time_us(&format!("p{percentile}"), value.map(|value| value.us));
    }
    row.time_us("max", latency.map(|latency| latency.max_us));
    row.seconds("mean", latency.map(|latency| latency.mean_us / 1e6));
}

/// Adds parts of the latency, and the times to open the table.
fn add_other_times(row: &mut SummaryRow, step: &StepReport) {
    let since_handed_over = step.consumer.latency_since_handed_over.as_ref();
    row.time_us("handed_over_p50", since_handed_over.map(|time| time.p50_us));
    row.time_us("handed_over_p99", since_handed_over.map(|time| time.p99_us));

    let send_delay = step.producer.send_delay.as_ref();
    row.time_us("send_delay_p99", send_delay.map(|delay| delay.p99_us));

    let commit_time = step.producer.commit_time.as_ref();
    row.time_us("commit_p50", commit_time.map(|time| time.p50_us));
    row.time_us("commit_p99", commit_time.map(|time| time.p99_us));

    let discovered = stage_summary(step, Stage::Discovered);
    row.time_us("discovered_p50", discovered.map(|stage| stage.p50_us));
    row.time_us("discovered_p99", discovered.map(|stage| stage.p99_us));

    row.seconds("producer_cold_open", Some(step.producer.cold_open_seconds));
    row.seconds("consumer_cold_open", step.consumer.cold_open_seconds);
}

/// Adds the numbers of commits, requests and checkpoints.
fn add_requests(row: &mut SummaryRow, step: &StepReport) {
    let producer = &step.producer;
    row.count("commits", producer.commits);
    row.count("commit_retries", producer.commit_retries);
    row.count("conflicts", producer.conflicts);
    row.count("wasted_data_puts", producer.wasted_data_puts);
    row.count("wasted_commit_puts", producer.wasted_commit_puts);

    let by_producers = |purpose| producer.requests.attempts(purpose);
    let by_consumers = |purpose| step.consumer.requests.attempts(purpose);
    row.count("data_puts", by_producers(Purpose::DataPut));
    row.count("commit_puts", by_producers(Purpose::CommitPut));
    row.count("commit_gets_hit", by_consumers(Purpose::CommitGetHit));
    row.count("commit_gets_miss", by_consumers(Purpose::CommitGetMiss));
    row.count("data_gets", by_consumers(Purpose::DataGet));
    row.count("lists", attempts_of_both_roles(step, Purpose::List));

    row.count("checkpoints", producer.checkpoints.made);
    row.count("checkpoints_failed", producer.checkpoints.failed);
    row.count("checkpoint_requests", producer.checkpoint_requests.total());
}

fn add_memory_and_stalls(row: &mut SummaryRow, step: &StepReport) {
    let producer = &step.producer;
    let consumer = &step.consumer;
    row.memory("producer_peak_rss_bytes", producer.resources.peak_rss_bytes);
    row.memory("consumer_peak_rss_bytes", consumer.resources.peak_rss_bytes);

    let longest_stall = f64::max(
        producer.store_stalls.longest_seconds,
        consumer.store_stalls.longest_seconds,
    );
    row.count("producer_store_stalls", producer.store_stalls.count);
    row.count("consumer_store_stalls", consumer.store_stalls.count);
    row.seconds("longest_store_stall", Some(longest_stall));
    row.seconds("recovery", consumer.recovery_seconds);

    let catch_up_seconds = consumer.pause.and_then(|pause| pause.caught_up_seconds);
    let catch_up_rate = consumer.pause.and_then(|pause| pause.messages_per_second);
    row.seconds("pause_caught_up", catch_up_seconds);
    row.number("pause_messages_per_second", catch_up_rate, 6);

    row.share("producer_rss_growth", step.rss_growth.producer);
    row.share("consumer_rss_growth", step.rss_growth.consumer);
}

fn add_settings(row: &mut SummaryRow, run: &Run) {
    let info = &run.info;
    let step = &run.measured;
    let spec = &info.spec;
    row.text("store", &info.environment.store);
    row.text("begun", &info.origin.begun);
    row.count("producers", spec.topic.producers.into());
    row.count("consumers", spec.consumers().into());
    row.count("tables", spec.topic.tables.into());
    match spec.stored_table().commit_interval {
        CommitInterval::Ms(ms) => row.count("autocommit_duration_ms", ms),
        CommitInterval::Auto => row.text("autocommit_duration_ms", "auto"),
    }
    row.flag("group_commit", run.has_group_commit());
    let keys = info.key_profile().map_or(0, |keys| keys.count());
    row.count("keys", keys.into());
    row.text("partition_by", &value_name(&spec.topic.partition_by));
    row.count("message_bytes", info.spec.topic.message.bytes() as u64);
    row.rate("megabytes_per_second", info.megabytes_per_second(step));
}

/// Adds the columns that describe the transport and its behaviour.
fn add_transport(row: &mut SummaryRow, info: &RunInfo, step: &StepReport) {
    // A store model and injected faults are named, because the figures then don't describe the
    // store itself.
    let model = info
        .environment
        .store_model
        .as_ref()
        .map(|model| model.name.as_str());
    let faults = info
        .environment
        .faults
        .as_ref()
        .map(|faults| faults.file.as_str());
    let server = step.producer.store_server.as_deref();
    row.text("store_model", model.unwrap_or_default());
    row.text("faults", faults.unwrap_or_default());
    row.text("store_server", server.unwrap_or_default());

    let hedged_gets = attempts_of_both_roles(step, Purpose::HedgedGet);
    let hedged_puts = step.producer.requests.attempts(Purpose::HedgedPut);
    row.count("hedged_gets", hedged_gets);
    row.count("hedged_puts", hedged_puts);

    match &step.consumer.discovery {
        Some(discovery) => row.count("commits_notified", discovery.notified),
        None => row.empty("commits_notified"),
    }
    row.time_us("round_trips", step.round_trips_us);
    row.text("transport", &step.transport.to_string());
    row.seconds("clock_uncertainty", step.uncertainty_seconds());
    row.count("lost_leases", step.lost_leases.len() as u64);
}

fn add_catch_up(row: &mut SummaryRow, step: &StepReport) {
    if let Some(catch_up) = CatchUp::new(step) {
        row.number("catch_up_factor", Some(catch_up.factor), 3);
        row.flag("catch_up_full_speed", catch_up.is_full_speed);
    } else {
        row.empty("catch_up_factor");
        row.empty("catch_up_full_speed");
    }
}

/// Adds the confidence interval of the p99, and whether the verdict is tentative.
fn add_confidence(row: &mut SummaryRow, step: &StepReport) {
    let bounds = step.bounds(99.0);
    match bounds {
        Some(bounds) if bounds.low_us > 0 => row.time_us("p99_low", Some(bounds.low_us)),
        _ => row.empty("p99_low"),
    }
    row.time_us("p99_high", bounds.and_then(|bounds| bounds.high_us));
    row.flag("tentative", step.tentative);
}

/// The estimate of a run's topic on a cluster, in dollars a month.
fn kafka_usd(run: &Run, cluster: ClusterName) -> Option<f64> {
    Some(run.kafka_cost()?.on(cluster)?.usd_per_month)
}

fn add_bill_and_objective(row: &mut SummaryRow, run: &Run) {
    let subscriptions = run.info.spec.subscription_names().len();
    let billed_rate = run.billed_rate().per_second();
    row.count("subscriptions", subscriptions as u64);
    row.rate("billed_rate", Some(billed_rate));

    match run.assessment.objective_word() {
        Some(word) => row.text("objective", word),
        None => row.empty("objective"),
    }

    let cluster = run.kafka_side.as_ref().map(|side| side.cluster.name);
    let kafka_usd = cluster.and_then(|cluster| kafka_usd(run, cluster));
    let bill_usd = run.measured.bill.map(|bill| bill.usd_per_month);
    let floor_usd = minimum_usd(&run.measured);
    row.usd("kafka_estimate_usd_per_month", kafka_usd);
    row.usd("bill_usd_per_month", bill_usd);
    row.usd("bill_floor_usd_per_month", floor_usd);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_says_whether_the_objective_is_decided() {
        let step = crate::fixtures::with_p99(200, 250, Some(300));
        for (limit, said) in [
            ("p99<400ms", Some("met")),
            ("p99<280ms", Some("undecided")),
            ("p99<220ms", Some("undecided")),
            ("p99<100ms", Some("missed")),
            ("7:p99<100ms", None),
        ] {
            let mut info = crate::spec::tests::info_of("");
            info.goals.objective = vec![limit.to_owned()];
            assert_eq!(
                summary_json(&Run::just_measured(&info, step.clone()))["objective"].as_str(),
                said,
                "{limit}"
            );
        }
    }

    #[test]
    fn a_row_has_kafkas_estimate() {
        let info = crate::spec::tests::info_of("--retention 1d --message-size 1024");
        let step = crate::fixtures::costing(1.0);

        assert_eq!(
            summary_json(&Run::just_measured(&info, step.clone()))["kafka_estimate_usd_per_month"],
            195.05
        );
    }

    #[test]
    fn escapes_spreadsheet_formulas() {
        for text in ["=1+1.toml", "+1", "-1+1", "@SUM(A1)", "\t=1", "\r=1", " =1"] {
            assert_eq!(Cell::Text(text.to_owned()).text(), format!("'{text}"));
            assert_eq!(Cell::Text(text.to_owned()).json(), text);
        }
        assert_eq!(Cell::Text("a=b".to_owned()).text(), "a=b");
        assert_eq!(Cell::Number("-0.5".to_owned()).text(), "-0.5");
    }
}
