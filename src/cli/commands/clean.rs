//! `s3mq clean`.

use std::io::{IsTerminal, stdin};

use clap::{ArgGroup, Args as ClapArgs};
use futures::future::select_all;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::base::exit::{Exit, Failure};
use crate::base::units::grouped;
use crate::cli::declarations::declared;
use crate::cli::flags::transport::TransportArgs;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::storage::StorageArgs;
use crate::console::process::signals;
use crate::console::terminal::{eprint_warning, print_verbatim};
use crate::run::launch::fleet;
use crate::transport::delta::connect_store;
use s3mq_queue::Queue;
use s3mq_queue::admin::Lease;
use s3mq_queue::storage::{LakePath, Prefix};

/// Delete what s3mq wrote: one queue, or everything below a prefix
///
/// Only the command line says what is deleted, and no variable does. Objects and tables that s3mq
/// didn't create are left alone, and queues that a bench is using are refused. Producers and
/// consumers of a deleted queue stop with an error, and what they write until then is deleted too.
/// The command also works on a store that is full.
#[derive(Debug, ClapArgs)]
#[command(group = ArgGroup::new("place").args(["lake_path", "prefix"]))]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: Option<LakePath>,

    /// Delete all of s3mq's queues below this prefix of the bucket, including real ones
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<Prefix>,

    /// Delete what a bench with this --run and its workers left in the bucket, except the results
    #[arg(long, value_name = "s3://BUCKET/PATH")]
    run: Option<LakePath>,

    /// Delete the results of --run too, so that its path can be used again
    #[arg(long)]
    results: bool,

    /// Don't prompt for confirmation
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    transport: TransportArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let stop = signals::stop_token()?;
    unless_interrupted(&stop, clean(args, given, &stop)).await
}

async fn clean(
    args: Args,
    given: &GivenOptions,
    stop: &CancellationToken,
) -> Result<Exit, Failure> {
    let has_tables = args.lake_path.is_some() || args.prefix.is_some();
    // A variable may say how to reach Kafka, but only a flag says that Kafka is to be cleaned.
    let may_clean_kafka =
        given.has_flag(|flag| flag == "transport" || declared(flag).is_only_for_kafka());
    let cluster = if may_clean_kafka {
        args.transport
            .clone()
            .with_implied_kafka(given)?
            .cluster()?
    } else {
        None
    };

    if let Some(run) = &args.run {
        clean_run(&args, run).await?;
    }
    if let Some(cluster) = &cluster {
        cluster
            .clean(|found| confirm_kafka_deletion(found, &args, stop))
            .await?;
    }
    if has_tables || (args.run.is_none() && cluster.is_none()) {
        clean_tables(args).await
    } else {
        Ok(Exit::Ok)
    }
}

/// Lists the topics and groups that were `found`, and blocks until the user has decided.
fn confirm_kafka_deletion(
    found: &[String],
    args: &Args,
    stop: &CancellationToken,
) -> Result<bool, Failure> {
    for line in found {
        print_verbatim(line);
    }
    if args.yes {
        return Ok(true);
    }
    let answer = unless_interrupted(stop, confirm());
    tokio::task::block_in_place(|| futures::executor::block_on(answer))
}

/// Deletes the objects that a fleet has left below its `--run` path.
async fn clean_run(args: &Args, run: &LakePath) -> Result<(), Failure> {
    let store = connect_store(args.storage.resolve_lake(run)?).await?;
    if !fleet::is_run(&store, &run.prefix).await? {
        print_verbatim(&format!("{run} has no run of s3mq"));
        return Ok(());
    }
    print_verbatim(&format!(
        "{run}: the objects of a run, {} its results",
        if args.results { "with" } else { "without" }
    ));
    if args.yes || confirm().await? {
        let scope = if args.results {
            fleet::CleanScope::WithResults
        } else {
            fleet::CleanScope::WithoutResults
        };
        let deleted = fleet::clean(&store, &run.prefix, scope).await?;
        print_verbatim(&format!("deleted {deleted} objects"));
    } else {
        print_verbatim("nothing was deleted");
    }
    Ok(())
}

