//! Follows a table with the library's `read_commit_entry`: asks for the next version at fixed
//! times, and reads its files before it asks for another.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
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
use crate::table::access::Access;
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
    items: BoxStream<'static, Result<Received, CoreError>>,
}

impl DeltalakeConsumer {
    /// Opens a consumer, which waits for the table if there is none. Of the `options`, it uses only
    /// the start, the interval of the polls and the clock.
    pub fn open(
        queue: &Queue,
        options: ConsumerOptions,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        let lake = queue.lake.clone();
        Box::pin(async move {
            let start = options.start;
            let poller = Poller::open(lake, options).await?;
            let first_version = poller.next;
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
                items: versions.map_ok(Version::read).try_flatten().boxed(),
            })
        })
    }

    /// Waits for the next batch, lost file or end of a stream. Cancel safe.
    pub async fn receive(&mut self) -> Result<Received, Error> {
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

impl Version {
    fn read(self) -> impl Stream<Item = Result<Received, CoreError>> {
        let end = self.end.map(Received::End);
        stream::iter(self.files)
            .map(DataFile::read)
            .buffered(FILES_AT_ONCE)
            .map_ok(|items| stream::iter(items).map(Ok))
            .try_flatten()
            .chain(stream::iter(end).map(Ok))
    }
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

    async fn next_version(&mut self) -> Result<Version, CoreError> {
        let bytes = self.wait_for_entry().await?;
        let discovered_us = self.options.anchor.now_us();
        let version = self.next;
        let entry = Entry::parse_version(version, &bytes)?;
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
        Ok(Version { files, end })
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

    /// Polls until the awaited entry is there.
    async fn wait_for_entry(&self) -> Result<Bytes, CoreError> {
        let interval = self.options.poll.interval();
        let idle = MIN_IDLE.max(interval * IDLE_POLLS);
        let mut check_at = Instant::now() + idle;
        loop {
            let polled_at = Instant::now();
            if let Some(entry) = self.poll().await? {
                return Ok(entry);
            }
            if polled_at >= check_at {
                self.refuse_gap().await?;
                check_at = Instant::now() + idle;
            }
            tokio::time::sleep_until(polled_at + interval).await;
        }
    }

    async fn poll(&self) -> Result<Option<Bytes>, CoreError> {
        let entry = self.lake.log().read_commit_entry(self.next).await;
        entry.map_err(|error| failed_call(&self.lake, "poll", &error))
    }

    /// Fails if the log has a later version, but not the awaited one. Polls alone would wait for
    /// such a version for ever, and its loss would look like an idle table.
    async fn refuse_gap(&self) -> Result<(), CoreError> {
        let later = self.lake.list_versions(Some(self.next), 1).await?;
        let Some(&next) = later.first() else {
            return Ok(());
        };
        // The awaited version may have been committed since the last poll.
        if self.poll().await?.is_some() {
            return Ok(());
        }
        Err(CoreError::Gap {
            missing: self.next..=next - 1,
            next,
        })
    }
}
