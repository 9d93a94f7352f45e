//! The answer of one rate that was run with several commit intervals. Each candidate is a sweep
//! that has only this rate.

use super::explain::{Focus, Relevance};
use super::findings::Findings;
use super::wording::headline;
use super::{Answer, NO_OBJECTIVE, Side};
use crate::analysis::answer::marks::intervals_overlap;
use crate::analysis::answer::notes::obstacles;
use crate::analysis::{Decision, Sweep};
use crate::cost::{Change, expense};
use crate::model::config::CommitInterval;
use crate::model::result::Outcome;

/// The cheapest candidate that is sustained and meets the objective. A candidate that was cut
/// short counts only if no other one passes.
pub(crate) fn cheapest(sweeps: &[Sweep]) -> Option<&Sweep> {
    let rank = |sweep: &Sweep| (is_cut_short(sweep, sweeps), expense(sweep.first()));
    passing(sweeps).reduce(|best, next| if rank(next) < rank(best) { next } else { best })
}

/// Whether a candidate was interrupted before it had run as long as any finished one. A confirming
/// run that is interrupted later than that says more than the trials do.
fn is_cut_short(sweep: &Sweep, sweeps: &[Sweep]) -> bool {
    let producer = &sweep.first().producer;
    let mut finished = sweeps
        .iter()
        .map(|other| &other.first().producer)
        .filter(|other| !other.interrupted);
    producer.interrupted && finished.all(|other| producer.sending_seconds < other.sending_seconds)
}

impl Answer {
    /// The answer of `tune`. `sides` has one side for each sweep.
    pub(crate) fn from_tuning(sweeps: &[Sweep], sides: &[Side]) -> Option<Self> {
        let mut answer = match cheapest(sweeps) {
            Some(best) => Self::from_cheapest(sweeps, best),
            None => Self::from_failed_tuning(sweeps)?,
        };

        let findings = &mut answer.findings;
        for (sweep, side) in sweeps.iter().zip(sides) {
            if let Some(better) = faster_and_cheaper_than(sweep, sweeps) {
                let detail = format!(
                    "{} is both faster and cheaper than {}",
                    better.context.commits_name(),
                    sweep.context.commits_name()
                );
                findings.details.add(detail);
            }
            findings.add_doubts(
                &side.name().into(),
                sweep.first(),
                side.context,
                Relevance::Background,
            );
        }
        Some(answer)
    }

    /// Recommends `best`, which is the cheapest candidate that passes.
    fn from_cheapest(sweeps: &[Sweep], best: &Sweep) -> Self {
        let side = best.side();
        let verdict = format!(
            "{}, the cheapest interval at which {}",
            recommendation(sweeps, best),
            side.verdict_at(best.first())
        );
        let focus = Focus {
            side: &side,
            shown: best.first(),
            failed: None,
        };
        let mut answer = Self::for_rate(&focus, &verdict);
        drop_advice_on_commits(&mut answer.findings, best);

        if let Some(rival) = longer_interval_with_rough_cost(sweeps, best) {
            answer.decision = Some(Decision::Undecided);
            answer.headline = headline(answer.decision, &verdict);
            answer.findings.reasons.add(format!(
                "{} may be cheaper, but its run was too short for a steady cost; raise --duration",
                rival.context.commits_name()
            ));
        }
        add_close_rivals(&mut answer.findings, sweeps, best);

        if best.context.objective.is_empty() {
            if answer.decision == Some(Decision::Met) {
                answer.decision = None;
            }
            answer.findings.hints.add(NO_OBJECTIVE);
        }
        answer
    }

    /// The answer if no candidate passes. It shows the fastest candidate that is sustained, or else
    /// the last one.
    fn from_failed_tuning(sweeps: &[Sweep]) -> Option<Self> {
        let fastest = sweeps
            .iter()
            .filter(|sweep| sweep.first().verdict.outcome == Outcome::Sustained)
            .min_by_key(|sweep| p99_us(sweep).unwrap_or(u64::MAX));
        let sweep = fastest.or(sweeps.last())?;

        let step = sweep.first();
        let side = sweep.side();
        let interval = sweep.context.commits_name();
        let verdict = format!(
            "no commit interval will do: with {interval}, {}",
            side.verdict_at(step)
        );

        let focus = Focus {
            side: &side,
            shown: step,
            failed: Some(step),
        };
        let mut answer = Self::for_rate(&focus, &verdict);
        let detail = format!("the figures are those of a commit interval of {interval}");
        answer.findings.details.add(detail);
        Some(answer)
    }
}

