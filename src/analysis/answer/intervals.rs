//! The answer of a bench with several commit intervals. Each interval is a side.

use std::collections::BTreeSet;

use super::explain::{Focus, Relevance, store_conditions};
use super::figures::BrokerCost;
use super::findings::Findings;
use super::money::{Broker, CostComparison};
use super::wording::{listed, place_and_duration, sentence};
use super::{Answer, KeyFigure, Side, Table, expense};
use crate::analysis::{Assertion, Decision, RunContext};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// The heading of the column that names the commit intervals.
pub(crate) const INTERVAL_HEADING: &str = "interval";

/// If the cheapest interval changes more often between the rates, only the table names it.
const MAX_STRETCHES: usize = 3;

impl Answer {
    /// Says up to which rate each interval is sustained. With an objective, the answer first names
    /// the cheapest interval that meets it at each rate. `sides` has the shortest interval first.
    pub(in crate::analysis) fn from_intervals(sides: &[Side]) -> Option<Self> {
        let contests = Contest::at_each_rate(sides);
        let highest_won = contests.iter().rfind(|contest| contest.winner().is_some());
        let shown = highest_won.or(contests.first())?;
        let sustained = sustained_clause(sides)?;

        let has_objective = sides.iter().any(|side| !side.context.objective.is_empty());
        let mut answer = if has_objective {
            Self::from_contests(sides, &contests, shown, &sustained)
        } else {
            Self::new(Some(sustained_decision(sides)), &sustained, shown.rate)
        };
        answer.show_figures_of(shown);

        // The short answer explains the doubts of only one interval, so the interval that the
        // reader would choose comes first.
        let mut chosen_first: Vec<_> = sides.iter().collect();
        chosen_first.sort_by_key(|side| side.name() != Some(shown.winner_name()));
        for side in chosen_first {
            for condition in store_conditions(side.context) {
                answer.findings.conditions.add(condition);
            }
            let focus = Focus {
                side,
                shown: side.deciding_step()?,
                failed: side.first_failed(),
            };
            // The intervals are compared at each rate, so the doubts of each rate matter.
            focus.explain_with(&mut answer.findings, Relevance::Deciding);
        }
        Some(answer)
    }

    /// Says that the rows of a repeated bench stand for several runs.
    pub(in crate::analysis) fn mark_as_worst_runs(&mut self) {
        self.findings
            .conditions
            .add("each row is the worst of its repeated runs");
    }

    /// Starts the answer to an objective. The clause `sustained` becomes its second sentence.
    fn from_contests(
        sides: &[Side],
        contests: &[Contest],
        shown: &Contest,
        sustained: &str,
    ) -> Self {
        let counted = contests.iter().filter(|contest| contest.counts_for_mark());
        let mut decision = counted
            .map(Contest::decision)
            .min()
            .unwrap_or(shown.decision());
        let mut verdict = cheapest_clause(contests);

        // Every interval must meet an assertion, however well the other intervals do.
        let runs = contests.iter().flat_map(|contest| &contest.runs);
        let unmet = runs.flat_map(|run| run.unmet_assertions());
        if let Some(worst) = unmet.min_by_key(|assertion| assertion.decision)
            && worst.decision <= decision
        {
            decision = worst.decision;
            verdict = worst.clause;
        }

        let mut answer = Self::new(Some(decision), &verdict, shown.rate);
        answer.headline += &format!(" {}", sentence(sustained));

        let winners: Vec<_> = contests.iter().filter_map(Contest::winner).collect();
        answer.table = Table::with_cheapest(INTERVAL_HEADING, sides, |side, step| {
            winners
                .iter()
                .any(|winner| winner.side.name == side.name && winner.step.rate == step.rate)
        });
        for contest in contests {
            contest.add_close_rivals(&mut answer.findings);
        }
        if let Some(winner) = shown.winner() {
            answer.example_programs = winner.side.context.example_programs(winner.step);
        }
        answer
    }

