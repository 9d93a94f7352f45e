//! How fast recent uploads were, and why they are slow: because they saturate the network, or
//! because each connection is slow.
//!
//! On a saturated network, more uploads at once only delay each other. On slow connections, more
//! uploads carry more. One upload can't tell the two cases apart, so we compare uploads that ran at
//! different concurrencies.

use std::collections::VecDeque;
use std::time::Duration;

/// Shorter uploads aren't compared: their speed shows the round trip rather than the bandwidth.
const MIN_TIME: Duration = Duration::from_secs(1);
/// Two uploads are compared only if one had at least this many times the concurrency of the other.
const MIN_CONCURRENCY_RATIO: f64 = 1.5;
/// Two speeds count as equal if their ratio is below the ratio of their concurrencies, raised to
/// this exponent. On a saturated network the exponent would be 1: twice the uploads get half the
/// speed each.
const MAX_EXPONENT: f64 = 0.3;

/// A finished upload.
#[derive(Clone, Copy, Debug)]
pub(in crate::storage) struct Upload {
    pub(in crate::storage) bytes: u64,
    pub(in crate::storage) took: Duration,
    /// How many uploads were under way meanwhile, on average, including this one.
    pub(in crate::storage) concurrency: f64,
}

impl Upload {
    fn bytes_per_second(&self) -> f64 {
        self.bytes as f64 / self.took.as_secs_f64()
    }

    /// The higher concurrency of the two, divided by the lower.
    fn concurrency_ratio(&self, other: &Self) -> f64 {
        ratio(self.concurrency, other.concurrency)
    }
}

#[derive(Debug, Default)]
pub(in crate::storage) struct UploadSpeeds {
    /// The latest upload for each concurrency, rounded to a whole number. The newest comes first.
    by_concurrency: VecDeque<Upload>,
    latest_speed: Option<f64>,
}

impl UploadSpeeds {
    pub(in crate::storage) fn add(&mut self, upload: Upload) {
        self.latest_speed = Some(upload.bytes_per_second());
        if upload.took < MIN_TIME {
            return;
        }
        let concurrency = upload.concurrency.round();
        self.by_concurrency
            .retain(|earlier| earlier.concurrency.round() != concurrency);
        self.by_concurrency.push_front(upload);
    }

    /// Notes that an upload has timed out, so the latest speed no longer holds.
    pub(in crate::storage) fn timed_out(&mut self) {
        self.latest_speed = None;
    }

    /// The bytes a second of the latest upload; `None` before the first, and after a timeout.
    pub(in crate::storage) fn latest_speed(&self) -> Option<f64> {
        self.latest_speed
    }

    /// The bytes a second of one connection, if that speed doesn't depend on how many uploads are
    /// under way. `None` if it does, or if that isn't known.
    pub(in crate::storage) fn connection_speed(&self) -> Option<f64> {
        let newest = self.by_concurrency.front()?;
        let earlier = self
            .by_concurrency
            .iter()
            .find(|earlier| newest.concurrency_ratio(earlier) >= MIN_CONCURRENCY_RATIO)?;
        let speed_ratio = ratio(newest.bytes_per_second(), earlier.bytes_per_second());
        let is_equal = speed_ratio < newest.concurrency_ratio(earlier).powf(MAX_EXPONENT);
        is_equal.then(|| newest.bytes_per_second())
    }
}

/// The larger number divided by the smaller.
fn ratio(a: f64, b: f64) -> f64 {
    a.max(b) / a.min(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upload(seconds: u64, concurrency: f64) -> Upload {
        Upload {
            bytes: 8_000_000,
            took: Duration::from_secs(seconds),
            concurrency,
        }
    }

    #[test]
    fn a_speed_is_that_of_a_connection_only_while_it_holds_at_another_concurrency() {
        let mut speeds = UploadSpeeds::default();
        speeds.add(upload(10, 4.0));
        assert_eq!(speeds.connection_speed(), None);
        speeds.add(upload(10, 2.0));
        assert_eq!(speeds.connection_speed(), Some(800_000.0));
        speeds.add(upload(20, 4.0));
        assert_eq!(speeds.connection_speed(), None);
    }
}
