//! The clauses in the headline of a bench with several variants.

use super::contest::Contest;
use crate::analysis::Decision;
use crate::analysis::answer::Side;
use crate::analysis::answer::wording::listed;
use crate::model::result::{Outcome, StepReport};
use crate::model::variant::{COMMIT_INTERVAL, TRANSPORT, distinct};

/// A headline lists at most this many cases. If there are more, only the table has them all.
const MAX_LISTED: usize = 3;

/// What the headline calls the variants of a side's bench.
fn noun_for(side: &Side) -> &'static str {
    if side.context.variant.has_only(COMMIT_INTERVAL) {
        "interval"
    } else if side.context.variant.get(TRANSPORT).is_some() {
        // Kafka's variants are only a reference, and aren't ranked.
        "variant of the store"
    } else {
        "variant"
    }
}

/// Names the winners of a single workload, or else the workload that does worst. There must be at
/// least one contest.
pub(super) fn objective_clause(contests: &[Contest]) -> String {
    let workloads = distinct(contests.iter().map(|contest| &contest.workload)).len();
    if workloads == 1 {
        // If only Kafka's options vary, the store has nothing to choose from.
        if contests[0].alternatives == 1
            && let Some(verdict) = contests[0].runs[0].side.verdict()
        {
            return verdict;
        }
        return cheapest_clause(contests);
    }

    let objective = objective_name(contests);
    let counted: Vec<_> = contests
        .iter()
        .filter(|contest| contest.counts_for_mark())
        .collect();
    let decisions = counted.iter().map(|contest| contest.decision());
    let decision = decisions.min().unwrap_or(Decision::Met);
    if decision == Decision::Met {
        if contests.iter().any(|contest| contest.alternatives > 1) {
            return format!("every workload has a variant that meets {objective}");
        }
        return format!("every workload meets {objective}");
    }

    let worst: Vec<_> = counted
        .into_iter()
        .filter(|contest| contest.decision() == decision)
        .collect();
    let count = distinct(worst.iter().map(|contest| &contest.workload)).len();
    let first = format!("{} at {}/s", worst[0].workload, worst[0].rate.grouped());
    let outcome = if decision == Decision::Missed {
        "is missed"
    } else {
        "is still open"
    };
    if count == 1 {
        return format!("{objective} {outcome} with {first}");
    }
    format!("{objective} {outcome} for {count} of {workloads} workloads, first with {first}")
}

/// Names the winner of each rate: `the cheapest interval that meets p99 < 2 s is 1000 ms from
/// 10,000 to 30,000/s, and none at 70,000/s`.
fn cheapest_clause(contests: &[Contest]) -> String {
    let objective = objective_name(contests);
    let noun = noun_for(contests[0].runs[0].side);
    if contests.iter().all(|contest| contest.winner().is_none()) {
        return format!("no {noun} meets {objective}");
    }

    let mut stretches = Vec::new();
    for stretch in contests.chunk_by(|a, b| a.winner_name() == b.winner_name()) {
        let winner = stretch[0].winner_name();
        let lowest = stretch[0].rate.grouped();
        stretches.push(match stretch {
            [_, .., highest] => format!("{winner} from {lowest} to {}/s", highest.rate.grouped()),
            _ => format!("{winner} at {lowest}/s"),
        });
    }
    if stretches.len() > MAX_LISTED {
        if let Some(lost) = contests.iter().find(|contest| contest.winner().is_none()) {
            return format!(
                "no {noun} meets {objective} at {}/s; the table marks the cheapest elsewhere",
                lost.rate.grouped()
            );
        }
        return format!("the table marks the cheapest {noun} that meets {objective} at each rate");
    }
    let winners = listed(&stretches);
    format!("the cheapest {noun} that meets {objective} is {winners}")
}

/// The limits in words if they are the same at all rates, and otherwise "the objective".
fn objective_name(contests: &[Contest]) -> String {
    let runs = contests.iter().flat_map(|contest| &contest.runs);
    let mut names: Vec<_> = runs
        .map(|run| run.side.context.objective_name(run.step))
        .collect();
    names.dedup();
    match names.as_slice() {
        [Some(name)] => name.clone(),
        _ => "the objective".to_owned(),
    }
}

/// Says up to which rate each variant is sustained: `MinIO sustains 70,000 messages/s with 100 ms
/// and 250,000 messages/s (the highest rate tried) with 1000 ms`.
pub(super) fn sustained_clause(sides: &[&Side]) -> Option<String> {
    let first = sides.first()?;
    let store = first.context.name(first.steps.first()?);

    let is_tentative = sides
        .iter()
        .flat_map(|side| &side.steps)
        .any(|step| step.tentative && step.verdict.outcome == Outcome::Sustained);
    let so_far = if is_tentative { " so far" } else { "" };
    Some(format!(
        "{store}{so_far} sustains {}",
        sustained_rates(sides)
    ))
}

/// Lists the sustained rates with their variants. If that list would be hard to read, counts the
/// sustained runs instead.
fn sustained_rates(sides: &[&Side]) -> String {
    let groups: Vec<_> = sides
        .chunk_by(|a, b| sustained_rate(a) == sustained_rate(b))
        .collect();
    if let [only] = sides {
        return sustained_rate(only);
    }
    if groups.len() == 1 {
        return format!(
            "{} with each {}",
            sustained_rate(sides[0]),
            noun_for(sides[0])
        );
    }
    if groups.len() > MAX_LISTED || sides[0].context.variant.options.len() > 1 {
        let steps: Vec<_> = sides.iter().flat_map(|side| &side.steps).collect();
        let sustained = steps
            .iter()
            .filter(|step| step.verdict.outcome == Outcome::Sustained);
        return format!("the rate in {} of {} runs", sustained.count(), steps.len());
    }

    let mut parts = Vec::new();
    for alike in groups {
        let names: Vec<_> = alike.iter().filter_map(|side| side.name()).collect();
        parts.push(format!(
            "{} with {}",
            sustained_rate(alike[0]),
            names.join(" or ")
        ));
    }
    listed(&parts)
}

/// The highest rate up to which a side sustains all rates, in words. The objective doesn't count.
fn sustained_rate(side: &Side) -> String {
    let is_sustained = |step: &&StepReport| step.verdict.outcome == Outcome::Sustained;
    let steps = side.steps.iter().copied();
    let rate = match steps.clone().take_while(is_sustained).last() {
        Some(highest) => format!("{} messages/s", highest.rate.grouped()),
        None if steps.clone().any(|step| is_sustained(&step)) => "only higher rates".to_owned(),
        None => "no rate".to_owned(),
    };

    match steps.clone().find(|step| !is_sustained(step)) {
        Some(failed) if failed.tentative || side.context.assess(failed).is_inconclusive() => {
            format!("{rate} ({} is undecided)", failed.rate.grouped())
        }
        None if side.steps.len() > 1 => format!("{rate} (the highest rate tried)"),
        _ => rate,
    }
}
