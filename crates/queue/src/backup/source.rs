//! A table as it was at one moment, which no round of retention changes while it is held.

use std::ops::RangeInclusive;

use crate::consume::start_at::dates::EntryDates;
use crate::error::CoreError;
use crate::lease::Lease;
use crate::log::cleaned::CLEANED;
use crate::log::entries::latest_version;
use crate::log::lake::Lake;
use crate::subscription::{StoredObject, export_subscriptions};
use crate::table::access::is_created_by_s3mq;
use crate::table::commit::skip_if_late;
use crate::table::maintenance_lease::take_for_backup;
use crate::table::open::open_if_there;

pub(super) struct Source {
    pub lake: Lake,
    /// The objects below `_s3mq/`, which were read before the end of the log was.
    pub state: Vec<StoredObject>,
    pub versions: RangeInclusive<u64>,
    pub is_made_by_s3mq: bool,
    /// The dates of the entries that were themselves restored from a backup.
    pub dates: EntryDates,
    lease: Lease,
}

impl Source {
    /// Waits for the lease of maintenance, and notes what the table has. `None` if there is no
    /// table.
    pub(super) async fn hold(lake: &Lake) -> Result<Option<Self>, CoreError> {
        let lake = lake.bound_to_one_table();
        // The lease's object must not appear where no table is.
        if open_if_there(&lake).await?.is_none() {
            return Ok(None);
        }
        let lease = take_for_backup(&lake).await?;

        let mut state = export_subscriptions(&lake).await?;
        let key = lake.prefix().join(CLEANED);
        if let Some(bytes) = lake.read_file_twice(&key).await? {
            state.push(StoredObject { key, bytes });
        }
        let dates = EntryDates::read(&lake).await?;

        let gone = || CoreError::NoTable(lake.describe());
        let opened = open_if_there(&lake).await?.ok_or_else(gone)?;
        let newest = latest_version(&lake, opened.version).await?;
        let oldest = lake.oldest_version().await?.ok_or_else(gone)?;
        let oldest = skip_if_late(&lake, oldest).await?;
        Ok(Some(Self {
            lake,
            state,
            versions: oldest..=newest,
            is_made_by_s3mq: is_created_by_s3mq(&opened.metadata),
            dates,
            lease,
        }))
    }

    /// Waits until another process takes the lease over, and returns the error for that.
    pub(super) async fn lost_lease(&self) -> CoreError {
        let holder = self.lease.superseded().await;
        self.lost_to(&holder)
    }

    /// Fails unless the lease was held without a break until now.
    pub(super) async fn confirm_lease(&self) -> Result<(), CoreError> {
        match self.lease.flush().await {
            Err(CoreError::Superseded { holder, .. }) => Err(self.lost_to(&holder)),
            renewed => renewed,
        }
    }

    fn lost_to(&self, holder: &str) -> CoreError {
        let problem = format!(
            "the lease of maintenance was lost to {holder}; delete the unfinished copy, and run \
             the backup again"
        );
        self.lake.cannot("back up", problem)
    }

    pub(super) async fn release(self) {
        self.lease.release().await;
    }
}
