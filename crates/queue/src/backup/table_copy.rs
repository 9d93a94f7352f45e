//! The stages in which one table is copied.

use std::pin::pin;

use futures::stream::{self, Stream, StreamExt, TryStreamExt};
use serde_json::json;

use super::copied_log::CopiedLog;
use super::destination::Destination;
use super::inventory::Inventory;
use super::source::Source;
use super::transfer::{Outcome, Transfer};
use super::{BackupProgress, CopiedTable, Report};
use crate::error::CoreError;
use crate::log::entries::{Entries, ReadEntry};
use crate::log::entry::UNFINISHED_BACKUP;
use crate::table::key_forms::{ENTRY_DATES, MARKER};
use crate::table::marker::plain_marker;

/// How many objects are on their way at once.
const OBJECTS_AT_ONCE: usize = 64;

pub(super) struct TableCopy<'a> {
    source: &'a Source,
    transfer: Transfer,
    copied: CopiedTable,
}

impl<'a> TableCopy<'a> {
    /// Marks the table's folder below `parent` as unfinished.
    pub(super) async fn begin(source: &'a Source, parent: &Destination) -> Result<Self, CoreError> {
        let name = source.lake.prefix().path().filename().unwrap_or_default();
        let destination = parent.below(name)?;
        // This comes first, since it lets `clean` delete an unfinished copy.
        if source.is_made_by_s3mq {
            destination.write(MARKER, plain_marker()).await?;
        }
        let protocol = json!({ "protocol": {
            "minReaderVersion": 3,
            "minWriterVersion": 7,
            "readerFeatures": [UNFINISHED_BACKUP],
            "writerFeatures": [UNFINISHED_BACKUP],
        }});
        let entry = format!("{protocol}\n").into();
        destination.write(&extra_entry(source), entry).await?;

        let copied = CopiedTable {
            from: source.lake.describe(),
            to: destination.describe(),
            version: *source.versions.end(),
            objects: 0,
            bytes: 0,
            damage: Vec::new(),
        };
        Ok(Self {
            source,
            transfer: Transfer::new(&source.lake, destination),
            copied,
        })
    }

    pub(super) async fn fill(&mut self, report: Report<'_>) -> Result<(), CoreError> {
        let Source { lake, versions, .. } = self.source;
        let transfer = &self.transfer;
        let copied = &mut self.copied;
        let mut stages = Stages { copied, report };

        let mut state = Vec::new();
        for object in &self.source.state {
            state.push(transfer.write(&object.key, object.bytes.clone()));
        }
        stages.run_all("state objects", state.into_iter()).await?;

        let mut inventory = Inventory::begin(self.source).await?;
        let mut log = CopiedLog::new(self.source);
        let mut entries = Entries::new(lake, *versions.start()..versions.end() + 1);
        let mut oldest_entry = entries.next().await?;
        if let Some(read) = &oldest_entry {
            inventory.note_entry(lake, read);
            log.note(read);
        }
        let later_entries = stream::try_unfold(entries, next_entry).map(|read| {
            if let Ok(read) = &read {
                inventory.note_entry(lake, read);
                log.note(read);
            }
            async { transfer.entry(read?).await }
        });
        let total = versions.end() - versions.start();
        stages.run("log entries", total, later_entries).await?;

        if let Some(checkpoint) = log.follow_cleanup(transfer, stages.copied).await? {
            inventory.note_checkpoint(lake, checkpoint);
            oldest_entry = None;
        }
        let files = inventory.take_files(lake).into_iter();
        let files = files.map(|(key, wanted)| transfer.file(key, wanted));
        stages.run_all("files", files).await?;

        // A reader needs version 0 or a checkpoint to open the copy.
        let checkpoints = inventory.checkpoints.into_iter();
        let checkpoints = checkpoints.map(|(key, wanted)| transfer.file(key, wanted));
        let objects_before = stages.copied.objects;
        stages.run_all("checkpoints", checkpoints).await?;
        log.check_start(self.copied.objects > objects_before)?;
        self.copied.damage.extend(log.damage());
        self.copied.damage.extend(inventory.damage);
        let key = lake.prefix().join(ENTRY_DATES);
        self.copied.count(transfer.write(&key, log.dates()).await?);
        if let Some(read) = oldest_entry {
            self.copied.count(transfer.entry(read).await?);
        }
        Ok(())
    }

    /// Makes the copy readable.
    pub(super) async fn finish(self) -> Result<CopiedTable, CoreError> {
        let destination = &self.transfer.destination;
        destination.delete(&extra_entry(self.source)).await?;
        Ok(self.copied)
    }
}

/// The name of the entry that marks the copy as unfinished.
fn extra_entry(source: &Source) -> String {
    let key = source.lake.entry_key(source.versions.end() + 1);
    source.lake.relative(&key)
}

async fn next_entry(mut entries: Entries) -> Result<Option<(ReadEntry, Entries)>, CoreError> {
    let read = entries.next().await?;
    Ok(read.map(|read| (read, entries)))
}

/// Runs the transfers of each stage in parallel, and counts them.
struct Stages<'a> {
    copied: &'a mut CopiedTable,
    report: Report<'a>,
}

impl Stages<'_> {
    async fn run(
        &mut self,
        unit: &'static str,
        total: u64,
        transfers: impl Stream<Item = impl Future<Output = Result<Outcome, CoreError>>>,
    ) -> Result<(), CoreError> {
        let mut progress = BackupProgress {
            table: self.copied.from.clone(),
            unit,
            done: 0,
            total,
        };
        let mut outcomes = pin!(transfers.buffer_unordered(OBJECTS_AT_ONCE));
        while let Some(outcome) = outcomes.try_next().await? {
            self.copied.count(outcome);
            progress.done += 1;
            (self.report)(progress.clone());
        }
        Ok(())
    }

    async fn run_all(
        &mut self,
        unit: &'static str,
        transfers: impl ExactSizeIterator<Item = impl Future<Output = Result<Outcome, CoreError>>>,
    ) -> Result<(), CoreError> {
        let total = transfers.len() as u64;
        self.run(unit, total, stream::iter(transfers)).await
    }
}

impl CopiedTable {
    fn count(&mut self, outcome: Outcome) {
        if let Some(bytes) = outcome.copied_bytes {
            self.objects += 1;
            self.bytes += bytes;
        }
        self.damage.extend(outcome.damage);
    }
}
