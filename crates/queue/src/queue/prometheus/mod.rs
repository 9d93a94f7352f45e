//! The metrics of a queue's producers and consumers, in Prometheus's text format 0.0.4.
//!
//! Producers or consumers with the same labels add up to one series. The series keeps the counts of
//! a producer or consumer that was dropped. Otherwise the sum would fall, which Prometheus treats
//! as a counter reset.

pub mod catalog;
mod page;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use self::page::with_label;
pub use self::page::{Metric, Page};
use super::{ConsumerMetrics, ProducerMetrics, Queue, StoreMetrics};
use crate::log::lake::Lake;
use crate::subscription::SubscriptionStats;

/// The metrics of these queues and of their producers and consumers, as one page for Prometheus,
/// with the labels `table` and `subscription`. Serve it as `text/plain; version=0.0.4`.
///
/// This call sends no request and doesn't wait. From the first call on, each subscription also
/// counts its backlog in the background, every 5 s, for the later pages.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// let page = s3mq_queue::prometheus_text([&queue]);
/// print!("{page}");
/// # Ok(()) }
/// ```
pub fn prometheus_text<'a>(queues: impl IntoIterator<Item = &'a Queue>) -> String {
    let mut page = Page::default();
    let mut seen = Vec::new();
    for Queue { registry, .. } in queues {
        if !seen.contains(&Arc::as_ptr(registry)) {
            seen.push(Arc::as_ptr(registry));
            registry.add_to(&mut page);
        }
    }
    page.to_string()
}

impl Queue {
    /// Adds to the page's count of the lines that `s3mq send` has rejected.
    #[doc(hidden)]
    pub fn count_rejected(&self, lines: u64) {
        let labels = table_label(&self.url());
        let mut sources = self.registry.sources.lock();
        sources.ended.add(catalog::REJECTED, &labels, lines as f64);
    }

    /// Shows these subscriptions on the page, in place of those of the previous call.
    #[doc(hidden)]
    pub fn show_in_metrics(&self, subscriptions: &[SubscriptionStats]) {
        self.registry.sources.lock().observed = subscriptions.to_vec();
    }
}

/// The sources of a queue's metrics. The queue shares this registry with its clones and its
/// dead-letter queue.
pub(super) struct Registry {
    lake: Lake,
    sources: Mutex<Sources>,
    is_watched: watch::Sender<bool>,
}

/// A callback that adds the current metrics of one producer or consumer to a page.
type Source = Box<dyn Fn(&mut Page) + Send + Sync>;

#[derive(Default)]
struct Sources {
    open: BTreeMap<u64, Source>,
    serial: u64,
    /// The totals of the producers and consumers that were dropped.
    ended: Page,
    /// The subscriptions that `s3mq stats` has read from the store.
    observed: Vec<SubscriptionStats>,
}

/// A guard that keeps a producer or consumer in the metrics registry.
#[derive(Debug)]
pub(super) struct Registration {
    registry: Arc<Registry>,
    serial: u64,
}

impl Registry {
    pub(super) fn new(lake: &Lake) -> Arc<Self> {
        Arc::new(Self {
            lake: lake.clone(),
            sources: Mutex::default(),
            is_watched: watch::Sender::new(false),
        })
    }

    pub(super) fn register(
        self: &Arc<Self>,
        source: impl Fn(&mut Page) + Send + Sync + 'static,
    ) -> Registration {
        let mut sources = self.sources.lock();
        sources.serial += 1;
        let serial = sources.serial;
        sources.open.insert(serial, Box::new(source));
        Registration {
            registry: self.clone(),
            serial,
        }
    }

    /// Waits until the metrics page is first requested.
    pub(super) async fn until_watched(&self) {
        let _ = self
            .is_watched
            .subscribe()
            .wait_for(|is_watched| *is_watched)
            .await;
    }

    fn add_to(&self, page: &mut Page) {
        self.is_watched.send_replace(true);
        page.add_store(&self.lake.describe(), &StoreMetrics::new(self.lake.store()));
        let sources = self.sources.lock();
        for source in sources.open.values() {
            source(page);
        }
        page.add_totals(&sources.ended);
        for stats in &sources.observed {
            page.add_observed(&self.lake.describe(), stats);
        }
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").finish_non_exhaustive()
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut sources = self.registry.sources.lock();
        let mut last = Page::default();
        if let Some(source) = sources.open.remove(&self.serial) {
            source(&mut last);
            sources.ended.add_totals(&last);
        }
    }
}

