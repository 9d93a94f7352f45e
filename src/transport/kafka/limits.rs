//! Uses librdkafka's statistics to detect latency that isn't due to Kafka's speed: queueing inside
//! the client, and throttling by a quota.
//!
//! With idempotence on, librdkafka stops sending to a partition that has five unacknowledged
//! messages, although Kafka's own limit is five requests. If the partition is busy and its broker
//! is distant, messages therefore wait in the client for a round trip.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rdkafka::ClientConfig;
use serde::Deserialize;

use super::client::lock;
use super::settings::Settings;
use crate::results::kafka_limits::KafkaLimits;
use crate::spec::kafka::JAVA_BATCH_SIZE;

/// Queueing in the client is reported only if it exceeds this fraction of the sum of `linger.ms`
/// and the round-trip time.
const MIN_WAIT_SHARE: f64 = 0.25;
/// Queueing in the client is reported only if it also exceeds this absolute threshold.
const MIN_WAIT_US: f64 = 5_000.0;
/// A connection counts as busy if its round-trip times in one statistics report add up to this
/// threshold. The threshold is half of the shortest reporting interval.
const BUSY_US: f64 = 250_000.0;
/// The maximum number of bytes that the Java client has in flight: five batches. If our requests
/// are larger, the Java client would queue messages too, so librdkafka isn't blamed.
const JAVA_IN_FLIGHT_BYTES: u64 = 5 * JAVA_BATCH_SIZE as u64;

/// Returns a client configuration with statistics enabled. Each report lists all partitions, so the
/// reporting interval grows with the numbers of `clients` and `partitions`.
pub(super) fn config_with_statistics(
    settings: &Settings,
    clients: usize,
    partitions: usize,
) -> ClientConfig {
    let interval_ms = (clients * partitions / 2).clamp(500, 2_000);
    let mut config = settings.config();
    config.set("statistics.interval.ms", interval_ms.to_string());
    config
}

/// Parses only the `brokers` object of a statistics report. The partitions that follow are skipped,
/// because they make up most of the report.
fn parse_brokers(statistics: &[u8]) -> serde_json::Result<BTreeMap<String, Broker>> {
    let text = str::from_utf8(statistics).unwrap_or_default();
    let (_, rest) = text.split_once("\"brokers\":").unwrap_or_default();
    BTreeMap::deserialize(&mut serde_json::Deserializer::from_str(rest))
}

#[derive(Deserialize)]
struct Broker {
    /// How long messages wait in the client before they are put into a request, in microseconds.
    int_latency: Window,
    /// The time that a request waits until it is sent.
    outbuf_latency: Window,
    rtt: Window,
    /// How long the broker throttled the client, in milliseconds.
    throttle: Window,
    /// The bytes sent since the client started.
    txbytes: u64,
}

impl Broker {
    /// How long messages were queued, beyond `linger.ms`, because of librdkafka's limit of five
    /// unacknowledged messages per partition. Returns `None` if the wait was short or had another
    /// cause. `bytes` is the amount sent since the previous report.
    fn held_back_us(&self, bytes: u64, linger_us: f64) -> Option<f64> {
        let rtt = &self.rtt;
        let wait_us = self.int_latency.high() + self.outbuf_latency.high() - linger_us;
        // The limit of five messages can only be the cause if requests were in flight. Otherwise
        // the messages were waiting for a connection or a leader.
        let was_busy = rtt.cnt as f64 * rtt.avg >= wait_us.min(BUSY_US);
        let has_small_requests = bytes < rtt.cnt * JAVA_IN_FLIGHT_BYTES;
        let is_long = wait_us > MIN_WAIT_US.max(MIN_WAIT_SHARE * (linger_us + rtt.avg));
        (was_busy && has_small_requests && is_long).then_some(wait_us)
    }
}

/// Summary statistics of one metric, over the time since librdkafka's previous report.
#[derive(Deserialize)]
struct Window {
    cnt: u64,
    avg: f64,
    max: u64,
    sum: u64,
    p99: f64,
}

impl Window {
    /// The p99, or the mean if the mean is higher. The p99 can be too low, because librdkafka's
    /// histogram leaves out values beyond its range, and widens the range only for the next report.
    fn high(&self) -> f64 {
        self.p99.max(self.avg)
    }
}

/// The accumulated statistics of the connection to one broker.
#[derive(Default)]
struct Connection {
    /// The number of reporting intervals in which messages were sent.
    sending_reports: u64,
    sent_messages: u64,
    sent_bytes: u64,
    /// The number of reporting intervals in which librdkafka's in-flight limit delayed messages.
    held_reports: u64,
    /// The sum of the delays in the intervals that `held_reports` counts.
    held_us: f64,
    /// The longest single throttle time that a quota imposed.
    longest_pause_ms: u64,
    /// The cumulative throttle time since the last report without throttling.
    pause_streak_ms: u64,
    longest_pause_streak_ms: u64,
}

impl Connection {
    fn record(&mut self, report: &Broker, linger_us: f64) {
        self.record_throttling(&report.throttle);

        let new_bytes = report.txbytes.saturating_sub(self.sent_bytes);
        self.sent_bytes = report.txbytes;
        let new_messages = report.int_latency.cnt;
        if new_messages == 0 {
            return;
        }

        self.sending_reports += 1;
        self.sent_messages += new_messages;
        if let Some(held_us) = report.held_back_us(new_bytes, linger_us) {
            self.held_reports += 1;
            self.held_us += held_us;
        }
    }

