//! Reads from a checkpoint which data files the table has, and which left it recently.
//!
//! A list of all files would take six times the memory of the checkpoint. So only the files that a
//! round may expire or merge are kept as a list, and other questions read the checkpoint again.
//! With compaction, those are all files.

use std::collections::HashMap;
use std::error::Error;
use std::fmt::Display;

use arrow_array::cast::AsArray;
use arrow_array::{Array, MapArray, RecordBatch};
use bytes::Bytes;
use s3mq_seam::spawn_blocking;

use super::plan::Selection;
use crate::error::CoreError;
use crate::log::action_columns::{ActionColumn, Removal, read_checkpoint};
use crate::log::damage::is_checkpoint_damaged;
use crate::log::entry::{LiveFile, origin_of_tags};
use crate::log::lake::Lake;

/// Why a checkpoint can't be read.
pub(super) type Problem = Box<dyn Error + Send + Sync>;

const WRONG_COLUMNS: &str = "it has no `add.path`, or another column is missing or of another type";

/// The data files in a checkpoint. A clone shares the checkpoint's bytes.
#[derive(Clone, Debug)]
pub(super) struct TableFiles {
    version: u64,
    checkpoint: Bytes,
}

/// The result of reading a whole checkpoint.
#[derive(Debug, Default)]
pub(super) struct SelectedFiles {
    /// The selected files of the table, the oldest first.
    pub live: Vec<LiveFile>,
    /// The number of all files that the checkpoint names, with the removed ones.
    pub named_files: u64,
}

impl TableFiles {
    /// Downloads and checks the checkpoint of this version, and selects some of its files.
    pub(super) async fn read(
        lake: &Lake,
        version: u64,
        selection: Selection,
    ) -> Result<(Self, SelectedFiles), CoreError> {
        let Some(checkpoint) = lake.read_file(&lake.checkpoint_key(version)).await? else {
            let problem = "it is missing, or split into several files";
            return Err(unreadable(lake, version, problem));
        };
        let files = Self {
            version,
            checkpoint,
        };
        let shared = files.clone();
        match spawn_blocking(move || shared.select(selection)).await? {
            Ok(selected) => Ok((files, selected)),
            Err(_) if is_checkpoint_damaged(lake, version).await? => {
                let problem = "it is damaged; run another round, which replaces it";
                Err(unreadable(lake, version, problem))
            }
            Err(problem) => Err(unreadable(lake, version, problem)),
        }
    }

    /// The size of the checkpoint.
    pub(super) fn bytes(&self) -> usize {
        self.checkpoint.len()
    }

    pub(super) fn unreadable(&self, lake: &Lake, problem: Problem) -> CoreError {
        unreadable(lake, self.version, problem)
    }

    /// Calls `visit` with the path and the commit time of each file that the table has.
    pub(super) fn visit_live(&self, mut visit: impl FnMut(&str, i64)) -> Result<(), Problem> {
        let columns = ["add.path", "add.modificationTime"];
        for rows in read_checkpoint(self.checkpoint.clone(), &columns)? {
            let rows = rows?;
            let adds = ActionColumn::find(&rows, "add").ok_or(WRONG_COLUMNS)?;
            let paths = adds.strings("path").ok_or(WRONG_COLUMNS)?;
            let times = adds.longs("modificationTime").ok_or(WRONG_COLUMNS)?;
            for row in adds.rows() {
                visit(paths.value(row), times.value(row));
            }
        }
        Ok(())
    }

