//! The answer of a bench with several variants. Each variant is a side. Variants with the same
//! workload are alternatives, which compete at each rate. Every workload needs a winner.

mod clauses;
mod contest;

use self::clauses::{objective_clause, sustained_clause};
use self::contest::Contest;
use super::explain::{Focus, Relevance, store_conditions};
use super::money::CostFinding;
use super::wording::{place_and_duration, sentence};
use super::{Answer, KeyFigure, RowNames, Side, Table};
use crate::analysis::Decision;
use crate::model::variant::distinct;

impl Answer {
    /// Says up to which rate each variant is sustained. With an objective, the answer first says
    /// which variants meet it. Returns `None` if all sides are Kafka's.
    pub(crate) fn from_variants(sides: &[Side]) -> Option<Self> {
        let gated: Vec<_> = sides
            .iter()
            .filter(|side| side.context.variant.is_gated())
            .collect();
        let workloads = by_workload(&gated);
        let contests = Contest::all(&workloads);
        let highest_won = contests.iter().rfind(|contest| contest.winner().is_some());
        let shown = highest_won.or(contests.first())?;
        let sustained = sustained_clause(&gated)?;

        let has_objective = sides.iter().any(|side| !side.context.objective.is_empty());
        let mut answer = if has_objective {
            Self::from_contests(sides, &contests, shown, &sustained)
        } else {
            let decisions = workloads
                .iter()
                .map(|alternatives| sustained_decision(alternatives));
            Self::new(decisions.min(), &sustained, shown.rate)
        };
        answer.sustained_sentence = Some(sentence(&sustained));
        answer.show_figures_of(sides, shown);
        if workloads.len() > 1 {
            // One program can't stand for several workloads.
            answer.example_programs = None;
        }

        // The short answer has few remarks, so the variant that the reader would choose comes
        // first.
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
            // The variants are compared at each rate, so the doubts of each rate matter.
            focus.explain_with(&mut answer.findings, Relevance::Deciding);
        }
        Some(answer)
    }

    /// Says that the rows of a repeated bench stand for several runs.
    pub(crate) fn mark_as_worst_runs(&mut self) {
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
        let decision = counted
            .map(Contest::decision)
            .min()
            .unwrap_or(shown.decision());
        let verdict = objective_clause(contests);

        let mut answer = Self::new(Some(decision), &verdict, shown.rate);
        answer.headline += &format!(" {}", sentence(sustained));
        let failed = contests
            .iter()
            .find(|contest| contest.counts_for_mark() && contest.winner().is_none());
        answer.failed_rate = failed.map(|contest| contest.rate);

        let choices = contests.iter().filter(|contest| contest.alternatives > 1);
        let winners: Vec<_> = choices.filter_map(Contest::winner).collect();
        answer.table = Table::with_cheapest(RowNames::VariedOptions, sides, |side, step| {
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

    /// Adds the key figures of one rate, and compares its cheapest variant with a broker.
    fn show_figures_of(&mut self, sides: &[Side], contest: &Contest) {
        let mut focuses = Vec::new();
        let mut runs = Vec::new();
        for side in sides {
            let Some(step) = side.step_at(contest.rate) else {
                continue;
            };
            focuses.push(Focus {
                side,
                shown: step,
                failed: None,
            });
            runs.push((step, side.context));
        }
        self.figures = KeyFigure::by_side(&focuses);
        self.measured = place_and_duration(&runs);

        let findings = &mut self.findings;
        let rate = contest.rate.grouped();
        findings
            .details
            .add(format!("the key figures are those of {rate} messages/s"));

        let Some(winner) = contest.winner() else {
            return;
        };
        findings.costs = CostFinding::of_run(winner.step, winner.side);
        if findings.costs.is_some() {
            let name = winner.name();
            findings
                .conditions
                .add(format!("costs are compared for {name}"));
        }
    }
}

/// Groups the sides that are alternatives to each other.
fn by_workload<'a>(sides: &[&'a Side<'a>]) -> Vec<Vec<&'a Side<'a>>> {
    let mut groups = Vec::new();
    for workload in distinct(sides.iter().map(|side| side.context.variant.workload())) {
        let mut alternatives = sides.to_vec();
        alternatives.retain(|side| side.context.variant.workload() == workload);
        groups.push(alternatives);
    }
    groups
}

/// The decision on one workload without an objective. It is undecided if the limit of any
/// alternative is in doubt.
fn sustained_decision(sides: &[&Side]) -> Decision {
    let mut best = Decision::Missed;
    for side in sides {
        match side.deciding_step().map(|step| side.decision_up_to(step)) {
            Some(Decision::Undecided) => return Decision::Undecided,
            Some(Decision::Met) => best = Decision::Met,
            Some(Decision::Missed) | None => {}
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::RunContext;
    use crate::analysis::fixtures::costing;
    use crate::model::result::{Outcome, StepReport};
    use crate::model::units::Rate;
    use crate::model::variant::{COMMIT_INTERVAL, Variant, VariedOption};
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
        let contexts = ["100ms", "1s"].map(|interval| RunContext {
            objective: objective.iter().map(|text| text.parse().unwrap()).collect(),
            variant: Variant::default().with(VariedOption::new(COMMIT_INTERVAL, interval)),
            ..RunContext::default()
        });
        let sides = [(&contexts[0], short), (&contexts[1], long)].map(|(context, steps)| Side {
            name: Some(context.variant_name()),
            steps: steps.iter().collect(),
            context,
        });
        Answer::from_variants(&sides).unwrap()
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
        assert!(caveats.contains("1000 ms and 100 ms at 1/s, "), "{caveats}");
    }
}
