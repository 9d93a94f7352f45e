//! Taking the columns that others add to the table. A producer changes its schema only after it has
//! refused a row, so rows that fit cost nothing, and a column that it never needed may be dropped
//! again.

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
use crate::produce::producer::Tip;
use crate::table::access::Access;
use crate::table::commit::Committer;
use crate::table::writing::schema_for_writing;

/// In the long run, the log is read for refused rows at most this often.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// This many reads may come sooner: a program may be refused, add the column, and send the row
/// again at once.
const BURST: u32 = 10;
/// On a slow store, the interval is this many times as long as a read, so that bad rows leave time
/// for good ones.
const INTERVAL_IN_READS: u32 = 4;
/// How long refused rows wait for a read, which then goes on without them.
const MAX_WAIT: Duration = Duration::from_secs(5);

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
    tip: Tip,
    /// When the next read would be allowed without a burst.
    due: Instant,
}

impl AddedColumns {
    /// Creates the state for a producer that has opened its table at `tip`.
    pub(super) fn new(tip: Tip) -> Self {
        Self {
            runtime: Handle::current(),
            reader: Arc::new(
                Reader {
                    tip,
                    due: Instant::now(),
                }
                .into(),
            ),
            last_read: Mutex::new(ready(()).boxed().shared()),
            compared: Mutex::new(tip.version),
        }
    }

    /// Starts a read of the log unless one runs or there were too many, and returns the latest
    /// read.
    fn read_log(&self, lake: &Lake, committed: u64) -> Read {
        let mut last_read = self.last_read.lock();
        if let Ok(mut reader) = self.reader.clone().try_lock_owned()
            && reader.due < Instant::now() + READ_INTERVAL * BURST
        {
            let lake = lake.clone();
            let task = self
                .runtime
                .spawn(async move { reader.read(&lake, committed).await });
            *last_read = self
                .runtime
                .spawn(async { timeout(MAX_WAIT, task).await })
                .map(drop)
                .boxed()
                .shared();
        }
        last_read.clone()
    }
}

impl Reader {
    /// Has `lake` learn the latest `metaData`. The producer's commits have read the log up to the
    /// version `committed`.
    async fn read(&mut self, lake: &Lake, committed: u64) {
        let known_schema = || lake.known_metadata()?.metadata.schema_string.clone();
        let (began, asked, before) = (
            Instant::now(),
            s3mq_clock::BootInstant::now(),
            known_schema(),
        );
        let log = Committer::after(
            lake.clone(),
            self.tip.version.max(committed),
            self.tip.asked,
        );
        match log.with_access(Access::Maintain).find_tip().await {
            Ok(version) => {
                self.tip = Tip {
                    version,
                    asked,
                    checkpoint: None,
                }
            }
            // The next commit runs into a lasting error too, and reports it.
            Err(error) => tracing::debug!("the log could not be read for added columns: {error}"),
        }
        if known_schema() == before {
            self.due = self.due.max(began)
                + READ_INTERVAL.max(began.elapsed().min(MAX_WAIT) * INTERVAL_IN_READS);
        }
    }
}

impl QueueProducer {
    /// Like [`schema`](Self::schema), with the columns that the producer has adopted since it was
    /// opened. The producer adopts the columns that others have added to the table once a row
    /// doesn't fit without them.
    pub fn current_schema(&self) -> Option<Schema> {
        self.0.state.lock().batcher.batch.schema().cloned()
    }

    /// Returns the table's newer schema, if any, after `used` has refused a row. Callers that check
    /// rows themselves try again with it. Cancel safe.
    #[doc(hidden)]
    pub fn newer_schema<'a>(
        &'a self,
        used: &'a Schema,
        refusal: &'a RowError,
    ) -> BoxFuture<'a, Option<Schema>> {
        let newer = move || {
            self.take_known_schema();
            self.current_schema().filter(|current| current != used)
        };
        Box::pin(async move {
            if newer().is_none() && refusal.is_unknown_field() {
                let committed = self.0.state.lock().closed.progress().version;
                self.0
                    .added_columns
                    .read_log(&self.0.rules.lake, committed)
                    .await;
            }
            newer()
        })
    }

    /// Begins a batch with the table's schema if that has grown. After any other change, the next
    /// commit fails.
    fn take_known_schema(&self) {
        let shared = &self.0;
        let mut compared = shared.added_columns.compared.lock();
        let Some(known) = shared
            .rules
            .lake
            .known_metadata()
            .filter(|known| known.version > *compared)
        else {
            return;
        };
        *compared = known.version;
        let Ok(table) = schema_for_writing(&known.metadata) else {
            return;
        };
        if self
            .current_schema()
            .is_some_and(|own| own != table && table.check_files(&own).is_ok())
        {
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
