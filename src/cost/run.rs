//! Prices the traffic that a run has counted.

use super::bill::counted::steady_cost;
use super::bill::doubt::is_uneven;
use super::{Deployment, Messages, MonthlyCost, Traffic};
use crate::results::cost::Load;
use crate::results::cost::bill::{Bill, Loads};
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;

/// Fills in the monthly costs of a run that has just ended.
pub(crate) fn add_costs(
    step: &mut StepReport,
    info: &RunInfo,
    loads_in_thirds: Option<[Loads; 3]>,
) {
    bill_counted_traffic(step, info);
    if let Some(thirds) = loads_in_thirds
        && let Some(deployment) = Deployment::of_run(info)
    {
        step.thirds_usd_per_month = Some(thirds.map(|loads| deployment.usd_with(step, loads)));
    }
    add_unmeasured_costs(step, info);
}

/// Prices the requests and bytes that a run has counted, for the topic of `info`.
pub(crate) fn bill_counted_traffic(step: &mut StepReport, info: &RunInfo) {
    step.cost = steady_cost(info, step);
    step.bill = Deployment::of_run(info).and_then(|deployment| deployment.measured_bill(step));
}

/// Bills an older result for its whole payload file, and not only for the records that it has sent.
/// The file may be gone, so only the sizes of the records are compared.
pub(crate) fn bill_whole_payload_file(step: &mut StepReport, info: &RunInfo) {
    let has_file = info.spec.topic.payload_file.is_some() && step.has_store();
    if !has_file || step.whole_file_factor.is_some() {
        return;
    }
    let factor = Messages::new(info).size_factor_in(step).recip();
    // A run that has sent the records evenly keeps its stored bill.
    if (factor - 1.0).abs() > 0.01 {
        step.whole_file_factor = Some(factor);
        bill_counted_traffic(step, info);
    }
}

/// Adds what the priced store would charge beyond the measured bill, unless `step` has that.
pub(crate) fn add_unmeasured_costs(step: &mut StepReport, info: &RunInfo) {
    // These additions are calculated from the requests that s3mq's own client would send.
    if info.spec.ages() {
        return;
    }
    let Some(deployment) = Deployment::of_run(info) else {
        return;
    };

    let lacks_polls = deployment.tariff.bill_lacks_polls(step) && step.producer.files > 0;
    if step.polling_usd_per_month.is_none() && lacks_polls {
        step.polling_usd_per_month = Some(deployment.polling_usd(step));
    }

    // An undisturbed run on the priced store shows what that store really takes.
    let is_disturbed = info.environment.store_traits.has_faults
        || step.producer.store_stalls.count > 0
        || step.latency_shift.is_some()
        || is_uneven(step);
    if step.fewer_commits.is_none() && (is_disturbed || !deployment.tariff.is_on_priced_store) {
        step.fewer_commits = deployment.fewer_commits(step, info.price_basis.priced_fit);
    }
}

impl Deployment {
    /// Calculates the monthly bill from a measured run. Returns `None` if the result doesn't break
    /// its requests down by purpose.
    pub(crate) fn measured_bill(&self, step: &StepReport) -> Option<Bill> {
        if step.loads.is_some() {
            let traffic = Traffic::billed(step, self);
            let rate = self.billed_rate(step.rate);
            Some(self.paced_like(step).bill(&traffic, rate))
        } else {
            None
        }
    }

    /// Recalculates a run's monthly cost in dollars, with `loads` in place of its measured
    /// requests.
    fn usd_with(&self, step: &StepReport, loads: Loads) -> f64 {
        let changed = StepReport {
            loads: Some(loads),
            ..step.clone()
        };
        let traffic = Traffic::billed(&changed, self);
        self.paced_like(step).charges(&traffic).total()
    }

    /// An upper bound on the monthly dollars that polling would add to a run that used commit
    /// notifications. It prices the difference between the predicted maximum of GETs and LISTs on
    /// the log and the number that the run sent.
    fn polling_usd(&self, step: &StepReport) -> f64 {
        let deployment = self.paced_like(step);
        let sent = Traffic::billed(step, self);
        let least = deployment.least_traffic(sent.messages, sent.files, sent.entries.objects);
        let most = deployment.most_traffic(least);

        let missing = most.loads.log().minus(sent.loads.log()).at_least_zero();
        let polls = Load {
            gets: missing.gets,
            lists: missing.lists,
            ..Load::default()
        };
        let no_kms_calls = Load::default();
        self.usd_per_month(polls, no_kms_calls)
    }

    /// The part of a rate's monthly cost that is for KMS; `None` if the store doesn't call KMS.
    pub(crate) fn kms_usd(&self, step: &StepReport) -> Option<f64> {
        let traffic = Traffic::billed(step, self);
        let mut kms_calls = traffic.kms_loads().total();
        // An older result has no bill, and its cost lacks the calculated requests of retention.
        if step.bill.is_some() {
            kms_calls = kms_calls + self.retention_load(&traffic);
        }

        let no_requests = Load::default();
        let usd = self.usd_per_month(no_requests, kms_calls);
        self.tariff.kms_per_million.is_some().then_some(usd)
    }
}

/// The key for sorting runs by cost. Dollars are compared first. The number of requests breaks a
/// tie, as on a store whose requests are free.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
pub(crate) struct Expense {
    pub(crate) usd_per_month: f64,
    pub(crate) requests_per_second: f64,
}

pub(crate) fn expense(step: &StepReport) -> Expense {
    let mut requests_per_second = Traffic::measured(step).load().requests();
    if let Some(fewer) = step.fewer_commits {
        requests_per_second *= fewer.expected_per_second / fewer.measured_per_second;
    }
    Expense {
        usd_per_month: MonthlyCost::of_run(step).ranked_usd(),
        requests_per_second,
    }
}
