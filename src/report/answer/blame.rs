//! Says where the latency of a rate comes from: the commit interval, or a stage that takes far
//! longer than the store's round trips explain.

use std::fmt;

use crate::base::measure::{Stage, StageSummary};
use crate::results::result::StepReport;
use crate::spec::client::Client;

use crate::base::amounts::latency;
use crate::judge::floor::{overlapped_us, waiting_us};

/// A latency counts as far above its floor if it exceeds an idle store's latency both by this
/// factor and by `MIN_EXCESS_US`. The idle latency is the wait for the commit interval plus the
/// store's round trips, one after another.
const MIN_EXCESS_FACTOR: f64 = 2.0;
const MIN_EXCESS_US: f64 = 20_000.0;

/// The minimum numbers of measured messages and of data files on which advice may be based.
const MIN_MESSAGES: u64 = 50;
const MIN_FILES: u64 = 5;

/// Whether enough messages and batches were measured to base advice on their timings.
fn has_enough_samples(step: &StepReport) -> bool {
    let Some(latency) = &step.consumer.latency else {
        return false;
    };
    latency.count >= MIN_MESSAGES && step.producer.files >= MIN_FILES
}

/// A cause of a rate's latency.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Blame {
    /// The latency's `figure`, which is the mean or the p99, is far above the lowest value that the
    /// store allows. `stage` is the slowest stage.
    Stage {
        figure: &'static str,
        floor_us: f64,
        stage: Stage,
        stage_us: f64,
    },
    /// Backpressure from the store kept batches open. The value is the fraction of the mean latency
    /// that this caused.
    HeldOpen(f64),
    /// Messages waited for the commit interval to end. The value is the fraction of the mean
    /// latency that this caused.
    Interval(f64),
    /// The deltalake library's mean commit outlasts the commit interval. Its time includes the
    /// library's own work, so it says nothing about the store.
    LibraryCommits { mean_us: f64 },
}

/// Finds the main causes of a step's latency. `interval_us` is the commit interval, or 0 for
/// `auto`. The interval itself is blamed only if `may_shorten` is set.
pub(crate) fn blame(step: &StepReport, interval_us: f64, may_shorten: bool) -> Vec<Blame> {
    if !has_enough_samples(step) {
        return Vec::new();
    }
    if step.client == Some(Client::Deltalake) {
        return Vec::from_iter(blame_library(step, interval_us));
    }
    let stages = &step.consumer.stages;
    let Some(sealed) = stages.iter().find(|stage| stage.stage == Stage::Sealed) else {
        return Vec::new();
    };
    let mean_us: f64 = stages.iter().map(|stage| stage.mean_us).sum();
    let waiting_us = waiting_us(step, interval_us).unwrap_or(0.0);

    let mut causes = Vec::new();
    if let Some(round_trips_us) = step.round_trips_us
        && let Some(latency) = &step.consumer.latency
    {
        let mean = Statistic {
            name: "mean",
            total_us: mean_us,
            interval_wait_us: waiting_us,
            of_stage: |stage| stage.mean_us,
        };
        let p99 = Statistic {
            name: "p99",
            total_us: latency.p99_us as f64,
            interval_wait_us: 0.99 * interval_us,
            of_stage: |stage| stage.p99_us as f64,
        };
        let has_p99 = !latency.unsupported_percentiles.contains(&99);
        if mean.is_far_above_floor(round_trips_us) {
            causes.extend(mean.blame_longest_stage(stages, round_trips_us));
        } else if has_p99 && p99.is_far_above_floor(round_trips_us) {
            causes.extend(p99.blame_longest_stage(stages, round_trips_us));
        }
    } else {
        // The floor is unknown if the round trips weren't measured. Batches that stayed open too
        // long can still be detected.
        let held_open_share = (sealed.mean_us - waiting_us) / mean_us;
        if held_open_share > 0.5 {
            causes.push(Blame::HeldOpen(held_open_share));
        }
    }

    // Messages that a long delay holds up gain nothing from an earlier commit.
    let p99_us = step
        .consumer
        .latency
        .as_ref()
        .map_or(0, |latency| latency.p99_us);
    let has_long_delays = p99_us as f64 > MIN_EXCESS_FACTOR * interval_us;
    if may_shorten && !has_long_delays && waiting_us > mean_us / 2.0 {
        causes.push(Blame::Interval(waiting_us / mean_us));
    }
    causes
}

