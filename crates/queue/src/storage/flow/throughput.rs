//! Measures the combined throughput of all uploads while they are still running.
//!
//! On a slow network, the first upload takes minutes. A producer can't wait for it to finish before
//! deciding how many more uploads to start.

use std::time::Duration;

/// The shortest period that is measured. Round trips and the network's buffers distort the speed of
/// a shorter period.
const MIN_PERIOD: Duration = Duration::from_secs(10);

/// The throughput of *busy periods*, in each of which some upload is always under way.
#[derive(Debug, Default)]
pub(in crate::storage) struct Throughput {
    /// The bytes that have reached the store in the current period.
    bytes: u64,
    previous_speed: Option<f64>,
}

impl Throughput {
    pub(in crate::storage) fn add(&mut self, bytes: u64) {
        self.bytes += bytes;
    }

    pub(in crate::storage) fn end_period(&mut self, length: Duration) {
        self.previous_speed = self.current_speed(length);
        self.bytes = 0;
    }

    /// The throughput of the current busy period, which has lasted for `length`. Falls back to the
    /// previous period, and returns `None` if neither could be measured.
    pub(in crate::storage) fn bytes_per_second(&self, length: Duration) -> Option<f64> {
        self.current_speed(length).or(self.previous_speed)
    }

    fn current_speed(&self, length: Duration) -> Option<f64> {
        // Zero bytes means that the speed is unknown, since a body that fits into the network's
        // buffers reports no progress.
        if length < MIN_PERIOD || self.bytes == 0 {
            return None;
        }
        Some(self.bytes as f64 / length.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_speed_is_known_early_and_forgotten_after_a_quick_upload() {
        let second = Duration::from_secs(1);
        let mut throughput = Throughput::default();
        throughput.add(1_000_000);
        assert_eq!(throughput.bytes_per_second(second), None);
        assert_eq!(throughput.bytes_per_second(20 * second), Some(50_000.0));

        throughput.end_period(20 * second);
        throughput.add(8_000_000);
        assert_eq!(throughput.bytes_per_second(second), Some(50_000.0));
        throughput.end_period(second);
        assert_eq!(throughput.bytes_per_second(Duration::ZERO), None);
    }
}
