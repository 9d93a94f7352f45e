//! Summarises results as an answer, which consists of a verdict, one table and findings. The
//! terminal, Markdown and HTML all show the same answer.
//!
//! No mark is decided here. Each kind of result words the conclusion's lead as a [`Body`]: `sweep`,
//! `capacity`, `variants`, `transports`, `choice`, `several` and `loss`. `headline` then
//! builds the headline. `explain` collects the findings about a sweep, and `findings` chooses those
//! that the short answer shows.

pub(super) mod aging;
pub(super) mod blame;
mod capacity;
mod caveat;
mod choice;
mod client_limits;
mod explain;
mod figures;
mod finding_list;
mod findings;
mod fit;
mod headline;
mod loss;
pub(super) mod marks;
mod money;
pub(super) mod notes;
mod plan;
mod setting;
mod several;
mod short_run;
mod sweep;
mod table;
mod tone;
mod transports;
mod variants;
mod verdict;
mod wording;

use crate::base::units::Rate;
use crate::judge::assessment::Decision;
use crate::judge::kind::Kind;
use crate::judge::lead::{Lead, Theme};
use crate::judge::result_set::ResultSet;
use crate::judge::sweep::Sweep;
use crate::judge::workload::{settings_of_each_system, workload_clause};
use crate::results::read_error::ReadError;
use crate::spec::variant::distinct;
use explain::Focus;
use findings::{Costs, Findings, Sentences};
use headline::Headline;
use money::other_store_clause;
use wording::{mark, sentence};

pub(crate) use aging::aging_clause;
pub(crate) use figures::KeyFigure;
pub(crate) use marks::{interval_in_words, marked_latency};
pub(crate) use money::basis::cost_basis;
pub(crate) use money::rows::bill_remark;
pub(crate) use notes::notes;
pub(crate) use plan::{PlanAnswer, PlannedRate};
pub(crate) use table::{Content, Detail, Table};
pub(crate) use tone::Tone;

const NO_OBJECTIVE: &str =
    "latency didn't count, since no objective was given: add one, such as --slo 'p99<1s'";
const NO_POLLS: &str = "the higher amount includes an estimate of polling, since cloud stores don't \
                        notify consumers as this store did. Measure it with --poll adaptive";

#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// Whether the objective is met; `None` for a neutral answer, such as a ranking of sweeps.
    decision: Option<Decision>,
    /// The verdict, without the symbol that `mark` returns. A choice has a line of its own.
    headline: String,
    /// The length of the headline's first sentence.
    heading_bytes: usize,
    /// Whether the choice is for Kafka.
    takes_kafka: bool,
    pub(crate) table: Table,
    findings: Findings,
    /// The rate that the verdict is about.
    pub(crate) rate: Rate,
    pub(crate) figures: Vec<KeyFigure>,
    /// What was measured and for how long, in a sentence.
    pub(crate) measured: String,
}

/// What a kind of result contributes to its answer.
#[derive(Default)]
struct Body {
    /// The clauses that say which candidate to take.
    recommendation: Vec<String>,
    /// The conclusion's lead, as a clause.
    verdict: String,
    /// Further clauses for the headline, which hold whatever a check says.
    facts: Vec<String>,
    /// A clause on how the variants or the sweeps differ, which goes below the headline.
    comparison: Option<String>,
    findings: Findings,
    figures: Vec<KeyFigure>,
    measured: String,
}

impl ResultSet {
    /// Puts the conclusion into words.
    ///
    /// # Errors
    /// When there are no results, on one line.
    pub(crate) fn answer(&self) -> Result<Answer, ReadError> {
        let conclusion = &self.conclusion;
        let lead = conclusion.lead.ok_or(ReadError::NothingToAnswer)?;
        let mut body = self.body(lead).ok_or(ReadError::NothingToAnswer)?;
        let has_costs = conclusion.choice.is_some() || body.findings.costs.is_some();
        self.add_common_findings(&mut body.findings);
        if let Some(run) = self.sweeps[lead.sweep].run_at(lead.rate)
            && has_costs
            && let Some(clause) = other_store_clause(run)
        {
            body.findings.conditions.add(clause);
        }

        let mut table = match &self.kind {
            Kind::Comparison(comparison) if lead.theme == Theme::Usual => {
                several::comparison_table(&self.sweeps, comparison, lead.rate)
            }
            _ => Table::of_results(self),
        };
        if !conclusion.lost_runs.is_empty() {
            // The headline is about a run that the table doesn't have.
            table.show_rate(lead.rate);
        }
        let headline = Headline::new(conclusion, &body);
        let statements = &mut body.findings.statements;
        statements.extend(headline.overflow);
        statements.extend(body.comparison.as_deref().map(sentence));
        let taken = conclusion.picks().first().map(|&index| &self.sweeps[index]);
        Ok(Answer {
            decision: conclusion.decision(),
            headline: headline.text,
            heading_bytes: headline.heading_bytes,
            takes_kafka: taken.is_some_and(|sweep| !sweep.first().measured.has_store()),
            table,
            findings: body.findings,
            rate: lead.rate,
            figures: body.figures,
            measured: body.measured,
        })
    }

