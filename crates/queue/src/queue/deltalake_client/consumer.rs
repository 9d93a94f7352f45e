//! Follows a table with the library's `read_commit_entry`: asks for the next version, and reads
//! its files before it asks for another.
//!
//! The library has no consumer that waits, so the polls are timed as those of our own client on a
//! store without notifications.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use s3mq_clock::{BootInstant, monotonic_ns};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{data_file, failed_call};
use crate::consume::discovery::{PollSchedule, RequestTimes};
use crate::consume::fetch::FileFetch;
use crate::consume::inflight::FileReservation;
use crate::consume::options::{ConsumerOptions, Start};
use crate::consume::position::Position;
use crate::consume::received::Received;
use crate::consume::schema::CurrentSchema;
use crate::error::CoreError;
use crate::log::entry::{EndOfStream, Entry};
use crate::log::lake::Lake;
use crate::queue::{ConsumerBuilder, Error, MessageBatch};
use crate::table::access::Access;
use crate::table::identity::{IdentityCheck, bind_to_new_table, check_entry};
use crate::table::open::open_if_there;

/// How many files of one version are read at the same time. They are delivered in order.
const FILES_AT_ONCE: usize = 8;

/// The log is listed once it has had no new version for this many of the poll's intervals, and for
/// at least [`MIN_IDLE`].
const IDLE_INTERVALS: u32 = 10;
const MIN_IDLE: Duration = Duration::from_secs(5);

/// A consumer on the deltalake library.
pub struct DeltalakeConsumer {
    /// The first version that is delivered.
    pub first_version: u64,
    /// The versions that the log no longer had, if the consumer starts at the earliest one.
    pub missing_history: Option<RangeInclusive<u64>>,
    items: BoxStream<'static, Result<Option<Received>, CoreError>>,
    check_now: Arc<Notify>,
}

impl DeltalakeConsumer {
    /// Opens a consumer, which waits for the table if there is none. Of the builder's options, it
    /// uses the start, the way of polling, the columns to read and the stamps.
    pub fn open(builder: ConsumerBuilder) -> BoxFuture<'static, Result<Self, Error>> {
        let lake = builder.queue.lake.bound_to_one_table();
        Box::pin(async move {
            let options = builder.resolved(&lake).await?;
            let start = options.start;
            let poller = Poller::open(lake, options).await?;
            let first_version = poller.next;
            let check_now = poller.check_now.clone();
            let mut missing_history = None;
            if start == Start::Earliest && first_version > 0 {
                missing_history = Some(0..=first_version - 1);
            }

            let versions = stream::try_unfold(poller, |mut poller| async move {
                let version = poller.next_version().await?;
                Ok::<_, CoreError>(Some((version, poller)))
            });
            Ok(Self {
                first_version,
                missing_history,
                items: versions.map_ok(items_of).try_flatten().boxed(),
                check_now,
            })
        })
    }

    /// Checks the log for a missing version now, and not only after some idle seconds.
    pub fn check_log(&self) {
        self.check_now.notify_one();
    }

    /// Waits for the next batch, lost file or end of a stream. Returns `None` after
    /// [`check_log`](Self::check_log) if nothing is left. Cancel safe.
    pub async fn receive(&mut self) -> Result<Option<Received<MessageBatch>>, Error> {
        match self.items.next().await {
            Some(item) => Ok(item?.map(Received::into_public)),
            None => Err(CoreError::TaskEnded("the consumer has failed".to_owned()).into()),
        }
    }
}

/// What a version holds.
struct Version {
    files: Vec<FileFetch>,
    end: Option<EndOfStream>,
}

/// Reads what a `version` holds. Without a version, the only item is `None`.
fn items_of(version: Option<Version>) -> BoxStream<'static, Result<Option<Received>, CoreError>> {
    let Some(Version { files, end }) = version else {
        return stream::iter([Ok(None)]).boxed();
    };
    stream::iter(files)
        .map(data_file::read)
        .buffered(FILES_AT_ONCE)
        .map_ok(|items| stream::iter(items).map(Ok))
        .try_flatten()
        .chain(stream::iter(end).map(Received::End).map(Ok))
        .map_ok(Some)
        .boxed()
}

/// A log entry that was awaited.
struct FoundEntry {
    bytes: Bytes,
    /// The poll that found the entry; `None` if a check of the log did.
    poll: Option<RequestTimes>,
}

/// Finds the versions of a table, one after the other.
struct Poller {
    lake: Lake,
    options: ConsumerOptions,
    /// The awaited version.
    next: u64,
    schema: CurrentSchema,
    schedule: PollSchedule,
    check_now: Arc<Notify>,
}

