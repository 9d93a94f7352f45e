//! Evaluates results: the answer that a sweep gives, assertions, comparisons, the search for the
//! capacity, and reading results back from the files of a bench. Nothing here depends on a running
//! bench, so old results are evaluated in the same way.

mod answer;
mod assertion;
mod bill;
mod blame;
mod catch_up;
mod compare;
mod context;
pub(crate) mod cost;
mod deployment;
mod doubt;
mod figure;
#[cfg(test)]
pub(crate) mod fixtures;
mod floor;
mod footprint;
mod interrupted;
mod kafka_cost;
mod machine;
mod notes;
mod objective;
pub(crate) mod ownership;
pub(crate) mod plan;
mod production;
mod result_set;
mod saving;
mod search;
mod settings;
pub(crate) mod timeline;
mod traffic;
mod welch;
mod workload;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;

use crate::model::result::{RunInfo, StepReport};

pub(crate) use answer::{Answer, Sentences, Table, cheapest, expense};
pub(crate) use assertion::{Assertion, failed, in_words, misleading_pass, parse_objective, unmet};
pub(crate) use catch_up::CatchUp;
pub(crate) use compare::{Comparison, Limit, RunSet};
pub(crate) use context::{RunContext, interval_name};
pub(crate) use deployment::Deployment;
pub(crate) use doubt::{cost_mark, interval_in_words, latency_mark, marked_latency};
pub(crate) use figure::{dollars, latency};
pub(crate) use footprint::{Footprint, Stored};
pub(crate) use machine::machine_limits;
pub(crate) use notes::notes;
pub(crate) use objective::{Decision, decision};
pub(crate) use ownership::rates_in;
use ownership::{Origin, RateFile, RunDirectories, no_results};
pub(crate) use production::Production;
pub(crate) use result_set::{Kind, ResultSet, Sweep};
pub(crate) use saving::{Change, Saving};
pub(crate) use search::{Attempt, Found, Search};
pub(crate) use settings::{MissingFields, Settings};
use settings::{differing, refit_between};
pub(crate) use traffic::Traffic;

/// Gives the content of a `{rate}.json` the shape that this build writes, or says why it can't be
/// read. A command passes in the one function that knows earlier formats.
pub(crate) type Upgrade = fn(&mut Value) -> Result<MissingFields, String>;

/// A rate of a finished sweep, as read from `{rate}.json`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct RateResult {
    pub(crate) run: RunInfo,
    pub(crate) result: StepReport,
    #[serde(skip)]
    pub(crate) missing: MissingFields,
    /// The path of `{rate}.json`. The other files of the rate differ only in their extension.
    #[serde(skip)]
    file: PathBuf,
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
    /// At the end of the interval: how long ago the last delivered message had been due, in
    /// seconds.
    pub(crate) lag: Option<f64>,
    /// Checkpoints that began in the interval.
    pub(crate) checkpoints: u64,
}

