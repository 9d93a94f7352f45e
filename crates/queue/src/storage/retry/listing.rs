//! Listings that are sorted by key, even if the store lists in another order. [`ConnectionState`]
//! remembers whether the store sorts.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, future, stream};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{Error, ObjectMeta, Result};

use super::RetryingStore;
use crate::storage::answers::outcome::RequestFailed;
use crate::storage::connection::ConnectionState;
use crate::storage::{Prefix, Store};

/// The objects after `after`, sorted by key. If the store doesn't list them in this order, the
/// listing is read to its end first.
pub(super) fn listing(
    store: &RetryingStore,
    prefix: Option<&Path>,
    after: Option<&Path>,
) -> BoxStream<'static, Result<ObjectMeta>> {
    let after = after.cloned();
    let store = store.clone();
    let listing = Listing {
        store: store.clone(),
        // With the closing slash, `queue/1000` doesn't match `queue/10000`.
        prefix: prefix
            .map(|prefix| format!("{prefix}/"))
            .filter(|prefix| prefix != "/"),
        after: after.as_ref().map(ToString::to_string),
    };
    stream::once(listing.sorted_objects())
        .try_flatten()
        .try_filter(move |object| {
            let is_after = after.as_ref().is_none_or(|after| object.location > *after);
            future::ready(is_after && !store.hides(&object.location))
        })
        .boxed()
}

impl Store {
    /// The objects whose keys begin with `start`, sorted by key. A directory bucket refuses this
    /// unless `start` names a directory. Keys up to `after` are left out, if the store can do that.
    pub(crate) fn list_keys_starting_with(
        &self,
        start: String,
        after: Option<&Path>,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let listing = Listing {
            store: self.retrying.clone(),
            prefix: Some(start),
            after: after.map(ToString::to_string),
        };
        stream::once(listing.sorted_objects()).try_flatten().boxed()
    }

    /// The key that the store lists first below `prefix`.
    pub(crate) async fn first_key(&self, prefix: &Prefix) -> Result<Option<Path>> {
        self.retrying.first_key(&prefix.directory()).await
    }
}

impl RetryingStore {
    /// The key that the store lists first in a directory.
    pub(in crate::storage) async fn first_key(&self, directory: &str) -> Result<Option<Path>> {
        let one_key = PaginatedListOptions {
            max_keys: Some(1),
            ..PaginatedListOptions::default()
        };
        let list = || self.pages.list_paginated(Some(directory), one_key.clone());
        let page = self.retry("LIST", directory, list).await?;
        let first = page.result.objects.into_iter().next();
        Ok(first.map(|object| object.location))
    }
}

/// What to list, and where.
struct Listing {
    store: RetryingStore,
    prefix: Option<String>,
    after: Option<String>,
}

impl Listing {
    /// Reads enough pages to see whether the store sorts, and returns all objects in order.
    async fn sorted_objects(mut self) -> Result<BoxStream<'static, Result<ObjectMeta>>> {
        let PaginatedListResult { result, page_token } = self.first_page().await?;
        let state = self.store.state.clone();
        let mut objects = result.objects;
        let mut rest = self.pages_after(page_token).boxed();
        // A store may sort each page but not the whole listing, which a caller that stops within
        // the first page would never notice. So the second page is read as well, until a listing
        // with two sorted pages has been seen.
        if !state.has_sorted_pages.load(Relaxed)
            && let Some(second) = rest.try_next().await?
        {
            objects.extend(second);
            state.has_sorted_pages.store(is_sorted(&objects), Relaxed);
        }

        if !state.is_unsorted.load(Relaxed) && is_sorted(&objects) {
            let last = objects.last().map(|object| object.location.clone());
            let objects = stream::iter(objects.into_iter().map(Ok));
            return Ok(objects.chain(in_order(state, last, rest)).boxed());
        }

        state.is_unsorted.store(true, Relaxed);
        objects.extend(rest.try_concat().await?);
        objects.sort_unstable_by(|a, b| a.location.cmp(&b.location));
        Ok(stream::iter(objects.into_iter().map(Ok)).boxed())
    }

    /// Reads the first page. If the store refuses `start-after`, lists from the beginning instead.
    async fn first_page(&mut self) -> Result<PaginatedListResult> {
        if self.store.state.lacks_start_after.load(Relaxed) {
            self.after = None;
        }
        match self.page(None).await {
            Err(error) if self.after.is_some() && is_unsupported(&error) => {
                self.after = None;
                let page = self.page(None).await?;
                self.store.state.note_no_start_after();
                Ok(page)
            }
            page => page,
        }
    }

    async fn page(&self, page_token: Option<String>) -> Result<PaginatedListResult> {
        let prefix = self.prefix.as_deref();
        let options = PaginatedListOptions {
            offset: self.after.clone(),
            page_token,
            ..PaginatedListOptions::default()
        };
        let list = || self.store.pages.list_paginated(prefix, options.clone());
        self.store
            .retry("LIST", prefix.unwrap_or_default(), list)
            .await
    }

    fn pages_after(
        self,
        page_token: Option<String>,
    ) -> impl Stream<Item = Result<Vec<ObjectMeta>>> {
        stream::try_unfold((self, page_token), |(listing, page_token)| async move {
            let Some(page_token) = page_token else {
                return Ok(None);
            };
            let page = listing.page(Some(page_token)).await?;
            Ok(Some((page.result.objects, (listing, page.page_token))))
        })
    }
}

/// Whether the store has refused a request as invalid or as not implemented.
fn is_unsupported(error: &Error) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| {
        !failed.is_retryable && matches!(failed.outcome.status, Some(400 | 501))
    })
}

/// Whether objects are sorted by key. Empty objects are ignored: they may stand for folders, whose
/// keys end with a slash that [`Path`] drops.
fn is_sorted(objects: &[ObjectMeta]) -> bool {
    objects
        .iter()
        .filter(|object| object.size > 0)
        .is_sorted_by(|a, b| a.location < b.location)
}

/// The objects of the pages that follow the key `last`. The stream fails if they aren't sorted.
fn in_order(
    state: Arc<ConnectionState>,
    mut last: Option<Path>,
    pages: impl Stream<Item = Result<Vec<ObjectMeta>>> + Send + 'static,
) -> impl Stream<Item = Result<ObjectMeta>> + Send {
    let checked = pages.and_then(move |objects| {
        let follows = match (objects.first(), &last) {
            (Some(first), Some(last)) => first.location > *last,
            _ => true,
        };
        if let Some(object) = objects.last() {
            last = Some(object.location.clone());
        }
        if follows && is_sorted(&objects) {
            return future::ready(Ok(objects));
        }
        state.is_unsorted.store(true, Relaxed);
        let source = "a page of the listing is out of order".into();
        future::ready(Err(Error::Generic {
            store: "S3",
            source,
        }))
    });
    checked
        .map_ok(|objects| stream::iter(objects.into_iter().map(Ok)))
        .try_flatten()
}
