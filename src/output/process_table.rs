//! The printed table with the results of each process of a rate and of all together, for rates with
//! several processes.

use super::table::{Row, aligned, or_dash, percentile_ms};
use crate::model::config::RunArgs;
use crate::model::events::{ConsumerSummary, ProducerSummary};
use crate::model::result::{Process, StepReport};
use crate::model::role::Kind;
use crate::model::units::grouped;

/// A table for each rate that has several processes of a role, with one row for each process.
pub(crate) fn process_table(run: &RunArgs, steps: &[StepReport]) -> String {
    let several = steps
        .iter()
        .filter(|step| step.producers.len() > 1 || step.consumers.len() > 1);
    several
        .map(|step| {
            let receives = match step.consumer.subscription {
                Some(_) => "the consumers of a subscription share the messages of their table",
                None => "each consumer receives all messages of its table",
            };
            format!(
                "\nprocesses at rate {}; {receives}:\n{}",
                step.rate,
                aligned(rows(run, step), &[])
            )
        })
        .collect()
}

fn rows(run: &RunArgs, step: &StepReport) -> impl Iterator<Item = Row> {
    let mut rows = Vec::new();
    for Process {
        number,
        table,
        account,
        ..
    } in &step.producers
    {
        rows.push(producer_row(
            &Kind::Producer.name_in(run, *number),
            table,
            &account.summary,
        ));
    }
    rows.push(producer_row("producers", "all", &step.producer));
    for Process {
        number,
        table,
        account,
        ..
    } in &step.consumers
    {
        rows.push(consumer_row(
            &Kind::Consumer.name_in(run, *number),
            table,
            &account.summary,
        ));
    }
    // A single subscription has the row of all consumers.
    for one in step
        .subscriptions
        .iter()
        .filter(|_| step.subscriptions.len() > 1)
    {
        rows.push(consumer_row(
            &format!("consumers ({})", one.name),
            "all",
            &one.summary,
        ));
    }
    rows.into_iter()
        .chain([consumer_row("consumers", "all", &step.consumer)])
}

fn producer_row(name: &str, table: impl ToString, producer: &ProducerSummary) -> Row {
    let [messages, commits, conflicts] =
        [producer.committed, producer.commits, producer.conflicts].map(grouped);
    row(
        name,
        table,
        [Some(messages), Some(commits), Some(conflicts), None, None],
    )
}

fn consumer_row(name: &str, table: impl ToString, consumer: &ConsumerSummary) -> Row {
    let [p50, p99] = consumer_latencies_ms(consumer);
    row(
        name,
        table,
        [Some(grouped(consumer.received)), None, None, p50, p99],
    )
}

/// The p50 and the p99, if anything was measured.
pub(super) fn consumer_latencies_ms(consumer: &ConsumerSummary) -> [Option<String>; 2] {
    let percentiles = consumer.latency.as_ref().map(|latency| {
        [(50, latency.p50_us), (99, latency.p99_us)]
            .map(|(percentile, us)| percentile_ms(&latency.unsupported_percentiles, percentile, us))
    });
    percentiles.map_or([None, None], |percentiles| percentiles.map(Some))
}

fn row(name: &str, table: impl ToString, figures: [Option<String>; 5]) -> Row {
    let figures = ["messages", "commits", "conflicts", "p50 ms", "p99 ms"]
        .into_iter()
        .zip(figures.map(or_dash));
    [("process", name.to_owned()), ("table", table.to_string())]
        .into_iter()
        .chain(figures)
        .collect()
}