impl Poller {
    async fn open(lake: Lake, options: ConsumerOptions) -> Result<Self, CoreError> {
        let table = open_if_there(&lake).await?;
        let opened = table.as_ref().map(|table| table.version);
        let next = match options.start {
            Start::Earliest => lake.oldest_version().await?.unwrap_or(0),
            Start::Latest => opened.map_or(0, |latest| latest + 1),
            Start::Version(version) => version,
        };
        let mut schema = CurrentSchema::new(&options);
        if let Some(table) = &table {
            schema.begin(&lake, table)?;
        }
        let prefetch_bytes = 0;
        let unnotified = lake.without_notifications();
        let schedule =
            PollSchedule::new(&unnotified, options.poll, prefetch_bytes, &options.anchor);
        Ok(Self {
            lake,
            options,
            next,
            schema,
            schedule,
            check_now: Arc::default(),
        })
    }

    async fn next_version(&mut self) -> Result<Option<Version>, CoreError> {
        let Some(FoundEntry { bytes, poll }) = self.wait_for_entry().await? else {
            return Ok(None);
        };
        let discovered_us = self.options.anchor.now_us();
        let version = self.next;
        let entry = Entry::parse_version(version, &bytes)?;
        if self.lake.table_id().is_none() {
            bind_to_new_table(&self.lake, version, &entry).await?;
        }
        check_entry(&self.lake, &entry).await?;
        self.refuse_removed_rows(&entry)?;
        self.schema.follow(&self.lake, version, &entry)?;
        let was_overtaken = false;
        match poll {
            Some(times) => self.schedule.hit(version, &entry, times, was_overtaken),
            None => self.schedule.passed(version, &entry),
        }
        self.next += 1;

        let end = entry.end.map(|end| EndOfStream { version, ..end });
        let files = self.files_of(version, entry, discovered_us);
        Ok(Some(Version { files, end }))
    }

    fn refuse_removed_rows(&self, entry: &Entry) -> Result<(), CoreError> {
        if !entry.removes_rows {
            return Ok(());
        }
        let reason = format!(
            "version {} removes rows, and the deltalake client follows only appends; use the \
             client s3mq",
            self.next
        );
        Err(Access::Read.refused(&self.lake, reason))
    }

    fn files_of(&self, version: u64, entry: Entry, discovered_us: i64) -> Vec<FileFetch> {
        let mut files = Vec::new();
        for (file, mut add) in (0..).zip(entry.adds) {
            // Another client may add our files again, and copy their tags.
            if entry.is_foreign {
                add.origin = None;
            }
            add.origin = add.whole_origin();
            files.push(FileFetch {
                is_restored: false,
                lake: self.lake.clone(),
                anchor: self.options.anchor.clone(),
                next: Position {
                    version,
                    file,
                    message: 0,
                },
                commit_sent_us: entry.commit_sent_us,
                committed_ms: entry.committed_ms,
                discovered_us,
                is_backlog: false,
                prefetched: Some(data_file::request(&self.lake, &add.path)),
                add,
                layout: self.schema.layout.clone(),
                room: FileReservation::alone(),
                rows_delivered: 0,
                fetched_bytes: None,
                download: None,
                decoding: None,
            });
        }
        files
    }

    /// Polls until the awaited entry is there. Returns `None` if `check_now` was notified, and the
    /// log has nothing more.
    async fn wait_for_entry(&mut self) -> Result<Option<FoundEntry>, CoreError> {
        let idle = MIN_IDLE.max(self.options.poll.interval() * IDLE_INTERVALS);
        let mut check_at = Instant::now() + idle;
        loop {
            tokio::select! {
                biased;
                () = self.check_now.notified() => return self.check_log().await,
                () = self.schedule.until_due(self.next) => {}
            }
            let at_ns = monotonic_ns();
            let entry = self.poll().await?;
            let times = RequestTimes {
                at_ns,
                answered_ns: monotonic_ns(),
            };
            if let Some(bytes) = entry {
                let poll = Some(times);
                return Ok(Some(FoundEntry { bytes, poll }));
            }
            self.schedule.miss(self.next, times);

            if Instant::now() >= check_at {
                if let Some(found) = self.check_log().await? {
                    return Ok(Some(found));
                }
                check_at = Instant::now() + idle;
            }
        }
    }

    async fn poll(&self) -> Result<Option<Bytes>, CoreError> {
        let entry = self.lake.log().read_commit_entry(self.next).await;
        entry.map_err(|error| failed_call(&self.lake, "poll", &error))
    }

    /// Lists the log, and returns the awaited entry if it is there by now. Fails if the table is
    /// gone, or has a later version but not the awaited one. To polls, both look like an idle
    /// table.
    async fn check_log(&self) -> Result<Option<FoundEntry>, CoreError> {
        let later = self.lake.list_versions(Some(self.next), 1).await?;
        if let Some(bytes) = self.poll().await? {
            return Ok(Some(FoundEntry { bytes, poll: None }));
        }
        // The last entry that was read shows whether the table is still the same.
        if let Some(last) = self.next.checked_sub(1) {
            let mut identity = IdentityCheck::new(last, BootInstant::now());
            identity.check(&self.lake).await?;
        }
        match later.first() {
            Some(&next) => Err(CoreError::Gap {
                missing: self.next..=next - 1,
                next,
            }),
            None => Ok(None),
        }
    }
}
