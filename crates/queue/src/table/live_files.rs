//! The data files that a table has at a version (Delta protocol, "Action Reconciliation"). The
//! kernel reads the actions, from checkpoints of any kind.

use std::collections::HashSet;
use std::error::Error;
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
use super::open::{Opened, snapshot};
use crate::error::CoreError;
use crate::log::entry::{Add, AddLine};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::storage::RequestFailed;

/// The order of a snapshot's files. Subscriptions save indexes into the list, so neither order may
/// ever change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// The producers' batches come after all other files. Releases up to 0.1.5 know only this
    /// order.
    BatchesLast,
    /// Our own files keep that order, and those of other clients are placed among them by their
    /// times.
    ByTime,
}

impl Order {
    /// Sorts what [`timed_live_files`] returns.
    pub(crate) fn sort(self, files: Vec<(i64, Add)>) -> Vec<(i64, Add)> {
        let mut files: Vec<_> = sorting_times(&files).into_iter().zip(files).collect();
        if self == Self::ByTime {
            files.sort_by_key(|(ms, _)| *ms);
        }
        files.into_iter().map(|(_, file)| file).collect()
    }

    /// The order of a new snapshot. If both orders agree, it is the one that earlier releases can
    /// continue.
    pub(crate) fn for_new(files: &[(i64, Add)]) -> Self {
        if sorting_times(files).is_sorted() {
            Self::BatchesLast
        } else {
            Self::ByTime
        }
    }
}

/// The files' times, raised so that those of our own files never fall.
fn sorting_times(files: &[(i64, Add)]) -> Vec<i64> {
    let mut ours_ms = i64::MIN;
    let mut times = Vec::with_capacity(files.len());
    for (ms, add) in files {
        if is_data_file(&add.path) || add.origin.is_some() {
            ours_ms = ours_ms.max(*ms);
            times.push(ours_ms);
        } else {
            times.push(*ms);
        }
    }
    times
}

/// The files of a version. Compaction dates its files so that their order is that of the commits.
pub(crate) async fn live_files(
    lake: &Lake,
    version: u64,
    order: Order,
) -> Result<Vec<Add>, CoreError> {
    let files = order.sort(timed_live_files(lake, version).await?);
    Ok(files.into_iter().map(|(_, add)| add).collect())
}

/// The files of a version with the batches last, each with its modification time in Unix
/// milliseconds. For a producer's file, that is the time of its commit.
pub(crate) async fn timed_live_files(
    lake: &Lake,
    version: u64,
) -> Result<Vec<(i64, Add)>, CoreError> {
    let what = || format!("reading version {version} of {}", lake.describe());
    let place = lake.clone();
    let read = lake
        .store()
        .unless_stalled(what, spawn_blocking(move || read(&place, version)))
        .await;
    let read = read.map_err(|outage| lake.stalled(what(), outage))??;
    let mut files = read.map_err(|error| lake.failed(what(), &*error))?;
    // A producer's files stay in sequence, though their times may come from the clocks of several
    // hosts.
    files.sort_by_key(|(_, add)| add.origin.map(|origin| (origin.by, origin.first_seq)));
    for next in 1..files.len() {
        let (earlier_ms, earlier) = &files[next - 1];
        let earlier_ms = *earlier_ms;
        let earlier_epoch = earlier.origin.map(|origin| origin.by);
        let (ms, add) = &mut files[next];
        if let Some(origin) = add.origin
            && earlier_epoch == Some(origin.by)
        {
            *ms = earlier_ms.max(*ms);
        }
    }
    // Compacted files, which have no origin, hold older rows than the batches that are left.
    let key = |(ms, add): &(i64, Add)| {
        (
            add.origin.is_some(),
            *ms,
            add.origin.map(|origin| origin.first_seq),
        )
    };
    files.sort_by(|a, b| (key(a), &a.1.path).cmp(&(key(b), &b.1.path)));
    Ok(files)
}

/// Each file with its modification time. Blocks the thread.
fn read(lake: &Lake, version: u64) -> Result<Vec<(i64, Add)>, Box<dyn Error + Send + Sync>> {
    let snapshot = snapshot(lake, Some(version))?;
    let engine = engine(lake);
    let mut seen = HashSet::new();
    let mut files = Vec::new();
    // The newest action of a file comes first, and decides.
    for batch in snapshot
        .log_segment()
        .read_actions(&engine, Arc::new(actions()))?
    {
        let mut lines = LineDelimitedWriter::new(Vec::new());
        lines.write(&batch?.actions.try_into_record_batch()?)?;
        for line in Deserializer::from_slice(&lines.into_inner()).into_iter::<Value>() {
            let line = line?;
            let Some(file) = line.get("add").or(line.get("remove")) else {
                continue;
            };
            let vector = file.get("deletionVector").map(|vector| {
                (
                    vector["pathOrInlineDv"].to_string(),
                    vector["offset"].as_i64(),
                )
            });
            let is_newest = seen.insert((file["path"].to_string(), vector));
            if !is_newest || line.get("add").is_none() {
                continue;
            }
            files.push((
                file["modificationTime"].as_i64().unwrap_or(0),
                AddLine::deserialize(file)?.resolve()?,
            ));
        }
    }
    Ok(files)
}

