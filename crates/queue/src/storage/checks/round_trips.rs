//! Measures the store alone: how long each request of the queue takes, and how soon a reader can
//! have a new object.

use std::time::Duration;

use futures::{FutureExt, StreamExt, TryStreamExt, future};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutPayload};
use s3mq_seam::random;
use tokio::sync::mpsc;

use super::preflight::{PREFLIGHT, STOP_GRACE, check_cleanup, create, left_below, refused};
use crate::storage::{Created, Prefix, Store, StoreError};
use s3mq_clock::{Timer, monotonic_ns};

/// What can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Trip {
    /// A PUT.
    Put,
    /// A PUT with `If-None-Match: *`.
    ConditionalPut,
    /// A GET of what [`Trip::Put`] wrote, which must come before it.
    Get,
    /// A GET of a key that doesn't exist.
    AbsentGet,
    /// A LIST of what [`Trip::Put`] wrote.
    List,
    /// A conditional PUT and a GET of its key that is sent in the first half of the PUT, until both
    /// are answered. [`Trip::ConditionalPut`] must come before it.
    GetDuringPut,
    /// From sending a conditional PUT to its notification. Left out if none comes.
    Notification,
}

impl Trip {
    /// The trip's name in [`RoundTrip::request`].
    pub fn name(self) -> &'static str {
        match self {
            Self::Put => "PUT",
            Self::ConditionalPut => "conditional PUT",
            Self::Get => "GET",
            Self::AbsentGet => "absent GET",
            Self::List => "LIST",
            Self::GetDuringPut => "colliding GET",
            Self::Notification => "notification",
        }
    }

    /// Finds this trip's times among the measured `trips`.
    pub fn among(self, trips: &[RoundTrip]) -> Option<&RoundTrip> {
        trips.iter().find(|trip| trip.request == self.name())
    }
}

/// A GET during a PUT may take a third of a second, so it is measured at most this often.
const MAX_COLLISIONS: usize = 20;
/// How long a notification is waited for after its PUT, and how many may fail to come. The first
/// PUT may be faster than the start of the stream.
const EVENT_TIMEOUT: Duration = Duration::from_millis(500);
const MAX_MISSED_EVENTS: usize = 3;

/// The round trips of one kind of request, in microseconds, sorted.
#[derive(Clone, Debug)]
pub struct RoundTrip {
    /// The [name](Trip::name) of what was measured.
    pub request: &'static str,
    /// Each measured time, ascending.
    pub sorted_us: Vec<u64>,
}

impl RoundTrip {
    /// The nearest-rank percentile, in microseconds.
    pub fn percentile_us(&self, percentile: f64) -> u64 {
        let rank = (percentile / 100.0 * self.sorted_us.len() as f64)
            .ceil()
            .max(1.0) as usize;
        self.sorted_us.get(rank - 1).copied().unwrap_or(0)
    }
}

/// Advice for a store that takes about 40 ms to answer small GETs, but much less to answer PUTs.
/// Nagle's algorithm at the store holds the last, short packet of an answer back until the client
/// has acknowledged the one before, and the client's kernel delays that acknowledgement by some
/// 40 ms (RFC 896, RFC 1122 section 4.2.3.2).
pub fn advice_on_slow_gets(get_us: u64, put_us: u64) -> Option<&'static str> {
    let is_delayed = (35_000..60_000).contains(&get_us) && put_us < get_us / 3;
    is_delayed.then_some(
        "GETs take about 40 ms and PUTs far less: the store delays small answers (Nagle's \
         algorithm); set TCP_NODELAY there (Ceph: tcp_nodelay=1 in rgw_frontends), or on its proxy",
    )
}

/// Measures the round trips, and deletes the objects that it wrote. Returns `None` if `stop`
/// completes first.
pub(crate) async fn measure_round_trips(
    trips: &[Trip],
    store: &Store,
    prefix: &Prefix,
    count: usize,
    body_bytes: usize,
    stop: impl Future<Output = ()>,
) -> Result<Option<Vec<RoundTrip>>, StoreError> {
    let directory = prefix.child(PREFLIGHT).child(&random::id().to_string());
    let stop = stop.shared();
    let given_up = async {
        stop.clone().await;
        tokio::time::sleep(STOP_GRACE).await;
    };
    let measured = tokio::select! {
        biased;
        measured = measure(trips, store, &directory, count, body_bytes, stop.clone()) => measured.transpose(),
        () = given_up => None,
    };
    let listing = store.objects().list(Some(directory.path()));
    let written = listing.map_ok(|object| object.location).boxed();
    let deleted = store
        .objects()
        .delete_stream(written)
        .try_for_each(|_| future::ready(Ok(())));
    let Some(measured) = measured else {
        if !matches!(tokio::time::timeout(STOP_GRACE, deleted).await, Ok(Ok(())))
            && let Some(left) = left_below(store, &directory).await
        {
            tracing::warn!("{left}");
        }
        return Ok(None);
    };
    let deleted = deleted.await;
    let deleted = check_cleanup(store, &directory, deleted).await;
    let trips = measured?;
    deleted?;
    Ok(Some(trips))
}

