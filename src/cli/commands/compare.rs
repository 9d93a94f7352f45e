//! `s3mq compare`, and the comparison at the end of `s3mq bench --baseline`.

use std::path::{Path, PathBuf};

use clap::Args as ClapArgs;

use crate::analysis::{Comparison, Limit, RunCount, RunSet};
use crate::cli::flags::stored_results;
use crate::cli::storage::StorageArgs;
use crate::compat::formats::upgrade;
use crate::exit::{Exit, Failure};
use crate::model::result::RunInfo;
use crate::model::units::Rate;
use crate::output::console::{eprint_wrapped, print_verbatim};
use crate::output::{findings, markdown};

/// Compare two sets of runs: which figures are better, worse, or indistinguishable
///
/// Make each set with `s3mq bench --repeat 5`, since it takes five runs in each set to tell a
/// difference from noise. Runs with different settings are refused. `s3mq report BEFORE AFTER`
/// draws the comparison.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The first set: the --output-dir of a bench with --repeat, or of several benches, separated
    /// by commas
    #[arg(value_name = "DIR,DIR...")]
    before: String,

    /// The second set
    #[arg(value_name = "DIR,DIR...")]
    after: String,

    /// Exit with code 4 if a figure of the second set is missing, or is worse by more than this
    /// limit, such as p99>10%. Only a difference that is significant at the 5 % level counts. The
    /// code is 3 if the second set lost messages. May be repeated
    #[arg(long, value_name = "FIGURE>PERCENT")]
    fail_on: Vec<Limit>,

    /// Also compare runs with different settings
    #[arg(long)]
    force: bool,

    /// Print Markdown, for a pull request
    #[arg(long)]
    markdown: bool,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let mut before = RunSet::paths(&args.before);
    let mut after = RunSet::paths(&args.after);
    let all_paths = before.iter_mut().chain(&mut after).collect();
    let _copies = stored_results::fetch(all_paths, &args.storage).await?;

    let before = RunSet::below(&before, upgrade).map_err(Failure::usage_from)?;
    let after = RunSet::below(&after, upgrade).map_err(Failure::usage_from)?;
    let run_counts = [
        RunCount {
            name: &args.before,
            runs: before.len(),
        },
        RunCount {
            name: &args.after,
            runs: after.len(),
        },
    ];
    Limit::require_enough_runs(&args.fail_on, run_counts).map_err(Failure::usage_from)?;
    if !args.force {
        refuse_differences(&before.differences_from(&after)).map_err(Failure::usage)?;
    }

    let render = if args.markdown {
        markdown::render_comparison
    } else {
        findings::render_comparison
    };
    compare(&before, &after, &args.fail_on, render)?;
    Ok(Exit::Ok)
}

/// Refuses runs that were made differently: the settings could be the cause of any difference.
fn refuse_differences(differences: &[String]) -> Result<(), String> {
    const MAX_SHOWN: usize = 6;
    if differences.is_empty() {
        return Ok(());
    }

    let shown = differences.len().min(MAX_SHOWN);
    let mut list = differences[..shown].join("; ");
    if differences.len() > shown {
        list += "; and more";
    }
    Err(format!(
        "these runs are made differently (`s3mq compare --force` compares them anyway): {list}"
    ))
}

/// Prints how two sets differ, and fails if a limit is exceeded.
fn compare(
    before: &RunSet,
    after: &RunSet,
    limits: &[Limit],
    render: fn(&Comparison) -> String,
) -> Result<(), Failure> {
    let comparison = Comparison::new(before, after, limits).map_err(Failure::usage_from)?;
    print_verbatim(render(&comparison).trim_end());

    // The first failure goes into the error message, because a bench prints its verdict after the
    // comparison, which separates the error from the lines printed here.
    let Some((first, others)) = comparison.failures.split_first() else {
        return Ok(());
    };
    for failure in others {
        eprint_wrapped(failure);
    }
    let mut message = format!("--fail-on: {first}");
    if !others.is_empty() {
        message += &format!(" (and {} more above)", others.len());
    }
    let exit = if comparison.losses.is_empty() {
        Exit::AssertionFailed
    } else {
        Exit::Lossy
    };
    Err(Failure { exit, message })
}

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
    #[arg(long, value_name = "FIGURE>PERCENT", requires = "baseline")]
    fail_on: Vec<Limit>,
}

impl BaselineArgs {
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
        if names
            .split(',')
            .any(|name| is_within(Path::new(name), output_dir))
        {
            return Err(Failure::usage(format!(
                "--baseline {names} is in --output-dir, where this bench may replace results; \
                 keep it elsewhere, or give another --output-dir"
            )));
        }

        let runs = RunSet::named(names, upgrade).map_err(Failure::usage_from)?;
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
            .find(|limit| limit.lacks(&info.run.percentiles))
        {
            return Err(Failure::usage(format!(
                "--fail-on '{limit}' needs its percentile among --percentiles"
            )));
        }
        Ok(Some(Baseline {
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
    runs: RunSet,
    limits: Vec<Limit>,
}

impl Baseline {
    /// Refuses a bench whose results could not be compared with the baseline, as far as that is
    /// known before it runs. `infos` has the bench's settings for each commit interval.
    pub(super) fn check(&self, infos: &[&RunInfo], rates: &[Rate]) -> Result<(), Failure> {
        refuse_differences(&self.runs.differences_from_planned(infos, rates))
            .map_err(Failure::usage)
    }

    /// Compares the results in these directories with the baseline.
    pub(super) fn compare(&self, directories: &[PathBuf]) -> Result<(), Failure> {
        let after = RunSet::read(directories, upgrade).map_err(Failure::runtime_from)?;
        refuse_differences(&self.runs.differences_from(&after)).map_err(Failure::runtime)?;
        compare(
            &self.runs,
            &after,
            &self.limits,
            findings::render_comparison,
        )
    }
}
