//! The reasons why the figures of an answer can't be taken as they stand.

use std::fmt::{self, Display};

use strum::EnumDiscriminants;

use super::finding_list::{Entry, FindingList};
use super::short_run::ShortRun;
use crate::base::amounts::{dollars, dollars_between, latency};
use crate::base::units::grouped;
use crate::cost::BillRange;
use crate::judge::search::AtLeast;
use crate::results::hosts::HostNames;
use crate::results::result::FewerCommits;
use crate::spec::info::PricedFit;

/// The short answer gives the evidence for its caveats only if it has at most this many.
const MAX_EXPLAINED: usize = 2;

/// A reason to distrust the figures. The order of the variants is their rank: the most serious
/// comes first.
#[derive(Clone, Debug, PartialEq, EnumDiscriminants)]
#[strum_discriminants(name(Rank), derive(PartialOrd, Ord), vis(pub(super)))]
pub(super) enum Caveat {
    /// Messages were lost, duplicated or reordered. The string describes what happened.
    Loss(String),
    /// Other programs overloaded these hosts.
    BusyMachine {
        hosts: HostNames,
        cpu_percent: f64,
        /// Whether the store or the broker may be one of those programs.
        may_include_server: bool,
    },
    /// Hashing the uploads may be the bottleneck.
    Hashing {
        cpu_percent: f64,
        /// Whether plain HTTP needs the hash, rather than only a checksum.
        is_for_signature: bool,
    },
    /// s3mq or these hosts may be the bottleneck.
    Machine {
        hosts: HostNames,
        evidence: Option<String>,
    },
    /// Kafka's client or a quota throttled the messages.
    Kafka {
        limits: String,
        /// Whether the run failed, and might have passed without the throttling.
        may_explain_failure: bool,
    },
    /// The hosts' clocks are too uncertain for a limit. `seconds` is their uncertainty.
    Clocks {
        seconds: f64,
    },
    /// A search found only a lower bound of the capacity.
    AtLeast(AtLeast),
    /// The run made too few commits. Here and below, figures are `None` if several runs differ.
    FewerCommits(Option<FewerCommits>),
    /// Like `FewerCommits`, for an answer without dollars.
    StretchedInterval,
    /// The interval was fitted to a faster store than the one whose prices are shown.
    ShorterOnPricedStore {
        store: String,
        fit: PricedFit,
    },
    ShortRun(ShortRun),
    /// The cost differs between the three thirds of the run. The range goes from the cheapest third
    /// to the most expensive.
    UnevenCost(Option<BillRange>),
    /// Like `UnevenCost`, for an answer that reports request rates instead of dollars.
    UnevenRequests,
    /// No long run has confirmed the capacity.
    Unconfirmed,
}

impl Caveat {
    /// The caveat without its explanation.
    fn summary(&self) -> String {
        let summary: &str = match self {
            Self::Loss(what) => what,
            Self::BusyMachine {
                hosts,
                may_include_server: true,
                ..
            } => &format!("the local server or other programs overloaded {hosts}"),
            Self::BusyMachine { hosts, .. } => &format!("other programs overloaded {hosts}"),
            Self::Machine { hosts, .. } => &format!("{hosts} may be the limit"),
            Self::Kafka {
                may_explain_failure: true,
                ..
            } => "the cluster may not be the limit",
            Self::Kafka { .. } => "not all of the latency is the cluster's",
            Self::Clocks { .. } => "the hosts' clocks leave a limit undecided",
            Self::Hashing { .. } => "hashing the uploads may be the limit",
            Self::AtLeast(_) => "the capacity may be higher",
            Self::FewerCommits(_) => {
                "the run made fewer commits than planned, so the higher bill counts"
            }
            Self::StretchedInterval => {
                "the store was too slow for the commit interval, so the run made fewer commits"
            }
            Self::ShorterOnPricedStore { store, fit } if fit.meets_objective => &format!(
                "{store} would need a commit interval of about {} ms, so the higher bill counts",
                grouped(fit.interval_ms)
            ),
            Self::ShorterOnPricedStore { store, .. } => &format!(
                "{store} would probably miss the objective at any commit interval, so the higher \
                 bill is for the interval that comes closest"
            ),
            Self::ShortRun(_) => "the run is too short",
            Self::UnevenCost(_) => "the run is too uneven to be sure of the cost (~)",
            Self::UnevenRequests => "the run is too uneven to be sure of the requests (~)",
            Self::Unconfirmed => "the capacity is unconfirmed",
        };
        summary.to_owned()
    }

