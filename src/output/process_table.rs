//! The printed table for rates that ran with several processes. It shows the results of each
//! process, and the totals.

use super::cells::{Percentile, or_dash, percentile_ms};
use super::table::{Row, text_table};
use crate::model::events::{ConsumerSummary, ProducerSummary};
use crate::model::result::StepReport;
use crate::model::role::Kind;
use crate::model::run::RunSettings;
use crate::model::units::grouped;

/// A table for each rate that has several processes of a role, with one row for each process.
pub(crate) fn process_table(run: &RunSettings, steps: &[StepReport]) -> String {
    let mut text = String::new();
    for step in steps {
        if step.producers.len() <= 1 && step.consumers.len() <= 1 {
            continue;
        }
        let delivery = match step.consumer.subscription {
            Some(_) => "the consumers of a subscription share the messages of their table",
            None => "each consumer receives all messages of its table",
        };
        text.push_str(&format!(
            "\nprocesses at rate {}; {delivery}:\n",
            step.rate.grouped()
        ));
        text.push_str(&text_table(rows(run, step), &[]));
    }
    text
}

fn rows(run: &RunSettings, step: &StepReport) -> Vec<Row> {
    let mut rows = Vec::new();
    for process in &step.producers {
        let name = Kind::Producer.name_in(run, process.number);
        rows.push(producer_row(&name, process.table, &process.account.summary));
    }
    rows.push(producer_row("producers", "all", &step.producer));

    for process in &step.consumers {
        let name = Kind::Consumer.name_in(run, process.number);
        rows.push(consumer_row(&name, process.table, &process.account.summary));
    }
    // A single subscription gets no row, because that would repeat the row of all consumers.
    if step.subscriptions.len() > 1 {
        for subscription in &step.subscriptions {
            let name = format!("consumers ({})", subscription.name);
            rows.push(consumer_row(&name, "all", &subscription.summary));
        }
    }
    rows.push(consumer_row("consumers", "all", &step.consumer));
    rows
}

/// The figures in a row. A figure is `None` if the role doesn't have it, or if it wasn't measured.
struct Figures {
    messages: u64,
    commits: Option<u64>,
    conflicts: Option<u64>,
    p50_ms: Option<String>,
    p99_ms: Option<String>,
}

fn producer_row(name: &str, table: impl ToString, producer: &ProducerSummary) -> Row {
    let figures = Figures {
        messages: producer.committed,
        commits: Some(producer.commits),
        conflicts: Some(producer.conflicts),
        p50_ms: None,
        p99_ms: None,
    };
    row(name, table, figures)
}

fn consumer_row(name: &str, table: impl ToString, consumer: &ConsumerSummary) -> Row {
    let latency = consumer.latency.as_ref();
    let figures = Figures {
        messages: consumer.received,
        commits: None,
        conflicts: None,
        p50_ms: percentile_ms(latency, Percentile::P50),
        p99_ms: percentile_ms(latency, Percentile::P99),
    };
    row(name, table, figures)
}

fn row(name: &str, table: impl ToString, figures: Figures) -> Row {
    vec![
        ("process", name.to_owned()),
        ("table", table.to_string()),
        ("messages", grouped(figures.messages)),
        ("commits", or_dash(figures.commits.map(grouped))),
        ("conflicts", or_dash(figures.conflicts.map(grouped))),
        ("p50 ms", or_dash(figures.p50_ms)),
        ("p99 ms", or_dash(figures.p99_ms)),
    ]
}
