//! The verdict on a rate: does the store sustain it? docs/results.md explains the verdicts.

use std::time::Duration;

use crate::analysis::timeline::TimelineRow;
use crate::measure::theil_sen_slope;
use crate::model::events::{Consumed, ConsumerSummary, Produced, ProducerSummary};
use crate::model::lease::{LeaseLossCause, LostLease};
use crate::model::result::{Outcome, Process, Verdict};
use crate::model::units::Rate;
use crate::model::workload::PartitionBy;
use crate::system::machine::ResourceUsage;

/// The figures that a verdict is derived from.
pub(super) struct Evidence<'a> {
    pub(crate) rate: Rate,
    pub(crate) partition_by: PartitionBy,
    pub(crate) commit_interval: Duration,
    pub(crate) interval_seconds: f64,
    pub(crate) warmup_seconds: f64,
    /// The longest time that the bench stood still, and an embedded store with it.
    pub(crate) bench_pause_seconds: f64,
    pub(crate) producers: &'a [Process<Produced>],
    pub(crate) consumers: &'a [Process<Consumed>],
    /// All producers together.
    pub(crate) producer: &'a ProducerSummary,
    /// All consumers together.
    pub(crate) consumer: &'a ConsumerSummary,
    pub(crate) lost_leases: &'a [LostLease],
    pub(crate) timeline: &'a [TimelineRow],
}

const MIN_ACHIEVED: f64 = 0.99;
const MIN_ACHIEVED_IF_LATE_ONCE: f64 = 0.95;
const MAX_LATE_WAKE_UP_SECONDS: f64 = 0.2;
const MAX_BACKLOG_GROWTH: f64 = 0.01;
/// More than one, since the trend passes over the few rows of a neighbouring tooth.
const MAX_SAWTOOTH_COMMITS: f64 = 2.0;
const MAX_LAG_INTERVALS: f64 = 3.0;
/// With `--partition-by key`, the gaps between the messages of a table vary. One in 20,000 is longer than this many mean
/// gaps.
const MAX_GAPS: f64 = 10.0;
const BUSY_CORE: f64 = 0.9;
/// Pauses from this length on count against the harness. On a busy machine, a role may lose its processors for less.
const LONG_PAUSE_SECONDS: f64 = 0.5;
/// Starting a process may already use up a small CPU quota, so a few throttled periods are accepted.
const MAX_THROTTLED_SHARE: f64 = 0.05;
/// A pacer is late if the p99 of its send delay is above this. It wakes every millisecond.
const LATE_PACER_US: u64 = 20_000;

/// Returns the verdict, with the reasons against `sustained`.
pub(super) fn verdict(evidence: &Evidence<'_>) -> Verdict {
    let is_whole = evidence.consumer.is_whole();
    let lost_lease = |consumer: &Process<Consumed>| {
        evidence.lost_leases.iter().find(|lost| lost.consumer == consumer.number)
    };
    let of_lease =
        |consumer: &Process<Consumed>| Some(format!("the {} {}", consumer.name, lost_lease(consumer)?.loss));
    let mut reasons: Vec<_> = evidence.consumers.iter().filter_map(of_lease).collect();
    if is_whole {
        let checks = [evidence.shortfall(), evidence.growth(), evidence.lag(), evidence.too_short()];
        reasons.extend(checks.into_iter().flatten());
    } else {
        // This isn't just a consumer that had not caught up: messages that it had not read yet don't count as lost.
        reasons.push("committed messages did not come through whole".to_owned());
    }
    let is_behind = |consumer: &&Process<Consumed>| {
        !consumer.account.summary.ended.has_all() && lost_lease(consumer).is_none()
    };
    let behind: Vec<_> =
        evidence.consumers.iter().filter(is_behind).map(|consumer| consumer.name.as_str()).collect();
    if !behind.is_empty() {
        reasons
            .push(format!("the {} had not caught up when the drain deadline passed", behind.join(", the ")));
    }
    let outcome = match (is_whole, !behind.is_empty()) {
        (false, _) => Outcome::Lossy,
        (true, true) => Outcome::Collapsed,
        (true, false) if reasons.is_empty() => Outcome::Sustained,
        (true, false) => Outcome::Degrading,
    };
    let mut bounds = match outcome {
        Outcome::Degrading | Outcome::Collapsed => evidence.harness_bounds(),
        Outcome::Sustained | Outcome::Lossy => Vec::new(),
    };
    // Throttling and pauses of the processes add latency at sustained rates too.
    bounds.extend(evidence.throttled());
    bounds.extend(evidence.standstills());
    let harness_bound = !bounds.is_empty()
        || evidence.lost_leases.iter().any(|lost| lost.loss.cause == LeaseLossCause::NotScheduled);
    reasons.extend(bounds);
    Verdict { outcome, harness_bound, reasons }
}

