//! The producer that commits messages together with the progress of its program.

mod builder;

use std::collections::HashMap;

pub use self::builder::TransactionalProducerBuilder;
use super::producer::{check_keys, check_size};
use super::{Error, ErrorKind};
use crate::data::batch::Batch;
use crate::data::columns::OptionalColumn;
use crate::lease::Lease;
use crate::log::entry::Txn;
use crate::produce::transactions::{Transaction, TransactionWriter};

/// Commits messages together with numbers that say how far the program has got, such as the
/// position in its input. After a crash, the program goes on from these numbers, so that each input
/// is processed exactly once.
///
/// The numbers are stored as Delta's *transaction identifiers* (`txn` actions). A commit fails with
/// [`ErrorKind::TakenOver`] if another producer has changed a number that the commit sets, so a
/// process that was frozen can't add anything twice. It fails in the same way if the producer has
/// been idle for so long that the log was cleaned meanwhile.
///
/// A failed or cancelled commit ends the producer, and may still have been committed. Open the
/// producer again, and go on from its [`progress`](Self::progress).
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue, lines: Vec<String>) -> Result<(), s3mq_queue::Error> {
/// let mut producer = queue.transactional_producer(["import/lines"]).open().await?;
/// let mut done = producer.progress("import/lines")?.unwrap_or(0);
/// for chunk in lines[done as usize..].chunks(1000) {
///     for line in chunk {
///         producer.send(line)?;
///     }
///     done += chunk.len() as i64;
///     producer.commit([("import/lines", done)]).await?;
/// }
/// producer.close().await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct TransactionalProducer {
    writer: TransactionWriter,
    /// The value of each identifier, as this producer has read or committed it.
    progress: HashMap<String, Option<i64>>,
    /// The messages of the next commit.
    batch: Batch,
    /// The size of these messages and their keys.
    pending_bytes: usize,
    lease: Option<Lease>,
    /// The error that has ended the producer, which all later calls return.
    failure: Option<Error>,
}

impl TransactionalProducer {
    fn new(
        writer: TransactionWriter,
        progress: HashMap<String, Option<i64>>,
        lease: Option<Lease>,
    ) -> Self {
        Self {
            batch: Batch::new(writer.options.schema.as_ref()),
            writer,
            progress,
            pending_bytes: 0,
            lease,
            failure: None,
        }
    }

    /// The committed value of one of this producer's identifiers; `None` if no commit has set it.
    /// Fails for any other identifier, since a mistyped one would start the program from the
    /// beginning.
    pub fn progress(&self, identifier: &str) -> Result<Option<i64>, Error> {
        match self.progress.get(identifier) {
            Some(&value) => Ok(value),
            None => Err(Error::invalid(format!(
                "`{identifier}` is no identifier of this producer; name it when you open the producer"
            ))),
        }
    }

    /// Adds a message to the next commit: its bytes, or a row as JSON. A commit can have 256 MiB.
    /// If a message is refused, the producer goes on without it.
    pub fn send(&mut self, data: impl AsRef<[u8]>) -> Result<(), Error> {
        self.push(None, data.as_ref())
    }

    /// Like [`send`](Self::send), for a message of bytes with a key.
    pub fn send_keyed(&mut self, key: &str, data: impl AsRef<[u8]>) -> Result<(), Error> {
        let options = &self.writer.options;
        let has_rows = options.schema.is_some();
        let has_keys = options.columns.contains(&OptionalColumn::Key);
        check_keys(&self.writer.lake, has_rows, has_keys)?;
        self.push(Some(key), data.as_ref())
    }

    fn push(&mut self, key: Option<&str>, data: &[u8]) -> Result<(), Error> {
        self.check_alive()?;
        let pending_bytes = self.pending_bytes + data.len() + key.map_or(0, str::len);
        check_size(pending_bytes)?;
        match self.batch.rows_mut() {
            Some(rows) => rows.push_json(data)?,
            None => self.batch.push_keyed(key, data),
        }
        self.pending_bytes = pending_bytes;
        Ok(())
    }

    /// How many messages wait for the next commit.
    pub fn pending_messages(&self) -> u64 {
        self.batch.len() as u64
    }

    /// Commits the messages that were sent, and sets these identifiers in the same step. The other
    /// identifiers keep their values. A value may also go down.
    ///
    /// Returns the commit's version, which is durable by then.
    pub async fn commit<'a>(
        &mut self,
        progress: impl IntoIterator<Item = (&'a str, i64)>,
    ) -> Result<u64, Error> {
        self.check_alive()?;
        let transactions = self.transactions(progress)?;
        let empty = Batch::new(self.writer.options.schema.as_ref());
        let batch = std::mem::replace(&mut self.batch, empty);
        self.pending_bytes = 0;

        // This error stays if the caller drops the commit, whose outcome is then unknown.
        self.failure = Some(Error::new(
            ErrorKind::Closed,
            "a commit was cancelled; open the producer again, and go on from its progress",
        ));
        // A failed or cancelled commit drops the lease, so that the next producer needn't wait.
        let lease = self.lease.take();
        let committed = self.append(batch, &transactions, lease.as_ref()).await;
        self.failure = committed.as_ref().err().cloned();
        let version = committed?;
        self.lease = lease;

        for Transaction { app_id, next, .. } in transactions {
            self.progress.insert(app_id.to_owned(), Some(next));
        }
        Ok(version)
    }

    async fn append(
        &mut self,
        batch: Batch,
        transactions: &[Transaction<'_>],
        lease: Option<&Lease>,
    ) -> Result<u64, Error> {
        // A holder that was frozen may have a successor, whose next commit it would make fail.
        if let Some(lease) = lease
            && !lease.is_held()
        {
            lease.flush().await?;
        }
        Ok(self.writer.append(batch, transactions).await?)
    }

    /// Checks the `progress` of a commit, and pairs each new value with the value that it replaces.
    fn transactions<'a>(
        &self,
        progress: impl IntoIterator<Item = (&'a str, i64)>,
    ) -> Result<Vec<Transaction<'a>>, Error> {
        let mut transactions: Vec<Transaction<'_>> = Vec::new();
        for (app_id, next) in progress {
            let expected = self.progress(app_id)?;
            if next == Txn::UNSET {
                return Err(Error::invalid(format!(
                    "the value of `{app_id}` must be above i64::MIN"
                )));
            }
            if transactions.iter().any(|earlier| earlier.app_id == app_id) {
                return Err(Error::invalid(format!(
                    "a commit has two values for `{app_id}`; give only one"
                )));
            }
            transactions.push(Transaction {
                app_id,
                expected,
                next,
            });
        }
        if transactions.is_empty() {
            return Err(Error::invalid(
                "a commit must set an identifier; give the progress that it stands for".to_owned(),
            ));
        }
        Ok(transactions)
    }

    /// Fails if a commit has failed, or another producer has taken the lease over.
    fn check_alive(&self) -> Result<(), Error> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        match self.lease.as_ref().and_then(Lease::is_over) {
            Some(lost) => Err(lost.into()),
            None => Ok(()),
        }
    }

    /// Ends the producer's stream, and hands its lease to a standby. Messages that were sent after
    /// the last commit are discarded, as in a crash, since the progress doesn't include them.
    pub async fn close(self) -> Result<(), Error> {
        let closed = match self.check_alive() {
            Ok(()) => self.writer.finish().await.map_err(Error::from),
            Err(failure) => Err(failure),
        };
        if let Some(lease) = self.lease {
            lease.release().await;
        }
        closed
    }
}
