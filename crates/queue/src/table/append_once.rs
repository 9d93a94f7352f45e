//! An idempotent append: adds a data file at most once, however many writers try it. The commit
//! sets transaction identifiers, and is abandoned if another writer sets one of them first.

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
    /// The `txn` actions in the entries that this append read on its way to a free version.
    pub transactions_of_others: Vec<Txn>,
}

/// Commits a file together with the `txn` actions in `transactions`. Fails with
/// [`CoreError::TxnConflict`], and adds nothing, if an entry that the committer hadn't read yet has
/// a `txn` action for one of the same applications.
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
    let mut collector = TxnCollector {
        proposal,
        passed: Vec::new(),
    };
    let committed = committer.commit_proposal(&mut collector).await?;
    Ok(AppendedOnce {
        version: committed.version,
        transactions_of_others: collector.passed,
    })
}

/// A proposal that also collects the `txn` actions in the entries of other writers.
struct TxnCollector<'a> {
    proposal: TxnProposal<'a, Fixed>,
    passed: Vec<Txn>,
}

impl Proposal for TxnCollector<'_> {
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
                Some(_) => self.passed.push(txn.clone()),
                // A `txn` without a value undoes a commit that was meant for an earlier table at
                // this path. The versions that were read before it may therefore be wrong.
                None => return Err(conflict(self.proposal.lake, &txn.app_id)),
            }
        }
        self.proposal.passed(version, entry)
    }

    fn skipped(&mut self, next: u64) -> Result<(), CoreError> {
        self.proposal.skipped(next)
    }
}
