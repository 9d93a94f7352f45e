//! When a 404 means that an object isn't there. Messages are skipped and files deleted because of
//! that answer, and a gateway without a route to the store gives it too.
//!
//! Only the code `NoSuchKey` is believed at once. The answer to a HEAD has no code, so a GET
//! follows it. Any other 404 is retried. Some stores and proxies drop the code, so until a store
//! has sent the code once, a listing that lacks the key will do. A MinIO cluster's listings miss
//! keys that were just overwritten, so such keys take several listings.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{Error as StoreError, GetOptions, GetResult, Result};

use super::RetryingStore;
use crate::storage::answers::outcome::{NO_SUCH_KEY, OUTCOME, Outcome, note};

/// How many listings have to lack a key of s3mq's own state, which is overwritten, and the pause
/// between them.
const LISTINGS: u32 = 5;
const LISTING_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone)]
struct IsPoll;

/// The options of a GET whose 404 only makes its sender ask again later. No listing confirms such
/// an answer.
pub(crate) fn poll_options() -> GetOptions {
    let mut options = GetOptions::default();
    options.extensions.insert(IsPoll);
    options
}

impl RetryingStore {
    /// One attempt of a GET or HEAD.
    pub(super) async fn get_or_confirm_absence(
        &self,
        key: &Path,
        options: GetOptions,
    ) -> Result<GetResult> {
        let is_head = options.head;
        let is_poll = options.extensions.get::<IsPoll>().is_some();
        let mut answer = self.get(key.clone(), options).await;
        if is_head && matches!(answer, Err(StoreError::NotFound { .. })) {
            // Boxed, like the listing below: every GET would otherwise have room for these rare
            // requests.
            answer = Box::pin(self.get(key.clone(), GetOptions::default())).await;
        }
        if answer.is_err() && OUTCOME.with(|noted| noted.borrow().is_unproven_404()) {
            // The listing notes an outcome of its own.
            let outcome = OUTCOME.with(|noted| noted.borrow().clone());
            let is_absent = !self.state.names_absence.load(Relaxed)
                && (is_poll || (self.lists_keys() && Box::pin(self.is_unlisted(key)).await?));
            if is_absent {
                note(Outcome {
                    status: Some(404),
                    code: Some(NO_SUCH_KEY.to_owned()),
                    ..Outcome::default()
                });
            } else {
                note(outcome);
            }
        }
        answer
    }

    /// Directory buckets list only whole directories.
    fn lists_keys(&self) -> bool {
        !self.config.is_directory_bucket()
    }

    async fn is_unlisted(&self, key: &Path) -> Result<bool> {
        let is_overwritten = key.parts().any(|part| part.as_ref() == "_s3mq");
        let listings = if is_overwritten { LISTINGS } else { 1 };
        for _ in 1..listings {
            if self.list_key(key).await?.is_some() {
                return Ok(false);
            }
            tokio::time::sleep(LISTING_PAUSE).await;
        }
        Ok(self.list_key(key).await?.is_none())
    }

    /// One attempt of a listing of a single key. Returns the object's size if it is there.
    async fn list_key(&self, key: &Path) -> Result<Option<u64>> {
        let page = self
            .pages
            .list_paginated(Some(key.as_ref()), PaginatedListOptions::default())
            .await?;
        self.has_succeeded.store(true, Relaxed);
        Ok(page
            .result
            .objects
            .iter()
            .find(|object| object.location == *key)
            .map(|object| object.size))
    }

    /// The size of an object by another request than a GET: a listing, if the bucket has one for a
    /// single key.
    pub(in crate::storage) async fn listed_size(&self, key: &Path) -> Result<Option<u64>> {
        if self.lists_keys() {
            return self
                .retry("LIST", key.as_ref(), || self.list_key(key))
                .await;
        }
        match object_store::ObjectStoreExt::head(self, key).await {
            Err(StoreError::NotFound { .. }) => Ok(None),
            found => found.map(|object| Some(object.size)),
        }
    }
}
