//! The verdict on a rate: does the store sustain it? docs/results.md explains the verdicts.

use std::time::Duration;

use super::totals;
use crate::base::measure::Trend;
use crate::base::units::Rate;
use crate::results::cause::Cause;
use crate::results::events::{Consumed, ConsumerSummary, Produced, ProducerSummary};
use crate::results::groups::{SubscriptionReport, loss_cause};
use crate::results::lease::LostLease;
use crate::results::machine::machine_limits;
use crate::results::result::{Outcome, Process, Verdict};
use crate::results::timeline::TimelineRow;

/// The figures that a verdict is derived from.
pub(super) struct Evidence<'a> {
    pub(crate) rate: Rate,
    pub(crate) trend: Trend,
    pub(crate) commit_interval: Duration,
    pub(crate) interval_seconds: f64,
    /// The longest pause of the bench process. Such a pause also stops an embedded store.
    pub(crate) bench_pause_seconds: f64,
    pub(crate) producers: &'a [Process<Produced>],
    pub(crate) consumers: &'a [Process<Consumed>],
    /// The combined summary of all producers.
    pub(crate) producer: &'a ProducerSummary,
    /// The combined summary of all consumers.
    pub(crate) consumer: &'a ConsumerSummary,
    pub(crate) subscriptions: &'a [SubscriptionReport],
    pub(crate) lost_leases: &'a [LostLease],
    pub(crate) timeline: &'a [TimelineRow],
}

/// A producer may always end this far behind its schedule, since one late wake-up can cause such a
/// delay.
const MAX_LATE_WAKE_UP_SECONDS: f64 = 0.2;
/// At the end of sending, a consumer may lag by this many commit intervals, plus its usual latency.
const MAX_LAG_INTERVALS: f64 = 3.0;

/// The causes of a verdict, and how certain that verdict is.
pub(super) struct Judgement {
    pub(super) causes: Vec<Cause>,
    /// Whether the verdict depends on the latency's trend, and that trend is unknown.
    pub(super) is_tentative: bool,
}

/// Finds all causes for which a rate wasn't sustained, in the order of their rank.
pub(super) fn judge(evidence: &Evidence<'_>) -> Judgement {
    let mut causes = evidence.lost_lease_causes();
    causes.extend(evidence.never_caught_up());
    let depends_on_trend = causes.is_empty() && evidence.has_committed_all();

    // Messages that a slow consumer has not read yet don't count as lost.
    if evidence.consumer.is_whole() {
        causes.extend(evidence.falling_behind());
    } else {
        causes.push(loss_cause(evidence.consumer, evidence.subscriptions));
    }

    let processes = evidence.undrained_consumers();
    if !processes.is_empty() {
        causes.push(Cause::Undrained { processes });
    }

    let outcome = Verdict::from_causes(&causes).outcome;
    let signs = machine_limits(
        evidence.producers,
        evidence.consumers,
        evidence.bench_pause_seconds,
        outcome,
    );
    causes.extend(signs.into_iter().map(Cause::Machine));

    let is_tentative = depends_on_trend
        && evidence.trend == Trend::Unknown
        && matches!(outcome, Outcome::Sustained | Outcome::Degrading);
    Judgement {
        causes,
        is_tentative,
    }
}

