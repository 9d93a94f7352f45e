//! Makes the headline of a bench say what decided its exit code.

use super::wording::sentence;
use super::{Answer, Side};
use crate::analysis::results::experiment::GateCheck;
use crate::analysis::{Completion, Decision};

impl Answer {
    pub(crate) fn add_gates(&mut self, sides: &[Side], completion: &Completion) {
        // A loss decides the exit code alone, and is the headline already.
        if sides
            .iter()
            .flat_map(|side| &side.steps)
            .any(|step| step.is_lossy())
        {
            return;
        }
        let checks = &completion.checks;
        // A clear miss comes first, and then an undecided check that fails the command.
        let worst = checks
            .unmet
            .iter()
            .min_by_key(|gate| (gate.check.decision, !gate.check.fails()));
        if let Some(gate) = worst {
            self.add_unmet_check(gate);
        }
        if !checks.has_failing_rate {
            return;
        }

        if self.decision == Some(Decision::Met) {
            self.decision = None;
        }
        let has_objective = sides.iter().any(|side| !side.context.objective.is_empty());
        if has_objective && checks.failures().is_empty() && completion.covers_all_runs() {
            self.headline +=
                " The checks of --assert still pass; to fail such a rate, assert `sustained`.";
        }
    }

    /// Lowers the mark to the decision of `gate`. The headline then begins with that check, unless
    /// it tells of the check already.
    fn add_unmet_check(&mut self, gate: &GateCheck) {
        let check = &gate.check;
        let before = self.decision.unwrap_or(Decision::Met);
        self.decision = Some(before.min(check.decision));

        // An undecided headline would contradict a clear miss.
        let replaces_headline = before == Decision::Undecided && check.decision == Decision::Missed;
        let is_named = self.failed_rate == Some(gate.rate);
        let is_worth_naming = check.fails() || before == Decision::Met;
        if !replaces_headline && (is_named || !is_worth_naming) {
            return;
        }
        let decision: &str = check.decision.into();
        let mut clause = format!(
            "the check '{:#}' is {decision} for {}",
            check.condition, gate.run
        );
        if let Some(failure) = &check.failure
            && check.condition.is_limit()
        {
            clause += &format!(": {failure}");
        }
        if replaces_headline {
            self.headline = sentence(&clause);
            if let Some(sustained) = &self.sustained_sentence {
                self.headline += &format!(" {sustained}");
            }
        } else {
            self.headline = format!("{} {}", sentence(&clause), self.headline);
        }
    }
}
