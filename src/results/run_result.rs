//! Reads the results of a sweep's rates back from their files.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::base::input;
use crate::results::files::ownership::{Origin, RateFile};
use crate::results::old_causes::restore_causes;
use crate::results::read_error::ReadError;
use crate::results::record::InvocationKey;
use crate::results::result::StepReport;
use crate::results::scope::Scope;
use crate::results::settings::{
    MissingFields, Settings, differing_settings, quoted_name, refit_note,
};
use crate::results::upgrade::upgrade;
use crate::spec::info::RunInfo;
use crate::spec::prices::OWN_MACHINES_AS_OF;

/// A run of a sweep, as read from `{rate}.json`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct RunResult {
    #[serde(rename = "run")]
    pub(crate) info: RunInfo,
    pub(crate) result: StepReport,
    #[serde(skip)]
    pub(crate) missing: MissingFields,
    /// The path of `{rate}.json`. The other files of the rate differ only in their extension.
    #[serde(skip)]
    pub(crate) file: PathBuf,
}

/// An interval of a rate's timeline, as read from `{rate}.intervals.csv`.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Interval {
    /// The end of the interval, in seconds after the beginning of the first interval.
    pub(crate) time_from_start: f64,
    /// Messages delivered in the interval.
    pub(crate) received: u64,
    /// The median latency of these messages, in seconds; `None` if nothing was measured, or the
    /// percentile was not chosen.
    pub(crate) p50: Option<f64>,
    /// The 99th percentile of the latency, with the same unit and meaning of `None` as `p50`.
    pub(crate) p99: Option<f64>,
    /// The highest latency, in seconds; `None` if nothing was measured.
    pub(crate) max: Option<f64>,
    /// The messages that some consumer had yet to receive at the end of the interval. If consumers
    /// share the messages, a message counts until one consumer has received it.
    pub(crate) backlog: u64,
    /// The backlog on average over the interval; `None` in results before 0.1.10.
    pub(crate) mean_backlog: Option<f64>,
    /// The messages that were due and not yet sent at the end of the interval; `None` in results
    /// before 0.2.0.
    pub(crate) overdue: Option<u64>,
    /// Checkpoints that began in the interval.
    pub(crate) checkpoints: u64,
}

impl RunResult {
    /// Reads a `{rate}.json`, or a `{rate}.json.partial`.
    pub(crate) fn read(file: &RateFile) -> Result<Self, ReadError> {
        let path = &file.path;
        let bytes = input::read_result(path).map_err(|error| ReadError::unreadable(path, error))?;
        let mut content: Value =
            serde_json::from_slice(&bytes).map_err(|error| ReadError::unreadable(path, error))?;
        let missing = upgrade(&mut content).map_err(|error| ReadError::unreadable(path, error))?;
        let mut run: Self =
            serde_json::from_value(content).map_err(|error| ReadError::Malformed {
                path: path.clone(),
                error,
            })?;
        run.missing = missing;
        run.result.client = run.info.spec.client();
        run.file = path.with_file_name(format!("{}.json", file.rate));

        // Older results lack these fields.
        run.result.lost_is_incomplete = run.result.consumer.lost_is_incomplete();
        restore_causes(&mut run.result);
        let prices = &mut run.info.pricing.prices;
        prices.are_own_machines = prices.as_of == OWN_MACHINES_AS_OF;
        Ok(run)
    }

    pub(crate) fn invocation_key(&self) -> InvocationKey {
        Origin::of(&self.info).key()
    }

    pub(crate) fn settings(&self) -> Settings {
        Settings::measured(&self.info, &self.result, &self.missing)
    }

    /// The first setting in which `info` differs from this result. If there is such a setting, the
    /// two can't belong to one sweep.
    pub(crate) fn differs_from(&self, info: &RunInfo) -> Option<String> {
        let both = [self.settings(), Settings::planned(info)];
        let setting = differing_settings(&both, Scope::Sweep).pop_first()?;
        Some(quoted_name(&setting))
    }

    /// Returns a note if this result was measured on a store model that has since been refitted,
    /// and the planned run `info` uses a store model too.
    pub(crate) fn refit_since(&self, info: &RunInfo) -> Option<String> {
        refit_note(&[self.settings(), Settings::planned(info)])
    }

    /// Whether the files that a report needs exist. With `needs_raw_csv`, the CSV file of all
    /// messages must exist too.
    pub(crate) fn has_its_files(&self, needs_raw_csv: bool) -> bool {
        let mut extensions = vec!["hlog", "intervals.csv"];
        if needs_raw_csv {
            if self.result.consumers.len() > 1 {
                extensions.push("consumer-1.raw.csv");
            } else {
                extensions.push("raw.csv");
            }
        }
        extensions
            .into_iter()
            .all(|extension| file_beside(&self.file, &self.result, extension).exists())
    }
}

/// The file of a rate with another extension than its `json`.
pub(crate) fn file_beside(json: &Path, result: &StepReport, extension: &str) -> PathBuf {
    let suffix = if result.producer.interrupted {
        ".partial"
    } else {
        ""
    };
    json.with_extension(format!("{extension}{suffix}"))
}

/// Reads all rows of a CSV file that has a header.
pub(crate) fn read_csv<Row: DeserializeOwned>(path: &Path) -> Result<Vec<Row>, ReadError> {
    let content = input::read_log(path).map_err(|error| ReadError::unreadable(path, error))?;
    csv::Reader::from_reader(content.as_slice())
        .into_deserialize()
        .collect::<Result<_, _>>()
        .map_err(|error| ReadError::unreadable(path, error))
}

/// A setting that differs between the rates of a sweep. That happens if another version resumed the
/// sweep, or if the files record no start time and come from several benches.
pub(crate) fn mixed_setting(results: &[RunResult]) -> Option<String> {
    let undated: Vec<_> = results
        .iter()
        .filter(|result| result.info.origin.begun.is_empty())
        .map(RunResult::settings)
        .collect();
    if let Some(setting) = differing_settings(&undated, Scope::Sweep).pop_first() {
        return Some(setting);
    }

    let versions_differ = results
        .windows(2)
        .any(|pair| pair[0].info.origin.version != pair[1].info.origin.version);
    versions_differ.then(|| "version".to_owned())
}
