//! Lets a producer adopt the columns that other writers add to the table.
//!
//! A producer looks for a new schema only after it has refused a row. So rows that fit cost nothing
//! extra. And if a column is added and dropped again, a producer that never needed it isn't
//! affected.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared, ready};
use parking_lot::Mutex;
use s3mq_rows::{RowError, Schema};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

use super::QueueProducer;
use crate::data::batch::Batch;
use crate::log::lake::Lake;
use crate::produce::progress::LogTip;
use crate::table::access::Access;
use crate::table::commit::Committer;
use crate::table::writing::schema_for_writing;

/// The rate limit for reading the log after rejected rows: on average, one read in this interval.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// The burst size of the rate limit on reads. A burst is allowed, because a program whose row was
/// rejected may add the column and resend the row at once.
const BURST: u32 = 10;
/// On a slow store, the interval between reads grows to this multiple of a read's duration.
/// Otherwise a sender with many bad rows would spend all of its time waiting for reads.
const INTERVAL_IN_READS: u32 = 4;
/// How long the sender of a refused row waits for a read. A slower read goes on in the background.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// A read of the log, shared by all senders whose rows were rejected meanwhile.
type Read = Shared<BoxFuture<'static, ()>>;

#[derive(Debug)]
pub(super) struct AddedColumns {
    /// Reads run as tasks, since a sender may be cancelled again and again, or be polled outside
    /// the runtime.
    runtime: Handle,
    /// Locked while a read runs.
    reader: Arc<tokio::sync::Mutex<Reader>>,
    last_read: Mutex<Read>,
    /// The latest version whose schema was compared with the producer's.
    compared: Mutex<u64>,
}

#[derive(Debug)]
struct Reader {
    tip: LogTip,
    /// When the next read would be allowed without a burst.
    due: Instant,
}

impl AddedColumns {
    /// Creates the state for a producer that has opened its table at `tip`.
    pub(super) fn new(tip: LogTip) -> Self {
        let reader = Reader {
            tip,
            due: Instant::now(),
        };
        Self {
            runtime: Handle::current(),
            reader: Arc::new(reader.into()),
            last_read: Mutex::new(ready(()).boxed().shared()),
            compared: Mutex::new(tip.version),
        }
    }

    /// Starts a read of the log, unless a read is running or the rate limit is reached. Returns the
    /// latest read.
    fn read_log(&self, lake: &Lake, committed: u64) -> Read {
        let mut last_read = self.last_read.lock();
        if let Ok(mut reader) = self.reader.clone().try_lock_owned()
            && reader.due < Instant::now() + READ_INTERVAL * BURST
        {
            let lake = lake.clone();
            let task = self
                .runtime
                .spawn(async move { reader.read(&lake, committed).await });
            let limited_wait = self.runtime.spawn(async { timeout(MAX_WAIT, task).await });
            *last_read = limited_wait.map(drop).boxed().shared();
        }
        last_read.clone()
    }
}

impl Reader {
    /// Reads the log to its end, so that `lake` learns the latest `metaData`. The producer's
    /// commits have already read the log up to the version `committed`.
    async fn read(&mut self, lake: &Lake, committed: u64) {
        let known_schema = || lake.known_metadata()?.metadata.schema_string.clone();
        let began = Instant::now();
        let requested_at = s3mq_clock::BootInstant::now();
        let schema_before = known_schema();
        let log = Committer::after(
            lake.clone(),
            self.tip.version.max(committed),
            self.tip.requested_at,
        );
        match log.with_access(Access::Maintain).find_tip().await {
            Ok(version) => {
                tracing::debug!(version, took = ?began.elapsed(), "read the log for added columns");
                self.tip = LogTip::at(version, requested_at);
            }
            // The error is only logged, since the next commit will report it if it persists.
            Err(error) => tracing::debug!("the log could not be read for added columns: {error}"),
        }

        // Only a read that found no new schema counts towards the rate limit.
        if known_schema() == schema_before {
            let took = began.elapsed().min(MAX_WAIT);
            let interval = READ_INTERVAL.max(took * INTERVAL_IN_READS);
            self.due = self.due.max(began) + interval;
        }
    }
}

impl QueueProducer {
    /// Like [`schema`](Self::schema), but includes the columns that the producer has adopted since
    /// it was opened. When a row doesn't fit, the producer adopts any columns that other writers
    /// have added to the table.
    pub fn current_schema(&self) -> Option<Schema> {
        self.shared.state.lock().batcher.batch.schema().cloned()
    }

    /// Looks for a newer schema of the table, after the schema `used` has refused a row. A caller
    /// that checks rows itself should try again with the returned schema. Cancel safe.
    #[doc(hidden)]
    pub fn newer_schema<'a>(
        &'a self,
        used: &'a Schema,
        refusal: &'a RowError,
    ) -> BoxFuture<'a, Option<Schema>> {
        Box::pin(async move {
            if self.known_schema_after(used).is_none() && refusal.is_unknown_field() {
                let committed = self.shared.state.lock().closed.progress().version;
                self.shared
                    .added_columns
                    .read_log(&self.shared.rules.lake, committed)
                    .await;
            }
            self.known_schema_after(used)
        })
    }

    /// Adopts the latest known schema, and returns it unless it is `used`. Sends no request.
    fn known_schema_after(&self, used: &Schema) -> Option<Schema> {
        self.adopt_known_schema();
        self.current_schema().filter(|current| current != used)
    }

    /// Begins a new batch with the table's schema, if that schema extends the producer's. Any other
    /// change of the schema is ignored here, and makes the next commit fail.
    fn adopt_known_schema(&self) {
        let shared = &self.shared;
        let mut compared = shared.added_columns.compared.lock();
        let Some(known) = shared.rules.lake.known_metadata() else {
            return;
        };
        if known.version <= *compared {
            return;
        }
        *compared = known.version;

        let Ok(table) = schema_for_writing(&known.metadata) else {
            return;
        };
        let has_grown = self
            .current_schema()
            .is_some_and(|own| own != table && table.check_files(&own).is_ok());
        if has_grown {
            let mut state = shared.state.lock();
            if !state.batcher.batch.is_empty() {
                state.close_batch();
            }
            state.batcher.batch = Batch::with_schema(&table);
            shared.has_room.notify_waiters();
            shared.changed.notify_one();
        }
    }
}