    fn record_throttling(&mut self, throttle: &Window) {
        self.longest_pause_ms = self.longest_pause_ms.max(throttle.max);
        // Consecutive throttle times add up in a message's latency. A report without throttling
        // resets the sum, because the client has caught up.
        if throttle.sum > 0 {
            self.pause_streak_ms += throttle.sum;
        } else {
            self.pause_streak_ms = 0;
        }
        self.longest_pause_streak_ms = self.longest_pause_streak_ms.max(self.pause_streak_ms);
    }

    /// Summarizes the queueing and the throttling on this connection. Queueing is blamed on
    /// librdkafka only if most reports show it, because any client queues messages while it
    /// connects, during an outage, or under a quota.
    fn limits(&self) -> KafkaLimits {
        let is_usually_held_back = self.held_reports > 1
            && 2 * self.held_reports > self.sending_reports
            && self.longest_pause_ms == 0;
        let held_back_ms = if is_usually_held_back {
            (self.held_us / self.held_reports as f64 / 1e3).round() as u64
        } else {
            0
        };
        KafkaLimits {
            held_back_ms,
            throttled_ms: self.longest_pause_ms,
            throttled_total_ms: self.longest_pause_streak_ms,
        }
    }
}

/// A client's cumulative messages and bytes sent, as of its latest statistics report.
#[derive(Default)]
pub(super) struct SentTotals {
    pub(super) messages: u64,
    pub(super) request_bytes: u64,
}

/// Accumulates the statistics that one client reports.
#[derive(Default)]
pub(super) struct StatsWatcher {
    linger_us: f64,
    connections: Mutex<BTreeMap<String, Connection>>,
}

impl StatsWatcher {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            linger_us: settings.get("linger.ms").parse().unwrap_or(0.0) * 1e3,
            ..Self::default()
        }
    }

    /// Parses one of librdkafka's JSON statistics reports, and adds it to the totals.
    pub(super) fn record(&self, statistics: &[u8]) {
        let brokers = match parse_brokers(statistics) {
            Ok(brokers) => brokers,
            Err(error) => {
                tracing::warn!("cannot read librdkafka's statistics: {error}");
                return;
            }
        };
        let mut connections = lock(&self.connections);
        for (name, report) in brokers {
            let connection = connections.entry(name).or_default();
            connection.record(&report, self.linger_us);
        }
    }

    pub(super) fn sent(&self) -> SentTotals {
        let mut totals = SentTotals::default();
        for connection in lock(&self.connections).values() {
            totals.messages += connection.sent_messages;
            totals.request_bytes += connection.sent_bytes;
        }
        totals
    }

    pub(super) fn limits(&self) -> KafkaLimits {
        lock(&self.connections)
            .values()
            .map(Connection::limits)
            .fold(KafkaLimits::default(), KafkaLimits::merge)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The `held_back_ms` and `throttled_ms` that are found with a linger of 5 ms. Each report has
    /// the wait in the client, the round trip and the throttling, in milliseconds.
    fn limits(reports: &[(u64, u64, u64)]) -> (u64, u64) {
        with_requests_of(1_000, reports)
    }

    /// Like [`limits`], with requests of this size.
    fn with_requests_of(bytes: u64, reports: &[(u64, u64, u64)]) -> (u64, u64) {
        let stats = StatsWatcher {
            linger_us: 5e3,
            ..StatsWatcher::default()
        };
        for (number, &(wait_ms, round_trip_ms, throttle_ms)) in (1..).zip(reports) {
            let broker = json!({
                "int_latency": window(wait_ms * 1_000),
                "outbuf_latency": window(0),
                "rtt": window(round_trip_ms * 1_000),
                "throttle": window(throttle_ms),
                "txbytes": number * 9 * bytes,
            });
            let report = json!({ "brokers": { "one": broker } });
            stats.record(report.to_string().as_bytes());
        }
        let limits = stats.limits();
        (limits.held_back_ms, limits.throttled_ms)
    }

    /// A window of nine equal values.
    fn window(value: u64) -> serde_json::Value {
        json!({ "cnt": 9, "avg": value, "max": value, "sum": 9 * value, "p99": value })
    }

    #[test]
    fn a_wait_is_the_clients_limit_if_it_is_usual_and_long_beside_the_round_trip() {
        assert_eq!(limits(&[(205, 200, 0); 3]), (200, 0));
        assert_eq!(
            limits(&[(25, 200, 0); 3]),
            (0, 0),
            "little beside the round trip"
        );
        assert_eq!(limits(&[(8, 1, 0); 3]), (0, 0), "little in itself");
        assert_eq!(
            limits(&[(500, 1, 0), (9_000, 1, 0)]),
            (0, 0),
            "connecting, and a crash"
        );
        assert_eq!(
            limits(&[(900, 200, 0), (5, 1, 0), (900, 200, 0), (5, 1, 0)]),
            (0, 0),
            "two pauses"
        );

        assert_eq!(limits(&[(9_005, 200, 0); 3]), (9_000, 0), "a backlog");
        assert_eq!(
            with_requests_of(500_000, &[(9_005, 200, 0); 3]),
            (0, 0),
            "an overloaded broker"
        );

        assert_eq!(limits(&[(205, 200, 90); 3]), (0, 90));
        assert_eq!(limits(&[(5, 1, 0), (5, 1, 700), (5, 1, 0)]), (0, 700));
    }
}
