//! Finds the first version that was committed at or after a given time.
//!
//! An entry has two times, and neither is exact:
//!
//! - The writer's time survives a copy of the table. But it is taken before the PUT, and the
//!   writer's clock may be wrong.
//! - The store's time comes from a single clock. But it has only whole seconds, and some stores
//!   date an object by the beginning of its PUT.
//!
//! To skip no message, the search dates an entry two seconds after the store's time, or at the
//! writer's time if that is later. A writer whose clock is fast puts these dates out of order, so
//! the search also checks the versions before its result.

use futures::future::{self, BoxFuture};

use super::dates::EntryDates;
use super::{BeforeOldest, ResolvedStart, StartAt, millis, system_time, unix_ms};
use crate::consume::options::Start;
use crate::error::CoreError;
use crate::log::entries::{Entries, ReadEntry, latest_version, search};
use crate::log::lake::Lake;
use crate::storage::MAX_SKEW_MS;

/// After the search, the versions before its result are checked, until this many in a row are older
/// than the requested time.
const LOOK_BACK: u64 = 128;

impl StartAt {
    /// Resolves this starting point. A time or an age needs a search of the log, which takes about
    /// 15 round trips for 100,000 versions.
    pub(crate) fn locate(self, lake: &Lake) -> BoxFuture<'_, Result<ResolvedStart, CoreError>> {
        Box::pin(async move {
            let at = |start| {
                Ok(ResolvedStart {
                    start,
                    before_oldest: None,
                })
            };
            let oldest = match self {
                Self::Earliest => return at(Start::Earliest),
                // The caller asks for the snapshot with `ConsumerOptions::from_snapshot`.
                Self::Latest | Self::Snapshot => return at(Start::Latest),
                Self::Version(version) => return at(Start::Version(version)),
                Self::Time(_) | Self::Age(_) => lake.oldest_version().await?,
            };
            let Some(oldest) = oldest else {
                return at(Start::Earliest);
            };
            // The store's clock is known by now, from the responses to the requests above.
            let time_ms = match self {
                Self::Time(time) => unix_ms(time),
                Self::Age(age) => earliest_now_ms(lake).saturating_sub(millis(age)),
                _ => i64::MIN,
            };
            if time_ms > lake.store().now_ms().saturating_add(MAX_SKEW_MS) {
                tracing::warn!("{self} is in the future; it counts as now");
            }
            let first = first_since(lake, oldest, time_ms).await?;
            if first > oldest {
                // The log may have been cleaned during the search.
                if lake.read_entry(first - 1).await?.is_none()
                    && lake.oldest_version().await? > Some(oldest)
                {
                    return self.locate(lake).await;
                }
                return at(Start::Version(first));
            }
            let read = lake.read_backlog_entry(oldest).await?;
            let committed_ms = match read.bytes {
                Some(_) => read.stamp_ms().unwrap_or(read.written_ms),
                // The entry was cleaned away just now, so its time is unknown.
                None => time_ms,
            };
            let before_oldest = system_time(committed_ms).map(|committed| BeforeOldest {
                version: oldest,
                committed,
            });
            Ok(ResolvedStart {
                start: Start::Earliest,
                before_oldest,
            })
        })
    }
}

/// A lower estimate of the store's current time. The store reports only whole seconds, and this
/// host's clock supplies the fraction. If this host's clock is ahead, the fraction may be too high,
/// so up to a second is subtracted.
fn earliest_now_ms(lake: &Lake) -> i64 {
    let now_ms = lake.store().now_ms();
    now_ms - (s3mq_clock::wall_us() / 1_000 - now_ms).clamp(0, 1_000)
}

/// The first version that [`counts_from_ms`] dates at `time_ms` or later. If there is none, returns
/// the version after the latest.
async fn first_since(lake: &Lake, oldest: u64, time_ms: i64) -> Result<u64, CoreError> {
    let reading = future::try_join(latest_version(lake, oldest), EntryDates::read(lake));
    let (latest, dates) = reading.await?;
    let is_since =
        |read: &ReadEntry| read.bytes.is_some() && counts_from_ms(read, &dates) >= time_ms;
    let mut first = search(lake, oldest..latest + 1, is_since).await?;
    // `copied` is the last version before `first` that adds rows and counts as older than
    // `time_ms`, although the store received it later.
    let mut copied = None;
    let mut unread = first;
    while unread > oldest.max(first.saturating_sub(LOOK_BACK)) {
        let versions = oldest.max(first.saturating_sub(LOOK_BACK))..unread;
        unread = versions.start;
        let mut before = Entries::new(lake, versions.rev());
        while let Some(read) = before.next().await? {
            // A gap in the log may hide messages from after `time_ms`. Start at the gap, so that
            // the consumer reports it.
            if is_since(&read) || (read.bytes.is_none() && read.version + 1 == first) {
                first = read.version;
                copied = None;
            } else if stored_by_ms(dates.written_ms(&read)) >= time_ms
                && matches!(read.parse(), Ok(Some(entry)) if !entry.adds.is_empty())
            {
                copied = copied.or(Some(read.version));
            }
        }
    }
    if let Some(version) = copied {
        tracing::warn!(
            "{}: skipping version {version} and all earlier versions; the store received it after \
             the start time, but its writer dated it over 15 minutes earlier, which is normal in a \
             copied table; if the writer's clock was wrong, start earlier",
            lake.describe()
        );
    }
    Ok(first)
}

/// The latest time at which an entry may have become readable. The store rounds its time down to a
/// second, and one more second is allowed for the PUT.
fn stored_by_ms(written_ms: i64) -> i64 {
    written_ms.saturating_add(1_999)
}

/// The time that the search uses for an entry. If the store's time is later than clock skew can
/// explain, another tool has copied the table, and only the writer's time counts.
pub(super) fn counts_from_ms(read: &ReadEntry, dates: &EntryDates) -> i64 {
    let written_ms = dates.written_ms(read);
    match read.stamp_ms() {
        Some(stamp_ms) if written_ms.saturating_sub(stamp_ms) > MAX_SKEW_MS => stamp_ms,
        stamp_ms => stamp_ms.unwrap_or(0).max(stored_by_ms(written_ms)),
    }
}
