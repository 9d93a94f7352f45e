//! Holds what a bench says against what happened. It shares no code with the product.

use super::draw::{Bench, Limit};
use super::evidence::Evidence;

/// Objects with these words unless the condition holds.
macro_rules! require {
    ($holds:expr, $($words:tt)+) => {
        if let false = $holds {
            return Err(format!($($words)+));
        }
    };
}

type Ruling = Result<(), String>;

pub(super) fn objections(bench: &Bench, run: &Evidence) -> Vec<String> {
    let checks = [
        counts,
        percentiles,
        verdict,
        floor,
        phase,
        outages,
        bandwidth,
    ];
    checks
        .iter()
        .filter_map(|check| check(bench, run).err())
        .collect()
}

impl Evidence {
    fn number(&self, pointer: &str) -> f64 {
        self.file
            .pointer(pointer)
            .and_then(|value| value.as_f64())
            .unwrap_or(0.0)
    }

    fn is(&self, outcome: &str) -> bool {
        self.file["result"]["verdict"]["outcome"] == outcome
    }

    /// The ascending latencies of the messages that were due after the warm-up of the whole run.
    fn latencies(&self) -> Vec<f64> {
        let us = |pointer| (1e6 * self.number(pointer)).round() as i64;
        let start = self.stored[0] + us("/run/warmup_seconds");
        let measured = start..start + us("/run/measured_seconds");
        let measured = self
            .delivered
            .iter()
            .filter(|(due, _)| measured.contains(due));
        let mut latencies =
            Vec::from_iter(measured.map(|(due, delivered)| (delivered - due) as f64));
        latencies.sort_by(f64::total_cmp);
        latencies
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

fn counts(bench: &Bench, run: &Evidence) -> Ruling {
    let (stored, delivered) = (run.stored.len(), run.delivered.len());
    require!(
        run.number("/result/producer/committed") == stored as f64,
        "the table has {stored} messages"
    );
    require!(
        run.number("/result/consumer/received") == delivered as f64,
        "{delivered} messages were delivered"
    );
    require!(
        run.delivered
            .iter()
            .all(|(due, _)| run.stored.binary_search(due).is_ok()),
        "a due time is not in the table"
    );
    require!(
        !run.is("lossy"),
        "it is called lossy, but all messages are in the table"
    );
    let has_all = delivered >= stored * bench.copies() as usize;
    require!(
        has_all || run.is("collapsed"),
        "only {delivered} of {stored} messages came, but it is not called collapsed"
    );
    Ok(())
}

fn percentiles(_: &Bench, run: &Evidence) -> Ruling {
    let (latencies, count) = (
        run.latencies(),
        run.number("/result/consumer/latency/count"),
    );
    require!(
        count == latencies.len() as f64,
        "it measures {count} messages instead of {}",
        latencies.len()
    );
    for percentile in [50, 95, 99].into_iter().filter(|_| count > 0.0) {
        let exact = latencies[(percentile * latencies.len()).div_ceil(100) - 1];
        let said = run.number(&format!("/result/consumer/latency/p{percentile}_us"));
        require!(
            (said - exact).abs() <= 0.001 * exact,
            "p{percentile} is {said} µs instead of {exact}"
        );
    }
    Ok(())
}

fn verdict(bench: &Bench, run: &Evidence) -> Ruling {
    let (load, verdict) = (bench.load, &run.file["result"]["verdict"]);
    let is_decided = run.file["result"]["tentative"] == false;
    require!(
        load > 0.3 || run.is("sustained") || !is_decided,
        "a load of {load} is called overloaded: {verdict}"
    );
    // Larger batches get around a limit on requests.
    let is_overloaded = load >= 3.0 && bench.limit != Limit::Requests;
    require!(
        !is_overloaded || !run.answer.contains('✓'),
        "a load of {load} gets a tick"
    );
    Ok(())
}

fn floor(bench: &Bench, run: &Evidence) -> Ruling {
    let latencies = run.latencies();
    // A bench measures no floor on a store with fault rules.
    if !latencies.is_empty() && bench.faults().is_none() {
        let (mean, floor) = (
            mean(&latencies),
            run.floor.ok_or("the report has no floor")?,
        );
        require!(
            mean >= 0.98 * floor,
            "the mean of {mean:.0} µs is below its floor of {floor}"
        );
    }
    Ok(())
}

/// Senders don't know when commits are made, so some of their messages wait for most of an
/// interval.
fn phase(bench: &Bench, run: &Evidence) -> Ruling {
    let (latencies, interval) = (run.latencies(), 1e6 * bench.interval);
    if run.is("sustained") && bench.arrival != "poisson" {
        let [mean, max] =
            [mean(&latencies), latencies[latencies.len() - 1]].map(|us| us / interval);
        require!(
            mean > 0.4 && max > 0.8,
            "messages take {mean:.2} of a commit interval, and {max:.2} at most"
        );
    }
    Ok(())
}

fn outages(bench: &Bench, run: &Evidence) -> Ruling {
    // A small request does wait behind the transfers of other processes on an overloaded line.
    let roles = match bench.limit {
        Limit::Requests => &[][..],
        Limit::Uploads if bench.load > 1.0 => &["producer"],
        Limit::Downloads if bench.load > 1.0 => &["consumer"],
        _ => &["producer", "consumer"],
    };
    for role in roles {
        let stalls = run.number(&format!("/result/{role}/store_stalls/count"));
        require!(
            stalls == 0.0,
            "the store refused nothing, but the {role} reports {stalls} stalls"
        );
    }
    Ok(())
}

fn bandwidth(bench: &Bench, run: &Evidence) -> Ruling {
    let is_named = run.answer.contains("bandwidth");
    let has_line = matches!(bench.limit, Limit::Uploads | Limit::Downloads);
    require!(
        !is_named || (has_line && bench.load > 0.3),
        "the bandwidth is blamed wrongly"
    );
    if has_line && bench.load >= 3.0 {
        require!(is_named, "the bandwidth is not named");
        let seconds = (run.last_commit - run.stored[0]) as f64 / 1e6;
        let used = run.stored.len() as f64 * f64::from(bench.bytes) / seconds / bench.bandwidth();
        // The cursors of a subscription take a part of the line.
        let has_line_alone = bench.limit == Limit::Uploads && bench.subscription.is_none();
        require!(
            !has_line_alone || used >= 0.8,
            "the producers commit {used:.2} of what the line carries"
        );
    }
    Ok(())
}
