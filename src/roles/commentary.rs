//! What a role that was started by hand tells a person, beside its events for programs.

use std::io::stderr;
use std::time::Duration;

use tokio::time::Instant;

use crate::analysis::latency;
use crate::measure::LatencySummary;
use crate::model::events::{ConsumerSummary, Event, ProducerSummary};
use crate::model::units::grouped;
use crate::output::console::{is_terminal, log, warn};

/// How much older than the consumer a message may be without a warning. Roles that are started
/// together differ by up to this much.
const HEAD_START: Duration = Duration::from_secs(1);

pub(super) struct Commentary {
    /// When the role started; `None` after the warning about older messages.
    started: Option<Instant>,
    has_older_messages: bool,
    sums_up: bool,
}

impl Commentary {
    pub(super) fn new(quiet: bool) -> Self {
        Self {
            started: Some(Instant::now()),
            has_older_messages: false,
            sums_up: !quiet && is_terminal(&stderr()),
        }
    }

    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::Received(interval) => {
                let longest =
                    Duration::from_micros(interval.latencies.percentile_us(100.0).unwrap_or(0));
                if self
                    .started
                    .take_if(|started| longest > started.elapsed() + HEAD_START)
                    .is_some()
                {
                    self.has_older_messages = true;
                    warn(&format!(
                        "messages are older than this consumer, so their latencies (up to {}) include the time before \
                         it started; to measure a new run, give --start latest or use a new table or topic",
                        latency(longest.as_secs_f64())
                    ));
                }
            }
            Event::Produced(produced) if self.sums_up => log(&of_producer(&produced.summary)),
            Event::Consumed(consumed) if self.sums_up => {
                log(&of_consumer(&consumed.summary, self.has_older_messages))
            }
            _ => {}
        }
    }
}

fn of_producer(summary: &ProducerSummary) -> String {
    let (committed, planned) = (grouped(summary.committed), grouped(summary.planned));
    let rate = summary.achieved_rate.filter(|&rate| rate >= 1.0);
    let rate = rate
        .map(|rate| format!(", {} a second", grouped(rate.round() as u64)))
        .unwrap_or_default();
    let times = percentiles("Commit time", summary.commit_time.as_ref());
    format!(
        "Sent {committed} of {planned} messages in {:.1} s{rate}.{times}",
        summary.sending_seconds
    )
}

fn of_consumer(summary: &ConsumerSummary, has_older_messages: bool) -> String {
    // The error that follows has the counts.
    let damage = if summary.is_whole() {
        ""
    } else {
        ", but some are missing, duplicated or out of order"
    };
    let subject = if has_older_messages {
        "Latency, with the time before this consumer started"
    } else {
        "Latency"
    };
    let latencies = percentiles(subject, summary.latency.as_ref());
    format!(
        "Received {} messages{damage}.{latencies}",
        grouped(summary.received)
    )
}

/// A further line, without the percentiles that too few values support.
fn percentiles(subject: &str, summary: Option<&LatencySummary>) -> String {
    let Some(summary) = summary else {
        return String::new();
    };
    let show = |us: u64| latency(us as f64 / 1e6);
    let mut line = format!("\n{subject}: mean {}", latency(summary.mean_us / 1e6));
    for (percentile, us) in [(50, summary.p50_us), (99, summary.p99_us)] {
        if !summary.unsupported_percentiles.contains(&percentile) {
            line += &format!(", p{percentile} {}", show(us));
        }
    }
    format!("{line}, max {}.", show(summary.max_us))
}
