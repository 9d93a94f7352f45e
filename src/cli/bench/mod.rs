//! `s3mq bench`, and `s3mq plan`, which takes the same options.

mod delta;
mod embedded;
mod kafka;
mod length;
mod objective;
mod prices;
mod setup;
mod start;

use clap::Args as ClapArgs;

use super::compare::{Baseline, BaselineArgs};
use super::failure::Failure;
use crate::analysis::Assertion;
use crate::analysis::ownership::is_outdated;
use crate::analysis::plan::{Place, Plan};
use crate::bench::capacity::Capacity;
use crate::bench::runs::Runs;
use crate::bench::{Session, both, duration};
use crate::exit::Exit;
use crate::model::config::MAX_UNTIL_DECIDED;
use crate::model::units::{Rate, Seconds, count, grouped};
use crate::output::console::{self, print_verbatim, print_wrapped};
use crate::output::short_answer;
pub(super) use length::RunLength;
pub(super) use objective::ObjectiveArgs;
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
       s3mq bench [OPTIONS] --range-start <PER_SECOND> --range-end <PER_SECOND> \
       --range-step <PER_SECOND>")]
#[command(mut_arg("seconds_to_stream", RunLength::option))]
pub(super) struct Args {
    /// Messages per second, instead of a range
    #[arg(
        long,
        value_name = "PER_SECOND",
        conflicts_with_all = ["range_start", "range_end", "range_step"]
    )]
    rate: Option<Rate>,

    /// First rate, whole or fractional
    #[arg(long, value_name = "PER_SECOND")]
    range_start: Option<Rate>,

    /// Last rate, included
    #[arg(long, value_name = "PER_SECOND")]
    range_end: Option<Rate>,

    /// Step between rates
    #[arg(long, value_name = "PER_SECOND")]
    range_step: Option<Rate>,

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

    /// Only estimate requests, storage and cost, as `s3mq plan` does
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    objective: ObjectiveArgs,

    #[command(flatten)]
    baseline: BaselineArgs,

    #[command(flatten)]
    setup: SetupArgs,
}

/// The maximum number of rates in a sweep. More are probably a mistake.
const MAX_RATES: usize = 10_000;

/// Runs `s3mq bench`: resolves the flags, connects to the store, and runs the rates.
pub(super) async fn run(args: Args, length: RunLength) -> Result<Exit, Failure> {
    if args.dry_run {
        return plan(args, length);
    }

    let rates = args.rates()?;
    let limit = args.max_auto_duration(&rates);
    let mut setup = args.setup.resolve_for(length, limit)?;
    let objective = args.objective.record(&mut setup.config.info, &rates)?;
    let baseline = args.baseline.read(
        &setup.config.info,
        args.repeat,
        &setup.config.output.output_dir,
    )?;
    // An objective that will probably be missed causes a warning and not an error, because a bench
    // that misses its objective must still write results and exit with 4.
    if setup.args.transport.has_delta()
        && let Err(obstacle) = Capacity::check(&objective, &setup.config.info.run)
    {
        console::eprint_warning(&format!(
            "this bench will probably miss {}",
            obstacle.message
        ));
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
    let outcome = run_sweeps(runs, &mut session, baseline).await;
    session.end(outcome).await?;
    Ok(Exit::Ok)
}

/// Runs the rates on each transport of the session, and compares the results with the `baseline`.
async fn run_sweeps(
    runs: Runs,
    session: &mut Session,
    baseline: Option<Baseline>,
) -> Result<(), Failure> {
    if session.sides.len() > 1 {
        return both::sweep(session, &runs).await;
    }
    if let Some(baseline) = &baseline {
        baseline.check(&session.config().info, &runs.rates)?;
    }
    runs.run(session, |directories| match baseline {
        Some(baseline) => baseline.compare(directories),
        None => Ok(()),
    })
    .await
}

/// Runs `s3mq plan`, or `s3mq bench --dry-run`.
pub(super) fn plan(args: Args, length: RunLength) -> Result<Exit, Failure> {
    let rates = args.rates()?;
    let limit = args.max_auto_duration(&rates);
    let mut setup = args.setup.resolve_for(length, limit)?;
    setup.price_without_requests()?;
    let objective = args.objective.all();
    setup.config.info.objective = objective.iter().map(Assertion::to_text).collect();
    duration::check_rates(&rates, &setup.config.info.run)?;

    let records = setup.records()?;
    let place = if setup.args.is_embedded() {
        Place::EmbeddedStore
    } else {
        Place::Bucket
    };
    let plan = Plan::new(
        &setup.config.info,
        records.as_ref(),
        &rates,
        args.repeat,
        &setup.config.output,
        place,
    )
    .map_err(Failure::usage_from)?;
    setup.warn_of_repeated_rows(&rates);

    if setup.config.output.json {
        console::reserve_stdout_for_json();
        for rate in &plan.rates {
            console::print_json(rate);
        }
    } else {
        print_verbatim(plan.to_string().trim_end());
    }
    if length == RunLength::Auto {
        print_wrapped(
            "the bench may take less: with --duration auto, a rate ends once it is decided",
        );
    }
    if setup.args.transport.has_kafka() {
        print_wrapped("this plan covers only the Delta side; the runs on Kafka take as long again");
    }
    if let Some(answer) = plan.answer(&objective) {
        for sentence in &answer.sentences().report_only {
            print_wrapped(sentence);
        }
        print_verbatim(&format!("\n{}", short_answer(&answer, None)));
    }
    Ok(Exit::Ok)
}

impl Args {
    /// The longest that each of `rates` may last with `--duration auto`.
    fn max_auto_duration(&self, rates: &[Rate]) -> Seconds {
        match rates.last() {
            Some(&highest) => self.setup.longest_run(highest, MAX_UNTIL_DECIDED),
            None => MAX_UNTIL_DECIDED,
        }
    }

    /// The rates to run, in ascending order. `--rate` counts as a range of one rate.
    fn rates(&self) -> Result<Vec<Rate>, Failure> {
        let start = self.range_start.or(self.rate);
        let end = self.range_end.or(self.rate);
        let step = self.range_step.or(self.rate);
        let (Some(start), Some(end), Some(step)) = (start, end, step) else {
            return Err(Failure::usage(
                "give --rate for one rate, or --range-start, --range-end and --range-step for \
                 several",
            ));
        };
        if start > end {
            return Err(Failure::usage(format!(
                "--range-start {start} is above --range-end {end}"
            )));
        }

        let sweep = start.sweep(end, step);
        let rates: Vec<_> = sweep.take(MAX_RATES + 1).collect();
        if rates.len() > MAX_RATES {
            return Err(Failure::usage(format!(
                "these are more than {} rates; raise --range-step",
                grouped(MAX_RATES as u64)
            )));
        }
        Ok(rates)
    }
}
