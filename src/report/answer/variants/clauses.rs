//! The clauses in the headline of a bench with several variants.

use crate::base::amounts::listed;
use crate::base::units::Rate;
use crate::judge::assessment::{Decision, RunVerdict};
use crate::judge::contest::Contest;
use crate::judge::difference::Difference;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::report::answer::verdict::SLOW_HANDLERS;
use crate::report::answer::wording::{is_or_may_be, maybe, verb};
use crate::results::result::Outcome;
use crate::spec::figure::Figure;
use crate::spec::setting::Setting;
use crate::spec::variant::distinct;

/// A headline lists at most this many cases. If there are more, only the table has them all.
const MAX_LISTED: usize = 3;

/// What the headline calls the variants of a sweep's bench.
fn noun_for(sweep: &Sweep) -> &'static str {
    if sweep.variant.has_only(Setting::CommitInterval) {
        "interval"
    } else if sweep
        .variant
        .without(Setting::Transport)
        .has_only(Setting::Client)
    {
        "client"
    } else if sweep.variant.get(Setting::Transport).is_some() {
        // Kafka's variants are only a reference, and aren't ranked.
        "variant of the store"
    } else {
        "variant"
    }
}

/// Names the winners of a single workload, or else the workload that does worst. There must be at
/// least one contest.
pub(super) fn objective_clause(contests: &[Contest], sweeps: &[Sweep]) -> String {
    let workloads = distinct(contests.iter().map(|contest| &contest.workload)).len();
    if workloads == 1 {
        // If only Kafka's options vary, the store has nothing to choose from.
        if contests[0].alternatives == 1 {
            return sweeps[contests[0].entrants[0]].verdict();
        }
        return cheapest_clause(contests, sweeps);
    }

    let objective = objective_name(contests, sweeps);
    let decision = worst_decision(contests);
    let mut worst: Vec<_> = contests.iter().collect();
    if decision == Decision::Missed {
        worst.retain(|contest| contest.decision == decision);
    } else {
        worst.retain(|contest| contest.winner().is_none());
    }
    if worst.is_empty() {
        let meets = verb("meet", decision);
        let rate = highest_common_rate(contests).grouped();
        let goal = format!("{meets} {objective} at {rate} messages/s");
        if contests.iter().any(|contest| contest.alternatives > 1) {
            return format!("every workload has a variant that {goal}");
        }
        return format!("every workload {goal}");
    }

    let count = distinct(worst.iter().map(|contest| &contest.workload)).len();
    let first = format!("{} at {}/s", worst[0].workload, worst[0].rate.grouped());
    // A run may fail for its backlog alone, while the objective's limits hold.
    let misses_limit = worst[0].entrants.iter().any(|&index| {
        let sweep = &sweeps[index];
        sweep
            .run_at(worst[0].rate)
            .is_some_and(|run| run.assessment.worst_failure().is_some())
    });
    let outcome = match (misses_limit, decision) {
        (true, Decision::Missed) => format!("{objective} is missed"),
        (true, _) => format!("{objective} may be missed"),
        (false, Decision::Missed) => "a rate is not sustained".to_owned(),
        (false, _) => "a rate may not be sustained".to_owned(),
    };
    if count == 1 {
        return format!("{outcome} with {first}");
    }
    format!("{outcome} for {count} of {workloads} workloads, first with {first}")
}

fn worst_decision(contests: &[Contest]) -> Decision {
    let decisions = contests.iter().map(|contest| contest.decision);
    decisions.min().unwrap_or(Decision::Met)
}

/// The highest rate that every workload has reached. There must be at least one contest.
fn highest_common_rate(contests: &[Contest]) -> Rate {
    let workloads = distinct(contests.iter().map(|contest| &contest.workload));
    let last_contests = workloads.into_iter().filter_map(|workload| {
        contests
            .iter()
            .rfind(|contest| contest.workload == *workload)
    });
    let rates = last_contests.map(|contest| contest.rate);
    rates.min().unwrap_or(contests[0].rate)
}

