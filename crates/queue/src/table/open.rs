//! Opens a table with delta-rs's kernel, from a checkpoint and the entries after it. If no
//! checkpoint can be read and the log is complete, all of its entries are read instead.

use std::time::Duration;

use delta_kernel::{Snapshot, SnapshotRef};
use futures::future::BoxFuture;
use s3mq_clock::BootInstant;
use s3mq_seam::spawn_blocking;

use super::access::creator_of;
use super::last_checkpoint::last_checkpoint;
use super::marker::refuse_while_deleting;
use super::snapshot::{is_store_error, with_snapshot};
use super::unsupported::Unsupported;
use crate::error::CoreError;
use crate::log::appends::cached_appends_since;
use crate::log::entries::Entries;
use crate::log::entry::{Entry, Metadata, Protocol, convert_via_json};
use crate::log::lake::Lake;
use crate::storage::one_line;

/// The state of a table at its latest version when it was opened.
#[derive(Clone, Debug)]
pub(crate) struct OpenedTable {
    pub version: u64,
    /// All versions from this one to `version` are plain appends.
    pub appends_since: u64,
    pub protocol: Protocol,
    pub metadata: Metadata,
    /// When the opening began. `version` was the latest at some moment after that.
    pub requested_at: BootInstant,
    pub took: Duration,
    /// `None` if the kernel couldn't open the table.
    pub snapshot: Option<SnapshotRef>,
}

impl OpenedTable {
    /// The complete `metaData` as the log has it, with the fields that [`Metadata`] leaves out.
    pub(crate) fn whole_metadata(&self) -> Result<serde_json::Value, Unsupported> {
        let Some(snapshot) = &self.snapshot else {
            return Err(Unsupported::new("Delta's kernel can't open it"));
        };
        let mut metadata = serde_json::to_value(snapshot.table_configuration().metadata())
            .map_err(|error| Unsupported::new(error.to_string()))?;
        if let Some(fields) = metadata.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        Ok(metadata)
    }
}

/// A table that was just opened, with what was read for that.
#[derive(Debug)]
pub(crate) struct KnownTable {
    /// The handle that has opened the table, with its cache of log entries.
    pub cached_lake: Lake,
    pub opened: OpenedTable,
    /// The log's oldest version just before the table was opened.
    pub oldest: u64,
    /// Whether a new consumer is already known to need no snapshot.
    pub is_replayable: bool,
}

impl KnownTable {
    /// Opens the table, which binds `lake` to it; `None` if there is none yet.
    pub(crate) async fn open(lake: &Lake) -> Result<Option<Self>, CoreError> {
        let cached_lake = lake.with_log_cache();
        let Some(oldest) = cached_lake.oldest_version_for_opening().await? else {
            return Ok(None);
        };
        let opened = open(&cached_lake).await?;
        Ok(Some(Self {
            cached_lake,
            opened,
            oldest,
            is_replayable: false,
        }))
    }
}

/// Like [`KnownTable::open`], for a caller that reads no more of the log.
pub(crate) async fn open_if_there(lake: &Lake) -> Result<Option<OpenedTable>, CoreError> {
    let Some(mut table) = KnownTable::open(lake).await? else {
        return Ok(None);
    };
    table.opened.appends_since =
        cached_appends_since(&table.cached_lake, table.opened.appends_since);
    Ok(Some(table.opened))
}

/// Opens an existing table. Doesn't load the list of its data files, which is long and not needed
/// here.
pub(crate) fn open(lake: &Lake) -> BoxFuture<'_, Result<OpenedTable, CoreError>> {
    Box::pin(open_unboxed(lake))
}

