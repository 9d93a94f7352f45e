//! `s3mq stats`.

use std::collections::btree_map::{BTreeMap, Entry};
use std::time::Duration;

use clap::Args as ClapArgs;
use tokio::time::sleep;

use crate::base::exit::{Exit, Failure};
use crate::base::units::grouped;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::StorageArgs;
use crate::console::metrics::MetricsArgs;
use crate::console::process::signals;
use crate::console::terminal::{eprint_warning, print_json, print_verbatim};
use crate::report::queue_text::{held_back_warning, summary_lines};
use crate::report::text_table_pointing_to;
use crate::transport::delta::connect_store;
use s3mq_queue::admin::{Monitor, SubscriptionStats};
use s3mq_queue::storage::LakePath;
use s3mq_queue::{Error, ErrorKind, Queue, SubscriptionName};

/// The pause between two readings for the metrics, whoever scrapes them.
const METRICS_INTERVAL: Duration = Duration::from_secs(15);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

const METRICS_HELP: &str = "Serve each subscription's backlog, oldest age and number of consumers \
    to Prometheus at http://ADDRESS/metrics, until interrupted. The store is read every 15 s, \
    however many scrape. On S3, that costs about $1 a month, and up to $2 more for each \
    subscription of a few consumers. --watch reads 15 times as often";

/// Show the backlog and the consumers of each subscription of a queue
///
/// The counts are exact. They are read from the store, so no consumer has to be running.
/// Without --json, --watch and --subscription, it also describes the whole queue, for which it
/// reads the last checkpoint and the log entries after it.
///
/// `backlog` counts the messages that aren't acknowledged, and `oldest` is the time since the first
/// of them was committed. `unacknowledged` counts those that were passed to handlers or are next in
/// line. These lie between the positions `acknowledged until` and `read until`. `versions behind`
/// counts from `acknowledged until` to the end of the queue. `ack holes` are the gaps that
/// unacknowledged messages leave in the cursor. `consumers` counts those whose lease holds, and
/// `last heard` is the time since each of them renewed it. An idle consumer does so every 15 s.
#[derive(Debug, ClapArgs)]
#[command(mut_arg("metrics_listen", |option| option.help(METRICS_HELP)))]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// Which subscription [default: all]
    #[arg(long, value_name = "NAME")]
    subscription: Option<SubscriptionName>,

    /// Print the figures every second, until interrupted
    #[arg(long)]
    watch: bool,

    /// Print a line of JSON for each subscription
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    metrics: MetricsArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let stop = signals::stop_token()?;
    unless_interrupted(&stop, show(args)).await
}

async fn show(args: Args) -> Result<Exit, Failure> {
    let store = connect_store(args.storage.resolve_lake(&args.lake_path)?).await?;
    let queue = Queue::at(&store, args.lake_path.prefix.clone())?;
    args.metrics.serve(&queue).map_err(Failure::usage_from)?;
    let mut reader = Reader {
        queue: &queue,
        only: args.subscription.as_ref(),
        monitors: BTreeMap::new(),
    };
    let all_stats = reader.read().await?.show(&queue, args.json)?;
    if args.metrics.is_given() {
        serve(&mut reader, &args).await
    }
    if args.watch {
        loop {
            sleep(WATCH_INTERVAL).await;
            reader.read().await?.show(&queue, args.json)?;
        }
    }

    if !args.json && args.subscription.is_none() {
        print_summary(&queue).await;
    }
    warn_of_held_back(&queue, &all_stats).await;
    Ok(Exit::Ok)
}

/// Keeps the metrics up to date. No error ends this, since the alerts that rely on it would end
/// too.
async fn serve(reader: &mut Reader<'_>, args: &Args) -> ! {
    let interval = if args.watch {
        WATCH_INTERVAL
    } else {
        METRICS_INTERVAL
    };
    loop {
        sleep(interval).await;
        let error = match reader.read().await {
            Ok(reading) if args.watch => reading.show(reader.queue, args.json).err(),
            Ok(reading) => reading.first_error,
            Err(error) => {
                // Old figures would pass for current ones.
                reader.queue.show_in_metrics(&[]);
                Some(error)
            }
        };
        if let Some(error) = error {
            eprint_warning(&Failure::from(error).message);
        }
    }
}

/// Reads the subscriptions of a queue repeatedly.
struct Reader<'a> {
    queue: &'a Queue,
    only: Option<&'a SubscriptionName>,
    monitors: BTreeMap<String, Monitor>,
}

struct Reading {
    /// The subscriptions that could be read.
    all_stats: Vec<SubscriptionStats>,
    first_error: Option<Error>,
}

