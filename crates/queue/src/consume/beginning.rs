//! Finds where a consumer begins: at a version of the log, or with a snapshot of the table.

use std::ops::RangeInclusive;

use super::follower::SnapshotFiles;
use super::history::LogHistory;
use super::options::{ConsumerOptions, Start};
use super::position::Position;
use crate::error::{CoreError, ErrorKind};
use crate::log::cleaned::held_no_message;
use crate::log::lake::Lake;
use crate::subscription_spec::SubscriptionType;
use crate::table::access::{Access, is_created_by_s3mq};
use crate::table::commit::{TIP_MAY_BE_STALE, skip_if_late};
use crate::table::live_files::{Order, timed_live_files};
use crate::table::open::{KnownTable, OpenedTable, open};

/// Whether the table was opened a moment ago, and the consumer's start isn't beyond it.
fn is_current(table: &KnownTable, options: &ConsumerOptions) -> bool {
    let latest = table.opened.version;
    // The time that opening took doesn't count, since a second opening would take as long.
    let age = table
        .opened
        .requested_at
        .elapsed()
        .saturating_sub(table.opened.took);
    age < TIP_MAY_BE_STALE && !starts_beyond(options, latest)
}

/// Whether the consumer's start needs a later version of the table than `latest`. A replay may
/// begin with the next version, but a snapshot needs its own.
fn starts_beyond(options: &ConsumerOptions, latest: u64) -> bool {
    match options.start {
        Start::Version(first) if options.from_snapshot => first > latest,
        Start::Version(first) => first > latest + 1,
        Start::Earliest | Start::Latest => false,
    }
}

pub(super) struct StartingPoint {
    /// A handle on the table that has cached the log entries which were read to open it.
    pub cached_lake: Lake,
    /// `None` if there is no table yet.
    pub opened: Option<OpenedTable>,
    pub first: Position,
    pub snapshot: Option<SnapshotFiles>,
    /// The versions that were already cleaned from the log, if the consumer replays the log from
    /// its earliest version.
    pub missing_history: Option<RangeInclusive<u64>>,
    /// Set if a consumer that wants everything gets some messages of a queue out of order.
    pub rewritten: Option<RewrittenFile>,
}

/// A data file of a queue that another client has rewritten.
#[derive(Clone, Debug)]
pub(crate) struct RewrittenFile(String);

impl RewrittenFile {
    /// The file that a consumer with these options would read out of order, if there is one.
    pub(crate) async fn find(
        lake: &Lake,
        table: &mut KnownTable,
        options: &ConsumerOptions,
    ) -> Result<Option<Self>, CoreError> {
        let opened = &table.opened;
        if options.start != Start::Earliest || !is_created_by_s3mq(&opened.metadata) {
            return Ok(None);
        }
        let reading =
            LogHistory::unless_replayable(&table.cached_lake, table.oldest, opened, options);
        let Some(history) = reading.await? else {
            table.is_replayable = true;
            return Ok(None);
        };
        let files = timed_live_files(lake, opened.version).await?;
        Ok(history.first_rewritten(&files).map(Self))
    }

    /// Fails if a subscription of this type promises an order.
    pub(crate) fn check(&self, lake: &Lake, kind: SubscriptionType) -> Result<(), CoreError> {
        if kind == SubscriptionType::Shared {
            return Ok(());
        }
        let reason = format!(
            "another client may have rewritten its file {}, so the order of its messages is unknown; \
             start at `snapshot` to get all messages in any order, or at `latest` to get only new ones",
            self.0
        );
        Err(Access::Read.refused(lake, reason))
    }

    pub(crate) fn warn(&self, lake: &Lake) {
        tracing::warn!(
            "{}: another client may have rewritten the file {}, so the order of its messages is \
             unknown",
            lake.describe(),
            self.0
        );
    }
}

impl StartingPoint {
    /// Opens the table, and finds the first position. A cleanup of the log may delete entries while
    /// they are being read. So a failed search is repeated if the oldest version has advanced.
    pub(super) async fn find(
        lake: &Lake,
        options: &ConsumerOptions,
        known: Option<KnownTable>,
    ) -> Result<Self, CoreError> {
        let mut known = known.filter(|table| is_current(table, options));
        let mut cached_lake = lake.with_log_cache();
        let mut oldest = match &known {
            Some(table) => Some(table.oldest),
            None => oldest_version(&cached_lake).await?,
        };
        loop {
            let error =
                match Self::find_in_log(lake, cached_lake, options, oldest, known.take()).await {
                    Ok(beginning) => return Ok(beginning),
                    Err(error) => error,
                };
            if !matches!(
                error.kind(),
                ErrorKind::Broken | ErrorKind::NotFound | ErrorKind::Other
            ) {
                return Err(error);
            }
            match lake.oldest_version().await {
                Ok(now_oldest) if now_oldest > oldest => oldest = now_oldest,
                _ => return Err(error),
            }
            cached_lake = lake.with_log_cache();
        }
    }

    /// The first log entry to deliver.
    pub(super) fn next_entry(&self) -> u64 {
        self.first.version + u64::from(self.snapshot.is_some())
    }

