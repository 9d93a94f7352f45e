//! Opens a table with delta-rs's kernel, from a checkpoint and the entries after it. If no
//! checkpoint can be read and the log is complete, all of its entries are read instead.

use std::time::Duration;

use delta_kernel::{DeltaResult, Snapshot, SnapshotRef};
use futures::future::BoxFuture;
use s3mq_clock::BootInstant;
use s3mq_rows::Schema;
use s3mq_seam::spawn_blocking;

use super::access::{Access, check_columns, is_created_by_s3mq};
use super::create::{NewTable, create_if_absent};
use super::ownership::{check_writable, refuse_while_deleting};
use super::reading::has_rows;
use super::writing::check_key;
use crate::data::columns::OptionalColumn;
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::entry::{Entry, Metadata, Protocol, convert_via_json};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::storage::{RequestFailed, one_line};

/// The state of a table at its latest version when it was opened.
#[derive(Debug)]
pub(crate) struct Opened {
    pub version: u64,
    pub protocol: Protocol,
    pub metadata: Metadata,
    /// When the opening began. `version` was the latest at some moment after that.
    pub asked: BootInstant,
    pub took: Duration,
    /// `None` if the kernel couldn't open the table.
    pub snapshot: Option<SnapshotRef>,
}

impl Opened {
    /// The complete `metaData` as the log has it, with the fields that [`Metadata`] leaves out.
    pub(crate) fn whole_metadata(&self) -> Result<serde_json::Value, String> {
        let snapshot = self
            .snapshot
            .as_ref()
            .ok_or("Delta's kernel can't open it")?;
        let mut metadata = serde_json::to_value(snapshot.table_configuration().metadata())
            .map_err(|error| error.to_string())?;
        if let Some(fields) = metadata.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        Ok(metadata)
    }
}

/// Opens a table for appending bytes, and creates it if it doesn't exist. Fails if we may not write
/// to it, or if it lacks one of these optional columns.
pub(crate) fn open_for_writing<'a>(
    lake: &'a Lake,
    columns: &'a [OptionalColumn],
    append_to_existing: bool,
) -> BoxFuture<'a, Result<Opened, CoreError>> {
    Box::pin(async move {
        let described: Vec<_> = columns.iter().map(|column| column.described()).collect();
        create_if_absent(lake, NewTable::Bytes(&described), append_to_existing).await?;
        let opened = open(lake).await?;
        Access::Write.check(lake, Some(&opened.protocol), Some(&opened.metadata))?;
        check_writable(lake, &opened.protocol, &opened.metadata, append_to_existing).await?;
        check_columns(lake, &opened.metadata, columns)?;
        Ok(opened)
    })
}

/// Like `open_for_writing`, for appending rows of this schema, with their keys in the column `key`.
pub(crate) fn open_for_rows<'a>(
    lake: &'a Lake,
    schema: &'a Schema,
    key: Option<&'a str>,
    append_to_existing: bool,
) -> BoxFuture<'a, Result<Opened, CoreError>> {
    Box::pin(async move {
        let access = Access::to_write(Some(schema));
        let new =
            NewTable::rows(schema, key).map_err(|error| access.refused(lake, error.to_string()))?;
        create_if_absent(lake, new, append_to_existing).await?;
        let opened = open(lake).await?;
        if !has_rows(&opened.metadata) {
            return Err(access.refused(
                lake,
                "its messages are the bytes in `data`; rows need another table".to_owned(),
            ));
        }
        access.check(lake, Some(&opened.protocol), Some(&opened.metadata))?;
        check_key(&opened.metadata, key).map_err(|reason| access.refused(lake, reason))?;
        check_writable(lake, &opened.protocol, &opened.metadata, append_to_existing).await?;
        Ok(opened)
    })
}

/// Opens the table, which binds `lake` to it; `None` if there is none yet.
pub(crate) async fn open_if_there(lake: &Lake) -> Result<Option<Opened>, CoreError> {
    if lake.oldest_version().await?.is_none() {
        Ok(None)
    } else {
        open(lake).await.map(Some)
    }
}