/// The word before "no" or "none", if any of these contests may yet have a winner.
fn maybe_in(contests: &[Contest]) -> &'static str {
    let mut decisions = contests.iter().map(|contest| contest.decision);
    decisions
        .find(|&decision| decision == Decision::Undecided)
        .map_or("", maybe)
}

/// Names the winner of each rate: `the cheapest interval that meets p99 < 2 s is 1000 ms from
/// 10,000 to 30,000/s, and none at 70,000/s`.
fn cheapest_clause(contests: &[Contest], sweeps: &[Sweep]) -> String {
    let goal = goal_phrase(contests, sweeps);
    let first = &sweeps[contests[0].entrants[0]];
    let noun = noun_for(first);
    let best = first.info().word_for_winner();
    if contests.iter().all(|contest| contest.winner().is_none()) {
        let lowest = contests[0].rate.grouped();
        let above = if contests.len() > 1 { " or above" } else { "" };
        let maybe = maybe_in(contests);
        return format!("{maybe}no {noun} {goal} at {lowest}/s{above}");
    }

    let mut stretches = Vec::new();
    for stretch in contests.chunk_by(|a, b| a.winner() == b.winner()) {
        let winner = match stretch[0].winner() {
            Some(index) => sweeps[index].name.clone(),
            None => format!("{}none", maybe_in(stretch)),
        };
        let lowest = stretch[0].rate.grouped();
        stretches.push(match stretch {
            [_, .., highest] => format!("{winner} from {lowest} to {}/s", highest.rate.grouped()),
            _ => format!("{winner} at {lowest}/s"),
        });
    }
    if stretches.len() > MAX_LISTED {
        if let Some(lost) = contests.iter().find(|contest| contest.winner().is_none()) {
            return format!(
                "{}no {noun} {goal} at {}/s; the table marks the {best} elsewhere",
                maybe(lost.decision),
                lost.rate.grouped()
            );
        }
        let highest = highest_common_rate(contests).grouped();
        return format!(
            "the table marks the {best} {noun} that {goal} at each rate up to {highest}/s"
        );
    }
    let winners = listed(&stretches);
    let won = contests.iter().filter(|contest| contest.winner().is_some());
    let decision = won.map(|contest| contest.decision).min();
    let is = is_or_may_be(decision.unwrap_or(Decision::Met));
    format!("the {best} {noun} that {goal} {is} {winners}")
}

/// What a winner has to do: `meets p99 < 2 s`. Being sustained is named too if a run fails only
/// for that reason, since the table then calls its objective met.
fn goal_phrase(contests: &[Contest], sweeps: &[Sweep]) -> String {
    let objective = objective_name(contests, sweeps);
    for contest in contests {
        for &index in &contest.entrants {
            if sweeps[index].fails_despite_objective(contest.rate) {
                return format!("sustains the rate and meets {objective}");
            }
        }
    }
    format!("meets {objective}")
}

/// The limits in words if they are the same at all rates, and otherwise "the objective".
fn objective_name(contests: &[Contest], sweeps: &[Sweep]) -> String {
    let mut names = Vec::new();
    for contest in contests {
        let sweep = &sweeps[contest.entrants[0]];
        names.push(
            sweep
                .run_at(contest.rate)
                .and_then(|run| run.objective_name()),
        );
    }
    names.dedup();
    match names.as_slice() {
        [Some(name)] => name.clone(),
        _ => "the objective".to_owned(),
    }
}

/// Says up to which rate each variant is sustained: `MinIO sustains 70,000 messages/s with 100 ms,
/// and 250,000 messages/s (the highest rate tried) with 1000 ms`.
pub(in crate::report::answer) fn sustained_clause(all: &[Sweep]) -> String {
    let sweeps = &alternatives(all);
    let first = sweeps[0];
    let clients = distinct(
        sweeps
            .iter()
            .filter_map(|sweep| sweep.first().measured.client),
    );
    let store = if clients.len() <= 1 {
        first.first().subject()
    } else {
        first.first().name().to_owned()
    };

    let mut decision = Decision::Met;
    for sweep in sweeps {
        // The lowest rate counts even if it fails, since the clause then claims that none passes.
        let mut claimed = sweep.runs().take(count_sustained(sweep).max(1));
        if claimed.any(is_undecided) {
            decision = Decision::Undecided;
        }
    }
    let sustains = verb("sustain", decision);
    format!("{store} {sustains} {}", sustained_rates(sweeps))
}

