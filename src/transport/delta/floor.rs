//! The latency floor: the time that the store alone takes for the four requests that carry a
//! message.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::console::terminal::eprint_warning;
use crate::results::hosts::RoundTrips;
use s3mq_queue::admin::s3::measure_round_trips;
use s3mq_queue::storage::{Prefix, RoundTrip, Store, Trip, advice_on_slow_gets};

/// The size of the objects that round trips are measured with.
pub(crate) const BODY_BYTES: usize = 1024;
/// How many round trips of each kind a bench measures.
const COUNT: usize = 9;
/// How long all round trips together may take.
const TIMEOUT: Duration = Duration::from_secs(40);

/// The sum of the median times of a PUT, a conditional PUT and two GETs, in microseconds.
pub(crate) fn floor_us(trips: &[RoundTrip]) -> Option<u64> {
    by_role(trips).map(RoundTrips::total_us)
}

fn by_role(trips: &[RoundTrip]) -> Option<RoundTrips> {
    Some(RoundTrips {
        producer_us: median_us(trips, Trip::Put)? + median_us(trips, Trip::ConditionalPut)?,
        consumer_us: 2 * median_us(trips, Trip::Get)?,
    })
}

/// Returns advice for the user if the measured round trips suggest that the store is misconfigured.
pub(crate) fn advice(trips: &[RoundTrip]) -> Option<&'static str> {
    advice_on_slow_gets(median_us(trips, Trip::Get)?, median_us(trips, Trip::Put)?)
}

fn median_us(trips: &[RoundTrip], trip: Trip) -> Option<u64> {
    Some(trip.among(trips)?.percentile_us(50.0))
}

/// Measures the latency floor before a bench; `None` if that fails or takes too long.
pub(crate) async fn measure(
    store: &Store,
    prefix: &Prefix,
    stop: &CancellationToken,
) -> Option<RoundTrips> {
    let given_up = async {
        let _ = tokio::time::timeout(TIMEOUT, stop.cancelled()).await;
    };
    let kinds = [Trip::Put, Trip::ConditionalPut, Trip::Get];
    let measured = measure_round_trips(&kinds, store, prefix, COUNT, BODY_BYTES, given_up).await;
    let trips = match measured {
        Ok(Some(trips)) => trips,
        Ok(None) if stop.is_cancelled() => return None,
        Ok(None) => {
            eprint_warning(
                "the store's round trips take too long to measure; run the bench nearer \
                 to the store",
            );
            return None;
        }
        Err(error) => {
            tracing::warn!("the store's round trips are unknown: {error}");
            return None;
        }
    };

    if let Some(advice) = advice(&trips) {
        eprint_warning(advice);
    }
    by_role(&trips)
}
