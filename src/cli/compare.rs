//! `s3mq compare`, and the comparison at the end of `s3mq bench --baseline`.

use std::path::{Path, PathBuf};

use clap::Args as ClapArgs;

use super::failure::Failure;
use super::storage::StorageArgs;
use super::stored_results;
use crate::analysis::{Comparison, Limit, RunSet};
use crate::compat::formats::upgrade;
use crate::exit::Exit;
use crate::model::result::RunInfo;
use crate::model::units::Rate;
use crate::output::console::{log, say};
use crate::output::{findings, markdown};

/// Compare two sets of runs: which figures are better, worse, or indistinguishable
///
/// Make each set with `s3mq bench --repeat 5`, since it takes five runs in each set to tell a
/// difference from noise. Runs with different settings are refused. `s3mq report BEFORE AFTER`
/// draws the comparison.
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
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
    let (mut before, mut after) = (RunSet::paths(&args.before), RunSet::paths(&args.after));
    let _copies =
        stored_results::fetch(before.iter_mut().chain(&mut after).collect(), &args.storage).await?;
    let before = RunSet::below(&before, upgrade).map_err(Failure::usage)?;
    let after = RunSet::below(&after, upgrade).map_err(Failure::usage)?;
    Limit::check(
        &args.fail_on,
        [(&args.before, before.len()), (&args.after, after.len())],
    )
    .map_err(Failure::usage)?;
    if !args.force {
        refuse(&before.differences_from(&after)).map_err(Failure::usage)?;
    }
    let text = if args.markdown {
        markdown::render_comparison
    } else {
        findings::render_comparison
    };
    compare(&before, &after, &args.fail_on, text)?;
    Ok(Exit::Ok)
}

/// Refuses runs that were made differently: the settings could be the cause of any difference.
fn refuse(differences_from: &[String]) -> Result<(), String> {
    const SHOWN: usize = 6;
    match differences_from.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "these runs are made differently (`s3mq compare --force` compares them anyway): {}{}",
            differences_from[..differences_from.len().min(SHOWN)].join("; "),
            if differences_from.len() > SHOWN {
                "; and more"
            } else {
                ""
            }
        )),
    }
}

/// Prints how two sets differ, and fails if a limit is exceeded.
fn compare(
    before: &RunSet,
    after: &RunSet,
    limits: &[Limit],
    text: fn(&Comparison) -> String,
) -> Result<(), Failure> {
    let comparison = Comparison::new(before, after, limits).map_err(Failure::usage)?;
    say(text(&comparison).trim_end());
    // A bench's answer comes after this, so the error itself has to give a reason.
    let Some((first, others)) = comparison.failures.split_first() else {
        return Ok(());
    };
    others.iter().for_each(|failure| log(failure));
    let more = if others.is_empty() {
        String::new()
    } else {
        format!(" (and {} more above)", others.len())
    };
    Err(Failure {
        exit: if comparison.losses.is_empty() {
            Exit::AssertionFailed
        } else {
            Exit::Lossy
        },
        message: format!("--fail-on: {first}{more}"),
    })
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
    /// Reads the baseline of a bench with `repeat` runs. Fails if the results could not be compared
    /// with it in the end.
    pub(super) fn read(
        &self,
        info: &RunInfo,
        repeat: u16,
        output_dir: &Path,
    ) -> Result<Option<Baseline>, Failure> {
        let Some(names) = &self.baseline else {
            return Ok(None);
        };
        let is_replaced = |name: &str| {
            let baseline = Path::new(name).canonicalize().ok();
            let output = output_dir.canonicalize().ok();
            baseline
                .zip(output)
                .is_some_and(|(baseline, output)| baseline.starts_with(output))
        };
        if names.split(',').any(is_replaced) {
            return Err(Failure::usage(format!(
                "--baseline {names} is in --output-dir, where this bench may replace results; keep it elsewhere, or give another --output-dir"
            )));
        }
        let runs = RunSet::named(names, upgrade).map_err(Failure::usage)?;
        Limit::check(
            &self.fail_on,
            [
                ("the baseline", runs.len()),
                ("this bench", usize::from(repeat)),
            ],
        )
        .map_err(Failure::usage)?;
        if let Some(limit) = self
            .fail_on
            .iter()
            .find(|limit| limit.lacks(info.run.percentiles()))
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

/// Earlier results, and how much worse the new ones may be.
pub(super) struct Baseline {
    runs: RunSet,
    limits: Vec<Limit>,
}

impl Baseline {
    /// Refuses a bench whose results could not be compared with the baseline, as far as that is
    /// known before it runs.
    pub(super) fn check(&self, info: &RunInfo, rates: &[Rate]) -> Result<(), Failure> {
        refuse(&self.runs.differences_from_planned(info, rates)).map_err(Failure::usage)
    }

    /// Compares the results in these directories with the baseline.
    pub(super) fn compare(&self, directories: &[PathBuf]) -> Result<(), Failure> {
        let after = RunSet::read(directories, upgrade).map_err(Failure::runtime)?;
        refuse(&self.runs.differences_from(&after)).map_err(Failure::runtime)?;
        compare(
            &self.runs,
            &after,
            &self.limits,
            findings::render_comparison,
        )
    }
}
