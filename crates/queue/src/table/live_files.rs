//! The data files that a table has at a version (Delta protocol, "Action Reconciliation"). The
//! kernel reads the actions, from checkpoints of any kind.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, RecordBatch};
use delta_kernel::Snapshot;
use delta_kernel::arrow::json::LineDelimitedWriter;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::schema::{DataType, MapType, StructField, StructType};
use s3mq_seam::spawn_blocking;
use serde::Deserialize;
use serde_json::{Deserializer, Value};

use super::key_forms::is_data_file;
use super::open::OpenedTable;
use super::snapshot::{AnyError, is_store_error, may_be_damage, with_snapshot};
use crate::error::CoreError;
use crate::log::action_columns::{ActionColumn, paths};
use crate::log::entry::{Add, AddLine};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::log::segment_engine::SegmentEngine;

/// A data file of a table, with its modification time.
#[derive(Debug)]
pub(crate) struct TimedFile {
    /// The time in Unix milliseconds. For a producer's file, it is the time of the commit.
    pub modified_ms: i64,
    pub add: Add,
}

impl TimedFile {
    /// The file's sort key for [`Order::BatchesLast`]. Files without an origin come first, because
    /// compacted files hold older rows than the remaining batches.
    fn sort_key(&self) -> impl Ord {
        let is_batch = self.add.origin.is_some();
        let first_seq = self.add.origin.map(|origin| origin.first_seq);
        (is_batch, self.modified_ms, first_seq, &self.add.path)
    }
}

/// The order of a snapshot's files. Subscriptions save indexes into the list, so neither order may
/// ever change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// The producers' batches come after all other files. Only a position that a release up to
    /// 0.2.0 has saved can have this order.
    BatchesLast,
    /// Our own files are in the order of `BatchesLast`, and the files of other clients are placed
    /// among them by their times.
    ByTime,
}

impl Order {
    /// Sorts the result of [`timed_live_files`] into this order.
    pub(crate) fn sort(self, files: Vec<TimedFile>) -> Vec<TimedFile> {
        let mut files: Vec<_> = sorting_times(&files).into_iter().zip(files).collect();
        if self == Self::ByTime {
            files.sort_by_key(|(ms, _)| *ms);
        }
        files.into_iter().map(|(_, file)| file).collect()
    }
}

/// The sort key of each file for [`Order::ByTime`]. Our own files get the running maximum of their
/// times, so that sorting keeps their relative order.
fn sorting_times(files: &[TimedFile]) -> Vec<i64> {
    let mut latest_own_ms = i64::MIN;
    let mut times = Vec::with_capacity(files.len());
    for TimedFile { modified_ms, add } in files {
        if is_data_file(&add.path) || add.origin.is_some() {
            latest_own_ms = latest_own_ms.max(*modified_ms);
            times.push(latest_own_ms);
        } else {
            times.push(*modified_ms);
        }
    }
    times
}

/// The table's data files at `version`, sorted by `order`. Compaction sets the times of its files
/// so that they sort in commit order.
pub(crate) async fn live_files(
    lake: &Lake,
    version: u64,
    order: Order,
) -> Result<Vec<Add>, CoreError> {
    let files = order.sort(timed_live_files(lake, version).await?);
    Ok(files.into_iter().map(|file| file.add).collect())
}

/// The files of a version with their times, in the order [`Order::BatchesLast`].
pub(crate) async fn timed_live_files(
    lake: &Lake,
    version: u64,
) -> Result<Vec<TimedFile>, CoreError> {
    let mut files = fold_live_files(lake, version, Vec::push).await?;
    raise_times_within_epochs(&mut files);
    files.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
    Ok(files)
}

/// Adds each file of a version to a value that begins as the default. The order is arbitrary.
pub(crate) async fn fold_live_files<T: Default + Send + 'static>(
    lake: &Lake,
    version: u64,
    add: impl Fn(&mut T, TimedFile) + Send + 'static,
) -> Result<T, CoreError> {
    let what = || format!("reading version {version} of {}", lake.describe());
    let task_lake = lake.clone();
    let task = spawn_blocking(move || {
        with_snapshot(&task_lake, Some(version), &|table| {
            let mut folded = T::default();
            read_files(&task_lake, &table.kernel, &mut |file| {
                add(&mut folded, file)
            })?;
            Ok(folded)
        })
    });
    let joined = lake
        .store()
        .unless_stalled(task)
        .await
        .map_err(|outage| lake.stalled(what(), outage))?;
    joined?.map_err(|error| lake.failed(what(), &*error))
}

