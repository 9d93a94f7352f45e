//! A table may be deleted and another one created in its place, where the same versions mean other
//! messages. So readers and writers are [bound](Lake::bound_to_one_table) to the id of the table that they
//! opened, and stop when they meet another id.
//!
//! Each s3mq commit records its table's id, so a reader of the log detects a replaced table without
//! extra requests.

use std::time::Duration;

use bytes::Bytes;
use s3mq_clock::BootInstant;
use tokio::task::JoinSet;

use super::access::creator_of;
use super::key_forms::MARKER;
use super::marker::mark_directory;
use super::open::{metadata_of_checkpoint, open};
use crate::error::CoreError;
use crate::log::entry::{Entry, Metadata};
use crate::log::lake::{Creator, Lake};

/// How often a writer checks that its table is still there. The store accepts commits to a log that
/// was deleted.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Fails if the table that `lake` is bound to was replaced by another table.
pub(crate) async fn refuse_replaced(lake: &Lake) -> Result<(), CoreError> {
    if lake.table_id().is_none() {
        return Ok(());
    }
    match open(lake).await {
        Err(error) if !error.is_broken_table() => Err(error),
        // The table can't be opened, perhaps because one of our commits has landed in a new table's
        // log and left a gap. So read the table's id without opening it.
        Err(_) => match metadata_of_broken_log(lake).await? {
            Some(table) => lake.found_table(&table.id, Creator::Unknown, 0),
            None => Ok(()),
        },
        Ok(_) => Ok(()),
    }
}

/// The `metaData` of a table that can't be opened, from its first entry or else its last
/// checkpoint.
pub(crate) async fn metadata_of_broken_log(lake: &Lake) -> Result<Option<Metadata>, CoreError> {
    match lake.read_entry(0).await? {
        Some(first) => Ok(Entry::parse(&first).ok().and_then(|first| first.metadata)),
        None => metadata_of_checkpoint(lake).await,
    }
}

/// Binds a reader to a table that didn't exist when the reader was opened. `entry` is the first one
/// that it has read.
pub(crate) async fn bind_to_new_table(
    lake: &Lake,
    version: u64,
    entry: &Entry,
) -> Result<(), CoreError> {
    if let Some(table) = &entry.metadata {
        return lake.found_table(&table.id, creator_of(table), version);
    }
    // Opening binds the reader. If that fails, the next entry brings another try.
    let _ = open(lake).await;
    Ok(())
}

/// Fails if the next entry that was read belongs to a table which has replaced the bound one.
pub(crate) async fn check_entry(lake: &Lake, entry: &Entry) -> Result<(), CoreError> {
    let Some(table) = lake.identity() else {
        return Ok(());
    };
    let unknown_id = entry.table_id.as_ref().filter(|id| !table.has(id));
    if unknown_id.is_some() {
        // Opening fails if the table was replaced. Otherwise the id is an alias of the bound table.
        open(lake).await?;
    }

    let new_id = entry.metadata.as_ref().map(|metadata| &metadata.id);
    let mut aliases = table.aliases.lock();
    aliases.extend(unknown_id.cloned());
    aliases.extend(new_id.cloned());
    Ok(())
}

/// Whether the log has a beginning: its first entry, or a checkpoint.
pub(crate) async fn has_table(lake: &Lake) -> Result<bool, CoreError> {
    Ok(lake.read_entry(0).await?.is_some() || !lake.list_checkpoints(None).await?.is_empty())
}

/// Marks the directory after a writer found its table deleted, so that `clean` may delete what was
/// written since.
pub(crate) async fn mark_remains(lake: &Lake) {
    let creator = lake.identity().map(|table| table.creator);
    if creator != Some(Creator::S3mq) {
        return;
    }
    // The marker of a `clean` that still runs must not be overwritten.
    let marker = lake.read_file(&lake.prefix().join(MARKER)).await;
    if !matches!(marker, Ok(None)) {
        return;
    }

    if let Err(error) = mark_directory(lake).await {
        tracing::warn!(
            "what is left at {} has to be deleted by hand: {error}",
            lake.describe()
        );
    }
}

/// Checks that a writer's table is still there, by reading an entry that the table had when it was
/// opened. The writer's latest commit would prove nothing, since it may have been made after the
/// table was deleted.
#[derive(Debug)]
pub(crate) struct IdentityCheck {
    version: u64,
    /// The entry's bytes at the last check. They are kept for comparison only if the entry doesn't
    /// record the table's id.
    known_entry: Option<Bytes>,
    checked: BootInstant,
    /// The check that runs in the background, so that it doesn't delay commits.
    running: JoinSet<Result<Self, CoreError>>,
}

impl IdentityCheck {
    /// `version` is a version that the table had when it was opened.
    pub(crate) fn new(version: u64, opened: BootInstant) -> Self {
        Self {
            version,
            known_entry: None,
            checked: opened,
            running: JoinSet::new(),
        }
    }

    /// Starts a check if one is due, without waiting for it. Fails if the previous check has found
    /// the table gone.
    pub(crate) fn keep_checking(&mut self, lake: &Lake) -> Result<(), CoreError> {
        match self.running.try_join_next() {
            Some(Ok(Ok(checked))) => *self = checked,
            Some(Ok(Err(gone @ CoreError::MadeAnew { .. }))) => return Err(gone),
            _ => {}
        }
        if self.running.is_empty() && self.checked.elapsed() >= CHECK_INTERVAL {
            self.checked = BootInstant::now();
            let lake = lake.clone();
            let mut copy = Self {
                known_entry: self.known_entry.clone(),
                ..Self::new(self.version, self.checked)
            };
            self.running.spawn(async move {
                copy.check(&lake).await?;
                Ok(copy)
            });
        }
        Ok(())
    }

    /// Fails with [`CoreError::MadeAnew`] if the bound table is gone or replaced.
    pub(crate) async fn check(&mut self, lake: &Lake) -> Result<(), CoreError> {
        self.checked = BootInstant::now();
        if lake.table_id().is_none() {
            return Ok(());
        }
        let Some(bytes) = lake.read_entry(self.version).await? else {
            return self.check_by_opening(lake).await;
        };

        let is_same_table =
            self.known_entry.as_ref() == Some(&bytes) || names_the_table(lake, &bytes);
        if !is_same_table {
            refuse_replaced(lake).await?;
            self.known_entry = Some(bytes);
        }
        Ok(())
    }

    /// Finds out why the entry is missing: the log was cleaned, or the table is gone.
    async fn check_by_opening(&mut self, lake: &Lake) -> Result<(), CoreError> {
        match open(lake).await {
            // Retention has cleaned the log, so later checks read a newer entry.
            Ok(opened) => {
                self.version = opened.version;
                self.known_entry = None;
            }
            Err(error) if error.is_broken_table() => {
                if !has_table(lake).await? {
                    mark_remains(lake).await;
                    return Err(lake.made_anew(self.version));
                }
                // A table exists, so opening may have failed only because retention deleted a file
                // meanwhile. Check the table's id again.
                refuse_replaced(lake).await?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Whether an entry says that it belongs to the bound table.
pub(crate) fn names_the_table(lake: &Lake, entry: &[u8]) -> bool {
    Entry::parse(entry).is_ok_and(|entry| entry.table_id.as_deref() == lake.table_id())
}