    async fn find_in_log(
        lake: &Lake,
        cached_lake: Lake,
        options: &ConsumerOptions,
        mut oldest: Option<u64>,
        known: Option<KnownTable>,
    ) -> Result<Self, CoreError> {
        let mut beginning = Self {
            cached_lake,
            opened: None,
            first: Position::default(),
            snapshot: None,
            missing_history: None,
            rewritten: None,
        };
        let is_replayable = known.as_ref().is_some_and(|known| known.is_replayable);
        if let Some(known) = known {
            beginning.cached_lake = known.cached_lake;
            beginning.opened = Some(known.opened);
        } else if oldest.is_some() {
            beginning.opened = Some(open(&beginning.cached_lake).await?);
        }
        if let Some(table) = &beginning.opened {
            let mut reading = options.reading.clone();
            reading.layout(lake, &table.protocol, &table.metadata)?;
        }
        // Opening may have shown that the store doesn't list keys in order. Then the first version
        // that was listed need not be the oldest.
        if !lake.store().lists_in_order() {
            oldest = lake.oldest_version().await?;
        }
        let mut oldest = oldest.unwrap_or(0);
        // A consumer that has fallen behind must not take a late entry for the start of the log.
        if let Start::Version(version) = options.start
            && version <= oldest
            && oldest > 0
        {
            oldest = skip_if_late(lake, oldest).await?;
        }

        let first_version = beginning.first_version(lake, options, oldest).await?;
        beginning.first = Position::of_version(first_version);
        let is_from_earliest = options.start == Start::Earliest;
        if !(is_from_earliest && is_replayable)
            && let Some((version, history)) = beginning.choose_snapshot(options, oldest).await?
        {
            let files = timed_live_files(lake, version).await?;
            let opened = beginning.opened.as_ref();
            if is_from_earliest && opened.is_some_and(|table| is_created_by_s3mq(&table.metadata)) {
                beginning.rewritten = history.first_rewritten(&files).map(RewrittenFile);
            }
            let order = options.resumed_order.unwrap_or(Order::ByTime);
            beginning.first = Position::of_snapshot(version, order);
            beginning.snapshot = Some(SnapshotFiles {
                files: order.sort(files),
                ends: history.ends,
            });
        } else if is_from_earliest && oldest > 0 {
            beginning.missing_history = Some(0..=oldest - 1);
        }
        Ok(beginning)
    }

    async fn first_version(
        &self,
        lake: &Lake,
        options: &ConsumerOptions,
        oldest: u64,
    ) -> Result<u64, CoreError> {
        let latest = self.opened.as_ref().map(|table| table.version);
        match (options.start, latest) {
            (Start::Earliest, _) => Ok(oldest),
            (Start::Latest, None) => Ok(0),
            (Start::Latest, Some(latest)) if options.from_snapshot => Ok(latest),
            (Start::Latest, Some(latest)) => Ok(latest + 1),
            (Start::Version(version), _) if version < oldest => {
                self.check_skippable(lake, options, version, oldest).await?;
                Ok(oldest)
            }
            (Start::Version(version), Some(latest)) if version > latest + 1 => {
                tracing::warn!(
                    "version {version} of {} isn't there yet, the latest is {latest}; \
                     the consumer waits for it, and skips all earlier versions",
                    lake.describe()
                );
                Ok(version)
            }
            (Start::Version(version), _) => Ok(version),
        }
    }

    /// Checks that a consumer may begin at `oldest` instead of `version`, which was cleaned from
    /// the log. Fails if the consumer would miss messages.
    async fn check_skippable(
        &self,
        lake: &Lake,
        options: &ConsumerOptions,
        version: u64,
        oldest: u64,
    ) -> Result<(), CoreError> {
        // The subscription is in the middle of a snapshot. If our retention has cleaned the log,
        // the remaining rows have expired. If another client has cleaned it, the rows are still in
        // the table and must not be skipped.
        if options.resumed_order.is_some()
            && let Some(table) = &self.opened
            && let Some(history) =
                LogHistory::unless_replayable(&self.cached_lake, oldest, table, options).await?
            && history.is_cut
        {
            let reason = format!(
                "the log no longer has version {version}, whose snapshot the subscription has \
                 read only in part; seek the subscription to `snapshot` to get all rows again"
            );
            return Err(Access::Read.refused(lake, reason));
        }
        let gone = version..=oldest - 1;
        // A snapshot can't be skipped even if the missing versions added nothing, because it also
        // has the rows of all earlier versions.
        if options.from_snapshot || !held_no_message(lake, &gone).await? {
            return Err(CoreError::CleanedAway { gone, oldest });
        }
        Ok(())
    }

    /// The version of the snapshot to begin with, and the history before it; `None` for a replay.
    async fn choose_snapshot(
        &self,
        options: &ConsumerOptions,
        oldest: u64,
    ) -> Result<Option<(u64, LogHistory)>, CoreError> {
        let Some(table) = &self.opened else {
            return Ok(None);
        };
        if options.start == Start::Earliest {
            let history =
                LogHistory::unless_replayable(&self.cached_lake, oldest, table, options).await?;
            return Ok(history.map(|history| (table.version, history)));
        }
        if !options.from_snapshot {
            return Ok(None);
        }
        let version = self.first.version;
        let history = if options.with_earlier_ends {
            LogHistory::read(&self.cached_lake, oldest..=version).await?
        } else {
            LogHistory::default()
        };
        Ok(Some((version, history)))
    }
}

/// The oldest version in the log; `None` if there has never been a table.
async fn oldest_version(lake: &Lake) -> Result<Option<u64>, CoreError> {
    let has_existed = lake.table_id().is_some();
    let oldest = lake.oldest_version_for_opening().await?;
    if oldest.is_some() || !has_existed {
        return Ok(oldest);
    }
    // One listing may lack keys, so it takes two to call the table deleted.
    match lake.oldest_version().await? {
        None => Err(lake.made_anew(0)),
        oldest => Ok(oldest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replay_may_start_just_after_the_known_version() {
        for (from_snapshot, least_version) in [(false, 7), (true, 8)] {
            let options = ConsumerOptions {
                start: Start::Version(8),
                from_snapshot,
                ..ConsumerOptions::default()
            };
            assert!(!starts_beyond(&options, least_version));
            assert!(starts_beyond(&options, least_version - 1));
        }
    }
}