/// A subscription's Prometheus metrics that [`ConsumerMetrics`] doesn't include.
pub(super) struct SubscriptionFigures<'a> {
    pub name: &'a str,
    pub backlog: Option<u64>,
    pub cursor_writes: u64,
    pub waits: u64,
}

/// The label that every series of a queue begins with.
fn table_label(table: &str) -> String {
    with_label("", "table", table)
}

impl Page {
    fn add_store(&mut self, table: &str, store: &StoreMetrics) {
        let labels = table_label(table);
        self.add(catalog::IS_ANSWERING, &labels, store.is_answering.into());
        self.add(catalog::UNANSWERED, &labels, store.unanswered.as_secs_f64());
        for row in &store.requests.rows {
            let labels = with_label(&labels, "purpose", row.purpose.into());
            self.add(catalog::REQUESTS, &labels, row.attempts as f64);
            self.add(catalog::FAILED_REQUESTS, &labels, row.failed as f64);
        }
    }

    fn add_observed(&mut self, table: &str, stats: &SubscriptionStats) {
        let labels = with_label(&table_label(table), "subscription", &stats.name.to_string());
        let oldest_seconds = stats.oldest_unacknowledged_seconds.unwrap_or(0);
        self.add(catalog::BACKLOG, &labels, stats.backlog as f64);
        self.add(catalog::OLDEST, &labels, oldest_seconds as f64);
        self.add(catalog::CONSUMERS, &labels, stats.consumers as f64);
    }

    pub(super) fn add_producer(&mut self, table: &str, producer: &ProducerMetrics) {
        let labels = table_label(table);
        self.add(
            catalog::MESSAGES,
            &with_label(&labels, "role", "producer"),
            producer.sent as f64,
        );
        self.add(catalog::PENDING, &labels, producer.pending as f64);
        self.add(catalog::FAILED, &labels, producer.failed as f64);
        self.add(catalog::GROUP_COMMIT, &labels, producer.group_commit.into());
    }

    pub(super) fn add_consumer(&mut self, table: &str, consumer: &ConsumerMetrics) {
        self.add_deliveries(
            &table_label(table),
            consumer,
            catalog::CONSUMER_PERMITS,
            catalog::CONSUMER_WAITED,
        );
    }

    pub(super) fn add_subscription(
        &mut self,
        table: &str,
        consumer: &ConsumerMetrics,
        figures: &SubscriptionFigures<'_>,
    ) {
        let labels = with_label(&table_label(table), "subscription", figures.name);
        self.add_deliveries(&labels, consumer, catalog::PERMITS, catalog::WAITED);
        let oldest = consumer.oldest_unacknowledged.unwrap_or_default();
        self.add(catalog::OLDEST, &labels, oldest.as_secs_f64());

        let counts = [
            (catalog::ACKNOWLEDGED, consumer.acknowledged),
            (catalog::REFUSED, consumer.refused),
            (catalog::REDELIVERED, consumer.redelivered),
            (catalog::BURIED, consumer.buried),
            (catalog::UNACKNOWLEDGED, consumer.unacknowledged),
            (catalog::AWAITING, consumer.awaiting_redelivery),
            (catalog::CURSOR_WRITES, figures.cursor_writes),
            (catalog::WAITS, figures.waits),
        ];
        for (metric, count) in counts {
            self.add(metric, &labels, count as f64);
        }
        if let Some(backlog) = figures.backlog {
            self.add(catalog::BACKLOG, &labels, backlog as f64);
        }
    }

    /// Adds the metrics that consumers have both with and without a subscription. The caller passes
    /// `permits` and `waited`, since those two metrics have different names in the two cases.
    fn add_deliveries(
        &mut self,
        labels: &str,
        consumer: &ConsumerMetrics,
        permits: Metric,
        waited: Metric,
    ) {
        self.add(
            catalog::MESSAGES,
            &with_label(labels, "role", "consumer"),
            consumer.delivered as f64,
        );
        self.add(catalog::LAG, labels, consumer.lag.as_secs_f64());
        self.add(catalog::HAS_TABLE, labels, consumer.has_table.into());
        let wanted = if consumer.permits == usize::MAX {
            f64::INFINITY
        } else {
            consumer.permits as f64
        };
        self.add(permits, labels, wanted);
        for (reason, time) in &consumer.waited {
            self.add(
                waited,
                &with_label(labels, "reason", reason.into()),
                time.as_secs_f64(),
            );
        }
    }
}
