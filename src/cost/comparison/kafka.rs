//! Kafka's side of a comparison: the topic, and the clusters on which it is priced.

use std::fmt;

use super::batching::Batching;
use super::cluster::{ClusterCost, ClusterName, ClusterSetup, Demand};
use crate::base::amounts::dollars;
use crate::base::units::{Rate, Seconds};
use crate::cost::time::{DAY_SECONDS, MONTH_SECONDS};
use crate::cost::{BillRange, Messages};
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::prices::KafkaPrices;

#[derive(Clone, Debug)]
pub(crate) struct KafkaSide {
    pub(crate) messages: Messages,
    /// The codec for which the messages are billed.
    pub(crate) codec: Option<String>,
    pub(crate) batching: Batching,
    /// How long the topic keeps messages. `None` counts as a month, as it does for a store.
    pub(crate) retention_seconds: Option<f64>,
    /// The user's own cluster, or else the default one.
    pub(crate) cluster: ClusterSetup,
    /// The monthly price that the user gave, which replaces all estimates.
    pub(crate) given_usd: Option<f64>,
}

/// What a topic costs on Kafka in a month.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum KafkaCost {
    Given(f64),
    /// The estimates for the tuned and the default cluster, or the one for the user's cluster.
    Estimated(Vec<ClusterCost>),
}

impl KafkaSide {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let prices = info.price_basis.kafka_prices.clone();
        let retention_seconds = match prices.retention_days {
            Some(days) => Some(days * DAY_SECONDS),
            None => info.spec.topic.features.retention.map(Seconds::as_f64),
        };
        // Older results lack `kafka_prices_given`, but flags can set only these two fields.
        let from_flags = KafkaPrices {
            replicas: prices.replicas,
            retention_days: prices.retention_days,
            ..KafkaPrices::default()
        };
        let name = if info.price_basis.kafka_prices_given || prices != from_flags {
            ClusterName::Yours
        } else {
            ClusterName::Default
        };
        Self {
            messages: Messages::new(info),
            codec: info.codec(),
            batching: Batching::new(info),
            retention_seconds,
            cluster: ClusterSetup { name, prices },
            given_usd: info.pricing.broker_usd_per_month,
        }
    }

    /// This side with the compression that a run has counted; `None` if it can't be priced.
    pub(crate) fn counted_in(&self, step: &StepReport) -> Option<Self> {
        let mut side = self.clone();
        match self.messages.counted_in(step) {
            Some(messages) => side.messages = messages,
            None if self.given_usd.is_some() => {}
            None => return None,
        }
        if !step.has_store() {
            side.batching.calibrate(step);
        }
        Some(side)
    }

    /// Takes over what a store's side says about the comparison. Kafka runs only once for all commit
    /// intervals, and older results record the retention only for the store.
    pub(crate) fn compare_with(&mut self, store: &Self) {
        self.retention_seconds = store.retention_seconds.or(self.retention_seconds);
        self.batching.store_interval = store.batching.store_interval;
    }

    /// The same side if the client compressed with zstd; `None` if that cost is unknown.
    pub(super) fn with_zstd(&self) -> Option<Self> {
        let mut side = self.clone();
        if self.given_usd.is_none() {
            side.batching = self.batching.with_zstd()?;
        }
        Some(side)
    }

    /// The same side with this retention, unless it has one.
    pub(super) fn or_retention(&self, retention: Seconds) -> Self {
        let mut side = self.clone();
        side.retention_seconds.get_or_insert(retention.as_f64());
        side
    }

    /// The messages as they compress in the batches of a cluster, at `rate`.
    pub(crate) fn messages_on(&self, cluster: ClusterName, rate: Rate) -> Messages {
        match self.batching.ratio(&self.messages, cluster, rate) {
            Some(ratio) => self.messages.with_ratio(ratio),
            None => self.messages.clone(),
        }
    }

    /// Whether the user has described their own cluster, or given its price.
    pub(crate) fn is_described(&self) -> bool {
        self.given_usd.is_some() || self.cluster.name == ClusterName::Yours
    }

    /// Whether any option is about Kafka's cost. A topic's profile gives its replicas.
    pub(crate) fn is_asked_for(&self) -> bool {
        self.is_described() || self.cluster.prices.replicas.is_some()
    }

    fn demand(&self, cluster: ClusterName, rate: Rate) -> Demand {
        Demand {
            bytes_per_second: rate.per_second()
                * self.batching.log_bytes(&self.messages, cluster, rate),
            groups: self.messages.groups,
            retention_seconds: self.retention_seconds.unwrap_or(MONTH_SECONDS),
        }
    }

    pub(crate) fn cost_on(&self, cluster: &ClusterSetup, rate: Rate) -> ClusterCost {
        cluster.cost(self.demand(cluster.name, rate))
    }

    pub(crate) fn usd_on(&self, cluster: &ClusterSetup, rate: Rate) -> f64 {
        self.cost_on(cluster, rate).usd_per_month
    }

    pub(crate) fn cost(&self, rate: Rate) -> KafkaCost {
        if let Some(usd) = self.given_usd {
            return KafkaCost::Given(usd);
        }
        let mut costs = Vec::new();
        if !self.is_described() {
            let demand = self.demand(ClusterName::Tuned, rate);
            costs.push(self.cluster.tuned_cost(demand));
        }
        costs.push(self.cost_on(&self.cluster, rate));
        KafkaCost::Estimated(costs)
    }
}

impl KafkaCost {
    /// The estimates, cheapest first. A given price has none.
    pub(crate) fn estimates(&self) -> &[ClusterCost] {
        match self {
            Self::Given(_) => &[],
            Self::Estimated(costs) => costs,
        }
    }

    pub(crate) fn on(&self, name: ClusterName) -> Option<&ClusterCost> {
        self.estimates()
            .iter()
            .find(|cost| cost.cluster.name == name)
    }

    /// The costs on the cheapest and on the most expensive cluster.
    pub(crate) fn range(&self) -> BillRange {
        if let Self::Given(usd) = *self {
            return BillRange {
                lowest: usd,
                highest: usd,
            };
        }
        let amounts = self.estimates().iter().map(|cost| cost.usd_per_month);
        BillRange {
            lowest: amounts.clone().fold(f64::INFINITY, f64::min),
            highest: amounts.fold(0.0, f64::max),
        }
    }
}

/// Formats the cost as `$400`, or as `$907 (tuned) to $3,753 (default) + machines`.
impl fmt::Display for KafkaCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Given(usd) = *self {
            return f.write_str(&dollars(usd));
        }
        let mut amounts = Vec::new();
        for cost in self.estimates() {
            amounts.push(format!(
                "{} ({})",
                dollars(cost.usd_per_month),
                cost.cluster.name
            ));
        }
        write!(f, "{} + machines", amounts.join(" to "))
    }
}

#[cfg(test)]
impl Default for KafkaSide {
    fn default() -> Self {
        Self::new(&crate::spec::tests::info_of("--message-size 1024"))
    }
}
