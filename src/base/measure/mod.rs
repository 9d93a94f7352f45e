//! Pure calculations: histograms, percentiles, and the counting of lost and duplicated messages.
//! Nothing here uses a store, a file or a clock.

mod aging;
mod commit;
mod confidence;
mod fit;
mod latency;
mod lateness;
mod ledger;
mod meter;
mod number_set;
mod pacing;
mod percentiles;
mod repeats;
mod shift;
mod stages;

pub(crate) use aging::{Aging, CommitHistory, Log};
pub(crate) use commit::Commit;
pub(crate) use confidence::{Bounds, CONFIDENCE, Sections};
pub(crate) use latency::{Latencies, LatencySummary};
pub(crate) use lateness::{Lateness, Trend};
pub(crate) use ledger::{Follows, Integrity, Ledger};
pub(crate) use meter::{Meter, PercentileRow, Sample};
pub(crate) use pacing::Pacing;
pub(crate) use percentiles::ChosenPercentile;
pub use percentiles::Percentiles;
pub(crate) use percentiles::{is_supported, values_to_support};
pub(crate) use repeats::Repeats;
#[cfg(test)]
pub(crate) use stages::Waterfall;
pub(crate) use stages::{Stage, StageSummary};
