//! Measures how much the memory use of producers and consumers grows during a run.

use crate::results::timeline::TimelineRow;

/// The minimum number of timeline intervals needed to compute the memory growth.
const MIN_INTERVALS: usize = 10;

/// How much a role's peak memory has grown: 0.05 is 5 % more. This compares the first and the last
/// tenth of the time between the warm-up and the end of sending.
///
/// Returns `None` if the run was too short, or the system doesn't report memory.
pub(super) fn growth(
    timeline: &[TimelineRow],
    interval_seconds: f64,
    warmup_seconds: f64,
    rss_bytes: fn(&TimelineRow) -> u64,
) -> Option<f64> {
    let samples: Vec<_> = timeline
        .iter()
        .filter(|row| row.sent > 0)
        .filter(|row| row.time_from_start_seconds - interval_seconds >= warmup_seconds)
        .map(rss_bytes)
        .filter(|&bytes| bytes > 0)
        .collect();
    if samples.len() < MIN_INTERVALS {
        return None;
    }

    let tenth = samples.len() / 10;
    let early_peak = *samples[..tenth].iter().max()?;
    let late_peak = *samples[samples.len() - tenth..].iter().max()?;
    Some(late_peak as f64 / early_peak as f64 - 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeline(held: &[u64]) -> Vec<TimelineRow> {
        let row = |(index, &producer_rss_bytes): (usize, &u64)| TimelineRow {
            time_from_start_seconds: (index + 1) as f64,
            sent: 1,
            producer_rss_bytes,
            ..TimelineRow::default()
        };
        held.iter().enumerate().map(row).collect()
    }

    fn grown(held: &[u64], warmup_seconds: f64) -> Option<f64> {
        growth(&timeline(held), 1.0, warmup_seconds, |row| {
            row.producer_rss_bytes
        })
    }

    #[test]
    fn compares_the_last_tenth_with_the_first_after_the_warm_up() {
        let held: Vec<_> = (0..40).map(|second| 100 + second).collect();
        assert_eq!(grown(&held, 0.0), Some(139.0 / 103.0 - 1.0));
        assert_eq!(grown(&held, 20.0), Some(139.0 / 121.0 - 1.0));
        assert_eq!(grown(&[100; 10], 0.0), Some(0.0));
    }

    #[test]
    fn growth_is_unknown_for_short_runs_or_without_rss() {
        assert_eq!(grown(&[100; 9], 0.0), None);
        assert_eq!(grown(&[100; 12], 3.0), None);
        assert_eq!(grown(&[0; 40], 0.0), None);
    }
}