/// Raises each batch's timestamp to at least that of the previous batch of its producer epoch. The
/// batches must stay in sequence, though their timestamps may come from the clocks of several
/// hosts.
fn raise_times_within_epochs(files: &mut [TimedFile]) {
    files.sort_by_key(|file| file.add.origin.map(|origin| (origin.by, origin.first_seq)));
    for index in 1..files.len() {
        let previous = &files[index - 1];
        let previous_ms = previous.modified_ms;
        let previous_epoch = previous.add.origin.map(|origin| origin.by);

        let file = &mut files[index];
        if let Some(origin) = file.add.origin
            && previous_epoch == Some(origin.by)
        {
            file.modified_ms = file.modified_ms.max(previous_ms);
        }
    }
}

/// The identity of a file in the log: its path together with its deletion vector.
#[derive(PartialEq, Eq, Hash)]
struct FileId {
    path: String,
    vector: Option<String>,
    vector_offset: Option<i64>,
}

impl FileId {
    /// The file that an `add` or a `remove` refers to.
    fn of(action: &Value) -> Self {
        let vector = action.get("deletionVector");
        Self {
            path: action["path"].to_string(),
            vector: vector.map(|vector| vector["pathOrInlineDv"].to_string()),
            vector_offset: vector.and_then(|vector| vector["offset"].as_i64()),
        }
    }
}

/// Reads the files of a version with the kernel. Blocks the thread.
fn read_files(
    lake: &Lake,
    snapshot: &Snapshot,
    each: &mut dyn FnMut(TimedFile),
) -> Result<(), AnyError> {
    let engine = engine(lake);
    let mut seen = HashSet::new();
    // The newest action of a file comes first, and decides whether the table has the file.
    let schema = Arc::new(action_schema(&[]));
    for batch in snapshot.log_segment().read_actions(&engine, schema)? {
        let batch = batch?;
        // The actions are converted to JSON, so that the parser of log entries can read them.
        let mut lines = LineDelimitedWriter::new(Vec::new());
        lines.write(&batch.actions.try_into_record_batch()?)?;
        for line in Deserializer::from_slice(&lines.into_inner()).into_iter::<Value>() {
            let line = line?;
            let Some(file) = line.get("add").or(line.get("remove")) else {
                continue;
            };
            // A checkpoint comes last and names each file once, so its files needn't be remembered.
            let id = FileId::of(file);
            let is_newest = if batch.is_log_batch {
                seen.insert(id)
            } else {
                !seen.contains(&id)
            };
            if is_newest && line.get("add").is_some() {
                each(TimedFile {
                    modified_ms: file["modificationTime"].as_i64().unwrap_or(0),
                    add: AddLine::deserialize(file)?.resolve()?,
                });
            }
        }
    }
    Ok(())
}

/// A summary of the kinds of data files in a table.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// Whether another client wrote a file, or gave a file a deletion vector.
    pub has_foreign: bool,
    /// Whether another client has removed a file.
    pub has_foreign_removal: bool,
    /// Whether any file isn't a producer's batch.
    pub has_compacted: bool,
}

/// Looks at each data file of an opened table, without keeping a list of the files in memory. The
/// survey is empty if the kernel can't read the log.
pub(crate) async fn survey(lake: &Lake, table: &OpenedTable) -> Result<Survey, CoreError> {
    let Some(snapshot) = table.snapshot.clone() else {
        return Ok(Survey::default());
    };
    let what = || format!("reading version {} of {}", table.version, lake.describe());
    let task_lake = lake.clone();
    let task = spawn_blocking(move || match read_survey(&task_lake, &snapshot) {
        // The checkpoint may be damaged in a column that opening doesn't read.
        Err(error) if may_be_damage(&error) => {
            with_snapshot(&task_lake, Some(snapshot.version()), &|table| {
                read_survey(&task_lake, &table.kernel)
            })
        }
        surveyed => surveyed,
    });
    let joined = lake
        .store()
        .unless_stalled(task)
        .await
        .map_err(|outage| lake.stalled(what(), outage))?;
    match joined? {
        Ok(survey) => Ok(survey),
        Err(error) if is_store_error(&*error) => Err(lake.failed(what(), &*error)),
        Err(_) => Ok(Survey::default()),
    }
}

