//! The answer for results that have a lossy rate. It outweighs any other answer.

use super::caveat::Caveat;
use super::explain::Focus;
use super::{Answer, Side};
use crate::analysis::answer::notes::losses;
use crate::model::cause::Cause;
use crate::model::result::StepReport;

impl Answer {
    /// Reports a rate that lost, duplicated or reordered messages. Returns `None` if no rate did.
    pub(crate) fn from_loss(sides: &[Side]) -> Option<Self> {
        let focus = worst_lossy_rate(sides)?;
        let step = focus.shown;

        let mut verdict = format!("at {} messages/s", step.rate.grouped());
        if let Some(name) = focus.side.name() {
            verdict += &format!(" ({name})");
        }
        if step.consumer.has_only_duplicates() {
            verdict += ", messages were duplicated";
        } else {
            verdict += ", messages were lost, duplicated or reordered";
        }

        let mut answer = Self::for_rate(&focus, &verdict);
        let findings = &mut answer.findings;
        for loss in losses(step) {
            findings.caveats.add(Caveat::Loss(loss));
        }

        for cause in focus.side.context.assess(step).causes {
            match cause {
                // A lost lease explains duplicates, so the short answer shows it beside their
                // count.
                Cause::LostLease { .. } => findings.reasons.add(cause.to_string()),
                _ => findings.caveats.add(Caveat::Loss(cause.to_string())),
            }
        }
        Some(answer)
    }
}

/// The worst lossy rate of all sides, together with its side.
fn worst_lossy_rate<'a>(sides: &'a [Side]) -> Option<Focus<'a>> {
    let steps = sides.iter().flat_map(|side| side.steps.iter().copied());
    let shown = StepReport::worst_lossy(steps)?;
    let has_shown = |side: &&Side| side.steps.iter().any(|&step| std::ptr::eq(step, shown));
    let side = sides.iter().find(has_shown)?;
    Some(Focus {
        side,
        shown,
        failed: None,
    })
}
