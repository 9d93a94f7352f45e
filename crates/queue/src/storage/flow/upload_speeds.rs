//! How fast recent uploads were, and why they are slow: because they saturate the network, or
//! because each connection is slow.
//!
//! On a saturated network, concurrent uploads only delay each other. If each connection is slow,
//! they raise the throughput. One upload can't tell the two cases apart, so we compare uploads that
//! ran at different concurrencies.

use std::collections::VecDeque;
use std::time::Duration;

/// The minimum duration of an upload that is compared. The speed of a shorter upload reflects
/// latency rather than bandwidth.
const MIN_TIME: Duration = Duration::from_secs(1);
/// Two uploads are compared only if one had at least this many times the concurrency of the other.
const MIN_CONCURRENCY_RATIO: f64 = 1.5;
/// More concurrency hasn't slowed an upload if `slowdown < concurrency_ratio ^ MAX_EXPONENT`. On a
/// saturated network the two ratios would be equal: twice as many uploads get half the speed each.
const MAX_EXPONENT: f64 = 0.3;
/// The upload with the higher concurrency may always be faster by this factor. It tends to be the
/// larger one, so that the store's latency weighs less.
const SPEEDUP_BY_SIZE: f64 = 1.5;
/// How many uploads are kept for each concurrency. A stall of the store slows all uploads that are
/// under way, and those must not displace every undisturbed one.
const KEPT_UPLOADS: usize = 8;

/// A finished upload.
#[derive(Clone, Copy, Debug)]
pub(in crate::storage) struct Upload {
    pub(in crate::storage) bytes: u64,
    pub(in crate::storage) took: Duration,
    /// The mean number of concurrent uploads during this upload, including itself.
    pub(in crate::storage) concurrency: f64,
}

impl Upload {
    fn bytes_per_second(&self) -> f64 {
        self.bytes as f64 / self.took.as_secs_f64()
    }

    /// Whether this upload was about as fast as one that ran at a lower concurrency.
    fn keeps_speed_of(&self, less_crowded: &Self) -> bool {
        let slowdown = less_crowded.bytes_per_second() / self.bytes_per_second();
        let max_slowdown = self.concurrency_ratio(less_crowded).powf(MAX_EXPONENT);
        let max_speedup = max_slowdown.max(SPEEDUP_BY_SIZE);
        (1.0 / max_speedup..max_slowdown).contains(&slowdown)
    }

    /// Whether both concurrencies round to the same whole number.
    fn has_concurrency_of(&self, other: &Self) -> bool {
        self.concurrency.round() == other.concurrency.round()
    }

    /// The higher concurrency of the two, divided by the lower.
    fn concurrency_ratio(&self, other: &Self) -> f64 {
        ratio(self.concurrency, other.concurrency)
    }
}

#[derive(Debug, Default)]
pub(in crate::storage) struct UploadSpeeds {
    /// The latest [`KEPT_UPLOADS`] uploads of each concurrency. The newest comes first.
    uploads: VecDeque<Upload>,
    latest_speed: Option<f64>,
}

impl UploadSpeeds {
    pub(in crate::storage) fn add(&mut self, upload: Upload) {
        self.latest_speed = Some(upload.bytes_per_second());
        if upload.took < MIN_TIME {
            return;
        }
        self.uploads.push_front(upload);
        let surplus = (0..self.uploads.len())
            .filter(|&index| self.uploads[index].has_concurrency_of(&upload))
            .nth(KEPT_UPLOADS);
        if let Some(index) = surplus {
            self.uploads.remove(index);
        }
    }

    /// Notes that an upload has timed out, so the latest speed no longer holds.
    pub(in crate::storage) fn timed_out(&mut self) {
        self.latest_speed = None;
    }

    /// The speed of the latest upload in bytes per second; `None` before the first upload, and
    /// after a timeout.
    pub(in crate::storage) fn latest_speed(&self) -> Option<f64> {
        self.latest_speed
    }

    /// The speed of one connection in bytes per second. Returns `None` unless that speed is known
    /// to be independent of the number of concurrent uploads.
    pub(in crate::storage) fn connection_speed(&self) -> Option<f64> {
        let newest = self.uploads.front()?;
        let earlier = self.to_compare_with(newest)?;
        let is_equal = if newest.concurrency > earlier.concurrency {
            newest.keeps_speed_of(earlier)
        } else {
            earlier.keeps_speed_of(newest)
        };
        is_equal.then(|| newest.bytes_per_second())
    }

    /// An upload at the latest concurrency that differs enough from that of `newest`. It is the
    /// fastest one, since a stall may have slowed the others.
    fn to_compare_with(&self, newest: &Upload) -> Option<&Upload> {
        let comparable = self
            .uploads
            .iter()
            .filter(|earlier| newest.concurrency_ratio(earlier) >= MIN_CONCURRENCY_RATIO);
        let latest = comparable.clone().next()?;
        comparable
            .filter(|earlier| earlier.has_concurrency_of(latest))
            .max_by(|a, b| a.bytes_per_second().total_cmp(&b.bytes_per_second()))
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

    #[test]
    fn a_lone_upload_that_is_a_little_slower_shows_no_saturation() {
        for (seconds, is_limit_of_connection) in [(13, true), (30, false)] {
            let mut speeds = UploadSpeeds::default();
            speeds.add(upload(10, 2.0));
            speeds.add(upload(seconds, 1.0));
            assert_eq!(speeds.connection_speed().is_some(), is_limit_of_connection);
        }
    }

    #[test]
    fn a_few_stalled_uploads_do_not_hide_slow_connections_but_many_slow_ones_do() {
        for (slow_uploads, expected) in [(4, Some(800_000.0)), (KEPT_UPLOADS, None)] {
            let mut speeds = UploadSpeeds::default();
            speeds.add(upload(10, 4.0));
            for _ in 0..slow_uploads {
                speeds.add(upload(40, 4.0));
            }
            speeds.add(upload(10, 1.0));
            assert_eq!(speeds.connection_speed(), expected);
        }
    }
}
