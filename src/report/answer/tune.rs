//! The answer of one rate that was run with several commit intervals. Each candidate is a sweep
//! that has only this rate.

use super::explain::{Focus, Relevance};
use super::finding_list::Subject;
use super::findings::Findings;
use super::wording::maybe;
use super::{Body, NO_OBJECTIVE};
use crate::cost::Change;
use crate::judge::contest::Contest;
use crate::judge::difference::{faster_and_cheaper_than, intervals_overlap};
use crate::judge::sweep::Sweep;
use crate::report::answer::notes::obstacles;
use crate::spec::options::CommitInterval;

impl Body {
    pub(super) fn of_tuning(focus: &Focus, sweeps: &[Sweep], contest: &Contest) -> Self {
        // The verdict names this candidate, so its findings don't repeat the name.
        let unlabelled = focus.sweep.unlabelled();
        let own = Focus {
            sweep: &unlabelled,
            ..*focus
        };
        let mut body = match contest.winner() {
            Some(_) => Self::of_cheapest(&own, sweeps),
            None => Self::of_failed_tuning(&own, contest),
        };

        let findings = &mut body.findings;
        findings.add_rivals(&Subject::default(), contest, sweeps);
        for sweep in sweeps {
            if let Some(better) = faster_and_cheaper_than(sweep, sweeps) {
                let detail = format!(
                    "{} is both faster and cheaper than {}",
                    better.info().commits_name(),
                    sweep.info().commits_name()
                );
                findings.details.add(detail);
            }
            Focus::on(sweep, sweep.first()).add_caveats(findings, Relevance::Background);
        }
        body
    }

    /// Recommends the cheapest candidate that passes.
    fn of_cheapest(focus: &Focus, sweeps: &[Sweep]) -> Self {
        let best = focus.sweep;
        let verdict = format!(
            "{}, the cheapest interval at which {}",
            recommendation(sweeps, best),
            best.verdict()
        );
        let mut body = Self::of_rate(focus, verdict);
        drop_advice_on_commits(&mut body.findings, best);
        add_equally_fast(&mut body.findings, sweeps, best);
        if best.objective().is_empty() {
            body.findings.hints.add(NO_OBJECTIVE);
        }
        body
    }

    fn of_failed_tuning(focus: &Focus, contest: &Contest) -> Self {
        let interval = focus.sweep.info().commits_name();
        let verdict = format!(
            "{}no commit interval passes; with {interval}, {}",
            maybe(contest.decision),
            focus.sweep.verdict()
        );
        let mut body = Self::of_rate(focus, verdict);
        let detail = format!("the figures are those of a commit interval of {interval}");
        body.findings.details.add(detail);
        body
    }
}

/// Adds a finding for each candidate whose latency may differ from that of `best` only by noise.
fn add_equally_fast(findings: &mut Findings, sweeps: &[Sweep], best: &Sweep) {
    let best_name = best.info().commits_name();
    let percentile = best.first().percentiles().pop().unwrap_or(99.0);

    for rival in sweeps.iter().filter(|sweep| sweep.name != best.name) {
        let rival_name = rival.info().commits_name();
        if intervals_overlap(best.first(), rival.first(), percentile) {
            findings.details.add(format!(
                "in p{percentile}, {best_name} and {rival_name} may differ only by noise: \
                 their confidence intervals overlap"
            ));
        }
    }
}

/// Tells the user what to set, as a clause: `commit every 500 ms`.
fn recommendation(sweeps: &[Sweep], best: &Sweep) -> String {
    if best.info().spec.commit_interval() == Some(CommitInterval::Auto) {
        return "use --commit-interval auto".to_owned();
    }

    let mut clause = format!("commit every {}", best.info().commits_name());
    // Say explicitly that group commit is off, because several producers may otherwise join a
    // group by themselves.
    let has_tried_group_commit = sweeps
        .iter()
        .any(|sweep| sweep.info().spec.expects_group_commit());
    if has_tried_group_commit && !best.info().spec.expects_group_commit() {
        clause += " without group commit";
    }
    clause
}

/// Drops the calculated advice on the commit interval and group commit, since `tune` measures both.
fn drop_advice_on_commits(findings: &mut Findings, best: &Sweep) {
    findings.delays.clear();
    for obstacle in obstacles(&best.first().measured) {
        findings.delays.add(obstacle);
    }

    let savings = best.first().savings();
    findings.saving = savings.into_iter().find(|saving| !is_tuned(saving.change));
}

/// Whether `tune` tries this change itself.
fn is_tuned(change: Change) -> bool {
    matches!(change, Change::LongerInterval { .. } | Change::GroupCommit)
}
