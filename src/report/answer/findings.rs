//! The findings that accompany an answer's verdict. The short answer shows at most the first
//! finding of each kind, and the report shows the rest.
//!
//! After the settings and the caveats, the short answer makes at most three remarks. It takes the
//! kinds in this order:
//!
//! 1. which side is cheaper
//! 2. why a rate fails
//! 3. Kafka's cost, and both costs at Kafka's default retention if none was given
//! 4. where the latency comes from
//! 5. what would save money, if the answer has dollars
//! 6. a hint on the method
//!
//! The page draws the costs, so it leaves the third kind to its folded part, unless the default
//! retention changes which side is cheaper.

use super::finding_list::FindingList;
use super::money::CostFinding;
use super::wording::sentence;
use crate::cost::Saving;
use crate::judge::doubt::Doubt;

const MAX_REMARKS: usize = 3;

/// The findings, grouped by kind. Each text is a clause, and each list has its most important
/// finding first.
#[derive(Clone, Debug, Default)]
pub(super) struct Findings {
    /// The names of all sweeps. A finding about all of them names none.
    pub(super) sweeps: Vec<String>,
    /// The sentences that continue the headline. The short answer shows all of them.
    pub(super) statements: Vec<String>,
    /// The settings of each of several systems. The short answer gives each a line.
    pub(super) settings: Vec<String>,
    /// The workload, and any reasons why the figures don't describe a real, healthy store. The
    /// short answer shows all of these conditions.
    pub(super) conditions: FindingList<String>,
    /// A paragraph on how much the commits slowed, if a client ages.
    pub(super) aging: Option<String>,
    pub(super) caveats: FindingList<Doubt>,
    pub(super) costs: Option<CostFinding>,
    /// The assumptions behind the cost of a run on Kafka, shown if `costs` is `None`.
    pub(super) assumptions: Option<String>,
    /// The reasons that prevent a better verdict, such as why the next rate fails.
    pub(super) reasons: FindingList<String>,
    /// Where the latency comes from.
    pub(super) delays: FindingList<String>,
    pub(super) saving: Option<Saving>,
    /// How to read the figures, or how to get better ones.
    pub(super) hints: FindingList<String>,
    /// Findings that only the report shows.
    pub(super) details: FindingList<String>,
}

/// Whether the reader sees the costs as bars.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Costs {
    Drawn,
    InWords,
}

/// The findings formatted as sentences, grouped by where they are shown.
#[derive(Debug)]
pub(crate) struct Sentences {
    /// A paragraph each with the rest of the conclusion, a system's settings, the conditions, the
    /// caveats, and the slowdown of a client that ages. All of them are always shown.
    pub(crate) caveats: Vec<String>,
    /// The other findings that matter most to the reader.
    pub(crate) remarks: Vec<String>,
    /// The remaining findings, for the report.
    pub(crate) report_only: Vec<String>,
}

impl Findings {
    /// Puts the findings into words, and divides them between the short answer and the report.
    pub(super) fn sentences(&self, costs: Costs) -> Sentences {
        let brief_caveats = self.caveats.brief_sentences(&self.sweeps);
        let mut report_only = self.caveats.full_sentences(&self.sweeps);
        report_only.retain(|sentence| !brief_caveats.contains(sentence));

        let mut amounts = Vec::new();
        for amount in self.amounts() {
            if costs == Costs::InWords || amount.changes_answer {
                amounts.push(amount.sentence);
            } else {
                report_only.push(amount.sentence);
            }
        }

        let mut remarks = Vec::new();
        for sort in self.possible_remarks(amounts) {
            for (index, sentence) in sort.into_iter().enumerate() {
                if index == 0 && remarks.len() < MAX_REMARKS {
                    remarks.push(sentence);
                } else {
                    report_only.push(sentence);
                }
            }
        }
        report_only.extend(self.details.sentences(&self.sweeps));

        let mut caveats: Vec<_> = self
            .settings
            .iter()
            .map(|clause| sentence(clause))
            .collect();
        let conditions = self.conditions.sentences(&self.sweeps);
        if !self.statements.is_empty() {
            caveats.insert(0, self.statements.join(" "));
        }
        for paragraph in [&conditions, &brief_caveats] {
            if !paragraph.is_empty() {
                caveats.push(paragraph.join(" "));
            }
        }
        caveats.extend(self.aging.clone());
        Sentences {
            caveats,
            remarks,
            report_only,
        }
    }

