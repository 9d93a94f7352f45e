//! `--baseline` and `--fail-on` of a bench.

use std::path::Path;

use clap::Args as ClapArgs;

use crate::base::exit::Failure;
use crate::cli::commands::compare::{compare, refuse_differences};
use crate::judge::{Limit, RunCount, RunSet};
use crate::report::findings;
use crate::results::files::ownership::ARCHIVE;
use crate::results::record::{BaselineRecord, Ending};
use crate::run::bench::{Config, Session};
use crate::spec::info::RunInfo;

/// What `s3mq bench` compares its results with.
#[derive(Debug, ClapArgs)]
pub(super) struct BaselineArgs {
    /// At the end, compare the results with the earlier results in this directory, as
    /// `s3mq compare` does
    #[arg(long, value_name = "DIR,DIR...")]
    baseline: Option<String>,

    /// Exit with code 4 if a figure is worse than in --baseline by more than this limit, such as
    /// p99>10%. Only a difference that is significant at the 5 % level counts. Needs --repeat 5.
    /// May be repeated
    #[arg(long, value_name = "FIGURE>PERCENT")]
    fail_on: Vec<Limit>,
}

impl BaselineArgs {
    pub(super) fn is_given(&self) -> bool {
        self.baseline.is_some()
    }

    /// Reads the baseline for a bench with `repeat` runs. Fails now if it would be impossible to
    /// compare the bench's results with the baseline later.
    pub(super) fn read(
        &self,
        info: &RunInfo,
        repeat: u16,
        output_dir: &Path,
    ) -> Result<Option<Baseline>, Failure> {
        let Some(names) = &self.baseline else {
            return Ok(None);
        };
        let archive = output_dir.join(ARCHIVE);
        let is_in_the_way = |path| is_within(path, output_dir) && !is_within(path, &archive);
        if names.split(',').map(Path::new).any(is_in_the_way) {
            return Err(Failure::usage(format!(
                "--baseline {names} is in --output-dir, whose results this bench moves away; \
                 keep it elsewhere, or give another --output-dir"
            )));
        }

        let runs = RunSet::named(names).map_err(Failure::usage_from)?;
        let run_counts = [
            RunCount {
                name: "the baseline",
                runs: runs.len(),
            },
            RunCount {
                name: "this bench",
                runs: usize::from(repeat),
            },
        ];
        Limit::require_enough_runs(&self.fail_on, run_counts).map_err(Failure::usage_from)?;
        if let Some(limit) = self
            .fail_on
            .iter()
            .find(|limit| limit.lacks(&info.spec.timing.percentiles))
        {
            return Err(Failure::usage(format!(
                "--fail-on '{limit}' needs its percentile among --percentiles"
            )));
        }
        Ok(Some(Baseline {
            name: names.clone(),
            runs,
            limits: self.fail_on.clone(),
        }))
    }
}

/// Whether `path` exists, and is `directory` or lies below it.
fn is_within(path: &Path, directory: &Path) -> bool {
    match (path.canonicalize(), directory.canonicalize()) {
        (Ok(path), Ok(directory)) => path.starts_with(directory),
        _ => false,
    }
}

/// Earlier results, and how much worse the new ones may be.
pub(super) struct Baseline {
    name: String,
    runs: RunSet,
    limits: Vec<Limit>,
}

impl Baseline {
    pub(super) fn to_record(&self) -> BaselineRecord {
        BaselineRecord {
            name: self.name.clone(),
            fail_on: self.limits.iter().map(Limit::to_string).collect(),
            comparison: None,
        }
    }

    /// Refuses a bench whose results could not be compared with the baseline, as far as that is
    /// known before it runs.
    pub(super) fn check(&self, variants: &[Config]) -> Result<(), Failure> {
        let infos: Vec<_> = variants.iter().map(|config| &config.info).collect();
        let differences = self
            .runs
            .differences_from_planned(&infos, &variants[0].rates);
        refuse_differences(&differences).map_err(Failure::usage)?;
        if !self.limits.is_empty()
            && let Some(variant) = self.runs.unplanned_variant(&infos)
        {
            return Err(Failure::usage(format!(
                "--fail-on needs all variants of the baseline, and this bench lacks {variant}; add it, or measure a new baseline"
            )));
        }
        Ok(())
    }

    /// Compares a bench that has made all its runs with the baseline, and records the findings. A
    /// bench that lost messages isn't compared, since the loss outweighs any finding.
    pub(super) fn compare(&self, session: &mut Session) -> Result<(), Failure> {
        let mut experiment = session.experiment()?;
        if experiment.loss().is_some() {
            return Ok(());
        }
        // The ending is recorded only after the comparison, which must not call the bench partial.
        experiment.record.ending = Some(Ending::Finished);
        let after = RunSet::of(&[experiment]).map_err(Failure::runtime_from)?;
        refuse_differences(&self.runs.differences_from(&after)).map_err(Failure::runtime)?;
        let comparison = compare(
            &self.runs,
            &after,
            &self.limits,
            findings::render_comparison,
        )?;
        session.recorder.set_comparison(comparison.to_record());
        Ok(())
    }
}
