//! The answer for results that have a lossy rate. It outweighs any other answer.

use super::Body;
use super::explain::Focus;
use crate::judge::doubt::Doubt;
use crate::report::answer::notes::losses;
use crate::results::cause::Cause;

impl Body {
    /// Reports a rate that lost, duplicated or reordered messages.
    pub(super) fn of_loss(focus: &Focus) -> Self {
        let run = focus.shown;

        let mut verdict = format!("at {} messages/s", run.rate().grouped());
        if let Some(name) = focus.sweep.label() {
            verdict += &format!(" ({name})");
        }
        if run.measured.consumer.has_only_duplicates() {
            verdict += ", messages were duplicated";
        } else {
            verdict += ", messages were lost, duplicated or reordered";
        }

        let mut body = Self::of_rate(focus, verdict);
        let findings = &mut body.findings;
        for loss in losses(&run.measured) {
            findings.caveats.add(Doubt::Loss(loss));
        }

        for cause in &run.assessment.causes {
            match cause {
                // A lost lease explains duplicates, so the short answer shows it beside their
                // count.
                Cause::LostLease { .. } => findings.reasons.add(cause.for_people()),
                _ => findings.caveats.add(Doubt::Loss(cause.for_people())),
            }
        }
        body
    }
}