/// What kinds of data files a table has.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// Whether another client wrote a file, or gave a file a deletion vector.
    pub has_foreign: bool,
    /// Whether any file isn't a producer's batch.
    pub has_compacted: bool,
}

/// Looks at each data file of an opened table, without holding their list. Finds none if the
/// kernel can't read them.
pub(crate) async fn survey(lake: &Lake, table: &Opened) -> Result<Survey, CoreError> {
    let Some(snapshot) = table.snapshot.clone() else {
        return Ok(Survey::default());
    };
    let what = || format!("reading version {} of {}", table.version, lake.describe());
    let place = lake.clone();
    let read = spawn_blocking(move || read_survey(&place, &snapshot));
    match lake
        .store()
        .unless_stalled(what, read)
        .await
        .map_err(|outage| lake.stalled(what(), outage))??
    {
        Err(error) if RequestFailed::among_causes(&error).is_some() => {
            Err(lake.failed(what(), &error))
        }
        read => Ok(read.unwrap_or_default()),
    }
}

/// Surveys the data files with the kernel. Blocks the thread.
fn read_survey(lake: &Lake, snapshot: &Snapshot) -> delta_kernel::DeltaResult<Survey> {
    let mut survey = Survey::default();
    let mut removed = HashSet::new();
    // The newest actions come first.
    for batch in snapshot
        .log_segment()
        .read_actions(&engine(lake), Arc::new(actions()))?
    {
        let batch = batch?;
        let is_of_entries = batch.is_log_batch;
        let actions = batch.actions.try_into_record_batch()?;
        // A checkpoint never removes a file that it adds.
        if is_of_entries {
            removed.extend(paths(&actions, "remove").map(|(_, path)| path.to_owned()));
        }
        let vectors = field(&actions, "add", "deletionVector");
        survey.has_foreign |= paths(&actions, "add")
            .any(|(row, _)| vectors.is_some_and(|vectors| vectors.is_valid(row)));
        let tags = field(&actions, "add", "tags").and_then(|tags| tags.as_map_opt());
        for (row, path) in paths(&actions, "add").filter(|(_, path)| !removed.contains(*path)) {
            survey.has_foreign |= !is_data_file(path);
            survey.has_compacted |=
                tags.is_none_or(|tags| tags.is_null(row) || tags.value_length(row) == 0);
        }
    }
    Ok(survey)
}

fn field<'a>(actions: &'a RecordBatch, action: &str, name: &str) -> Option<&'a dyn Array> {
    Some(
        actions
            .column_by_name(action)?
            .as_struct_opt()?
            .column_by_name(name)?
            .as_ref(),
    )
}

/// The rows that have this action, with its path.
fn paths<'a>(
    actions: &'a RecordBatch,
    action: &str,
) -> impl Iterator<Item = (usize, &'a str)> + use<'a> {
    let rows = actions.column_by_name(action);
    let paths = field(actions, action, "path").and_then(|paths| paths.as_string_opt::<i32>());
    let paths = paths.into_iter().flatten().enumerate();
    paths.filter_map(move |(row, path)| {
        let path = path?;
        rows?.is_valid(row).then_some((row, path))
    })
}

/// The fields of `add` and `remove` that are read.
fn actions() -> StructType {
    let text = |name| StructField::nullable(name, DataType::STRING);
    let integer = |name| StructField::nullable(name, DataType::INTEGER);
    let long = |name| StructField::nullable(name, DataType::LONG);
    let group =
        |name, fields: Vec<_>| StructField::nullable(name, StructType::new_unchecked(fields));
    let vector = group(
        "deletionVector",
        vec![
            text("storageType"),
            text("pathOrInlineDv"),
            integer("offset"),
            integer("sizeInBytes"),
            long("cardinality"),
        ],
    );
    let map =
        |name| StructField::nullable(name, MapType::new(DataType::STRING, DataType::STRING, true));
    let add = vec![
        text("path"),
        long("size"),
        long("modificationTime"),
        text("stats"),
        map("tags"),
        map("partitionValues"),
        vector.clone(),
    ];
    StructType::new_unchecked([
        group("add", add),
        group("remove", vec![text("path"), vector]),
    ])
}