impl Reader<'_> {
    /// Reads each subscription, and updates the metrics.
    async fn read(&mut self) -> Result<Reading, Error> {
        let names = match self.only {
            Some(name) => vec![name.to_string()],
            None => self.queue.subscriptions().await?,
        };
        let mut all_stats = Vec::new();
        let mut first_error = None;
        for name in names {
            let monitor = match self.monitors.entry(name.clone()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.queue.monitor(&name)?),
            };
            match monitor.stats().await {
                Ok(stats) => all_stats.push(stats),
                Err(error) if is_of_the_store(&error) => return Err(error),
                Err(error) if first_error.is_none() => first_error = Some(error),
                Err(error) => eprint_warning(&Failure::from(error).message),
            }
        }
        self.queue.show_in_metrics(&all_stats);
        Ok(Reading {
            all_stats,
            first_error,
        })
    }
}

impl Reading {
    /// Prints the subscriptions, and returns them unless one could not be read.
    fn show(self, queue: &Queue, as_json: bool) -> Result<Vec<SubscriptionStats>, Error> {
        if as_json {
            for stats in &self.all_stats {
                print_json(stats);
            }
        } else if !self.all_stats.is_empty() {
            print_table(&self.all_stats);
            print_dead_consumers(&self.all_stats);
        } else if self.first_error.is_none() {
            print_verbatim(&format!("{} has no subscriptions", queue.url()));
        }
        match self.first_error {
            Some(error) => Err(error),
            None => Ok(self.all_stats),
        }
    }
}

/// Whether the next subscription would fail in the same way, perhaps after the same timeout.
fn is_of_the_store(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Unavailable | ErrorKind::Credentials
    )
}

/// Describes the queue. A failure is only a warning, since the subscriptions are shown already.
async fn print_summary(queue: &Queue) {
    match queue.summarize().await {
        Ok(summary) => {
            print_verbatim("");
            for line in summary_lines(&summary) {
                print_verbatim(&line);
            }
        }
        // A subscription may be waiting for its table.
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => eprint_warning(&format!("cannot describe the queue: {error}")),
    }
}

/// Warns of each shown subscription that holds messages beyond the retention.
async fn warn_of_held_back(queue: &Queue, shown: &[SubscriptionStats]) {
    if shown.iter().all(|stats| stats.backlog == 0) {
        return;
    }
    let held_back = match queue.held_back().await {
        Ok(held_back) => held_back,
        Err(error) => {
            eprint_warning(&format!("cannot tell what retention keeps: {error}"));
            return;
        }
    };
    for behind in &held_back {
        if shown.iter().any(|stats| stats.name == behind.name) {
            eprint_warning(&held_back_warning(&queue.url(), behind));
        }
    }
}

fn print_table(all_stats: &[SubscriptionStats]) {
    let optional_columns = [
        "held by",
        "ack holes",
        "versions behind",
        "read until",
        "acknowledged until",
    ];
    let table = text_table_pointing_to("--json", all_stats.iter().map(row), &optional_columns);
    print_verbatim(table.trim_end());
}

/// The cells of a subscription's row, each with the heading of its column.
fn row(stats: &SubscriptionStats) -> Vec<(&'static str, String)> {
    vec![
        ("subscription", stats.name.to_string()),
        ("type", stats.subscription_type.to_string()),
        ("backlog", grouped(stats.backlog)),
        ("oldest", age_cell(stats.oldest_unacknowledged_seconds)),
        ("unacknowledged", grouped(stats.unacknowledged)),
        ("acknowledged until", stats.mark_delete_position.to_string()),
        ("read until", stats.read_position.to_string()),
        ("versions behind", grouped(stats.versions_behind)),
        ("ack holes", grouped(stats.ack_holes as u64)),
        ("consumers", stats.consumers.to_string()),
        ("last heard", last_heard_cell(stats)),
        (
            "held by",
            stats.held_by.clone().unwrap_or_else(|| "nobody".to_owned()),
        ),
    ]
}

/// The seconds since each consumer whose lease holds has renewed it: `0, 1 s`.
fn last_heard_cell(stats: &SubscriptionStats) -> String {
    let held = stats.leases.iter().filter(|lease| lease.is_held);
    let seconds: Vec<_> = held
        .map(|lease| lease.last_heard_seconds.to_string())
        .collect();
    if seconds.is_empty() {
        return "-".to_owned();
    }
    format!("{} s", seconds.join(", "))
}

fn print_dead_consumers(all_stats: &[SubscriptionStats]) {
    for stats in all_stats {
        for lease in stats.leases.iter().filter(|lease| !lease.is_held) {
            print_verbatim(&format!(
                "{}: {} was last heard of {} s ago, and its lease has run out",
                stats.name,
                lease.holder,
                grouped(lease.last_heard_seconds)
            ));
        }
    }
}

fn age_cell(seconds: Option<u64>) -> String {
    match seconds {
        Some(seconds) => format!("{} s", grouped(seconds)),
        None => "-".to_owned(),
    }
}