    /// Adds the key figures of one rate, and compares its cheapest interval with a broker.
    fn show_figures_of(&mut self, contest: &Contest) {
        let mut focuses = Vec::new();
        let mut runs = Vec::new();
        for run in &contest.runs {
            focuses.push(Focus {
                side: run.side,
                shown: run.step,
                failed: None,
            });
            runs.push((run.step, run.side.context));
        }
        self.figures = KeyFigure::by_side(&focuses, BrokerCost::BesideStore);
        self.measured = place_and_duration(&runs);

        let findings = &mut self.findings;
        let rate = contest.rate.grouped();
        findings
            .details
            .add(format!("the key figures are those of {rate} messages/s"));

        let Some(winner) = contest.winner() else {
            return;
        };
        let broker = Broker {
            name: "the broker",
            step: winner.step,
            context: winner.side.context,
        };
        findings.costs = CostComparison::new(winner.step, winner.side.context, &broker);
        if findings.costs.is_some() {
            let interval = winner.interval();
            findings
                .conditions
                .add(format!("costs are compared for {interval} at {rate}/s"));
        }
    }
}

/// The result of one interval at one rate.
#[derive(Clone, Copy)]
struct Run<'a> {
    side: &'a Side<'a>,
    step: &'a StepReport,
}

impl<'a> Run<'a> {
    fn interval(self) -> &'a str {
        self.side.name().unwrap_or_default()
    }

    fn passes(self) -> bool {
        self.side.context.is_met(self.step)
    }

    fn decision(self) -> Decision {
        if self.side.is_inconclusive(self.step) {
            return Decision::Undecided;
        }
        self.side.context.decision(self.step)
    }

    fn is_cheaper_than(self, other: Self) -> bool {
        expense(self.step) < expense(other.step)
    }

    /// The conditions of `--assert` that this run misses or leaves undecided.
    fn unmet_assertions(self) -> Vec<UnmetAssertion> {
        let mut unmet = Vec::new();
        for assertion in &self.side.context.asserted {
            let decision = self.decision_on(assertion);
            if decision == Decision::Met {
                continue;
            }
            let outcome: &str = decision.into();
            let clause = format!(
                "--assert '{assertion:#}' is {outcome} with {} at {}/s",
                self.interval(),
                self.step.rate.grouped()
            );
            unmet.push(UnmetAssertion { decision, clause });
        }
        unmet
    }

    /// Decides a single condition. The run needn't be sustained to meet it.
    fn decision_on(self, assertion: &Assertion) -> Decision {
        if assertion.failure(self.step).is_none() {
            if assertion.is_undecided(self.step) || assertion.is_near_rough_cost(self.step) {
                return Decision::Undecided;
            }
            return Decision::Met;
        }
        if self.side.is_inconclusive(self.step) {
            return Decision::Undecided;
        }
        let context = RunContext {
            objective: vec![assertion.clone()],
            ..self.side.context.clone()
        };
        context.decision(self.step)
    }
}

/// A condition of `--assert` that a run misses or leaves undecided.
struct UnmetAssertion {
    decision: Decision,
    /// The decision in words, for the headline.
    clause: String,
}

/// The runs of all intervals at one rate.
struct Contest<'a> {
    rate: Rate,
    runs: Vec<Run<'a>>,
    /// Whether the bench ended before each interval had its turn.
    lacks_runs: bool,
}

