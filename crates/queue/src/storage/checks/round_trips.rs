//! Measures the raw store, without a queue: the latency of each kind of request that the queue
//! sends, and how soon a reader can get a new object.

use std::time::Duration;

use futures::{FutureExt, StreamExt, TryStreamExt, future};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutPayload};
use s3mq_clock::{Timer, monotonic_ns};
use tokio::sync::mpsc;

use super::scratch::{STOP_GRACE, check_cleanup, create_own, left_below, scratch_directory};
use crate::storage::{Created, Prefix, Store, StoreError};

/// A kind of request whose latency can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Trip {
    /// A PUT.
    Put,
    /// A PUT with `If-None-Match: *`.
    ConditionalPut,
    /// A GET of an existing object. [`Trip::Put`] must be measured first, since it writes the
    /// objects.
    Get,
    /// A GET of a key that doesn't exist.
    AbsentGet,
    /// A LIST of the objects that [`Trip::Put`] wrote.
    List,
    /// A conditional PUT that overlaps with a GET of the same key, timed until both are answered.
    /// The GET is sent during the first half of the PUT. [`Trip::ConditionalPut`] must be measured
    /// first, to know how long a PUT takes.
    GetDuringPut,
    /// The time from sending a conditional PUT until its notification arrives. The results omit
    /// this trip if no notifications arrive.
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

    /// Finds this trip's latencies among the measured `trips`.
    pub fn among(self, trips: &[RoundTrip]) -> Option<&RoundTrip> {
        trips.iter().find(|trip| trip.request == self.name())
    }
}

/// A GET during a PUT may take a third of a second, so it is measured at most this many times.
const MAX_COLLISIONS: usize = 20;
/// How long a notification is waited for after its PUT was sent.
const EVENT_TIMEOUT: Duration = Duration::from_millis(500);
/// How many missing notifications are tolerated. The first PUT may finish before the notification
/// stream is open.
const MAX_MISSED_EVENTS: usize = 3;

/// The measured latencies of one kind of request.
#[derive(Clone, Debug)]
pub struct RoundTrip {
    /// The [name](Trip::name) of the kind of request.
    pub request: &'static str,
    /// The latencies in microseconds, in ascending order.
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
    let directory = scratch_directory(prefix);
    let stop = stop.shared();
    // After a stop, `measure` finishes its current request. This limits the wait for that request.
    let stop_timeout = async {
        stop.clone().await;
        tokio::time::sleep(STOP_GRACE).await;
    };
    let measuring = measure(trips, store, &directory, count, body_bytes, stop.clone());
    let result = tokio::select! {
        biased;
        result = measuring => result,
        () = stop_timeout => Ok(None),
    };

    let was_stopped = matches!(result, Ok(None));
    if was_stopped {
        clean_up_after_stop(store, &directory).await;
        return Ok(None);
    }

    // Clean up after a failure too. If both steps fail, report the measurement's error.
    let deleted = delete_directory(store, &directory).await;
    let cleanup = check_cleanup(store, &directory, deleted).await;
    let round_trips = result?;
    cleanup?;
    Ok(round_trips)
}

/// Deletes all objects below `directory`.
async fn delete_directory(store: &Store, directory: &Prefix) -> object_store::Result<()> {
    let listing = store.objects().list(Some(directory.path()));
    let keys = listing.map_ok(|object| object.location).boxed();
    let deleted = store.objects().delete_stream(keys);
    deleted.try_for_each(|_| future::ready(Ok(()))).await
}

/// Deletes the test objects with a short timeout, since the user is waiting. Warns if any are left.
async fn clean_up_after_stop(store: &Store, directory: &Prefix) {
    let deleted = tokio::time::timeout(STOP_GRACE, delete_directory(store, directory)).await;
    if !matches!(deleted, Ok(Ok(())))
        && let Some(left) = left_below(store, directory).await
    {
        tracing::warn!("{left}");
    }
}

/// Measures each kind of trip `count` times. Returns `None` if `stop` completes first.
async fn measure(
    trips: &[Trip],
    store: &Store,
    directory: &Prefix,
    count: usize,
    body_bytes: usize,
    stop: impl Future<Output = ()> + Clone,
) -> Result<Option<Vec<RoundTrip>>, StoreError> {
    let body = PutPayload::from(vec![b'x'; body_bytes]);
    let mut all = Vec::new();
    for &trip in trips {
        let count = if trip == Trip::GetDuringPut {
            count.min(MAX_COLLISIONS)
        } else {
            count
        };
        let median_put_us = Trip::ConditionalPut
            .among(&all)
            .map_or(0, |put| put.percentile_us(50.0));
        let mut sender = TripSender {
            store,
            directory,
            body: &body,
            half_a_put_ns: median_put_us * 1_000 / 2,
            events: None,
        };

        match sender.repeat(trip, count, stop.clone()).await? {
            Series::Complete(round_trip) => all.push(round_trip),
            Series::NoNotifications => {}
            Series::Stopped => return Ok(None),
        }
    }
    Ok(Some(all))
}

