//! What a copy has of a table's log. The lease of maintenance stops only our own retention, so
//! another client may clean the log while it is copied.

use bytes::Bytes;

use super::CopiedTable;
use super::source::Source;
use super::transfer::Transfer;
use crate::consume::start_at::dates::EntryDates;
use crate::error::CoreError;
use crate::log::entries::ReadEntry;

pub(super) struct CopiedLog<'a> {
    source: &'a Source,
    dates: EntryDates,
    /// The size of each entry, from the source's oldest version on; `None` if it is missing.
    sizes: Vec<Option<u32>>,
    /// The version with which the copy's log begins.
    oldest: u64,
}

impl<'a> CopiedLog<'a> {
    pub(super) fn new(source: &'a Source) -> Self {
        let oldest = *source.versions.start();
        Self {
            source,
            dates: EntryDates::beginning_at(oldest),
            sizes: Vec::new(),
            oldest,
        }
    }

    /// Notes the entry of the next version.
    pub(super) fn note(&mut self, read: &ReadEntry) {
        self.dates.push(self.source.dates.written_ms(read));
        self.sizes
            .push(read.bytes.as_ref().map(|bytes| bytes.len() as u32));
    }

    /// If entries are missing because the log was cleaned, makes the copy begin where the log now
    /// does. Returns the version of the checkpoint that the copy then needs.
    pub(super) async fn follow_cleanup(
        &mut self,
        transfer: &Transfer,
        copied: &mut CopiedTable,
    ) -> Result<Option<u64>, CoreError> {
        let Source { lake, versions, .. } = self.source;
        if !self.sizes.contains(&None) {
            return Ok(None);
        }
        let oldest = lake.oldest_version().await?.unwrap_or_default();
        if oldest <= self.oldest {
            return Ok(None);
        }
        let checkpoints = lake.list_checkpoints(oldest.checked_sub(2)).await?;
        let Some(&checkpoint) = checkpoints.first() else {
            return Ok(None);
        };
        if checkpoint > *versions.end() || oldest > *versions.end() {
            return Err(self.cleaned_too_far());
        }

        // The oldest entry hasn't been written yet.
        for (version, size) in (self.oldest..oldest).zip(&self.sizes).skip(1) {
            if let Some(size) = size {
                let name = lake.relative(&lake.entry_key(version));
                transfer.destination.delete(&name).await?;
                copied.objects -= 1;
                copied.bytes -= u64::from(*size);
            }
        }
        self.oldest = oldest;
        Ok(Some(checkpoint))
    }

    /// Fails if no reader could open the copy, since the checkpoints were cleaned away.
    pub(super) fn check_start(&self, has_checkpoint: bool) -> Result<(), CoreError> {
        if self.oldest > 0 && !has_checkpoint {
            return Err(self.cleaned_too_far());
        }
        Ok(())
    }

    fn cleaned_too_far(&self) -> CoreError {
        let problem = "another client has cleaned its log meanwhile; delete the unfinished copy, \
                       and run the backup again";
        self.source.lake.cannot("back up", problem.to_owned())
    }

    /// The entries that the table has lost, in words.
    pub(super) fn damage(&self) -> Vec<String> {
        let mut damage = Vec::new();
        for (version, size) in self.source.versions.clone().zip(&self.sizes) {
            if version >= self.oldest && size.is_none() {
                damage.push(format!("the log entry {version} is missing"));
            }
        }
        damage
    }

    /// The contents of the object that keeps the entries' dates.
    pub(super) fn dates(&self) -> Bytes {
        serde_json::to_vec(&self.dates).unwrap_or_default().into()
    }
}
