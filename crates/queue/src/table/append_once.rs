//! Appends a data file at most once, however many writers try it. The commit sets transaction
//! identifiers, and is given up if another writer sets one of them first.

use std::collections::HashMap;

use bytes::Bytes;
use s3mq_seam::random;
use uuid::Uuid;

use super::commit::Committer;
use super::proposal::{Fixed, Proposal};
use super::transaction::{TxnProposal, conflict};
use crate::error::CoreError;
use crate::log::entry::{Entry, PlainFile, Txn, commit_of_file};
use crate::log::lake::Lake;

/// The result of [`append_once`].
pub(crate) struct AppendedOnce {
    /// The version of the commit.
    pub version: u64,
    /// The applications whose versions other writers have set since the committer's earlier tip.
    pub app_ids_of_others: Vec<String>,
}

/// Adds a file and sets the versions in `transactions`. Fails with [`CoreError::TxnConflict`], and
/// adds nothing, if another writer has set one of these versions since the committer's tip.
pub(crate) async fn append_once(
    lake: &Lake,
    committer: &mut Committer,
    transactions: Vec<Txn>,
    file: PlainFile<'_>,
) -> Result<AppendedOnce, CoreError> {
    let commit_id = random::id();
    let entry = commit_of_file(commit_id, lake.store().now_ms(), file);
    let entry = Bytes::from(entry);
    let mut last = HashMap::new();
    let proposal = TxnProposal {
        lake,
        inner: Fixed { commit_id, entry },
        transactions: &transactions,
        last: &mut last,
    };
    let mut collector = AppIdCollector {
        proposal,
        app_ids: Vec::new(),
    };
    let committed = committer.commit_proposal(&mut collector).await?;
    Ok(AppendedOnce {
        version: committed.version,
        app_ids_of_others: collector.app_ids,
    })
}

/// A proposal that also collects the application ids in the entries of other writers.
struct AppIdCollector<'a> {
    proposal: TxnProposal<'a, Fixed>,
    app_ids: Vec<String>,
}

impl Proposal for AppIdCollector<'_> {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.proposal.commit_id()
    }

    fn entry(&self) -> Bytes {
        self.proposal.entry()
    }

    fn passed(&mut self, version: u64, entry: &Entry) -> Result<(), CoreError> {
        for txn in &entry.transactions {
            match txn.value() {
                Some(_) => self.app_ids.push(txn.app_id.clone()),
                // A stray commit was taken back, so what is known of the earlier entries no longer
                // holds.
                None => return Err(conflict(self.proposal.lake, &txn.app_id)),
            }
        }
        self.proposal.passed(version, entry)
    }

    fn skipped(&mut self, next: u64) -> Result<(), CoreError> {
        self.proposal.skipped(next)
    }
}
