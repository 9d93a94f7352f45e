//! A candidate as the choice sees it: its price and its speed.

use super::cluster::SMALL_CLUSTER_USD;
use super::kafka::KafkaSide;
use crate::base::units::Rate;
use crate::cost::bill::doubt::CENT;
use crate::cost::bill::monthly::TrafficSource;
use crate::cost::{BillRange, PricedTraffic};
use crate::spec::client::Client;
use crate::spec::variant::Variant;

/// The share by which a counted bill may be off, even after a long and steady run.
const COUNTING_ERROR: f64 = 0.05;

/// A candidate that carries the topic and meets the objective.
#[derive(Clone, Debug)]
pub(crate) struct Offer {
    /// The caller's number for this candidate.
    pub(crate) id: usize,
    pub(crate) variant: Variant,
    pub(crate) price: Price,
    pub(crate) p99_seconds: f64,
    /// Whether the objective was met on another store than the one that has this price.
    pub(crate) is_measured_elsewhere: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Price {
    Store {
        traffic: Box<PricedTraffic>,
        /// Whether other work pays for the store's machines.
        shares_machines: bool,
    },
    Kafka {
        side: Box<KafkaSide>,
        rate: Rate,
        cluster: UsersCluster,
    },
    /// Kafka has no price that can be held against the store's.
    Unknown,
}

/// The cluster on which the topic would run, unless the user has described one. The cheapest comes
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UsersCluster {
    Tuned,
    Default,
    /// There is none yet, so the topic pays for the machines too.
    New,
}

/// How much room a bill gets for the doubts about its run.
#[derive(Clone, Copy)]
pub(crate) enum Bills {
    Likely,
    Possible,
}

/// A price as numbers.
pub(super) struct Quote {
    /// `None` for Kafka.
    client: Option<Client>,
    range: BillRange,
    /// Orders the settings of one system, whose bills share their uncertainties.
    rank: Option<f64>,
}

impl Quote {
    pub(super) fn is_clearly_below(&self, other: &Self) -> bool {
        match (self.rank, other.rank) {
            (Some(own), Some(others)) if self.client == other.client => own + CENT < others,
            _ => self.range.is_below(other.range),
        }
    }
}

impl Price {
    pub(crate) fn of_store(traffic: PricedTraffic) -> Self {
        Self::Store {
            traffic: Box::new(traffic),
            shares_machines: false,
        }
    }

    /// Kafka gets its best case, until a condition says otherwise.
    pub(crate) fn of_kafka(side: KafkaSide, rate: Rate) -> Self {
        Self::Kafka {
            side: Box::new(side),
            rate,
            cluster: UsersCluster::Tuned,
        }
    }

    /// `None` for Kafka.
    pub(super) fn client(&self) -> Option<Client> {
        match self {
            Self::Store { traffic, .. } => Some(traffic.deployment.client),
            Self::Kafka { .. } | Self::Unknown => None,
        }
    }

    /// The amounts that a table shows for this price.
    pub(super) fn shown(&self) -> Option<BillRange> {
        match self {
            Self::Store { traffic, .. } => Some(BillRange {
                lowest: traffic.cost.low_usd,
                highest: traffic.cost.high_usd(),
            }),
            Self::Kafka { side, rate, .. } => Some(side.cost(*rate).range()),
            Self::Unknown => None,
        }
    }

    pub(super) fn quote(&self, bills: Bills) -> Quote {
        match self {
            Self::Store {
                traffic,
                shares_machines,
            } => {
                let mut quote = quote_of_store(traffic, bills);
                if *shares_machines {
                    quote.range.lowest -= traffic.deployment.machines_usd();
                    quote.range.highest -= traffic.deployment.machines_usd();
                }
                quote
            }
            Self::Kafka {
                side,
                rate,
                cluster,
            } => {
                let usd = usd_on_kafka(side, *rate, *cluster);
                Quote {
                    client: None,
                    range: BillRange {
                        lowest: usd,
                        highest: usd,
                    },
                    rank: Some(usd),
                }
            }
            Self::Unknown => Quote {
                client: None,
                range: BillRange {
                    lowest: f64::NEG_INFINITY,
                    highest: f64::INFINITY,
                },
                rank: None,
            },
        }
    }
}

fn quote_of_store(traffic: &PricedTraffic, bills: Bills) -> Quote {
    let deployment = &traffic.deployment;
    let mut range = match bills {
        Bills::Likely => traffic.cost.likely(),
        Bills::Possible => traffic.cost.possible(),
    };
    if traffic.source == TrafficSource::Counted {
        let error_usd = COUNTING_ERROR * (traffic.cost.low_usd - deployment.machines_usd());
        range.lowest -= error_usd;
        range.highest += error_usd;
    }

    let mut rank = traffic.cost.ranked_usd();
    if deployment.client.ages() {
        // Such a client seems cheaper the more it has slowed. So its bill has no upper end, and its
        // longest commit interval counts as its cheapest.
        range.highest = f64::INFINITY;
        rank = -1e3 * deployment.commit_seconds;
    }
    Quote {
        client: Some(deployment.client),
        range,
        rank: Some(rank),
    }
}

fn usd_on_kafka(side: &KafkaSide, rate: Rate, cluster: UsersCluster) -> f64 {
    let estimates = side.cost(rate).range();
    match cluster {
        UsersCluster::Tuned => estimates.lowest,
        UsersCluster::New if !side.is_described() => estimates.highest + SMALL_CLUSTER_USD,
        UsersCluster::Default | UsersCluster::New => estimates.highest,
    }
}
