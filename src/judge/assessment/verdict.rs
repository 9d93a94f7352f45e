//! The words for how a run did, and for why a conclusion is undecided. Results store a finer
//! [`Outcome`](crate::results::result::Outcome), but people see only these words.

/// Whether a run has carried its rate. The objective has no part in this.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RunVerdict {
    Sustained,
    NotSustained,
    Undecided(UndecidedReason),
    Lossy,
}

/// Why a conclusion is undecided. Of several reasons, the first in this order is given, because a
/// longer run would remove only the later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UndecidedReason {
    AgingCost,
    Throttled,
    SlowMachine,
    Clocks,
    ShortRun,
    RoughCost,
    CloseCosts,
    FewRuns,
    DamagedRecord,
}

impl RunVerdict {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Sustained => "sustained",
            Self::NotSustained => "not sustained",
            Self::Undecided(_) => "undecided",
            Self::Lossy => "lossy",
        }
    }
}

impl UndecidedReason {
    /// Begins a sentence that calls `claim` undecided for this reason.
    pub(crate) fn qualify(self, claim: &str) -> String {
        format!("Undecided, since {}: {claim}", self.clause())
    }

    /// The reason as a clause that follows "since".
    pub(crate) fn clause(self) -> &'static str {
        match self {
            Self::AgingCost => "no run predicts the cost of deltalake",
            Self::Throttled => "Kafka's client or a quota throttled the run",
            Self::SlowMachine => "a slow machine may be the limit",
            Self::Clocks => "the hosts' clocks are too uncertain",
            Self::ShortRun => "the run is too short",
            Self::RoughCost => "the cost is too near its limit",
            Self::CloseCosts => "the run is too short or uneven to rank the costs",
            Self::FewRuns => "there are too few runs",
            Self::DamagedRecord => "the command's record can't be read",
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::results::result::Outcome::{Collapsed, Degrading, Lossy, Sustained};

    #[test]
    fn each_stored_verdict_has_one_word_and_at_most_one_reason() {
        for (outcome, tentative, harness_bound, words) in [
            (Sustained, false, false, "sustained"),
            (Sustained, false, true, "sustained"),
            (Sustained, true, true, "undecided (too short)"),
            (Degrading, false, false, "not sustained"),
            (Degrading, true, false, "undecided (too short)"),
            (Degrading, true, true, "undecided (slow machine)"),
            (Collapsed, false, false, "not sustained"),
            (Collapsed, false, true, "undecided (slow machine)"),
            (Lossy, false, true, "lossy"),
        ] {
            let mut step = crate::fixtures::nothing_measured();
            step.verdict.outcome = outcome;
            step.verdict.harness_bound = harness_bound;
            step.tentative = tentative;
            let run = crate::fixtures::judged(&step, &[]);
            assert_eq!(run.verdict_in_words(), words, "{:?}", step.verdict);
        }
    }
}
