//! The verdict on a rate: does the store sustain it? docs/results.md explains the verdicts.

use std::time::Duration;

use super::whole;
use crate::analysis::machine_limits;
use crate::analysis::timeline::TimelineRow;
use crate::measure::Trend;
use crate::model::events::{Consumed, ConsumerSummary, Produced, ProducerSummary};
use crate::model::groups::{SubscriptionReport, loss_reason};
use crate::model::lease::{LeaseLossCause, LostLease};
use crate::model::result::{Outcome, Process, Verdict};
use crate::model::units::{Rate, grouped};

/// The figures that a verdict is derived from.
pub(super) struct Evidence<'a> {
    pub(crate) rate: Rate,
    pub(crate) trend: Trend,
    pub(crate) commit_interval: Duration,
    pub(crate) interval_seconds: f64,
    /// The longest time that the bench stood still, and an embedded store with it.
    pub(crate) bench_pause_seconds: f64,
    pub(crate) producers: &'a [Process<Produced>],
    pub(crate) consumers: &'a [Process<Consumed>],
    /// All producers together.
    pub(crate) producer: &'a ProducerSummary,
    /// All consumers together.
    pub(crate) consumer: &'a ConsumerSummary,
    pub(crate) subscriptions: &'a [SubscriptionReport],
    pub(crate) lost_leases: &'a [LostLease],
    pub(crate) timeline: &'a [TimelineRow],
}

/// One late wake-up may delay a producer by this much.
const MAX_LATE_WAKE_UP_SECONDS: f64 = 0.2;
const MAX_LAG_INTERVALS: f64 = 3.0;

/// Returns the verdict, with the reasons against `sustained`, and whether it is tentative.
pub(super) fn verdict(evidence: &Evidence<'_>) -> (Verdict, bool) {
    let is_whole = evidence.consumer.is_whole();
    let lost_lease = |consumer: &Process<Consumed>| {
        evidence
            .lost_leases
            .iter()
            .find(|lost| lost.consumer == consumer.number)
    };
    let of_lease = |consumer: &Process<Consumed>| {
        Some(format!(
            "the {} {}",
            consumer.name,
            lost_lease(consumer)?.loss
        ))
    };
    let mut reasons: Vec<_> = evidence.consumers.iter().filter_map(of_lease).collect();
    reasons.extend(evidence.never_caught_up());
    let ProducerSummary {
        planned, committed, ..
    } = evidence.producer;
    let is_open = evidence.trend == Trend::Unknown && reasons.is_empty() && committed >= planned;
    if is_whole {
        reasons.extend(evidence.falling_behind());
    } else {
        // This isn't just a consumer that had not caught up: messages that it had not read yet
        // don't count as lost.
        reasons.push(loss_reason(evidence.subscriptions));
    }
    let is_behind = |consumer: &&Process<Consumed>| {
        // An interruption doesn't wait for the drain deadline.
        whole::is_behind(consumer, evidence.group_of(consumer), evidence.lost_leases)
            && !evidence.producer.interrupted
    };
    let behind: Vec<_> = evidence
        .consumers
        .iter()
        .filter(is_behind)
        .map(|consumer| consumer.name.as_str())
        .collect();
    if !behind.is_empty() {
        reasons.push(format!(
            "the {} had not caught up within --drain-timeout-seconds",
            behind.join(", the ")
        ));
    }
    let outcome = match (is_whole, !behind.is_empty()) {
        (false, _) => Outcome::Lossy,
        (true, true) => Outcome::Collapsed,
        (true, false) if reasons.is_empty() => Outcome::Sustained,
        (true, false) => Outcome::Degrading,
    };
    let bounds = machine_limits(
        evidence.producers,
        evidence.consumers,
        evidence.bench_pause_seconds,
        outcome,
    );
    let harness_bound = !bounds.is_empty()
        || evidence
            .lost_leases
            .iter()
            .any(|lost| lost.loss.cause == LeaseLossCause::NotScheduled);
    reasons.extend(bounds);
    let is_tentative = is_open && matches!(outcome, Outcome::Sustained | Outcome::Degrading);
    (
        Verdict {
            outcome,
            harness_bound,
            reasons,
        },
        is_tentative,
    )
}