async fn measure(
    trips: &[Trip],
    store: &Store,
    directory: &Prefix,
    count: usize,
    body_bytes: usize,
    stop: impl Future<Output = ()> + Clone,
) -> Result<Option<Vec<RoundTrip>>, StoreError> {
    let objects = store.objects().as_ref();
    let key = |kind: &str, i: usize| directory.join(&format!("{kind}-{i}"));
    let body = PutPayload::from(vec![b'x'; body_bytes]);
    let mut all = Vec::new();
    for &trip in trips {
        let count = if trip == Trip::GetDuringPut {
            count.min(MAX_COLLISIONS)
        } else {
            count
        };
        let half_a_put_ns = Trip::ConditionalPut
            .among(&all)
            .map_or(0, |put| put.percentile_us(50.0) * 500);
        let mut times_us = Vec::with_capacity(count + 1);
        let mut missed = 0;
        let mut events = None;
        while times_us.len() <= count && missed <= MAX_MISSED_EVENTS {
            let i = times_us.len() + missed;
            let start_ns = monotonic_ns();
            let now = |()| Some(monotonic_ns());
            let ended_ns = match trip {
                Trip::Put => objects
                    .put(&key("put", i), body.clone())
                    .await
                    .map(drop)
                    .map(now),
                Trip::ConditionalPut => create_own(objects, &key("create", i), body_bytes)
                    .await
                    .map(now),
                Trip::Get => read(objects, &key("put", i)).await.map(now),
                Trip::AbsentGet => read_if_there(objects, &key("absent", i)).await.map(now),
                // With an offset, like the consumer's listings. It returns the `put-` objects,
                // since `put--0` sorts before them.
                Trip::List => {
                    let mut listing =
                        objects.list_with_offset(Some(directory.path()), &key("put-", 0));
                    listing.try_next().await.map(drop).map(now)
                }
                Trip::GetDuringPut => {
                    // The GETs take turns at three moments in the first half of the PUT.
                    let get_at_ns = start_ns + half_a_put_ns * (i as u64 % 3 + 1) / 3;
                    collide(objects, &key("during", i), get_at_ns)
                        .await
                        .map(now)
                }
                Trip::Notification => {
                    let events = events.get_or_insert_with(|| store.listen(directory));
                    notified(objects, &key("notified", i), events).await
                }
            };
            match ended_ns.map_err(|error| refused(store, trip.name(), error))? {
                Some(ended_ns) => times_us.push((ended_ns - start_ns) / 1_000),
                None => missed += 1,
            }
            // Stop only between requests: a PUT that is dropped might still be applied after the
            // objects were deleted.
            if stop.clone().now_or_never().is_some() {
                return Ok(None);
            }
        }
        if times_us.len() > count {
            // The first round trip has warmed up the connection.
            let mut sorted_us = times_us.split_off(1);
            sorted_us.sort_unstable();
            all.push(RoundTrip {
                request: trip.name(),
                sorted_us,
            });
        }
    }
    Ok(Some(all))
}

/// Creates an object, and GETs it at `get_at_ns`.
async fn collide(
    objects: &dyn ObjectStore,
    key: &Path,
    get_at_ns: u64,
) -> object_store::Result<()> {
    let get = async {
        Timer::new().until_ns(get_at_ns).await;
        read_if_there(objects, key).await
    };
    let (put, get) = future::join(create_own(objects, key, 1), get).await;
    put.and(get)
}

/// Creates an object, and returns when its notification came.
async fn notified(
    objects: &dyn ObjectStore,
    key: &Path,
    events: &mut mpsc::Receiver<Created>,
) -> object_store::Result<Option<u64>> {
    if events.is_closed() {
        return Ok(None);
    }
    let event = async {
        while events.recv().await?.key != *key {}
        Some(monotonic_ns())
    };
    let (put, event) = future::join(
        create_own(objects, key, 1),
        tokio::time::timeout(EVENT_TIMEOUT, event),
    )
    .await;
    put.map(|()| event.ok().flatten())
}

/// Creates an object whose key nobody else uses. If it exists, the answer to an earlier attempt was
/// lost.
async fn create_own(
    objects: &dyn ObjectStore,
    key: &Path,
    bytes: usize,
) -> object_store::Result<()> {
    match create(objects, key, "x".repeat(bytes)).await {
        Err(Error::AlreadyExists { .. }) => Ok(()),
        other => other,
    }
}

async fn read_if_there(objects: &dyn ObjectStore, key: &Path) -> object_store::Result<()> {
    match read(objects, key).await {
        Err(Error::NotFound { .. }) => Ok(()),
        other => other,
    }
}

async fn read(objects: &dyn ObjectStore, key: &Path) -> object_store::Result<()> {
    objects.get(key).await?.bytes().await.map(drop)
}
