//! The monthly cost of a run or a plan, with its range and its doubts.

use std::fmt;

use super::doubt::{BillFlaws, BillRange, dearest_third_usd};
use crate::base::amounts::dollars_between;
use crate::base::units::{Rate, Seconds};
use crate::cost::{Deployment, Traffic};
use crate::results::result::StepReport;

/// A bill of a short or uneven run may be off by this factor, because of the requests at the run's
/// start and end.
const ROUGH_FACTOR: f64 = 2.0;

/// What a month costs, in US dollars. It is shown as the range from [`Self::low_usd`] to
/// [`Self::high_usd`], and a limit on the cost must hold at the high end.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct MonthlyCost {
    /// The bill of the requests that a run has counted, or of a plan's least traffic.
    pub(crate) low_usd: f64,
    /// What the commits would add that a slow store didn't take.
    missing_commits_usd: f64,
    /// The most that missed polls would add. For a plan, this includes commits that lose a race.
    pub(crate) polling_usd: f64,
    /// What the most expensive third of an uneven run adds.
    unevenness_usd: f64,
    pub(crate) flaws: BillFlaws,
    /// Whether the cost holds only at the pace of its run, because the client ages.
    is_at_run_pace: bool,
}

impl MonthlyCost {
    pub(crate) fn of_run(step: &StepReport) -> Self {
        let low_usd = counted_usd(step);
        let all_commits_usd = step
            .fewer_commits
            .map_or(low_usd, |fewer| fewer.usd_per_month);
        let dearest_usd = dearest_third_usd(step).unwrap_or(0.0);
        Self {
            low_usd,
            missing_commits_usd: all_commits_usd - low_usd,
            polling_usd: step.polling_usd_per_month.unwrap_or(0.0),
            unevenness_usd: (dearest_usd - all_commits_usd).max(0.0),
            flaws: BillFlaws::of_run(step),
            is_at_run_pace: step.ages(),
        }
    }

    /// Like [`Self::of_run`], but `None` for a run on Kafka whose price wasn't given.
    pub(crate) fn if_known(step: &StepReport) -> Option<Self> {
        let cost = Self::of_run(step);
        let is_known = step.has_store() || cost.low_usd > 0.0;
        is_known.then_some(cost)
    }

    /// This cost with a lower low end, for a range that covers a cheaper run too.
    pub(crate) fn reaching_down_to(mut self, low_usd: f64) -> Self {
        self.unevenness_usd += self.low_usd - low_usd;
        self.low_usd = low_usd;
        self
    }

    pub(crate) fn high_usd(&self) -> f64 {
        self.ranked_usd() + self.unevenness_usd
    }

    /// The amount by which runs are ranked and compared with each other. It is the high end without
    /// the unevenness, since an uneven baseline would otherwise hide a regression.
    pub(crate) fn ranked_usd(&self) -> f64 {
        self.low_usd + self.missing_commits_usd + self.polling_usd
    }

    /// Whether the run was too short or too uneven for a reliable bill.
    pub(crate) fn is_rough(&self) -> bool {
        self.flaws.is_short || self.flaws.is_uneven
    }

    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_rough() || self.flaws.fewer_commits.is_some()
    }

    /// The prefix `~` if the cost is in doubt, and otherwise an empty string.
    pub(crate) fn mark(&self) -> &'static str {
        if self.is_in_doubt() { "~" } else { "" }
    }

    /// The words that follow the amount if it holds only at the pace of its run.
    pub(crate) fn pace(&self) -> &'static str {
        if self.is_at_run_pace {
            " at this pace"
        } else {
            ""
        }
    }

    /// The range in which the real bill lies, if the doubts about a rough bill are set aside.
    pub(crate) fn likely(&self) -> BillRange {
        BillRange {
            lowest: self.low_usd + self.missing_commits_usd,
            highest: self.high_usd(),
        }
    }

    /// The range in which the real bill lies, with room for all doubts.
    pub(crate) fn possible(&self) -> BillRange {
        let likely = self.likely();
        if !self.is_rough() {
            return likely;
        }
        BillRange {
            lowest: likely.lowest / ROUGH_FACTOR,
            highest: likely
                .highest
                .max(ROUGH_FACTOR * likely.lowest + self.polling_usd),
        }
    }

    /// Whether the real bill may lie on either side of `usd`.
    pub(crate) fn may_cross(&self, usd: f64) -> bool {
        let possible = self.possible();
        (possible.lowest..possible.highest).contains(&usd)
    }
}