impl Evidence<'_> {
    fn has_committed_all(&self) -> bool {
        self.producer.committed >= self.producer.planned
    }

    /// A cause for each consumer that lost its lease.
    fn lost_lease_causes(&self) -> Vec<Cause> {
        let mut causes = Vec::new();
        for consumer in self.consumers {
            let lost_lease = self
                .lost_leases
                .iter()
                .find(|lost| lost.consumer == consumer.number);
            if let Some(lost) = lost_lease {
                causes.push(Cause::LostLease {
                    process: consumer.name.clone(),
                    loss: lost.loss,
                });
            }
        }
        causes
    }

    /// The names of the consumers that had not caught up by the drain deadline.
    fn undrained_consumers(&self) -> Vec<String> {
        // An interruption doesn't wait for the drain deadline, so no consumer can have missed it.
        if self.producer.interrupted {
            return Vec::new();
        }
        let mut names = Vec::new();
        for consumer in self.consumers {
            if totals::is_behind(consumer, self.group_of(consumer), self.lost_leases) {
                names.push(consumer.name.clone());
            }
        }
        names
    }

    /// The members of a consumer's subscription, or all consumers if it has no subscription.
    fn group_of(&self, consumer: &Process<Consumed>) -> impl Iterator<Item = &Process<Consumed>> {
        let subscription = self
            .subscriptions
            .iter()
            .find(|subscription| subscription.consumers.contains(&consumer.number));
        self.consumers
            .iter()
            .filter(move |other| match subscription {
                Some(subscription) => subscription.consumers.contains(&other.number),
                None => true,
            })
    }

    /// Lists the evidence that the queue is falling behind. The latency's trend decides if it is
    /// known. Otherwise only obvious signs of falling behind count.
    fn falling_behind(&self) -> Vec<Cause> {
        let mut causes = Vec::new();
        match self.trend {
            Trend::Growing { slope, margin } => {
                causes.extend(self.shortfall());
                causes.push(Cause::GrowingBacklog { slope, margin });
            }
            Trend::Level if self.has_committed_all() => {}
            Trend::Level | Trend::Unknown => {
                causes.extend(self.shortfall());
                causes.extend(self.lag());
                causes.extend(self.too_short());
            }
        }
        causes
    }

    /// The cause to give if the paused consumer never caught up. This needs a separate check,
    /// because the latencies and the trend exclude the messages that it receives while catching up.
    fn never_caught_up(&self) -> Option<Cause> {
        let pause = self.consumer.pause.as_ref()?;
        if pause.caught_up_seconds.is_some() || self.producer.interrupted {
            return None;
        }
        Some(Cause::NeverCaughtUp {
            messages: pause.messages,
        })
    }

    fn last_sending_row(&self) -> Option<&TimelineRow> {
        self.timeline.iter().rfind(|row| row.sent > 0)
    }

    /// The cause to give if the producers left messages unsent, or ended more than a hundredth of
    /// the run behind their schedule.
    fn shortfall(&self) -> Option<Cause> {
        let send_delay = self.last_sending_row()?.send_delay.as_ref()?;
        let late_seconds = send_delay.max_us as f64 / 1e6;
        let max_late_seconds = MAX_LATE_WAKE_UP_SECONDS.max(self.producer.sending_seconds / 100.0);
        let achieved = self.producer.achieved_rate?;
        let target = self.rate.per_second();

        // A low achieved rate alone proves nothing, because random arrivals may fall short of the
        // target by chance.
        let is_behind = late_seconds > max_late_seconds && achieved < 0.99 * target;
        if self.has_committed_all() && !is_behind {
            return None;
        }
        Some(Cause::Shortfall { achieved, target })
    }

    /// The cause to give if the consumer was far behind when the producers ended.
    fn lag(&self) -> Option<Cause> {
        let at_end = self.last_sending_row()?;
        // The lag is capped at the backlog's length in seconds, because a consumer that gets only
        // rare keys appears to lag even while no message is due for it.
        let backlog_seconds = at_end.backlog as f64 / self.rate.per_second();
        let lag_seconds = (at_end.lag_us? as f64 / 1e6).min(backlog_seconds);

        let p99_seconds = self
            .consumer
            .latency
            .as_ref()
            .map_or(0.0, |latency| latency.p99_us as f64 / 1e6);
        // The usual latency is capped, because a stall that lasts to the end raises the p99 too.
        let usual_seconds = p99_seconds.min((self.producer.sending_seconds / 4.0).max(1.0));
        // One timeline interval is added, because the lag is sampled at the end of an interval,
        // which may be that long after the last message was due.
        let max_seconds = MAX_LAG_INTERVALS * self.commit_interval.as_secs_f64()
            + usual_seconds
            + self.interval_seconds;
        if lag_seconds <= max_seconds {
            return None;
        }
        Some(Cause::Lag {
            seconds: lag_seconds,
            max_seconds,
        })
    }

    /// The cause to give if the median latency spans most of the run. Such a run is too short to
    /// distinguish a high but steady latency from a growing backlog.
    fn too_short(&self) -> Option<Cause> {
        let p50_seconds = self.consumer.latency.as_ref()?.p50_us as f64 / 1e6;
        let seconds = self.producer.sending_seconds;
        let max_seconds = self.commit_interval.as_secs_f64() + (seconds / 2.0).max(1.0);
        if p50_seconds <= max_seconds {
            return None;
        }
        Some(Cause::TooShort {
            p50_seconds,
            run_seconds: seconds,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::role::Kind;
    use serde_json::{Value, json};

    const GROWING: Trend = Trend::Growing {
        slope: 0.25,
        margin: Some(0.01),
    };

    fn latency(p99_us: u64) -> Value {
        json!({
            "count": 1000, "min_us": 1, "mean_us": 50.0, "p50_us": 50, "p75_us": 75, "p85_us": 85,
            "p95_us": 95, "p99_us": p99_us, "max_us": p99_us, "unsupported_percentiles": [],
        })
    }

    const EPOCH: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";

    fn healthy_resources() -> Value {
        json!({
            "cpu_seconds": 2.0, "peak_rss_bytes": 30_000_000, "longest_pause_seconds": 0.01,
            "cpu_quota": null, "throttled_share": null,
        })
    }

    fn healthy_producer() -> Value {
        json!({
            "producer": 0, "epoch": EPOCH, "planned": 20_000, "committed": 20_000,
            "sending_seconds": 20.0, "achieved_rate": 999.9, "send_delay": latency(900),
            "held_up_seconds": 0.0, "files": 200, "data_bytes": 340_000, "file_bytes": 400_000,
            "commits": 201, "commit_retries": 0, "conflicts": 0, "wasted_data_puts": 0,
            "wasted_commit_puts": 0, "commit_time": null, "cold_open_seconds": 0.02,
            "checkpoints": { "made": 0, "failed": 0, "skipped": 0, "abandoned": 0 },
            "checkpoint_requests": [], "resources": healthy_resources(), "interrupted": false,
            "store_server": null, "wall_clock_step_us": 0, "store_clock": null,
            "store_stalls": { "count": 0, "longest_seconds": 0.0, "total_seconds": 0.0 },
            "requests": [], "running_requests": [],
        })
    }

    fn healthy_consumer() -> Value {
        let stream = json!({
            "stream": { "producer": 0, "epoch": EPOCH }, "received": 20_000, "ended_with": 20_000,
            "lost": 0, "first_lost": [], "duplicated": 0, "out_of_order": 0, "beyond_end": 0,
        });
        json!({
            "ended": "end_of_stream", "received": 20_000, "warmup": 2_000, "beyond_window": 0,
            "latency": latency(110_000), "percentiles": [], "latency_since_handed_over": null,
            "stages": [], "negative_latencies": 0, "unreadable": 0, "unstamped": 0,
            "open_streams": [], "lost_untracked": 0, "lost_files": 0, "retractions": 0,
            "integrity": { "streams": [stream] }, "cold_open_seconds": null,
            "first_version": 0, "last_version": 200, "receiving_seconds": 20.0,
            "wall_clock_step_us": 0, "store_clock": null,
            "store_stalls": { "count": 0, "longest_seconds": 0.0, "total_seconds": 0.0 },
            "recovery_seconds": null, "pause": null, "resources": healthy_resources(),
            "requests": [], "running_requests": [],
        })
    }

    fn healthy_row(second: u32) -> TimelineRow {
        TimelineRow {
            time_from_start_seconds: f64::from(second),
            sent: if second <= 20 { 1_000 } else { 0 },
            received: 1_000,
            backlog: 500 + u64::from(second % 3),
            lag_us: Some(150_000),
            send_delay: serde_json::from_value(latency(900)).unwrap(),
            ..TimelineRow::default()
        }
    }

    /// A run of 20 s at 1,000 messages a second. Each test changes one thing about a healthy run.
    struct Signs {
        producer: Value,
        consumer: Value,
        other_consumers: Vec<Value>,
        timeline: Vec<TimelineRow>,
        bench_pause_seconds: f64,
        trend: Trend,
    }

    impl Signs {
        fn healthy() -> Self {
            Self {
                producer: healthy_producer(),
                consumer: healthy_consumer(),
                other_consumers: Vec::new(),
                timeline: (1..=21).map(healthy_row).collect(),
                bench_pause_seconds: 0.0,
                trend: Trend::Level,
            }
        }

        /// Marks the consumer as asked to end before it had caught up.
        fn collapse(&mut self) {
            self.consumer["ended"] = json!("interrupted");
        }

        fn verdict(&self) -> Verdict {
            Verdict::from_causes(&self.judged().causes)
        }

        fn judged(&self) -> Judgement {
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
            judge(&Evidence {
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
        let verdict = Signs::healthy().verdict();

        assert_eq!(verdict.outcome, Outcome::Sustained);
        assert!(verdict.reasons.is_empty(), "{verdict:?}");
        assert_eq!(verdict.to_string(), "sustained");
    }

    #[test]
    fn the_trend_decides_despite_random_arrivals() {
        let mut run = Signs::healthy();
        run.producer["achieved_rate"] = json!(900.0);

        for (trend, outcome, is_tentative) in [
            (Trend::Level, Outcome::Sustained, false),
            (Trend::Unknown, Outcome::Sustained, true),
            (GROWING, Outcome::Degrading, false),
        ] {
            run.trend = trend;
            assert_eq!(run.verdict().outcome, outcome);
            assert_eq!(run.judged().is_tentative, is_tentative);
        }
        assert!(
            run.verdict().reasons[0].contains("250 ± 10 ms a second, so messages arrive at 80 %")
        );
    }

    #[test]
    fn a_run_without_a_trend_degrades_tentatively_if_it_is_plainly_behind() {
        let late: fn(&mut Signs) = |run| {
            run.producer["achieved_rate"] = json!(950.0);
            run.timeline[19].send_delay = serde_json::from_value(latency(1_000_000)).unwrap();
        };
        let behind: fn(&mut Signs) = |run| {
            run.timeline[19].lag_us = Some(1_500_000);
            run.timeline[19].backlog = 1_500;
        };
        let slow: fn(&mut Signs) = |run| run.consumer["latency"]["p50_us"] = json!(11_000_000);

        for (change, reason) in [
            (late, "95.0 % of the target"),
            (behind, "1.50 s behind"),
            (slow, "try --duration 110s"),
        ] {
            let mut run = Signs::healthy();
            change(&mut run);
            assert_eq!(run.verdict().outcome, Outcome::Sustained, "{reason}");

            run.trend = Trend::Unknown;
            let verdict = run.verdict();
            let is_tentative = run.judged().is_tentative;
            assert!(is_tentative, "{verdict:?}");
            assert_eq!(verdict.outcome, Outcome::Degrading, "{verdict:?}");
            assert!(verdict.reasons[0].contains(reason), "{verdict:?}");
        }
    }

    #[test]
    fn a_consumer_whose_keys_are_rare_is_not_behind_where_nothing_was_due() {
        let mut run = Signs::healthy();
        run.trend = Trend::Unknown;
        run.timeline[19].lag_us = Some(8_000_000);

        assert_eq!(run.verdict().outcome, Outcome::Sustained);
    }

    #[test]
    fn messages_that_were_never_sent_degrade_a_rate_for_sure() {
        let mut run = Signs::healthy();
        run.producer["committed"] = json!(19_400);
        assert_eq!(run.verdict().outcome, Outcome::Degrading);
        assert!(!run.judged().is_tentative);
    }

    #[test]
    fn an_undrained_rate_is_collapsed_or_with_gaps_lossy() {
        let mut run = Signs::healthy();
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
            let mut run = Signs::healthy();
            *run.consumer.pointer_mut(pointer).unwrap() = json!(value);
            assert_eq!(run.verdict().outcome, Outcome::Lossy, "{pointer}");
        }
    }

    #[test]
    fn reasons_name_the_responsible_processes() {
        let mut run = Signs::healthy();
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
        let mut run = Signs::healthy();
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
        let mut busy = Signs::healthy();
        busy.consumer["resources"]["cpu_seconds"] = json!(19.0);
        assert!(!busy.verdict().harness_bound);
        busy.trend = GROWING;
        assert_eq!(busy.verdict().to_string(), "degrading (slow client)");

        let mut stood_still = Signs::healthy();
        stood_still.bench_pause_seconds = 12.0;
        assert_eq!(stood_still.verdict().to_string(), "sustained (slow client)");
        stood_still.collapse();
        let verdict = stood_still.verdict();
        assert!(verdict.harness_bound, "{verdict:?}");
        let pause = "the bench itself stood still for 12.0 s";
        assert!(
            verdict.reasons.iter().any(|why| why.contains(pause)),
            "{verdict:?}"
        );

        let mut stopped = Signs::healthy();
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
    }

    #[test]
    fn a_late_pacer_marks_a_verdict_only_if_it_is_the_cause() {
        let mut late = Signs::healthy();
        late.trend = GROWING;
        late.producer["send_delay"] = latency(300_000);
        assert!(late.verdict().harness_bound);

        // That delay can't explain a latency of many seconds.
        let usual = std::mem::replace(&mut late.consumer["latency"], latency(12_000_000));
        assert!(!late.verdict().harness_bound);
        late.consumer["latency"] = usual;

        // Held up by the store, a pacer is late through no fault of the harness.
        late.producer["held_up_seconds"] = json!(5.0);
        assert!(!late.verdict().harness_bound);
    }
}
