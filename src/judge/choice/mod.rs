//! The choice among the candidates for one topic: our client, the `deltalake` library and Kafka.
//! [`Recommendation`] has the rule. This file says which runs take part, and how sure the result is.

use super::assessment::{Decision, UndecidedReason};
use super::run::Run;
use super::sweep::Sweep;
use crate::base::units::Rate;
use crate::cost::{Bills, Obstacle, Offer, Price, PricedTraffic, Recommendation};
use crate::spec::variant::distinct;

/// What to take at one rate. A pick's id is the index of its sweep among all sweeps.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) rate: Rate,
    /// `None` if no candidate passes, or if one that hasn't passed may still win.
    pub(crate) recommendation: Option<Recommendation>,
    /// The undecided sweep that would win by passing.
    pub(crate) rival: Option<usize>,
    pub(crate) undecided_reason: Option<UndecidedReason>,
    /// Why Kafka's price doesn't count.
    pub(crate) obstacle: Option<Obstacle>,
}

/// Whether these sweeps hold several candidates for one topic against an objective.
pub(crate) fn are_candidates(sweeps: &[Sweep]) -> bool {
    let on_store = sweeps
        .iter()
        .filter(|sweep| sweep.first().measured.has_store());
    let topics = distinct(on_store.map(|sweep| sweep.variant.workload()));
    let systems = distinct(sweeps.iter().map(|sweep| sweep.info().spec.client()));
    let has_objective = sweeps.iter().all(|sweep| !sweep.objective().is_empty());
    topics.len() == 1 && systems.len() > 1 && has_objective
}

impl Choice {
    /// The sweeps must be [candidates](are_candidates).
    pub(super) fn new(sweeps: &[Sweep], rate: Rate) -> Self {
        let mut choice = Self::empty(rate);
        let mut runs = Vec::new();
        for (index, sweep) in sweeps.iter().enumerate() {
            if let Some(run) = sweep.run_at(rate)
                && sweep.carries_topic()
            {
                runs.push((index, run));
            }
        }
        // Of equals, the first is taken, and our client has the only steady cost on a store.
        runs.sort_by_key(|(_, run)| run.info.spec.queue().is_none());
        choice.obstacle = runs
            .iter()
            .find_map(|(_, run)| run.cost_comparison()?.obstacle_of_prices());

        let mut offers = Vec::new();
        let mut rivals = Vec::new();
        for (index, run) in runs {
            let mut offer = choice.offer(index, run);
            if run.assessment.passes() {
                offers.push(offer);
            } else if run.assessment.decision() == Decision::Undecided {
                offer.p99_seconds = lowest_possible_p99(run);
                rivals.push(offer);
            }
        }
        let Some(recommendation) = Recommendation::new(&offers, Bills::Likely) else {
            return choice;
        };

        let reason_of = |index: usize| sweeps[index].run_at(rate)?.assessment.undecided_reason();
        if let Some(rival) = rivals.iter().find(|rival| would_win(rival, &offers)) {
            choice.rival = Some(rival.id);
            choice.undecided_reason = reason_of(rival.id);
            return choice;
        }
        let picks = recommendation.ids();
        choice.undecided_reason = picks.iter().find_map(|&index| reason_of(index));
        let with_doubts = Recommendation::new(&offers, Bills::Possible);
        if with_doubts.is_some_and(|other| other.ids() != picks) {
            choice
                .undecided_reason
                .get_or_insert(UndecidedReason::CloseCosts);
        }
        choice.recommendation = Some(recommendation);
        choice
    }

    /// A choice that recommends nothing.
    pub(super) fn empty(rate: Rate) -> Self {
        Self {
            rate,
            recommendation: None,
            rival: None,
            undecided_reason: None,
            obstacle: None,
        }
    }

    /// The indices of the sweep to take, and of the one for the other case.
    pub(crate) fn picks(&self) -> Vec<usize> {
        self.recommendation
            .iter()
            .flat_map(Recommendation::ids)
            .collect()
    }

    /// The line that `--json` ends with.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let mut fields = Recommendation::to_json(self.recommendation.as_ref());
        fields["rate"] = serde_json::json!(self.rate);
        fields["is_decided"] = self.is_decided().into();
        serde_json::json!({ "choice": fields })
    }

    fn is_decided(&self) -> bool {
        self.recommendation.is_some() && self.undecided_reason.is_none()
    }

    fn offer(&self, index: usize, run: &Run) -> Offer {
        let deployment = &run.deployment;
        let has_store = run.measured.has_store();
        let price = match &run.kafka_side {
            _ if has_store => Price::of_store(PricedTraffic::of_run(deployment, &run.measured)),
            Some(side) if self.obstacle.is_none() => {
                Price::of_kafka(side.clone(), run.billed_rate())
            }
            _ => Price::Unknown,
        };
        Offer {
            id: index,
            variant: run.info.origin.variant.clone(),
            price,
            p99_seconds: run.percentile(99.0).unwrap_or(f64::INFINITY),
            is_measured_elsewhere: run.is_measured_elsewhere(),
        }
    }
}

fn would_win(rival: &Offer, offers: &[Offer]) -> bool {
    let mut all = offers.to_vec();
    all.push(rival.clone());
    Recommendation::new(&all, Bills::Likely).is_some_and(|found| found.ids().contains(&rival.id))
}

/// The p99 that an undecided run might have in a longer run, or on a faster machine.
fn lowest_possible_p99(run: &Run) -> f64 {
    match run.measured.bounds(99.0) {
        Some(bounds) if !run.assessment.is_held_back() => bounds.low_us as f64 / 1e6,
        _ => run.info.commit_wait_seconds(run.rate()),
    }
}

#[cfg(test)]
mod tests;