async fn open_unboxed(lake: &Lake) -> Result<OpenedTable, CoreError> {
    let requested_at = BootInstant::now();
    let what = || format!("opening the table at {}", lake.describe());
    let latest = lake.store().unless_stalled(latest_state(lake)).await;
    let latest = latest.map_err(|outage| lake.stalled(what(), outage))?;
    if latest.as_ref().is_err_and(CoreError::is_broken_table) {
        refuse_while_deleting(lake, "open").await?;
    }

    let State {
        version,
        appends_since,
        protocol,
        metadata,
        snapshot,
    } = latest?;
    if protocol.is_of_unfinished_backup() {
        let problem = "it is an unfinished backup; delete it, and run the backup again";
        return Err(lake.cannot("open", problem.to_owned()));
    }
    lake.found_table(&metadata.id, creator_of(&metadata), version)?;
    lake.found_metadata(version, &metadata);
    Ok(OpenedTable {
        version,
        appends_since,
        protocol,
        metadata,
        requested_at,
        took: requested_at.elapsed(),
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
        .unless_stalled(state_from_kernel(lake, Some(version)))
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
    appends_since: u64,
    protocol: Protocol,
    metadata: Metadata,
    snapshot: Option<SnapshotRef>,
}

/// The table's latest state, from the kernel if it can open the table, or else from all entries.
async fn latest_state(lake: &Lake) -> Result<State, CoreError> {
    let problem = match state_from_kernel(lake, None).await {
        Err(CoreError::Table { detail, .. }) => detail,
        result => return result,
    };
    match state_from_entries(lake, problem).await {
        Err(error @ CoreError::Table { .. }) => {
            // Meanwhile, a round may have replaced a damaged checkpoint and cleaned the log. The
            // second try needs a cache without the damaged file.
            state_from_kernel(&lake.with_log_cache(), None)
                .await
                .or(Err(error))
        }
        result => result,
    }
}

/// The table's state at a version, or at the latest version, as the kernel reads it.
async fn state_from_kernel(lake: &Lake, version: Option<u64>) -> Result<State, CoreError> {
    let task_lake = lake.clone();
    let joined = spawn_blocking(move || with_snapshot(&task_lake, version, &Ok)).await;
    let result = joined.map_err(|error| lake.cannot("open", error.to_string()))?;
    let snapshot = match result {
        Ok(snapshot) => snapshot,
        Err(error) if is_store_error(&*error) => {
            let what = format!("opening the table at {}", lake.describe());
            return Err(lake.failed(what, &*error));
        }
        Err(error) => return Err(lake.cannot("open", one_line(&*error))),
    };

    let (protocol, metadata) = protocol_and_metadata(&snapshot.kernel)
        .map_err(|error| lake.cannot("open", error.to_string()))?;
    Ok(State {
        version: snapshot.kernel.version(),
        appends_since: snapshot.appends_since,
        protocol,
        metadata,
        snapshot: Some(snapshot.kernel),
    })
}

/// The `metaData` of the last checkpoint, for a table whose later entries can't be read.
pub(crate) async fn metadata_of_checkpoint(lake: &Lake) -> Result<Option<Metadata>, CoreError> {
    let Some(version) = last_checkpoint(lake).await? else {
        return Ok(None);
    };
    let task_lake = lake.clone();
    let snapshot = spawn_blocking(move || with_snapshot(&task_lake, Some(version), &Ok)).await?;
    if let Ok(snapshot) = snapshot
        && let Ok((_, metadata)) = protocol_and_metadata(&snapshot.kernel)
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

/// Reads all log entries for the latest protocol and metadata. Fails if an entry is missing.
/// `problem` is the kernel's error.
async fn state_from_entries(lake: &Lake, problem: String) -> Result<State, CoreError> {
    let versions = lake.list_versions(None, usize::MAX).await?;
    let (Some(&first), Some(&last)) = (versions.first(), versions.last()) else {
        return Err(lake.cannot("open", problem));
    };
    let first = lake.first_of_run(first).await?;

    if first > 0 {
        // The first entries are missing. If the log has no checkpoint, that gap is the error.
        // Otherwise they may have been cleaned up, and the fault is the checkpoint's.
        return Err(match lake.list_checkpoints(None).await {
            Ok(checkpoints) if checkpoints.is_empty() => gap_error(0, first),
            _ => lake.cannot(
                "open",
                format!("its log begins at version {first}, and {problem}"),
            ),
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
        let bytes = bytes.ok_or_else(|| lake.cannot("open", problem.clone()))?;
        let entry = Entry::parse_version(version, &bytes)?;
        protocol = entry.protocol.or(protocol);
        metadata = entry.metadata.or(metadata);
    }
    let (Some(protocol), Some(metadata)) = (protocol, metadata) else {
        return Err(lake.cannot("open", problem));
    };

    tracing::warn!(
        "{}: {problem}; all {} entries of its log were read instead",
        lake.describe(),
        last + 1
    );
    Ok(State {
        version: last,
        appends_since: last + 1,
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
