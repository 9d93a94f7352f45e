//! `s3mq backup`.

use std::path::PathBuf;
use std::str::FromStr;

use clap::Args as ClapArgs;
use indicatif::HumanBytes;
use s3mq_queue::Queue;
use s3mq_queue::admin::{BackupDestination, BackupProgress, CopiedTable};
use s3mq_queue::storage::LakePath;

use crate::base::exit::{Exit, Failure};
use crate::base::units::grouped;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::StorageArgs;
use crate::console::process::signals;
use crate::console::terminal::{Progress, eprint_warning, print_verbatim};
use crate::transport::delta::connect_store;

/// Copy a queue with its subscriptions and dead letters, while it is in use
///
/// The queue and its dead-letter queue are copied to folders of their own names below the
/// destination. The backup waits for a running round of retention, and rounds wait for the backup.
/// Each object is read back and compared. No reader can open a copy that was interrupted.
///
/// To restore, copy the folders back with any tool.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// A new or empty directory, or an empty s3://BUCKET/PATH on the same store
    #[arg(long, value_name = "DESTINATION")]
    to: Place,

    #[command(flatten)]
    storage: StorageArgs,
}

#[derive(Clone, Debug)]
enum Place {
    Directory(PathBuf),
    Bucket(LakePath),
}

impl FromStr for Place {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.starts_with("s3://") || text.starts_with("s3a://") {
            return text.parse().map(Self::Bucket);
        }
        // These are a mistyped URL, another kind of URL, or standard output.
        if text.is_empty() || text == "-" || text.contains(":/") {
            return Err("give the path of a directory, or s3://BUCKET/PATH".to_owned());
        }
        Ok(Self::Directory(text.into()))
    }
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let stop = signals::stop_token()?;
    let tables = unless_interrupted(&stop, back_up(args)).await?;
    for table in &tables {
        print_verbatim(&format!(
            "copied {} up to version {} to {}: {} objects, {}",
            table.from,
            table.version,
            table.to,
            grouped(table.objects),
            HumanBytes(table.bytes)
        ));
    }
    refuse_damaged(&tables)?;
    Ok(Exit::Ok)
}

async fn back_up(args: Args) -> Result<Vec<CopiedTable>, Failure> {
    let store = connect_store(args.storage.resolve_lake(&args.lake_path)?).await?;
    let queue = Queue::at(&store, args.lake_path.prefix)?;
    let destination = match args.to {
        Place::Directory(path) => BackupDestination::Directory(path),
        Place::Bucket(path) => BackupDestination::Bucket {
            store: connect_store(args.storage.resolve_lake(&path)?)
                .await?
                .into(),
            prefix: path.prefix,
        },
    };

    let mut stage = None;
    let mut bar = None;
    let mut show = |progress: BackupProgress| {
        let current = Some((progress.table.clone(), progress.unit));
        if stage != current {
            stage = current;
            // The last stage's bar must be gone before the next one appears.
            bar = None;
        }
        let total = Some(progress.total);
        let bar =
            bar.get_or_insert_with(|| Progress::new(&progress.table, total, progress.unit, false));
        bar.set_done(progress.done);
    };
    Ok(queue.back_up(destination, &mut show).await?)
}

/// How many faults of a table are named.
const MAX_NAMED: usize = 20;

/// Fails if a copy lacks something that its log refers to.
fn refuse_damaged(tables: &[CopiedTable]) -> Result<(), Failure> {
    let mut faults = Vec::new();
    for table in tables {
        faults.extend(table.damage.iter().map(|fault| (&table.from, fault)));
    }
    let Some(((table, first), others)) = faults.split_first() else {
        return Ok(());
    };
    for (table, fault) in others.iter().take(MAX_NAMED) {
        eprint_warning(&format!("{table}: {fault}"));
    }
    let more = match others.len() {
        0 => String::new(),
        count => format!(
            ", and {} more are missing or damaged",
            grouped(count as u64)
        ),
    };
    Err(Failure {
        exit: Exit::Lossy,
        message: format!(
            "the copy of {table} has only what its folder still had: {first}{more}; keep your \
             earlier backups"
        ),
    })
}
