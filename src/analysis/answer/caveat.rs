//! The reasons why the figures of an answer can't be taken as they stand.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use strum::EnumDiscriminants;

use super::finding_list::{Entry, FindingList};
use crate::analysis::doubt::{BillRange, Doubt};
use crate::analysis::figure::dollars_between;
use crate::analysis::search::AtLeast;

/// A reason to distrust the figures. The order of the variants is their rank: the most serious
/// comes first.
#[derive(Clone, Debug, PartialEq, EnumDiscriminants)]
#[strum_discriminants(name(Rank), derive(PartialOrd, Ord), vis(pub(super)))]
pub(super) enum Caveat {
    /// Messages were lost, duplicated or reordered. The string describes what happened.
    Loss(String),
    /// Other programs overloaded this machine.
    BusyMachine {
        cpu_percent: f64,
        /// Whether the store or the broker may be one of those programs.
        may_include_server: bool,
    },
    /// s3mq or its machine may be the bottleneck. The string gives the evidence, if there is any.
    Machine(Option<String>),
    /// Kafka's client or a quota throttled the messages.
    Kafka {
        limits: String,
        /// Whether the run failed, and might have passed without the throttling.
        may_explain_failure: bool,
    },
    /// A search found only a lower bound of the capacity.
    AtLeast(AtLeast),
    /// The run was too short.
    Doubt(Doubt),
    /// The cost differs between the three thirds of the run. The range goes from the cheapest third
    /// to the most expensive.
    UnevenCost(BillRange),
    /// Like `UnevenCost`, for an answer that reports request rates instead of dollars.
    UnevenRequests,
    /// No long run has confirmed the capacity.
    Unconfirmed,
}

impl Caveat {
    /// The caveat without its explanation.
    fn summary(&self) -> &str {
        match self {
            Self::Loss(what) => what,
            Self::BusyMachine { .. } => "other programs overloaded this machine",
            Self::Machine(_) => "this machine may be the limit",
            Self::Kafka {
                may_explain_failure: true,
                ..
            } => "the cluster may not be the limit",
            Self::Kafka { .. } => "not all of the latency is the cluster's",
            Self::AtLeast(_) => "the capacity may be higher",
            Self::Doubt(_) => "the run is too short",
            Self::UnevenCost(_) => "the cost is rough (~), since the run was uneven",
            Self::UnevenRequests => "the requests are rough (~), since the run was uneven",
            Self::Unconfirmed => "the capacity is unconfirmed",
        }
    }

    /// Whether the short answer names every rate that has this kind of caveat.
    fn is_shown_for_every_rate(&self) -> bool {
        matches!(self, Self::Machine(_) | Self::AtLeast(_))
    }
}

impl Display for Caveat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.summary())?;
        match self {
            Self::Loss(_) | Self::Machine(None) | Self::UnevenRequests => Ok(()),
            Self::BusyMachine {
                cpu_percent,
                may_include_server,
            } => {
                if *may_include_server {
                    f.write_str(" (with any local server)")?;
                }
                write!(f, ", taking {cpu_percent:.0} % of its CPU; repeat the run")
            }
            Self::Machine(Some(evidence)) => write!(f, ": {evidence}"),
            Self::Kafka { limits, .. } => write!(f, ": {limits}"),
            Self::AtLeast(reason) => write!(f, ": {reason}"),
            Self::Doubt(doubt) => write!(f, " {doubt}"),
            Self::UnevenCost(bills) => {
                let range = dollars_between(bills.lowest, bills.highest);
                write!(f, ": its thirds cost {range}")
            }
            Self::Unconfirmed => f.write_str(": only short runs have tested it"),
        }
    }
}

impl FindingList<Caveat> {
    /// The caveats for the short answer. It names each kind of caveat, and each side that has it.
    /// If there are at most two main caveats, it also explains the more serious one.
    pub(super) fn brief_sentences(&self) -> Vec<String> {
        let entries = self.main_entries();
        let mut brief = FindingList::<String>::default();
        for (index, entry) in entries.iter().enumerate() {
            let is_explained = index == 0 && entries.len() <= 2;
            let clause = if is_explained {
                entry.finding.to_string()
            } else {
                entry.finding.summary().to_owned()
            };
            brief.merge(&entry.subjects, clause);

            // The explanation has the figures of one side, so the other sides get only the summary.
            for other in self.same_kind_on_other_sides(entry) {
                brief.merge(&other.subjects, other.finding.summary().to_owned());
            }
        }
        brief.sentences()
    }

    /// The first caveat of the same kind as `main` for each side that `main` isn't about.
    fn same_kind_on_other_sides(&self, main: &Entry<Caveat>) -> Vec<&Entry<Caveat>> {
        let mut named: BTreeSet<_> = main.sides().collect();
        let mut others = Vec::new();
        if main.subjects.is_empty() || main.finding.is_shown_for_every_rate() {
            return others;
        }
        for entry in self.entries() {
            let is_same_kind = Rank::from(&entry.finding) == Rank::from(&main.finding);
            if is_same_kind && entry.sides().any(|side| !named.contains(side)) {
                named.extend(entry.sides());
                others.push(entry);
            }
        }
        others
    }

    /// The main caveats of the short answer, the most serious first. For most kinds of caveat
    /// only the first entry is kept, because it concerns the rate that the verdict is about.
    fn main_entries(&self) -> Vec<&Entry<Caveat>> {
        let mut entries: Vec<_> = self.entries().iter().collect();
        entries.sort_by_key(|entry| Rank::from(&entry.finding));
        entries.dedup_by(|later, earlier| {
            let is_same_kind = Rank::from(&later.finding) == Rank::from(&earlier.finding);
            is_same_kind && !later.finding.is_shown_for_every_rate()
        });
        entries
    }
}
