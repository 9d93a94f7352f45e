//! The answer of one rate that was run with several commit intervals.

use super::findings::List;
use super::{Answer, NO_OBJECTIVE, Side, headline};
use crate::analysis::doubt::intervals_overlap;
use crate::analysis::notes::obstacles;
use crate::analysis::{Change, Decision, Saving, Sweep, Traffic};
use crate::model::config::CommitInterval;
use crate::model::result::{Outcome, StepReport};

/// The key for sorting runs by cost: dollars a month, then requests a second, which decide where
/// requests are free.
pub(crate) fn expense(step: &StepReport) -> (f64, f64) {
    (
        step.usd_with_polling(),
        Traffic::measured(step).load().requests(),
    )
}

fn p99_us(sweep: &Sweep) -> Option<u64> {
    Some(sweep.first().consumer.latency.as_ref()?.p99_us)
}

fn candidates(sweeps: &[Sweep]) -> impl Iterator<Item = &Sweep> {
    sweeps
        .iter()
        .filter(|sweep| sweep.context.is_met(sweep.first()))
}

/// The cheapest commit interval that is sustained and meets the objective.
pub(crate) fn cheapest(sweeps: &[Sweep]) -> Option<&Sweep> {
    candidates(sweeps).reduce(|best, next| {
        if expense(next.first()) < expense(best.first()) {
            next
        } else {
            best
        }
    })
}

/// A commit interval that meets the objective, and is both faster and cheaper than `sweep`'s.
fn dominating<'a>(sweeps: &'a [Sweep], sweep: &Sweep) -> Option<&'a Sweep> {
    let mine = p99_us(sweep).filter(|_| sweep.first().has_steady_state())?;
    candidates(sweeps).find(|other| {
        p99_us(other).is_some_and(|us| us < mine)
            && !intervals_overlap(other.first(), sweep.first(), 99.0)
            && expense(other.first()) < expense(sweep.first())
    })
}

impl Answer {
    /// The answer of `tune`. `sides` has one side for each sweep.
    pub(in crate::analysis) fn from_tuning(sweeps: &[Sweep], sides: &[Side]) -> Option<Self> {
        let mut answer = match cheapest(sweeps) {
            Some(best) => Self::from_cheapest(sweeps, best),
            None => Self::from_failed_tuning(sweeps)?,
        };
        for (sweep, side) in sweeps.iter().zip(sides) {
            let better = dominating(sweeps, sweep).map(|better| better.context.commits_name());
            answer.findings.details.about(
                &side.name,
                better.map(|name| name + " is both faster and cheaper"),
            );
            answer
                .findings
                .add_doubt(&side.name, sweep.first(), side.context, false);
        }
        Some(answer)
    }

    fn from_cheapest(sweeps: &[Sweep], best: &Sweep) -> Self {
        let (step, context, side) = (best.first(), &best.context, best.side(None));
        let name = |sweep: &Sweep| sweep.context.commits_name();
        // Say "without group commit", since a bench with several producers may turn group commit on
        // by default.
        let is_plain = !context.has_group_commit()
            && sweeps.iter().any(|other| other.context.has_group_commit());
        let plain = if is_plain {
            " without group commit"
        } else {
            ""
        };
        let choice = match context.commit_interval() {
            CommitInterval::Ms(_) => format!("commit every {}{plain}", name(best)),
            CommitInterval::Auto => "use --commit-interval auto".to_owned(),
        };
        let verdict = format!(
            "{choice}, the cheapest interval at which {}",
            side.claim(step)
        );
        let mut answer = Self::for_rate(&side, step, None, &verdict);
        let found = &mut answer.findings;
        // Other intervals and group commit were measured, so drop the calculated advice about them.
        found.delays = List::default();
        found.delays.about(&None, obstacles(step));
        let is_tried = |saving: &Saving| {
            matches!(
                saving.change,
                Change::LongerInterval { .. } | Change::GroupCommit
            )
        };
        found.saving = context
            .savings(step)
            .into_iter()
            .find(|saving| !is_tried(saving));
        let mut longer =
            candidates(sweeps).filter(|sweep| sweep.context.interval_ms > context.interval_ms);
        if let Some(short) = longer.find(|sweep| !sweep.first().has_steady_state()) {
            answer.decision = Some(Decision::Undecided);
            answer.headline = headline(answer.decision, &verdict);
            found.reasons.add(
                name(short)
                    + " may be cheaper, but its run was too short for a steady cost; raise --duration",
            );
        }
        let percentile = context.percentiles(step).pop().unwrap_or(99.0);
        for other in sweeps.iter().filter(|other| other.name != best.name) {
            if intervals_overlap(step, other.first(), percentile) {
                let both = format!("in p{percentile}, {} and {}", name(best), name(other));
                found
                    .details
                    .add(both + " may differ only by noise: their confidence intervals overlap");
            }
            if expense(other.first()) < expense(step)
                && context.decision(other.first()) == Decision::Undecided
            {
                found
                    .reasons
                    .add(name(other) + " is cheaper, and may meet the objective in a longer run");
            }
        }
        if context.objective.is_empty() {
            answer.decision = answer
                .decision
                .filter(|&decision| decision != Decision::Met);
            found.hints.add(NO_OBJECTIVE);
        }
        answer
    }

    fn from_failed_tuning(sweeps: &[Sweep]) -> Option<Self> {
        let sustained = sweeps
            .iter()
            .filter(|sweep| sweep.first().verdict.outcome == Outcome::Sustained);
        let shown = sustained
            .min_by_key(|sweep| p99_us(sweep).unwrap_or(u64::MAX))
            .or(sweeps.last())?;
        let (step, side, interval) = (
            shown.first(),
            shown.side(None),
            shown.context.commits_name(),
        );
        let verdict = format!(
            "no commit interval will do: with {interval}, {}",
            side.claim(step)
        );
        let mut answer = Self::for_rate(&side, step, Some(step), &verdict);
        answer.findings.details.add(format!(
            "the figures are those of a commit interval of {interval}"
        ));
        Some(answer)
    }
}
