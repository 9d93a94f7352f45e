//! The dates that the log entries of a backup had in the original table. A store dates an object by
//! its upload, so a restored entry seems as young as the restore.

use serde::{Deserialize, Serialize};

use crate::error::CoreError;
use crate::log::entries::ReadEntry;
use crate::log::lake::Lake;
use crate::table::key_forms::ENTRY_DATES;

/// The dates of consecutive versions. It is empty unless the table was restored from a backup.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EntryDates {
    first_version: u64,
    /// Each version's date in Unix seconds. All but the first are stored as the difference to the one
    /// before, which mostly has one digit.
    #[serde(with = "differences")]
    seconds: Vec<i64>,
}

impl EntryDates {
    pub(crate) fn beginning_at(first_version: u64) -> Self {
        Self {
            first_version,
            seconds: Vec::new(),
        }
    }

    /// A damaged object counts as empty. The store's dates are never earlier, so they skip nothing.
    pub(crate) async fn read(lake: &Lake) -> Result<Self, CoreError> {
        let stored = lake
            .read_file_twice(&lake.prefix().join(ENTRY_DATES))
            .await?;
        let parsed = stored.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Ok(parsed.unwrap_or_default())
    }

    /// Adds the date of the next version.
    pub(crate) fn push(&mut self, written_ms: i64) {
        self.seconds.push(written_ms / 1_000);
    }

    /// When the entry was first written, in Unix milliseconds of the store's clock.
    pub(crate) fn written_ms(&self, read: &ReadEntry) -> i64 {
        let index = read.version.checked_sub(self.first_version);
        match index.and_then(|index| self.seconds.get(index as usize)) {
            Some(seconds) if read.bytes.is_some() => seconds.saturating_mul(1_000),
            _ => read.written_ms,
        }
    }
}

mod differences {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(values: &[i64], to: S) -> Result<S::Ok, S::Error> {
        let previous = std::iter::once(&0).chain(values);
        to.collect_seq(
            values
                .iter()
                .zip(previous)
                .map(|(own, previous)| own - previous),
        )
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<i64>, D::Error> {
        let mut values = Vec::<i64>::deserialize(from)?;
        for index in 1..values.len() {
            values[index] = values[index].saturating_add(values[index - 1]);
        }
        Ok(values)
    }
}