/// Opens an existing table. Doesn't load the list of its data files, which is long and not needed
/// here.
pub(crate) fn open(lake: &Lake) -> BoxFuture<'_, Result<Opened, CoreError>> {
    Box::pin(open_unboxed(lake))
}

async fn open_unboxed(lake: &Lake) -> Result<Opened, CoreError> {
    let asked = BootInstant::now();
    let what = || format!("opening the table at {}", lake.describe());
    let latest = async {
        match state(lake, None).await {
            Err(CoreError::Table { detail, .. }) => replay(lake, detail).await,
            latest => latest,
        }
    };
    let latest = lake.store().unless_stalled(what, latest).await;
    let latest = latest.map_err(|outage| lake.stalled(what(), outage))?;
    if latest.as_ref().is_err_and(CoreError::is_broken_table) {
        refuse_while_deleting(lake, "open").await?;
    }

    let State {
        version,
        protocol,
        metadata,
        snapshot,
    } = latest?;
    lake.found_table(&metadata.id, is_created_by_s3mq(&metadata), version)?;
    lake.found_metadata(version, &metadata);
    Ok(Opened {
        version,
        protocol,
        metadata,
        asked,
        took: asked.elapsed(),
        snapshot,
    })
}

/// The protocol and metadata of a version; `None` if the log doesn't tell.
pub(crate) async fn protocol_and_metadata_at(
    lake: &Lake,
    version: u64,
) -> Result<Option<(Protocol, Metadata)>, CoreError> {
    let what = || format!("reading version {version} of {}", lake.describe());
    let state = lake
        .store()
        .unless_stalled(what, state(lake, Some(version)))
        .await;
    match state.map_err(|outage| lake.stalled(what(), outage))? {
        Ok(state) => Ok(Some((state.protocol, state.metadata))),
        Err(error) if error.is_broken_table() => Ok(None),
        Err(error) => Err(error),
    }
}

/// What the log says of a table at one version.
struct State {
    version: u64,
    protocol: Protocol,
    metadata: Metadata,
    snapshot: Option<SnapshotRef>,
}

/// The table's state at a version, or at the latest version.
async fn state(lake: &Lake, version: Option<u64>) -> Result<State, CoreError> {
    let place = lake.clone();
    let read = spawn_blocking(move || snapshot(&place, version)).await;
    let snapshot = read.map_err(|ended| lake.cannot("open", ended.to_string()))?;
    let snapshot = snapshot.map_err(|error| match RequestFailed::among_causes(&error) {
        Some(_) => lake.failed(format!("opening the table at {}", lake.describe()), &error),
        None => lake.cannot("open", one_line(&error)),
    })?;
    let (protocol, metadata) =
        protocol_and_metadata(&snapshot).map_err(|error| lake.cannot("open", error.to_string()))?;
    Ok(State {
        version: snapshot.version(),
        protocol,
        metadata,
        snapshot: Some(snapshot),
    })
}

/// The `metaData` of the last checkpoint, for a table whose later entries can't be read.
pub(crate) async fn metadata_of_checkpoint(lake: &Lake) -> Result<Option<Metadata>, CoreError> {
    let Some(version) = last_checkpoint(lake).await? else {
        return Ok(None);
    };
    let place = lake.clone();
    let snapshot = spawn_blocking(move || snapshot(&place, Some(version))).await?;
    if let Ok(snapshot) = snapshot
        && let Ok((_, metadata)) = protocol_and_metadata(&snapshot)
    {
        return Ok(Some(metadata));
    }
    Ok(None)
}

pub(crate) fn protocol_and_metadata(
    snapshot: &Snapshot,
) -> serde_json::Result<(Protocol, Metadata)> {
    let configuration = snapshot.table_configuration();
    Ok((
        convert_via_json(configuration.protocol())?,
        convert_via_json(configuration.metadata())?,
    ))
}

