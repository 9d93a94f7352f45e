//! Decides whether a 404 means that an object isn't there. Messages are skipped and files deleted
//! because of a 404, but a gateway without a route to the store answers 404 too.
//!
//! Only the code `NoSuchKey` is believed at once. The answer to a HEAD has no code, so a GET
//! follows it. Any other 404 is retried, with one exception: some stores and proxies drop the code.
//! So until a store has sent the code once, a 404 is believed if a listing lacks the key too. A
//! MinIO cluster's listings miss keys that were just overwritten, so such keys take several
//! listings.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{Error, GetOptions, GetResult, Result};

use super::RetryingStore;
use crate::storage::answers::outcome::{NO_SUCH_KEY, OUTCOME, Outcome, note};

/// How many listings must lack a key below `_s3mq` before it counts as absent. Those objects are
/// overwritten, and a MinIO cluster may omit a key that was just overwritten.
const LISTINGS: u32 = 5;
/// The pause between two of these listings.
const LISTING_PAUSE: Duration = Duration::from_millis(100);

/// An extension that marks a GET as a poll.
#[derive(Clone)]
struct IsPoll;

/// The options of a poll: a GET whose sender just asks again later after a 404. A wrong 404 does no
/// harm there, so it isn't confirmed by a listing.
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
        let mut answer = self.get_once(key.clone(), options).await;
        if is_head && matches!(answer, Err(Error::NotFound { .. })) {
            // This future and the listing below are boxed, so that these rare requests don't make
            // the future of every GET larger.
            answer = Box::pin(self.get_once(key.clone(), GetOptions::default())).await;
        }
        let is_unproven = answer.is_err() && OUTCOME.with(|noted| noted.borrow().is_unproven_404());
        if !is_unproven || self.state.sends_no_such_key.load(Relaxed) {
            return answer;
        }

        // The GET's outcome is saved, because the listing overwrites it.
        let outcome = OUTCOME.with(|noted| noted.borrow().clone());
        let is_absent =
            is_poll || (self.can_list_one_key() && Box::pin(self.is_unlisted(key)).await?);
        if is_absent {
            note(Outcome {
                status: Some(404),
                code: Some(NO_SUCH_KEY.to_owned()),
                ..Outcome::default()
            });
        } else {
            note(outcome);
        }
        answer
    }

    /// Whether a listing can ask for a single key. Directory buckets list only whole directories.
    fn can_list_one_key(&self) -> bool {
        !self.config.is_directory_bucket()
    }

    /// Whether enough listings in a row lack `key` to believe that it is absent.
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
        let objects = page.result.objects;
        let found = objects.iter().find(|object| object.location == *key);
        Ok(found.map(|object| object.size))
    }

    /// Finds an object's size without a GET: by a listing, or by a HEAD in a directory bucket.
    pub(in crate::storage) async fn listed_size(&self, key: &Path) -> Result<Option<u64>> {
        if self.can_list_one_key() {
            return self
                .retry("LIST", key.as_ref(), || self.list_key(key))
                .await;
        }
        match object_store::ObjectStoreExt::head(self, key).await {
            Err(Error::NotFound { .. }) => Ok(None),
            found => found.map(|object| Some(object.size)),
        }
    }
}
