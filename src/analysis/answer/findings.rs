//! What an answer says besides its verdict. The short answer shows at most the first finding of
//! each sort, and the report shows the rest.

use std::fmt::{self, Display};

use strum::EnumDiscriminants;

use super::money::Costs;
use super::sentence;
use crate::analysis::Saving;
use crate::analysis::doubt::Doubt;
use crate::analysis::figure::dollars_between;
use crate::analysis::search::AtLeast;

const MAX_REMARKS: usize = 3;

/// The findings by sort. Each text is a clause, and each list has its most important finding first.
#[derive(Clone, Debug, Default)]
pub(super) struct Findings {
    /// What was sent, and why the figures don't describe a real, healthy store. Every condition is
    /// shown.
    pub(super) conditions: List<String>,
    pub(super) caveats: List<Caveat>,
    pub(super) costs: Option<Costs>,
    /// The assumptions behind the table's costs, shown if `costs` is `None`.
    pub(super) assumptions: Option<String>,
    /// Why the verdict is no better.
    pub(super) reasons: List<String>,
    /// Where the latency comes from.
    pub(super) delays: List<String>,
    pub(super) saving: Option<Saving>,
    /// How to read the figures, or how to get better ones.
    pub(super) hints: List<String>,
    /// Findings that only the report shows.
    pub(super) details: List<String>,
}

/// The findings in words.
#[derive(Debug)]
pub(crate) struct Sentences {
    /// A paragraph of the conditions and one of the caveats, which are always said.
    pub(crate) caveats: Vec<String>,
    /// The other findings that matter most to the reader.
    pub(crate) remarks: Vec<String>,
    /// The remaining findings, for the report.
    pub(crate) further: Vec<String>,
}

impl Findings {
    pub(super) fn sentences(&self) -> Sentences {
        let caveats = self.caveats.briefly();
        let mut further = self.caveats.sentences();
        further.retain(|sentence| !caveats.contains(sentence));
        let costs = self.costs.as_ref().map(Costs::to_string);
        let mut remarks = Vec::new();
        for sort in [
            Vec::from_iter(costs.or(self.assumptions.clone()).as_deref().map(sentence)),
            self.reasons.sentences(),
            self.delays.sentences(),
            Vec::from_iter(self.saving.iter().map(Saving::to_string)),
            self.hints.sentences(),
        ] {
            let mut sort = sort.into_iter();
            if remarks.len() < MAX_REMARKS {
                remarks.extend(sort.next());
            }
            further.extend(sort);
        }
        further.extend(self.details.sentences());
        let paragraphs = [self.conditions.sentences(), caveats]
            .into_iter()
            .filter(|all| !all.is_empty());
        Sentences {
            caveats: paragraphs.map(|all| all.join(" ")).collect(),
            remarks,
            further,
        }
    }
}

/// Findings, each with the sides or rates that it is about. A finding without subjects is about the
/// whole answer.
#[derive(Clone, Debug)]
pub(super) struct List<T>(Vec<(Vec<String>, T)>);

impl<T> Default for List<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Display + PartialEq> List<T> {
    pub(super) fn add(&mut self, finding: impl Into<T>) {
        self.about(&None, [finding]);
    }

    pub(super) fn add_first(&mut self, finding: impl Into<T>) {
        self.0.insert(0, (Vec::new(), finding.into()));
    }

    /// Adds findings about a subject. A finding that several subjects share is kept once.
    pub(super) fn about(
        &mut self,
        subject: &Option<String>,
        findings: impl IntoIterator<Item: Into<T>>,
    ) {
        findings
            .into_iter()
            .for_each(|finding| self.merge(subject.as_slice(), finding.into()));
    }

    fn merge(&mut self, subjects: &[String], finding: T) {
        match self.0.iter_mut().find(|(_, earlier)| *earlier == finding) {
            None => self.0.push((subjects.to_vec(), finding)),
            Some((earlier, _)) if earlier.is_empty() || subjects.is_empty() => earlier.clear(),
            Some((earlier, _)) => {
                earlier.extend_from_slice(subjects);
                // "MinIO" covers "MinIO at 1,000/s".
                let covered = Vec::from_iter(earlier.iter().map(|side| format!("{side} at ")));
                earlier.retain(|subject| {
                    !covered
                        .iter()
                        .any(|start| subject.starts_with(start.as_str()))
                });
            }
        }
    }

    fn sentences(&self) -> Vec<String> {
        Vec::from_iter(self.0.iter().map(|(subjects, clause)| match &subjects[..] {
            [] => sentence(&clause.to_string()),
            [first, _, _, ..] => format!("{first} and {} more: {clause}.", subjects.len() - 1),
            few => format!("{}: {clause}.", few.join(" and ")),
        }))
    }
}

