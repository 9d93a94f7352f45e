//! A producer's final check that its first commit is still there. The check is needed because the
//! store goes on accepting commits after the log was deleted.

use std::ops::RangeInclusive;
use std::time::Duration;

use s3mq_clock::boottime_ns;
use tokio::time::timeout;
use uuid::Uuid;

use crate::error::CoreError;
use crate::log::MIN_DELETED_FILE_RETENTION;
use crate::log::cleaned::has_expired_before;
use crate::log::entry::{Entry, StoredFile};
use crate::log::lake::Lake;
use crate::table::commit::{TIP_MAY_BE_STALE, is_cleaned};
use crate::table::identity::{has_table, mark_remains};

/// The first commit that has files of this producer, or its end of stream if it sent none.
pub(super) struct FirstCommit {
    version: u64,
    commit_id: Uuid,
    /// The path of one of the files; `None` if the producer sent none.
    path: Option<String>,
    /// When that file was first stored, on the boot-time clock.
    stored_ns: u64,
}

impl FirstCommit {
    pub(super) fn new(version: u64, commit_id: Uuid, files: &[StoredFile]) -> Self {
        let path = files.first().map(|file| file.path.clone());
        let stored_ns = files
            .first()
            .and_then(|file| file.upload.as_ref())
            .map_or(0, |upload| upload.sent_ns);
        Self {
            version,
            commit_id,
            path,
            stored_ns,
        }
    }

    /// Whether one GET finds this commit soon. If not, [`Self::verify`] has to find out why.
    pub(super) fn is_intact(&self, lake: Lake) -> impl Future<Output = bool> + use<> {
        let Self {
            version, commit_id, ..
        } = *self;
        async move {
            let Ok(Ok(Some(entry))) = timeout(TIP_MAY_BE_STALE, lake.read_entry(version)).await
            else {
                return false;
            };
            Entry::parse(&entry).is_ok_and(|entry| entry.commit_id == Some(commit_id))
        }
    }

    /// Fails if this commit has vanished. `last` is the version of the producer's last commit.
    pub(super) async fn verify(&self, lake: &Lake, last: u64) -> Result<(), CoreError> {
        match self.vanished(lake, last).await {
            Ok(None) => Ok(()),
            Ok(Some(gone)) => {
                if !has_table(lake).await? {
                    mark_remains(lake).await;
                }
                Err(CoreError::Vanished {
                    place: lake.describe(),
                    gone,
                })
            }
            Err(error) => {
                // All commits were acknowledged, so a failed check is no error.
                tracing::warn!(
                    "all commits succeeded, but the final check of the log failed: {error}"
                );
                Ok(())
            }
        }
    }

    /// The first range of committed versions that are gone; `None` if none is.
    async fn vanished(
        &self,
        lake: &Lake,
        last: u64,
    ) -> Result<Option<RangeInclusive<u64>>, CoreError> {
        let first = self.version;
        if let Some(entry) = lake.read_entry(first).await? {
            let entry = Entry::parse_version(first, &entry)?;
            let is_replaced =
                entry.commit_id != Some(self.commit_id) && !is_cleaned(lake, first).await?;
            return Ok(is_replaced.then_some(first..=first));
        }

        // A producer that has outlived the retention needn't list the whole log.
        let is_young =
            Duration::from_nanos(boottime_ns() - self.stored_ns) < MIN_DELETED_FILE_RETENTION;
        if !is_young && has_expired(lake, first).await? {
            return Ok(None);
        }

        let listed = lake.list_versions(first.checked_sub(1), usize::MAX).await?;
        let Some(gone) = missing(first..=last, &listed) else {
            return Ok(None);
        };
        // Retention can't have deleted such a young data file. If the file is gone, the whole table
        // was deleted. This is checked first, because a checkpoint may have been made after the
        // deletion, and would make the log look merely cleaned.
        if let Some(path) = &self.path
            && is_young
            && lake.is_absent(&lake.prefix().join(path)).await?
        {
            return Ok(Some(gone));
        }
        // If the log was cleaned, a checkpoint covers the missing versions.
        let checkpoints = lake.list_checkpoints(None).await?;
        let is_covered = checkpoints.last() >= Some(gone.end());
        Ok(if is_covered { None } else { Some(gone) })
    }
}

/// Whether retention has cut the log after `version`, and the log still begins at that cut.
async fn has_expired(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    let Some(oldest) = lake.oldest_version().await? else {
        return Ok(false);
    };
    Ok(oldest > version
        && has_expired_before(lake, oldest).await?
        && lake.head(&lake.checkpoint_key(oldest)).await?.is_some())
}

/// The first range of `wanted` versions that are not in `listed`, which is in ascending order.
fn missing(mut wanted: RangeInclusive<u64>, listed: &[u64]) -> Option<RangeInclusive<u64>> {
    let start = *wanted.start();
    let mut listed = listed
        .iter()
        .copied()
        .skip_while(|&version| version < start)
        .peekable();
    let first = wanted.find(|version| listed.next_if_eq(version).is_none())?;
    let after = listed
        .next()
        .map_or(*wanted.end(), |there| (there - 1).min(*wanted.end()));
    Some(first..=after.max(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_found_wherever_it_is() {
        assert_eq!(missing(3..=6, &[2, 3, 4, 5, 6, 7]), None);
        assert_eq!(missing(3..=6, &[]), Some(3..=6));
        assert_eq!(missing(3..=6, &[6]), Some(3..=5));
        assert_eq!(missing(3..=6, &[9]), Some(3..=6));
        assert_eq!(missing(3..=6, &[3, 6, 7]), Some(4..=5));
        assert_eq!(missing(3..=6, &[3, 4, 5]), Some(6..=6));
    }
}
