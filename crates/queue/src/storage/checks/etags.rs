//! The form in which a store accepts an ETag in `If-Match`. HTTP puts an ETag in quotes, but
//! Ceph 16 accepts only a *bare* ETag, without the quotes.
//!
//! A refused `If-Match` may just mean that another writer was first. So the bare form is used only
//! after a test on an object that nobody else writes.

use std::sync::atomic::Ordering::Relaxed;

use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, Result, UpdateVersion};
use s3mq_seam::random;

use super::conditions::is_unrelated_to_condition;
use crate::storage::{PREFLIGHT, Store, one_line};

pub(in crate::storage) fn unquote(version: &mut UpdateVersion) {
    if let Some(tag) = &mut version.e_tag {
        tag.retain(|character| character != '"');
    }
}

/// A new key for a test object, in the table that `key` belongs to.
fn test_key_beside(key: &Path) -> Path {
    let directories = key.parts().take(key.parts().count().saturating_sub(1));
    let table: Path = directories
        .take_while(|part| !["_s3mq", PREFLIGHT].contains(&part.as_ref()))
        .collect();
    table.join(PREFLIGHT).join(random::id().to_string())
}

impl Store {
    /// Tests whether the store needs ETags without quotes, and switches to that form if so. Call
    /// this when the store has refused the current ETag of `key`. Returns whether the quotes are
    /// left out from now on.
    pub(crate) async fn switch_to_bare_etags(&self, key: &Path) -> bool {
        if self.state.takes_bare_etags.load(Relaxed) {
            return true;
        }
        let key = test_key_beside(key);
        match Box::pin(self.needs_bare_etags(&key)).await {
            Ok(true) => self.state.takes_bare_etags.store(true, Relaxed),
            Ok(false) => {}
            Err(error) => tracing::warn!(
                "which ETags the store takes is unknown ({}); allow writing {key}",
                one_line(&error)
            ),
        }
        // If the deletion fails, `clean` recognises the object as temporary.
        let _ = self.objects().delete(&key).await;
        self.state.takes_bare_etags.load(Relaxed)
    }

    /// Whether the store refuses a quoted ETag, but checks a bare ETag correctly.
    async fn needs_bare_etags(&self, key: &Path) -> Result<bool> {
        let quoted = UpdateVersion::from(self.objects().put(key, "first".into()).await?);
        let mut bare = quoted.clone();
        unquote(&mut bare);

        let with_quotes = self.replace_version(key, quoted).await;
        if !matches!(with_quotes, Err(Error::Precondition { .. })) {
            return Ok(false);
        }
        match self.replace_version(key, bare.clone()).await {
            Ok(()) => {}
            Err(error) if is_unrelated_to_condition(&error) => return Err(error),
            Err(_) => return Ok(false),
        }
        // The last PUT has made the ETag stale, so the store has to refuse it now.
        let when_stale = self.replace_version(key, bare).await;
        Ok(matches!(when_stale, Err(Error::Precondition { .. })))
    }

    /// Replaces one version of a test object by new content.
    async fn replace_version(&self, key: &Path, version: UpdateVersion) -> Result<()> {
        let body = random::id().to_string().into();
        let options = PutMode::Update(version).into();
        self.objects().put_opts(key, body, options).await.map(drop)
    }
}
