//! The answer of a bench with several variants, each of which has one sweep.

pub(super) mod clauses;

use self::clauses::{difference_clauses, objective_clause, sustained_clause};
use super::explain::{Focus, Relevance, unlike_production};
use super::finding_list::Subject;
use super::money::CostFinding;
use super::wording::place_and_duration;
use super::{Body, KeyFigure};
use crate::judge::contest::Contest;
use crate::judge::sweep::Sweep;
use crate::judge::variants::is_store_beside_kafka;

/// With more variants, only the chosen one has key figures. The tables have all variants.
const MAX_VARIANTS_WITH_FIGURES: usize = 2;

impl Body {
    /// Says up to which rate each variant is sustained. With an objective, the answer first says
    /// which variants meet it. `chosen` is on the variant that a reader would choose.
    pub(super) fn of_variants(
        chosen: Focus,
        sweeps: &[Sweep],
        contests: &[Contest],
    ) -> Option<Self> {
        if is_store_beside_kafka(sweeps) {
            return Self::beside_kafka(chosen, &sweeps[1]);
        }
        let mut body = Self::of_each_variant(&chosen, sweeps, contests);
        if chosen.shown.objective.is_empty() {
            body.verdict = sustained_clause(sweeps);
        } else {
            body.verdict = objective_clause(contests, sweeps);
            body.facts.push(sustained_clause(sweeps));
        }
        // The short answer has room for one difference.
        let mut differences = difference_clauses(sweeps, chosen.shown.rate()).into_iter();
        body.comparison = differences.next();
        for clause in differences {
            body.findings.details.add(clause);
        }
        body.compare_costs_of(&chosen);
        Some(body)
    }

    /// The key figures, and the findings about each variant.
    pub(super) fn of_each_variant(chosen: &Focus, sweeps: &[Sweep], contests: &[Contest]) -> Self {
        let mut body = Self::default();
        if !chosen.shown.objective.is_empty() {
            for contest in contests {
                let subject = Subject::default().at(contest.rate);
                body.findings.add_rivals(&subject, contest, sweeps);
            }
        }
        body.show_figures_of(chosen, sweeps);

        // The short answer has few remarks, so the chosen variant comes first.
        let mut chosen_first: Vec<_> = sweeps.iter().collect();
        chosen_first.sort_by_key(|sweep| sweep.name != chosen.sweep.name);
        for sweep in chosen_first {
            for condition in unlike_production(sweep) {
                body.findings.conditions.add(condition);
            }
            // The variants are compared at each rate, so the doubts of each rate matter.
            let focus = Focus::on(sweep, sweep.deciding_run());
            focus.explain_with(&mut body.findings, Relevance::Deciding);
        }
        body
    }

    /// Adds the key figures of the chosen rate.
    fn show_figures_of(&mut self, chosen: &Focus, sweeps: &[Sweep]) {
        let rate = chosen.shown.rate();
        let mut focuses = Vec::new();
        let mut runs = Vec::new();
        for sweep in sweeps {
            if let Some(run) = sweep.run_at(rate) {
                focuses.push(Focus::on(sweep, run));
                runs.push(run);
            }
        }
        if focuses.len() > MAX_VARIANTS_WITH_FIGURES {
            focuses.retain(|focus| focus.sweep.name == chosen.sweep.name);
        }
        self.figures = KeyFigure::by_sweep(&focuses);
        self.measured = place_and_duration(&runs);

        let rate = rate.grouped();
        self.findings
            .details
            .add(format!("the key figures are those of {rate} messages/s"));
    }

    /// Compares the chosen variant with a broker.
    fn compare_costs_of(&mut self, chosen: &Focus) {
        let findings = &mut self.findings;
        findings.costs = CostFinding::of_run(chosen.shown, chosen.sweep);
        if findings.costs.is_some() && !chosen.shown.measured.ages() {
            let name = &chosen.sweep.name;
            findings
                .conditions
                .add_first(format!("costs are compared for {name}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::units::Rate;
    use crate::fixtures::{answer_of, costing, sweep_of};
    use crate::judge::kind::Kind;
    use crate::report::answer::Answer;
    use crate::results::result::{Outcome, StepReport};
    use crate::spec::setting::Setting;
    use crate::spec::variant::VariedOption;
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
        let infos = ["100ms", "1s"].map(|interval| {
            let mut info = crate::fixtures::info_with_objective(objective);
            info.origin.variant.options =
                vec![VariedOption::new(Setting::CommitInterval, interval)];
            info
        });
        let sweeps = vec![
            sweep_of("100 ms", short, &infos[0]),
            sweep_of("1000 ms", long, &infos[1]),
        ];
        answer_of(Kind::Variants, sweeps)
    }

    #[test]
    fn an_interval_is_sustained_up_to_its_first_failure() {
        let mut short = steps(&[(Sustained, 9.0), (Degrading, 9.0), (Sustained, 9.0)]);
        let long = steps(&[(Sustained, 1.0); 3]);
        let both = answer(&[], &short, &long);
        assert_eq!(
            both.headline,
            "MinIO sustains 1 messages/s with 100 ms, and 3 messages/s (the highest rate \
             tried) with 1000 ms."
        );
        assert_eq!(
            both.sentences().caveats[0],
            "Cost at 3/s is 9.0 times as high with “100 ms” as with “1000 ms”."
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
    fn a_rate_that_is_only_tentatively_sustained_is_undecided() {
        let short = steps(&[(Sustained, 9.0)]);
        let mut long = short.clone();
        long[0].tentative = true;
        let headline = answer(&[], &short, &long).headline;
        assert!(
            headline.contains("too short: MinIO may sustain"),
            "{headline}"
        );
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
        assert!(
            missed
                .headline
                .starts_with("No interval meets p99 < 1 ms at 1/s or above.")
        );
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
        assert!(caveats.contains("100 ms at 1/s and 1000 ms, "), "{caveats}");
    }
}
