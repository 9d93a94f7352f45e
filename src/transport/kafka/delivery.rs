//! Collects the delivery reports of a producer's clients. The reports arrive on the clients'
//! threads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::producer::{DeliveryResult, ProducerContext};
use rdkafka::{ClientContext, Message};

use super::client::{code_of, lock};
use super::limits::StatsWatcher;
use crate::base::measure::Latencies;
use crate::results::events::StoreStalls;
use s3mq_clock::monotonic_ns;

/// The cumulative results of the delivery reports from all of a producer's clients.
#[derive(Default)]
pub(super) struct DeliveryReports {
    pub(super) acknowledged_records: AtomicU64,
    pub(super) acknowledged_bytes: AtomicU64,
    pub(super) first_error: OnceLock<Code>,
    pub(super) times: Mutex<AckTimes>,
}

/// The callbacks that receive one client's delivery reports and statistics.
pub(super) struct ProducerCallbacks {
    pub(super) reports: Arc<DeliveryReports>,
    pub(super) stats: StatsWatcher,
}

impl ClientContext for ProducerCallbacks {
    fn stats_raw(&self, statistics: &[u8]) {
        self.stats.record(statistics);
    }
}

impl ProducerContext for ProducerCallbacks {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, timed_from_ns: usize) {
        let reports = &*self.reports;
        match result {
            Ok(record) => {
                if timed_from_ns > 0 {
                    lock(&reports.times).record(timed_from_ns as u64);
                }
                let bytes = record.payload().map_or(0, <[u8]>::len) as u64;
                reports
                    .acknowledged_bytes
                    .fetch_add(bytes, Ordering::Relaxed);
                reports.acknowledged_records.fetch_add(1, Ordering::Release);
            }
            // Keep only the error code. Reading the text with `rd_kafka_message_produce_errstr`
            // would be a use after free in librdkafka 2.16.
            Err((error, _)) => {
                reports.first_error.get_or_init(|| code_of(error));
            }
        }
    }
}

/// The latencies of the brokers' acknowledgements, and the stalls between them.
#[derive(Default)]
pub(super) struct AckTimes {
    pub(super) latencies: Latencies,
    last_ack_ns: u64,
    pub(super) stalls: StoreStalls,
}

impl AckTimes {
    fn record(&mut self, sent_ns: u64) {
        // Read the clock while the caller holds the lock. Otherwise another client's thread could
        // set `last_ack_ns` to a later time than `now_ns`.
        let now_ns = monotonic_ns();
        let latency_us = (now_ns - sent_ns) / 1_000;
        self.latencies.record(latency_us as i64, 1);

        let silence = Duration::from_nanos(now_ns - sent_ns.max(self.last_ack_ns));
        self.last_ack_ns = now_ns;
        if silence >= StoreStalls::threshold(Duration::ZERO) {
            self.stalls.count += 1;
            self.stalls.total_seconds += silence.as_secs_f64();
            self.stalls.longest_seconds = self.stalls.longest_seconds.max(silence.as_secs_f64());
        }
    }
}
