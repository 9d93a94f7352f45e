//! Reads the runs of a search for the capacity back from `search.csv`.

use std::path::Path;

use serde::{Deserialize, Serialize, Serializer};

use crate::base::units::Rate;
use crate::results::files::ownership::{SEARCH, is_ours};
use crate::results::read_error::ReadError;
use crate::results::result::StepReport;
use crate::results::run_result::read_csv;

/// One run of a search, as a row of `search.csv`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    #[serde(serialize_with = "rate_as_text")]
    pub(crate) rate: Rate,
    pub(crate) seconds: f64,
    pub(crate) verdict: String,
    pub(crate) p99_seconds: Option<f64>,
    pub(crate) usd_per_month: f64,
    /// Why the rate doesn't meet the objective; empty if it does.
    pub(crate) unmet: String,
    /// The whole monthly bill of the requests that the run has counted.
    #[serde(default)]
    pub(crate) bill_usd_per_month: Option<f64>,
    /// Whether the run may have failed because of s3mq, its machine or a quota.
    #[serde(default)]
    pub(crate) held_back: bool,
}

fn rate_as_text<S: Serializer>(rate: &Rate, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(rate)
}

impl Attempt {
    /// Reads the attempts from the `search.csv` in `directory`. The list is empty if no search
    /// wrote that file.
    pub(crate) fn read_all(directory: &Path) -> Result<Vec<Self>, ReadError> {
        let file = directory.join(SEARCH);
        if !is_ours(&file) {
            return Ok(Vec::new());
        }
        read_csv(&file)
    }

    /// Whether `step` is the result of this run.
    pub(crate) fn is_of(&self, step: &StepReport) -> bool {
        self.rate == step.rate
            && self.p99_seconds == step.p99_us().map(|us| us as f64 / 1e6)
            && (self.usd_per_month - step.cost.usd_per_month()).abs() < 1e-6
    }
}
