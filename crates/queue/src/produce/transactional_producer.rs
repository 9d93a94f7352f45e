//! Appends exactly once, across crashes. Each batch is committed together with transaction
//! identifiers, which say how far the program has got. After a restart, the program reads the
//! identifiers to find where to go on.

use std::collections::HashMap;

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
use crate::table::transaction::{TxnProposal, conflict, last_transactions};

/// A transaction identifier (Delta's `txn` action), and how a commit changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction<'a> {
    /// The application's id: stable across restarts, and used by one writer at a time.
    pub app_id: &'a str,
    /// The current version, from
    /// [`TransactionalProducer::last_txns`](crate::TransactionalProducer::last_txns) or the last
    /// append; `None` if there is none.
    pub expected: Option<i64>,
    /// The version that this commit sets.
    pub next: i64,
}

/// This many of the newest entries are searched for transaction identifiers, before the whole log
/// is searched.
const NEWEST_ENTRIES: u64 = 8;

/// Appends batches one after the other, each with transaction identifiers.
#[derive(Debug)]
pub(crate) struct TransactionalProducer {
    lake: Lake,
    options: ProducerOptions,
    checkpoints: Checkpointer,
    recent: RecentEntries,
    /// The open table. It is `None` after an error, and is then opened again, since a failed commit
    /// may have succeeded after all.
    table: Option<OpenTable>,
}

#[derive(Debug)]
struct OpenTable {
    by: ProducerEpoch,
    appended: u64,
    committer: Committer,
    /// The latest known version.
    version: u64,
    /// A cache of the current versions of the transaction identifiers that were looked up.
    last: HashMap<String, Option<i64>>,
}

impl TransactionalProducer {
    /// Opens the table for appending, and creates it if there is none.
    pub(crate) async fn open(lake: &Lake, options: ProducerOptions) -> Result<Self, CoreError> {
        let recent = RecentEntries::new(options.checkpoint_interval);
        let checkpoints = Checkpointer::new(lake.clone(), &options, recent.clone());
        let mut producer = Self {
            lake: lake.bound_to_one_table(),
            options,
            checkpoints,
            recent,
            table: None,
        };
        producer.table = Some(producer.open_table().await?);
        Ok(producer)
    }

    async fn open_table(&mut self) -> Result<OpenTable, CoreError> {
        let opened = self.options.open_table(&self.lake).await?;
        self.checkpoints.opened((&opened).into());
        let committer = Committer::of_table(&self.lake, &opened)
            .with_access(Access::to_write(self.options.schema.as_ref()));
        Ok(OpenTable {
            by: ProducerEpoch {
                producer: self.options.producer_id,
                epoch: random::id(),
            },
            appended: 0,
            committer: committer.with_recent_entries(self.recent.clone()),
            version: opened.version,
            last: HashMap::new(),
        })
    }

    /// Moves the open table out of `self`, or opens it again if an error has dropped it. The caller
    /// puts the table back on success.
    async fn take_table(&mut self) -> Result<OpenTable, CoreError> {
        match self.table.take() {
            Some(table) => Ok(table),
            None => self.open_table().await,
        }
    }

    /// The current versions of these transaction identifiers; `None` for one that was never set.
    pub(crate) async fn last_txns<const N: usize>(
        &mut self,
        app_ids: [&str; N],
    ) -> Result<[Option<i64>; N], CoreError> {
        let mut table = self.take_table().await?;
        table.look_up(&self.lake, &app_ids).await?;
        let last = app_ids.map(|app_id| table.last[app_id]);
        self.table = Some(table);
        Ok(last)
    }

