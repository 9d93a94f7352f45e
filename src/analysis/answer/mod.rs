//! The answer that results give: a verdict, one table and findings. The terminal, Markdown and HTML
//! show the same one.

mod figures;
mod findings;
mod money;
mod plan;
mod several;
mod side;
mod sweep;
mod table;
mod transports;
mod tune;

use super::workload::Workload;
use super::{Decision, Production};
use crate::model::units::Rate;
use findings::Findings;
use money::Costs;

pub(crate) use figures::KeyFigure;
pub(crate) use findings::Sentences;
pub(crate) use side::Side;
pub(crate) use table::Table;
pub(crate) use tune::{cheapest, expense};

const NO_OBJECTIVE: &str =
    "latency didn't count, since no objective was given: add one, such as --slo 'p99<1s'";
const NO_POLLS: &str = "the real bill would be higher: this store notified consumers of commits, but cloud stores need polling. \
                        Measure that with --poll adaptive";

#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// `None` if the news is neither good nor bad.
    pub(crate) decision: Option<Decision>,
    /// The verdict, without its mark.
    pub(crate) headline: String,
    pub(crate) table: Table,
    findings: Findings,
    /// The rate that the verdict is about.
    pub(crate) rate: Rate,
    pub(crate) figures: Vec<KeyFigure>,
    /// The options that give these figures in production; `None` unless a store met the objective.
    pub(crate) production: Option<Production>,
    /// What was measured and for how long, in a sentence.
    pub(crate) measured: String,
}

impl Answer {
    /// `verdict` is a clause.
    fn new(decision: Option<Decision>, verdict: &str, rate: Rate) -> Self {
        Self {
            decision,
            headline: headline(decision, verdict),
            table: Table::default(),
            findings: Findings::default(),
            rate,
            figures: Vec::new(),
            production: None,
            measured: String::new(),
        }
    }

    pub(crate) fn mark(&self) -> char {
        match self.decision {
            Some(Decision::Met) => '✓',
            Some(Decision::Missed) => '✗',
            Some(Decision::Undecided) => '?',
            None => '•',
        }
    }

    /// Whether the store costs more than the broker, or may do so.
    fn costs_more(&self) -> bool {
        self.findings.costs.as_ref().is_some_and(Costs::costs_more)
    }

    /// Whether the first remark says what Kafka's estimate assumes, if the table has one.
    pub(crate) fn explains_estimate(&self) -> bool {
        self.findings.costs.as_ref().map_or(
            self.findings.assumptions.is_some(),
            Costs::is_against_estimate,
        )
    }

    pub(crate) fn is_good(&self) -> bool {
        self.decision == Some(Decision::Met) && !self.costs_more()
    }

    pub(crate) fn sentences(&self) -> Sentences {
        self.findings.sentences()
    }

    /// Adds what holds for all `sides` together: their workload and table, whether all messages
    /// came, and whether they ended early.
    pub(super) fn completed(mut self, sides: &[Side], heading: &str, is_partial: bool) -> Self {
        let workloads = Vec::from_iter(sides.iter().map(|side| &side.context.workload));
        self.findings
            .conditions
            .add_first(Workload::in_words(&workloads));
        if self.table.rows.is_empty() {
            self.table = Table::from_sides(heading, sides);
        }
        if sides.iter().any(Side::relies_on_a_bill_without_polls) {
            // A comparison of costs already mentions the polls.
            match self.findings.costs {
                Some(_) => self.findings.details.add(NO_POLLS),
                None => self.findings.hints.add(NO_POLLS),
            }
        }
        if sides.iter().all(Side::is_whole) {
            self.headline += " Nothing was lost.";
        }
        if is_partial {
            self.headline
                .insert_str(0, "Partial, since the run ended early. ");
            self.decision = self.decision.min(Some(Decision::Undecided));
        }
        self
    }
}

fn headline(decision: Option<Decision>, verdict: &str) -> String {
    match decision {
        Some(Decision::Undecided) => format!("Undecided: {verdict}."),
        _ => sentence(verdict),
    }
}

/// A clause as a sentence. Names such as `p99`, `s3mq` and the figure of a limit keep their case.
fn sentence(clause: &str) -> String {
    let mut words = clause.split(' ');
    let is_name = words
        .next()
        .is_some_and(|word| word.contains(|c: char| c.is_ascii_digit()))
        || words
            .next()
            .is_some_and(|word| word.starts_with(['<', '>', '=']));
    let mut chars = clause.chars();
    match chars.next().filter(|_| !is_name) {
        Some(first) => format!("{}{}.", first.to_uppercase(), chars.as_str()),
        None => format!("{clause}."),
    }
}

/// Formats the whole answer except its table.
#[cfg(test)]
impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Sentences {
            caveats,
            remarks,
            further,
        } = self.sentences();
        let figures = self.figures.iter().map(ToString::to_string).collect();
        let lines = [
            vec![self.headline.clone()],
            figures,
            caveats,
            remarks,
            further,
        ];
        write!(f, "{}\n{}", lines.concat().join("\n"), self.measured)
    }
}
