//! The reasons why a figure or a conclusion can't be taken as it stands.

use serde::Serialize;
use strum::EnumDiscriminants;

use crate::cost::BillRange;
use crate::results::hosts::HostNames;
use crate::results::result::FewerCommits;
use crate::spec::info::PricedFit;

/// A reason for doubt, with its evidence. An answer shows it as a caveat, and an undecided
/// conclusion names only its [`DoubtKind`].
///
/// The order of the variants is their rank, with the most serious first. It orders the
/// caveats, and the reasons of one run. A longer run would remove none of those before `TooShort`.
#[derive(Clone, Debug, PartialEq, EnumDiscriminants)]
#[strum_discriminants(name(DoubtKind), derive(PartialOrd, Ord), vis(pub(crate)))]
#[expect(
    dead_code,
    reason = "some doubts occur only as the kind of an undecided conclusion"
)]
pub(crate) enum Doubt {
    /// Messages were lost, duplicated or reordered. The string describes what happened.
    Loss(String),
    /// The cost of a client that ages has no upper end.
    AgingCost,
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
    TooShort(ShortRun),
    /// The cost differs between the three thirds of the run. The range goes from the cheapest third
    /// to the most expensive.
    UnevenCost(Option<BillRange>),
    /// Like `UnevenCost`, for an answer that reports request rates instead of dollars.
    UnevenRequests,
    /// A rough cost is too near its limit.
    RoughCost,
    /// Rough costs are too near each other.
    CloseCosts,
    FewRuns,
    DamagedRecord,
    /// No long run has confirmed the capacity.
    Unconfirmed,
}

/// The questions that a run was too short to answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ShortRun {
    /// A percentile whose confidence interval contains its limit.
    pub(crate) near_limit: Option<f64>,
    /// That confidence interval; `None` if several runs share this caveat.
    pub(crate) interval: Option<String>,
    /// The highest percentile that is unreliable.
    pub(crate) rough_percentile: Option<f64>,
    /// What the answer calls the bill, if that is unreliable.
    pub(crate) rough_bill: Option<&'static str>,
    pub(crate) has_unknown_trend: bool,
    /// The `--duration` that would answer all these questions.
    pub(crate) needed_seconds: f64,
    /// Whether the run was interrupted, and its own `--duration` may have been enough.
    pub(crate) is_cut_short: bool,
}

/// Why the capacity may be higher than the rate that was found.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, strum::Display, strum::IntoStaticStr)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AtLeast {
    #[strum(to_string = "no higher rate was tried")]
    Untried,
    #[strum(to_string = "the search ended before a higher rate was decided")]
    Undecided,
    #[strum(to_string = "beyond it, s3mq's client or its machine may be the limit")]
    HeldBack,
}

impl DoubtKind {
    /// Begins a sentence that calls `claim` undecided for this reason.
    pub(crate) fn qualify(self, claim: &str) -> String {
        format!("Undecided, since {}: {claim}", self.clause())
    }

    /// The doubt as a clause, without its evidence.
    pub(crate) fn clause(self) -> &'static str {
        match self {
            Self::Loss => "messages were lost, duplicated or reordered",
            Self::AgingCost => "no run predicts the cost of deltalake",
            Self::BusyMachine | Self::Machine => "a slow machine may be the limit",
            Self::Hashing => "hashing the uploads may be the limit",
            Self::Kafka => "Kafka's client or a quota throttled the run",
            Self::Clocks => "the hosts' clocks are too uncertain",
            Self::AtLeast => "the capacity may be higher",
            Self::FewerCommits | Self::ShorterOnPricedStore => {
                "the run made fewer commits than planned, so the higher bill counts"
            }
            Self::StretchedInterval => {
                "the store was too slow for the commit interval, so the run made fewer commits"
            }
            Self::TooShort => "the run is too short",
            Self::UnevenCost => "the run is too uneven to be sure of the cost (~)",
            Self::UnevenRequests => "the run is too uneven to be sure of the requests (~)",
            Self::RoughCost => "the cost is too near its limit",
            Self::CloseCosts => "the run is too short or uneven to rank the costs",
            Self::FewRuns => "there are too few runs",
            Self::DamagedRecord => "the command's record can't be read",
            Self::Unconfirmed => "the capacity is unconfirmed",
        }
    }
}