fn alternatives(sweeps: &[Sweep]) -> Vec<&Sweep> {
    sweeps
        .iter()
        .filter(|sweep| sweep.is_alternative())
        .collect()
}

fn is_undecided(run: &Run) -> bool {
    matches!(run.verdict, RunVerdict::Undecided(_))
}

fn has_kept_up(run: &Run) -> bool {
    run.outcome() == Outcome::Sustained
}

/// The number of rates before the first one that fell behind.
fn count_sustained(sweep: &Sweep) -> usize {
    sweep.runs().take_while(|run| has_kept_up(run)).count()
}

/// Lists the sustained rates with their variants. If that list would be hard to read, names only
/// the highest and the lowest of those rates.
fn sustained_rates(sweeps: &[&Sweep]) -> String {
    let groups: Vec<_> = sweeps
        .chunk_by(|a, b| sustained_rate(a) == sustained_rate(b))
        .collect();
    if let [only] = sweeps {
        return sustained_rate(only);
    }
    if groups.len() == 1 {
        return format!(
            "{} with each {}",
            sustained_rate(sweeps[0]),
            noun_for(sweeps[0])
        );
    }
    if groups.len() > MAX_LISTED || sweeps[0].variant.options.len() > 1 {
        let mut ranked = sweeps.to_vec();
        ranked.sort_by_key(|sweep| count_sustained(sweep));
        return format!(
            "{} with the best {}, and {} with the worst",
            sustained_rate(ranked[ranked.len() - 1]),
            noun_for(sweeps[0]),
            sustained_rate(ranked[0])
        );
    }

    let mut parts = Vec::new();
    for alike in groups {
        let names: Vec<_> = alike.iter().filter_map(|sweep| sweep.label()).collect();
        parts.push(format!(
            "{} with {}",
            sustained_rate(alike[0]),
            names.join(" or ")
        ));
    }
    // Without the comma, `100 ms and 250,000 messages/s` would read as one phrase.
    let last = parts.pop().unwrap_or_default();
    format!("{}, and {last}", parts.join(", "))
}

/// The highest rate up to which a sweep sustains all rates, in words. The objective doesn't count.
fn sustained_rate(sweep: &Sweep) -> String {
    let rate = match sweep.runs().take(count_sustained(sweep)).last() {
        Some(highest) => format!("{} messages/s", highest.rate().grouped()),
        None if sweep.runs().any(has_kept_up) => "only higher rates".to_owned(),
        None => "no rate".to_owned(),
    };

    match sweep.runs().nth(count_sustained(sweep)) {
        Some(failed) if is_undecided(failed) => {
            format!("{rate} ({} is undecided)", failed.rate().grouped())
        }
        Some(failed) if failed.assessment.has_slow_handlers() => {
            format!("{rate} ({SLOW_HANDLERS} {})", failed.rate().grouped())
        }
        None if sweep.rates.len() > 1 => format!("{rate} (the highest rate tried)"),
        _ => rate,
    }
}

/// Says what the varied options change at a rate: the latency, and the cost if it is shown.
pub(super) fn difference_clauses(all: &[Sweep], rate: Rate) -> Vec<String> {
    let sweeps = &alternatives(all);
    let find = |figure| Difference::find(figure, sweeps, rate);
    let mut differences =
        Vec::from_iter(find(Figure::Percentile(99.0)).or(find(Figure::Percentile(50.0))));
    if sweeps[0].first().shows_dollars {
        differences.extend(find(Figure::Cost));
    }

    let mut at_rate = String::new();
    if sweeps[0].rates.len() > 1 {
        at_rate = format!(" at {}/s", rate.grouped());
    }
    let mut clauses = Vec::new();
    for Difference {
        figure,
        lowest,
        highest,
        ratio,
        ..
    } in differences
    {
        clauses.push(format!(
            "{figure}{at_rate} is {ratio:.1} times as high with “{}” as with “{}”",
            highest.name, lowest.name
        ));
    }
    clauses
}
