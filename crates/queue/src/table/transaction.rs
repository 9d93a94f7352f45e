//! Idempotent commits, which record a version number for an application in a `txn` action (Delta
//! protocol, "Transaction Identifiers"). Delta only stores these numbers. s3mq also fails the
//! commit if another writer has set the same application's number since it was read.

use std::collections::{HashMap, HashSet};

use arrow_array::RecordBatch;
use bytes::Bytes;
use delta_kernel::Snapshot;
use delta_kernel::actions::LOG_TXN_SCHEMA;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use s3mq_seam::spawn_blocking;
use uuid::Uuid;

use super::proposal::Proposal;
use super::snapshot::{AnyError, with_snapshot};
use crate::error::CoreError;
use crate::log::action_columns::ActionColumn;
use crate::log::entry::{Entry, StoredFile, Txn, push_transactions};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::storage::one_line;

/// The latest `txn` version of each of `app_ids`, as of the table's `version`. Reads the log once.
pub(crate) async fn last_transactions(
    lake: &Lake,
    version: u64,
    app_ids: HashSet<String>,
) -> Result<HashMap<String, i64>, CoreError> {
    find_transactions(lake, version, app_ids.len(), move |app_id| {
        app_ids.contains(app_id)
    })
    .await
}

/// Like `last_transactions`, for the applications that `is_wanted` accepts. Stops reading once it
/// has found `enough` of them.
pub(crate) async fn find_transactions(
    lake: &Lake,
    version: u64,
    enough: usize,
    is_wanted: impl Fn(&str) -> bool + Send + 'static,
) -> Result<HashMap<String, i64>, CoreError> {
    let task_lake = lake.clone();
    let read = spawn_blocking(move || {
        with_snapshot(&task_lake, Some(version), &|table| {
            read_transactions(&task_lake, &table.kernel, enough, &is_wanted)
        })
    });
    let mut last = read
        .await?
        .map_err(|error| lake.cannot("open", one_line(&*error)))?;
    last.retain(|_, version| *version != Txn::UNSET);
    Ok(last)
}

/// Reads the latest version of each wanted application with the kernel. Blocks the thread.
fn read_transactions(
    lake: &Lake,
    table: &Snapshot,
    enough: usize,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<HashMap<String, i64>, AnyError> {
    let engine = engine(lake);
    let schema = LOG_TXN_SCHEMA.clone();
    let mut last = HashMap::new();
    // The newest actions come first.
    for batch in table.log_segment().read_actions(&engine, schema)? {
        let actions = batch?.actions.try_into_record_batch()?;
        for (app_id, version) in transactions(&actions) {
            if is_wanted(app_id) && !last.contains_key(app_id) {
                last.insert(app_id.to_owned(), version);
            }
        }
        if last.len() == enough {
            break;
        }
    }
    Ok(last)
}

/// Whether the producer with this id has ever committed, as of `version` or else of the latest
/// version. Its `txn` actions show that even after its messages have expired.
pub(crate) async fn has_producer(
    lake: &Lake,
    version: Option<u64>,
    producer: i32,
) -> Result<bool, CoreError> {
    let task_lake = lake.clone();
    let prefix = format!("{producer}/");
    let read = spawn_blocking(move || {
        with_snapshot(&task_lake, version, &|table| {
            has_app_id_with_prefix(&task_lake, &table.kernel, &prefix)
        })
    });
    read.await?
        .map_err(|error| lake.failed(format!("reading the log of {}", lake.describe()), &*error))
}

/// Whether the id of any application in the log begins with `prefix`. Blocks the thread.
fn has_app_id_with_prefix(lake: &Lake, table: &Snapshot, prefix: &str) -> Result<bool, AnyError> {
    let engine = engine(lake);
    let schema = LOG_TXN_SCHEMA.clone();
    for batch in table.log_segment().read_actions(&engine, schema)? {
        let actions = batch?.actions.try_into_record_batch()?;
        for (app_id, _) in transactions(&actions) {
            if app_id.starts_with(prefix) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The ids and versions of the `txn` actions in a part of the log.
fn transactions(actions: &RecordBatch) -> Vec<(&str, i64)> {
    let mut found = Vec::new();
    if let Some(column) = ActionColumn::find(actions, "txn")
        && let Some(app_ids) = column.strings("appId")
        && let Some(versions) = column.longs("version")
    {
        for row in app_ids.iter().zip(versions) {
            if let (Some(app_id), Some(version)) = row {
                found.push((app_id, version));
            }
        }
    }
    found
}

/// The error for an application whose version another writer has set.
pub(crate) fn conflict(lake: &Lake, app_id: &str) -> CoreError {
    CoreError::TxnConflict {
        place: lake.describe(),
        app_id: app_id.to_owned(),
    }
}

/// A proposal with `txn` actions. It fails if another writer first commits a `txn` action for one
/// of the same applications.
pub(crate) struct TxnProposal<'a, P> {
    pub lake: &'a Lake,
    /// The rest of the entry.
    pub inner: P,
    pub transactions: &'a [Txn],
    /// A cache of `txn` versions by application id, which is updated from other writers' commits.
    pub last: &'a mut HashMap<String, Option<i64>>,
}

impl<P: Proposal> Proposal for TxnProposal<'_, P> {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.inner.commit_id()
    }

    fn entry(&self) -> Bytes {
        let mut entry = Vec::from(self.inner.entry());
        push_transactions(&mut entry, self.transactions);
        entry.into()
    }

    fn files_to_keep(&mut self) -> &mut [StoredFile] {
        self.inner.files_to_keep()
    }

    fn passed(&mut self, _version: u64, entry: &Entry) -> Result<(), CoreError> {
        for theirs in &entry.transactions {
            let is_conflict = self
                .transactions
                .iter()
                .any(|ours| ours.app_id == theirs.app_id);
            if is_conflict {
                return Err(conflict(self.lake, &theirs.app_id));
            }
            if let Some(last) = self.last.get_mut(&theirs.app_id) {
                *last = theirs.value();
            }
        }
        Ok(())
    }

    fn skipped(&mut self, _next: u64) -> Result<(), CoreError> {
        // Invalidate the cache, since the skipped entries may have changed any application's
        // version.
        self.last.clear();
        match self.transactions.first() {
            Some(txn) => Err(conflict(self.lake, &txn.app_id)),
            None => Ok(()),
        }
    }
}
