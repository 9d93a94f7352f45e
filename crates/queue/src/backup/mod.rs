//! Copies a queue and its dead-letter queue while their producers and consumers run.
//!
//! The parts are read in such an order that each refers only to things that the later ones have:
//! the subscriptions, the end of the log, and the files that this log names. The dead letters come
//! after the subscriptions, so each message that a cursor counts as buried is among them. The lease
//! of maintenance keeps retention from deleting any of it.
//!
//! No reader can open an unfinished copy. The start of its log is written last, and until then an
//! extra entry at its end demands a reader feature that no client has.

mod copied_log;
mod destination;
mod inventory;
mod source;
mod table_copy;
mod transfer;

use futures::FutureExt;
use futures::future::select_all;

pub use self::destination::BackupDestination;
use self::destination::Destination;
use self::source::Source;
use self::table_copy::TableCopy;
use crate::error::CoreError;
use crate::log::lake::Lake;

/// The copy of one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedTable {
    /// The URL of the table.
    pub from: String,
    /// The URL or the directory of the copy.
    pub to: String,
    /// The newest version in the copy.
    pub version: u64,
    /// How many objects the copy has.
    pub objects: u64,
    /// The total size of those objects.
    pub bytes: u64,
    /// What the log refers to but the copy lacks, in words: lost or damaged objects, and files
    /// outside the table.
    pub damage: Vec<String>,
}

/// How far a stage of a backup has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupProgress {
    /// The URL of the table.
    pub table: String,
    /// What the stage copies, such as "log entries".
    pub unit: &'static str,
    /// How many of them are copied.
    pub done: u64,
    /// How many there are.
    pub total: u64,
}

pub(crate) type Report<'a> = &'a mut (dyn FnMut(BackupProgress) + Send);

/// Copies the queue, and its dead-letter queue if it has one, into folders of their own names.
pub(crate) async fn back_up(
    lake: &Lake,
    destination: BackupDestination,
    report: Report<'_>,
) -> Result<Vec<CopiedTable>, CoreError> {
    let destination = Destination::new(destination)?;
    destination.refuse_unless_free().await?;

    let Some(queue) = Source::hold(lake).await? else {
        return Err(CoreError::NoTable(lake.describe()));
    };
    // Another backup may have filled the place while this one has waited for the lease.
    destination.refuse_unless_free().await?;
    let mut sources = vec![queue];
    sources.extend(Source::hold(&lake.dead_letters()?).await?);

    let lost_lease = select_all(sources.iter().map(|source| source.lost_lease().boxed()));
    let copied = tokio::select! {
        biased;
        (error, ..) = lost_lease => return Err(error),
        copied = copy_all(&sources, &destination, report) => copied?,
    };
    for source in sources {
        source.release().await;
    }
    Ok(copied)
}

async fn copy_all(
    sources: &[Source],
    destination: &Destination,
    report: Report<'_>,
) -> Result<Vec<CopiedTable>, CoreError> {
    let mut copies = Vec::new();
    for source in sources {
        let mut copy = TableCopy::begin(source, destination).await?;
        copy.fill(report).await?;
        copies.push(copy);
    }
    for source in sources {
        source.confirm_lease().await?;
    }

    // The queue's copy is finished last, so that it is never readable without its dead letters.
    let mut copied = Vec::new();
    for copy in copies.into_iter().rev() {
        copied.push(copy.finish().await?);
    }
    copied.reverse();
    Ok(copied)
}