/// The kernel's snapshot of the table at a version, or at the latest one. If `_last_checkpoint`
/// names a checkpoint that is missing or incomplete, the log is listed for another one. Blocks the
/// thread.
pub(crate) fn snapshot(lake: &Lake, version: Option<u64>) -> DeltaResult<SnapshotRef> {
    let is_store_error = |error: &delta_kernel::Error| RequestFailed::among_causes(error).is_some();
    let problem = match build(lake, version) {
        Err(problem) if !is_store_error(&problem) => problem,
        built => return built,
    };
    match build(&lake.hiding(LAST_CHECKPOINT), version) {
        Ok(snapshot) => {
            let place = lake.describe();
            let problem = one_line(&problem);
            tracing::warn!(
                "{place}: {problem}; the log was listed without `_last_checkpoint` instead"
            );
            Ok(snapshot)
        }
        Err(error) if is_store_error(&error) => Err(error),
        Err(_) => Err(problem),
    }
}

/// Names the last checkpoint (Delta protocol, "Last Checkpoint File").
pub(crate) const LAST_CHECKPOINT: &str = "_last_checkpoint";

/// The version that `_last_checkpoint` names.
pub(crate) async fn last_checkpoint(lake: &Lake) -> Result<Option<u64>, CoreError> {
    let key = lake.prefix().child("_delta_log").join(LAST_CHECKPOINT);
    let Some(bytes) = lake.read_file_twice(&key).await? else {
        return Ok(None);
    };
    let Ok(last) = serde_json::from_slice::<serde_json::Value>(&bytes) else {
        return Ok(None);
    };
    Ok(last["version"].as_u64())
}

fn build(lake: &Lake, version: Option<u64>) -> DeltaResult<SnapshotRef> {
    let builder = Snapshot::builder_for(lake.log().root_url());
    let builder = match version {
        Some(version) => builder.at_version(version),
        None => builder,
    };
    builder.build(&engine(lake))
}

/// Reads all log entries for the latest protocol and metadata. Fails if an entry is missing.
/// `problem` is the kernel's error.
async fn replay(lake: &Lake, problem: String) -> Result<State, CoreError> {
    let failed = |detail: String| lake.cannot("open", detail);
    let versions = lake.list_versions(None, usize::MAX).await?;
    let (Some(&first), Some(&last)) = (versions.first(), versions.last()) else {
        return Err(failed(problem));
    };
    let first = lake.first_of_run(first).await?;

    if first > 0 {
        // A cleaned log has a checkpoint for the missing entries, even if it can't be read. Without
        // one, the log has a gap.
        let gap = gap_error(0, first);
        return Err(match lake.list_checkpoints(None).await {
            Ok(checkpoints) if checkpoints.is_empty() => gap,
            _ => failed(format!("{problem}; {gap}")),
        });
    }
    refuse_gaps(lake, &versions).await?;

    let mut protocol = None;
    let mut metadata = None;
    let mut entries = Entries::new(lake, 0..=last);
    while let Some(read) = entries.next().await? {
        let version = read.version;
        let bytes = if read.bytes.is_some() {
            read.bytes
        } else {
            lake.read_listed_entry(version).await?
        };
        let bytes = bytes.ok_or_else(|| failed(problem.clone()))?;
        let entry =
            Entry::parse(&bytes).map_err(|detail| CoreError::BadEntry { version, detail })?;
        protocol = entry.protocol.or(protocol);
        metadata = entry.metadata.or(metadata);
    }
    let (Some(protocol), Some(metadata)) = (protocol, metadata) else {
        return Err(failed(problem));
    };

    tracing::warn!(
        "{}: {problem}; all {} entries of its log were read instead",
        lake.describe(),
        last + 1
    );
    Ok(State {
        version: last,
        protocol,
        metadata,
        snapshot: None,
    })
}

/// Fails if the log lacks a version between two of the `listed` versions.
async fn refuse_gaps(lake: &Lake, listed: &[u64]) -> Result<(), CoreError> {
    for &[before, after] in listed.array_windows() {
        // The listing may lack versions that exist.
        let mut missing = before + 1;
        while missing < after && lake.read_entry(missing).await?.is_some() {
            missing += 1;
        }
        if missing < after {
            let next = lake.first_of_run(after).await?.max(missing + 1);
            return Err(gap_error(missing, next));
        }
    }
    Ok(())
}

fn gap_error(first_missing: u64, next: u64) -> CoreError {
    CoreError::Gap {
        missing: first_missing..=next - 1,
        next,
    }
}
