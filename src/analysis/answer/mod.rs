//! Summarises results as an answer, which consists of a verdict, one table and findings. The
//! terminal, Markdown and HTML all show the same answer.
//!
//! Each kind of result has a module that builds its answer: `sweep`, `capacity`, `tune`,
//! `variants`, `transports`, `several`, `loss` and `plan`. All but `plan` start from a [`Side`],
//! which holds the rates of one store or cluster. `verdict` puts a side's outcome into words,
//! `explain` collects the findings about it, and `findings` chooses those that the short answer
//! shows.

pub(super) mod blame;
mod capacity;
mod caveat;
mod completion;
pub(super) mod currency;
pub(super) mod example_programs;
mod explain;
mod figures;
mod finding_list;
mod findings;
mod gates;
mod loss;
pub(super) mod marks;
mod money;
pub(super) mod notes;
mod plan;
mod setting;
mod several;
mod short_run;
mod side;
mod sweep;
mod table;
mod transports;
mod tune;
mod variants;
mod verdict;
mod wording;
pub(super) mod workload;

use crate::analysis::answer::workload::Workload;
use crate::analysis::{Completion, Decision, ExamplePrograms};
use crate::model::units::Rate;
use crate::model::variant::distinct;
use findings::Findings;
use wording::{headline, mark};

pub(crate) use figures::{CostBars, KeyFigure};
pub(crate) use findings::Sentences;
pub(crate) use money::basis::cost_basis;
pub(crate) use plan::{PlanAnswer, PlannedRate};
pub(crate) use side::Side;
pub(super) use table::RowNames;
pub(crate) use table::Table;
pub(crate) use tune::cheapest;

const NO_OBJECTIVE: &str =
    "latency didn't count, since no objective was given: add one, such as --slo 'p99<1s'";
const NO_POLLS: &str = "the higher amount includes an estimate of polling, since cloud stores don't \
                        notify consumers as this store did. Measure it with --poll adaptive";

#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// Whether the objective is met; `None` for a neutral answer, such as a ranking of sweeps.
    pub(crate) decision: Option<Decision>,
    /// The verdict, without the symbol that `mark` returns.
    pub(crate) headline: String,
    pub(crate) table: Table,
    findings: Findings,
    /// The rate that the verdict is about.
    pub(crate) rate: Rate,
    /// The rate whose failure the verdict tells of.
    failed_rate: Option<Rate>,
    /// The headline's sentence on what each variant sustains, which holds whatever a check says.
    sustained_sentence: Option<String>,
    pub(crate) figures: Vec<KeyFigure>,
    /// The options that give these figures in production; `None` unless a store met the objective.
    pub(crate) example_programs: Option<ExamplePrograms>,
    /// What was measured and for how long, in a sentence.
    pub(crate) measured: String,
}

impl Answer {
    /// Starts an answer that has only a headline, which is made from the clause `verdict`.
    fn new(decision: Option<Decision>, verdict: &str, rate: Rate) -> Self {
        Self {
            decision,
            headline: headline(decision, verdict),
            table: Table::default(),
            findings: Findings::default(),
            rate,
            failed_rate: None,
            sustained_sentence: None,
            figures: Vec::new(),
            example_programs: None,
            measured: String::new(),
        }
    }

    /// The symbol that stands before the headline.
    pub(crate) fn mark(&self) -> char {
        mark(self.decision)
    }

    /// Whether the store costs more than the broker, or may do so.
    pub(crate) fn costs_more(&self) -> bool {
        self.findings
            .costs
            .as_ref()
            .is_some_and(|finding| finding.costs.may_cost_more())
    }

    /// Whether the objective is met, and the store costs no more than the broker.
    pub(crate) fn is_good(&self) -> bool {
        self.decision == Some(Decision::Met) && !self.costs_more()
    }

    pub(crate) fn sentences(&self) -> Sentences {
        self.findings.sentences()
    }

    /// Adds the parts that cover all `sides`: the workload, the table, and whether all messages
    /// arrived. The `completion` of the commands may overrule the verdict.
    pub(super) fn completed(
        mut self,
        sides: &[Side],
        naming: RowNames,
        completion: &Completion,
    ) -> Self {
        self.findings.sides = sides.iter().filter_map(|side| side.name.clone()).collect();
        let workloads: Vec<_> = sides.iter().map(|side| &side.context.workload).collect();
        let workload = Workload::in_words(&workloads);
        self.findings.conditions.add_first(workload);
        let variants = distinct(sides.iter().map(|side| &side.context.variant));
        if let [only] = variants.as_slice()
            && !only.workload().is_empty()
        {
            self.findings
                .conditions
                .add(format!("these are the figures of {only}"));
        }

        if self.table.rows.is_empty() {
            self.table = Table::from_sides(naming, sides);
        }

        let shows_dollars = sides.iter().any(|side| side.context.shows_dollars());
        let runs = sides.iter().flat_map(Side::runs);
        if shows_dollars && let Some(basis) = cost_basis(runs) {
            self.findings.conditions.add(basis);
        }
        if !shows_dollars {
            self.findings.leave_saving_to_report();
        } else if sides.iter().any(Side::relies_on_a_bill_without_polls) {
            self.findings.hints.add(NO_POLLS);
        }

        if completion.covers_all_runs() && sides.iter().all(Side::has_delivered_everything) {
            self.headline += " Nothing was lost.";
        }
        self.add_completion(completion);
        self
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
