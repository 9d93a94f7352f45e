//! The choice among the candidates for one topic: our client, the `deltalake` library and Kafka.

use super::contest::Contest;
use super::doubt::DoubtKind;
use super::sweep::Sweep;
use crate::base::units::Rate;
use crate::cost::{Condition, Obstacle, Recommendation};
use crate::spec::variant::distinct;

/// What to take at one rate. A pick's id is the index of its sweep among all sweeps.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) rate: Rate,
    /// `None` if no candidate passes, or if one that hasn't passed may still win.
    pub(crate) recommendation: Option<Recommendation>,
    /// The undecided sweep that would win by passing.
    pub(crate) rival: Option<usize>,
    pub(crate) undecided_reason: Option<DoubtKind>,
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
        let mut candidates: Vec<_> = (0..sweeps.len()).collect();
        candidates.retain(|&index| sweeps[index].carries_topic());
        let Some(contest) = Contest::new(sweeps, &candidates, rate) else {
            return choice;
        };

        choice.obstacle = contest.obstacle;
        choice.rival = contest.undecided_rivals.first().copied();
        if let Some(rival) = choice.rival.and_then(|index| sweeps[index].run_at(rate)) {
            choice.undecided_reason = rival.assessment.undecided_reason();
        } else if contest.recommendation.is_some() {
            choice.undecided_reason = contest.undecided_reason;
            choice.recommendation = contest.recommendation;
        }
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

    /// Whether the other case has another retention or compression.
    pub(crate) fn falls_back_on_another_topic(&self) -> bool {
        let condition = self
            .recommendation
            .as_ref()
            .and_then(Recommendation::condition);
        condition.is_some_and(Condition::is_about_topic)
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
}

#[cfg(test)]
mod tests;