impl Evidence<'_> {
    fn group_of(&self, consumer: &Process<Consumed>) -> impl Iterator<Item = &Process<Consumed>> {
        let own = self
            .subscriptions
            .iter()
            .find(|one| one.consumers.contains(&consumer.number));
        self.consumers
            .iter()
            .filter(move |other| own.is_none_or(|own| own.consumers.contains(&other.number)))
    }

    /// The trend decides. Where it can't, a rate is sustained unless it is plainly behind.
    fn falling_behind(&self) -> Vec<String> {
        let reasons = match self.trend {
            Trend::Growing { slope, margin } => {
                let [ms, percent] = [1e3 * slope, 100.0 / (1.0 + slope)];
                let margin = margin
                    .map(|margin| format!(" ± {:.0}", 1e3 * margin))
                    .unwrap_or_default();
                let growth = format!(
                    "the backlog grows: the latency rises by {ms:.0}{margin} ms a second, so messages arrive at {percent:.0} % of the rate"
                );
                vec![self.shortfall(), Some(growth)]
            }
            Trend::Level if self.producer.committed >= self.producer.planned => Vec::new(),
            _ => vec![self.shortfall(), self.lag(), self.too_short()],
        };
        reasons.into_iter().flatten().collect()
    }

    /// The reason to give if the paused consumer never caught up. What it receives while it is
    /// behind counts neither in the latencies nor in the trend.
    fn never_caught_up(&self) -> Option<String> {
        let pause = self
            .consumer
            .pause
            .as_ref()
            .filter(|pause| pause.caught_up_seconds.is_none())?;
        (!self.producer.interrupted).then(|| {
            format!(
                "the paused consumer never caught up, so the latencies leave out its last {} messages",
                grouped(pause.messages)
            )
        })
    }

    fn last_sending(&self) -> Option<&TimelineRow> {
        self.timeline.iter().rfind(|row| row.sent > 0)
    }

    /// Whether the producers ended behind the schedule that was drawn, by a hundredth of the run.
    fn shortfall(&self) -> Option<String> {
        let late_seconds = self.last_sending()?.send_delay.as_ref()?.max_us as f64 / 1e6;
        let is_late =
            late_seconds > MAX_LATE_WAKE_UP_SECONDS.max(self.producer.sending_seconds / 100.0);
        let (achieved, target) = (self.producer.achieved_rate?, self.rate.per_second());
        (self.producer.committed < self.producer.planned || (is_late && achieved < 0.99 * target))
            .then(|| {
                format!(
                    "achieved {achieved:.1} a second, {:.1} % of the target",
                    100.0 * achieved / target
                )
            })
    }

    fn lag(&self) -> Option<String> {
        let at_end = self.last_sending()?;
        // A table with rare keys has a lag where nothing was due, but no backlog.
        let lag_seconds =
            (at_end.lag_us? as f64 / 1e6).min(at_end.backlog as f64 / self.rate.per_second());
        let p99_seconds = self
            .consumer
            .latency
            .as_ref()
            .map_or(0.0, |latency| latency.p99_us as f64 / 1e6);
        // A stall that lasts to the end is in the p99 itself.
        let usual_seconds = p99_seconds.min((self.producer.sending_seconds / 4.0).max(1.0));
        // The row has the lag at the end of its interval, which is up to one interval after the
        // last message was due.
        let max_seconds = MAX_LAG_INTERVALS * self.commit_interval.as_secs_f64()
            + usual_seconds
            + self.interval_seconds;
        (lag_seconds > max_seconds)
            .then(|| format!("at the end of sending the consumer was {lag_seconds:.2} s behind, more than {max_seconds:.2} s"))
    }

    /// If messages are under way for most of the run, the run can't tell a slow store from one that
    /// falls behind.
    fn too_short(&self) -> Option<String> {
        let p50_seconds = self.consumer.latency.as_ref()?.p50_us as f64 / 1e6;
        let seconds = self.producer.sending_seconds;
        let max_seconds = self.commit_interval.as_secs_f64() + (seconds / 2.0).max(1.0);
        (p50_seconds > max_seconds).then(|| {
            format!("with a p50 of {p50_seconds:.1} s, a run of {seconds:.1} s doesn't show that the rate is sustained; raise --duration")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::role::Kind;
    use serde_json::{Value, json};

    const GROWING: Trend = Trend::Growing {
        slope: 0.25,
        margin: Some(0.01),
    };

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
        trend: Trend,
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
                send_delay: serde_json::from_value(latency(900)).unwrap(),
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
                trend: Trend::Level,
            }
        }

        /// Marks the consumer as asked to end before it had caught up.
        fn collapse(&mut self) {
            self.consumer["ended"] = json!("interrupted");
        }

        fn verdict(&self) -> Verdict {
            self.judged().0
        }

        fn judged(&self) -> (Verdict, bool) {
            let account: Produced = serde_json::from_value(self.producer.clone()).unwrap();
            let producers = [Process {
                name: "producer".to_owned(),
                number: 1,
                table: 1,
                account,
            }];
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
                trend: self.trend,
                commit_interval: Duration::from_millis(100),
                interval_seconds: 1.0,
                bench_pause_seconds: self.bench_pause_seconds,
                producer: &producers[0].account.summary,
                consumer: &consumers[0].account.summary,
                producers: &producers,
                consumers: &consumers,
                subscriptions: &[],
                lost_leases: &[],
                timeline: &self.timeline,
            })
        }
    }

    #[test]
    fn a_healthy_rate_is_sustained() {
        let verdict = Run::well().verdict();
        assert_eq!(
            (verdict.outcome, verdict.reasons.as_slice()),
            (Outcome::Sustained, [].as_slice())
        );
        assert_eq!(verdict.to_string(), "sustained");
    }

    #[test]
    fn the_trend_decides_despite_random_arrivals() {
        let mut run = Run::well();
        run.producer["achieved_rate"] = json!(900.0);
        for (trend, outcome, is_tentative) in [
            (Trend::Level, Outcome::Sustained, false),
            (Trend::Unknown, Outcome::Sustained, true),
            (GROWING, Outcome::Degrading, false),
        ] {
            run.trend = trend;
            assert_eq!(
                (run.verdict().outcome, run.judged().1),
                (outcome, is_tentative)
            );
        }
        assert!(
            run.verdict().reasons[0].contains("250 ± 10 ms a second, so messages arrive at 80 %")
        );
    }

    #[test]
    fn a_run_without_a_trend_degrades_tentatively_if_it_is_plainly_behind() {
        let late: fn(&mut Run) = |run| {
            run.producer["achieved_rate"] = json!(950.0);
            run.timeline[19].send_delay = serde_json::from_value(latency(1_000_000)).unwrap();
        };
        for (change, reason) in [
            (late, "95.0 % of the target"),
            (
                |run| {
                    (run.timeline[19].lag_us, run.timeline[19].backlog) = (Some(1_500_000), 1_500)
                },
                "1.50 s behind",
            ),
            (
                |run| run.consumer["latency"]["p50_us"] = json!(11_000_000),
                "raise --duration",
            ),
        ] {
            let mut run = Run::well();
            change(&mut run);
            assert_eq!(run.verdict().outcome, Outcome::Sustained, "{reason}");
            run.trend = Trend::Unknown;
            let (verdict, is_tentative) = run.judged();
            assert!(
                is_tentative && verdict.outcome == Outcome::Degrading,
                "{verdict:?}"
            );
            assert!(verdict.reasons[0].contains(reason), "{verdict:?}");
        }
    }

    #[test]
    fn a_table_whose_keys_are_rare_is_not_behind_where_nothing_was_due() {
        let mut run = Run::well();
        (run.trend, run.timeline[19].lag_us) = (Trend::Unknown, Some(8_000_000));
        assert_eq!(run.verdict().outcome, Outcome::Sustained);
    }

    #[test]
    fn messages_that_were_never_sent_degrade_a_rate_for_sure() {
        let mut run = Run::well();
        run.producer["committed"] = json!(19_400);
        assert_eq!(
            (run.verdict().outcome, run.judged().1),
            (Outcome::Degrading, false)
        );
    }

    #[test]
    fn an_undrained_rate_is_collapsed_or_with_gaps_lossy() {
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
    fn reasons_name_the_responsible_processes() {
        let mut run = Run::well();
        run.other_consumers = vec![run.consumer.clone(), run.consumer.clone()];
        assert_eq!(run.verdict().to_string(), "sustained");
        run.other_consumers[1]["resources"]["cpu_seconds"] = json!(19.0);
        assert_eq!(run.verdict().to_string(), "sustained");
        run.other_consumers[0]["ended"] = json!("interrupted");
        let verdict = run.verdict();
        assert_eq!(verdict.to_string(), "collapsed (slow client)");
        assert_eq!(
            verdict.reasons,
            [
                "the consumer 2 of 3 had not caught up within --drain-timeout-seconds",
                "the consumer 3 of 3 used 95 % of a core"
            ]
        );
    }

    #[test]
    fn cpu_throttling_is_reported_at_sustained_rates_too() {
        let mut run = Run::well();
        run.consumer["resources"]["cpu_quota"] = json!(0.1);
        run.consumer["resources"]["throttled_share"] = json!(0.04);
        assert_eq!(run.verdict().to_string(), "sustained");
        run.consumer["resources"]["throttled_share"] = json!(0.97);
        let verdict = run.verdict();
        assert_eq!(verdict.to_string(), "sustained (slow client)");
        let said =
            "the consumer was throttled in 97 % of the periods of its quota of 0.10 processors";
        assert_eq!(verdict.reasons, [said]);
    }

    #[test]
    fn cpu_load_marks_failing_verdicts_and_a_pause_marks_all() {
        let mut busy = Run::well();
        busy.consumer["resources"]["cpu_seconds"] = json!(19.0);
        assert!(!busy.verdict().harness_bound);
        busy.trend = GROWING;
        assert_eq!(busy.verdict().to_string(), "degrading (slow client)");

        let mut stood_still = Run::well();
        stood_still.bench_pause_seconds = 12.0;
        assert_eq!(stood_still.verdict().to_string(), "sustained (slow client)");
        stood_still.collapse();
        let verdict = stood_still.verdict();
        assert!(
            verdict.harness_bound
                && verdict
                    .reasons
                    .iter()
                    .any(|why| why.contains("the bench itself stood still for 12.0 s"))
        );

        let mut stopped = Run::well();
        stopped.consumer["resources"]["longest_pause_seconds"] = json!(5.0);
        assert_eq!(stopped.verdict().to_string(), "sustained (slow client)");
        stopped.collapse();
        let verdict = stopped.verdict();
        assert_eq!(verdict.to_string(), "collapsed (slow client)");
        assert!(
            verdict
                .reasons
                .iter()
                .any(|reason| reason == "the consumer stood still for 5.0 s"),
            "{verdict:?}"
        );

        let mut late = Run::well();
        late.trend = GROWING;
        late.producer["send_delay"] = latency(300_000);
        assert!(late.verdict().harness_bound);
        // Held up by the store, a pacer is late through no fault of the harness.
        late.producer["held_up_seconds"] = json!(5.0);
        assert!(!late.verdict().harness_bound);
    }
}
