//! Opens a table with delta-rs's kernel, from a checkpoint and the entries after it. If no
//! checkpoint can be read and the log is complete, all of its entries are read instead.

use std::time::Duration;

use delta_kernel::{DeltaResult, Snapshot, SnapshotRef};
use futures::future::BoxFuture;
use s3mq_clock::BootInstant;
use s3mq_rows::Schema;
use s3mq_seam::spawn_blocking;

use super::access::{Access, check_columns, is_created_by_s3mq};
use super::checkpoint::last_checkpoint;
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
        metadata
            .as_object_mut()
            .into_iter()
            .for_each(|fields| fields.retain(|_, value| !value.is_null()));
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
    let (version, protocol, metadata, snapshot) = latest?;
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
        Ok((_, protocol, metadata, _)) => Ok(Some((protocol, metadata))),
        Err(error) if error.is_broken_table() => Ok(None),
        Err(error) => Err(error),
    }
}

type State = (u64, Protocol, Metadata, Option<SnapshotRef>);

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
    Ok((snapshot.version(), protocol, metadata, Some(snapshot)))
}

/// The `metaData` of the last checkpoint, for a table whose later entries can't be read.
pub(crate) async fn metadata_of_checkpoint(lake: &Lake) -> Result<Option<Metadata>, CoreError> {
    let Some(version) = last_checkpoint(lake).await? else {
        return Ok(None);
    };
    let place = lake.clone();
    let snapshot = spawn_blocking(move || snapshot(&place, Some(version))).await?;
    Ok(snapshot
        .ok()
        .and_then(|snapshot| Some(protocol_and_metadata(&snapshot).ok()?.1)))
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
    let of_the_store = |error: &delta_kernel::Error| RequestFailed::among_causes(error).is_some();
    let problem = match build(lake, version) {
        Err(problem) if !of_the_store(&problem) => problem,
        built => return built,
    };
    match build(&lake.hiding(LAST_CHECKPOINT), version) {
        Ok(snapshot) => {
            let (place, problem) = (lake.describe(), one_line(&problem));
            tracing::warn!(
                "{place}: {problem}; the log was listed without `_last_checkpoint` instead"
            );
            Ok(snapshot)
        }
        Err(error) if of_the_store(&error) => Err(error),
        Err(_) => Err(problem),
    }
}

/// Names the last checkpoint (Delta protocol, "Last Checkpoint File").
pub(crate) const LAST_CHECKPOINT: &str = "_last_checkpoint";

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
    let Some((&first, &last)) = versions.first().zip(versions.last()) else {
        return Err(failed(problem));
    };
    let first = lake.first_of_run(first).await?;
    let gap_before = |next: u64, from: u64| CoreError::Gap {
        missing: from..=next - 1,
        next,
    };
    if first > 0 {
        // A cleaned log has a checkpoint for the missing entries, even if it can't be read. Without
        // one, the log has a gap.
        let gap = gap_before(first, 0);
        return Err(match lake.list_checkpoints(None).await {
            Ok(none) if none.is_empty() => gap,
            _ => failed(format!("{problem}; {gap}")),
        });
    }
    for gap in versions.windows(2).filter(|pair| pair[0] + 1 < pair[1]) {
        // The listing may lack versions that exist.
        let mut missing = gap[0] + 1;
        while missing < gap[1] && lake.read_entry(missing).await?.is_some() {
            missing += 1;
        }
        if missing < gap[1] {
            return Err(gap_before(
                lake.first_of_run(gap[1]).await?.max(missing + 1),
                missing,
            ));
        }
    }
    let (mut protocol, mut metadata) = (None, None);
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
    let (protocol, metadata) = protocol
        .zip(metadata)
        .ok_or_else(|| failed(problem.clone()))?;
    tracing::warn!(
        "{}: {problem}; all {} entries of its log were read instead",
        lake.describe(),
        last + 1
    );
    Ok((last, protocol, metadata, None))
}