impl<'a> Contest<'a> {
    /// A contest for each rate that any side has, lowest first.
    fn at_each_rate(sides: &'a [Side<'a>]) -> Vec<Self> {
        let steps = sides.iter().flat_map(|side| &side.steps);
        let rates: BTreeSet<_> = steps.map(|step| step.rate).collect();

        let mut contests = Vec::new();
        for rate in rates {
            let mut runs = Vec::new();
            for side in sides {
                if let Some(step) = side.step_at(rate) {
                    runs.push(Run { side, step });
                }
            }
            let lacks_runs = runs.len() < sides.len();
            contests.push(Self {
                rate,
                runs,
                lacks_runs,
            });
        }
        contests
    }

    fn passing(&self) -> impl Iterator<Item = Run<'a>> {
        self.runs.iter().copied().filter(|run| run.passes())
    }

    /// The cheapest run that is sustained and meets the objective.
    fn winner(&self) -> Option<Run<'a>> {
        self.passing().reduce(|best, next| {
            if next.is_cheaper_than(best) {
                next
            } else {
                best
            }
        })
    }

    fn winner_name(&self) -> &'a str {
        self.winner().map_or("none", Run::interval)
    }

    /// A run that passes with a longer interval than the winner, but never reached a steady state.
    /// Its cost includes the run's start and end, so it may really be the cheaper one.
    fn rival_with_rough_cost(&self) -> Option<Run<'a>> {
        let winner_ms = self.winner()?.side.context.interval_ms;
        self.passing()
            .find(|run| run.side.context.interval_ms > winner_ms && !run.step.has_steady_state())
    }

    /// Whether the answer's mark depends on this rate. A rate without a winner counts only if the
    /// objective requires sustained rates, as `--slo` does. The exit code follows the same rule.
    fn counts_for_mark(&self) -> bool {
        let needs_winner = self
            .runs
            .iter()
            .any(|run| run.side.context.objective.contains(&Assertion::SUSTAINED));
        needs_winner || self.winner().is_some()
    }

    fn decision(&self) -> Decision {
        if self.rival_with_rough_cost().is_some() {
            return Decision::Undecided;
        }
        if let Some(winner) = self.winner() {
            return winner.decision();
        }
        if self.lacks_runs {
            return Decision::Undecided;
        }
        let decisions = self.runs.iter().map(|run| run.decision());
        decisions.max().unwrap_or(Decision::Missed)
    }

    /// Adds a finding for each interval that might win in a longer run.
    fn add_close_rivals(&self, findings: &mut Findings) {
        let Some(winner) = self.winner() else {
            return;
        };
        let subject = format!("At {}/s", self.rate.grouped());
        if let Some(rival) = self.rival_with_rough_cost() {
            let reason = format!(
                "{} may be cheaper, but its run was too short for a steady cost; raise --duration",
                rival.interval()
            );
            findings.reasons.add_about(Some(&subject), reason);
        }
        for rival in &self.runs {
            let is_sustained = rival.step.verdict.outcome == Outcome::Sustained;
            let is_undecided = rival.decision() == Decision::Undecided;
            if is_sustained && is_undecided && rival.is_cheaper_than(winner) {
                let reason = format!(
                    "{} is cheaper, and may meet the objective in a longer run",
                    rival.interval()
                );
                findings.reasons.add_about(Some(&subject), reason);
            }
        }
    }
}

