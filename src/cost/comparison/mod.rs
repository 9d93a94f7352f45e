//! Decides whether a topic costs less on the store or on Kafka.
//!
//! Kafka gets its best case: the store is cheaper only if its highest bill is below the cost on
//! every cluster. If the two amounts don't describe the same real topic in the same place, no side
//! is cheaper, and an [`Obstacle`] says why.

pub(super) mod batch_sizes;
mod batching;
pub(super) mod cluster;
pub(super) mod kafka;
pub(super) mod offer;
pub(super) mod recommendation;

use serde::Serialize;

use self::kafka::{KafkaCost, KafkaSide};
use self::offer::{Bills, Offer, Price};
use self::recommendation::{Fallback, Recommendation};
use super::bill::doubt::CENT;
use super::{BillRange, Expense, PriceOrigin, PricedTraffic};
use crate::base::amounts::rounded_usd;
use crate::base::units::Seconds;
use crate::spec::variant::Variant;

/// Kafka's default retention.
const WEEK: Seconds = Seconds::whole(7 * 86_400);

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Cheaper {
    Store,
    /// For an estimate, this holds only if Kafka's machines and spare disk cost little enough.
    Kafka,
    /// The store's bill lies between the tuned and the default cluster, at least in part.
    DependsOnCluster,
    /// The store's bill is for all of its machines, and Kafka's only for this topic. The store is
    /// cheaper if the topic takes a small enough share of those machines.
    DependsOnShare,
    /// Kafka's cost lies within the range of the store's bill.
    TooClose,
}

/// Why two costs can't tell which side is cheaper.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Obstacle {
    /// The store's cost holds only at the pace of its run.
    AgingClient,
    /// The store isn't on AWS, so only Kafka would pay for AWS's network.
    OutsideAws,
    /// Generated padding was compressed.
    MadeUpMessages,
    /// The payload file is so short that a batch has the same records several times.
    RepeatedRecords,
    /// A run on the embedded store only counts requests.
    TestServer,
}

#[derive(Clone, Debug)]
pub(crate) struct CostComparison {
    pub(crate) store: PricedTraffic,
    pub(crate) kafka: KafkaSide,
}

impl CostComparison {
    /// Kafka's cost at the rate for which the store is billed.
    pub(crate) fn kafka_cost(&self) -> KafkaCost {
        self.kafka.cost(self.store.rate)
    }

    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        let deployment = &self.store.deployment;
        if deployment.client.ages() {
            return Some(Obstacle::AgingClient);
        }
        let on_test_server = deployment
            .tariff
            .is_on_test_server
            .then_some(Obstacle::TestServer);
        self.obstacle_of_prices().or(on_test_server)
    }

    /// Why the two amounts aren't for the same real topic in the same place.
    pub(crate) fn obstacle_of_prices(&self) -> Option<Obstacle> {
        let deployment = &self.store.deployment;
        if deployment.tariff.price_origin() == PriceOrigin::OutsideAws && !self.kafka.is_described()
        {
            return Some(Obstacle::OutsideAws);
        }
        if let Some(obstacle) = deployment.messages.obstacle() {
            return Some(obstacle);
        }
        if self.kafka.given_usd.is_none()
            && let Some(obstacle) = self.kafka.messages.obstacle()
        {
            return Some(obstacle);
        }
        let repetition = deployment.repeated_records(self.store.rate);
        repetition.map(|_| Obstacle::RepeatedRecords)
    }

    /// Whether both amounts are for a real topic in the same place, so that they may be shown
    /// beside each other.
    pub(crate) fn is_fair(&self) -> bool {
        matches!(self.obstacle(), None | Some(Obstacle::TestServer))
    }

    pub(crate) fn cheaper(&self) -> Result<Cheaper, Obstacle> {
        match self.obstacle() {
            Some(obstacle) => Err(obstacle),
            None => Ok(self.lower_amount()),
        }
    }

    /// Whether the store costs more than some cluster, or may do so.
    pub(crate) fn may_cost_more(&self) -> bool {
        self.is_fair() && self.lower_amount() != Cheaper::Store
    }

    /// What the prices alone recommend for the store's `variant`; `None` unless they name a side.
    pub(crate) fn recommendation(&self, variant: &Variant) -> Option<Recommendation> {
        if self.obstacle().is_some() {
            return None;
        }
        let on_store = Offer {
            id: 0,
            variant: variant.clone(),
            price: Price::of_store(self.store.clone(), Expense::default()),
            p99_seconds: 0.0,
            is_measured_elsewhere: false,
        };
        let on_kafka = Offer {
            id: 1,
            variant: Variant::default(),
            price: Price::of_kafka(self.kafka.clone(), self.store.rate),
            ..on_store
        };
        let mut found = Recommendation::new(&[on_store, on_kafka], Bills::Possible)?;
        // Prices that are too close name no side, since a plan knows no speeds.
        let is_tie =
            |other: &mut Fallback| other.pick.is_by_speed && other.condition.is_about_topic();
        if let Some(tie) = found.fallback.take_if(is_tie) {
            found.other_conditions.insert(0, tie.condition);
        }
        (!found.take.is_by_speed).then_some(found)
    }

    /// The share of the store's machines at which the topic costs as much as on the cheapest cluster.
    /// Returns `None` if the bill has no machines, or if no share of them changes the cheaper side.
    pub(crate) fn break_even_share(&self) -> Option<f64> {
        let machines_usd = self.store.deployment.tariff.machines_usd();
        let other_usd = self.store.cost.likely().highest - machines_usd;
        let left_usd = self.kafka_cost().range().lowest - other_usd;
        let is_between = 0.0 < left_usd && left_usd < machines_usd - CENT;
        is_between.then(|| left_usd / machines_usd)
    }

    fn lower_amount(&self) -> Cheaper {
        let store = self.store.cost.possible();
        let kafka = self.kafka_cost().range();
        if store.is_below(kafka) {
            Cheaper::Store
        } else if self.break_even_share().is_some() {
            Cheaper::DependsOnShare
        } else if kafka.is_below(store) {
            Cheaper::Kafka
        } else if store.lowest <= kafka.lowest + CENT && kafka.highest <= store.highest + CENT {
            Cheaper::TooClose
        } else {
            Cheaper::DependsOnCluster
        }
    }

    /// The least difference between the store's bill and an amount outside its range. It is that of
    /// the rounded amounts that a reader sees, unless those are equal.
    pub(crate) fn gap_to(&self, kafka_usd: f64) -> f64 {
        let BillRange { lowest, highest } = self.store.cost.likely();
        let lower = highest.min(kafka_usd);
        let higher = lowest.max(kafka_usd);
        let shown = rounded_usd(higher) - rounded_usd(lower);
        if shown > 0.0 { shown } else { higher - lower }
    }

    /// The same comparison with Kafka's default retention; `None` if the user has chosen a retention
    /// for either side.
    pub(crate) fn for_a_week(&self) -> Option<Self> {
        if self.store.deployment.retention.is_some() || self.kafka.retention_seconds.is_some() {
            return None;
        }
        Some(Self {
            store: self.store.or_retention(WEEK),
            kafka: self.kafka.or_retention(WEEK),
        })
    }
}
