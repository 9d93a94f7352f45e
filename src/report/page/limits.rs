//! The limits that are drawn across a chart: the objective, and the price of a broker.

use super::chart::Limit;
use crate::base::units::Rate;
use crate::judge::Sweep;
use crate::spec::assertion::Assertion;

/// The rates that a chart shows. A limit is drawn only if it applies to all of them.
#[derive(Clone, Copy)]
pub(super) enum ShownRates {
    All,
    Only(Rate),
}

impl ShownRates {
    pub(super) fn include(self, rate: Rate) -> bool {
        match self {
            Self::All => true,
            Self::Only(only) => only == rate,
        }
    }
}

/// The objective's limits of the latency, in milliseconds.
pub(super) fn latency_limits(sweeps: &[Sweep], rates: ShownRates) -> Vec<Limit> {
    objective_limits(sweeps, rates, |condition| {
        condition.max_seconds().map(|seconds| seconds * 1e3)
    })
}

/// The objective's limits of the cost.
pub(super) fn cost_limits(sweeps: &[Sweep], rates: ShownRates) -> Vec<Limit> {
    objective_limits(sweeps, rates, Assertion::max_usd)
}

/// Builds a threshold line for each distinct assertion in the objectives. `max_of` extracts the
/// threshold, or returns `None` to skip the assertion.
fn objective_limits(
    sweeps: &[Sweep],
    rates: ShownRates,
    max_of: fn(&Assertion) -> Option<f64>,
) -> Vec<Limit> {
    let mut limits = Vec::new();
    for condition in sweeps.iter().flat_map(|sweep| sweep.objective()) {
        let applies = match rates {
            ShownRates::All => condition.applies_to_all_rates(),
            ShownRates::Only(rate) => condition.applies_to(rate),
        };
        if !applies {
            continue;
        }
        let Some(max) = max_of(condition) else {
            continue;
        };
        let limit = Limit {
            name: format!("objective: {condition:#}"),
            at: max,
            is_vertical: false,
        };
        if !limits.contains(&limit) {
            limits.push(limit);
        }
    }
    limits
}
