//! Lets a starved writer ask the busy producers to pause. They can't learn of that writer from the
//! log, since it never wins a version.
//!
//! The *pause request* is an object that states the length of the pause, since only the waiting
//! writer knows its latency to the store. Each further request asks for twice as long, so that the
//! pauses of several producers eventually overlap. The writer deletes the request as soon as it has
//! committed, which ends the pauses.
//!
//! The request is a hint, so errors are ignored. Its key has the form of a preflight's object,
//! which all releases know as temporary. If its writer is killed, it causes one pause at most.

use std::time::Duration;

use object_store::ObjectStoreExt;
use object_store::path::Path;
use s3mq_clock::BootInstant;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::log::lake::Lake;
use crate::storage::PREFLIGHT;

/// How often a waiting writer renews its pause request, and how often a busy producer checks for
/// one.
const INTERVAL: Duration = Duration::from_secs(4);
/// A writer warns after waiting for this long. A request of this age counts as abandoned.
const WARN_AFTER: Duration = Duration::from_secs(20);
/// A writer asks for a pause only after more lost races than this. A few losses happen by chance,
/// or during an outage of the store.
const TOLERATED_LOSSES: u32 = 3;
/// The length of the first pause that is requested, in round trips. It has to suffice to read the
/// log to its end and to commit.
const ROUND_TRIPS_TO_COMMIT: u32 = 12;
const MIN_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause. It exceeds `INTERVAL`, because producers begin their pauses up to that far
/// apart, and the pauses have to overlap.
const MAX_PAUSE: Duration = Duration::from_secs(8);
/// After this many pauses of the maximum length that didn't help, a producer checks for requests
/// only once in [`RARE_INTERVAL`]. Pauses can't help if another busy writer, such as another Delta
/// client, never pauses.
const MAX_FUTILE_PAUSES: u32 = 2;
const RARE_INTERVAL: Duration = Duration::from_secs(300);
/// How often a paused producer checks whether the pause request was withdrawn.
const WITHDRAWAL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The commit rate from which the log counts as crowded. Below it, even a writer with high latency
/// soon finds a gap between two commits.
const CROWDED_VERSIONS_PER_SECOND: f64 = 2.5;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    /// A random id, so that each pause request has a different ETag.
    id: Uuid,
    pause_ms: u64,
}

fn key(lake: &Lake) -> Path {
    lake.prefix()
        .child(PREFLIGHT)
        .join(&Uuid::nil().to_string())
}

/// Asks for pauses on behalf of a waiting writer, during one commit or one read of the log.
#[derive(Debug)]
pub(super) struct Asking {
    began: BootInstant,
    lost_races: u32,
    /// When the last request was stored.
    requested_at: Option<BootInstant>,
    /// The pause that was last asked for.
    pause: Duration,
    has_warned: bool,
}

impl Asking {
    pub(super) fn begin() -> Self {
        Self {
            began: BootInstant::now(),
            lost_races: 0,
            requested_at: None,
            pause: Duration::ZERO,
            has_warned: false,
        }
    }

    /// Records a lost race, and asks for a pause if this writer has been losing for a while.
    /// `round_trip` is the latency of its last request to the store.
    pub(super) async fn lost(&mut self, lake: &Lake, round_trip: Duration) {
        self.lost_races += 1;
        let waiting_since = self.requested_at.unwrap_or(self.began);
        if self.lost_races <= TOLERATED_LOSSES || waiting_since.elapsed() < INTERVAL {
            return;
        }
        if self.requested_at.is_some() && self.began.elapsed() > WARN_AFTER && !self.has_warned {
            self.has_warned = true;
            tracing::warn!(
                "a commit to {} has lost to other writers for {} s; \
                 give them a longer commit interval",
                lake.describe(),
                self.began.elapsed().as_secs()
            );
        }

        let needed = ROUND_TRIPS_TO_COMMIT * round_trip;
        self.pause = needed.max(2 * self.pause).clamp(MIN_PAUSE, MAX_PAUSE);
        tracing::debug!(pause = ?self.pause, "asking the busy producers for a pause");
        let request = Request {
            id: s3mq_seam::random::id(),
            pause_ms: self.pause.as_millis() as u64,
        };
        let body = serde_json::to_vec(&request).unwrap_or_default();
        let _ = lake.store().objects().put(&key(lake), body.into()).await;
        self.requested_at = Some(BootInstant::now());
    }

