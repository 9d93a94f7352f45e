//! From a table to standard output. A subscription acknowledges messages after they were written,
//! and a file synced, so a failure repeats messages and skips none.

use std::io;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::interval;
use tokio_util::sync::CancellationToken;

use super::losses::Losses;
use super::output::has_reader_left;
use super::print::{Format, Printer};
use super::{STOP_GRACE, parse_key_delimiter, within};
use crate::exit::{Exit, Failure};
use crate::model::units::{Seconds, count, parse_ms};
use crate::output::console::warn;
use crate::output::metrics::MetricsArgs;
use crate::transport::delta::resolve_start;
use s3mq_queue::{
    Error, ErrorKind, MessageBatch, Queue, QueueConsumer, QueueSubscription, Receipt, StartAt,
    SubscriptionName, SubscriptionType,
};

/// How much of the data files is fetched ahead of the output, unless more raises the throughput.
const INFLIGHT_BYTES: usize = 20 << 20;
/// How often a subscription is checked for having reached the tip: the version that was the latest
/// at the start.
const TIP_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How long a write may go on after a signal, so that the output ends with a whole message.
const WRITE_GRACE: Duration = Duration::from_secs(1);

/// Which messages are printed, and how.
#[derive(Debug, clap::Args)]
pub(crate) struct ReceiveOptions {
    /// Stop after this many messages
    #[arg(long, short, value_name = "COUNT", value_parser = count::<u64>(1..))]
    count: Option<u64>,

    /// Wait for new messages, and for the table if there is none yet [default: stop at the version
    /// that is the latest at the start]
    #[arg(long, short)]
    follow: bool,

    /// How messages are printed
    #[arg(long, value_enum, default_value = "lines")]
    format: Format,

    /// Print each message after its key and DELIMITER; \t is a tab. JSON always has the key
    #[arg(long, short = 'K', value_name = "DELIMITER", value_parser = parse_key_delimiter)]
    key_delimiter: Option<String>,

    /// Print whole rows as JSON even if the table has a column `data`; a subscription keeps the
    /// choice that it was created with
    #[arg(long)]
    rows: bool,

    /// The column that holds each row's key, if the table doesn't name one. A subscription
    /// remembers this choice
    #[arg(long, value_name = "COLUMN")]
    key: Option<String>,

    /// Resume this subscription, or create it at --start, and acknowledge each message once it is
    /// written. A pipe takes messages before its reader has processed them: use --count, not `head`
    #[arg(long, value_name = "NAME")]
    pub(crate) subscription: Option<SubscriptionName>,

    /// How the subscription's messages are divided among its consumers [default: its current type,
    /// or exclusive for a new one]
    #[arg(long, value_enum, requires = "subscription")]
    subscription_type: Option<SubscriptionType>,

    /// How long the messages of a crashed or frozen consumer stay reserved for it
    #[arg(
        long,
        value_name = "SECONDS",
        default_value = "3",
        requires = "subscription"
    )]
    lease_seconds: Seconds,

    /// Longest time between two saves of acknowledgements; never more than a third of
    /// --lease-seconds
    #[arg(long, value_name = "MS", default_value_t = 1000, value_parser = parse_ms, requires = "subscription")]
    ack_interval_ms: u64,

    /// Pass over each version that deletes, updates or restores rows, with a warning, instead of
    /// stopping. No row comes twice, but new rows of such a version are left out too. Overrides
    /// --ignore-removes
    #[arg(long)]
    skip_change_commits: bool,

    /// Continue past a version that removes rows, instead of stopping. The rows that it rewrites
    /// come again
    #[arg(long)]
    ignore_removes: bool,

    #[command(flatten)]
    metrics: MetricsArgs,
}

impl ReceiveOptions {
    fn prints_keys(&self) -> bool {
        self.key_delimiter.is_some() || self.format == Format::Json
    }
}