/// The outcome of measuring one kind of trip repeatedly.
enum Series {
    Complete(RoundTrip),
    /// More than `MAX_MISSED_EVENTS` notifications didn't arrive.
    NoNotifications,
    Stopped,
}

/// Sends the requests for one kind of trip.
struct TripSender<'a> {
    store: &'a Store,
    directory: &'a Prefix,
    body: &'a PutPayload,
    /// Half the median time of a conditional PUT; zero if that wasn't measured.
    half_a_put_ns: u64,
    /// The store's notifications, once a trip has asked for them.
    events: Option<mpsc::Receiver<Created>>,
}

impl TripSender<'_> {
    /// Measures `trip` `count` times, after one extra trip that warms up the connection.
    async fn repeat(
        &mut self,
        trip: Trip,
        count: usize,
        stop: impl Future<Output = ()> + Clone,
    ) -> Result<Series, StoreError> {
        let count_with_warm_up = count + 1;
        let mut times_us = Vec::with_capacity(count_with_warm_up);
        let mut missed_events = 0;
        while times_us.len() < count_with_warm_up {
            let number = times_us.len() + missed_events;
            let start_ns = monotonic_ns();
            match self.send(trip, number, start_ns).await {
                Ok(Some(ended_ns)) => times_us.push((ended_ns - start_ns) / 1_000),
                Ok(None) => missed_events += 1,
                Err(error) => return Err(self.store.request_error(trip.name(), &error)),
            }

            // Stop only between requests: a PUT that is dropped might still be applied after the
            // objects were deleted.
            if stop.clone().now_or_never().is_some() {
                return Ok(Series::Stopped);
            }
            if missed_events > MAX_MISSED_EVENTS {
                return Ok(Series::NoNotifications);
            }
        }

        // Leave out the warm-up.
        let mut sorted_us = times_us.split_off(1);
        sorted_us.sort_unstable();
        Ok(Series::Complete(RoundTrip {
            request: trip.name(),
            sorted_us,
        }))
    }

    /// Makes one trip, and returns when it ended on the monotonic clock. Returns `None` if a
    /// notification didn't come.
    async fn send(
        &mut self,
        trip: Trip,
        number: usize,
        start_ns: u64,
    ) -> object_store::Result<Option<u64>> {
        let objects = self.store.objects().as_ref();
        let directory = self.directory;
        let key = |kind: &str| directory.join(&format!("{kind}-{number}"));
        match trip {
            Trip::Put => {
                objects.put(&key("put"), self.body.clone()).await?;
            }
            Trip::ConditionalPut => {
                let body = "x".repeat(self.body.content_length());
                create_own(objects, &key("create"), body).await?;
            }
            Trip::Get => read(objects, &key("put")).await?,
            Trip::AbsentGet => read_if_there(objects, &key("absent")).await?,
            Trip::List => {
                // The listing has an offset, like a consumer's. It returns the `put-` objects,
                // since the offset sorts before them.
                let offset = directory.join("put--0");
                let mut listing = objects.list_with_offset(Some(directory.path()), &offset);
                listing.try_next().await?;
                // Read the clock before the listing is dropped, so that freeing it isn't measured.
                return Ok(Some(monotonic_ns()));
            }
            Trip::GetDuringPut => {
                // The GETs cycle through three moments in the first half of the PUT.
                let thirds = number as u64 % 3 + 1;
                let get_at_ns = start_ns + self.half_a_put_ns * thirds / 3;
                collide(objects, &key("during"), get_at_ns).await?;
            }
            Trip::Notification => {
                let events = self
                    .events
                    .get_or_insert_with(|| self.store.listen(directory));
                return notified(objects, &key("notified"), events).await;
            }
        }
        Ok(Some(monotonic_ns()))
    }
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
    let put = create_own(objects, key, "x".to_owned());
    let (put, get) = future::join(put, get).await;
    put.and(get)
}

/// Creates an object, and returns the time at which its notification came; `None` if none came.
async fn notified(
    objects: &dyn ObjectStore,
    key: &Path,
    events: &mut mpsc::Receiver<Created>,
) -> object_store::Result<Option<u64>> {
    if events.is_closed() {
        return Ok(None);
    }
    let put = create_own(objects, key, "x".to_owned());
    let event = tokio::time::timeout(EVENT_TIMEOUT, wait_for_event(key, events));
    let (put, event) = future::join(put, event).await;
    put?;
    Ok(event.ok().flatten())
}

/// Returns the time at which the event for `key` comes; `None` if the stream ends first.
async fn wait_for_event(key: &Path, events: &mut mpsc::Receiver<Created>) -> Option<u64> {
    while let Some(created) = events.recv().await {
        if created.key == *key {
            return Some(monotonic_ns());
        }
    }
    None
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
