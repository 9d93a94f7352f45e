//! How fast a consumer works off the backlog that built up while it was paused.

use std::fmt;

use crate::results::result::StepReport;

/// A consumer must spend this long catching up for its throughput to count as its maximum. A
/// shorter catch-up is slowed by fixed costs: opening the table or topic, ramping up, and waiting
/// for the last batch.
const MIN_SECONDS: f64 = 5.0;
/// To show the maximum throughput, a catch-up must last at least this multiple of the usual
/// latency, because its fixed costs grow with the latency.
const MIN_LATENCIES: f64 = 10.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CatchUp {
    /// The consumer's throughput after its pause, divided by the throughput of its table's
    /// producers.
    pub(crate) factor: f64,
    /// Whether the consumer reached full speed. If not, the pause was too short, and the factor is
    /// a lower bound.
    pub(crate) is_full_speed: bool,
}

impl CatchUp {
    /// Measures how fast the paused consumer caught up. Returns `None` if no consumer paused, or if
    /// it received nothing afterwards.
    pub(crate) fn new(step: &StepReport) -> Option<Self> {
        let consumer = step
            .consumers
            .iter()
            .find(|consumer| consumer.account.summary.pause.is_some())?;
        let pause = consumer.account.summary.pause?;

        let receive_rate = pause.messages_per_second?;
        let send_rate: f64 = step
            .producers
            .iter()
            .filter(|producer| producer.table == consumer.table)
            .filter_map(|producer| producer.account.summary.achieved_rate)
            .sum();
        let factor = receive_rate / send_rate;
        if !factor.is_finite() {
            return None;
        }

        let catch_up_seconds = pause.messages as f64 / receive_rate;
        let min_seconds = MIN_SECONDS.max(MIN_LATENCIES * pause.usual_latency_us as f64 / 1e6);
        Some(Self {
            factor,
            is_full_speed: catch_up_seconds >= min_seconds,
        })
    }
}

/// Formats the factor, such as `2.5×` or `at least 40×`.
impl fmt::Display for CatchUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.is_full_speed { "" } else { "at least " };
        write!(f, "{bound}{}", times(self.factor))
    }
}

/// A factor as text, rounded down, so that a consumer that falls behind never shows as `1.0×`.
fn times(factor: f64) -> String {
    if factor < 10.0 {
        format!("{:.1}×", (factor * 10.0).floor() / 10.0)
    } else {
        format!("{}×", factor.floor())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::paused;

    #[test]
    fn speed_is_relative_to_the_producers_of_the_same_table() {
        for (messages, seconds, usual_latency_ms, text) in [
            (20_000, 8.0, 200, "2.5×"),
            (7_990, 8.0, 200, "0.9×"),
            (20_000, 8.0, 1_000, "at least 2.5×"),
            (20_000, 0.5, 5, "at least 40×"),
        ] {
            assert_eq!(
                CatchUp::new(&paused(messages, seconds, usual_latency_ms))
                    .unwrap()
                    .to_string(),
                text
            );
        }
        assert_eq!(CatchUp::new(&paused(0, 1.0, 5)), None);
    }
}
