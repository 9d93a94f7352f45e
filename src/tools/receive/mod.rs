//! Prints a table's messages to standard output. A subscription acknowledges a message only after
//! it is written, and after a file is synced or a pipe's reader has handled it. After a failure,
//! messages may therefore be repeated, but none are skipped.

mod losses;
mod output;
mod pipe;
mod print;

use std::future::poll_fn;
use std::io::{self, IsTerminal};
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::interval;
use tokio_util::sync::CancellationToken;

use self::losses::Losses;
use self::output::has_reader_left;
use self::print::{Format, LineFeeds, Printer};
use super::{STOP_GRACE, mark_if_interrupted, parse_key_delimiter, run_with_grace};
use crate::base::exit::{Exit, Failure};
use crate::base::units::{Seconds, count, parse_ms};
use crate::console::metrics::MetricsArgs;
use crate::console::terminal::eprint_warning;
use crate::spec::setting::{Setting, SettingArg};
use s3mq_queue::admin::Problem;
use s3mq_queue::{
    Error, ErrorKind, MessageBatch, Queue, QueueConsumer, QueueSubscription, StartAt,
    SubscriptionControl, SubscriptionName, SubscriptionType,
};

/// The initial prefetch limit, in bytes of data files. The consumer raises it if that improves the
/// throughput.
const INFLIGHT_BYTES: usize = 20 << 20;
/// How often a subscription is checked for having reached the tip: the version that was the latest
/// at the start.
const TIP_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How long a write may go on after a signal, so that the output ends with a whole message.
const WRITE_GRACE: Duration = Duration::from_secs(1);
/// How long the reader of a pipe may take nothing before a warning.
const READER_WARNING_AFTER: Duration = Duration::from_secs(5);

/// Which messages are printed, and how.
#[derive(Debug, clap::Args)]
pub(crate) struct ReceiveOptions {
    /// Stop after this many messages
    #[arg(long, short, value_name = "COUNT", value_parser = count::<u64>(1..))]
    count: Option<u64>,

    /// Wait for new messages, and for the table if there is none yet [default: stop at the version
    /// that is the latest at the start, once all consumers of a subscription have acknowledged it]
    #[arg(long, short)]
    follow: bool,

    /// How messages are printed [default: lines, but a subscription stops before a message that has
    /// a line feed, unless the output is a terminal]
    #[arg(long, value_enum)]
    format: Option<Format>,

    /// Print each message after its key and DELIMITER; \t is a tab. JSON always has the key
    #[arg(long, short = 'K', value_name = "DELIMITER", value_parser = parse_key_delimiter)]
    key_delimiter: Option<String>,

    /// Whether a table with a column `data` is printed as whole rows, or as that column alone. A
    /// subscription keeps its first choice [default: rows if another writer's table has further
    /// columns]
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    rows: Option<bool>,

    /// The column that holds each row's key, if the table doesn't name one. A subscription
    /// remembers this choice
    #[arg(long, value_name = "COLUMN")]
    key: Option<String>,

    /// Resume this subscription, or create it at --start, and acknowledge each message once it is
    /// on disk, or once the reader of a pipe has come back for more
    #[arg(long, value_name = "NAME")]
    pub(crate) subscription: Option<SubscriptionName>,

    /// How the subscription's messages are divided among its consumers [default: its current type,
    /// or exclusive for a new one]
    #[arg(long, value_enum)]
    subscription_type: Option<SubscriptionType>,

    /// How long the messages of a crashed or frozen consumer stay reserved for it
    #[arg(long, setting = Setting::LeaseSeconds)]
    lease_seconds: Option<Seconds>,

    /// Longest time between two saves of acknowledgements; never more than a third of
    /// --lease-seconds
    #[arg(long, setting = Setting::AckIntervalMs, value_parser = parse_ms)]
    ack_interval_ms: u64,

    /// Pass over each version that deletes, updates or restores rows, with a warning, instead of
    /// stopping. No row comes twice, but new rows of such a version are left out too. Overrides
    /// --ignore-removes
    #[arg(long)]
    skip_change_commits: bool,

    /// Continue past a version that removes rows, instead of stopping. The rows that it rewrites
    /// come again, and `--start earliest` also delivers rows that were deleted since
    #[arg(long)]
    ignore_removes: bool,

    #[command(flatten)]
    metrics: MetricsArgs,
}

impl ReceiveOptions {
    fn prints_keys(&self) -> bool {
        self.key_delimiter.is_some() || self.format == Some(Format::Json)
    }

