//! A consumer of a Delta table as a library function.

use std::io;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::config::SubscriptionConfig;
use super::errors::consumer_error;
use super::events::{Consumed, Event, report_if_released};
use crate::measure::{PercentileRow, Percentiles, Sample};
use crate::model::client::Client;
use crate::model::config::{StoredConsumerArgs, defaults};
use crate::model::events;
use crate::model::settings::{ConsumerSettings, OutputSettings, ReceiverSettings};
use crate::roles::consumer;
use crate::transport::delta::{self, Rows};
use s3mq_queue::{ConsumerOptions, Lake, Messages, Queue};

pub use super::errors::ConsumerError;
pub use crate::model::settings::Pause;
pub use crate::model::workload::due_us;

/// The validated configuration of a consumer.
#[derive(Clone, Debug)]
pub struct Config {
    /// How the consumer follows the queue, and the clock for received times.
    pub queue: ConsumerOptions,
    /// End after this many messages, regardless of which producers have ended their streams.
    pub expected_messages: Option<u64>,
    /// Without `expected_messages`, end when this many producers have ended their streams.
    pub producers: usize,
    /// The number of messages between two rows of percentiles.
    pub log_frequency: u64,
    /// Messages that were due within this time after the first message are excluded from all
    /// latency figures.
    pub warmup: Duration,
    /// How long messages are measured after the warm-up. Messages that were due later are excluded
    /// from all latency figures. `None` means no limit.
    pub measured: Option<Duration>,
    /// Give up if no message was received or lost within this time after the start. Time in which
    /// the store doesn't answer is not counted, here and in `drain_timeout`.
    pub wait_timeout: Duration,
    /// Give up if no further message arrives within this time. This timeout applies after the first
    /// message.
    pub drain_timeout: Duration,
    /// The producers' commit interval. If the store doesn't answer for about ten intervals, that is
    /// a stall.
    pub commit_interval: Duration,
    /// When to stop consuming for a while, if at all.
    pub pause: Option<Pause>,
    /// Length of the timeline's intervals.
    pub interval: Duration,
    /// Percentiles for the summary.
    pub percentiles: Percentiles,
    /// The subscription to consume; `None` consumes the whole table.
    pub subscription: Option<SubscriptionConfig>,
}

/// The callbacks through which a consumer outputs events, rows of percentiles and raw timestamps.
/// An error from a callback ends the run.
pub trait Sink {
    /// Called with each event that the consumer reports.
    fn report(&mut self, event: Event);

    /// Called with the size of the first message in bytes, and with the store's `Server` header.
    /// The size is 0 if the user supplied the messages.
    fn first_message(&mut self, _bytes: usize, _store_server: Option<String>) -> io::Result<()> {
        Ok(())
    }

    /// Called with each row of percentiles.
    fn row(&mut self, row: &PercentileRow) -> io::Result<()>;

    /// Called with the due and received times of each message, in Unix microseconds.
    fn message(&mut self, due_us: i64, received_us: i64) -> io::Result<()>;

    /// Called with messages of a subscription, and their received time in Unix microseconds. The
    /// messages are acknowledged when this call returns. By then, anything written about them must
    /// be able to survive a crash of this process.
    fn delivered(&mut self, _messages: &Messages, _received_us: i64) -> io::Result<()> {
        Ok(())
    }

    /// Called when an interval of the timeline has ended. `start_us` is in Unix microseconds, and
    /// `sample` has the interval's measurements without the warm-up.
    fn interval(&mut self, start_us: i64, length_us: i64, sample: &Sample) -> io::Result<()>;
}

impl<S: Sink> consumer::Sink for S {
    type Batch = Rows;

    fn report(&mut self, event: events::Event) {
        report_if_released(event, |event| Sink::report(self, event));
    }

    fn first_message(&mut self, bytes: usize, store_server: Option<String>) -> io::Result<()> {
        Sink::first_message(self, bytes, store_server)
    }

    fn row(&mut self, row: &PercentileRow) -> io::Result<()> {
        Sink::row(self, row)
    }

    fn message(&mut self, due_us: i64, received_us: i64) -> io::Result<()> {
        Sink::message(self, due_us, received_us)
    }

    fn delivered(&mut self, batch: &Rows, received_us: i64) -> io::Result<()> {
        match batch {
            Rows::OfSubscription(messages) => Sink::delivered(self, messages, received_us),
            Rows::OfTable(_) => Ok(()),
        }
    }

    fn interval(&mut self, start_us: i64, length_us: i64, sample: &Sample) -> io::Result<()> {
        Sink::interval(self, start_us, length_us, sample)
    }
}

/// Runs a consumer to its end.
///
/// # Errors
/// When the queue or the subscription fails, or the sink can't write the results.
pub async fn run(
    config: Config,
    lake: &Lake,
    stop: CancellationToken,
    sink: &mut impl Sink,
) -> Result<Consumed, ConsumerError> {
    let started_ns = s3mq_clock::monotonic_ns();
    let subscription = config
        .subscription
        .map(|subscription| subscription.into_settings(lake));
    let pause = if subscription.is_none() {
        config.pause
    } else {
        None
    };
    // An option that was added after the release of `Config` has its default.
    let mut args: StoredConsumerArgs = defaults();
    args.percentiles = config.percentiles;
    let settings = ConsumerSettings {
        anchor: config.queue.anchor.clone(),
        expected_messages: config.expected_messages,
        producers: config.producers,
        log_frequency: config.log_frequency,
        warmup: config.warmup,
        measured: config.measured,
        drain_timeout: config.drain_timeout,
        pause,
        timeline_interval: config.interval,
        args,
        receiver: ReceiverSettings {
            subscription: subscription.clone(),
            wait_timeout: config.wait_timeout,
            commit_interval: config.commit_interval,
            // The other settings aren't read, since the table is opened with `config.queue` below.
            ..ReceiverSettings::default()
        },
        output: OutputSettings::no_files(),
    };

    let report = |event| report_if_released(event, |event| sink.report(event));
    let queue = Queue::of_checked(lake.clone());
    let options = (config.queue, lake).into();
    let receiver = delta::receiver(
        &queue,
        Client::S3mq,
        options,
        subscription,
        config.commit_interval,
        &stop,
        report,
    )
    .await
    .map_err(consumer_error)?;
    let bench = None;
    consumer::consume(&settings, receiver, started_ns, &stop, bench, sink)
        .await
        .map_err(consumer_error)
}
