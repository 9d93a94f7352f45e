//! Follows a table with the library's `read_commit_entry`: asks for the next version at fixed
//! times, and reads its files before it asks for another.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use s3mq_clock::BootInstant;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::data_file::DataFile;
use super::failed_call;
use crate::consume::options::{ConsumerOptions, Start};
use crate::consume::position::Position;
use crate::consume::received::Received;
use crate::data::columns::Layout;
use crate::error::CoreError;
use crate::log::entry::{EndOfStream, Entry, Metadata, Protocol};
use crate::log::lake::Lake;
use crate::queue::{Error, Queue};
use crate::table::access::{Access, creator_of};
use crate::table::identity::{IdentityCheck, check_entry};
use crate::table::open::open_if_there;

/// How many files of one version are read at the same time. They are delivered in order.
const FILES_AT_ONCE: usize = 8;

/// The log is listed once it has had no new version for this many polls, and for at least
/// [`MIN_IDLE`]. By default, that is ten commit intervals.
const IDLE_POLLS: u32 = 100;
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
    /// Opens a consumer, which waits for the table if there is none. Of the `options`, it uses only
    /// the start, the interval of the polls and the clock.
    pub fn open(
        queue: &Queue,
        options: ConsumerOptions,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        let lake = queue.lake.bound_to_one_table();
        Box::pin(async move {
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
    pub async fn receive(&mut self) -> Result<Option<Received>, Error> {
        match self.items.next().await {
            Some(item) => Ok(item?),
            None => Err(CoreError::TaskEnded("the consumer has failed".to_owned()).into()),
        }
    }
}

/// What a version holds.
struct Version {
    files: Vec<DataFile>,
    end: Option<EndOfStream>,
}

/// Reads what a `version` holds. Without a version, the only item is `None`.
fn items_of(version: Option<Version>) -> BoxStream<'static, Result<Option<Received>, CoreError>> {
    let Some(Version { files, end }) = version else {
        return stream::iter([Ok(None)]).boxed();
    };
    stream::iter(files)
        .map(DataFile::read)
        .buffered(FILES_AT_ONCE)
        .map_ok(|items| stream::iter(items).map(Ok))
        .try_flatten()
        .chain(stream::iter(end).map(Received::End).map(Ok))
        .map_ok(Some)
        .boxed()
}

/// Finds the versions of a table, one after the other.
struct Poller {
    lake: Lake,
    options: ConsumerOptions,
    /// The awaited version.
    next: u64,
    /// The latest version when the table was opened; `None` if it didn't exist yet.
    opened: Option<u64>,
    protocol: Protocol,
    layout: Arc<Layout>,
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
        let mut poller = Self {
            lake,
            options,
            next,
            opened,
            protocol: Access::Read.widest_protocol(),
            layout: Arc::new(Layout::OURS),
            check_now: Arc::default(),
        };
        if let Some(table) = table {
            poller.protocol = table.protocol;
            poller.use_schema(&table.metadata)?;
        }
        Ok(poller)
    }

    /// Reads all later files with this schema. Fails if the schema isn't supported.
    fn use_schema(&mut self, metadata: &Metadata) -> Result<(), CoreError> {
        let reading = &mut self.options.reading;
        let layout = reading.layout(&self.lake, &self.protocol, metadata)?;
        self.layout = Arc::new(layout.without_keys());
        Ok(())
    }

    async fn next_version(&mut self) -> Result<Option<Version>, CoreError> {
        let Some(bytes) = self.wait_for_entry().await? else {
            return Ok(None);
        };
        let discovered_us = self.options.anchor.now_us();
        let version = self.next;
        let entry = Entry::parse_version(version, &bytes)?;
        if let Some(table) = &entry.metadata
            && self.lake.table_id().is_none()
        {
            // The table didn't exist when the consumer was opened.
            self.lake
                .found_table(&table.id, creator_of(table), version)?;
        }
        check_entry(&self.lake, &entry).await?;
        self.check(&entry)?;
        self.lake.count_discovery(false);
        self.next += 1;

        let mut files = Vec::new();
        for (file, mut add) in (0..).zip(entry.adds) {
            // Another client may add our files again, and copy their tags.
            if entry.is_foreign {
                add.origin = None;
            }
            files.push(DataFile {
                lake: self.lake.clone(),
                anchor: self.options.anchor.clone(),
                layout: self.layout.clone(),
                position: Position {
                    version,
                    file,
                    message: 0,
                },
                add,
                commit_sent_us: entry.commit_sent_us,
                discovered_us,
            });
        }
        let end = entry.end.map(|end| EndOfStream { version, ..end });
        Ok(Some(Version { files, end }))
    }

    /// Fails if the consumer can't follow the awaited `entry`, and takes over its schema.
    fn check(&mut self, entry: &Entry) -> Result<(), CoreError> {
        if entry.removes_rows {
            let reason = format!(
                "version {} removes rows, and the deltalake client follows only appends; use the \
                 client s3mq",
                self.next
            );
            return Err(Access::Read.refused(&self.lake, reason));
        }
        // The schema that the table was opened with is newer than that of such an entry.
        if self.opened.is_some_and(|opened| self.next <= opened) {
            return Ok(());
        }
        if let Some(protocol) = &entry.protocol {
            Access::Read.check(&self.lake, Some(protocol), None)?;
            self.protocol = protocol.clone();
        }
        match &entry.metadata {
            Some(metadata) if metadata.schema_string.is_some() => self.use_schema(metadata),
            _ => Ok(()),
        }
    }

    /// Polls until the awaited entry is there. Returns `None` if `check_now` was notified, and the
    /// log has nothing more.
    async fn wait_for_entry(&self) -> Result<Option<Bytes>, CoreError> {
        let interval = self.options.poll.interval();
        let idle = MIN_IDLE.max(interval * IDLE_POLLS);
        let mut check_at = Instant::now() + idle;
        loop {
            let polled_at = Instant::now();
            let mut entry = self.poll().await?;
            if entry.is_none() && polled_at >= check_at {
                entry = self.check_log().await?;
                check_at = Instant::now() + idle;
            }
            if entry.is_some() {
                return Ok(entry);
            }
            tokio::select! {
                biased;
                () = self.check_now.notified() => return self.check_log().await,
                () = tokio::time::sleep_until(polled_at + interval) => {}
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
    async fn check_log(&self) -> Result<Option<Bytes>, CoreError> {
        let later = self.lake.list_versions(Some(self.next), 1).await?;
        if let Some(entry) = self.poll().await? {
            return Ok(Some(entry));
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