impl Evidence<'_> {
    fn shortfall(&self) -> Option<String> {
        let (achieved, target) = (self.producer.achieved_rate?, self.rate.per_second());
        (achieved < MIN_ACHIEVED * target && !self.was_late_only_at_the_end(achieved / target)).then(|| {
            format!("achieved {achieved:.1} a second, {:.1} % of the target", 100.0 * achieved / target)
        })
    }

    /// The achieved `share` of the rate goes by the last message, so in a short run one late wake-up lowers it. A producer
    /// that can't keep up waits for the queue, or is late with many messages.
    fn was_late_only_at_the_end(&self, share: f64) -> bool {
        let kept_up = |producer: &ProducerSummary| {
            // The p85 of the delays of a producer that just achieves enough.
            let max_seconds = 0.85 * (1.0 - MIN_ACHIEVED) * producer.sending_seconds;
            producer.committed == producer.planned
                && producer.held_up_seconds < max_seconds
                && producer.send_delay.as_ref().is_some_and(|delay| delay.p85_us as f64 / 1e6 < max_seconds)
        };
        share >= MIN_ACHIEVED_IF_LATE_ONCE
            && (1.0 - share) * self.producer.sending_seconds < MAX_LATE_WAKE_UP_SECONDS
            && self.producers.iter().all(|producer| kept_up(&producer.account.summary))
    }

    /// The timeline rows while messages were sent, without the warm-up, a consumer's pause and its catching up, and the
    /// last, partial interval.
    fn sending(&self) -> impl Iterator<Item = &TimelineRow> {
        let last = self.timeline.iter().rposition(|row| row.sent > 0).unwrap_or(0);
        self.timeline[..last]
            .iter()
            .filter(|row| !row.is_paused)
            .filter(|row| row.time_from_start_seconds - self.interval_seconds >= self.warmup_seconds)
    }

    fn growth(&self) -> Option<String> {
        let points: Vec<_> =
            self.sending().map(|row| (row.time_from_start_seconds, row.backlog as f64)).collect();
        let (slope, rate) = (theil_sen_slope(&points)?, self.rate.per_second());
        // The backlog goes up and down with the commits, so a few intervals of a short run show no trend.
        let grows = points.len() >= 5 && slope > MAX_BACKLOG_GROWTH * rate;
        let gained = slope * (points.last()?.0 - points.first()?.0);
        (grows && !self.is_sawtooth(gained) && !self.has_caught_up(&points)).then(|| {
            format!(
                "the backlog grows by {slope:.1} messages a second, {:.1} % of the rate",
                100.0 * slope / rate
            )
        })
    }

    /// Whether the backlog `gained` these messages only because each row samples it later after a commit than the one before.
    /// That explains up to about one commit's messages. Real growth also makes them wait longer, by the same share of the time.
    fn is_sawtooth(&self, gained: f64) -> bool {
        let longest_wait = |row: &TimelineRow| {
            Some((row.time_from_start_seconds, row.latency.as_ref()?.max_us as f64 / 1e6))
        };
        let waits: Vec<_> = self.sending().filter_map(longest_wait).collect();
        let commit_seconds = self.commit_interval.as_secs_f64();
        // Messages that are still waiting have no latency yet.
        let silent_rows =
            self.sending().fold(0, |rows, row| if row.latency.is_some() { 0 } else { rows + 1 });
        f64::from(silent_rows) * self.interval_seconds <= commit_seconds
            && gained <= MAX_SAWTOOTH_COMMITS * commit_seconds * self.rate.per_second()
            && theil_sen_slope(&waits).is_some_and(|slope| slope <= MAX_BACKLOG_GROWTH)
    }

    /// Whether the store stalled, and the backlog of the stall was gone before the end of the sending. Without a stall, the
    /// sawtooth that commits make of the backlog could hide a slow growth from this check.
    fn has_caught_up(&self, points: &[(f64, f64)]) -> bool {
        const SOME: usize = 3;
        let at_first = points.iter().take(SOME).map(|point| point.1).fold(0.0, f64::max);
        let at_last = points.iter().rev().take(SOME).map(|point| point.1).fold(f64::INFINITY, f64::min);
        self.consumer.store_stalls.count + self.producer.store_stalls.count > 0 && at_last <= at_first
    }

    fn lag(&self) -> Option<String> {
        let at_end = self.timeline.iter().rfind(|row| row.sent > 0)?;
        let lag_seconds = at_end.lag_us? as f64 / 1e6;
        let p99_seconds = self.consumer.latency.as_ref().map_or(0.0, |latency| latency.p99_us as f64 / 1e6);
        // The row has the lag at the end of its interval, which is up to one interval after the last message was due.
        let max_seconds = MAX_LAG_INTERVALS * self.commit_interval.as_secs_f64()
            + p99_seconds
            + self.interval_seconds
            + self.longest_gap_seconds();
        (lag_seconds > max_seconds)
            .then(|| format!("at the end of sending the consumer was {lag_seconds:.2} s behind, more than {max_seconds:.2} s"))
    }

    /// If messages are under way for most of the run, it can't tell a slow store from one that falls behind.
    fn too_short(&self) -> Option<String> {
        let p50_seconds = self.consumer.latency.as_ref()?.p50_us as f64 / 1e6;
        let seconds = self.producer.sending_seconds;
        let max_seconds = self.commit_interval.as_secs_f64() + (seconds / 2.0).max(1.0);
        (p50_seconds > max_seconds).then(|| {
            format!("with a p50 of {p50_seconds:.1} s, a run of {seconds:.1} s doesn't show that the rate is carried; raise --duration")
        })
    }

    /// How long the table with the fewest messages may go without one by chance, in seconds. 0 unless messages are
    /// partitioned by key.
    fn longest_gap_seconds(&self) -> f64 {
        let received = self.consumers.iter().map(|consumer| consumer.account.summary.received);
        match (self.partition_by, received.filter(|received| *received > 0).min()) {
            (PartitionBy::Key, Some(fewest)) => MAX_GAPS * self.producer.sending_seconds / fewest as f64,
            _ => 0.0,
        }
    }

    /// The name, the resource usage and the working time in seconds of each process.
    fn processes(&self) -> impl Iterator<Item = (&str, &ResourceUsage, f64)> {
        let producers = self.producers.iter().map(|producer| {
            let summary = &producer.account.summary;
            (producer.name.as_str(), &summary.resources, summary.sending_seconds)
        });
        producers.chain(self.consumers.iter().map(|consumer| {
            let summary = &consumer.account.summary;
            (consumer.name.as_str(), &summary.resources, summary.receiving_seconds)
        }))
    }

    fn throttled(&self) -> impl Iterator<Item = String> {
        self.processes().filter_map(|(name, resources, _)| {
            let (quota, share) = resources.cpu_quota.zip(resources.throttled_share)?;
            (share > MAX_THROTTLED_SHARE).then(|| {
                let percent = 100.0 * share;
                format!("the {name} was throttled in {percent:.0} % of the periods of its quota of {quota:.2} processors")
            })
        })
    }

    fn standstills(&self) -> impl Iterator<Item = String> {
        let bench = (self.bench_pause_seconds >= LONG_PAUSE_SECONDS).then(|| {
            let seconds = self.bench_pause_seconds;
            format!("the bench itself stood still for {seconds:.1} s, and an embedded store with it")
        });
        let roles = self.processes().filter_map(|(name, resources, _)| {
            let seconds = resources.longest_pause_seconds;
            (seconds >= LONG_PAUSE_SECONDS).then(|| format!("the {name} stood still for {seconds:.1} s"))
        });
        bench.into_iter().chain(roles)
    }

    fn harness_bounds(&self) -> Vec<String> {
        let mut bounds = Vec::new();
        for (name, resources, seconds) in self.processes() {
            let share = resources.cpu_seconds / seconds.max(1e-9);
            if share > BUSY_CORE && seconds > 1.0 {
                bounds.push(format!("the {name} used {:.0} % of a core", 100.0 * share));
            }
        }
        for Process { name, account: Produced { summary, .. }, .. } in self.producers {
            let late_us = summary.send_delay.as_ref().map_or(0, |delay| delay.p99_us);
            if late_us > LATE_PACER_US && summary.held_up_seconds < 0.01 * summary.sending_seconds {
                let late_ms = late_us as f64 / 1e3;
                bounds.push(format!(
                    "the pacer of the {name} was {late_ms:.1} ms late (p99) on its own account"
                ));
            }
        }
        bounds
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::role::Kind;
    use serde_json::{Value, json};

    fn latency(p99_us: u64) -> Value {
        json!({ "count": 1000, "min_us": 1, "mean_us": 50.0, "p50_us": 50, "p75_us": 75, "p85_us": 85, "p95_us": 95,
                "p99_us": p99_us, "max_us": p99_us, "unsupported_percentiles": [] })
    }

    /// A run of 20 s at 1,000 a second, all well; tests change one thing.
    struct Run {
        producer: Value,
        consumer: Value,
        other_consumers: Vec<Value>,
        timeline: Vec<TimelineRow>,
        bench_pause_seconds: f64,
        partition_by: PartitionBy,
    }

    impl Run {
        fn well() -> Self {
            let by = json!({ "producer": 0, "epoch": "67e55044-10b1-426f-9247-bb680e5fe0c8" });
            let stream = json!({ "stream": by, "received": 20_000, "ended_with": 20_000, "lost": 0, "first_lost": [],
                                 "duplicated": 0, "out_of_order": 0, "beyond_end": 0 });
            let resources = json!({ "cpu_seconds": 2.0, "peak_rss_bytes": 30_000_000, "longest_pause_seconds": 0.01, "cpu_quota": null, "throttled_share": null });
            let row = |second: u32| TimelineRow {
                time_from_start_seconds: f64::from(second),
                sent: if second <= 20 { 1_000 } else { 0 },
                received: 1_000,
                backlog: 500 + u64::from(second % 3),
                lag_us: Some(150_000),
                ..TimelineRow::default()
            };
            Self {
                producer: json!({
                    "producer": 0, "epoch": "67e55044-10b1-426f-9247-bb680e5fe0c8", "planned": 20_000,
                    "committed": 20_000, "sending_seconds": 20.0, "achieved_rate": 999.9, "send_delay": latency(900),
                    "held_up_seconds": 0.0, "files": 200, "data_bytes": 340_000, "file_bytes": 400_000, "commits": 201, "commit_retries": 0,
                    "conflicts": 0, "wasted_data_puts": 0, "wasted_commit_puts": 0, "commit_time": null, "cold_open_seconds": 0.02,
                    "checkpoints": { "made": 0, "failed": 0, "skipped": 0, "abandoned": 0 }, "checkpoint_requests": [], "resources": resources, "interrupted": false, "store_server": null, "wall_clock_step_us": 0, "store_clock": null,
                    "store_stalls": { "count": 0, "longest_seconds": 0.0, "total_seconds": 0.0 }, "requests": [],
                    "running_requests": [],
                }),
                consumer: json!({
                    "ended": "end_of_stream", "received": 20_000, "warmup": 2_000, "beyond_window": 0, "latency": latency(110_000),
                    "percentiles": [], "latency_since_handed_over": null, "stages": [], "negative_latencies": 0, "unreadable": 0, "unstamped": 0, "open_streams": [], "lost_untracked": 0, "lost_files": 0,
                    "retractions": 0, "integrity": { "streams": [stream] }, "cold_open_seconds": null, "first_version": 0, "last_version": 200,
                    "receiving_seconds": 20.0, "wall_clock_step_us": 0, "store_clock": null,
                    "store_stalls": { "count": 0, "longest_seconds": 0.0, "total_seconds": 0.0 }, "recovery_seconds": null, "pause": null, "resources": resources, "requests": [],
                    "running_requests": [],
                }),
                other_consumers: Vec::new(),
                timeline: (1..=21).map(row).collect(),
                bench_pause_seconds: 0.0,
                partition_by: PartitionBy::RoundRobin,
            }
        }

        /// Has the consumer asked to end before it had caught up.
        fn collapse(&mut self) {
            self.consumer["ended"] = json!("interrupted");
        }

        fn verdict(&self) -> Verdict {
            let account: Produced = serde_json::from_value(self.producer.clone()).unwrap();
            let producers = [Process { name: "producer".to_owned(), number: 1, table: 1, account }];
            let all = || std::iter::once(&self.consumer).chain(&self.other_consumers);
            let consumers = (1..).zip(all()).map(|(number, account)| Process {
                name: Kind::Consumer.name(number, all().count()),
                number,
                table: 1,
                account: serde_json::from_value::<Consumed>(account.clone()).unwrap(),
            });
            let consumers: Vec<_> = consumers.collect();
            verdict(&Evidence {
                rate: "1000".parse().unwrap(),
                partition_by: self.partition_by,
                commit_interval: Duration::from_millis(100),
                interval_seconds: 1.0,
                warmup_seconds: 2.0,
                bench_pause_seconds: self.bench_pause_seconds,
                producer: &producers[0].account.summary,
                consumer: &consumers[0].account.summary,
                producers: &producers,
                consumers: &consumers,
                lost_leases: &[],
                timeline: &self.timeline,
            })
        }
    }

    #[test]
    fn a_rate_that_is_carried_is_sustained() {
        let verdict = Run::well().verdict();
        assert_eq!((verdict.outcome, verdict.reasons.as_slice()), (Outcome::Sustained, [].as_slice()));
        assert_eq!(verdict.to_string(), "sustained");
    }

    #[test]
    fn a_rate_that_is_not_reached_degrades() {
        let mut run = Run::well();
        run.producer["achieved_rate"] = json!(989.0);
        let verdict = run.verdict();
        assert_eq!(verdict.to_string(), "degrading");
        assert!(verdict.reasons[0].contains("98.9 % of the target"), "{verdict:?}");
    }

    #[test]
    fn one_late_wake_up_at_the_end_of_a_short_run_is_no_shortfall() {
        for (field, value, outcome) in [
            ("/achieved_rate", json!(970.0), Outcome::Sustained),
            ("/achieved_rate", json!(940.0), Outcome::Degrading),
            ("/send_delay/p85_us", json!(15_000), Outcome::Degrading),
            ("/held_up_seconds", json!(0.03), Outcome::Degrading),
            ("/committed", json!(19_400), Outcome::Degrading),
        ] {
            let mut run = Run::well();
            (run.producer["sending_seconds"], run.producer["achieved_rate"]) = (json!(1.03), json!(970.0));
            *run.producer.pointer_mut(field).unwrap() = value;
            assert_eq!(run.verdict().outcome, outcome, "{field}");
        }
    }

    #[test]
    fn a_growing_backlog_degrades_and_one_that_goes_up_and_down_does_not() {
        let mut run = Run::well();
        for (second, row) in run.timeline.iter_mut().enumerate() {
            row.backlog = 500 + 11 * second as u64;
        }
        assert!(run.verdict().reasons[0].contains("the backlog grows by 11.0"), "{:?}", run.verdict());
        for (second, row) in run.timeline.iter_mut().enumerate() {
            row.backlog = if second % 2 == 0 { 100 } else { 900 };
        }
        assert_eq!(run.verdict().outcome, Outcome::Sustained);
    }

    #[test]
    fn a_backlog_that_stays_within_a_commit_degrades_only_if_the_latency_rises_too() {
        for (messages, wait_us, outcome) in
            [(12, 0, Outcome::Sustained), (12, 12_000, Outcome::Degrading), (50, 0, Outcome::Degrading)]
        {
            let mut run = Run::well();
            run.timeline.truncate(10);
            for (second, row) in (0..).zip(&mut run.timeline) {
                row.backlog = messages * second;
                row.latency = serde_json::from_value(latency(100_000 + wait_us * second)).unwrap();
            }
            assert_eq!(run.verdict().outcome, outcome, "{messages} messages, {wait_us} us more a second");
            run.timeline[8].latency = None;
            assert_eq!(run.verdict().outcome, Outcome::Degrading);
        }
    }

    #[test]
    fn a_backlog_of_a_stall_that_is_caught_up_with_is_no_growth() {
        let mut run = Run::well();
        run.consumer["store_stalls"] = json!({ "count": 1, "longest_seconds": 10.0, "total_seconds": 10.0 });
        for (second, row) in run.timeline.iter_mut().enumerate() {
            let stalled = (5..17).contains(&second).then(|| 1_000 * (second as u64 - 4));
            row.backlog = 500 + stalled.unwrap_or(0);
        }
        assert_eq!(run.verdict().outcome, Outcome::Sustained, "{:?}", run.verdict());
        // Without a stall of the store, it is the trend that counts.
        run.consumer["store_stalls"]["count"] = json!(0);
        assert!(run.verdict().reasons[0].contains("the backlog grows"), "{:?}", run.verdict());
        // So it does where the backlog stays.
        run.consumer["store_stalls"]["count"] = json!(1);
        run.timeline[16..].iter_mut().for_each(|row| row.backlog = 12_500);
        assert!(run.verdict().reasons[0].contains("the backlog grows"), "{:?}", run.verdict());
    }

    #[test]
    fn a_backlog_of_a_pause_is_no_growth_and_one_that_stays_is_a_lag() {
        let mut run = Run::well();
        for (second, row) in run.timeline.iter_mut().enumerate().take(19).skip(8) {
            (row.backlog, row.is_paused) = (1_000 * (second as u64 - 7), true);
        }
        assert_eq!(run.verdict().outcome, Outcome::Sustained, "{:?}", run.verdict());
        for row in &mut run.timeline[8..] {
            (row.is_paused, row.lag_us) = (true, Some(12_000_000));
        }
        let verdict = run.verdict();
        assert_eq!(verdict.outcome, Outcome::Degrading);
        assert!(verdict.reasons[0].contains("12.00 s behind"), "{verdict:?}");
    }

    #[test]
    fn a_consumer_far_behind_at_the_end_degrades() {
        let mut run = Run::well();
        run.timeline[19].lag_us = Some(1_500_000);
        let verdict = run.verdict();
        assert_eq!(verdict.outcome, Outcome::Degrading);
        assert!(verdict.reasons[0].contains("1.50 s behind"), "{verdict:?}");
    }

    #[test]
    fn a_run_that_is_over_before_most_messages_arrive_is_not_sustained() {
        let mut run = Run::well();
        run.consumer["latency"]["p50_us"] = json!(7_300_000);
        assert_eq!(run.verdict().outcome, Outcome::Sustained);
        run.producer["sending_seconds"] = json!(5.0);
        assert_eq!(run.verdict().outcome, Outcome::Degrading);
    }

    #[test]
    fn a_table_whose_keys_are_rare_is_not_behind_where_nothing_was_due() {
        let mut run = Run::well();
        let mut rare = run.consumer.clone();
        rare["received"] = json!(40);
        run.other_consumers.push(rare);
        run.timeline[19].lag_us = Some(4_000_000);
        assert_eq!(run.verdict().outcome, Outcome::Degrading);
        run.partition_by = PartitionBy::Key;
        assert_eq!(run.verdict().outcome, Outcome::Sustained);
        run.timeline[19].lag_us = Some(8_000_000);
        assert_eq!(run.verdict().outcome, Outcome::Degrading);
    }

    #[test]
    fn an_undrained_rate_collapsed_and_is_lossy_where_what_did_come_was_not_whole() {
        let mut run = Run::well();
        run.collapse();
        run.consumer["integrity"]["streams"][0]["received"] = json!(15_000);
        run.consumer["integrity"]["streams"][0]["ended_with"] = json!(null);
        assert_eq!(run.verdict().outcome, Outcome::Collapsed);
        for field in ["lost", "duplicated", "out_of_order"] {
            let before = run.consumer["integrity"]["streams"][0][field].take();
            run.consumer["integrity"]["streams"][0][field] = json!(5);
            let verdict = run.verdict();
            assert_eq!(verdict.outcome, Outcome::Lossy, "{field}");
            assert!(verdict.reasons[1].contains("not caught up"), "{verdict:?}");
            run.consumer["integrity"]["streams"][0][field] = before;
        }
    }

    #[test]
    fn lost_doubled_or_unreadable_messages_are_lossy() {
        for (pointer, value) in [
            ("/integrity/streams/0/lost", 1),
            ("/integrity/streams/0/duplicated", 1),
            ("/integrity/streams/0/out_of_order", 1),
            ("/integrity/streams/0/beyond_end", 1),
            ("/unreadable", 1),
            ("/lost_files", 1),
        ] {
            let mut run = Run::well();
            *run.consumer.pointer_mut(pointer).unwrap() = json!(value);
            assert_eq!(run.verdict().outcome, Outcome::Lossy, "{pointer}");
        }
    }

    #[test]
    fn of_several_processes_those_are_named_that_are_to_blame() {
        let mut run = Run::well();
        run.other_consumers = vec![run.consumer.clone(), run.consumer.clone()];
        assert_eq!(run.verdict().to_string(), "sustained");
        run.other_consumers[1]["resources"]["cpu_seconds"] = json!(19.0);
        assert_eq!(run.verdict().to_string(), "sustained");
        run.other_consumers[0]["ended"] = json!("interrupted");
        let verdict = run.verdict();
        assert_eq!(verdict.to_string(), "collapsed (harness-bound)");
        assert_eq!(
            verdict.reasons,
            [
                "the consumer 2 of 3 had not caught up when the drain deadline passed",
                "the consumer 3 of 3 used 95 % of a core"
            ]
        );
    }

    #[test]
    fn a_quota_that_runs_out_is_said_at_a_rate_that_is_carried_too() {
        let mut run = Run::well();
        run.consumer["resources"]["cpu_quota"] = json!(0.1);
        run.consumer["resources"]["throttled_share"] = json!(0.04);
        assert_eq!(run.verdict().to_string(), "sustained");
        run.consumer["resources"]["throttled_share"] = json!(0.97);
        let verdict = run.verdict();
        assert_eq!(verdict.to_string(), "sustained (harness-bound)");
        let said = "the consumer was throttled in 97 % of the periods of its quota of 0.10 processors";
        assert_eq!(verdict.reasons, [said]);
    }

    #[test]
    fn a_busy_harness_marks_failing_verdicts_and_one_that_stood_still_all() {
        let mut busy = Run::well();
        busy.consumer["resources"]["cpu_seconds"] = json!(19.0);
        assert!(!busy.verdict().harness_bound);
        busy.producer["achieved_rate"] = json!(900.0);
        assert_eq!(busy.verdict().to_string(), "degrading (harness-bound)");

        let mut stood_still = Run::well();
        stood_still.bench_pause_seconds = 12.0;
        assert_eq!(stood_still.verdict().to_string(), "sustained (harness-bound)");
        stood_still.collapse();
        let verdict = stood_still.verdict();
        assert!(
            verdict.harness_bound
                && verdict.reasons.iter().any(|why| why.contains("the bench itself stood still for 12.0 s"))
        );

        let mut stopped = Run::well();
        stopped.consumer["resources"]["longest_pause_seconds"] = json!(5.0);
        assert_eq!(stopped.verdict().to_string(), "sustained (harness-bound)");
        stopped.collapse();
        let verdict = stopped.verdict();
        assert_eq!(verdict.to_string(), "collapsed (harness-bound)");
        assert!(
            verdict.reasons.iter().any(|reason| reason == "the consumer stood still for 5.0 s"),
            "{verdict:?}"
        );

        let mut late = Run::well();
        late.producer["achieved_rate"] = json!(900.0);
        late.producer["send_delay"] = latency(300_000);
        assert!(late.verdict().harness_bound);
        // Held up by the store, a pacer is late through no fault of the harness.
        late.producer["held_up_seconds"] = json!(5.0);
        assert!(!late.verdict().harness_bound);
    }
}
