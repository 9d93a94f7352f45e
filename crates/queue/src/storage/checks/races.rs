//! Races of conditional PUTs, which must have one winner at most.

use futures::future;
use object_store::path::Path;
use object_store::{ObjectStore, PutMode, PutOptions, UpdateVersion};
use s3mq_seam::random;

use crate::storage::{GiveUp, RequestFailed, Store, StoreError};

/// How many PUTs race on a key. Each PUT uses a separate connection.
pub(super) const RACERS: usize = 3;

pub(super) const IF_MATCH: &str = "If-Match";

/// Whether a store's `If-Match` replaces the version that it names, and no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfMatch {
    Works,
    /// The store ignores or refuses the condition, or its test was inconclusive. The condition
    /// isn't tested in a race then.
    Unusable,
}

/// What the losers of a race do after a 409.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Losers {
    /// They are sent again, until the store has judged their condition.
    Retry,
    /// That saves a round trip, but the race then says nothing about a stale ETag.
    GiveUp,
}

/// How the races on one key have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RaceOutcome {
    /// Each race had exactly one winner.
    OneWinner,
    /// All PUTs of a race failed, which proves nothing.
    NoWinner,
    /// A race had no winner, because the store didn't permit its PUTs.
    Denied,
    /// Several PUTs with this condition succeeded.
    SeveralWinners(&'static str),
}

/// Fails if one of the races had several winners.
pub(super) fn check_atomic(store: &Store, outcomes: &[RaceOutcome]) -> Result<(), StoreError> {
    for outcome in outcomes {
        if let RaceOutcome::SeveralWinners(condition) = outcome {
            let fault = format!(
                "lets several simultaneous PUTs with `{condition}` win: its conditional PUT is not \
                 atomic, so commits or acknowledgements would vanish"
            );
            return Err(StoreError::unsuitable(&store.config, &fault));
        }
    }
    Ok(())
}

/// Races PUTs that create `key`. If `If-Match` works, then races PUTs that replace it.
pub(crate) async fn races_on(
    objects: &dyn ObjectStore,
    key: &Path,
    if_match: IfMatch,
    losers: Losers,
) -> RaceOutcome {
    let mut options = PutOptions::from(PutMode::Create);
    if losers == Losers::GiveUp {
        options.extensions.insert(GiveUp::OnConflict);
    }
    let version = match race(objects, key, &options, "If-None-Match: *").await {
        Ok(version) => version,
        Err(outcome) => return outcome,
    };
    if if_match == IfMatch::Unusable {
        return RaceOutcome::OneWinner;
    }
    options.mode = PutMode::Update(version);
    match race(objects, key, &options, IF_MATCH).await {
        Ok(_) => RaceOutcome::OneWinner,
        Err(outcome) => outcome,
    }
}

/// Sends simultaneous PUTs with the same precondition, and returns the version that the only winner
/// has written. Throttling, conflicts and lost responses can leave a race without a winner, but
/// can't produce a second winner.
async fn race(
    objects: &dyn ObjectStore,
    key: &Path,
    options: &PutOptions,
    condition: &'static str,
) -> Result<UpdateVersion, RaceOutcome> {
    // Each body is unique. An ETag may be the body's hash, and has to change with each PUT.
    let put = |_| objects.put_opts(key, random::id().to_string().into(), options.clone());
    let mut winners = Vec::new();
    let mut is_denied = false;
    for answer in future::join_all((0..RACERS).map(put)).await {
        match answer {
            Ok(written) => winners.push(UpdateVersion::from(written)),
            Err(error) => {
                is_denied |= RequestFailed::among_causes(&error)
                    .is_some_and(|failed| failed.outcome.is_denied());
            }
        }
    }
    match winners.as_slice() {
        [winner] => Ok(winner.clone()),
        [] if is_denied => Err(RaceOutcome::Denied),
        [] => Err(RaceOutcome::NoWinner),
        _ => Err(RaceOutcome::SeveralWinners(condition)),
    }
}
