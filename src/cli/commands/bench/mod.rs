//! `s3mq bench`, and `s3mq plan`, which takes the same options.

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
use crate::base::units::{Rate, count};
use crate::cli::parsing::given_options::{GivenOptions, OptionOrigin};
use crate::cli::parsing::vary;
use crate::console::terminal::eprint_warning;
use crate::run::bench::capacity::Capacity;
use crate::run::bench::duration::default_limit;
use crate::run::bench::sweep::{self, SweepOptions};
use crate::spec::options::{CommitInterval, MAX_UNTIL_DECIDED};
use crate::spec::setting::Setting;
use crate::spec::variant::distinct;
use rates::RateArgs;
use variants::VariantArgs;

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
        let rates = self.rates.resolve()?;
        let mut variants = variants::expand(given)?;
        let has_only_aging_client = variants
            .iter()
            .all(|variant| variant.args.run.client.client.ages());
        for variant in &mut variants {
            if variant.args.run.commit_intervals.is_fit {
                let longest = self.longest_fit()?;
                variant.args.run.commit_intervals.set(longest);
            }
            let follows_objective =
                self.length_follows_objective(variant, given) && !has_only_aging_client;
            self.limit_length(variant, &rates, follows_objective);
        }
        let mut setup = Setup::new(variants, given)?;
        setup.set_goals(&rates, &self.objective);
        Ok(setup)
    }

    /// The longest interval that a fit can choose. Fails if the other options allow no fit.
    fn longest_fit(&self) -> Result<CommitInterval, Failure> {
        if self.resume {
            return Err(Failure::usage(
                "--commit-interval fit may choose another interval each time, so it can't go with \
                 --resume; give the interval of the earlier results",
            ));
        }
        self.objective.longest_possible_interval().ok_or_else(|| {
            Failure::usage(
                "--commit-interval fit needs an objective on latency; give one, such as \
                 --slo 'p99<1s'",
            )
        })
    }

    /// Whether a run may last as long as its objective needs. Runs that are compared with each
    /// other, or that pause halfway, keep their fixed default.
    fn length_follows_objective(&self, variant: &VariantArgs, given: &GivenOptions) -> bool {
        let is_given = given.origin(Setting::Duration) != OptionOrigin::Default
            || given.varies(Setting::Duration.flag());
        let is_repeated = self.repeat > 1;
        let pauses = variant.args.run.consumer_pause.is_some();
        self.objective.has_slo_on_latency() && !is_given && !is_repeated && !pauses
    }

    /// Sets the limit of a run that lasts until its objective is decided.
    fn limit_length(&self, variant: &mut VariantArgs, rates: &[Rate], follows_objective: bool) {
        let args = &mut variant.args;
        let mut limit = MAX_UNTIL_DECIDED;
        if follows_objective {
            let spec = args.unchecked_spec(variant.transport);
            limit = default_limit(&self.objective.all(), rates, &spec);
            args.run.length = RunLength::Auto {
                max: limit,
                follows_objective: true,
            };
        }
        if let Some(&highest) = rates.last() {
            let within_memory = args.longest_run(highest, limit);
            args.run.length.limit_auto(within_memory);
        }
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
            if variant.config.fit.is_some() {
                continue;
            }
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
