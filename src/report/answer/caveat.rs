//! Words the doubts about the figures of an answer as its caveats.

use std::fmt::{self, Display};

use super::finding_list::{Entry, FindingList};
use crate::base::amounts::{dollars, dollars_between, latency};
use crate::base::units::grouped;
use crate::judge::doubt::{Doubt, DoubtKind};

/// The short answer gives the evidence for its caveats only if it has at most this many.
const MAX_EXPLAINED: usize = 2;

impl Doubt {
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
            Self::ShorterOnPricedStore { store, fit } if fit.meets_objective => &format!(
                "{store} would need a commit interval of about {} ms, so the higher bill counts",
                grouped(fit.interval_ms)
            ),
            Self::ShorterOnPricedStore { store, .. } => &format!(
                "{store} would probably miss the objective at any commit interval, so the higher \
                 bill is for the interval that comes closest"
            ),
            _ => DoubtKind::from(self).clause(),
        };
        summary.to_owned()
    }

    /// The figures behind the caveat, in words that continue its summary.
    fn evidence(&self) -> String {
        match self {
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
            Self::TooShort(run) => format!(" {}", run.questions()),
            Self::UnevenCost(Some(bills)) => format!(
                ": its thirds cost {}",
                dollars_between(bills.lowest, bills.highest)
            ),
            Self::Unconfirmed => ": only short runs have tested it".to_owned(),
            _ => String::new(),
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
            Self::TooShort(run) => &run.remedy(),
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
            (Self::TooShort(run), Self::TooShort(other)) => run.merge(other),
            // The first loss is the most serious, and the report has the others.
            (Self::Loss(_), Self::Loss(_)) => {}
            _ => return false,
        }
        true
    }
}

impl Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.statement(), self.remedy())
    }
}

impl FindingList<Doubt> {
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
        let is_loss = |entry: &Entry<Doubt>| matches!(entry.finding, Doubt::Loss(_));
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

    fn grouped_by_kind(&self) -> Vec<Entry<Doubt>> {
        let mut entries = self.entries().to_vec();
        entries.sort_by_key(|entry| DoubtKind::from(&entry.finding));

        let mut groups: Vec<Entry<Doubt>> = Vec::new();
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