/// Surveys the data files with the kernel. Blocks the thread.
fn read_survey(lake: &Lake, snapshot: &Snapshot) -> Result<Survey, AnyError> {
    let mut survey = Survey::default();
    let mut removed = HashSet::new();
    // Plain appends add nothing that the survey looks for.
    let engine = SegmentEngine::new(lake, Some(snapshot.version()));
    // The newest actions come first.
    let schema = Arc::new(action_schema(&[string_map("tags")]));
    for batch in snapshot.log_segment().read_actions(&engine, schema)? {
        let batch = batch?;
        let actions = batch.actions.try_into_record_batch()?;
        // Only the removals in log entries matter: a checkpoint never removes a file that it adds.
        if batch.is_log_batch {
            for (_, path) in paths(&actions, "remove") {
                removed.insert(path.to_owned());
            }
        }
        survey.note_adds(&actions, &removed);
        survey.note_removes(&actions);
    }
    Ok(survey)
}

impl Survey {
    /// Notes whether another client has removed a file. Our own removals have a tag.
    fn note_removes(&mut self, actions: &RecordBatch) {
        if let Some(removes) = ActionColumn::find(actions, "remove") {
            self.has_foreign_removal |= removes
                .rows()
                .any(|row| removes.stored_by_ms(row).is_none());
        }
    }

    /// Notes the files that `actions` add. `removed` has the paths that newer actions remove.
    fn note_adds(&mut self, actions: &RecordBatch, removed: &HashSet<String>) {
        let Some(adds) = ActionColumn::find(actions, "add") else {
            return;
        };
        let vectors = adds.field("deletionVector");
        let tags = adds.field("tags").and_then(|tags| tags.as_map_opt());

        for (row, path) in paths(actions, "add") {
            self.has_foreign |= vectors.is_some_and(|vectors| vectors.is_valid(row));
            if removed.contains(path) {
                continue;
            }
            self.has_foreign |= !is_data_file(path);
            // A producer's batch always has tags.
            let has_tags =
                tags.is_some_and(|tags| tags.is_valid(row) && tags.value_length(row) != 0);
            self.has_compacted |= !has_tags;
        }
    }
}

fn string_map(name: &str) -> StructField {
    StructField::nullable(name, MapType::new(DataType::STRING, DataType::STRING, true))
}

/// The fields of `add` and `remove` that are read. `more_of_remove` has further fields.
fn action_schema(more_of_remove: &[StructField]) -> StructType {
    let vector = StructType::new_unchecked([
        StructField::nullable("storageType", DataType::STRING),
        StructField::nullable("pathOrInlineDv", DataType::STRING),
        StructField::nullable("offset", DataType::INTEGER),
        StructField::nullable("sizeInBytes", DataType::INTEGER),
        StructField::nullable("cardinality", DataType::LONG),
    ]);
    let add = StructType::new_unchecked([
        StructField::nullable("path", DataType::STRING),
        StructField::nullable("size", DataType::LONG),
        StructField::nullable("modificationTime", DataType::LONG),
        StructField::nullable("stats", DataType::STRING),
        string_map("tags"),
        string_map("partitionValues"),
        StructField::nullable("deletionVector", vector.clone()),
    ]);
    let mut of_remove = vec![
        StructField::nullable("path", DataType::STRING),
        StructField::nullable("deletionVector", vector),
    ];
    of_remove.extend_from_slice(more_of_remove);
    let remove = StructType::new_unchecked(of_remove);
    StructType::new_unchecked([
        StructField::nullable("add", add),
        StructField::nullable("remove", remove),
    ])
}
