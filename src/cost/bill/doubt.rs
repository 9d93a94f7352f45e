//! How far the bill of a run can be trusted.

use super::monthly::counted_usd;
use crate::results::result::{FewerCommits, Outcome, StepReport};

/// A smaller difference makes no bill cheaper.
pub(in crate::cost) const CENT: f64 = 0.01;

/// The number of data files that each producer must write for a reliable bill. A bill leaves out
/// the run's first third, and a consumer begins to prefetch files only after five commits.
pub(crate) const FILES_FOR_A_BILL: f64 = 15.0;
/// The number grows to this one as producers compete for versions. Each conflict costs requests,
/// and the number of conflicts takes longer to average out.
const FILES_FOR_A_CONTENDED_BILL: f64 = 40.0;
/// With this many conflicts per commit, a run needs `FILES_FOR_A_CONTENDED_BILL` files.
const FULL_CONTENTION: f64 = 0.25;

/// The relative tolerance within which a run counts as steady. It applies to the bill of each third
/// of the run against the overall bill, and to the achieved rate against the target rate.
const STEADY_TOLERANCE: f64 = 0.08;
/// The dearest third of a steady run costs at most this many times as much as the cheapest. After a
/// change of the store, the overall bill lies between the two, and can be near enough to both.
const MAX_RATIO_OF_THIRDS: f64 = 1.1;

/// The ways in which a run differs from the long and steady one that a month's bill assumes. A bill
/// without requests has none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct BillFlaws {
    pub(crate) fewer_commits: Option<FewerCommits>,
    pub(crate) is_short: bool,
    /// Whether the cost varied during a run that was long enough.
    pub(crate) is_uneven: bool,
}

impl BillFlaws {
    pub(super) fn of_run(step: &StepReport) -> Self {
        if !pays_for_requests(step) {
            return Self::default();
        }
        Self {
            fewer_commits: step.fewer_commits,
            is_short: is_short(step),
            is_uneven: !is_short(step) && is_unexpectedly_uneven(step),
        }
    }
}

/// Whether a run was too short or too uneven to predict a long one, whatever its requests cost.
pub(crate) fn has_rough_traffic(step: &StepReport) -> bool {
    is_short(step) || is_uneven(step)
}

fn pays_for_requests(step: &StepReport) -> bool {
    step.verdict.outcome == Outcome::Sustained && step.cost.requests_usd_per_month > 0.0
}

/// Whether a run wrote too few files for a reliable bill, or never reached a steady state.
fn is_short(step: &StepReport) -> bool {
    let conflicts_per_commit = step.producer.conflicts as f64 / step.producer.commits.max(1) as f64;
    let contention = (conflicts_per_commit / FULL_CONTENTION).min(1.0);
    let needed_files = FILES_FOR_A_BILL.max(contention * FILES_FOR_A_CONTENDED_BILL);
    let has_few_files = (step.producer.files as f64) < needed_files * step.producers.len() as f64;
    // Older results, which have no `bill`, record no steady state however long they ran.
    let lacks_steady_state = step.bill.is_some() && !step.has_steady_state();
    has_few_files || lacks_steady_state
}

/// Whether the cost varied during the run, or the run deviated from its target rate. Typical causes
/// are a stall, a change in the store's speed, and random arrivals.
pub(crate) fn is_uneven(step: &StepReport) -> bool {
    let is_off = |value: f64, expected: f64| (value / expected - 1.0).abs() > STEADY_TOLERANCE;
    let has_uneven_third = step
        .thirds_usd_per_month
        .is_some_and(|thirds| thirds.iter().any(|&usd| is_off(usd, counted_usd(step))));
    let do_thirds_differ = range_of_thirds(step)
        .is_some_and(|range| range.highest > MAX_RATIO_OF_THIRDS * range.lowest);
    // With random arrivals, a run that ends early can deviate from its target rate.
    let misses_rate = step
        .producer
        .achieved_rate
        .is_some_and(|achieved| is_off(achieved, step.rate.per_second()));
    has_uneven_third || do_thirds_differ || misses_rate
}

/// Whether a run was uneven, although a repetition may be steady. A client that ages slows down in
/// every run.
fn is_unexpectedly_uneven(step: &StepReport) -> bool {
    is_uneven(step) && !step.ages()
}

/// A range of monthly bills, in dollars.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct BillRange {
    pub(crate) lowest: f64,
    pub(crate) highest: f64,
}

impl BillRange {
    /// Whether all of this range lies more than a cent below the `other`.
    pub(crate) fn is_below(self, other: Self) -> bool {
        self.highest + CENT < other.lowest
    }
}

/// The bills of a run's cheapest and dearest third; `None` for older results.
pub(crate) fn range_of_thirds(step: &StepReport) -> Option<BillRange> {
    let mut thirds = step.thirds_usd_per_month?;
    thirds.sort_by(f64::total_cmp);
    let [lowest, _, highest] = thirds;
    Some(BillRange { lowest, highest })
}

/// The bill of the most expensive third of an uneven run; `None` for a steady run. That third
/// counts, because a stalled store gets fewer requests and so seems cheaper.
pub(super) fn dearest_third_usd(step: &StepReport) -> Option<f64> {
    if !pays_for_requests(step) || !is_unexpectedly_uneven(step) {
        return None;
    }
    range_of_thirds(step).map(|range| range.highest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::nothing_measured;

    #[test]
    fn thirds_that_are_near_the_whole_may_be_too_far_from_each_other() {
        let mut step = nothing_measured();
        step.cost.requests_usd_per_month = 100.0;
        step.thirds_usd_per_month = Some([100.0, 96.0, 104.0]);
        assert!(!is_uneven(&step));
        step.thirds_usd_per_month = Some([100.0, 94.0, 106.0]);
        assert!(is_uneven(&step));
    }
}