    fn printer(&self) -> io::Result<Printer> {
        // A reader would take such a message for two, and a subscription would acknowledge it.
        let stops =
            self.subscription.is_some() && self.format.is_none() && !io::stdout().is_terminal();
        let line_feeds = if stops {
            LineFeeds::Stop
        } else {
            LineFeeds::Warn
        };
        let format = self.format.unwrap_or(Format::Lines);
        Printer::new(format, self.key_delimiter.clone(), line_feeds)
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
    let queue = queue.bound_to_one_table();
    let printer = options.printer().map_err(cannot_write)?;
    let is_within_message = printer.is_within_message();

    let remaining = options.count.map_or(usize::MAX, |count| count as usize);
    options.metrics.serve(&queue).map_err(Failure::usage_from)?;
    let mut receiver = Receiver {
        queue,
        options,
        stop,
        printer: Some(printer),
        has_warned_of_reader: false,
        remaining,
        losses: Losses::default(),
    };
    let result = match &options.subscription {
        None => receiver.read_table(start).await,
        Some(name) => receiver.read_subscription(name, start).await,
    };
    if stop.is_cancelled() && is_within_message.load(Relaxed) {
        eprint_warning(
            "the last message on standard output is cut, since it is larger than the pipe and the \
             reader didn't take it in time",
        );
    }
    choose_exit(result, &receiver.losses, stop)
}

/// Chooses the exit status of `receive`. A signal takes precedence over a failure, and a failure
/// over lost messages.
fn choose_exit(
    result: Result<(), Failure>,
    losses: &Losses,
    stop: &CancellationToken,
) -> Result<Exit, Failure> {
    let loss_summary = losses.summary();
    if !stop.is_cancelled() && result.is_ok() {
        return match loss_summary {
            None => Ok(Exit::Ok),
            Some(message) => Err(Failure {
                exit: Exit::Lossy,
                message,
            }),
        };
    }

    // The summary of the losses is printed even after a signal or a failure, because the warnings
    // about each loss may be days old.
    if let Some(summary) = &loss_summary {
        eprint_warning(summary);
    }
    match result {
        Ok(()) => Ok(Exit::Interrupted),
        Err(failure) => Err(mark_if_interrupted(failure, stop)),
    }
}

/// Takes batches from a table or a subscription, and hands them to the printer.
struct Receiver<'a> {
    queue: Queue,
    options: &'a ReceiveOptions,
    stop: &'a CancellationToken,
    /// The printer; `None` once a blocked write has been abandoned after a signal.
    printer: Option<Printer>,
    has_warned_of_reader: bool,
    /// How many messages are still wanted.
    remaining: usize,
    losses: Losses,
}

fn warn_once_of_retractions() {
    static WARNED: std::sync::Once = std::sync::Once::new();
    WARNED.call_once(|| {
        eprint_warning("the table has retractions (rows with diff < 0), which are not printed")
    });
}

