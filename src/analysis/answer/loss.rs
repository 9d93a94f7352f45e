//! The answer for results that have a lossy rate. It outweighs any other answer.

use super::caveat::Caveat;
use super::explain::Focus;
use super::{Answer, Side};
use crate::analysis::notes::losses;
use crate::model::result::Outcome;

impl Answer {
    /// Reports a rate that lost, duplicated or reordered messages. Returns `None` if no rate did.
    pub(in crate::analysis) fn from_loss(sides: &[Side]) -> Option<Self> {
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

        // A verdict's reasons begin with its lost leases. They explain duplicates, so the short
        // answer shows one of them beside the count.
        let mut reasons = step.verdict.reasons.iter().cloned();
        for lost_lease in reasons.by_ref().take(step.lost_leases.len()) {
            findings.reasons.add(lost_lease);
        }
        for reason in reasons {
            findings.caveats.add(Caveat::Loss(reason));
        }
        Some(answer)
    }
}

/// The first lossy rate with a worse fault than duplicates, or else the first lossy rate.
fn worst_lossy_rate<'a>(sides: &'a [Side]) -> Option<Focus<'a>> {
    let mut lossy = Vec::new();
    for side in sides {
        for &step in &side.steps {
            if step.verdict.outcome == Outcome::Lossy {
                lossy.push(Focus {
                    side,
                    shown: step,
                    failed: None,
                });
            }
        }
    }
    lossy
        .into_iter()
        .min_by_key(|focus| focus.shown.consumer.has_only_duplicates())
}
