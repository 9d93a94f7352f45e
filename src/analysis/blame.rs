//! Says where the latency of a rate comes from: the commit interval, or a stage that takes far
//! longer than the store's round trips explain.

use std::fmt;

use crate::measure::{Stage, StageSummary};
use crate::model::result::StepReport;

use super::figure::latency;
use super::floor::{overlapped_us, waiting_us};

/// A mean or a p99 is far above its floor at this multiple of what an idle store takes without
/// overlapping requests, and by at least this many microseconds.
const FAR: f64 = 2.0;
const MIN_EXCESS_US: f64 = 20_000.0;

/// Whether enough messages and batches were measured to advise from their times.
pub(super) fn has_enough_samples(step: &StepReport) -> bool {
    step.consumer
        .latency
        .as_ref()
        .is_some_and(|latency| latency.count >= 50)
        && step.producer.files >= 5
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Blame {
    /// A `figure` is far above its floor, and `stage` takes longest. In microseconds.
    Stage {
        figure: &'static str,
        floor_us: f64,
        stage: Stage,
        stage_us: f64,
    },
    /// The share of the mean latency in which the store took no batches.
    HeldOpen(f64),
    /// The share of the mean latency that the commit interval causes.
    Interval(f64),
}

/// The causes of a rate's latency, with commits every `interval_us`, which is 0 for `auto`. The
/// commit interval is named as a cause only if `may_shorten` is set.
pub(super) fn blame(step: &StepReport, interval_us: f64, may_shorten: bool) -> Vec<Blame> {
    let stages = &step.consumer.stages;
    let sealed = stages.iter().find(|stage| stage.stage == Stage::Sealed);
    let Some(sealed) = sealed.filter(|_| has_enough_samples(step)) else {
        return Vec::new();
    };
    let mean_us: f64 = stages.iter().map(|stage| stage.mean_us).sum();
    let waiting_us = waiting_us(step, interval_us).unwrap_or(0.0);
    let interval =
        (may_shorten && waiting_us > mean_us / 2.0).then(|| Blame::Interval(waiting_us / mean_us));
    let Some((trips_us, whole)) = step.round_trips_us.zip(step.consumer.latency.as_ref()) else {
        let held = (sealed.mean_us - waiting_us) / mean_us;
        return (held > 0.5)
            .then_some(Blame::HeldOpen(held))
            .into_iter()
            .chain(interval)
            .collect();
    };
    let above = |figure, us: f64, of_interval_us: f64, of_stage: fn(&StageSummary) -> f64| {
        let (floor_us, idle_us) = (
            of_interval_us + overlapped_us(trips_us),
            of_interval_us + trips_us as f64,
        );
        let own_us = |row: &StageSummary| {
            of_stage(row)
                - if row.stage == Stage::Sealed {
                    of_interval_us
                } else {
                    0.0
                }
        };
        let longest = stages
            .iter()
            .max_by(|a, b| own_us(a).total_cmp(&own_us(b)))?;
        (us > FAR * idle_us && us > idle_us + MIN_EXCESS_US).then(|| Blame::Stage {
            figure,
            floor_us,
            stage: longest.stage,
            stage_us: own_us(longest),
        })
    };
    let has_p99 = !whole.unsupported_percentiles.contains(&99);
    let of_p99 = || {
        above("p99", whole.p99_us as f64, 0.99 * interval_us, |row| {
            row.p99_us as f64
        })
        .filter(|_| has_p99)
    };
    above("mean", mean_us, waiting_us, |row| row.mean_us)
        .or_else(of_p99)
        .into_iter()
        .chain(interval)
        .collect()
}

impl fmt::Display for Blame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Stage {
                figure,
                floor_us,
                stage,
                stage_us,
            } => write!(
                f,
                "the {figure} is far above its floor of {}: {} takes {} (stage `{}`)",
                latency(floor_us / 1e6),
                cause(stage),
                latency(stage_us / 1e6),
                <&str>::from(stage)
            ),
            Self::HeldOpen(share) => {
                write!(
                    f,
                    "{:.0} % of the mean latency is {}",
                    share * 100.0,
                    cause(Stage::Sealed)
                )
            }
            Self::Interval(share) => write!(
                f,
                "{:.0} % of the mean latency is waiting for the next commit; try a shorter --commit-interval",
                share * 100.0
            ),
        }
    }
}

fn cause(stage: Stage) -> &'static str {
    match stage {
        Stage::HandedOver => "waiting for a producer that is behind its schedule",
        Stage::Sealed => "waiting for a slow or absent store to take earlier batches",
        Stage::Queued => "waiting for room or a processor in the producer",
        Stage::Encoded => "encoding",
        Stage::Stored => "storing the data file and getting it to its commit",
        Stage::CommitSent => "waiting for the previous commit or for other producers",
        Stage::Discovered => "committing and finding the commit",
        Stage::Fetched => "fetching the data file",
        Stage::Decoded => "decoding",
        Stage::Delivered => "waiting in the consumer",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::{Latencies, Waterfall};

    /// What is said of messages with these times in `sealed` and `discovered`, in milliseconds, and
    /// their number.
    fn said(interval_ms: f64, messages: &[(i64, i64, u64)]) -> String {
        let (mut stages, mut whole) = (Waterfall::default(), Latencies::default());
        for &(sealed, discovered, count) in messages {
            stages.record(Stage::Sealed, sealed * 1_000, count);
            stages.record(Stage::Discovered, discovered * 1_000, count);
            whole.record((sealed + discovered) * 1_000, count);
        }
        let mut step = crate::analysis::fixtures::nothing_measured();
        (step.consumer.stages, step.consumer.latency) = (stages.summary(), whole.summary());
        step.round_trips_us = Some(6_000);
        step.producer.files = 10;
        blame(&step, interval_ms * 1e3, true)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn the_interval_is_blamed_for_its_own_share_alone() {
        let healthy = said(100.0, &[(50, 5, 9_000)]);
        assert!(
            healthy.contains("91 % of the mean latency is waiting for the next")
                && !healthy.contains("floor"),
            "{healthy}"
        );
        let outage = said(100.0, &[(50, 5, 6_000), (3_000, 5, 3_000)]);
        assert!(
            outage.contains("slow or absent store") && !outage.contains("next commit"),
            "{outage}"
        );
        assert_eq!(said(0.0, &[(6, 2, 9_000)]), "", "`auto` has no interval");
        assert_eq!(said(100.0, &[(50, 500, 3)]), "", "too few messages");
    }

    #[test]
    fn the_stage_that_is_far_above_the_floor_is_named() {
        let slow = said(100.0, &[(50, 120, 9_000)]);
        assert!(
            slow.contains("the mean is")
                && slow.contains("floor of 53")
                && slow.contains("`discovered`"),
            "{slow}"
        );
        let tail = said(100.0, &[(50, 5, 9_000), (50, 400, 300)]);
        assert!(
            tail.contains("the p99 is") && tail.contains("`discovered`"),
            "{tail}"
        );
    }
}
