//! Reads from a checkpoint which data files the table has, and which left it recently.

use std::collections::HashMap;
use std::error::Error;
use std::fmt::Display;

use arrow_array::cast::AsArray;
use arrow_array::{Array, MapArray, RecordBatch};
use bytes::Bytes;
use s3mq_seam::spawn_blocking;

use crate::error::CoreError;
use crate::log::action_columns::{ActionColumn, Removal, read_checkpoint};
use crate::log::damage::is_checkpoint_damaged;
use crate::log::entry::{LiveFile, origin_of_tags};
use crate::log::lake::Lake;

/// The data files in a checkpoint.
#[derive(Debug, Default)]
pub(super) struct TableFiles {
    /// The data files that the table has, the oldest first.
    pub live: Vec<LiveFile>,
    /// The data files that have left the table. Checkpoints drop them after the table's
    /// `delta.deletedFileRetentionDuration`, or once we have deleted the file.
    pub removed: Vec<RemovedFile>,
}

#[derive(Debug)]
pub(super) struct RemovedFile {
    pub path: String,
    pub removal: Removal,
}

impl TableFiles {
    /// Reads the data files from the checkpoint of this version.
    pub(super) async fn read(lake: &Lake, version: u64) -> Result<Self, CoreError> {
        let Some(checkpoint) = lake.read_file(&lake.checkpoint_key(version)).await? else {
            let problem = "it is missing, or split into several files";
            return Err(unreadable(lake, version, problem));
        };
        let parsed = spawn_blocking(move || Self::parse(checkpoint)).await?;
        match parsed {
            Ok(files) => Ok(files),
            Err(_) if is_checkpoint_damaged(lake, version).await? => {
                let problem = "it is damaged; run another round, which replaces it";
                Err(unreadable(lake, version, problem))
            }
            Err(problem) => Err(unreadable(lake, version, problem)),
        }
    }

    fn parse(checkpoint: Bytes) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let columns = [
            "add.path",
            "add.size",
            "add.modificationTime",
            "add.tags",
            "add.deletionVector",
            "remove.path",
            "remove.deletionTimestamp",
            "remove.tags",
            "sidecar.path",
        ];
        let mut files = Self::default();
        for rows in read_checkpoint(checkpoint, &columns)? {
            let rows = rows?;
            if has_sidecars(&rows) {
                return Err("it has sidecars".into());
            }
            // A table may have deletion vectors without declaring the feature. Merging a file with
            // a vector would bring its deleted rows back.
            if has_deletion_vectors(&rows) {
                let problem = "a data file has a deletion vector; have its writer rewrite the file";
                return Err(problem.into());
            }
            files
                .add_rows(&rows)
                .ok_or("it has no `add.path`, or another column is missing or of another type")?;
        }
        files.live.sort_by_key(|file| file.committed_ms);
        Ok(files)
    }

    /// Adds the files in these rows of a checkpoint; `None` if a column is missing or mistyped.
    fn add_rows(&mut self, rows: &RecordBatch) -> Option<()> {
        let adds = ActionColumn::find(rows, "add")?;
        let paths = adds.strings("path")?;
        let sizes = adds.longs("size")?;
        let times = adds.longs("modificationTime")?;
        let tags = adds.field("tags").and_then(|tags| tags.as_map_opt());
        for row in adds.rows() {
            self.live.push(LiveFile {
                path: paths.value(row).to_owned(),
                size: sizes.value(row) as u64,
                committed_ms: times.value(row),
                origin: tags.and_then(|tags| origin_of_tags(&tags_of(tags, row)?)),
            });
        }

        // A table from which nothing was ever removed may have no such column.
        if rows.column_by_name("remove").is_none() {
            return Some(());
        }
        let removes = ActionColumn::find(rows, "remove")?;
        let paths = removes.strings("path")?;
        let times = removes.longs("deletionTimestamp")?;
        for row in removes.rows() {
            self.removed.push(RemovedFile {
                path: paths.value(row).to_owned(),
                removal: Removal {
                    removed_ms: times.value(row),
                    stored_by_ms: removes.stored_by_ms(row),
                },
            });
        }
        Some(())
    }
}

fn tags_of(tags: &MapArray, row: usize) -> Option<HashMap<String, Option<String>>> {
    if tags.is_null(row) {
        return None;
    }
    let tags = tags.value(row);
    let names = tags.column(0).as_string_opt::<i32>()?;
    let values = tags.column(1).as_string_opt::<i32>()?;
    let mut by_name = HashMap::with_capacity(names.len());
    for (name, value) in names.iter().flatten().zip(values) {
        by_name.insert(name.to_owned(), value.map(str::to_owned));
    }
    Some(by_name)
}

fn has_sidecars(rows: &RecordBatch) -> bool {
    let sidecars = rows.column_by_name("sidecar");
    sidecars.is_some_and(|sidecars| sidecars.null_count() < rows.num_rows())
}

fn has_deletion_vectors(rows: &RecordBatch) -> bool {
    let vectors = ActionColumn::find(rows, "add").and_then(|adds| adds.field("deletionVector"));
    vectors.is_some_and(|vectors| vectors.logical_null_count() < rows.num_rows())
}

fn unreadable(lake: &Lake, version: u64, problem: impl Display) -> CoreError {
    let detail = format!("the checkpoint of version {version} can't be read: {problem}");
    lake.cannot("maintain", detail)
}