    /// The figures behind the caveat, in words that continue its summary.
    fn evidence(&self) -> String {
        match self {
            Self::Loss(_)
            | Self::StretchedInterval
            | Self::ShorterOnPricedStore { .. }
            | Self::Machine { evidence: None, .. }
            | Self::FewerCommits(None)
            | Self::UnevenCost(None)
            | Self::UnevenRequests => String::new(),
            Self::BusyMachine {
                hosts, cpu_percent, ..
            } => {
                format!(", taking {cpu_percent:.0} % of {} CPU", hosts.possessive())
            }
            Self::Machine {
                evidence: Some(evidence),
                ..
            } => format!(": {evidence}"),
            Self::Kafka { limits, .. } => format!(": {limits}"),
            Self::Clocks { seconds } => {
                format!(": they may shift a latency by ± {}", latency(*seconds))
            }
            Self::Hashing { cpu_percent, .. } => {
                format!(": it took {cpu_percent:.0} % of the producers' CPU time")
            }
            Self::AtLeast(reason) => format!(": {reason}"),
            Self::FewerCommits(Some(fewer)) => format!(
                ". With {:.1} commits a second instead of {:.1}, a month costs {}",
                fewer.expected_per_second,
                fewer.measured_per_second,
                dollars(fewer.usd_per_month)
            ),
            Self::ShortRun(run) => format!(" {}", run.questions()),
            Self::UnevenCost(Some(bills)) => format!(
                ": its thirds cost {}",
                dollars_between(bills.lowest, bills.highest)
            ),
            Self::Unconfirmed => ": only short runs have tested it".to_owned(),
        }
    }

    /// The caveat and its evidence, without advice.
    pub(super) fn statement(&self) -> String {
        format!("{}{}", self.summary(), self.evidence())
    }

    /// What the user can do, in words that end the sentence.
    fn remedy(&self) -> String {
        let remedy = match self {
            Self::BusyMachine {
                may_include_server: true,
                ..
            } => "give s3mq a machine of its own",
            Self::BusyMachine { .. } => "repeat the run",
            Self::UnevenCost(_) | Self::UnevenRequests => "repeat it",
            Self::Clocks { .. } => "run the roles on one host to avoid that",
            Self::Hashing {
                is_for_signature: true,
                ..
            } => "HTTPS needs no such hash",
            Self::Hashing { .. } => "unset AWS_CHECKSUM_ALGORITHM unless the bucket demands it",
            Self::ShortRun(run) => &run.remedy(),
            _ => return String::new(),
        };
        format!("; {remedy}")
    }

    /// Makes this caveat stand for a differing `other` one too. Returns false if it can't.
    fn absorb(&mut self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::BusyMachine {
                    hosts, cpu_percent, ..
                },
                Self::BusyMachine {
                    hosts: others,
                    cpu_percent: other_percent,
                    ..
                },
            ) if hosts.is_local() == others.is_local() => {
                hosts.add(others);
                *cpu_percent = cpu_percent.max(*other_percent);
            }
            (Self::Machine { hosts, evidence }, Self::Machine { hosts: others, .. })
                if hosts.is_local() == others.is_local() =>
            {
                hosts.add(others);
                *evidence = None;
            }
            (Self::Clocks { seconds }, Self::Clocks { seconds: other }) => {
                *seconds = seconds.max(*other)
            }
            (
                Self::Hashing { cpu_percent, .. },
                Self::Hashing {
                    cpu_percent: other, ..
                },
            ) => *cpu_percent = cpu_percent.max(*other),
            (Self::FewerCommits(fewer), Self::FewerCommits(_)) => *fewer = None,
            (Self::UnevenCost(bills), Self::UnevenCost(_)) => *bills = None,
            (Self::ShortRun(run), Self::ShortRun(other)) => run.merge(other),
            // The first loss is the most serious, and the report has the others.
            (Self::Loss(_), Self::Loss(_)) => {}
            _ => return false,
        }
        true
    }
}

impl Display for Caveat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.statement(), self.remedy())
    }
}

impl FindingList<Caveat> {
    /// The caveats for the short answer: one sentence for each kind, the most serious first.
    pub(super) fn brief_sentences(&self, sweeps: &[String]) -> Vec<String> {
        let groups = self.grouped_by_kind();
        let mut sentences = Vec::new();
        for group in &groups {
            let caveat = &group.finding;
            let clause = if groups.len() <= MAX_EXPLAINED {
                caveat.to_string()
            } else {
                format!("{}{}", caveat.summary(), caveat.remedy())
            };
            sentences.push(group.sentence(&clause, sweeps));
        }
        sentences
    }

    /// The caveats for the report, each with its evidence. Caveats of one kind share a sentence,
    /// except that every loss is named.
    pub(super) fn full_sentences(&self, sweeps: &[String]) -> Vec<String> {
        let is_loss = |entry: &Entry<Caveat>| matches!(entry.finding, Caveat::Loss(_));
        let mut entries = self.entries().to_vec();
        entries.retain(is_loss);
        entries.extend(
            self.grouped_by_kind()
                .into_iter()
                .filter(|entry| !is_loss(entry)),
        );
        entries
            .iter()
            .map(|entry| entry.sentence(&entry.finding.to_string(), sweeps))
            .collect()
    }

    fn grouped_by_kind(&self) -> Vec<Entry<Caveat>> {
        let mut entries = self.entries().to_vec();
        entries.sort_by_key(|entry| Rank::from(&entry.finding));

        let mut groups: Vec<Entry<Caveat>> = Vec::new();
        for entry in entries {
            if let Some(group) = groups.last_mut()
                && group.finding.absorb(&entry.finding)
            {
                group.subjects.extend(entry.subjects);
            } else {
                groups.push(entry);
            }
        }
        groups
    }
}
