//! The warnings and the summary that a role prints for people when it runs without a bench.

use std::time::Duration;

use tokio::time::Instant;

use crate::base::amounts::latency;
use crate::base::measure::LatencySummary;
use crate::base::units::grouped;
use crate::console::terminal::{eprint_warning, eprint_wrapped};
use crate::results::events::{ConsumerSummary, Ended, Event, ProducerSummary, ReceivedInterval};

/// A message may predate the consumer's start by this much without causing a warning. The tolerance
/// is for roles that are launched together, but don't start at the same instant.
const HEAD_START: Duration = Duration::from_secs(1);

/// What a consumer does about messages that were sent before it started.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum OlderMessages {
    Warn,
    /// Don't warn, because a bench or another program controls when each role starts.
    Ignore,
}

pub(super) struct Commentary {
    older_messages: OlderMessages,
    started: Instant,
    /// Whether the consumer has received messages from before its start, and warned about them.
    has_older_messages: bool,
    prints_summary: bool,
}

impl Commentary {
    pub(super) fn new(older_messages: OlderMessages, prints_summary: bool) -> Self {
        Self {
            older_messages,
            started: Instant::now(),
            has_older_messages: false,
            prints_summary,
        }
    }

    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::Received(received) => self.warn_of_older_messages(&received.interval),
            Event::Produced(produced) if self.prints_summary => {
                eprint_wrapped(&describe_producer(&produced.summary))
            }
            Event::Consumed { consumed, .. } if self.prints_summary => eprint_wrapped(
                &describe_consumer(&consumed.summary, self.has_older_messages),
            ),
            _ => {}
        }
    }

    /// Warns once if a latency exceeds the time for which this consumer has been running, which
    /// shows that the message predates the consumer.
    fn warn_of_older_messages(&mut self, interval: &ReceivedInterval) {
        if self.has_older_messages || self.older_messages == OlderMessages::Ignore {
            return;
        }
        let longest = Duration::from_micros(interval.latencies.percentile_us(100.0).unwrap_or(0));
        if longest > self.started.elapsed() + HEAD_START {
            self.has_older_messages = true;
            eprint_warning(&format!(
                "messages are older than this consumer, so their latencies (up to {}) include the \
                 time before it started; to measure a new run, give --start latest or use a new \
                 queue or topic",
                latency(longest.as_secs_f64())
            ));
        }
    }
}

/// The times of an interval that has just ended, for the progress line.
pub(super) fn describe_interval(event: &Event) -> Option<String> {
    let (subject, times) = match event {
        Event::Sent(sent) => ("commit", &sent.interval.commit_times),
        Event::Received(received) => ("latency", &received.interval.latencies),
        _ => return None,
    };
    let p50 = latency(times.percentile_us(50.0)? as f64 / 1e6);
    let max = latency(times.percentile_us(100.0)? as f64 / 1e6);
    Some(format!("latest {subject} p50 {p50}, max {max}"))
}

fn describe_producer(summary: &ProducerSummary) -> String {
    let committed = grouped(summary.committed);
    let planned = grouped(summary.planned);
    let rate = match summary.achieved_rate {
        Some(rate) if rate >= 1.0 => format!(", {} a second", grouped(rate.round() as u64)),
        _ => String::new(),
    };
    let times = percentile_line("Commit time", summary.commit_time.as_ref());
    format!(
        "Sent {committed} of {planned} messages in {:.1} s{rate}.{times}",
        summary.sending_seconds
    )
}

fn describe_consumer(summary: &ConsumerSummary, has_older_messages: bool) -> String {
    // Don't say how many messages are affected, because the error that is printed next does.
    let integrity = if !summary.is_whole() {
        ", but some are missing, duplicated or out of order"
    } else if has_all_messages(summary) {
        ", which is all that their producers committed"
    } else {
        ""
    };
    let subject = if has_older_messages {
        "Latency, with the time before this consumer started"
    } else {
        "Latency"
    };
    let latencies = percentile_line(subject, summary.latency.as_ref());
    format!(
        "Received {} messages{integrity}.{latencies}",
        grouped(summary.received)
    )
}

/// Whether the consumer got as many messages from each producer as that producer's end announced.
/// A consumer that began late, ended early or shared the messages didn't.
fn has_all_messages(summary: &ConsumerSummary) -> bool {
    let mut streams = summary.integrity.streams.iter();
    let are_complete = streams.all(|stream| stream.ended_with == Some(stream.received));
    let is_at_end = summary.ended == Ended::EndOfStream && summary.open_streams.is_empty();
    are_complete && is_at_end && summary.received > 0 && summary.unnumbered() == 0
}

/// Formats the mean, p50, p99 and maximum as a line that begins with a line break. A percentile
/// with too few samples is left out.
fn percentile_line(subject: &str, summary: Option<&LatencySummary>) -> String {
    let Some(summary) = summary else {
        return String::new();
    };
    let format_us = |us: u64| latency(us as f64 / 1e6);
    let mut line = format!("\n{subject}: mean {}", latency(summary.mean_us / 1e6));
    for (percentile, us) in [(50, summary.p50_us), (99, summary.p99_us)] {
        if !summary.unsupported_percentiles.contains(&percentile) {
            line += &format!(", p{percentile} {}", format_us(us));
        }
    }
    format!("{line}, max {}.", format_us(summary.max_us))
}
