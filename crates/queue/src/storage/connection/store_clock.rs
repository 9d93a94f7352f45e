//! Estimates the *offset*, which is the store's clock minus this host's, from the `Date` header of
//! every answer. This takes no extra request.
//!
//! Say that a request is sent at local time `a`, and its answer comes at `b` with the date `D`. A
//! date has whole seconds, so the offset is between `D - b` and `D + 1 s - a`. Answers around the
//! turn of a second narrow these bounds to about a round trip. AWS rounds some dates up and others
//! down, so each of its dates stands for a span of two seconds.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// The largest clock skew. Stores refuse requests from a host whose clock is further off.
pub(crate) const MAX_SKEW_MS: i64 = 15 * 60_000;

/// The range of times that a `Date` header stands for, in Unix microseconds of the store's clock.
#[derive(Clone, Copy, Debug)]
pub(in crate::storage) struct Date {
    earliest_us: i64,
    latest_us: i64,
}

impl Date {
    pub(in crate::storage) fn parse(header: &str, server: Option<&str>) -> Option<Self> {
        let us = unix_us(httpdate::parse_http_date(header).ok()?)?;
        let earliest_us = if server == Some("AmazonS3") {
            us - 1_000_000
        } else {
            us
        };
        Some(Self {
            earliest_us,
            latest_us: us + 1_000_000,
        })
    }
}

/// The bounds on the store's clock offset; `None` before the first response.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::storage) struct OffsetBounds(Option<Bounds>);

/// The lowest and the highest possible clock offset. `lower_us` exceeds `upper_us` if no offset is
/// consistent with all responses.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    lower_us: i64,
    upper_us: i64,
}

impl OffsetBounds {
    /// Narrows the bounds with a response's `Date` header. `asked_us` and `received_us` are the
    /// times of the request and the response by our wall clock.
    pub(in crate::storage) fn observe(&mut self, date: Date, asked_us: i64, received_us: i64) {
        let lower_us = date.earliest_us - received_us;
        let upper_us = date.latest_us - asked_us;
        let bounds = self.0.get_or_insert(Bounds { lower_us, upper_us });
        bounds.lower_us = bounds.lower_us.max(lower_us);
        bounds.upper_us = bounds.upper_us.min(upper_us);
    }

    /// The estimate from the answers so far; `None` before the first one.
    pub(in crate::storage) fn estimate(self) -> Option<StoreClock> {
        let Bounds { lower_us, upper_us } = self.0?;
        let width_us = upper_us - lower_us;
        Some(StoreClock {
            offset_us: lower_us + width_us / 2,
            uncertainty_us: width_us.abs() / 2 + width_us.abs() % 2,
            stepped: width_us < 0,
        })
    }
}

/// The date of the latest answer. It gives the store's time even if our wall clock is wrong.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::storage) struct LastDate {
    date: Option<Date>,
    /// When the response with `date` arrived, on the boot-time clock.
    received_us: i64,
}

impl LastDate {
    pub(in crate::storage) fn observe(&mut self, date: Date) {
        self.date = Some(date);
        self.received_us = boottime_us();
    }

    /// Estimates the store's current time in Unix microseconds. A `Date` header has only whole
    /// seconds, so this returns our wall clock, clamped to the range that the header allows.
    pub(in crate::storage) fn now_us(self) -> i64 {
        let wall_us = s3mq_clock::wall_us();
        let Some(date) = self.date else {
            return wall_us;
        };
        let since_us = boottime_us() - self.received_us;
        wall_us.clamp(date.earliest_us + since_us, date.latest_us + since_us)
    }
}

fn boottime_us() -> i64 {
    (s3mq_clock::boottime_ns() / 1_000) as i64
}

fn unix_us(time: SystemTime) -> Option<i64> {
    time.duration_since(UNIX_EPOCH)
        .ok()
        .map(|since| since.as_micros() as i64)
}

/// The difference between the store's clock and this host's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct StoreClock {
    /// The store's clock minus ours, in microseconds.
    pub offset_us: i64,
    /// The offset is right to within this, in microseconds.
    pub uncertainty_us: i64,
    /// No single offset fits all answers: one of the clocks was stepped or drifts, or the store has
    /// several.
    pub stepped: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::time::Duration;

    /// What a store whose clock is ahead by `offset_us` answers to a request at our `asked_us`.
    fn ask(bounds: &mut OffsetBounds, offset_us: i64, asked_us: i64, half_trip_us: i64) {
        let store_us = asked_us + half_trip_us + offset_us;
        let date = UNIX_EPOCH + Duration::from_secs((store_us / 1_000_000) as u64);
        bounds.observe(
            Date::parse(&httpdate::fmt_http_date(date), None).unwrap(),
            asked_us,
            asked_us + 2 * half_trip_us,
        );
    }

    proptest! {
        #[test]
        fn the_true_offset_is_always_within_the_bounds(
            offset_us in -100_000_000i64..100_000_000,
            questions in proptest::collection::vec((0i64..5_000_000, 100i64..50_000), 1..100),
        ) {
            let mut bounds = OffsetBounds::default();
            for (after_us, half_trip_us) in questions {
                ask(&mut bounds, offset_us, 1_700_000_000_000_000 + after_us, half_trip_us);
            }
            let clock = bounds.estimate().unwrap();
            prop_assert!((clock.offset_us - offset_us).abs() <= clock.uncertainty_us + 1);
            prop_assert!(!clock.stepped);
        }
    }

    #[test]
    fn asking_across_the_turn_of_a_second_finds_the_offset_closely() {
        let mut bounds = OffsetBounds::default();
        assert_eq!(bounds.estimate(), None);

        for question in 0..150 {
            ask(
                &mut bounds,
                250_000,
                1_700_000_000_000_000 + question * 10_000,
                500,
            );
        }

        let clock = bounds.estimate().unwrap();
        assert!(clock.uncertainty_us < 6_000, "{clock:?}");
        assert!((clock.offset_us - 250_000).abs() < 6_000, "{clock:?}");
    }

    #[test]
    fn a_step_of_a_clock_is_noticed() {
        let mut bounds = OffsetBounds::default();
        ask(&mut bounds, 0, 1_700_000_000_000_000, 500);
        ask(&mut bounds, 5_000_000, 1_700_000_001_000_000, 500);
        assert!(bounds.estimate().unwrap().stepped);
        assert!(Date::parse("not a date", None).is_none());
    }

    #[test]
    fn dates_that_aws_rounds_either_way_show_no_offset() {
        let mut bounds = OffsetBounds::default();
        for question in 0..150 {
            let asked_us = 1_700_000_000_000_000 + question * 10_000;
            let date = httpdate::fmt_http_date(
                UNIX_EPOCH + Duration::from_secs((asked_us / 1_000_000 + question % 2) as u64),
            );
            bounds.observe(
                Date::parse(&date, Some("AmazonS3")).unwrap(),
                asked_us,
                asked_us + 1_000,
            );
        }

        let clock = bounds.estimate().unwrap();
        assert!(!clock.stepped, "{clock:?}");
        assert!(clock.offset_us.abs() <= clock.uncertainty_us, "{clock:?}");
        assert!(clock.uncertainty_us < 20_000, "{clock:?}");
    }
}
