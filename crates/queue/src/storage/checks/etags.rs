//! The form in which a store takes an ETag in `If-Match`. HTTP has it in quotes, but Ceph 16
//! refuses every such PUT.
//!
//! A refusal alone may be a lost race. So the bare form is used only after a test on an object that
//! nobody else writes.

use std::sync::atomic::Ordering::Relaxed;

use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, Result, UpdateVersion};
use s3mq_seam::random;

use crate::storage::{PREFLIGHT, Store, one_line};

pub(in crate::storage) fn unquote(version: &mut UpdateVersion) {
    if let Some(tag) = &mut version.e_tag {
        tag.retain(|character| character != '"');
    }
}

impl Store {
    /// Call this when the store has refused the current ETag of `key`. Returns whether ETags are
    /// sent bare from now on.
    pub(crate) async fn switch_to_bare_etags(&self, key: &Path) -> bool {
        if !self.state.takes_bare_etags.load(Relaxed) {
            let directories = key.parts().take(key.parts().count().saturating_sub(1));
            let table: Path = directories
                .take_while(|part| !["_s3mq", PREFLIGHT].contains(&part.as_ref()))
                .collect();
            let key = table.join(PREFLIGHT).join(random::id().to_string());
            let is_needed = Box::pin(self.needs_bare_etags(&key))
                .await
                .inspect_err(|error| {
                    tracing::warn!(
                        "which ETags the store takes is unknown ({}); allow writing {key}",
                        one_line(error)
                    );
                });
            self.state
                .takes_bare_etags
                .fetch_or(is_needed.unwrap_or(false), Relaxed);
            // `clean` knows the object as temporary if it stays.
            let _ = self.objects().delete(&key).await;
        }
        self.state.takes_bare_etags.load(Relaxed)
    }

    async fn needs_bare_etags(&self, key: &Path) -> Result<bool> {
        let quoted = UpdateVersion::from(self.objects().put(key, "first".into()).await?);
        let mut bare = quoted.clone();
        unquote(&mut bare);
        // The second PUT makes the ETag stale for the third.
        for (version, must_replace) in [(quoted, false), (bare.clone(), true), (bare, false)] {
            let put = self.objects().put_opts(
                key,
                random::id().to_string().into(),
                PutMode::Update(version).into(),
            );
            match (put.await, must_replace) {
                (Ok(_), true) | (Err(Error::Precondition { .. }), false) => {}
                _ => return Ok(false),
            }
        }
        Ok(true)
    }
}