/// Why the figures can't be taken as they stand, the gravest first.
#[derive(Clone, Debug, PartialEq, EnumDiscriminants)]
#[strum_discriminants(name(Rank), derive(PartialOrd, Ord), vis(pub(super)))]
pub(super) enum Caveat {
    Loss(String),
    BusyMachine {
        percent: f64,
        has_server: bool,
    },
    Machine(Option<String>),
    Kafka {
        limits: String,
        may_decide: bool,
    },
    AtLeast(AtLeast),
    Doubt(Doubt),
    /// The lowest and the highest bill of the run's thirds.
    UnevenCost([f64; 2]),
    Unconfirmed,
}

impl Caveat {
    fn gist(&self) -> &str {
        match self {
            Self::Loss(what) => what,
            Self::BusyMachine { .. } => "other programs overloaded this machine",
            Self::Machine(_) => "this machine may be the limit",
            Self::Kafka {
                may_decide: true, ..
            } => "the cluster may not be the limit",
            Self::Kafka { .. } => "not all of the latency is the cluster's",
            Self::AtLeast(_) => "the capacity may be higher",
            Self::Doubt(_) => "the run is too short",
            Self::UnevenCost(_) => "the cost is rough (~), since the run was uneven",
            Self::Unconfirmed => "the capacity is unconfirmed",
        }
    }
}

impl Display for Caveat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.gist())?;
        match self {
            Self::Loss(_) | Self::Machine(None) => Ok(()),
            Self::BusyMachine {
                percent,
                has_server,
            } => {
                let server = if *has_server {
                    " (with any local server)"
                } else {
                    ""
                };
                write!(
                    f,
                    "{server}, taking {percent:.0} % of its CPU; repeat the run"
                )
            }
            Self::Machine(Some(why)) | Self::Kafka { limits: why, .. } => write!(f, ": {why}"),
            Self::AtLeast(why) => write!(f, ": {why}"),
            Self::Doubt(doubt) => write!(f, " {doubt}"),
            Self::UnevenCost(ends) => write!(f, ": its thirds cost {}", dollars_between(*ends)),
            Self::Unconfirmed => f.write_str(": only short runs have tested it"),
        }
    }
}

impl List<Caveat> {
    /// Names each kind of caveat. The gravest is explained too, unless there are more than two.
    fn briefly(&self) -> Vec<String> {
        let mut leading = Vec::from_iter(&self.0);
        leading.sort_by_key(|(_, caveat)| Rank::from(caveat));
        // Keep only the first caveat of each kind, which concerns the verdict's rate. Limits are
        // kept for every side.
        let is_limit = |caveat: &Caveat| matches!(caveat, Caveat::Machine(_) | Caveat::AtLeast(_));
        leading.dedup_by(|a, b| Rank::from(&a.1) == Rank::from(&b.1) && !is_limit(&a.1));
        let mut brief = List::<String>::default();
        for (index, (subjects, caveat)) in leading.iter().enumerate() {
            let is_explained = index == 0 && leading.len() <= 2;
            brief.merge(
                subjects,
                if is_explained {
                    caveat.to_string()
                } else {
                    caveat.gist().to_owned()
                },
            );
        }
        brief.sentences()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_is_named_once_in_a_finding() {
        let mut list = List::<String>::default();
        for subject in ["MinIO at 1,000/s", "MinIO", "Kafka at 500/s"] {
            list.about(&Some(subject.to_owned()), ["too short"]);
        }
        assert_eq!(list.sentences(), ["MinIO and Kafka at 500/s: too short."]);
    }

    #[test]
    fn each_sort_has_one_place_and_the_report_has_the_rest() {
        let mut found = Findings::default();
        found.hints.add("try again");
        found
            .reasons
            .about(&Some("a".to_owned()), ["too slow", "too dear"]);
        found.reasons.about(&Some("b".to_owned()), ["too slow"]);
        found.caveats.about(
            &None,
            [
                Caveat::Unconfirmed,
                Caveat::Machine(Some("it slept".to_owned())),
            ],
        );
        let Sentences {
            caveats,
            remarks,
            further,
        } = found.sentences();
        assert_eq!(
            caveats,
            ["This machine may be the limit: it slept. The capacity is unconfirmed."]
        );
        assert_eq!(remarks, ["a and b: too slow.", "Try again."]);
        assert_eq!(
            further,
            [
                "The capacity is unconfirmed: only short runs have tested it.",
                "a: too dear."
            ]
        );
    }
}