impl Receiver<'_> {
    /// Prints the table's messages without a subscription, so nothing is acknowledged.
    async fn read_table(&mut self, start: StartAt) -> Result<(), Failure> {
        let opening = self.open_consumer(start);
        let Some(opened) = self.stop.run_until_cancelled(opening).await else {
            return Ok(());
        };
        let mut consumer = opened?;

        while self.wants_more() {
            let receiving = consumer.receive_batch(self.remaining);
            let Some(next) = self.stop.run_until_cancelled(receiving).await else {
                break;
            };
            if consumer.has_retractions() {
                warn_once_of_retractions();
            }
            match next {
                Ok(batch) => self.write(batch).await?,
                Err(error) if error.kind() == ErrorKind::Closed => break,
                Err(error) => self.losses.report(error).map_err(queue_failure)?,
            }
        }
        Ok(())
    }

    /// Opens a consumer of the table. Without `--follow`, it stops after the version that is the
    /// latest now.
    async fn open_consumer(&self, start: StartAt) -> Result<QueueConsumer, Failure> {
        let mut builder = self
            .queue
            .consumer()
            .start(start)
            .keys(self.options.prints_keys())
            .initial_inflight_bytes(INFLIGHT_BYTES)
            .skip_change_commits(self.options.skip_change_commits)
            .ignore_removes(self.options.ignore_removes);
        if let Some(rows) = self.options.rows {
            builder = builder.rows(rows);
        }
        if let Some(column) = &self.options.key {
            builder = builder.key(column);
        }
        let mut consumer = builder.open().await.map_err(queue_failure)?;

        if let Some(expired) = consumer.missing_history() {
            eprint_warning(&format!(
                "versions {} to {} have expired",
                expired.start(),
                expired.end()
            ));
        }
        if !self.options.follow {
            let tip = consumer.latest_version().ok_or_else(|| self.no_table())?;
            if consumer.first_version() > tip + 1 {
                return Err(Failure::usage(format!(
                    "--start is beyond the latest version, {tip}; wait for it with --follow"
                )));
            }
            consumer.end_after(tip);
        }
        Ok(consumer)
    }

    /// Prints and acknowledges a subscription's messages, and then closes the subscription.
    async fn read_subscription(
        &mut self,
        name: &SubscriptionName,
        start: StartAt,
    ) -> Result<(), Failure> {
        self.with_printer(Printer::resume).await?;
        let opening = self.subscribe(name, start);
        let Some(opened) = self.stop.run_until_cancelled(opening).await else {
            return Ok(());
        };
        let (mut subscription, tip) = opened?;
        let delivered = self.deliver(&mut subscription, tip).await;

        // Even after a failure, the messages that were written are acknowledged, and closing the
        // subscription saves the acknowledgements.
        let acknowledged = run_with_grace(WRITE_GRACE, self.stop, self.acknowledge_all()).await;
        let acknowledged = acknowledged.unwrap_or(Ok(()));
        let closed = match run_with_grace(STOP_GRACE, self.stop, subscription.close()).await {
            Some(closed) => closed.map_err(queue_failure),
            None => Err(Failure::runtime(
                "interrupted while the store didn't answer; \
                 the next run may repeat the last messages",
            )),
        };
        delivered.and(acknowledged).and(closed)
    }

    /// Opens the subscription, and also returns the version to stop after, unless `--follow` was
    /// given.
    async fn subscribe(
        &self,
        name: &SubscriptionName,
        start: StartAt,
    ) -> Result<(QueueSubscription, Option<u64>), Failure> {
        let Self { queue, options, .. } = self;
        let mut builder = queue
            .subscription(&name.to_string())
            // No subscription is created at a mistyped path.
            .needs_table(!options.follow)
            .start(start)
            .keys(options.prints_keys())
            .initial_inflight_bytes(INFLIGHT_BYTES)
            .skip_change_commits(options.skip_change_commits)
            .ignore_removes(options.ignore_removes)
            .ack_interval(Duration::from_millis(options.ack_interval_ms));
        if let Some(lease) = options.lease_seconds {
            builder = builder.lease(lease.as_duration());
        }
        if let Some(subscription_type) = options.subscription_type {
            builder = builder.subscription_type(subscription_type);
        }
        if let Some(rows) = options.rows {
            builder = builder.rows(rows);
        }
        if let Some(column) = &options.key {
            builder = builder.key(column);
        }
        let subscription = match builder.open().await {
            Ok(subscription) => subscription,
            Err(error) if error.problem() == Problem::NoTable => return Err(self.no_table()),
            Err(error) => return Err(queue_failure(error)),
        };
        if options.follow {
            return Ok((subscription, None));
        }
        let tip = subscription
            .latest_version()
            .ok_or_else(|| self.no_table())?;
        Ok((subscription, Some(tip)))
    }

    /// Prints batches until no more are wanted, a signal comes, or the subscription reaches `tip`.
    async fn deliver(
        &mut self,
        subscription: &mut QueueSubscription,
        tip: Option<u64>,
    ) -> Result<(), Failure> {
        let control = subscription.control();
        // Only a timer notices that the other members have reached the tip.
        let mut tip_checks = interval(TIP_CHECK_INTERVAL);
        let mut awaits_own_cursor = true;
        while self.wants_more() {
            let next = tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                _ = tip_checks.tick() => {
                    self.with_printer(Printer::sync).await?;
                    if self.is_finished(subscription, tip).await? {
                        break;
                    }
                    tip_checks.reset();
                    continue;
                }
                next = subscription.receive_batch(self.remaining) => next,
                // This branch runs only when no batch is ready, so that one sync of the file covers
                // all batches that arrived back to back.
                () = std::future::ready(()), if self.has_unacknowledged() => {
                    let stalled_for = self.acknowledge().await?;
                    // With `--follow`, more messages will come, so a slow reader is no failure.
                    if !self.options.follow {
                        self.refuse_stalled_reader(stalled_for)?;
                    }
                    continue;
                }
                () = cursor_passed(&control, tip), if awaits_own_cursor => {
                    awaits_own_cursor = false;
                    if self.is_finished(subscription, tip).await? {
                        break;
                    }
                    continue;
                }
            };
            match next {
                Ok(batch) => {
                    if batch.has_retractions() {
                        warn_once_of_retractions();
                    }
                    awaits_own_cursor = tip.is_some_and(|tip| batch.position().version <= tip);
                    self.write(batch).await?;
                }
                Err(error) => self.losses.report(error).map_err(queue_failure)?,
            }
        }
        Ok(())
    }

    /// Whether all messages up to `tip` are acknowledged, or a signal has interrupted this check.
    /// Without a tip, a subscription is never finished.
    async fn is_finished(
        &self,
        subscription: &mut QueueSubscription,
        tip: Option<u64>,
    ) -> Result<bool, Failure> {
        let Some(tip) = tip else {
            return Ok(false);
        };
        let checking = subscription.is_acknowledged_through(tip);
        match self.stop.run_until_cancelled(checking).await {
            Some(is_acknowledged) => is_acknowledged.map_err(queue_failure),
            None => Ok(true),
        }
    }

    fn no_table(&self) -> Failure {
        let url = self.queue.url();
        Failure::runtime(format!(
            "there is no table at {url}; check --lake-path, or wait for it with --follow"
        ))
    }

    fn wants_more(&self) -> bool {
        self.remaining > 0 && self.printer.is_some()
    }

    fn has_unacknowledged(&self) -> bool {
        self.printer
            .as_ref()
            .is_some_and(Printer::has_unacknowledged)
    }

    /// Acknowledges what the output has safely. Returns how long its reader has taken nothing.
    async fn acknowledge(&mut self) -> Result<Duration, Failure> {
        let stalled_for = self.with_printer(Printer::acknowledge).await?;
        let stalled_for = stalled_for.unwrap_or_default();
        let warning_after = READER_WARNING_AFTER.min(self.stall_timeout() / 2);
        if stalled_for > warning_after && !self.has_warned_of_reader {
            self.has_warned_of_reader = true;
            eprint_warning(
                "waiting for the reader of standard output, since its messages are acknowledged \
                 only when it comes back for more",
            );
        }
        Ok(stalled_for)
    }

    async fn acknowledge_all(&mut self) -> Result<(), Failure> {
        while self.has_unacknowledged() {
            let stalled_for = self.acknowledge().await?;
            self.refuse_stalled_reader(stalled_for)?;
        }
        Ok(())
    }

    fn refuse_stalled_reader(&self, stalled_for: Duration) -> Result<(), Failure> {
        let timeout = self.stall_timeout();
        if stalled_for < timeout {
            return Ok(());
        }
        Err(Failure::runtime(format!(
            "the reader of standard output took nothing for {} s, so its unacknowledged messages \
             will come again; if it is only slow, raise --stall-timeout-seconds",
            timeout.as_secs_f64()
        )))
    }

    fn stall_timeout(&self) -> Duration {
        self.queue.store().config().stall_timeout
    }

    async fn write(&mut self, batch: MessageBatch) -> Result<(), Failure> {
        self.remaining -= batch.len();
        let printing = self.with_printer(move |printer| printer.print(batch));
        let Some(position) = printing.await?.flatten() else {
            return Ok(());
        };
        Err(Failure::runtime(format!(
            "the message {position} has a line feed, so a reader would take it for two; keep it \
             whole with --format json or length-prefixed, or give --format lines"
        )))
    }

    /// Runs `work` on another thread, so that a slow reader or disk delays neither lease renewal
    /// nor signal handling. Returns `None` if the work was abandoned after a signal, or if the
    /// reader has closed the pipe. Either ends the receiving, and is not a failure.
    async fn with_printer<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Printer) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>, Failure> {
        let Some(mut printer) = self.printer.take() else {
            return Ok(None);
        };
        let working = spawn_blocking(move || {
            let result = work(&mut printer);
            if result.is_err() {
                printer.abandon_pipe();
            }
            (result, printer)
        });
        let Some(joined) = run_with_grace(WRITE_GRACE, self.stop, working).await else {
            return Ok(None);
        };
        let (result, printer) = joined.map_err(|error| cannot_write(error.into()))?;
        self.printer = Some(printer);

        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if has_reader_left(&error) => {
                self.remaining = 0;
                Ok(None)
            }
            Err(error) => Err(cannot_write(error)),
        }
    }
}

/// Completes once this consumer's cursor is beyond `tip`. A version without messages advances the
/// cursor but yields no batch. That happens while `receive_batch` is polled, so this future has no
/// waker of its own, and must come after that call in a biased `select!`.
fn cursor_passed(control: &SubscriptionControl, tip: Option<u64>) -> impl Future<Output = ()> {
    poll_fn(move |_| {
        if tip.is_some_and(|tip| control.first_open_version() > tip) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
}

fn cannot_write(error: io::Error) -> Failure {
    Failure::runtime(format!("standard output could not be written: {error}"))
}

/// Converts an error of the queue. A broken table gets the same exit code as lost messages.
fn queue_failure(error: Error) -> Failure {
    if error.kind() == ErrorKind::Broken {
        Failure {
            exit: Exit::Lossy,
            ..error.into()
        }
    } else {
        error.into()
    }
}
