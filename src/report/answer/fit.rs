//! What the answer says about a commit interval that `--commit-interval fit` has chosen.

use super::findings::Findings;
use super::wording::sentence;
use crate::base::amounts::latency;
use crate::judge::assessment::{Check, Decision};
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::Outcome;
use crate::spec::info::Fitted;

impl Findings {
    pub(super) fn add_fits(&mut self, sweeps: &[Sweep]) {
        for sweep in sweeps {
            let Some(run) = sweep.runs().last() else {
                continue;
            };
            match run.info.origin.fit {
                Some(Fitted::Trial) => {
                    let clause = "the figures are those of a short trial, since the fit didn't end";
                    self.conditions.add_about(sweep.label(), clause);
                }
                Some(Fitted::Corrected) => {
                    let clause =
                        "a first run at a longer interval didn't clearly meet the objective";
                    self.conditions.add_about(sweep.label(), clause);
                }
                Some(Fitted::Shortest) => self.statements.extend(why_no_interval_helps(run)),
                Some(Fitted::Longest) | None => {}
            }
        }
    }
}

/// Says how fast the store is at best, or that a shorter interval would only add to the races of
/// the producers. Returns `None` unless the run misses a limit on latency.
fn why_no_interval_helps(run: &Run) -> Option<String> {
    if run.outcome() != Outcome::Sustained {
        return None;
    }
    // An undecided miss, such as one on a busy machine, says nothing about the store's best.
    let is_missed = |check: &&Check| check.decision == Decision::Missed;
    let mut missed = run.assessment.checks.iter().filter(is_missed);
    let limit = &missed
        .find(|check| check.condition.latency_limit().is_some())?
        .condition;
    // If producers race for versions, a longer interval may be faster, so this run isn't the best.
    if run.has_races() {
        return Some(sentence(&format!(
            "a shorter commit interval than {} wouldn't help {}, since its producers would compete \
             for versions even more",
            run.info.commits_name(),
            run.subject()
        )));
    }
    let best = latency(limit.limited_value(&run.measured)?);
    Some(sentence(&format!(
        "no commit interval meets {limit:#}: {} takes {best} at best, at an interval of {}",
        run.subject(),
        run.info.commits_name()
    )))
}
