//! `summary.csv`: one row for each rate. Latencies are in seconds with six decimals. A field is
//! empty if nothing was measured. `--json` prints the same row as JSON.

use serde_json::{Map, Value};

use crate::analysis::{CatchUp, Decision, RunContext, decision};
use crate::model::config::{CommitInterval, value_name};
use crate::model::events::Purpose;

use super::table::discovered;
use crate::model::result::{RunInfo, StepReport};

/// The bytes of the file; empty if there are no steps.
pub(crate) fn summary_csv(info: &RunInfo, steps: &[StepReport]) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for (index, step) in steps.iter().enumerate() {
        // `columns` returns each name with its value, so that header and rows can't get out of
        // step.
        let (names, values): (Vec<_>, Vec<_>) = columns(info, step)
            .into_iter()
            .map(|(name, value)| (name, value.text()))
            .unzip();
        // Writing to memory can't fail.
        if index == 0 {
            let _ = writer.write_record(names);
        }
        let _ = writer.write_record(values);
    }
    writer.into_inner().unwrap_or_default()
}

/// The row of a rate as a JSON object; a field is `null` if nothing was measured.
pub(crate) fn summary_json(info: &RunInfo, step: &StepReport) -> Map<String, Value> {
    columns(info, step)
        .into_iter()
        .map(|(name, value)| (name, value.json()))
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
            // Only the empty text isn't a number. It becomes `null`.
            Self::Number(text) => serde_json::from_str(&text).unwrap_or_default(),
            Self::Flag(flag) => flag.into(),
        }
    }
}

