//! Finds the streams that have ended, so that a measuring consumer can leave earlier trials out.

use std::collections::BTreeMap;

use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::entry::{EndOfStream, ProducerEpoch};
use crate::log::lake::Lake;
use crate::queue::{Error, Queue};
use crate::table::open::open_if_there;

/// The streams of a table that have ended.
#[derive(Debug, Default)]
pub struct EndedStreams {
    /// The end of each stream, in the order of the log.
    pub ends: Vec<EndOfStream>,
    /// The version after the last end, if the versions before it have only these streams.
    pub next_version: Option<u64>,
}

#[doc(hidden)]
impl Queue {
    /// Reads the whole log, but no data file. A table that doesn't exist has no streams.
    pub async fn ended_streams(&self) -> Result<EndedStreams, Error> {
        Ok(Box::pin(find(&self.lake)).await?)
    }
}

async fn find(lake: &Lake) -> Result<EndedStreams, CoreError> {
    let mut ended = EndedStreams::default();
    let Some(table) = open_if_there(lake).await? else {
        return Ok(ended);
    };
    let oldest = lake.oldest_version().await?.unwrap_or(0);

    // The first version of each stream that hasn't ended. `None` stands for anything else that the
    // consumer has to see: another writer's files, a removal of rows, or a damaged entry.
    let mut first_versions: BTreeMap<Option<ProducerEpoch>, u64> = BTreeMap::new();
    let mut entries = Entries::new(lake, oldest..=table.version);
    while let Some(read) = entries.next().await? {
        let version = read.version;
        let Ok(Some(entry)) = read.parse() else {
            first_versions.entry(None).or_insert(version);
            continue;
        };
        if entry.is_foreign || entry.removes_rows {
            first_versions.entry(None).or_insert(version);
        }
        for add in &entry.adds {
            let stream = add.origin.map(|origin| origin.by);
            first_versions.entry(stream).or_insert(version);
        }
        if let Some(end) = entry.end {
            first_versions.remove(&Some(end.by));
            ended.ends.push(EndOfStream { version, ..end });
        }
    }

    if let Some(last) = ended.ends.last()
        && first_versions.values().all(|first| *first > last.version)
    {
        ended.next_version = Some(last.version + 1);
    }
    Ok(ended)
}
