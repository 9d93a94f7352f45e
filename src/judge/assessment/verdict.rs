//! The words for how a run did. Results store a finer [`Outcome`](crate::results::result::Outcome),
//! but people see only these words.

use crate::judge::doubt::DoubtKind;

/// Whether a run has carried its rate. The objective has no part in this.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RunVerdict {
    Sustained,
    NotSustained,
    Undecided(DoubtKind),
    Lossy,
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
