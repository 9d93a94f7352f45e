//! Finds in librdkafka's statistics what slows a client down, other than the speed of Kafka.
//!
//! An idempotent librdkafka sends nothing to a partition that has five unacknowledged messages,
//! where Kafka allows five requests. So a busy partition of a distant broker waits for a round trip
//! in the client.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rdkafka::ClientConfig;
use serde::Deserialize;

use super::client::lock;
use super::settings::Settings;
use crate::model::kafka::{BATCH_SIZES, KafkaLimits};

/// A wait counts if it exceeds both `SHARE` of the linger plus the round trip, and `LEAST_US`.
const SHARE: f64 = 0.25;
const LEAST_US: f64 = 5_000.0;
/// Half of the shortest time between two reports.
const BUSY_US: f64 = 250_000.0;
/// The five batches that the Java client has under way at most. If a request is larger, that client
/// would wait too.
const FULL_BYTES: u64 = 5 * BATCH_SIZES[1] as u64;

/// The configuration of a client that reports statistics, out of `clients` such clients. Each
/// report lists all `partitions`, so large ones come less often.
pub(super) fn watched(settings: &Settings, clients: usize, partitions: usize) -> ClientConfig {
    let interval_ms = (clients * partitions / 2).clamp(500, 2_000);
    let mut config = settings.config();
    config.set("statistics.interval.ms", interval_ms.to_string());
    config
}

/// Reads a report only as far as its brokers. The partitions that follow are most of it.
fn brokers(statistics: &[u8]) -> serde_json::Result<BTreeMap<String, Broker>> {
    let (_, rest) = str::from_utf8(statistics)
        .ok()
        .and_then(|text| text.split_once("\"brokers\":"))
        .unwrap_or_default();
    BTreeMap::deserialize(&mut serde_json::Deserializer::from_str(rest))
}

#[derive(Deserialize)]
struct Broker {
    /// The time from the hand-over of a message until it is in a request, in microseconds.
    int_latency: Window,
    /// The time that a request waits until it is sent.
    outbuf_latency: Window,
    rtt: Window,
    /// How long the broker throttled the client, in milliseconds.
    throttle: Window,
    /// The bytes sent since the client started.
    txbytes: u64,
}

/// The values since the last report.
#[derive(Deserialize)]
struct Window {
    cnt: u64,
    avg: f64,
    max: u64,
    sum: u64,
    p99: f64,
}

impl Window {
    /// The p99, or the mean if that is higher: the histogram leaves out values beyond its range,
    /// which grows only with the next report.
    fn high(&self) -> f64 {
        self.p99.max(self.avg)
    }
}

/// Takes the statistics of one client.
#[derive(Default)]
pub(super) struct StatsWatcher {
    linger_us: f64,
    connections: Mutex<BTreeMap<String, Connection>>,
}

#[derive(Default)]
struct Connection {
    /// Reports in which messages were sent.
    reports: u64,
    messages: u64,
    /// The number of reports in which the client held messages back, and the sum of these times.
    held: u64,
    held_us: f64,
    sent_bytes: u64,
    throttled_ms: u64,
    throttled_total_ms: u64,
    in_a_row_ms: u64,
}

impl Connection {
    /// What has slowed this connection down. A wait counts only if most reports show it:
    /// connecting, an outage and a quota hold messages back in any client.
    fn limits(&self) -> KafkaLimits {
        let is_usual = self.held > 1 && 2 * self.held > self.reports && self.throttled_ms == 0;
        let held_back_ms = if is_usual {
            (self.held_us / self.held as f64 / 1e3).round() as u64
        } else {
            0
        };
        KafkaLimits {
            held_back_ms,
            throttled_ms: self.throttled_ms,
            throttled_total_ms: self.throttled_total_ms,
        }
    }
}

impl StatsWatcher {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            linger_us: settings.get("linger.ms").parse().unwrap_or(0.0) * 1e3,
            ..Self::default()
        }
    }

    pub(super) fn take(&self, statistics: &[u8]) {
        let brokers = match brokers(statistics) {
            Ok(brokers) => brokers,
            Err(error) => return tracing::warn!("cannot read librdkafka's statistics: {error}"),
        };
        let mut connections = lock(&self.connections);
        for (
            name,
            Broker {
                int_latency,
                outbuf_latency,
                rtt,
                throttle,
                txbytes,
            },
        ) in brokers
        {
            let connection = connections.entry(name).or_default();
            connection.throttled_ms = connection.throttled_ms.max(throttle.max);
            // Pauses add up in a latency only until the client has caught up.
            connection.in_a_row_ms = if throttle.sum > 0 {
                connection.in_a_row_ms + throttle.sum
            } else {
                0
            };
            connection.throttled_total_ms =
                connection.throttled_total_ms.max(connection.in_a_row_ms);
            let bytes =
                txbytes.saturating_sub(std::mem::replace(&mut connection.sent_bytes, txbytes));
            if int_latency.cnt == 0 {
                continue;
            }
            connection.reports += 1;
            connection.messages += int_latency.cnt;
            let held_us = int_latency.high() + outbuf_latency.high() - self.linger_us;
            // librdkafka's limit of five messages makes messages wait for answers. With no request
            // under way, they wait for a connection or a leader.
            let was_busy = rtt.cnt as f64 * rtt.avg >= held_us.min(BUSY_US);
            if was_busy
                && bytes < rtt.cnt * FULL_BYTES
                && held_us > LEAST_US.max(SHARE * (self.linger_us + rtt.avg))
            {
                connection.held += 1;
                connection.held_us += held_us;
            }
        }
    }

    /// The messages that were sent by the last report, and the bytes of all requests.
    pub(super) fn sent(&self) -> (u64, u64) {
        let connections = lock(&self.connections);
        connections.values().fold((0, 0), |(messages, bytes), one| {
            (messages + one.messages, bytes + one.sent_bytes)
        })
    }

    pub(super) fn limits(&self) -> KafkaLimits {
        lock(&self.connections)
            .values()
            .map(Connection::limits)
            .fold(KafkaLimits::default(), KafkaLimits::and)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The limits found with a linger of 5 ms. Each report has the wait in the client, the round
    /// trip and the throttling, in milliseconds.
    fn limits(reports: &[(u64, u64, u64)]) -> (u64, u64) {
        with_requests_of(1_000, reports)
    }

    fn with_requests_of(bytes: u64, reports: &[(u64, u64, u64)]) -> (u64, u64) {
        let watch = StatsWatcher {
            linger_us: 5e3,
            ..StatsWatcher::default()
        };
        let window = |value: u64| json!({ "cnt": 9, "avg": value, "max": value, "sum": 9 * value, "p99": value });
        for (number, &(wait, trip, throttle)) in (1..).zip(reports) {
            let broker = json!({ "int_latency": window(wait * 1_000), "outbuf_latency": window(0),
                                 "rtt": window(trip * 1_000), "throttle": window(throttle), "txbytes": number * 9 * bytes });
            watch.take(
                json!({ "brokers": { "one": broker } })
                    .to_string()
                    .as_bytes(),
            );
        }
        (watch.limits().held_back_ms, watch.limits().throttled_ms)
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
