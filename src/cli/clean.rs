//! `s3mq clean`.

use std::io::{IsTerminal, stdin};

use clap::{ArgGroup, Args as ClapArgs};
use futures::future::select_all;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::failure::Failure;
use super::storage::StorageArgs;
use super::transport::{TransportArgs, is_typed};
use crate::exit::{Exit, interrupted};
use crate::launch::fleet;
use crate::model::units::grouped;
use crate::output::console::{say, warn};
use crate::system::signals;
use crate::transport::delta::connect_store;
use s3mq_queue::storage::{LakePath, Prefix};
use s3mq_queue::{Lease, Queue};

/// Delete what s3mq wrote: one table, or everything below a prefix
///
/// Objects and tables that s3mq didn't create are left alone, and tables that a bench is using are
/// refused. Producers and consumers of a deleted table stop with an error, and what they write
/// until then is deleted too. The command also works on a store that is full.
#[derive(Debug, ClapArgs)]
#[command(group = ArgGroup::new("place").args(["lake_path", "prefix"]))]
pub(super) struct Args {
    /// The table: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: Option<LakePath>,

    /// Delete all of s3mq's tables below this prefix of the bucket, including real queues
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<Prefix>,

    /// Delete what a bench with this --run and its workers left in the bucket, except the results
    #[arg(long, value_name = "s3://BUCKET/PATH")]
    run: Option<LakePath>,

    /// Delete the results of --run too, so that its path can be used again
    #[arg(long, requires = "run")]
    results: bool,

    /// Don't prompt for confirmation
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    transport: TransportArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let stop = signals::watch(false)?;
    stop.run_until_cancelled(clean(args, &stop))
        .await
        .unwrap_or_else(|| Err(interrupted()))
}

async fn clean(args: Args, stop: &CancellationToken) -> Result<Exit, Failure> {
    let has_tables = args.lake_path.is_some() || args.prefix.is_some();
    // A variable must not widen the deletion of a table or a run.
    let is_asked = !(has_tables || args.run.is_some())
        || is_typed(|flag| flag == "transport" || flag.starts_with("kafka-"));
    let cluster = if is_asked {
        args.transport.clone().or_implied().cluster()?
    } else {
        None
    };
    if let Some(run) = &args.run {
        clean_run(&args, run).await?;
    }
    if let Some(cluster) = &cluster {
        let confirm = |found: &[String]| {
            found.iter().for_each(|line| say(line));
            let ask = || futures::executor::block_on(stop.run_until_cancelled(confirm()));
            Ok(args.yes || tokio::task::block_in_place(ask).ok_or_else(interrupted)??)
        };
        cluster.clean(confirm).await?;
    }
    if has_tables || (args.run.is_none() && cluster.is_none()) {
        clean_tables(args).await
    } else {
        Ok(Exit::Ok)
    }
}

async fn clean_run(args: &Args, run: &LakePath) -> Result<(), Failure> {
    let store = connect_store(args.storage.resolve_lake(run)?).await?;
    if !fleet::is_run(&store, &run.prefix).await? {
        say(&format!("{run} has no run of s3mq"));
        return Ok(());
    }
    say(&format!(
        "{run}: the objects of a run, {} its results",
        if args.results { "with" } else { "without" }
    ));
    match args.yes || confirm().await? {
        true => say(&format!(
            "deleted {} objects",
            fleet::clean(&store, &run.prefix, args.results).await?
        )),
        false => say("nothing was deleted"),
    }
    Ok(())
}

async fn clean_tables(args: Args) -> Result<Exit, Failure> {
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
    let queue = Queue::at(&store, place)?;
    let (place, is_prefix) = (queue.url(), args.prefix.is_some());
    let (tables, foreign) = queue.find_owned(is_prefix).await?;
    if tables.is_empty() {
        if let Some(foreign) = foreign.filter(|_| !is_prefix) {
            return Err(Failure::usage(format!(
                "{place} is no table of s3mq: it has {foreign}; tables below it are cleaned with --prefix"
            )));
        }
        say(&format!("{place} has no table of s3mq"));
        return Ok(Exit::Ok);
    }
    for (table, objects) in &tables {
        say(&format!("{}: {} objects", table.url(), grouped(*objects)));
    }
    if !args.yes && !confirm().await? {
        say("nothing was deleted");
        return Ok(Exit::Ok);
    }
    let holder = format!("clean, process {}", std::process::id());
    let locks = queue.lock_out_benches(is_prefix, &holder).await?;
    let deleted = tokio::select! {
        deleted = delete(&tables) => deleted,
        holder = superseded(&locks) => {
            Err(Failure::runtime(format!("{place} was taken over by {holder}; not everything was deleted")))
        }
    };
    for lock in locks {
        lock.release().await;
    }
    deleted?;
    say(&format!(
        "deleted {} objects",
        grouped(tables.iter().map(|(_, objects)| objects).sum())
    ));
    if let Some(foreign) = foreign {
        warn(&format!("{place} still has {foreign}"));
    }
    Ok(Exit::Ok)
}

async fn delete(tables: &[(Queue, u64)]) -> Result<(), Failure> {
    let tables: Vec<_> = tables.iter().map(|(table, _)| table.clone()).collect();
    Ok(Queue::delete_tables(&tables).await?)
}

/// Waits until another process takes over one of the locks, and returns its description of itself.
async fn superseded(locks: &[Lease]) -> String {
    if locks.is_empty() {
        return std::future::pending().await;
    }
    select_all(locks.iter().map(|lock| Box::pin(lock.superseded())))
        .await
        .0
}

async fn confirm() -> Result<bool, Failure> {
    if !stdin().is_terminal() {
        return Err(Failure::usage(
            "cannot prompt for confirmation: standard input is not a terminal; give --yes",
        ));
    }
    say("delete them? [y/N]");
    // The process can end while this thread still waits for an answer.
    let (answer, answered) = oneshot::channel();
    std::thread::spawn(move || answer.send(stdin().lines().next()));
    let answer = answered
        .await
        .ok()
        .flatten()
        .and_then(Result::ok)
        .unwrap_or_default();
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}
