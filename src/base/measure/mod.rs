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
mod run;
mod shift;
mod stages;
mod trend;

pub(crate) use aging::{Aging, CommitHistory, Logs};
pub(crate) use commit::Commit;
pub(crate) use confidence::{Bounds, CONFIDENCE, Sections};
pub use latency::{Latencies, LatencySummary};
pub(crate) use lateness::{Lateness, Trend};
pub use ledger::{Follows, Integrity, Ledger, StreamIntegrity};
pub use meter::{Meter, PercentileRow, REPORTED_PERCENTILES, Sample};
pub(crate) use pacing::Pacing;
pub use percentiles::{ChosenPercentile, Percentiles};
pub(crate) use percentiles::{is_supported, values_to_support};
pub use run::Run;
pub use stages::{Stage, StageSummary, Waterfall};
pub use trend::theil_sen_slope;
