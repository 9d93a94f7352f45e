//! Commits that are made once, however often they are tried: they set a version of the application
//! in the table (Delta protocol, "Transaction Identifiers"). Delta only records these versions.
//! Here, a commit fails if another writer has set the same application's version since it was read.

use std::collections::{HashMap, HashSet};

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use bytes::Bytes;
use delta_kernel::actions::LOG_TXN_SCHEMA;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use s3mq_seam::random;
use s3mq_seam::spawn_blocking;
use uuid::Uuid;

use super::commit::{Committer, Fixed, Proposal};
use super::open::snapshot;
use crate::error::CoreError;
use crate::log::entry::{Entry, StoredFile, Txn, commit_of_file, push_transactions};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::storage::one_line;

/// The versions that these applications have set, as of this version of the table. Reads the log
/// once.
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
    let place = lake.clone();
    let read = spawn_blocking(move || {
        let table = snapshot(&place, Some(version))?;
        let engine = engine(&place);
        let mut last = HashMap::new();
        // The newest actions come first.
        for actions in table
            .log_segment()
            .read_actions(&engine, LOG_TXN_SCHEMA.clone())?
        {
            let actions = actions?.actions.try_into_record_batch()?;
            for (app_id, version) in transactions(&actions).into_iter().flatten() {
                if is_wanted(app_id) && !last.contains_key(app_id) {
                    last.insert(app_id.to_owned(), version);
                }
            }
            if last.len() == enough {
                break;
            }
        }
        last.retain(|_, version| *version != Txn::UNSET);
        Ok::<_, delta_kernel::Error>(last)
    });
    read.await?
        .map_err(|error| lake.cannot("open", one_line(&error)))
}

/// Whether the producer with this id has committed up to a version, or up to the latest. Its `txn`s
/// outlive its messages.
pub(crate) async fn has_producer(
    lake: &Lake,
    version: Option<u64>,
    producer: i32,
) -> Result<bool, CoreError> {
    let place = lake.clone();
    let start = format!("{producer}/");
    let read = spawn_blocking(move || {
        let table = snapshot(&place, version)?;
        let engine = engine(&place);
        for actions in table
            .log_segment()
            .read_actions(&engine, LOG_TXN_SCHEMA.clone())?
        {
            let actions = actions?.actions.try_into_record_batch()?;
            if transactions(&actions)
                .into_iter()
                .flatten()
                .any(|(app_id, _)| app_id.starts_with(&start))
            {
                return Ok(true);
            }
        }
        Ok::<_, delta_kernel::Error>(false)
    });
    read.await?
        .map_err(|error| lake.failed(format!("reading the log of {}", lake.describe()), &error))
}

/// The ids and versions of the `txn` actions in a part of the log.
fn transactions(actions: &RecordBatch) -> Option<impl Iterator<Item = (&str, i64)>> {
    let txn = actions.column_by_name("txn")?.as_struct_opt()?;
    let app_ids = txn.column_by_name("appId")?.as_string_opt::<i32>()?;
    let versions = txn
        .column_by_name("version")?
        .as_primitive_opt::<Int64Type>()?;
    Some(
        app_ids
            .iter()
            .zip(versions)
            .filter_map(|(app_id, version)| app_id.zip(version)),
    )
}

/// Adds a file, given with its size and number of rows, and sets these versions. Fails with
/// [`CoreError::TxnConflict`], and adds nothing, if another writer has set one of them since the
/// committer's tip. Returns the commit's version, and the applications that other writers have set
/// since that tip.
pub(crate) async fn append_once(
    lake: &Lake,
    committer: &mut Committer,
    transactions: Vec<Txn>,
    file: (&str, u64, u64),
) -> Result<(u64, Vec<String>), CoreError> {
    let commit_id = random::id();
    let entry = commit_of_file(commit_id, lake.store().now_ms(), file);
    let entry = Bytes::from(entry);
    let mut last = HashMap::new();
    let once = TxnProposal {
        lake,
        inner: Fixed { commit_id, entry },
        transactions: &transactions,
        last: &mut last,
    };
    let mut noting = Noting {
        once,
        app_ids: Vec::new(),
    };
    let committed = committer.commit_proposal(&mut noting).await?;
    Ok((committed.version, noting.app_ids))
}

/// Notes the applications in the entries that a proposal passes.
struct Noting<'a> {
    once: TxnProposal<'a, Fixed>,
    app_ids: Vec<String>,
}

impl Proposal for Noting<'_> {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.once.commit_id()
    }

    fn entry(&self) -> Bytes {
        self.once.entry()
    }

    fn passed(&mut self, version: u64, entry: &Entry) -> Result<(), CoreError> {
        for txn in &entry.transactions {
            match txn.value() {
                Some(_) => self.app_ids.push(txn.app_id.clone()),
                // A stray commit was taken back, so what is known of the earlier entries no longer
                // holds.
                None => return Err(conflict(self.once.lake, &txn.app_id)),
            }
        }
        self.once.passed(version, entry)
    }

    fn skipped(&mut self, next: u64) -> Result<(), CoreError> {
        self.once.skipped(next)
    }
}

/// Another writer has set this application's version.
pub(crate) fn conflict(lake: &Lake, app_id: &str) -> CoreError {
    CoreError::TxnConflict {
        place: lake.describe(),
        app_id: app_id.to_owned(),
    }
}

/// An entry that is committed unless another writer sets one of its applications' versions before.
pub(crate) struct TxnProposal<'a, P> {
    pub lake: &'a Lake,
    /// The rest of the entry.
    pub inner: P,
    pub transactions: &'a [Txn],
    /// Known versions of any applications, which are kept up to date with what others commit.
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
            if self
                .transactions
                .iter()
                .any(|ours| ours.app_id == theirs.app_id)
            {
                return Err(conflict(self.lake, &theirs.app_id));
            }
            if let Some(last) = self.last.get_mut(&theirs.app_id) {
                *last = theirs.value();
            }
        }
        Ok(())
    }

    fn skipped(&mut self, _next: u64) -> Result<(), CoreError> {
        // Any application's version may have been set in versions that were removed before they
        // were read.
        self.last.clear();
        match self.transactions.first() {
            Some(txn) => Err(conflict(self.lake, &txn.app_id)),
            None => Ok(()),
        }
    }
}
