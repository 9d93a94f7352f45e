//! A producer of a Delta table as a library function.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::errors::producer_error;
use super::events::{Event, Produced, report_if_released};
use crate::model::client::Client;
use crate::model::config::MessageArgs;
use crate::model::settings::{ProducerSettings, TableSettings};
use crate::roles::bench_link::EarlyEnd;
use crate::roles::producer::{Shutdown, produce};
use crate::transport::delta::TableSender;
use s3mq_queue::{Lake, ProducerOptions, Queue, QueueError};

pub use crate::model::workload::{
    Arrival, KeyDistribution, Keys, MAX_BATCH_BYTES, Padding, PartitionBy, Payload, PayloadFormat,
    Records, STAMP_BYTES, Schedule, Share,
};

/// The validated configuration of a producer.
#[derive(Clone, Debug)]
pub struct Config {
    /// How the producer appends to the queue.
    pub queue: ProducerOptions,
    /// How many messages are sent, and when.
    pub schedule: Schedule,
    /// How long a producer that is behind may keep sending after the end of its schedule.
    pub grace: Duration,
    /// The interval at which messages are committed.
    pub commit_interval: Duration,
    /// The maximum total size of a batch's messages, in bytes; see [`MAX_BATCH_BYTES`].
    pub max_batch_bytes: usize,
    /// The size of a message, in bytes. With `None`, a message consists only of its timestamp.
    pub message_size: Option<usize>,
    /// The kind of padding that fills a message up to `message_size`.
    pub padding: Padding,
    /// The user's messages, if they are sent instead of generated ones. `queue` must then enable
    /// the column for due times.
    pub records: Option<Arc<Records>>,
    /// The messages' keys, if they have any. `queue` must then enable the key column.
    pub keys: Option<Keys>,
    /// Length of the timeline's intervals.
    pub interval: Duration,
}

/// Runs a producer until all messages are sent, or `stop` is cancelled, and everything that was
/// handed over is committed. `start` is awaited once the producer is ready. It returns the start of
/// the schedule, in nanoseconds of the monotonic clock.
///
/// # Errors
/// The error that ended the queue, or the error of `start`.
pub async fn run<Error: From<QueueError>>(
    config: Config,
    lake: &Lake,
    stop: CancellationToken,
    start: impl Future<Output = Result<u64, Error>>,
    mut report: impl FnMut(Event),
) -> Result<Produced, Error> {
    let settings = ProducerSettings {
        anchor: config.queue.anchor.clone(),
        schedule: config.schedule,
        producer_id: config.queue.producer_id,
        grace: config.grace,
        commit_interval: config.commit_interval,
        commits_together: config.queue.group_commit.is_some(),
        max_batch_bytes: config.max_batch_bytes,
        message: MessageArgs {
            message_size: config.message_size,
            payload: config.padding,
            data_encoding: config.queue.data_format.encoding,
            data_compression: config.queue.data_format.compression,
        },
        compression_ratio: None,
        records: config.records,
        rows: None,
        keys: config.keys,
        timeline_interval: config.interval,
        // These settings aren't read, since the table is opened with `config.queue` below.
        table: TableSettings::default(),
    };
    let shutdown = Shutdown {
        stop: &stop,
        stop_grace: None,
        early_end: EarlyEnd::default(),
    };

    let queue = Queue::of_checked(lake.clone());
    let sender = TableSender::open(
        &queue,
        Client::S3mq,
        config.queue.into(),
        config.commit_interval,
    )
    .await
    .map_err(producer_error)?;
    report(Event::Ready);
    let start_ns = stop.run_until_cancelled(start).await.transpose()?;

    let report_event = |event| report_if_released(event, &mut report);
    let produced = produce(&settings, sender, shutdown, start_ns, report_event)
        .await
        .map_err(producer_error)?;
    Ok(produced)
}
