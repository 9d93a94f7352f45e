//! Decides up to which time a round removes messages, and which subscriptions are behind that time.
//! A subscription is behind in a version if its backlog has a message of that version.

use std::fmt;
use std::time::Duration;

use super::RetentionOptions;
use crate::duration::rounded_down;
use crate::error::{CoreError, ErrorKind};
use crate::log::cleaned::held_no_message;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::storage::remedy::Remedy;
use crate::subscription::{SubscriptionProgress, confirmed_subscriptions, listed_subscriptions};
use crate::table::open::OpenedTable;

/// The longest assumed delay between a data file's `modificationTime` and the arrival of its commit
/// at the store.
const MAX_COMMIT_TIME: Duration = Duration::from_secs(600);

/// A subscription that hasn't acknowledged messages which are near or beyond their retention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionBehind {
    /// The subscription's name.
    pub name: SubscriptionName,
    /// The version of its oldest unacknowledged message.
    pub version: u64,
    /// The age of that message; `None` if its log entry can't be read.
    pub age: Option<Duration>,
}

impl fmt::Display for SubscriptionBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, version, age } = self;
        write!(
            f,
            "the subscription `{name}` holds messages beyond the retention, from version {version} on"
        )?;
        match age {
            Some(age) => write!(f, ", and the oldest is {} old", rounded_down(*age)),
            None => Ok(()),
        }
    }
}

/// Times are Unix milliseconds of the store's clock.
pub(super) struct Cutoffs {
    /// Messages from before this time expire.
    pub messages_ms: i64,
    /// Log entries from before this time may be deleted. It is never after `messages_ms`.
    pub log_ms: i64,
    /// The subscriptions that lose messages or hold them back.
    pub behind: Vec<SubscriptionBehind>,
}

impl Cutoffs {
    pub(super) fn by_age(options: &RetentionOptions, now_ms: i64) -> Self {
        let expires_ms = now_ms - options.retention.as_millis() as i64;
        Self {
            messages_ms: expires_ms,
            log_ms: expires_ms,
            behind: Vec::new(),
        }
    }

    /// Whether a subscription may need every data file that is left, as it does within a snapshot.
    pub(super) fn keeps_all_files(&self) -> bool {
        self.messages_ms == 0
    }

    /// The subscriptions for which messages stay that are older than the retention.
    pub(super) fn held_back(mut self, options: &RetentionOptions) -> Vec<SubscriptionBehind> {
        if !options.keep_unacknowledged {
            return Vec::new();
        }
        self.behind
            .retain(|behind| behind.age.is_none_or(|age| age > options.retention));
        self.behind
    }

    /// The cutoffs of a round that goes ahead. It warns of each subscription that loses messages.
    pub(super) async fn for_round(
        lake: &Lake,
        table: &OpenedTable,
        options: &RetentionOptions,
        now_ms: i64,
    ) -> Result<Self, CoreError> {
        if options.keep_unacknowledged {
            let subscriptions = confirmed_subscriptions(lake, table).await;
            let subscriptions = subscriptions.map_err(|error| unreadable(lake, error))?;
            return Self::new(lake, table, options, now_ms, subscriptions).await;
        }

        let place = lake.describe();
        let cutoffs = match Self::without_writes(lake, table, options, now_ms).await {
            Ok(cutoffs) => cutoffs,
            Err(error) => {
                tracing::warn!(
                    "cannot check whether the expiring messages of {place} are acknowledged: {error}"
                );
                Self::by_age(options, now_ms)
            }
        };
        for SubscriptionBehind { name, version, .. } in &cutoffs.behind {
            tracing::warn!(
                "{place}: messages expire that the subscription `{name}` has not acknowledged, \
                 from version {version} on; {}",
                lake.store().words(Remedy::KeepUnacknowledged)
            );
        }
        Ok(cutoffs)
    }

    pub(super) async fn without_writes(
        lake: &Lake,
        table: &OpenedTable,
        options: &RetentionOptions,
        now_ms: i64,
    ) -> Result<Self, CoreError> {
        let subscriptions = listed_subscriptions(lake, table).await?;
        Self::new(lake, table, options, now_ms, subscriptions).await
    }

