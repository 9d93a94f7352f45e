//! Whether an outcome is good or bad news. Every output takes an outcome's colour from its tone.

use strum::IntoStaticStr;

use crate::judge::assessment::{Decision, RunVerdict};
use crate::judge::compare::Finding;

#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Tone {
    Good,
    Bad,
    Undecided,
}

impl Tone {
    pub(crate) fn of_verdict(verdict: RunVerdict) -> Self {
        match verdict {
            RunVerdict::Sustained => Self::Good,
            RunVerdict::NotSustained | RunVerdict::Lossy => Self::Bad,
            RunVerdict::Undecided(_) => Self::Undecided,
        }
    }

    pub(super) fn of_decision(decision: Decision) -> Self {
        match decision {
            Decision::Met => Self::Good,
            Decision::Missed => Self::Bad,
            Decision::Undecided => Self::Undecided,
        }
    }

    /// The tone of a comparison's finding, which a record stores as text. No difference is neither
    /// good nor bad.
    pub(crate) fn of_finding(finding: &str) -> Option<Self> {
        match finding.parse().ok()? {
            Finding::Better => Some(Self::Good),
            Finding::Worse => Some(Self::Bad),
            Finding::TooFewRuns => Some(Self::Undecided),
            Finding::Indistinguishable => None,
        }
    }
}
