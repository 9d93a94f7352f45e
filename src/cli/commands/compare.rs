//! `s3mq compare`.

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::cli::flags::stored_results;
use crate::cli::storage::StorageArgs;
use crate::console::terminal::{Styled, eprint_warning, eprint_wrapped, print_styled};
use crate::judge::{Comparison, Limit, RunCount, RunSet, fail_on_message};
use crate::report::{findings, markdown};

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
    let downloads = stored_results::fetch(all_paths, &args.storage).await?;

    let unreadable = |error| downloads.failure_with_addresses(Failure::usage_from(error));
    let before = RunSet::below(&before).map_err(unreadable)?;
    let after = RunSet::below(&after).map_err(unreadable)?;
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
        refuse_differences(&before.differences_from(&after))?;
    }

    let comparison =
        Comparison::new(&before, &after, &args.fail_on).map_err(Failure::usage_from)?;
    if let Some(warning) = after.deletion_warning().or(before.deletion_warning()) {
        eprint_warning(&warning);
    }
    print_comparison(&comparison, &args);
    let Some(message) = fail_on_message(&comparison.failures) else {
        return Ok(Exit::Ok);
    };
    let exit = if comparison.losses.is_empty() {
        Exit::AssertionFailed
    } else {
        Exit::Lossy
    };
    Err(Failure { exit, message })
}

fn print_comparison(comparison: &Comparison, args: &Args) {
    let mut text = if args.markdown {
        Styled::plain(&markdown::render_comparison(comparison))
    } else {
        findings::render_comparison(comparison)
    };
    text.trim_end();
    print_styled(&text);
    // The first failure goes into the command's error.
    for failure in comparison.failures.iter().skip(1) {
        eprint_wrapped(failure);
    }
}

/// Refuses runs that were made differently: the settings could be the cause of any difference.
fn refuse_differences(differences: &[String]) -> Result<(), Failure> {
    const MAX_SHOWN: usize = 6;
    if differences.is_empty() {
        return Ok(());
    }

    let shown = differences.len().min(MAX_SHOWN);
    let mut list = differences[..shown].join("; ");
    if differences.len() > shown {
        list += "; and more";
    }
    Err(Failure::usage(format!(
        "these runs are made differently (`s3mq compare --force` compares them anyway): {list}"
    )))
}
