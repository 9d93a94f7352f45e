//! Finds the rate from which a workload costs less on the store than on Kafka.
//!
//! The store charges mostly for requests, and Kafka for bytes. So the search raises the average
//! rate, with all other settings unchanged, until Kafka's estimate has overtaken the store's bill.

use serde::Serialize;

use super::Planner;
use crate::base::amounts::significant;
use crate::base::units::Rate;
use crate::cost::{ClusterName, ClusterSetup, CostComparison};
use crate::spec::prices::KafkaRules;

/// The search begins and ends at these throughputs, before compression.
const MIN_BYTES_PER_SECOND: f64 = 100.0;
pub(crate) const MAX_BYTES_PER_SECOND: f64 = 1e9;
/// The factor from one rate of the search to the next.
const STEP: f64 = 1.01;

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct BreakEven {
    /// The default cluster or the user's own, if it were hosted on EC2.
    ec2: Crossing,
    /// The same cluster, if it were hosted on MSK.
    msk: Crossing,
    /// `None` if the user has described a cluster.
    tuned: Option<Crossing>,
}

/// The average rates at which Kafka's estimate overtakes the store's bill for good. `None` if it
/// never does.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Crossing {
    /// The rate for the lower end of the bill.
    pub(crate) low: Option<Rate>,
    /// The rate for the upper end of the bill.
    pub(crate) high: Option<Rate>,
}

impl BreakEven {
    /// Searches for a workload's break-even. Returns `None` if the user gave Kafka's price, or if
    /// the data file of some rate can't be encoded.
    pub(super) fn find(planner: &Planner) -> Option<Self> {
        let kafka = &planner.kafka;
        if kafka.given_usd.is_some() {
            return None;
        }
        let on_ec2 = kafka.cluster.hosted_on(KafkaRules::Ec2);
        let on_msk = kafka.cluster.hosted_on(KafkaRules::Msk);

        let mut found = Self::default();
        let mut bytes_per_second = MIN_BYTES_PER_SECOND;
        while bytes_per_second < MAX_BYTES_PER_SECOND {
            bytes_per_second *= STEP;
            let messages = significant(bytes_per_second / kafka.messages.raw_bytes(), 3);
            let Ok(rate) = Rate::try_from(messages) else {
                continue;
            };
            let costs = planner.costs(rate).ok()?;

            let mut is_settled = found.ec2.advance(&costs, kafka.usd_on(&on_ec2, rate));
            is_settled &= found.msk.advance(&costs, kafka.usd_on(&on_msk, rate));
            if let Some(tuned) = costs.kafka_cost().on(ClusterName::Tuned) {
                let crossing = found.tuned.get_or_insert_default();
                is_settled &= crossing.advance(&costs, tuned.usd_per_month);
            }
            if is_settled {
                break;
            }
        }
        Some(found)
    }

    pub(crate) fn with(&self, cluster: &ClusterSetup) -> Option<Crossing> {
        if cluster.name == ClusterName::Tuned {
            return self.tuned;
        }
        match cluster.prices.rules {
            KafkaRules::Ec2 => Some(self.ec2),
            KafkaRules::Msk => Some(self.msk),
        }
    }
}

impl Crossing {
    /// Takes the next higher rate into account. Returns whether the store stays cheaper from here on.
    fn advance(&mut self, costs: &CostComparison, kafka_usd: f64) -> bool {
        let bill = costs.store.cost.possible();
        for (cheaper_since, usd) in [(&mut self.low, bill.lowest), (&mut self.high, bill.highest)] {
            if usd < kafka_usd {
                cheaper_since.get_or_insert(costs.store.rate);
            } else {
                *cheaper_since = None;
            }
        }
        // The bill jumps where a batch needs another data file, but it never more than doubles.
        2.0 * bill.highest < kafka_usd
    }
}