/// Tells the user what to set, as a clause: `commit every 500 ms`.
fn recommendation(sweeps: &[Sweep], best: &Sweep) -> String {
    if best.context.commit_interval() == CommitInterval::Auto {
        return "use --commit-interval auto".to_owned();
    }

    let mut clause = format!("commit every {}", best.context.commits_name());
    // Say explicitly that group commit is off, because a bench with several producers may turn it
    // on by default.
    let has_tried_group_commit = sweeps.iter().any(|sweep| sweep.context.has_group_commit());
    if has_tried_group_commit && !best.context.has_group_commit() {
        clause += " without group commit";
    }
    clause
}

/// Drops the calculated advice on the commit interval and group commit, since `tune` measures both.
fn drop_advice_on_commits(findings: &mut Findings, best: &Sweep) {
    findings.delays.clear();
    for obstacle in obstacles(best.first()) {
        findings.delays.add(obstacle);
    }

    let savings = best.context.savings(best.first());
    findings.saving = savings.into_iter().find(|saving| !is_tuned(saving.change));
}

/// Whether `tune` tries this change itself.
fn is_tuned(change: Change) -> bool {
    matches!(change, Change::LongerInterval { .. } | Change::GroupCommit)
}

/// Adds a finding for each candidate that is so close to `best` that a longer run might change
/// their order.
fn add_close_rivals(findings: &mut Findings, sweeps: &[Sweep], best: &Sweep) {
    let best_name = best.context.commits_name();
    let percentile = best.context.percentiles(best.first()).pop().unwrap_or(99.0);

    for rival in sweeps.iter().filter(|sweep| sweep.name != best.name) {
        let rival_name = rival.context.commits_name();
        if intervals_overlap(best.first(), rival.first(), percentile) {
            findings.details.add(format!(
                "in p{percentile}, {best_name} and {rival_name} may differ only by noise: \
                 their confidence intervals overlap"
            ));
        }
        if is_cheaper(rival, best)
            && best.context.assess(rival.first()).decision() == Decision::Undecided
        {
            findings.reasons.add(format!(
                "{rival_name} is cheaper, and may meet the objective in a longer run"
            ));
        }
    }
}

/// A candidate that passes with a longer interval than `best`, but never reached a steady state.
/// Its cost includes the run's start and end, so it may really be the cheaper one.
fn longer_interval_with_rough_cost<'a>(sweeps: &'a [Sweep], best: &Sweep) -> Option<&'a Sweep> {
    passing(sweeps).find(|sweep| {
        sweep.context.interval_ms > best.context.interval_ms && !sweep.first().has_steady_state()
    })
}

/// A candidate that passes, and is both clearly faster and cheaper than `sweep`.
fn faster_and_cheaper_than<'a>(sweep: &Sweep, sweeps: &'a [Sweep]) -> Option<&'a Sweep> {
    if !sweep.first().has_steady_state() {
        return None;
    }
    let p99_to_beat = p99_us(sweep)?;
    passing(sweeps).find(|other| {
        p99_us(other).is_some_and(|p99| p99 < p99_to_beat)
            && !intervals_overlap(other.first(), sweep.first(), 99.0)
            && is_cheaper(other, sweep)
    })
}

/// The candidates that are sustained and meet the objective.
fn passing(sweeps: &[Sweep]) -> impl Iterator<Item = &Sweep> {
    sweeps
        .iter()
        .filter(|sweep| sweep.context.assess(sweep.first()).passes())
}

fn is_cheaper(sweep: &Sweep, other: &Sweep) -> bool {
    expense(sweep.first()) < expense(other.first())
}

fn p99_us(sweep: &Sweep) -> Option<u64> {
    let latency = sweep.first().consumer.latency.as_ref()?;
    Some(latency.p99_us)
}