/// Prints messages until `--count` or the tip is reached, `stop` is cancelled, or the reader closes
/// the pipe.
pub(crate) async fn receive(
    queue: &Queue,
    start: StartAt,
    options: &ReceiveOptions,
    stop: &CancellationToken,
) -> Result<Exit, Failure> {
    let queue = queue.bound();
    let printer =
        Printer::new(options.format, options.key_delimiter.clone()).map_err(cannot_write)?;
    let Some(resolved) = stop
        .run_until_cancelled(resolve_start(start, &queue, options.subscription.as_ref()))
        .await
    else {
        return Ok(Exit::Interrupted);
    };
    let start = if start == StartAt::Snapshot {
        start
    } else {
        resolved?.into()
    };
    let left = options.count.map_or(usize::MAX, |count| count as usize);
    options.metrics.serve(&queue).map_err(Failure::usage)?;
    let mut receiver = Receiver {
        queue,
        options,
        stop,
        printer: Some(printer),
        written: Vec::new(),
        left,
        losses: Losses::default(),
    };
    let read = match &options.subscription {
        None => receiver.read_table(start).await,
        Some(name) => receiver.read_subscription(name, start).await,
    };
    let losses = receiver.losses.summary();
    if !stop.is_cancelled() && read.is_ok() {
        return losses.map_or(Ok(Exit::Ok), |message| {
            Err(Failure {
                exit: Exit::Lossy,
                message,
            })
        });
    }
    // Another exit code takes precedence over losses. Still sum them up, since their warnings may
    // be days old.
    losses.iter().for_each(|summary| warn(summary));
    let exit = |failure: &Failure| {
        if stop.is_cancelled() {
            Exit::Interrupted
        } else {
            failure.exit
        }
    };
    read.map(|()| Exit::Interrupted).map_err(|failure| Failure {
        exit: exit(&failure),
        ..failure
    })
}

struct Receiver<'a> {
    queue: Queue,
    options: &'a ReceiveOptions,
    stop: &'a CancellationToken,
    /// The printer; `None` once a write was given up.
    printer: Option<Printer>,
    /// Messages of the subscription that are written and not acknowledged yet.
    written: Vec<Receipt>,
    /// How many messages are still wanted.
    left: usize,
    losses: Losses,
}

fn warn_of_retractions(has_some: bool) {
    static WARNED: std::sync::Once = std::sync::Once::new();
    if has_some {
        WARNED.call_once(|| {
            warn("the table has retractions (rows with diff < 0), which are not printed")
        });
    }
}

