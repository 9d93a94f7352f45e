//! `s3mq bench` and `s3mq plan`, and the setup of a run, which `s3mq capacity` shares with them.

mod delta;
mod dry_run;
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
mod sweep_args;
mod variants;

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::units::count;
use crate::cli::parsing::given_options::GivenOptions;
use crate::console::terminal::eprint_warning;
use crate::run::bench::capacity::Capacity;
use crate::run::bench::sweep::{self, SweepOptions};
use crate::spec::variant::distinct;
use sweep_args::SweepArgs;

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
pub(crate) struct Args {
    #[command(flatten)]
    sweep: SweepArgs,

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

    /// Only check the options, and estimate the time, the requests and the storage of the bench.
    /// `s3mq plan` estimates a month in production
    #[arg(long)]
    dry_run: bool,

    // These flags are read once for each variant, by `variants::expand`.
    #[command(flatten)]
    _setup: SetupArgs,
}

/// Runs `s3mq bench`: resolves the flags, connects to the store, and runs the rates.
pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let setup = args.resolve(given)?;
    if args.dry_run {
        return dry_run::run(&args, setup);
    }
    setup.check_objective(&args.sweep.objective)?;
    args.warn_of_unreachable_objective(&setup);

    let options = SweepOptions {
        repeat: args.repeat,
        resumes: args.resume,
    };
    let mut session = setup.start(Purpose::Bench(options), given).await?;
    let ran = sweep::run(&mut session, options).await;
    session.end(ran).await?;
    Ok(Exit::Ok)
}

impl Args {
    /// Makes the settings of all variants.
    pub(super) fn resolve(&self, given: &GivenOptions) -> Result<Setup, Failure> {
        let setup = self.sweep.resolve(given, self.repeat)?;
        let is_fitted = setup.on_delta().any(|variant| variant.config.fit.is_some());
        if is_fitted && self.resume {
            return Err(Failure::usage(
                "--commit-interval fit may choose another interval each time, so it can't go with \
                 --resume; give the interval of the earlier results",
            ));
        }
        Ok(setup)
    }

    /// Warns if messages wait longer for their commit than the objective allows. That is not an
    /// error, because a bench that misses its objective must still write results and exit with 4.
    fn warn_of_unreachable_objective(&self, setup: &Setup) {
        let objective = self.sweep.objective.all();
        let mut obstacles = Vec::new();
        for (index, variant) in setup.on_delta().enumerate() {
            if variant.config.fit.is_some() {
                continue;
            }
            // One interval is enough for `--slo`, and the first variant has the shortest.
            let required = if index == 0 {
                &objective
            } else {
                self.sweep.objective.asserted()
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
