//! The rates and the objective of `bench` and `plan`, and the variants that they make.

use clap::Args;

use super::rates::RateArgs;
use super::variants::{self, VariantArgs};
use super::{ObjectiveArgs, RunLength, Setup};
use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::cli::parsing::entry::OptionOrigin;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::vary;
use crate::run::bench::duration::default_limit;
use crate::spec::options::{CommitInterval, MAX_UNTIL_DECIDED};
use crate::spec::setting::Setting;

#[derive(Debug, Args)]
#[command(arg = vary::option())]
pub(super) struct SweepArgs {
    #[command(flatten)]
    rates: RateArgs,

    #[command(flatten)]
    pub(super) objective: ObjectiveArgs,
}

impl SweepArgs {
    /// Makes the settings of all variants, each of which is run `repeat` times.
    pub(super) fn resolve(&self, given: &GivenOptions, repeat: u16) -> Result<Setup, Failure> {
        let rates = self.rates.resolve()?;
        let mut variants = variants::expand(given)?;
        let has_only_aging_client = variants
            .iter()
            .all(|variant| variant.args.run.client.client.ages());
        // Runs that are compared with each other, or that pause halfway, keep their fixed default.
        let may_follow_objective = self.objective.has_slo_on_latency()
            && given.origin(Setting::Duration) == OptionOrigin::Default
            && repeat == 1
            && !has_only_aging_client;

        for variant in &mut variants {
            if variant.args.run.commit_intervals.is_fit {
                let longest = self.longest_fit()?;
                variant.args.run.commit_intervals.set(longest);
            }
            let pauses = variant.args.run.consumer_pause.is_some();
            self.limit_length(variant, &rates, may_follow_objective && !pauses);
        }
        let mut setup = Setup::new(variants, given)?;
        setup.set_goals(&rates, &self.objective);
        if let Some(&highest) = rates.last() {
            setup.warn_of_average_above(highest);
        }
        Ok(setup)
    }

    /// The longest interval that a fit can choose.
    fn longest_fit(&self) -> Result<CommitInterval, Failure> {
        self.objective.longest_possible_interval().ok_or_else(|| {
            Failure::usage(
                "--commit-interval fit needs an objective on latency; give one, such as \
                 --slo 'p99<1s', or try a list of intervals such as 100ms,300ms",
            )
        })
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
}
