//! The answer of a plan. Its table has all rates and variants. Its sentences are about the highest
//! rate of one variant: the cheapest of those that can be compared with Kafka.

mod break_even;
mod forecast;
mod headline;
mod notes;
mod rate;
mod tables;

use self::forecast::Forecast;
use super::wording::mark;
use super::{Table, Tone};
use crate::cost::plan::Plan;
use crate::judge::assessment::Decision;
use crate::spec::assertion::Assertion;

pub(crate) use rate::PlannedRate;

pub(crate) struct PlanAnswer<'a> {
    plans: &'a [Plan],
    forecasts: Vec<Forecast<'a>>,
    all: Vec<PlannedRate<'a>>,
    /// The highest rate of each variant, best first. The list is never empty.
    pub(crate) ranked: Vec<PlannedRate<'a>>,
    /// Whether the answer has all of its notes.
    pub(crate) is_verbose: bool,
    /// The settings of a file or a variable that the plan didn't use, as clauses.
    pub(crate) dropped_settings: &'a [String],
}

impl<'a> PlanAnswer<'a> {
    /// Returns `None` if nothing was planned.
    pub(crate) fn new(plans: &'a [Plan], objective: &'a [Assertion]) -> Option<Self> {
        let all = PlannedRate::all(plans, objective);
        let highest = all.last()?.rate.rate;

        let mut ranked = all.clone();
        ranked.retain(|planned| planned.rate.rate == highest);
        ranked.sort_by(|a, b| usd(*a).total_cmp(&usd(*b)));
        ranked.sort_by_key(|planned| (!planned.is_viable, !planned.rate.costs.is_fair()));
        Some(Self {
            plans,
            forecasts: Forecast::all(plans, objective),
            all,
            ranked,
            is_verbose: false,
            dropped_settings: &[],
        })
    }

    /// The rate and the variant that the sentences are about.
    pub(crate) fn featured(&self) -> PlannedRate<'a> {
        self.ranked[0]
    }

    /// Whether the sentences must name their variant.
    fn has_variants(&self) -> bool {
        self.plans.len() > 1
    }

    /// The forecast that decides the mark. Variants get a mark only if even the best isn't viable.
    fn deciding_forecast(&self) -> Option<&Forecast<'a>> {
        let featured = self.featured();
        if self.has_variants() && featured.is_viable {
            return None;
        }
        self.forecasts
            .iter()
            .find(|forecast| forecast.plan.variant == featured.plan.variant)
    }

    fn decision(&self) -> Option<Decision> {
        self.deciding_forecast()?.reach.decision()
    }

    pub(crate) fn mark(&self) -> char {
        mark(self.decision())
    }

    /// The tone of the mark. As for a bench, a met objective is no good news if the store may cost
    /// more than Kafka.
    pub(crate) fn tone(&self) -> Option<Tone> {
        match self.decision()? {
            Decision::Met if self.featured().rate.costs.may_cost_more() => None,
            decision => Some(Tone::of_decision(decision)),
        }
    }

    pub(crate) fn table(&self) -> Table {
        match self.all.as_slice() {
            [only] => tables::of_sides(*only),
            all => tables::of_rates(all),
        }
    }
}

fn usd(planned: PlannedRate) -> f64 {
    planned.rate.costs.store.cost.ranked_usd()
}
