//! The Prometheus metrics of a producer or consumer, updated from the events that it reports.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::base::measure::LatencySummary;
use crate::results::events::{Event, SubscriptionSummary};
use s3mq_queue::measure::{Metric, Page, catalog};

const NO_LABELS: &str = "";

const SEND_DELAY: Metric = Metric::summary(
    "s3mq_send_delay_seconds",
    "Time from due to sent, in the latest interval with messages",
);

const COMMIT_TIME: Metric = Metric::summary(
    "s3mq_commit_seconds",
    "Duration of commits, in the latest interval with one",
);

const LATENCY: Metric = Metric::summary(
    "s3mq_latency_seconds",
    "Time from due to received, in the latest interval with messages",
);

const RECEIVER_PERMITS: Metric = Metric {
    help: "Messages that a receiver has room for",
    ..catalog::PERMITS
};

/// The metrics of this process. They are initialized only if the metrics endpoint is enabled.
static METRICS: OnceLock<Mutex<RoleMetrics>> = OnceLock::new();

/// Tells whether messages may be held up in the transport. [`watch_transport`] sets it.
static IS_HELD_UP: OnceLock<Box<dyn Fn() -> bool + Send + Sync>> = OnceLock::new();

pub(super) fn start_collecting() {
    METRICS.get_or_init(Mutex::default);
}

fn metrics() -> Option<MutexGuard<'static, RoleMetrics>> {
    let metrics = METRICS.get()?;
    Some(metrics.lock().unwrap_or_else(PoisonError::into_inner))
}

/// The text that Prometheus reads.
pub(super) fn page() -> String {
    match metrics() {
        Some(metrics) => metrics.page.to_string(),
        None => String::new(),
    }
}

/// Registers a callback that returns whether messages may be held up in the transport. The lag
/// metric uses the callback to distinguish a stuck consumer from an idle consumer.
pub(crate) fn watch_transport(is_held_up: impl Fn() -> bool + Send + Sync + 'static) {
    let _ = IS_HELD_UP.set(Box::new(is_held_up));
}

fn is_held_up_in_transport() -> bool {
    IS_HELD_UP.get().is_some_and(|is_held_up| is_held_up())
}

/// Updates the metrics from an event, if they are served.
pub(crate) fn observe(event: &Event) {
    if let Some(mut metrics) = metrics() {
        metrics.observe(event);
    }
}

/// Sets the backlog of the role's subscription. An unknown backlog is served as `NaN`.
pub(crate) fn set_backlog(messages: Option<u64>) {
    if let Some(mut metrics) = metrics() {
        let value = messages.map_or(f64::NAN, |messages| messages as f64);
        metrics.set(catalog::BACKLOG, value);
    }
}

#[derive(Default)]
struct RoleMetrics {
    page: Page,
    lag: Lag,
}

impl RoleMetrics {
    fn observe(&mut self, event: &Event) {
        match event {
            Event::Progress {
                messages,
                unanswered_seconds,
            } => {
                self.set(catalog::MESSAGES, *messages as f64);
                self.set(catalog::UNANSWERED, *unanswered_seconds);
            }
            Event::Sent(sent) => {
                let interval = &sent.interval;
                self.set_percentiles(SEND_DELAY, interval.send_delays.summary());
                self.set_percentiles(COMMIT_TIME, interval.commit_times.summary());
            }
            Event::Received(received) => {
                let interval = &received.interval;
                self.set_percentiles(LATENCY, interval.latencies.summary());
                if let Some(age_us) = interval.lag_us {
                    let is_held_up = interval.is_behind || is_held_up_in_transport();
                    let lag_us = self
                        .lag
                        .after_interval(interval.messages, age_us, is_held_up);
                    self.set(catalog::LAG, lag_us as f64 / 1e6);
                }
            }
            Event::Subscription(summary) => self.observe_subscription(summary),
            _ => {}
        }
    }

    fn observe_subscription(&mut self, summary: &SubscriptionSummary) {
        let activity = &summary.activity;
        self.lag.has_unacknowledged =
            activity.unacknowledged > 0 || activity.awaiting_redelivery > 0;

        self.set(catalog::ACKNOWLEDGED, activity.acknowledged as f64);
        self.set(catalog::REDELIVERED, activity.redelivered as f64);
        self.set(catalog::BURIED, activity.dead_lettered as f64);
        self.set(catalog::CURSOR_WRITES, activity.cursor_writes as f64);
        self.set(catalog::WAITS, activity.waits as f64);
        self.set(catalog::UNACKNOWLEDGED, activity.unacknowledged as f64);
        self.set(catalog::AWAITING, activity.awaiting_redelivery as f64);
        for (receiver, permits) in summary.permits.iter().enumerate() {
            self.page.set_labelled(
                RECEIVER_PERMITS,
                "receiver",
                &receiver.to_string(),
                *permits as f64,
            );
        }
        for (reason, seconds) in &activity.waited_seconds {
            self.page
                .set_labelled(catalog::WAITED, "reason", reason.into(), *seconds);
        }
    }

    /// Sets a metric that has no labels.
    fn set(&mut self, metric: Metric, value: f64) {
        self.page.set(metric, NO_LABELS, value);
    }

    /// Sets the percentiles of the last interval that has ended.
    fn set_percentiles(&mut self, metric: Metric, latency: Option<LatencySummary>) {
        let Some(latency) = latency else { return };
        for (quantile, us) in [
            ("0.5", latency.p50_us),
            ("0.95", latency.p95_us),
            ("0.99", latency.p99_us),
        ] {
            self.page
                .set_labelled(metric, "quantile", quantile, us as f64 / 1e6);
        }
    }
}

/// A consumer's lag: the age of the last delivered message. Time in which no message was waiting
/// is left out, because an idle consumer isn't behind.
#[derive(Default)]
struct Lag {
    /// The message's age when the consumer was last seen idle.
    age_when_idle_us: i64,
    has_unacknowledged: bool,
}

impl Lag {
    /// Returns the lag in microseconds after an interval that delivered this many `messages`.
    fn after_interval(&mut self, messages: u64, age_us: i64, is_held_up: bool) -> i64 {
        if messages > 0 {
            self.age_when_idle_us = 0;
        } else if !is_held_up && !self.has_unacknowledged {
            self.age_when_idle_us = age_us;
        }
        age_us - self.age_when_idle_us
    }
}
