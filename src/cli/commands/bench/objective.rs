//! `--slo` and `--assert`, which together are the objective of every command that runs or plans
//! rates.

use clap::Args;

use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::console::terminal::eprint_warning;
use crate::judge::fit::longest_possible;
use crate::run::bench::duration::check;
use crate::spec::RunSpec;
use crate::spec::assertion::{Assertion, parse_objective};
use crate::spec::options::CommitInterval;

#[derive(Debug, Args)]
pub(crate) struct ObjectiveArgs {
    /// The objective: each rate must be sustained and stay within this limit, such as p99<1s or
    /// cost<50
    ///
    /// Write a figure, one of <, <=, >, >= and =, and a limit. The figures of latency are max, mean
    /// and percentiles such as p99. The others are achieved (messages sent a second), cost (dollars
    /// a month), and lost, duplicated and unsent (numbers of messages). Even in a healthy run,
    /// achieved is slightly below the rate, so ask for 99 % of it. The exit code is 4 if the
    /// objective is missed. If variants differ only in commit interval, group commit or client,
    /// each rate needs only one of them that meets the objective. May be repeated
    #[arg(
        long,
        value_name = "FIGURE<LIMIT",
        value_parser = parse_objective
    )]
    slo: Vec<Assertion>,

    /// Add one condition to the objective: p99<1s, sustained, or 10k:p99<250ms
    ///
    /// Unlike --slo, a condition can be for a single rate, such as 10k above. It also doesn't make
    /// a bench require that the rate is sustained: add `--assert sustained` for that. With several
    /// variants, each of them must meet the condition. May be repeated
    #[arg(long = "assert", value_name = "FIGURE<LIMIT|sustained")]
    assertions: Vec<Assertion>,
}

impl ObjectiveArgs {
    /// The conditions of both options, each once.
    pub(crate) fn all(&self) -> Vec<Assertion> {
        let mut conditions = Vec::new();
        if !self.slo.is_empty() {
            conditions.push(Assertion::SUSTAINED);
        }
        for condition in self.slo.iter().chain(&self.assertions) {
            if !conditions.contains(condition) {
                conditions.push(condition.clone());
            }
        }
        conditions
    }

    pub(super) fn has_slo_on_latency(&self) -> bool {
        self.slo.iter().any(|limit| limit.latency_limit().is_some())
    }

    /// The longest commit interval at which the limits on latency could be met; `None` if there
    /// are none.
    pub(crate) fn longest_possible_interval(&self) -> Option<CommitInterval> {
        longest_possible(self.all().iter().filter_map(Assertion::latency_limit))
    }

    /// The conditions of `--assert` alone.
    pub(super) fn asserted(&self) -> &[Assertion] {
        &self.assertions
    }

    /// Drops the conditions that name a rate, with a warning. Such a condition is not an error,
    /// because a `--config` file that is shared with a bench may have it.
    pub(crate) fn only_for_all_rates(mut self) -> Self {
        let ignored = self
            .assertions
            .extract_if(.., |condition| !condition.applies_to_all_rates());
        for condition in ignored {
            eprint_warning(&format!(
                "--assert '{}' is ignored: it is about one rate of a bench",
                condition.to_text()
            ));
        }
        self
    }

    /// Fails if no run of these rates could meet the objective.
    pub(crate) fn check(&self, spec: &RunSpec, rates: &[Rate]) -> Result<(), Failure> {
        check("--slo", &self.slo, rates, spec)?;
        check("--assert", &self.assertions, rates, spec)
    }
}