impl RateResult {
    /// The rates of the last sweep that wrote to a directory, lowest first, and notes about other
    /// results in it.
    ///
    /// # Errors
    /// One line, if there are no results or a file can't be read.
    pub(crate) fn read_directory(
        directory: &Path,
        upgrade: Upgrade,
    ) -> Result<(Vec<Self>, Vec<String>), String> {
        let mut notes = Vec::new();
        let mut sweeps: BTreeMap<_, Vec<(PathBuf, MissingFields, Value)>> = BTreeMap::new();
        for file in RateFile::all_in(directory) {
            if file.is_partial {
                notes.push(format!(
                    "{} is of a rate that was not finished",
                    file.path.display()
                ));
            }
            if file.is_result() {
                let file = file.path;
                let cannot =
                    |error: &dyn Display| format!("cannot read {}: {error}", file.display());
                let text = fs::read(&file).map_err(|error| cannot(&error))?;
                let mut json: Value =
                    serde_json::from_slice(&text).map_err(|error| cannot(&error))?;
                let missing = upgrade(&mut json).map_err(|error| cannot(&error))?;
                let origin = Origin::deserialize(&json["run"]).map_err(|error| cannot(&error))?;
                sweeps
                    .entry(origin.key())
                    .or_default()
                    .push((file, missing, json));
            }
        }
        // A bench replaces only the files of its own rates. Other files may even be from an earlier
        // version of s3mq.
        let (_, last) = sweeps.pop_last().ok_or_else(|| no_results(directory))?;
        let of_file = |(file, missing, json): (PathBuf, MissingFields, Value)| {
            let mut read: Self = serde_json::from_value(json).map_err(|error| {
                format!("{} is no result of `s3mq bench`: {error}", file.display())
            })?;
            // Older results lack this estimate, but have all that it follows from.
            if read.result.polling_usd_per_month.is_none() {
                let context = RunContext::new(&read.run);
                read.result.polling_usd_per_month = context.polling_usd(&read.result);
            }
            Ok(Self {
                missing,
                file,
                ..read
            })
        };
        let mut results = last
            .into_iter()
            .map(of_file)
            .collect::<Result<Vec<_>, String>>()?;
        results.sort_by_key(|result| result.result.rate);
        notes.extend(mixed_setting(&results).map(|setting| {
            format!(
                "the rates in {} differ in `{setting}`; the lowest rate's value is shown",
                directory.display()
            )
        }));
        if !sweeps.is_empty() {
            let others: usize = sweeps.values().map(Vec::len).sum();
            notes.push(format!(
                "{others} other rates in {} are of earlier benches and left out",
                directory.display()
            ));
        }
        Ok((results, notes))
    }

    /// A key that is equal for the results of one invocation, and higher for a later invocation.
    fn origin(&self) -> (u64, String) {
        Origin::of(&self.run).key()
    }

    /// Reads the rate's timeline.
    ///
    /// # Errors
    /// When the file can't be read, on one line.
    pub(crate) fn timeline(&self) -> Result<Vec<Interval>, String> {
        let file = self.beside("intervals.csv");
        let rows =
            csv::Reader::from_path(&file).and_then(|reader| reader.into_deserialize().collect());
        rows.map_err(|error| format!("cannot read {}: {error}", file.display()))
    }

    pub(crate) fn settings(&self) -> Settings {
        let server = self.result.producer.store_server.clone();
        Settings {
            info: self.run.clone(),
            server,
            missing: self.missing.clone(),
        }
    }

    /// The first setting in which `info` differs from this result, so that the two can't belong to
    /// one sweep.
    pub(crate) fn differs_from(&self, info: &RunInfo) -> Option<String> {
        differing(
            &[self.settings(), Settings::planned(info)],
            Settings::retain_sweep_wide,
        )
        .pop_first()
    }

    /// Says so if this result's store model has been refitted since, and `info` has a model too.
    pub(crate) fn refit_since(&self, info: &RunInfo) -> Option<String> {
        refit_between(&[self.settings(), Settings::planned(info)])
    }

    /// Whether the files that a report needs exist. With `raw`, the CSV file of all messages must
    /// exist too.
    pub(crate) fn has_its_files(&self, raw: bool) -> bool {
        let raw_file = if self.result.consumers.len() > 1 {
            "consumer-1.raw.csv"
        } else {
            "raw.csv"
        };
        let needed = ["hlog", "intervals.csv"]
            .into_iter()
            .chain(raw.then_some(raw_file));
        needed
            .into_iter()
            .all(|extension| self.beside(extension).exists())
    }

    /// The file of this rate with another extension.
    pub(crate) fn beside(&self, extension: &str) -> PathBuf {
        let suffix = if self.result.producer.interrupted {
            ".partial"
        } else {
            ""
        };
        self.file.with_extension(format!("{extension}{suffix}"))
    }
}

/// A setting that differs between the rates of a sweep. That happens if another version resumed the
/// sweep, or if the files record no start time and come from several benches.
fn mixed_setting(results: &[RateResult]) -> Option<String> {
    let is_resumed = results
        .windows(2)
        .any(|two| two[0].run.version != two[1].run.version);
    let undated = results.iter().filter(|result| result.run.begun.is_empty());
    let mixed = differing(
        &Vec::from_iter(undated.map(RateResult::settings)),
        Settings::retain_sweep_wide,
    )
    .pop_first();
    mixed.or_else(|| is_resumed.then(|| "version".to_owned()))
}
