//! What a plan can tell about the objective before anything is measured.

use crate::cost::plan::{Plan, RatePlan};
use crate::judge::assessment::Decision;
use crate::judge::fit::interval_within;
use crate::spec::assertion::Assertion;
use crate::spec::info::Fitted;

/// Whether a plan can meet a limit. The variants are ordered from the worst news to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub(super) enum Reach {
    #[strum(to_string = "is out of reach with these options")]
    TooExpensive,
    #[strum(to_string = "needs more or faster handlers")]
    TooFewHandlers,
    #[strum(to_string = "is met by no commit interval on this store model")]
    SlowStore,
    #[strum(to_string = "needs a shorter commit interval; let --commit-interval fit choose it")]
    TooSlow,
    #[strum(to_string = "depends on how often consumers poll")]
    DependsOnPolls,
    #[strum(to_string = "is untested")]
    Unknown,
    #[strum(to_string = "is within reach")]
    Within,
}

impl Reach {
    pub(super) fn new(limit: &Assertion, plan: &Plan, rate: &RatePlan) -> Self {
        let store = &rate.costs.store;
        let topic = &plan.info.spec.topic;
        if limit.latency_limit().is_some() && topic.limit_of_handlers(rate.rate).is_some() {
            return Self::TooFewHandlers;
        }
        if plan.info.origin.fit == Some(Fitted::Shortest) && is_tightest(limit, plan) {
            return Self::SlowStore;
        }
        if let Some(latency) = limit.latency_limit()
            && plan.info.origin.fit.is_none()
            && latency.rules_out(store.deployment.commit_seconds)
        {
            return Self::TooSlow;
        }
        match limit.max_usd() {
            Some(max_usd) if store.cost.low_usd > max_usd => Self::TooExpensive,
            Some(max_usd) if store.cost.may_cross(max_usd) => Self::DependsOnPolls,
            Some(_) => Self::Within,
            None => Self::Unknown,
        }
    }

    fn depends_on_rate(self) -> bool {
        matches!(
            self,
            Self::TooExpensive | Self::TooFewHandlers | Self::DependsOnPolls
        )
    }

    /// `None` if only a bench can judge the limit.
    pub(super) fn decision(self) -> Option<Decision> {
        match self {
            Self::TooExpensive | Self::TooFewHandlers | Self::SlowStore | Self::TooSlow => {
                Some(Decision::Missed)
            }
            Self::DependsOnPolls => Some(Decision::Undecided),
            Self::Unknown => None,
            Self::Within => Some(Decision::Met),
        }
    }
}

/// What a plan predicts for one limit of the objective.
pub(super) struct Forecast<'a> {
    pub(super) plan: &'a Plan,
    pub(super) limit: &'a Assertion,
    /// The worst prediction for this limit among the planned rates.
    pub(super) reach: Reach,
    /// The first rate to which that worst prediction applies.
    rate: &'a RatePlan,
}

impl<'a> Forecast<'a> {
    /// The forecast of each plan for each limit of the objective, worst first.
    pub(super) fn all(plans: &'a [Plan], objective: &'a [Assertion]) -> Vec<Self> {
        let mut forecasts = Vec::new();
        for plan in plans {
            for limit in objective.iter().filter(|condition| condition.is_limit()) {
                forecasts.extend(Self::new(plan, limit));
            }
        }
        forecasts.sort_by_key(|forecast| forecast.reach);
        forecasts
    }

    /// Returns `None` if the limit applies to none of the rates.
    fn new(plan: &'a Plan, limit: &'a Assertion) -> Option<Self> {
        plan.rates
            .iter()
            .filter(|rate| limit.applies_to(rate.rate))
            .map(|rate| Self {
                plan,
                limit,
                reach: Reach::new(limit, plan, rate),
                rate,
            })
            .min_by_key(|forecast| forecast.reach)
    }

    pub(super) fn clause(&self) -> String {
        let Self { limit, reach, .. } = self;
        if reach.depends_on_rate() && self.plan.rates.len() > 1 {
            return format!("{limit:#} {reach} from {}/s on", self.rate.rate.grouped());
        }
        format!("{limit:#} {reach}")
    }
}

/// Whether this is the limit on latency that allows the shortest commit interval.
fn is_tightest(limit: &Assertion, plan: &Plan) -> bool {
    let interval = |limit: &Assertion| Some(interval_within(limit.latency_limit()?, 0.0));
    let conditions = plan.info.goals.conditions();
    let shortest = conditions.iter().filter_map(interval).reduce(f64::min);
    shortest.is_some() && interval(limit) == shortest
}
