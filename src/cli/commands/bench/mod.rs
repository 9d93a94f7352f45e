//! `s3mq bench`, and `s3mq plan`, which takes the same options.

mod baseline;
mod delta;
mod embedded;
mod intervals;
mod kafka;
mod objective;
mod plan;
mod prices;
mod rates;
mod run_flags;
mod setup;
mod setup_args;
mod start;
mod variants;

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::units::count;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::vary;
use crate::console::terminal::eprint_warning;
use crate::run::bench::Session;
use crate::run::bench::capacity::Capacity;
use crate::run::bench::sweep::{self, SweepOptions};
use crate::spec::options::MAX_UNTIL_DECIDED;
use crate::spec::variant::distinct;
use baseline::{Baseline, BaselineArgs};
use rates::RateArgs;

pub(crate) use intervals::CommitIntervals;
pub(super) use objective::ObjectiveArgs;
pub(super) use plan::{PlanArgs, plan};
pub(crate) use run_flags::{RunFlags, RunLength};
pub(super) use setup::Setup;
pub(crate) use setup_args::SetupArgs;
pub(super) use start::Purpose;

/// Measure latency, cost and losses at one message rate or several
///
/// For each rate, a bench empties its test queues, starts producers and consumers (one of each by
/// default), and sends messages for --duration. It waits until the consumers have caught up, writes
/// {rate}.csv and {rate}.json, and deletes the queues. At the end it prints a verdict, and writes
/// summary.csv, report.html and latency.svg.
#[derive(Debug, ClapArgs)]
#[command(override_usage = "s3mq bench [OPTIONS] --rate <PER_SECOND>
       s3mq bench [OPTIONS] --rates <LIST>
       s3mq bench [OPTIONS] --range-start <PER_SECOND> --range-end <PER_SECOND> \
       --range-step <PER_SECOND>")]
#[command(arg = vary::option())]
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
    /// results in --output-dir
    #[arg(long)]
    resume: bool,

    /// Only estimate the time, requests and storage, and the cost if the bench would show it
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    objective: ObjectiveArgs,

    #[command(flatten)]
    baseline: BaselineArgs,

    // These flags are read once for each variant, by `variants::expand`.
    #[command(flatten)]
    _setup: SetupArgs,
}

/// Runs `s3mq bench`: resolves the flags, connects to the store, and runs the rates.
pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    if args.dry_run {
        let args = PlanArgs {
            chart: None,
            bench: args,
        };
        return plan(args, given);
    }
    let setup = args.resolve(given)?;
    args.check_objective(&setup)?;
    let config = setup.config();
    let baseline = args
        .baseline
        .read(&config.info, args.repeat, &config.output.output_dir)?;
    args.warn_of_unreachable_objective(&setup);

    let options = SweepOptions {
        repeat: args.repeat,
        resumes: args.resume,
    };
    let purpose = Purpose::Bench {
        options,
        baseline: baseline.as_ref().map(Baseline::to_record),
    };
    let mut session = setup.start(purpose, given).await?;
    let ran = measure(&mut session, options, baseline).await;
    session.end(ran).await?;
    Ok(Exit::Ok)
}

/// Makes all runs, and compares them with the `baseline`.
async fn measure(
    session: &mut Session,
    options: SweepOptions,
    baseline: Option<Baseline>,
) -> Result<(), Failure> {
    if let Some(baseline) = &baseline {
        baseline.check(&session.variants)?;
    }
    sweep::run(session, options).await?;
    if let Some(baseline) = &baseline {
        baseline.compare(session)?;
    }
    Ok(())
}

impl Args {
    /// Makes the settings of all variants.
    pub(super) fn resolve(&self, given: &GivenOptions) -> Result<Setup, Failure> {
        let rates = self.rates.resolve()?;
        let mut variants = variants::expand(given)?;
        if let Some(&highest) = rates.last() {
            for variant in &mut variants {
                let limit = variant.args.longest_run(highest, MAX_UNTIL_DECIDED);
                variant.args.run.length.limit_auto(limit);
            }
        }
        let mut setup = Setup::new(variants, given)?;
        setup.set_goals(&rates, &self.objective);
        Ok(setup)
    }

    /// Fails if the runs of some variant could not meet the objective.
    fn check_objective(&self, setup: &Setup) -> Result<(), Failure> {
        let rates = &setup.config().rates;
        setup.check_each(|variant| self.objective.check(&variant.config.info.spec, rates))
    }

    /// Warns if messages wait longer for their commit than the objective allows. That is not an
    /// error, because a bench that misses its objective must still write results and exit with 4.
    fn warn_of_unreachable_objective(&self, setup: &Setup) {
        let objective = self.objective.all();
        let mut obstacles = Vec::new();
        for (index, variant) in setup.on_delta().enumerate() {
            // One interval is enough for `--slo`, and the first variant has the shortest.
            let required = if index == 0 {
                &objective
            } else {
                self.objective.asserted()
            };
            obstacles.extend(Capacity::check(required, &variant.config.info.spec).err());
        }
        for obstacle in distinct(obstacles) {
            eprint_warning(&format!(
                "this bench will probably miss {}",
                obstacle.message
            ));
        }
    }
}