fn columns(info: &RunInfo, step: &StepReport) -> Vec<(String, Cell)> {
    let (producer, consumer) = (&step.producer, &step.consumer);
    let latency = consumer.latency.as_ref();
    let since_handed_over = consumer.latency_since_handed_over.as_ref();
    let (commit, discovered) = (producer.commit_time.as_ref(), discovered(step));
    let text = |name: &str, text: &str| (name.to_owned(), Cell::Text(text.to_owned()));
    let flag = |name: &str, flag: bool| (name.to_owned(), Cell::Flag(flag));
    let count = |name: &str, count: u64| (name.to_owned(), Cell::Number(count.to_string()));
    let number = |name: &str, value: Option<f64>, decimals: usize| {
        (
            name.to_owned(),
            Cell::Number(value.map_or_else(String::new, |value| format!("{value:.decimals$}"))),
        )
    };
    let seconds = |name: &str, seconds: Option<f64>| number(name, seconds, 6);
    let us = |name: &str, us: Option<u64>| seconds(name, us.map(|us| us as f64 / 1e6));
    let share = |name: &str, share: Option<f64>| number(name, share, 4);
    // 0 stands for unknown.
    let memory = |name: &str, bytes: u64| number(name, (bytes > 0).then_some(bytes as f64), 0);
    let longest_stall = producer
        .store_stalls
        .longest_seconds
        .max(consumer.store_stalls.longest_seconds);
    let lists =
        producer.requests.attempts(Purpose::List) + consumer.requests.attempts(Purpose::List);

    let catch_up = CatchUp::new(step);

    let mut columns = vec![
        (String::from("rate"), Cell::Number(step.rate.to_string())),
        text("verdict", step.verdict.outcome.into()),
        flag("harness_bound", step.verdict.harness_bound),
        count("planned", producer.planned),
        count("committed", producer.committed),
        count("received", consumer.received),
        count("unsent", step.unsent),
        count("lost", consumer.lost()),
        count("duplicated", consumer.integrity.duplicated()),
        count("out_of_order", consumer.integrity.out_of_order()),
        count("unreadable", consumer.unreadable),
        count("negative_latencies", consumer.negative_latencies),
        number("achieved_rate", producer.achieved_rate, 3),
        count("measured", latency.map_or(0, |latency| latency.count)),
    ];
    columns.extend(info.run.percentiles.percentiles.iter().map(|percentile| {
        let found = consumer
            .percentiles
            .iter()
            .find(|chosen| chosen.percentile == percentile);
        us(&format!("p{percentile}"), found.map(|chosen| chosen.us))
    }));
    columns.extend([
        us("max", latency.map(|latency| latency.max_us)),
        seconds("mean", latency.map(|latency| latency.mean_us / 1e6)),
        us(
            "handed_over_p50",
            since_handed_over.map(|latency| latency.p50_us),
        ),
        us(
            "handed_over_p99",
            since_handed_over.map(|latency| latency.p99_us),
        ),
        us(
            "send_delay_p99",
            producer.send_delay.as_ref().map(|delay| delay.p99_us),
        ),
        us("commit_p50", commit.map(|time| time.p50_us)),
        us("commit_p99", commit.map(|time| time.p99_us)),
        us("discovered_p50", discovered.map(|stage| stage.p50_us)),
        us("discovered_p99", discovered.map(|stage| stage.p99_us)),
        seconds("producer_cold_open", Some(producer.cold_open_seconds)),
        seconds("consumer_cold_open", consumer.cold_open_seconds),
        count("commits", producer.commits),
        count("commit_retries", producer.commit_retries),
        count("conflicts", producer.conflicts),
        count("wasted_data_puts", producer.wasted_data_puts),
        count("wasted_commit_puts", producer.wasted_commit_puts),
        count("data_puts", producer.requests.attempts(Purpose::DataPut)),
        count(
            "commit_puts",
            producer.requests.attempts(Purpose::CommitPut),
        ),
        count(
            "commit_gets_hit",
            consumer.requests.attempts(Purpose::CommitGetHit),
        ),
        count(
            "commit_gets_miss",
            consumer.requests.attempts(Purpose::CommitGetMiss),
        ),
        count("data_gets", consumer.requests.attempts(Purpose::DataGet)),
        count("lists", lists),
        count("checkpoints", producer.checkpoints.made),
        count("checkpoints_failed", producer.checkpoints.failed),
        count("checkpoint_requests", producer.checkpoint_requests.total()),
        memory("producer_peak_rss_bytes", producer.resources.peak_rss_bytes),
        memory("consumer_peak_rss_bytes", consumer.resources.peak_rss_bytes),
        count("producer_store_stalls", producer.store_stalls.count),
        count("consumer_store_stalls", consumer.store_stalls.count),
        seconds("longest_store_stall", Some(longest_stall)),
        seconds("recovery", consumer.recovery_seconds),
        seconds(
            "pause_caught_up",
            consumer.pause.and_then(|pause| pause.caught_up_seconds),
        ),
        seconds(
            "pause_messages_per_second",
            consumer.pause.and_then(|pause| pause.messages_per_second),
        ),
        share("producer_rss_growth", step.rss_growth.producer),
        share("consumer_rss_growth", step.rss_growth.consumer),
        text("store", &info.store),
        text("begun", &info.begun),
        count("producers", info.run.processes.producers.into()),
        count("consumers", info.run.processes.consumers.into()),
        count("tables", info.run.processes.tables.into()),
        match info.run.commit.autocommit_duration_ms {
            CommitInterval::Ms(ms) => count("autocommit_duration_ms", ms),
            CommitInterval::Auto => text("autocommit_duration_ms", "auto"),
        },
        flag("group_commit", info.run.group_commit.is_on()),
        count("keys", info.run.keys.keys.unwrap_or(0).into()),
        text("partition_by", &value_name(&info.run.keys.partition_by)),
        count("message_bytes", info.message.bytes() as u64),
        number("megabytes_per_second", info.megabytes_per_second(step), 3),
        // With a store model or injected faults, the figures aren't those of the store itself.
        text(
            "store_model",
            info.store_model.as_ref().map_or("", |model| &model.name),
        ),
        text(
            "faults",
            info.faults.as_ref().map_or("", |faults| &faults.file),
        ),
        text(
            "store_server",
            producer.store_server.as_deref().unwrap_or_default(),
        ),
        count(
            "hedged_gets",
            producer.requests.attempts(Purpose::HedgedGet)
                + consumer.requests.attempts(Purpose::HedgedGet),
        ),
        count(
            "hedged_puts",
            producer.requests.attempts(Purpose::HedgedPut),
        ),
        number(
            "commits_notified",
            consumer
                .discovery
                .as_ref()
                .map(|found| found.notified as f64),
            0,
        ),
        us("round_trips", step.round_trips_us),
        text("delays", &info.delays),
        text("transport", &step.transport.to_string()),
        seconds("clock_uncertainty", step.uncertainty_seconds()),
        count("lost_leases", step.lost_leases.len() as u64),
        number(
            "catch_up_factor",
            catch_up.map(|catch_up| catch_up.factor),
            3,
        ),
        match catch_up {
            Some(catch_up) => flag("catch_up_full_speed", catch_up.is_full_speed),
            None => number("catch_up_full_speed", None, 0),
        },
        us(
            "p99_low",
            step.bounds(99.0)
                .map(|bounds| bounds.low_us)
                .filter(|&us| us > 0),
        ),
        us(
            "p99_high",
            step.bounds(99.0).and_then(|bounds| bounds.high_us),
        ),
        flag("tentative", step.tentative),
        count(
            "subscriptions",
            info.run.subscription.names().count() as u64,
        ),
        number(
            "billed_rate",
            Some(info.billed_rate(step.rate).per_second()),
            3,
        ),
        match objective(info, step) {
            Some(decision) => text("objective", decision),
            None => number("objective", None, 0),
        },
        number(
            "kafka_estimate_usd_per_month",
            RunContext::new(info)
                .kafka_estimate(step)
                .map(|cost| cost.usd_per_month()),
            2,
        ),
        number(
            "bill_usd_per_month",
            step.bill.map(|bill| bill.usd_per_month),
            2,
        ),
        number(
            "bill_floor_usd_per_month",
            step.bill.map(|bill| bill.floor.total()),
            2,
        ),
    ]);
    columns
}

/// Whether a rate meets the objective, as a word; `None` if no condition applies to the rate.
fn objective(info: &RunInfo, step: &StepReport) -> Option<&'static str> {
    let objective = RunContext::new(info).objective;
    objective
        .iter()
        .any(|one| one.applies_to(Some(step.rate)))
        .then(|| match decision(&objective, step) {
            Decision::Met => "met",
            Decision::Missed => "missed",
            Decision::Undecided => "undecided",
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_says_whether_the_objective_is_decided() {
        let step = crate::analysis::fixtures::with_p99(200, 250, Some(300));
        for (limit, said) in [
            ("p99<400ms", Some("met")),
            ("p99<280ms", Some("undecided")),
            ("p99<220ms", Some("undecided")),
            ("p99<100ms", Some("missed")),
            ("7:p99<100ms", None),
        ] {
            let info = RunInfo {
                objective: vec![limit.to_owned()],
                ..crate::model::tests::info_of("")
            };
            assert_eq!(
                summary_json(&info, &step)["objective"].as_str(),
                said,
                "{limit}"
            );
        }
    }

    #[test]
    fn a_row_has_kafkas_estimate() {
        let (info, step) = (
            crate::model::tests::info_of("--retention 1d"),
            crate::analysis::fixtures::costing(1.0),
        );
        assert_eq!(
            summary_json(&info, &step)["kafka_estimate_usd_per_month"],
            191.34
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