/// Names the winner of each rate: `the cheapest interval that meets p99 < 2 s is 1000 ms from
/// 10,000 to 30,000/s, and none at 70,000/s`.
fn cheapest_clause(contests: &[Contest]) -> String {
    let objective = objective_name(contests);
    if contests.iter().all(|contest| contest.winner().is_none()) {
        return format!("no interval meets {objective}");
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
    if stretches.len() > MAX_STRETCHES {
        if let Some(lost) = contests.iter().find(|contest| contest.winner().is_none()) {
            return format!(
                "no interval meets {objective} at {}/s; the table marks the cheapest elsewhere",
                lost.rate.grouped()
            );
        }
        return format!(
            "the table marks the cheapest interval that meets {objective} at each rate"
        );
    }
    let winners = listed(&stretches);
    format!("the cheapest interval that meets {objective} is {winners}")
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

/// The decision without an objective. It is undecided if the limit of any interval is in doubt.
fn sustained_decision(sides: &[Side]) -> Decision {
    let mut best = Decision::Missed;
    for side in sides {
        match side.deciding_step().map(|step| side.decision(step)) {
            Some(Decision::Undecided) => return Decision::Undecided,
            Some(Decision::Met) => best = Decision::Met,
            Some(Decision::Missed) | None => {}
        }
    }
    best
}

/// Says up to which rate each interval is sustained: `MinIO sustains 70,000 messages/s with 100 ms
/// and 250,000 messages/s (the highest rate tried) with 1000 ms`.
fn sustained_clause(sides: &[Side]) -> Option<String> {
    let first = sides.first()?;
    let store = first.context.name(first.steps.first()?);

    let mut parts = Vec::new();
    for alike in sides.chunk_by(|a, b| sustained_rate(a) == sustained_rate(b)) {
        let shortest = alike[0].name().unwrap_or_default();
        let intervals = match alike {
            _ if alike.len() == sides.len() => "each interval".to_owned(),
            [_, .., longest] => format!("{shortest} to {}", longest.name().unwrap_or_default()),
            _ => shortest.to_owned(),
        };
        parts.push(format!("{} with {intervals}", sustained_rate(&alike[0])));
    }

    let is_tentative = sides
        .iter()
        .flat_map(|side| &side.steps)
        .any(|step| step.tentative && step.verdict.outcome == Outcome::Sustained);
    let so_far = if is_tentative { " so far" } else { "" };
    Some(format!("{store}{so_far} sustains {}", listed(&parts)))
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
        Some(failed) if failed.tentative || side.is_inconclusive(failed) => {
            format!("{rate} ({} is undecided)", failed.rate.grouped())
        }
        None if side.steps.len() > 1 => format!("{rate} (the highest rate tried)"),
        _ => rate,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::costing;
    use Outcome::{Degrading, Sustained};

    /// The rates 1, 2 and so on, each with its outcome and its dollars a month.
    fn steps(results: &[(Outcome, f64)]) -> Vec<StepReport> {
        let mut steps = Vec::new();
        for (rate, &(outcome, usd)) in (1..).zip(results) {
            let mut step = costing(usd);
            step.rate = Rate::try_from(f64::from(rate)).unwrap();
            step.verdict.outcome = outcome;
            steps.push(step);
        }
        steps
    }

    fn answer(objective: &[&str], short: &[StepReport], long: &[StepReport]) -> Answer {
        let context = RunContext {
            objective: objective.iter().map(|text| text.parse().unwrap()).collect(),
            ..RunContext::default()
        };
        let sides = [("100 ms", short), ("1000 ms", long)].map(|(name, steps)| Side {
            name: Some(name.to_owned()),
            steps: steps.iter().collect(),
            context: &context,
        });
        Answer::from_intervals(&sides).unwrap()
    }

    #[test]
    fn an_interval_is_sustained_up_to_its_first_failure() {
        let mut short = steps(&[(Sustained, 9.0), (Degrading, 9.0), (Sustained, 9.0)]);
        let long = steps(&[(Sustained, 1.0); 3]);
        assert_eq!(
            answer(&[], &short, &long).headline,
            "MinIO sustains 1 messages/s with 100 ms and 3 messages/s (the highest rate \
             tried) with 1000 ms."
        );

        short[1].verdict.harness_bound = true;
        let headline = answer(&[], &short, &long).headline;
        assert!(
            headline.contains("(2 is undecided) with 100 ms"),
            "{headline}"
        );

        let failed = steps(&[(Degrading, 1.0)]);
        assert_eq!(answer(&[], &failed, &failed).mark(), '✗');
    }

    #[test]
    fn a_rate_that_is_only_tentatively_sustained_is_sustained_so_far() {
        let short = steps(&[(Sustained, 9.0)]);
        let mut long = short.clone();
        long[0].tentative = true;
        let headline = answer(&[], &short, &long).headline;
        assert!(headline.contains("MinIO so far sustains"), "{headline}");
    }

    #[test]
    fn the_cheapest_interval_that_passes_wins_each_rate() {
        let short = steps(&[(Sustained, 9.0), (Sustained, 9.0), (Sustained, 900.0)]);
        let long = steps(&[(Sustained, 1.0), (Degrading, 1.0), (Degrading, 1.0)]);
        let met = answer(&["cost<50"], &short, &long);
        let winners = "is 1000 ms at 1/s, 100 ms at 2/s and none at 3/s.";
        assert!(met.headline.contains(winners), "{}", met.headline);

        let rows = met.table.rows.iter();
        let marked = rows.filter(|row| row.concat().contains("cheapest"));
        let marked: Vec<_> = marked.map(|row| row[..2].join(" at ")).collect();
        assert_eq!(marked, ["1000 ms at 1", "100 ms at 2"]);

        let missed = answer(&["p99<1ms"], &short, &long);
        assert_eq!(missed.mark(), '✗');
        assert!(missed.headline.starts_with("No interval meets p99 < 1 ms."));
    }

    #[test]
    fn an_slo_needs_one_interval_at_each_rate() {
        let slo = ["sustained", "lost=0"];
        let good = steps(&[(Sustained, 9.0), (Sustained, 9.0)]);
        let weak = steps(&[(Sustained, 1.0), (Degrading, 1.0)]);
        assert_eq!(answer(&slo, &weak, &good).mark(), '✓');
        assert_eq!(answer(&slo, &weak, &weak).mark(), '✗');
        assert_eq!(answer(&slo, &weak, &good[..1]).mark(), '?');
    }

    #[test]
    fn a_caveat_names_an_interval_that_is_rough_only_at_a_low_rate() {
        let mut short = steps(&[(Sustained, 9.0); 2]);
        let mut long = steps(&[(Sustained, 1.0); 2]);
        short[0].confidence_intervals[0].high_us = None;
        long[1].confidence_intervals[0].high_us = None;
        let caveats = answer(&[], &short, &long).sentences().caveats.concat();
        assert!(caveats.contains("1000 ms and 100 ms at 1/s: "), "{caveats}");
    }
}