    async fn new(
        lake: &Lake,
        table: &OpenedTable,
        options: &RetentionOptions,
        now_ms: i64,
        subscriptions: Vec<SubscriptionProgress>,
    ) -> Result<Self, CoreError> {
        let mut cutoffs = Self::by_age(options, now_ms);
        if subscriptions.is_empty() {
            return Ok(cutoffs);
        }
        let search = BacklogSearch {
            lake,
            oldest: lake.oldest_version().await?.unwrap_or(0),
            latest: table.version,
            now_ms,
            expires_ms: cutoffs.messages_ms,
            keeps_unacknowledged: options.keep_unacknowledged,
        };
        for subscription in subscriptions {
            let needs = search.needs_of(&subscription).await?;
            if options.keep_unacknowledged {
                cutoffs.messages_ms = cutoffs.messages_ms.min(needs.messages_ms);
                cutoffs.log_ms = cutoffs.log_ms.min(needs.log_ms).min(needs.messages_ms);
            }
            cutoffs.behind.extend(needs.behind);
        }
        Ok(cutoffs)
    }
}

/// The error of a round that can't tell what a subscription needs.
fn unreadable(lake: &Lake, error: CoreError) -> CoreError {
    if error.kind() == ErrorKind::Unavailable {
        return error;
    }
    let remedy = lake.store().words(Remedy::ExpireUnacknowledged);
    let problem =
        format!("a subscription can't be read, so nothing was deleted ({error}); {remedy}");
    lake.cannot("maintain", problem)
}

/// What a subscription needs of the expiring part of a table.
struct Needs {
    behind: Option<SubscriptionBehind>,
    /// The time from which it needs messages.
    messages_ms: i64,
    /// The time from which it needs log entries. A consumer that finds a version gone reports a loss,
    /// even if it had only the end of that version or of a stream left to read.
    log_ms: i64,
}

/// Reads the log from a subscription's position, as far as the entries are old enough to matter.
struct BacklogSearch<'a> {
    lake: &'a Lake,
    oldest: u64,
    latest: u64,
    now_ms: i64,
    expires_ms: i64,
    keeps_unacknowledged: bool,
}

impl BacklogSearch<'_> {
    async fn needs_of(&self, subscription: &SubscriptionProgress) -> Result<Needs, CoreError> {
        let mark = subscription.mark_delete();
        let mut needs = Needs {
            behind: None,
            messages_ms: i64::MAX,
            log_ms: i64::MAX,
        };
        let behind = |version, age| SubscriptionBehind {
            name: subscription.name.clone(),
            version,
            age,
        };
        // A snapshot has the rows of all earlier versions, so any of them may be unacknowledged.
        let mut first = self.oldest;
        if mark.is_in_snapshot() || self.has_lost_versions(mark.version).await? {
            needs.messages_ms = 0;
        } else {
            first = first.max(mark.version);
        }

        for version in first..=self.latest {
            let read = self.lake.read_backlog_entry(version).await?;
            let Ok(Some(entry)) = read.parse() else {
                // The version is gone, so the subscription may need everything that is left.
                needs.messages_ms = 0;
                needs.behind = Some(behind(version, None));
                break;
            };
            let since_ms = if self.keeps_unacknowledged {
                read.earliest_ms()
                    .saturating_sub(MAX_COMMIT_TIME.as_millis() as i64)
            } else {
                read.written_ms
            };
            if since_ms >= self.expires_ms {
                break;
            }

            // The rounds' own commits hold nothing back, since a subscription passes them only while
            // it has a consumer.
            if entry.concerns_consumers() || entry.end.is_some() {
                needs.log_ms = needs.log_ms.min(since_ms);
            }
            let is_in_snapshot = mark.is_in_snapshot() && !entry.adds.is_empty();
            if is_in_snapshot || subscription.is_behind_in(self.lake, version, entry).await {
                needs.messages_ms = needs.messages_ms.min(since_ms);
                let age_ms = (self.now_ms - read.earliest_ms()).try_into().unwrap_or(0);
                needs.behind = Some(behind(version, Some(Duration::from_millis(age_ms))));
                break;
            }
        }
        Ok(needs)
    }

    /// Whether the log no longer has some messages from the version `first` on.
    async fn has_lost_versions(&self, first: u64) -> Result<bool, CoreError> {
        Ok(first < self.oldest && !held_no_message(self.lake, &(first..=self.oldest - 1)).await?)
    }
}
