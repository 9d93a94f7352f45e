//! Whether the latencies are right.

use std::ops::RangeInclusive;

use regex::Regex;

use super::super::evidence::{Delivery, Reported};
use super::super::store::Limit;
use super::{Ruling, Run};

/// The size of a full data file.
const FILE_BYTES: f64 = (8 << 20) as f64;

/// The ascending latencies of the messages that were due after the warm-up of the whole run.
fn measured_latencies(run: &Run) -> Vec<f64> {
    let us = |pointer| (1e6 * run.reported.number(pointer)).round() as i64;
    let start = run.table.due_us[0] + us("/run/warmup_seconds");
    let window = start..start + us("/run/measured_seconds");
    let measured = run.delivered.iter();
    ascending_latencies(measured.filter(|delivery| window.contains(&delivery.due_us)))
}

fn ascending_latencies<'a>(deliveries: impl Iterator<Item = &'a Delivery>) -> Vec<f64> {
    let mut latencies: Vec<_> = deliveries.map(Delivery::latency_us).collect();
    latencies.sort_by(f64::total_cmp);
    latencies
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// The mean latency of the messages that were due after this second of the run, minus that of the
/// earlier messages.
pub(super) fn rise_seconds(run: &Run, after_seconds: f64) -> f64 {
    let change_us = run.table.due_us[0] + (1e6 * after_seconds) as i64;
    let mut before = Vec::new();
    let mut after = Vec::new();
    for delivery in &run.delivered {
        if delivery.due_us < change_us {
            before.push(delivery.latency_us());
        } else {
            after.push(delivery.latency_us());
        }
    }
    (mean(&after) - mean(&before)) / 1e6
}

fn nearest_rank(ascending: &[f64], percentile: usize) -> f64 {
    ascending[(percentile * ascending.len()).div_ceil(100) - 1]
}

/// Holds the summary at a JSON pointer against these ascending latencies.
fn summary(reported: &Reported, pointer: &str, latencies: &[f64]) -> Ruling {
    if latencies.is_empty() {
        return Ok(());
    }
    for percentile in [50, 95, 99] {
        let exact = nearest_rank(latencies, percentile);
        let reported = reported.number(&format!("{pointer}/p{percentile}_us"));
        require!(
            (reported - exact).abs() <= 0.001 * exact,
            "p{percentile} is {reported} µs instead of {exact}"
        );
    }
    Ok(())
}

/// The count and the percentiles are those of the raw output.
pub(super) fn percentiles(run: &Run) -> Ruling {
    let latencies = measured_latencies(run);
    let expected = latencies.len() as f64;
    let count = run
        .reported
        .number_or_zero("/result/consumer/latency/count");
    // What a paused consumer gets while it catches up isn't measured.
    let left_out = run
        .reported
        .number_or_zero("/result/consumer/pause/messages");
    require!(
        (expected - left_out..=expected).contains(&count),
        "it measures {count} messages instead of {expected}"
    );
    if left_out > 0.0 {
        return Ok(());
    }
    summary(&run.reported, "/result/consumer/latency", &latencies)
}

/// A consumer that was started by hand, and has ended.
pub(in super::super) struct ConsumerByHand {
    /// The consumer's last event.
    pub(in super::super) reported: Reported,
    pub(in super::super) csv: String,
    pub(in super::super) delivered: Vec<Delivery>,
    /// The times that may count as the start of the run, in Unix microseconds.
    pub(in super::super) run_start_us: RangeInclusive<i64>,
    pub(in super::super) warmup_seconds: f64,
}

/// The warm-up is at the start of the whole run, whenever a consumer gets its own first message.
pub(in super::super) fn consumer_by_hand(consumer: &ConsumerByHand) -> Ruling {
    let warmup_us = (1e6 * consumer.warmup_seconds) as i64;
    let mut delivered = consumer.delivered.clone();
    delivered.sort_by_key(|delivery| delivery.due_us);
    let least = count_after_warmup(&delivered, *consumer.run_start_us.end(), warmup_us);
    let most = count_after_warmup(&delivered, *consumer.run_start_us.start(), warmup_us);
    let count = consumer.reported.number_or_zero("/latency/count") as usize;
    require!(
        (least..=most).contains(&count),
        "a consumer measures {count} messages instead of {least} to {most}"
    );
    let latencies = ascending_latencies(delivered[delivered.len() - count..].iter());
    summary(&consumer.reported, "/latency", &latencies)?;
    if count > 0 {
        let last_cell = consumer.csv.trim_end().rsplit(',').next().unwrap();
        let p99_us = 1e6 * last_cell.parse::<f64>().unwrap();
        let exact = nearest_rank(&latencies, 99);
        require!(
            (p99_us - exact).abs() <= 0.001 * exact + 1.0,
            "the CSV ends with a p99 of {p99_us} µs instead of {exact}"
        );
    }
    Ok(())
}

/// How many messages are measured if the run began at `start_us`.
fn count_after_warmup(delivered: &[Delivery], start_us: i64, warmup_us: i64) -> usize {
    if warmup_us == 0 {
        return delivered.len();
    }
    delivered
        .iter()
        .filter(|delivery| delivery.due_us >= start_us + warmup_us)
        .count()
}

/// The mean latency isn't below the floor that the report gives for it.
pub(super) fn floor(run: &Run) -> Ruling {
    let scenario = run.scenario;
    let latencies = measured_latencies(run);
    // A bench measures no floor on a store with fault rules.
    let has_faults = !scenario.store.rules(&scenario.workload).is_empty();
    if latencies.is_empty() || has_faults || !run.is_whole_answer() {
        return Ok(());
    }
    let floor = reported_floor_us(&run.shown.html).ok_or("the report has no floor")?;
    let mean = mean(&latencies);
    require!(
        mean >= 0.98 * floor,
        "the mean of {mean:.0} µs is below its floor of {floor}"
    );
    Ok(())
}

/// The floor of the mean latency, which is the second cell of the report's table of stages.
fn reported_floor_us(html: &str) -> Option<f64> {
    let (_, table) = html.split_once("Stages, mean ms")?;
    let two_cells = Regex::new("<td>[^<]*</td><td>([^<]*)</td>").unwrap();
    let floor_ms = two_cells.captures(table)?[1].replace('k', "e3");
    Some(1e3 * floor_ms.parse::<f64>().ok()?)
}

/// Senders don't know when commits are made, so some of their messages wait for most of an
/// interval.
pub(super) fn phase(run: &Run) -> Ruling {
    let workload = &run.scenario.workload;
    let latencies = measured_latencies(run);
    // Full data files are committed before their interval ends.
    let fills_files = workload.bytes_per_second() * workload.interval > FILE_BYTES;
    let has_few = latencies.len() < 10;
    if !run.reported.has_outcome("sustained")
        || workload.arrival == "poisson"
        || fills_files
        || has_few
    {
        return Ok(());
    }
    let interval_us = 1e6 * workload.interval;
    let mean = mean(&latencies) / interval_us;
    let max = latencies[latencies.len() - 1] / interval_us;
    require!(
        mean > 0.4 && max > 0.8,
        "messages take {mean:.2} of a commit interval, and {max:.2} at most"
    );
    Ok(())
}

/// Where only each connection is slow, a message waits for its own file, and hardly for others.
pub(super) fn slow_connections(run: &Run) -> Ruling {
    let workload = &run.scenario.workload;
    let store = &run.scenario.store;
    let is_even = workload.arrival == "uniform" && run.commands.pause_seconds.is_none();
    if store.limit != Limit::EachConnection
        || run.load() > 1.0
        || !is_even
        || run.change().is_some()
    {
        return Ok(());
    }
    let filling = FILE_BYTES / workload.bytes_per_second() + 1.0 / run.rate;
    let uploading = FILE_BYTES / store.connection_speed(workload);
    let longest = run.reported.number("/result/consumer/latency/max_us") / 1e6;
    require!(
        longest < filling + 1.5 * uploading,
        "a message took {longest:.0} s, though a file is uploaded in {uploading:.0} s"
    );
    Ok(())
}
