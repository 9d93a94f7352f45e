//! `s3mq bench`, and `s3mq plan`, which takes the same options.

mod delta;
mod embedded;
pub(crate) mod intervals;
mod kafka;
mod length;
mod objective;
mod plan;
mod prices;
mod rates;
mod setup;
mod start;

use std::path::PathBuf;

use clap::{ArgMatches, Args as ClapArgs};

use super::compare::{Baseline, BaselineArgs};
use crate::analysis::Assertion;
use crate::analysis::ownership::is_outdated;
use crate::bench::capacity::Capacity;
use crate::bench::runs::Runs;
use crate::bench::{self, Session, both, refuse_other_intervals};
use crate::exit::{Exit, Failure};
use crate::model::config::{CommitInterval, MAX_UNTIL_DECIDED};
use crate::model::run::RunSettings;
use crate::model::units::{Rate, Seconds, count};
use crate::output::console::{eprint_warning, print_wrapped};
use rates::RateArgs;

pub(super) use length::RunLength;
pub(super) use objective::ObjectiveArgs;
pub(super) use plan::plan;
pub(super) use setup::SetupArgs;
pub(super) use start::EarlierResults;

/// Measure latency, cost and losses at one message rate or several
///
/// For each rate, a bench empties its test tables, starts producers and consumers (one of each by
/// default), and sends messages for --duration. It waits until the consumers have caught up, writes
/// {rate}.csv and {rate}.json, and deletes the tables. At the end it prints a verdict, and writes
/// summary.csv, report.html and latency.svg.
#[derive(Debug, ClapArgs)]
#[command(override_usage = "s3mq bench [OPTIONS] --rate <PER_SECOND>
       s3mq bench [OPTIONS] --rates <LIST>
       s3mq bench [OPTIONS] --range-start <PER_SECOND> --range-end <PER_SECOND> \
       --range-step <PER_SECOND>")]
#[command(mut_arg("seconds_to_stream", RunLength::option))]
#[command(mut_arg("autocommit_duration_ms", intervals::option))]
pub(crate) struct Args {
    #[command(flatten)]
    rates: RateArgs,

    /// Run the sweep this many times, with the results in OUTPUT_DIR/1, OUTPUT_DIR/2 and so on.
    /// `s3mq compare` needs five repetitions to tell a difference from noise
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 1,
        value_parser = count::<u16>(1..=1000)
    )]
    repeat: u16,

    /// Continue an interrupted bench that had the same options: skip the rates that already have
    /// results in --output-dir. A bench with --repeat can't be resumed
    #[arg(long, conflicts_with = "repeat")]
    resume: bool,

    /// Only estimate the time, requests and storage, and the cost if the bench would show it
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    objective: ObjectiveArgs,

    #[command(flatten)]
    baseline: BaselineArgs,

    #[command(flatten)]
    setup: SetupArgs,
}

/// Runs `s3mq bench`: resolves the flags, connects to the store, and runs the rates.
pub(super) async fn run(args: Args, matches: &ArgMatches) -> Result<Exit, Failure> {
    if args.dry_run {
        return plan(args, matches);
    }

    let rates = args.rates.resolve()?;
    let intervals = args.intervals(matches)?;
    let limit = args.max_auto_duration(&rates);
    let mut setup = args
        .setup
        .resolve_for(RunLength::chosen_in(matches), limit)?;
    let objective = args.objective.record(&mut setup.config.info, &rates)?;
    let baseline = args.baseline.read(
        &setup.config.info,
        args.repeat,
        &setup.config.output.output_dir,
    )?;
    if setup.args.transport.has_delta() {
        // An interval that the other options rule out is refused before anything is run.
        for &interval in &intervals {
            let run = setup.info_with(interval)?.run;
            args.objective.check(&run, &rates)?;
            // One interval is enough for `--slo`, and the shortest has the best chance.
            if interval == intervals[0] {
                warn_of_unreachable_objective(&objective, &run);
            } else {
                warn_of_unreachable_objective(args.objective.asserted(), &run);
            }
        }
    }

    let earlier = if args.resume {
        EarlierResults::Resumed
    } else {
        EarlierResults::Replaced
    };
    let mut session = setup.start(&rates, earlier).await?;
    let resumes = args.resume && !is_outdated(&session.output_dir);
    if args.resume && !resumes {
        print_wrapped("the latest bench here finished no rate, so --resume measures all rates");
    }

    let runs = Runs {
        rates,
        objective,
        repeat: args.repeat,
        resumes,
    };
    let outcome = run_sweeps(runs, &intervals, &mut session, baseline).await;
    session.end(outcome).await?;
    Ok(Exit::Ok)
}

/// Warns if messages wait longer for their commit than the objective allows. That is not an error,
/// because a bench that misses its objective must still write results and exit with 4.
fn warn_of_unreachable_objective(objective: &[Assertion], run: &RunSettings) {
    if let Err(obstacle) = Capacity::check(objective, run) {
        eprint_warning(&format!(
            "this bench will probably miss {}",
            obstacle.message
        ));
    }
}

/// Runs the rates on each transport of the session or with each of the `intervals`, and compares
/// the results with the `baseline`.
async fn run_sweeps(
    runs: Runs,
    intervals: &[CommitInterval],
    session: &mut Session,
    baseline: Option<Baseline>,
) -> Result<(), Failure> {
    if runs.resumes {
        refuse_other_intervals(&session.output_dir, intervals)?;
    }
    if session.sides.len() > 1 {
        return both::sweep(session, &runs).await;
    }

    let configs = match intervals {
        [_] => vec![session.config().clone()],
        several => bench::intervals::configs(session, several)?,
    };
    if let Some(baseline) = &baseline {
        let infos: Vec<_> = configs.iter().map(|config| &config.info).collect();
        baseline.check(&infos, &runs.rates)?;
    }
    let compare = |directories: &[PathBuf]| match baseline {
        Some(baseline) => baseline.compare(directories),
        None => Ok(()),
    };
    if configs.len() > 1 {
        return bench::intervals::sweep(session, &runs, &configs, compare).await;
    }
    runs.run(session, compare).await
}

impl Args {
    /// The longest that each of `rates` may last with `--duration auto`.
    fn max_auto_duration(&self, rates: &[Rate]) -> Seconds {
        match rates.last() {
            Some(&highest) => self.setup.longest_run(highest, MAX_UNTIL_DECIDED),
            None => MAX_UNTIL_DECIDED,
        }
    }

    /// The commit intervals to run, shortest first. There is at least one.
    fn intervals(&self, matches: &ArgMatches) -> Result<Vec<CommitInterval>, Failure> {
        let transport = &self.setup.transport;
        // A bench on Kafka alone ignores the intervals of a variable or a `--config` file.
        let intervals = match intervals::chosen_in(matches) {
            Some(intervals) if transport.has_delta() => intervals,
            _ => vec![self.setup.run.timing().commit_interval],
        };
        if intervals.len() > 1 && transport.has_kafka() {
            return Err(Failure::usage(
                "Kafka is compared with one --commit-interval at a time; run the list with \
                 --transport delta, and then the best interval beside Kafka",
            ));
        }
        Ok(intervals)
    }
}
