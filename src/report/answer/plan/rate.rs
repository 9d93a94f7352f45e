//! One planned rate of one variant, and what may be said about it.

use super::forecast::Reach;
use crate::cost::plan::{Plan, RatePlan};
use crate::cost::{Cheaper, Recommendation};
use crate::judge::assessment::Decision;
use crate::judge::workload::planned_workload_clause;
use crate::report::answer::money::CostFinding;
use crate::report::answer::money::basis::storage_in_words;
use crate::report::answer::setting::roles_in_words;
use crate::spec::assertion::Assertion;
use crate::spec::setting::Setting;

#[derive(Clone, Copy)]
pub(crate) struct PlannedRate<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) rate: &'a RatePlan,
    /// Whether the settings may meet the objective, on a table that can take their commits. Other
    /// settings get no winner and no break-even.
    pub(crate) is_viable: bool,
}

impl<'a> PlannedRate<'a> {
    /// All rates of the first plan, then those of the second, and so on.
    pub(crate) fn all(plans: &'a [Plan], objective: &[Assertion]) -> Vec<Self> {
        let mut all = Vec::new();
        for plan in plans {
            for rate in &plan.rates {
                let mut limits = objective.iter().filter(|limit| limit.applies_to(rate.rate));
                let misses = limits.any(|limit| {
                    Reach::new(limit, plan, rate).decision() == Some(Decision::Missed)
                });
                let is_viable = !misses
                    && rate.crowded_table.is_none()
                    && plan.info.spec.topic.limit_of_handlers(rate.rate).is_none();
                all.push(Self {
                    plan,
                    rate,
                    is_viable,
                });
            }
        }
        all
    }

    pub(crate) fn cheaper(self) -> Option<Cheaper> {
        if !self.is_viable {
            return None;
        }
        self.rate.costs.cheaper().ok()
    }

    /// The side to take and its conditions; `None` unless one side is clearly cheaper.
    pub(crate) fn recommendation(self) -> Option<Recommendation> {
        self.cheaper()?;
        self.rate.costs.recommendation(&self.plan.variant)
    }

    /// The name of the prices, without their region.
    pub(crate) fn store_name(self) -> &'a str {
        let name = &self.plan.info.pricing.prices.name;
        name.split([',', '(']).next().unwrap_or(name).trim_end()
    }

    pub(super) fn variant_name(self) -> String {
        let variant = &self.plan.variant;
        if variant.has_only(Setting::CommitInterval) {
            return format!("a commit interval of {variant}");
        }
        variant.to_string()
    }

    pub(super) fn is_billed_at_average(self) -> bool {
        self.rate.costs.store.rate < self.rate.rate
    }

    /// The rate that the amounts are for: `an average of 1,500 messages/s`.
    fn billed_rate(self) -> String {
        let rate = self.rate.costs.store.rate.grouped();
        if self.is_billed_at_average() {
            return format!("an average of {rate} messages/s");
        }
        format!("{rate} messages/s")
    }

    pub(super) fn finding(self) -> CostFinding {
        CostFinding::calculated(self.rate.costs.clone(), "the store")
    }

    /// What the amounts are for: `1,500 messages/s, uncompressed, kept for 7 d`.
    pub(super) fn basis(self) -> String {
        let deployment = &self.rate.costs.store.deployment;
        let storage = storage_in_words(&deployment.messages, deployment.retention_seconds());
        format!("{}, {storage}", self.billed_rate())
    }

    /// The messages and the processes, as a clause.
    pub(super) fn workload(self) -> String {
        let info = &self.plan.info;
        let workload = planned_workload_clause(&info.with_group_commit(self.rate.group_commit));
        format!("{workload}; {}", roles_in_words(info))
    }
}
