//! The keys of data files that any producer may commit: `batches/LAST/VERSION_….parquet`.
//!
//! For a LIST, MinIO reads all names of a directory whatever the offset, and S3's directory buckets
//! take no offset at all. So each directory has the files of a fixed number of versions. A
//! directory is named after its last version: producers of table format 2, which keep their files
//! in `batches/` itself and list it from a version on, then find these files too.

use std::ops::RangeInclusive;

use uuid::Uuid;

use crate::log::entry::{Origin, ProducerEpoch};

/// The directory of announced files within the table's directory.
pub(crate) const DIRECTORY: &str = "batches";

/// How many versions share a directory. With fewer, more commits would need a LIST of two
/// directories.
const VERSIONS_PER_DIRECTORY: u64 = 128;

/// The directory of the files that were announced after this version.
fn directory(version: u64) -> String {
    let first_version = version - version % VERSIONS_PER_DIRECTORY;
    let last_version = first_version + (VERSIONS_PER_DIRECTORY - 1);
    format!("{DIRECTORY}/{last_version:020}")
}

/// The directories of the files that were announced after these versions.
pub(crate) fn directories(versions: &RangeInclusive<u64>) -> impl Iterator<Item = String> + use<> {
    let numbers =
        versions.start() / VERSIONS_PER_DIRECTORY..=versions.end() / VERSIONS_PER_DIRECTORY;
    numbers.map(|number| directory(number * VERSIONS_PER_DIRECTORY))
}

/// If `key` is an announced data file, returns the directory of its table.
pub(crate) fn table_of_announced(key: &str) -> Option<&str> {
    let (place, name) = key.rsplit_once('/')?;
    let version = Announcement::parse(name)?.after.version;
    let table = place
        .strip_suffix(&directory(version))
        .or_else(|| place.strip_suffix(DIRECTORY))?;
    if table.is_empty() {
        Some(table)
    } else {
        table.strip_suffix('/')
    }
}

/// A version that existed before a data file was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct After {
    /// The first 32 bits of the table's id, which 0.2.0 may have inverted.
    pub table: u32,
    pub version: u64,
}

impl After {
    pub(crate) fn new(table_id: &str, version: u64) -> Self {
        Self {
            table: Uuid::try_parse(table_id).map_or(0, |id| id.as_fields().0),
            version,
        }
    }
}

/// The key of a data file within its table. It contains what the file's `add` action needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Announcement {
    /// The latest version that the producer knew of when it named the file.
    pub after: After,
    pub origin: Origin,
    /// Size of the file in bytes. If its producer was killed, a store may list a file of which it
    /// has only a part.
    pub size: u64,
    /// When the batch was sealed, queued and encoded, in Unix microseconds. The hand-over times of
    /// its messages are in the file.
    pub stamps_us: [i64; 3],
}

impl Announcement {
    pub(crate) fn path(&self) -> String {
        let Self {
            after,
            origin,
            size,
            stamps_us,
        } = self;
        let Origin {
            by,
            first_seq,
            rows,
        } = origin;
        let [sealed, queued, encoded] = stamps_us;
        let After { table, version } = after;
        let ProducerEpoch { producer, epoch } = by;
        let directory = directory(*version);
        format!(
            "{directory}/{version:020}_{table:08x}_{producer}_{epoch}_{first_seq}_{rows}_{size}_\
             {sealed}_{queued}_{encoded}.parquet"
        )
    }

    /// Parses a key's last segment; `None` if it isn't an announcement.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let fields: Vec<_> = name.strip_suffix(".parquet")?.split('_').collect();
        let [
            version,
            table,
            producer,
            epoch,
            first_seq,
            rows,
            size,
            sealed,
            queued,
            encoded,
        ] = fields[..]
        else {
            return None;
        };
        let by = ProducerEpoch {
            producer: producer.parse().ok()?,
            epoch: epoch.parse().ok()?,
        };
        let origin = Origin {
            by,
            first_seq: first_seq.parse().ok()?,
            rows: rows.parse().ok()?,
        };
        let stamps_us = [
            sealed.parse().ok()?,
            queued.parse().ok()?,
            encoded.parse().ok()?,
        ];
        let after = After {
            table: u32::from_str_radix(table, 16).ok()?,
            version: version.parse().ok()?,
        };
        Some(Self {
            after,
            origin,
            size: size.parse().ok()?,
            stamps_us,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_file_is_announced_by_its_key(table: u32, version: u64, producer: i32, first_seq: u64, size: u64, stamps_us: [i64; 3]) {
            let after = After { table, version };
            let by = ProducerEpoch { producer, epoch: Uuid::from_u128(size.into()) };
            let announcement = Announcement { after, origin: Origin { by, first_seq, rows: 10 }, size, stamps_us };
            let path = announcement.path();
            let (place, name) = path.rsplit_once('/').unwrap();
            prop_assert!(directories(&(version.saturating_sub(8)..=version)).any(|listed| listed == place));
            // Format 2 lists from this key on, and has its own files in the second of these places.
            let offset = format!("batches/{version:020}");
            prop_assert!(path > offset);
            for (place, table) in [(place, Some("t")), ("batches", Some("t")), ("batches/7", None), ("mybatches", None)] {
                let key = format!("t/{place}/{name}");
                prop_assert_eq!(table_of_announced(&key), table);
            }
            prop_assert!(path.len() < 300);
            prop_assert_eq!(Announcement::parse(name), Some(announcement));
        }

        #[test]
        fn any_name_is_read_or_refused(name in "[0-9a-f_.-]{0,80}(\\.parquet)?") {
            let _ = Announcement::parse(&name);
        }
    }
}