impl Receiver<'_> {
    async fn read_table(&mut self, start: StartAt) -> Result<(), Failure> {
        let mut builder = self
            .queue
            .consumer()
            .start(start)
            .keys(self.options.prints_keys())
            .rows(self.options.rows)
            .initial_inflight_bytes(INFLIGHT_BYTES)
            .skip_change_commits(self.options.skip_change_commits)
            .ignore_removes(self.options.ignore_removes);
        if let Some(column) = &self.options.key {
            builder = builder.key(column);
        }
        let Some(opened) = self.stop.run_until_cancelled(builder.open()).await else {
            return Ok(());
        };
        let mut consumer = opened.map_err(failure)?;
        if let Some(gone) = consumer.missing_history() {
            warn(&format!(
                "versions {} to {} have expired",
                gone.start(),
                gone.end()
            ));
        }
        if !self.options.follow {
            let tip = self.tip(&consumer)?;
            if consumer.first_version() > tip + 1 {
                return Err(Failure::usage(format!(
                    "--start is beyond the latest version, {tip}; wait for it with --follow"
                )));
            }
            consumer.end_after(tip);
        }
        while self.wants_more()
            && let Some(next) = self
                .stop
                .run_until_cancelled(consumer.receive_batch(self.left))
                .await
        {
            warn_of_retractions(consumer.has_retractions());
            match next {
                Ok(batch) => drop(self.write(batch).await?),
                Err(error) if error.kind() == ErrorKind::Closed => break,
                Err(error) => self.losses.report(error).map_err(failure)?,
            }
        }
        Ok(())
    }

    async fn read_subscription(
        &mut self,
        name: &SubscriptionName,
        start: StartAt,
    ) -> Result<(), Failure> {
        self.with_printer(Printer::resume).await?;
        let Some(opened) = self
            .stop
            .run_until_cancelled(self.subscribe(name, start))
            .await
        else {
            return Ok(());
        };
        let (mut subscription, tip) = opened?;
        let delivered = self.deliver(&mut subscription, tip).await;
        // What was written is acknowledged and saved, also after a failure.
        let acknowledged = self.acknowledge().await;
        let closed = match within(STOP_GRACE, self.stop, subscription.close()).await {
            Some(closed) => closed.map_err(failure),
            None => Err(Failure::runtime(
                "interrupted while the store didn't answer; the next run may repeat the last messages",
            )),
        };
        delivered.and(acknowledged).and(closed)
    }

    /// Opens the subscription, and also returns the version to stop after.
    async fn subscribe(
        &self,
        name: &SubscriptionName,
        start: StartAt,
    ) -> Result<(QueueSubscription, Option<u64>), Failure> {
        let Self { queue, options, .. } = self;
        let tip = match options.follow {
            true => None,
            false => {
                let at_tip = queue.consumer().start(StartAt::Latest).rows(options.rows);
                Some(self.tip(&at_tip.open().await.map_err(failure)?)?)
            }
        };
        let mut builder = queue
            .subscription(&name.to_string())
            .start(start)
            .keys(options.prints_keys())
            .rows(options.rows)
            .initial_inflight_bytes(INFLIGHT_BYTES)
            .skip_change_commits(options.skip_change_commits)
            .ignore_removes(options.ignore_removes)
            .lease(options.lease_seconds.as_duration())
            .ack_interval(Duration::from_millis(options.ack_interval_ms));
        if let Some(subscription_type) = options.subscription_type {
            builder = builder.subscription_type(subscription_type);
        }
        if let Some(column) = &options.key {
            builder = builder.key(column);
        }
        Ok((builder.open().await.map_err(failure)?, tip))
    }

    async fn deliver(
        &mut self,
        subscription: &mut QueueSubscription,
        tip: Option<u64>,
    ) -> Result<(), Failure> {
        // Versions without messages move the cursor and deliver nothing, so the tip is checked by
        // time.
        let mut checks = interval(TIP_CHECK_INTERVAL);
        while self.wants_more() {
            let next = tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                _ = checks.tick() => {
                    self.acknowledge().await?;
                    if let Some(tip) = tip {
                        let is_reached = self.stop.run_until_cancelled(subscription.is_acknowledged_through(tip));
                        if is_reached.await.unwrap_or(Ok(true)).map_err(failure)? {
                            break;
                        }
                    }
                    checks.reset();
                    continue;
                }
                next = subscription.receive_batch(self.left) => next,
                // One sync serves all deliveries that were ready.
                () = std::future::ready(()), if !self.written.is_empty() => {
                    self.acknowledge().await?;
                    continue;
                }
            };
            match next {
                Ok(batch) => {
                    warn_of_retractions(batch.has_retractions());
                    let receipt = self.write(batch).await?;
                    self.written.extend(receipt);
                    if !self.is_to_a_file() {
                        self.acknowledge().await?;
                    }
                }
                Err(error) => self.losses.report(error).map_err(failure)?,
            }
        }
        Ok(())
    }

    /// The latest version when `consumer` was opened.
    fn tip(&self, consumer: &QueueConsumer) -> Result<u64, Failure> {
        consumer.latest_version().ok_or_else(|| {
            let place = self.queue.url();
            Failure::runtime(format!(
                "there is no table at {place}; check --lake-path, or wait for it with --follow"
            ))
        })
    }

    fn wants_more(&self) -> bool {
        self.left > 0 && self.printer.is_some()
    }

    fn is_to_a_file(&self) -> bool {
        self.printer
            .as_ref()
            .is_none_or(|printer| printer.output.is_file())
    }

    /// Acknowledges what was written, once a file has it on its disk.
    async fn acknowledge(&mut self) -> Result<(), Failure> {
        // Take the receipts first: after a failed sync, the next sync may succeed without the
        // bytes.
        let written = std::mem::take(&mut self.written);
        let needs_sync = !written.is_empty() && self.is_to_a_file();
        if !needs_sync
            || self
                .with_printer(|printer| printer.output.sync())
                .await?
                .is_some()
        {
            written.iter().for_each(Receipt::ack);
        }
        Ok(())
    }

    /// Prints a batch, and returns its receipt if all of it was written. If not, no more messages
    /// are wanted.
    async fn write(&mut self, batch: MessageBatch) -> Result<Option<Receipt>, Failure> {
        let count = batch.len();
        let receipt = self
            .with_printer(move |printer| printer.print(&batch).map(|()| batch.into_receipt()))
            .await?;
        self.left = if receipt.is_some() {
            self.left - count
        } else {
            0
        };
        Ok(receipt)
    }

    /// Runs `work` on another thread, so that a slow reader or disk holds up neither leases nor
    /// signals. Returns `None` if it wasn't done. A reader that has seen enough, such as `head`, is
    /// no failure.
    async fn with_printer<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Printer) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>, Failure> {
        let Some(mut printer) = self.printer.take() else {
            return Ok(None);
        };
        let working = spawn_blocking(move || (work(&mut printer), printer));
        let Some(ended) = within(WRITE_GRACE, self.stop, working).await else {
            return Ok(None);
        };
        let (done, printer) = ended.map_err(|error| cannot_write(error.into()))?;
        self.printer = Some(printer);
        match done {
            Ok(done) => Ok(Some(done)),
            Err(error) if has_reader_left(&error) => Ok(None),
            Err(error) => Err(cannot_write(error)),
        }
    }
}

fn cannot_write(error: io::Error) -> Failure {
    Failure::runtime(format!("standard output could not be written: {error}"))
}

fn failure(error: Error) -> Failure {
    if error.kind() == ErrorKind::Broken {
        Failure {
            exit: Exit::Lossy,
            ..error.into()
        }
    } else {
        error.into()
    }
}