/// Formats the cost as `$288`, `~$147 to $293` or `$288 at this pace`.
impl fmt::Display for MonthlyCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range = dollars_between(self.low_usd, self.high_usd());
        write!(f, "{}{range}{}", self.mark(), self.pace())
    }
}

/// The minimum cost of a run; `None` if it has no bill, or if its client ages and so has no steady
/// number of commits.
pub(crate) fn minimum_usd(step: &StepReport) -> Option<f64> {
    if step.ages() {
        return None;
    }
    Some(step.bill?.floor.total())
}

/// The bill of the requests that a run has sent. An older result has only its `cost`.
pub(super) fn counted_usd(step: &StepReport) -> f64 {
    match &step.bill {
        Some(bill) => bill.usd_per_month,
        None => step.cost.usd_per_month(),
    }
}

/// The part of a run's bill that is for requests.
pub(crate) fn counted_requests_usd(step: &StepReport) -> f64 {
    match &step.bill {
        Some(bill) => bill.requests_usd(),
        None => step.cost.requests_usd_per_month + step.cost.retention_usd_per_month.unwrap_or(0.0),
    }
}

/// The traffic of a workload at its billed rate, and the cost of that traffic.
#[derive(Clone, Debug)]
pub(crate) struct PricedTraffic {
    pub(crate) deployment: Deployment,
    pub(crate) rate: Rate,
    pub(crate) traffic: Traffic,
    pub(in crate::cost) source: TrafficSource,
    pub(crate) cost: MonthlyCost,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::cost) enum TrafficSource {
    Counted,
    /// The traffic is the least that the workload can have.
    Planned,
}

impl PricedTraffic {
    pub(crate) fn of_run(deployment: &Deployment, step: &StepReport) -> Self {
        let mut paced = deployment.paced_like(step);
        let traffic = Traffic::billed(step, deployment);
        if let Some(messages) = deployment.messages.counted_in(step) {
            paced.messages = messages.in_files_of(&traffic);
        }
        Self {
            deployment: paced,
            rate: deployment.billed_rate(step.rate),
            traffic,
            source: TrafficSource::Counted,
            cost: MonthlyCost::of_run(step),
        }
    }

    /// Prices the `least` traffic that a plan has calculated for a billed `rate`.
    pub(crate) fn of_plan(deployment: &Deployment, rate: Rate, least: Traffic) -> Self {
        let bill = TrafficSource::Planned.bill(deployment, least);
        Self {
            deployment: Deployment {
                messages: deployment.messages.in_files_of(&least),
                ..deployment.clone()
            },
            rate,
            traffic: least,
            source: TrafficSource::Planned,
            cost: MonthlyCost {
                low_usd: bill.lowest,
                polling_usd: bill.highest - bill.lowest,
                ..MonthlyCost::default()
            },
        }
    }

    /// The same traffic with this retention, unless it has one.
    pub(crate) fn or_retention(&self, retention: Seconds) -> Self {
        let mut deployment = self.deployment.clone();
        deployment.retention.get_or_insert(retention);
        self.repriced(deployment, self.traffic)
    }

    /// The same traffic with data files that zstd has compressed; `None` if their size is unknown.
    pub(crate) fn with_zstd(&self) -> Option<Self> {
        let traffic = self.traffic.with_larger_files(self.deployment.zstd_share?);
        Some(self.repriced(self.deployment.clone(), traffic))
    }

    fn repriced(&self, deployment: Deployment, traffic: Traffic) -> Self {
        let before = self.deployment.charges(&self.traffic).total();
        let after = deployment.charges(&traffic).total();
        let mut cost = self.cost.clone();
        // A stored bill may lack a charge, and that must not be subtracted from it.
        let least_usd = after.min(cost.low_usd);
        cost.low_usd = least_usd.max(cost.low_usd + after - before);
        Self {
            deployment,
            traffic,
            cost,
            ..*self
        }
    }
}

impl TrafficSource {
    /// The bill for traffic from this source.
    pub(super) fn bill(self, deployment: &Deployment, traffic: Traffic) -> BillRange {
        let most_traffic = match self {
            Self::Counted => traffic,
            Self::Planned => deployment.most_traffic(traffic),
        };
        BillRange {
            lowest: deployment.charges(&traffic).total(),
            highest: deployment.charges(&most_traffic).total(),
        }
    }
}