    /// Commits a batch as one data file, together with these transaction identifiers.
    pub(crate) fn append<'a>(
        &'a mut self,
        mut batch: Batch,
        transactions: &'a [Transaction<'a>],
    ) -> BoxFuture<'a, Result<u64, CoreError>> {
        Box::pin(async move {
            check_batch(&batch, &self.options.columns, self.options.schema.as_ref())?;
            if batch.is_empty() && transactions.is_empty() {
                return Err(CoreError::Batch(
                    "is empty, and there is no transaction identifier to set".to_owned(),
                ));
            }

            let lake = self.lake.clone();
            let anchor = self.options.anchor.clone();
            let mut table = self.take_table().await?;
            let app_ids: Vec<_> = transactions.iter().map(|txn| txn.app_id).collect();
            table.look_up(&lake, &app_ids).await?;
            for txn in transactions {
                if table.last[txn.app_id] != txn.expected {
                    return Err(conflict(&lake, txn.app_id));
                }
            }

            batch.sealed_us.get_or_insert_with(|| anchor.now_us());
            let rows = batch.len() as u64;
            let mut files = Vec::new();
            if rows > 0 {
                let format = self.options.data_format;
                let stored = store_batch(
                    lake.without_hedging(),
                    table.by,
                    format,
                    anchor.clone(),
                    table.appended,
                    batch,
                    FileNaming::Random,
                );
                files.push(stored.await?);
            }

            let commit_id = random::id();
            let ours: Vec<_> = transactions
                .iter()
                .map(|txn| Txn {
                    app_id: txn.app_id.to_owned(),
                    version: txn.next,
                })
                .collect();
            let inner = AppendProposal {
                commit_id,
                sent_us: anchor.now_us(),
                files,
            };
            let mut proposal = TxnProposal {
                lake: &lake,
                inner,
                transactions: &ours,
                last: &mut table.last,
            };
            let committed = table.committer.commit_proposal(&mut proposal).await?;

            table.version = committed.version;
            table.appended += rows;
            for txn in ours {
                table.last.insert(txn.app_id, Some(txn.version));
            }
            self.checkpoints.committed(table.version);
            self.table = Some(table);
            Ok(committed.version)
        })
    }

    /// Commits the end of the stream, for consumers that wait for it.
    pub(crate) fn finish(mut self) -> BoxFuture<'static, Result<(), CoreError>> {
        Box::pin(async move {
            let mut table = self.take_table().await?;
            let commit_id = random::id();
            let end = EndOfStream {
                by: table.by,
                count: table.appended,
                committed_us: None,
                version: 0,
            };
            let entry = commit_of_end(commit_id, end, self.options.anchor.now_us());
            table
                .committer
                .commit(Bytes::from(entry), commit_id)
                .await?;
            self.checkpoints.finish().await;
            Ok(())
        })
    }
}

impl OpenTable {
    /// The identifiers among `app_ids` whose versions have not been looked up.
    fn unknown(&self, app_ids: &[&str]) -> Vec<String> {
        app_ids
            .iter()
            .filter(|app_id| !self.last.contains_key(**app_id))
            .map(|app_id| (*app_id).to_owned())
            .collect()
    }

    /// Makes sure that `last` has the versions of `app_ids`.
    fn look_up<'a>(
        &'a mut self,
        lake: &'a Lake,
        app_ids: &'a [&'a str],
    ) -> BoxFuture<'a, Result<(), CoreError>> {
        Box::pin(async move {
            // Read the newest entries first, since one of them usually has all the identifiers. A
            // search by delta-rs's kernel would fetch many entries at once.
            let mut version = self.version;
            while !self.unknown(app_ids).is_empty()
                && version > self.version.saturating_sub(NEWEST_ENTRIES)
                && let Some(entry) = lake.read_entry(version).await?
            {
                let entry = Entry::parse_version(version, &entry)?;
                for txn in entry.transactions {
                    self.last.entry(txn.app_id.clone()).or_insert(txn.value());
                }
                version -= 1;
            }

            let unknown = self.unknown(app_ids);
            if !unknown.is_empty() {
                let found =
                    last_transactions(lake, self.version, unknown.iter().cloned().collect())
                        .await?;
                for app_id in unknown {
                    let version = found.get(&app_id).copied();
                    self.last.insert(app_id, version);
                }
            }
            Ok(())
        })
    }
}
