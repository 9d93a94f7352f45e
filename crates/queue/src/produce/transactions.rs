//! Appends exactly once, across crashes. Each batch is committed together with transaction
//! identifiers, which say how far the program has got. After a restart, the program reads the
//! identifiers to find where to go on.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures::future::BoxFuture;
use s3mq_seam::random;

use super::checkpointer::Checkpointer;
use super::options::ProducerOptions;
use super::producer::check_batch;
use super::upload::{AppendProposal, FileNaming, store_batch};
use crate::data::batch::Batch;
use crate::error::CoreError;
use crate::log::entry::{EndOfStream, Entry, ProducerEpoch, Txn, commit_of_end};
use crate::log::lake::Lake;
use crate::table::access::Access;
use crate::table::checkpoint::RecentEntries;
use crate::table::commit::Committer;
use crate::table::open::OpenedTable;
use crate::table::transaction::{TxnProposal, conflict, last_transactions};

/// A transaction identifier (Delta's `txn` action), and how a commit changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Transaction<'a> {
    /// The application's id: stable across restarts, and used by one writer at a time.
    pub app_id: &'a str,
    /// The version that the program has last read or set; `None` if there was none.
    pub expected: Option<i64>,
    /// The version that this commit sets.
    pub next: i64,
}

/// This many of the newest entries are searched for transaction identifiers, before the whole log
/// is searched.
const NEWEST_ENTRIES: u64 = 8;

/// Appends batches one after the other, each with transaction identifiers. It must not be used
/// after an error, since a failed commit may have succeeded after all.
#[derive(Debug)]
pub(crate) struct TransactionWriter {
    pub lake: Lake,
    pub options: ProducerOptions,
    checkpoints: Checkpointer,
    by: ProducerEpoch,
    appended: u64,
    committer: Committer,
    /// The latest known version of the table.
    version: u64,
    /// The current versions of the transaction identifiers, as far as the log has been read.
    last: HashMap<String, Option<i64>>,
}

impl TransactionWriter {
    /// `lake` must be bound to the table that was `opened`.
    pub(crate) fn new(lake: Lake, options: ProducerOptions, opened: &OpenedTable) -> Self {
        let recent = RecentEntries::new(options.checkpoint_interval);
        let mut checkpoints = Checkpointer::new(lake.clone(), &options, recent.clone());
        checkpoints.opened(opened.into());
        let committer = Committer::of_table(&lake, opened)
            .with_access(Access::to_write(options.schema.as_ref()))
            .with_recent_entries(recent);
        Self {
            by: ProducerEpoch {
                producer: options.producer_id,
                epoch: random::id(),
            },
            lake,
            options,
            checkpoints,
            appended: 0,
            committer,
            version: opened.version,
            last: HashMap::new(),
        }
    }

    /// Reads the current versions of these transaction identifiers; `None` for one that was never
    /// set. Commits may set only these identifiers.
    pub(crate) async fn read_progress(
        &mut self,
        app_ids: &[String],
    ) -> Result<HashMap<String, Option<i64>>, CoreError> {
        // Read the newest entries first, since one of them usually has all the identifiers. A
        // search by delta-rs's kernel would fetch many entries at once.
        let mut unknown: HashSet<_> = app_ids.iter().cloned().collect();
        let mut version = self.version;
        while !unknown.is_empty()
            && version > self.version.saturating_sub(NEWEST_ENTRIES)
            && let Some(entry) = self.lake.read_entry(version).await?
        {
            for txn in Entry::parse_version(version, &entry)?.transactions {
                if unknown.remove(&txn.app_id) {
                    self.last.insert(txn.app_id.clone(), txn.value());
                }
            }
            version -= 1;
        }

        if !unknown.is_empty() {
            let wanted = unknown.iter().cloned().collect();
            let found = Box::pin(last_transactions(&self.lake, self.version, wanted)).await?;
            for app_id in unknown {
                let version = found.get(&app_id).copied();
                self.last.insert(app_id, version);
            }
        }
        Ok(self.last.clone())
    }

    /// Commits a batch as one data file, together with these transaction identifiers. With an empty
    /// batch, it only sets the identifiers.
    pub(crate) fn append<'a>(
        &'a mut self,
        mut batch: Batch,
        transactions: &'a [Transaction<'a>],
    ) -> BoxFuture<'a, Result<u64, CoreError>> {
        Box::pin(async move {
            check_batch(&batch, &self.options.columns, self.options.schema.as_ref())?;
            for txn in transactions {
                if self.last.get(txn.app_id) != Some(&txn.expected) {
                    return Err(conflict(&self.lake, txn.app_id));
                }
            }

            let anchor = &self.options.anchor;
            batch.sealed_us = Some(anchor.now_us());
            let rows = batch.len() as u64;
            let mut files = Vec::new();
            if rows > 0 {
                let stored = store_batch(
                    self.lake.without_hedging(),
                    self.by,
                    self.options.data_format,
                    anchor.clone(),
                    self.appended,
                    batch,
                    FileNaming::Random,
                );
                files.push(stored.await?);
            }

            let ours: Vec<_> = transactions
                .iter()
                .map(|txn| Txn {
                    app_id: txn.app_id.to_owned(),
                    version: txn.next,
                })
                .collect();
            let inner = AppendProposal {
                commit_id: random::id(),
                sent_us: anchor.now_us(),
                files,
            };
            let mut proposal = TxnProposal {
                lake: &self.lake,
                inner,
                transactions: &ours,
                last: &mut self.last,
            };
            let committed = self.committer.commit_proposal(&mut proposal).await?;

            self.version = committed.version;
            self.appended += rows;
            for txn in ours {
                self.last.insert(txn.app_id, Some(txn.version));
            }
            self.checkpoints.committed(self.version);
            Ok(committed.version)
        })
    }

    /// Commits the end of the stream, for consumers that wait for it.
    pub(crate) fn finish(mut self) -> BoxFuture<'static, Result<(), CoreError>> {
        Box::pin(async move {
            let commit_id = random::id();
            let end = EndOfStream {
                by: self.by,
                count: self.appended,
                committed_us: None,
                version: 0,
            };
            let entry = commit_of_end(commit_id, end, self.options.anchor.now_us());
            self.committer.commit(Bytes::from(entry), commit_id).await?;
            self.checkpoints.finish().await;
            Ok(())
        })
    }
}