    /// Calls `visit` for each file that has left the table. Checkpoints drop these files after the
    /// table's `delta.deletedFileRetentionDuration`, or once we have deleted them.
    pub(super) fn visit_removed(
        &self,
        mut visit: impl FnMut(&str, Removal),
    ) -> Result<(), Problem> {
        let columns = ["remove.path", "remove.deletionTimestamp", "remove.tags"];
        for rows in read_checkpoint(self.checkpoint.clone(), &columns)? {
            let rows = rows?;
            // A table from which nothing was ever removed may have no such column.
            if rows.column_by_name("remove").is_none() {
                continue;
            }
            let removes = ActionColumn::find(&rows, "remove").ok_or(WRONG_COLUMNS)?;
            let paths = removes.strings("path").ok_or(WRONG_COLUMNS)?;
            let times = removes.longs("deletionTimestamp").ok_or(WRONG_COLUMNS)?;
            for row in removes.rows() {
                let removal = Removal {
                    removed_ms: times.value(row),
                    stored_by_ms: removes.stored_by_ms(row),
                };
                visit(paths.value(row), removal);
            }
        }
        Ok(())
    }

    /// Reads every column that a round uses, so that damage shows before anything is deleted.
    fn select(&self, selection: Selection) -> Result<SelectedFiles, Problem> {
        let columns = [
            "add.path",
            "add.size",
            "add.modificationTime",
            "add.tags",
            "add.deletionVector",
            "sidecar.path",
        ];
        let mut selected = SelectedFiles::default();
        for rows in read_checkpoint(self.checkpoint.clone(), &columns)? {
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
            selected.add_rows(&rows, selection).ok_or(WRONG_COLUMNS)?;
        }
        selected.live.sort_by_key(|file| file.committed_ms);
        self.visit_removed(|_, _| selected.named_files += 1)?;
        Ok(selected)
    }
}

impl SelectedFiles {
    /// Adds the files in these rows of a checkpoint; `None` if a column is missing or mistyped.
    fn add_rows(&mut self, rows: &RecordBatch, selection: Selection) -> Option<()> {
        let adds = ActionColumn::find(rows, "add")?;
        let paths = adds.strings("path")?;
        let sizes = adds.longs("size")?;
        let times = adds.longs("modificationTime")?;
        let tags = adds.field("tags").and_then(|tags| tags.as_map_opt());
        for row in adds.rows() {
            self.named_files += 1;
            let path = paths.value(row);
            let committed_ms = times.value(row);
            if selection.includes(path, committed_ms) {
                self.live.push(LiveFile {
                    path: path.to_owned(),
                    size: sizes.value(row) as u64,
                    committed_ms,
                    origin: tags.and_then(|tags| origin_of_tags(&tags_of(tags, row)?)),
                });
            }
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use s3mq_server::Server;

    use super::*;
    use crate::data::batch::Batch;
    use crate::produce::options::ProducerOptions;
    use crate::produce::producer::Producer;
    use crate::retention::RetentionOptions;
    use crate::table::checkpoint::{CheckpointOptions, make_checkpoint};

    #[s3mq_testkit::test]
    async fn only_files_that_may_expire_or_be_merged_are_held() {
        let config = s3mq_server::Config::in_memory("s3mq");
        let server = Server::start(config).await.unwrap();
        let lake = Lake::on_server(&server, "queue").await;
        let mut version = 0;
        for _ in 0..3 {
            tokio::time::sleep(Duration::from_secs(3_600)).await;
            let options = ProducerOptions::default();
            let mut producer = Producer::open(&lake, options).await.unwrap();
            let mut batch = Batch::default();
            batch.push(b"a");
            producer.append(batch).await.unwrap();
            let appended = producer.finish().await.unwrap();
            version = appended.last_version.unwrap();
        }
        let (_, made) = make_checkpoint(&lake, version, CheckpointOptions::default()).await;
        made.unwrap();

        for (compact, held_files) in [(false, 1), (true, 3)] {
            let options = RetentionOptions {
                retention: Duration::from_secs(90 * 60),
                deleted_file_retention: RetentionOptions::DELETED_FILE_RETENTION,
                compact,
                files_a_commit: RetentionOptions::FILES_A_COMMIT,
                keep_unacknowledged: false,
                clear_append_only: false,
            };
            let selection = Selection::new(&options, lake.store().now_ms());
            let (_, selected) = TableFiles::read(&lake, version, selection).await.unwrap();
            assert_eq!(selected.live.len(), held_files);
            assert_eq!(selected.named_files, 3);
        }
    }
}