/// The only cause that is named for the deltalake library. Its stages can't tell the store's time
/// from its own, and a shorter interval would make its log grow faster.
fn blame_library(step: &StepReport, interval_us: f64) -> Option<Blame> {
    let mean_us = step.producer.commit_time.as_ref()?.mean_us;
    if interval_us == 0.0 || mean_us <= interval_us {
        return None;
    }
    Some(Blame::LibraryCommits { mean_us })
}

/// The mean or the p99 of a rate's latency.
struct Statistic {
    name: &'static str,
    total_us: f64,
    /// How much of `total_us` is spent waiting for the commit interval to end.
    interval_wait_us: f64,
    /// Reads this statistic, in microseconds, from the summary of one stage.
    of_stage: fn(&StageSummary) -> f64,
}

impl Statistic {
    fn is_far_above_floor(&self, round_trips_us: u64) -> bool {
        let idle_us = self.interval_wait_us + round_trips_us as f64;
        self.total_us > MIN_EXCESS_FACTOR * idle_us && self.total_us > idle_us + MIN_EXCESS_US
    }

    /// The time that a stage takes, without the wait for the commit interval.
    fn stage_us(&self, summary: &StageSummary) -> f64 {
        let us = (self.of_stage)(summary);
        if summary.stage == Stage::Sealed {
            us - self.interval_wait_us
        } else {
            us
        }
    }

    fn blame_longest_stage(&self, stages: &[StageSummary], round_trips_us: u64) -> Option<Blame> {
        let longest = stages
            .iter()
            .max_by(|a, b| self.stage_us(a).total_cmp(&self.stage_us(b)))?;
        Some(Blame::Stage {
            figure: self.name,
            floor_us: self.interval_wait_us + overlapped_us(round_trips_us),
            stage: longest.stage,
            stage_us: self.stage_us(longest),
        })
    }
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
                "the {figure} is far above its best case of {}: {} takes {} (stage `{}`)",
                latency(floor_us / 1e6),
                cause(stage),
                latency(stage_us / 1e6),
                <&str>::from(stage)
            ),
            Self::LibraryCommits { mean_us } => write!(
                f,
                "deltalake takes {} for a commit on average, which is longer than the commit \
                 interval, so messages wait for earlier commits",
                latency(mean_us / 1e6)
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
                "{:.0} % of the mean latency is waiting for the next commit; try a shorter \
                 --commit-interval",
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
        Stage::Encoded => "encoding or hashing the data file",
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
    use crate::base::measure::{Latencies, Waterfall};

    /// The causes of a rate's latency, as text. Each entry of `messages` has the milliseconds in
    /// the stages `sealed` and `discovered`, and the number of messages with those times.
    fn causes_in_words(interval_ms: f64, messages: &[(i64, i64, u64)]) -> String {
        let mut stages = Waterfall::default();
        let mut whole = Latencies::default();
        for &(sealed, discovered, count) in messages {
            stages.record(Stage::Sealed, sealed * 1_000, count);
            stages.record(Stage::Discovered, discovered * 1_000, count);
            whole.record((sealed + discovered) * 1_000, count);
        }

        let mut step = crate::fixtures::nothing_measured();
        step.consumer.stages = stages.summary();
        step.consumer.latency = whole.summary();
        step.round_trips_us = Some(6_000);
        step.producer.files = 10;
        blame(&step, interval_ms * 1e3, true)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn the_interval_is_blamed_for_its_own_share_alone() {
        let healthy = causes_in_words(100.0, &[(50, 5, 9_000)]);
        assert!(
            healthy.contains("91 % of the mean latency is waiting for the next"),
            "{healthy}"
        );
        assert!(!healthy.contains("best case"), "{healthy}");

        let outage = causes_in_words(100.0, &[(50, 5, 6_000), (3_000, 5, 3_000)]);
        assert!(outage.contains("slow or absent store"), "{outage}");
        assert!(!outage.contains("next commit"), "{outage}");

        assert_eq!(
            causes_in_words(0.0, &[(6, 2, 9_000)]),
            "",
            "`auto` has no interval"
        );
        assert_eq!(
            causes_in_words(100.0, &[(50, 500, 3)]),
            "",
            "too few messages"
        );
    }

    #[test]
    fn the_stage_that_is_far_above_the_floor_is_named() {
        let slow = causes_in_words(100.0, &[(50, 120, 9_000)]);
        assert!(slow.contains("the mean is"), "{slow}");
        assert!(slow.contains("best case of 53"), "{slow}");
        assert!(slow.contains("`discovered`"), "{slow}");

        let tail = causes_in_words(100.0, &[(50, 5, 9_000), (50, 400, 300)]);
        assert!(tail.contains("the p99 is"), "{tail}");
        assert!(tail.contains("`discovered`"), "{tail}");
    }
}
