//! A candidate as the choice sees it: its price and its speed.

use super::cluster::SMALL_CLUSTER_USD;
use super::kafka::KafkaSide;
use crate::base::units::Rate;
use crate::cost::bill::monthly::TrafficSource;
use crate::cost::{BillRange, Expense, PricedTraffic};
use crate::spec::client::Client;
use crate::spec::variant::Variant;

/// The share by which a counted bill may be off, even after a long and steady run.
const COUNTING_ERROR: f64 = 0.05;

/// A candidate that carries the topic.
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
        /// Orders the settings of one client, whose bills share their uncertainties.
        expense: Expense,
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

impl Offer {
    /// Whether this offer is clearly the cheaper one.
    pub(super) fn undercuts(&self, other: &Self, bills: Bills) -> bool {
        // A client that ages seems cheaper the more it has slowed.
        let ages = self.price.client().is_some_and(Client::ages);
        let own_range = self.price.range(bills);
        let other_range = other.price.range(bills);
        if self.price.client() == other.price.client()
            && let Some((own, own_expense)) = self.price.on_store()
            && let Some((others, other_expense)) = other.price.on_store()
        {
            if !ages {
                return own_expense < other_expense;
            }
            // Its interval stands for its cost, unless the other one wins in both respects.
            let is_beaten = other_range.is_below(own_range) && other.p99_seconds < self.p99_seconds;
            return own.deployment.commit_seconds > others.deployment.commit_seconds && !is_beaten;
        }
        !ages && own_range.is_below(other_range)
    }
}

impl Price {
    pub(crate) fn of_store(traffic: PricedTraffic, expense: Expense) -> Self {
        Self::Store {
            traffic: Box::new(traffic),
            expense,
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
        let (traffic, _) = self.on_store()?;
        Some(traffic.deployment.client)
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

    /// The bill of a store, with the key that orders it among those of its client.
    fn on_store(&self) -> Option<(&PricedTraffic, Expense)> {
        match self {
            Self::Store {
                traffic, expense, ..
            } => Some((traffic, *expense)),
            Self::Kafka { .. } | Self::Unknown => None,
        }
    }

    fn range(&self, bills: Bills) -> BillRange {
        match self {
            Self::Store {
                traffic,
                shares_machines,
                ..
            } => {
                let mut range = range_on_store(traffic, bills);
                if *shares_machines {
                    range.lowest -= traffic.deployment.tariff.machines_usd();
                    range.highest -= traffic.deployment.tariff.machines_usd();
                }
                range
            }
            Self::Kafka {
                side,
                rate,
                cluster,
            } => {
                let usd = usd_on_kafka(side, *rate, *cluster);
                BillRange {
                    lowest: usd,
                    highest: usd,
                }
            }
            Self::Unknown => BillRange {
                lowest: f64::NEG_INFINITY,
                highest: f64::INFINITY,
            },
        }
    }
}

fn range_on_store(traffic: &PricedTraffic, bills: Bills) -> BillRange {
    let mut range = match bills {
        Bills::Likely => traffic.cost.likely(),
        Bills::Possible => traffic.cost.possible(),
    };
    if traffic.source == TrafficSource::Counted {
        let counted_usd = traffic.cost.low_usd - traffic.deployment.tariff.machines_usd();
        range.lowest -= COUNTING_ERROR * counted_usd;
        range.highest += COUNTING_ERROR * counted_usd;
    }
    range
}

fn usd_on_kafka(side: &KafkaSide, rate: Rate, cluster: UsersCluster) -> f64 {
    let estimates = side.cost(rate).range();
    match cluster {
        UsersCluster::Tuned => estimates.lowest,
        UsersCluster::New if !side.is_described() => estimates.highest + SMALL_CLUSTER_USD,
        UsersCluster::Default | UsersCluster::New => estimates.highest,
    }
}