    /// The sentences that may become remarks, grouped by kind of finding. The most important kind
    /// comes first.
    fn possible_remarks(&self, amounts: Vec<String>) -> Vec<Vec<String>> {
        let costs = match (&self.costs, &self.assumptions) {
            (Some(costs), _) => vec![costs.remark()],
            (None, Some(assumptions)) => vec![sentence(assumptions)],
            (None, None) => Vec::new(),
        };
        let mut kinds = vec![costs, self.reasons.sentences(&self.sweeps)];
        kinds.extend(amounts.into_iter().map(|amount| vec![amount]));
        kinds.push(self.delays.sentences(&self.sweeps));
        kinds.push(self.saving.iter().map(Saving::to_string).collect());
        kinds.push(self.hints.sentences(&self.sweeps));
        kinds
    }

    /// Kafka's cost, and both costs at Kafka's default retention.
    fn amounts(&self) -> Vec<Amount> {
        let mut amounts = Vec::new();
        let Some(finding) = &self.costs else {
            return amounts;
        };
        if let Some(clause) = finding.kafka_clause() {
            amounts.push(Amount {
                sentence: sentence(&clause),
                changes_answer: false,
            });
        }
        if let Some(clause) = finding.week_clause() {
            amounts.push(Amount {
                sentence: sentence(&clause),
                changes_answer: finding.is_changed_by_a_week(),
            });
        }
        amounts
    }
}

/// A sentence that gives costs.
struct Amount {
    sentence: String,
    /// Whether another side is cheaper with these costs.
    changes_answer: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::answer::finding_list::Subject;

    #[test]
    fn a_side_is_named_once_in_a_finding() {
        let mut list = FindingList::<String>::default();
        let at = |sweep| Subject::from(Some(sweep)).at("500".parse().unwrap());
        for subject in [at("MinIO"), Some("MinIO").into(), at("Kafka")] {
            list.add_about(subject, "too short");
        }
        assert_eq!(
            list.sentences(&[]),
            ["For MinIO and Kafka at 500/s, too short."]
        );
    }

    #[test]
    fn each_sort_has_one_place_and_the_report_has_the_rest() {
        let mut found = Findings::default();
        found.hints.add("try again");
        found.reasons.add_about(Some("a"), "too slow");
        found.reasons.add_about(Some("a"), "too dear");
        found.reasons.add_about(Some("b"), "too slow");
        found.caveats.add(Doubt::Unconfirmed);
        found.caveats.add(Doubt::Machine {
            hosts: Default::default(),
            evidence: Some("it slept".to_owned()),
        });
        let Sentences {
            caveats,
            remarks,
            report_only,
        } = found.sentences(Costs::InWords);
        assert_eq!(
            caveats,
            ["This machine may be the limit: it slept. \
                 The capacity is unconfirmed: only short runs have tested it."]
        );
        assert_eq!(remarks, ["For a and b, too slow.", "Try again."]);
        assert_eq!(report_only, ["For a, too dear."]);
    }

    #[test]
    fn a_caveat_of_all_sides_is_said_once_with_its_remedy() {
        let mut found = Findings {
            sweeps: vec!["100 ms".to_owned(), "1000 ms".to_owned()],
            ..Findings::default()
        };
        for (subject, cpu_percent) in [("100 ms", 70.0), ("1000 ms", 90.0)] {
            let caveat = Doubt::BusyMachine {
                hosts: Default::default(),
                cpu_percent,
                may_include_server: false,
            };
            found.caveats.add_about(Some(subject), caveat);
        }
        assert_eq!(
            found.sentences(Costs::InWords).caveats,
            ["Other programs overloaded this machine, taking 90 % of its CPU; repeat the run."]
        );
    }
}