    fn body(&self, lead: Lead) -> Option<Body> {
        let sweeps = &self.sweeps;
        let contests = &self.conclusion.contests;
        let sweep = &sweeps[lead.sweep];
        let focus = Focus {
            sweep,
            shown: sweep.run_at(lead.rate)?,
            failed: lead.failed_rate.and_then(|rate| sweep.run_at(rate)),
        };
        if let Some(choice) = &self.conclusion.choice {
            return Body::of_choice(choice, focus, self);
        }
        Some(match (lead.theme, &self.kind) {
            (Theme::Loss, _) => Body::of_loss(&focus),
            (Theme::Ranking, _) | (_, Kind::SideBySide) => Body::side_by_side(sweeps, lead.rate),
            (_, Kind::Capacity(Some(found))) if found.rate == lead.rate => {
                Body::of_capacity(&focus, *found)
            }
            (_, Kind::Sweep | Kind::Capacity(_)) => Body::of_rate(&focus, sweep.verdict()),
            (_, Kind::Variants) => Body::of_variants(focus, sweeps, contests)?,
            (_, Kind::Runs) => Body::of_runs(&focus, sweeps, lead),
            (_, Kind::Comparison(comparison)) => {
                Body::of_comparison(sweeps, comparison, lead.rate)?
            }
        })
    }

    /// Adds the findings that every kind of answer has.
    fn add_common_findings(&self, findings: &mut Findings) {
        let sweeps = &self.sweeps;
        findings.sweeps = sweeps
            .iter()
            .filter_map(|sweep| sweep.label.clone())
            .collect();
        for sweep in sweeps.iter().filter(|sweep| sweep.label.is_some()) {
            findings.add_capacity(sweep);
        }

        findings.settings = settings_of_each_system(sweeps);
        findings.conditions.add_first(workload_clause(sweeps));
        let variants = distinct(sweeps.iter().map(|sweep| &sweep.variant));
        if let [only] = variants.as_slice()
            && !only.workload().is_empty()
        {
            findings
                .conditions
                .add(format!("these are the figures of {only}"));
        }

        if sweeps.iter().any(|sweep| sweep.first().shows_dollars) {
            if let Some(basis) = cost_basis(sweeps.iter().flat_map(Sweep::runs)) {
                findings.conditions.add(basis);
            }
            if sweeps.iter().any(Sweep::relies_on_a_bill_without_polls) {
                findings.hints.add(NO_POLLS);
            }
        } else {
            findings.leave_saving_to_report();
        }

        findings.add_fits(sweeps);
        findings.add_aging(sweeps);
        findings.add_conclusion(&self.conclusion);
        if self.shows_worst_runs() {
            findings
                .conditions
                .add("each row is the worst of its repeated runs");
        }
    }
}

impl Answer {
    pub(crate) fn headline(&self) -> &str {
        &self.headline
    }

    /// The headline's first sentence, which is the heading of a report.
    pub(crate) fn heading(&self) -> &str {
        &self.headline[..self.heading_bytes]
    }

    /// The headline's other sentences.
    pub(crate) fn subheading(&self) -> String {
        self.headline[self.heading_bytes..]
            .trim()
            .replace('\n', " ")
    }

    /// The symbol that stands before the headline.
    pub(crate) fn mark(&self) -> char {
        mark(self.decision)
    }

    /// Whether the store costs more than the broker, or may do so.
    pub(crate) fn costs_more(&self) -> bool {
        let mut compared = self.findings.costs.iter();
        self.takes_kafka || compared.any(|finding| finding.costs.may_cost_more())
    }

    /// The tone of the headline. A met objective is no good news if the store may cost more than the
    /// broker.
    pub(crate) fn tone(&self) -> Option<Tone> {
        match self.decision? {
            Decision::Met if self.costs_more() => None,
            decision => Some(Tone::of_decision(decision)),
        }
    }

    /// Whether the answer is about several of our client, the library and Kafka.
    pub(crate) fn has_several_systems(&self) -> bool {
        !self.findings.settings.is_empty()
    }

    pub(crate) fn sentences(&self) -> Sentences {
        self.findings.sentences(Costs::InWords)
    }

    /// The sentences for a page that draws the costs, whose remarks don't repeat them.
    pub(crate) fn sentences_beside_costs(&self) -> Sentences {
        self.findings.sentences(Costs::Drawn)
    }
}

/// Formats the whole answer except its table.
#[cfg(test)]
impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sentences = self.sentences();
        let mut lines = vec![self.headline.clone()];
        lines.extend(self.figures.iter().map(ToString::to_string));
        lines.extend(sentences.caveats);
        lines.extend(sentences.remarks);
        lines.extend(sentences.report_only);
        lines.push(self.measured.clone());
        f.write_str(&lines.join("\n"))
    }
}