    /// Withdraws the request, if there is one.
    pub(super) async fn end(self, lake: &Lake) {
        if self.requested_at.is_some() {
            let _ = timeout(INTERVAL, lake.store().objects().delete(&key(lake))).await;
        }
    }
}

/// Checks for pause requests on behalf of a busy producer, and grants them.
#[derive(Debug, Default)]
pub(super) struct PauseListener {
    /// The start of the current interval between two checks for a pause request.
    began: Option<BootInstant>,
    /// How many versions anyone has committed in the present interval.
    versions: u32,
    /// The background GET of the pause request, if one was started.
    lookup: JoinSet<Option<StoredRequest>>,
    /// The ETag of the last request that was granted.
    granted: Option<String>,
    /// How many pauses of the maximum length have ended without the request being withdrawn. The
    /// count is reset when no request is found.
    futile_pauses: u32,
}

/// A request that a producer has found in the store.
#[derive(Debug)]
struct StoredRequest {
    e_tag: Option<String>,
    pause: Duration,
}

impl PauseListener {
    pub(super) fn count_version(&mut self) {
        self.versions = self.versions.saturating_add(1);
    }

    /// Looks for a request in the background, once in an interval. To save GETs, a producer that
    /// leaves gaps between its commits looks only while the log is crowded.
    pub(super) fn look_if_due(&mut self, lake: &Lake, leaves_gaps: bool) {
        let elapsed = self.began.get_or_insert_with(BootInstant::now).elapsed();
        let interval = if self.futile_pauses < MAX_FUTILE_PAUSES {
            INTERVAL
        } else {
            RARE_INTERVAL
        };
        if elapsed < interval || !self.lookup.is_empty() {
            return;
        }
        let versions_per_second = f64::from(self.versions) / elapsed.as_secs_f64();
        self.began = Some(BootInstant::now());
        self.versions = 0;
        if !leaves_gaps || versions_per_second >= CROWDED_VERSIONS_PER_SECOND {
            self.lookup.spawn(find_request(lake.clone()));
        }
    }

    /// Pauses if the last lookup has found a new request.
    pub(super) async fn pause_if_asked(&mut self, lake: &Lake) {
        let Some(Ok(found)) = self.lookup.try_join_next() else {
            return;
        };
        let Some(request) = found else {
            self.futile_pauses = 0;
            return;
        };
        if request.e_tag == self.granted {
            return;
        }
        self.granted = request.e_tag;
        tracing::debug!(at_most = ?request.pause, "pausing because another writer asked for it");
        let has_helped = timeout(request.pause, Box::pin(withdrawn(lake)))
            .await
            .is_ok();
        if has_helped {
            self.futile_pauses = 0;
        } else if request.pause == MAX_PAUSE {
            self.futile_pauses += 1;
        }
        // Restart the interval, so that the producer can commit for that long before its next
        // pause.
        self.began = Some(BootInstant::now());
    }
}

/// Reads the request; `None` if there is none, or if its writer has long stopped asking.
async fn find_request(lake: Lake) -> Option<StoredRequest> {
    let object = lake.store().objects().get(&key(&lake)).await.ok()?;
    if lake.store().age_of(&object.meta) >= Some(WARN_AFTER) {
        return None;
    }
    let e_tag = object.meta.e_tag.clone();
    let body = object.bytes().await.ok()?;
    let request: Request = serde_json::from_slice(&body).ok()?;
    let pause = Duration::from_millis(request.pause_ms).min(MAX_PAUSE);
    Some(StoredRequest { e_tag, pause })
}

/// Waits until the request is gone.
async fn withdrawn(lake: &Lake) {
    while find_request(lake.clone()).await.is_some() {
        sleep(WITHDRAWAL_POLL_INTERVAL).await;
    }
}
