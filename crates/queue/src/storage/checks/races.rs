//! Races of conditional PUTs, which must have one winner at most.

use futures::future;
use object_store::path::Path;
use object_store::{ObjectStore, PutMode, UpdateVersion};
use s3mq_seam::random;

use crate::storage::{Store, StoreError};

/// How many PUTs race on a key. Each has a connection of its own.
const RACERS: usize = 3;

pub(in crate::storage) fn not_atomic(store: &Store, condition: &str) -> StoreError {
    let fault = format!(
        "lets several simultaneous PUTs with `{condition}` win: its conditional PUT is not \
         atomic, so commits or acknowledgements would vanish"
    );
    StoreError::unsuitable(&store.config, &fault)
}

/// Races PUTs that create `key`, and then PUTs that replace it. Returns whether both had a winner,
/// or the condition that didn't hold.
pub(crate) async fn races_on(
    objects: &dyn ObjectStore,
    key: &Path,
    has_if_match: bool,
) -> Result<bool, &'static str> {
    let version = match race(objects, key, PutMode::Create).await.as_slice() {
        [] => return Ok(false),
        [winner] => winner.clone(),
        _ => return Err("If-None-Match: *"),
    };
    if !has_if_match {
        return Ok(true);
    }
    match race(objects, key, PutMode::Update(version)).await.len() {
        2.. => Err("If-Match"),
        winners => Ok(winners == 1),
    }
}

/// The versions that simultaneous PUTs with one condition have written. Only successes count:
/// throttling, conflicts and lost answers can leave a race without a winner, but never give it two.
async fn race(objects: &dyn ObjectStore, key: &Path, mode: PutMode) -> Vec<UpdateVersion> {
    // Each body is new, since an ETag may be its hash.
    let put = |_| objects.put_opts(key, random::id().to_string().into(), mode.clone().into());
    future::join_all((0..RACERS).map(put))
        .await
        .into_iter()
        .flatten()
        .map(UpdateVersion::from)
        .collect()
}
