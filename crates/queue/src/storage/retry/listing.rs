//! Listings sorted by key, also for stores that list in another order. Whether a store does is
//! noted in its [`ConnectionState`].

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, future, stream};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{Error as StoreError, ObjectMeta, Result};

use super::RetryingStore;
use crate::storage::answers::outcome::RequestFailed;
use crate::storage::connection::ConnectionState;

/// The objects after `after`, sorted by key. If the store doesn't list them in this order, the
/// listing is read to its end first.
pub(super) fn listing(
    store: &RetryingStore,
    prefix: Option<&Path>,
    after: Option<&Path>,
) -> BoxStream<'static, Result<ObjectMeta>> {
    let after = after.cloned();
    let mut listing = Listing {
        store: store.clone(),
        // With the closing slash, `queue/1000` doesn't match `queue/10000`.
        prefix: prefix
            .map(|prefix| format!("{prefix}/"))
            .filter(|prefix| prefix != "/"),
        after: after.as_ref().map(ToString::to_string),
    };
    let is_after =
        move |object: &ObjectMeta| after.as_ref().is_none_or(|after| object.location > *after);
    let first = async move {
        let PaginatedListResult { result, page_token } = listing.first_page().await?;
        let state = listing.store.state.clone();
        let mut objects = result.objects;
        let mut rest = listing.pages_after(page_token).boxed();
        // A store may sort each page but not the whole listing, which a caller that stops within
        // the first page would never notice. So the second page is read as well, until a listing
        // with two sorted pages has been seen.
        if !state.has_sorted_pages.load(Relaxed)
            && let Some(second) = rest.try_next().await?
        {
            objects.extend(second);
            state.has_sorted_pages.store(is_sorted(&objects), Relaxed);
        }
        let last = objects.last().map(|object| object.location.clone());
        if !state.is_unsorted.load(Relaxed) && is_sorted(&objects) {
            let objects = stream::iter(objects.into_iter().map(Ok));
            return Ok::<_, StoreError>(objects.chain(in_order(state, last, rest)).boxed());
        }
        state.is_unsorted.store(true, Relaxed);
        objects.extend(rest.try_concat().await?);
        objects.sort_unstable_by(|a, b| a.location.cmp(&b.location));
        Ok(stream::iter(objects.into_iter().map(Ok)).boxed())
    };
    stream::once(first)
        .try_flatten()
        .try_filter(move |object| future::ready(is_after(object)))
        .boxed()
}

/// What to list, and where.
struct Listing {
    store: RetryingStore,
    prefix: Option<String>,
    after: Option<String>,
}

impl Listing {
    /// If the store refuses `start-after`, lists from the beginning instead.
    async fn first_page(&mut self) -> Result<PaginatedListResult> {
        if self.store.state.lacks_start_after.load(Relaxed) {
            self.after = None;
        }
        let is_unsupported = |failed: &RequestFailed| {
            !failed.is_retryable && matches!(failed.outcome.status, Some(400 | 501))
        };
        match self.page(None).await {
            Err(error)
                if self.after.is_some()
                    && RequestFailed::among_causes(&error).is_some_and(is_unsupported) =>
            {
                self.after = None;
                self.page(None)
                    .await
                    .inspect(|_| self.store.state.note_no_start_after())
            }
            page => page,
        }
    }

    async fn page(&self, page_token: Option<String>) -> Result<PaginatedListResult> {
        let place = self.prefix.as_deref().unwrap_or_default();
        let page = || {
            let page_token = page_token.clone();
            let offset = self.after.clone();
            let options = PaginatedListOptions {
                offset,
                page_token,
                ..PaginatedListOptions::default()
            };
            self.store
                .pages
                .list_paginated(self.prefix.as_deref(), options)
        };
        self.store.retry("LIST", place, page).await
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

/// Whether objects are sorted by key. Empty ones are ignored: they may stand for folders, whose
/// keys end with a slash that [`Path`] drops.
fn is_sorted(objects: &[ObjectMeta]) -> bool {
    objects
        .iter()
        .filter(|object| object.size > 0)
        .is_sorted_by(|a, b| a.location < b.location)
}

/// The objects of further pages, `last` being the key before them. Fails if they aren't sorted.
fn in_order(
    state: Arc<ConnectionState>,
    mut last: Option<Path>,
    pages: impl Stream<Item = Result<Vec<ObjectMeta>>> + Send + 'static,
) -> impl Stream<Item = Result<ObjectMeta>> + Send {
    let checked = pages.and_then(move |objects| {
        let before = last.take();
        let follows = match (objects.first(), &before) {
            (Some(first), Some(before)) => first.location > *before,
            _ => true,
        };
        last = objects
            .last()
            .map(|object| object.location.clone())
            .or(before);
        if follows && is_sorted(&objects) {
            return future::ready(Ok(objects));
        }
        state.is_unsorted.store(true, Relaxed);
        let source = "a page of the listing is out of order".into();
        future::ready(Err(StoreError::Generic {
            store: "S3",
            source,
        }))
    });
    checked
        .map_ok(|objects| stream::iter(objects.into_iter().map(Ok)))
        .try_flatten()
}
