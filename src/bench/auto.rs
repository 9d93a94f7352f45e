//! `--duration auto`: looks at a running rate now and then, and says when its objective is decided.

use crate::analysis::Assertion;
use crate::measure::{Sections, Trend};
use crate::model::units::Rate;

/// The time of the first look, in seconds after the start.
const FIRST_SECONDS: f64 = 10.0;
/// Each look is another chance to be wrong. So looks become rarer by this factor, and use a higher
/// confidence than the result does.
const SPACING: f64 = 1.2;
const CONFIDENCE: f64 = 0.99;

pub(super) struct StoppingRule {
    objective: Vec<Assertion>,
    next_seconds: f64,
}

impl StoppingRule {
    pub(super) fn new(objective: &[Assertion], rate: Rate) -> Self {
        let objective = objective
            .iter()
            .filter(|one| one.applies_to(Some(rate)))
            .cloned()
            .collect();
        Self {
            objective,
            next_seconds: FIRST_SECONDS,
        }
    }

    /// Whether the run may end, `seconds` after its start. Always false while no look is due.
    pub(super) fn is_decided(
        &mut self,
        seconds: f64,
        sections: &Sections,
        trend: impl FnOnce() -> Trend,
    ) -> bool {
        if seconds < self.next_seconds {
            return false;
        }
        self.next_seconds = seconds * SPACING;
        let limits = || {
            self.objective
                .iter()
                .filter(|one| one.bounded_percentile().is_some())
        };
        let bounds = sections.bounds(
            limits()
                .filter_map(Assertion::bounded_percentile)
                .chain([99.0]),
            CONFIDENCE,
        );
        let sure: Vec<_> = limits()
            .map(|one| one.is_surely_met(&bounds, 0.0))
            .collect();
        match trend() {
            Trend::Growing { .. } => true,
            _ if sure.contains(&Some(false)) => true,
            Trend::Unknown => false,
            // Without an objective, the question is what the p99 is.
            Trend::Level if self.objective.is_empty() => {
                bounds.iter().any(|p99| p99.high_us.is_some())
            }
            Trend::Level => !sure.contains(&None),
        }
    }
}
