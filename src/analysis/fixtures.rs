//! A result for tests to start from.

use std::time::Duration;

use crate::measure::Integrity;
use crate::model::cost::{Cost, Prices, Usage};
use crate::model::events::{
    CheckpointCounts, ConsumerSummary, Ended, ProducerSummary, Requests, StoreStalls,
};
use crate::model::result::{Outcome, RssGrowth, StepReport, TransportKind, Verdict};
use crate::system::machine::ResourceUsage;

pub(crate) fn nothing_measured() -> StepReport {
    let resources = ResourceUsage {
        cpu_seconds: 0.0,
        peak_rss_bytes: 0,
        longest_pause_seconds: 0.0,
        cpu_quota: None,
        throttled_share: None,
    };
    let (requests, prices) = (Requests::default(), Prices::named("s3-standard").unwrap().unwrap());
    let producer = ProducerSummary {
        planned: 1,
        committed: 0,
        sending_seconds: 0.0,
        achieved_rate: None,
        send_delay: None,
        held_up_seconds: 0.0,
        files: 0,
        data_bytes: 0,
        file_bytes: 0,
        commits: 0,
        commit_retries: 0,
        conflicts: 0,
        wasted_data_puts: 0,
        wasted_commit_puts: 0,
        commit_time: None,
        cold_open_seconds: 0.0,
        checkpoints: CheckpointCounts::default(),
        checkpoint_requests: requests.clone(),
        resources,
        interrupted: false,
        store_server: None,
        wall_clock_step_us: 0,
        store_clock: None,
        store_stalls: StoreStalls::default(),
        requests: requests.clone(),
        running_requests: requests.clone(),
        steady_load: None,
    };
    let consumer = ConsumerSummary {
        ended: Ended::DrainTimeout,
        received: 0,
        warmup: 0,
        beyond_window: 0,
        latency: None,
        percentiles: Vec::new(),
        latency_since_handed_over: None,
        stages: Vec::new(),
        negative_latencies: 0,
        unreadable: 0,
        unstamped: 0,
        open_streams: Vec::new(),
        lost_untracked: 0,
        lost_files: 0,
        retractions: 0,
        integrity: Integrity { streams: Vec::new() },
        cold_open_seconds: None,
        discovery: None,
        first_version: 0,
        last_version: None,
        receiving_seconds: 0.0,
        store_clock: None,
        store_stalls: StoreStalls::default(),
        recovery_seconds: None,
        pause: None,
        subscription: None,
        wall_clock_step_us: 0,
        resources,
        requests: requests.clone(),
        running_requests: requests.clone(),
        steady_load: None,
    };
    StepReport {
        rate: "1".parse().unwrap(),
        transport: TransportKind::Delta,
        fleet: None,
        verdict: Verdict { outcome: Outcome::Collapsed, harness_bound: false, reasons: Vec::new() },
        cost: Cost::of(&prices, &Usage::of(&producer, &requests), Duration::ZERO),
        round_trips_us: None,
        unsent: 1,
        timeline_start_us: None,
        marks: Vec::new(),
        retention: Vec::new(),
        faults: Vec::new(),
        bench_pause_seconds: 0.0,
        rss_growth: RssGrowth { producer: None, consumer: None },
        pause_effect: None,
        lost_leases: Vec::new(),
        producer,
        consumer,
        producers: Vec::new(),
        consumers: Vec::new(),
    }
}