/// Deletes the table at `--lake-path`, or s3mq's tables below `--prefix`.
async fn clean_tables(args: Args) -> Result<Exit, Failure> {
    let queue = open_place(&args).await?;
    let place = queue.url();
    let is_prefix = args.prefix.is_some();
    let (tables, foreign) = queue.find_owned(is_prefix).await?;
    if tables.is_empty() {
        if !is_prefix && let Some(foreign) = foreign {
            return Err(Failure::usage(format!(
                "{place} is no table of s3mq: it has {foreign}; tables below it are cleaned with \
                 --prefix"
            )));
        }
        print_verbatim(&format!("{place} has no table of s3mq"));
        return Ok(Exit::Ok);
    }

    for (table, objects) in &tables {
        print_verbatim(&format!("{}: {} objects", table.url(), grouped(*objects)));
    }
    if !args.yes && !confirm().await? {
        print_verbatim("nothing was deleted");
        return Ok(Exit::Ok);
    }

    let holder = format!("clean, process {}", std::process::id());
    let locks = queue.lock_out_benches(is_prefix, &holder).await?;
    let deleted = tokio::select! {
        biased;
        deleted = delete(&tables) => deleted,
        successor = superseded(&locks) => Err(Failure::runtime(format!(
            "{place} was taken over by {successor}; not everything was deleted"
        ))),
    };
    for lock in locks {
        lock.release().await;
    }
    deleted?;

    print_verbatim(&format!(
        "deleted {} objects",
        grouped(tables.iter().map(|(_, objects)| objects).sum())
    ));
    if let Some(foreign) = foreign {
        eprint_warning(&format!("{place} still has {foreign}"));
    }
    Ok(Exit::Ok)
}

/// Connects to the place that `--lake-path` or `--prefix` names.
async fn open_place(args: &Args) -> Result<Queue, Failure> {
    let bucket = args
        .lake_path
        .as_ref()
        .or(args.run.as_ref())
        .and_then(|path| path.bucket.as_deref());
    let store = connect_store(args.storage.resolve(bucket)?).await?;
    let place = match (&args.lake_path, &args.prefix) {
        (Some(path), _) => path.prefix.clone(),
        (None, Some(prefix)) => prefix.clone(),
        (None, None) => {
            return Err(Failure::usage(
                "give --lake-path, --prefix, --run or --kafka-bootstrap",
            ));
        }
    };
    Ok(Queue::at(&store, place)?)
}

async fn delete(tables: &[(Queue, u64)]) -> Result<(), Failure> {
    let tables: Vec<_> = tables.iter().map(|(table, _)| table.clone()).collect();
    Ok(Queue::delete_tables(&tables).await?)
}

/// Waits until another process takes over one of the locks, and returns the new holder's
/// description.
async fn superseded(locks: &[Lease]) -> String {
    if locks.is_empty() {
        return std::future::pending().await;
    }
    let takeovers = locks.iter().map(|lock| Box::pin(lock.superseded()));
    let (successor, ..) = select_all(takeovers).await;
    successor
}

/// Asks the user whether to delete what was listed.
async fn confirm() -> Result<bool, Failure> {
    if !stdin().is_terminal() {
        return Err(Failure::usage(
            "cannot prompt for confirmation: standard input is not a terminal; give --yes",
        ));
    }
    print_verbatim("delete them? [y/N]");

    // A detached thread reads the answer, so that the process can exit while the read blocks.
    let (sender, receiver) = oneshot::channel();
    std::thread::spawn(move || sender.send(stdin().lines().next()));
    let Ok(Some(Ok(answer))) = receiver.await else {
        return Ok(false);
    };
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}
