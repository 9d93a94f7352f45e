//! Finds the rate from which a workload costs less on the store than on Kafka.
//!
//! The store charges mostly for requests, and Kafka for bytes. So the search raises the average
//! rate, with all other settings unchanged, until Kafka's estimate has overtaken the store's bill.

use std::fmt;

use serde::Serialize;

use super::file_sizes::FileSizes;
use super::{PlanError, Planner};
use crate::analysis::Deployment;
use crate::analysis::cost_calculator::kafka::KafkaAssumptions;
use crate::analysis::figure::significant;
use crate::model::cost::KafkaRules;
use crate::model::result::RunInfo;
use crate::model::units::Rate;
use crate::model::workload::Records;

/// The search begins and ends at these throughputs, before compression.
const MIN_BYTES_PER_SECOND: f64 = 100.0;
const MAX_BYTES_PER_SECOND: f64 = 1e9;
/// The factor from one rate of the search to the next.
const STEP: f64 = 1.01;
/// A data file is encoded whenever the rate has grown by this factor, and scaled in between.
const SAMPLE_RATIO: f64 = 2.0;

/// The break-even with each way of hosting Kafka.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct BreakEven {
    ec2: Crossing,
    msk: Crossing,
}

/// The average rates at which Kafka's estimate overtakes the store's bill for good. `None` if it
/// never does.
#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Crossing {
    /// The rate for the lower end of the bill.
    low: Option<Rate>,
    /// The rate for the upper end of the bill.
    high: Option<Rate>,
}

impl BreakEven {
    /// Searches for a workload's break-even. `records` are the user's own messages, if any.
    pub(crate) fn find(info: &RunInfo, records: Option<&Records>) -> Result<Self, PlanError> {
        let planner = Planner {
            info,
            file_sizes: FileSizes::with_buckets(info, records, Some(SAMPLE_RATIO)),
            deployment: Deployment::new(info),
        };
        Ok(Self {
            ec2: planner.crossing(KafkaRules::Ec2)?,
            msk: planner.crossing(KafkaRules::Msk)?,
        })
    }
}

impl Planner<'_> {
    fn crossing(&self, rules: KafkaRules) -> Result<Crossing, PlanError> {
        let mut kafka = KafkaAssumptions::new(self.info);
        kafka.prices = kafka.prices.hosted_on(rules);
        let message_bytes = self.info.mean_message_bytes() + self.info.mean_key_bytes();

        let mut crossing = Crossing::default();
        let mut bytes_per_second = MIN_BYTES_PER_SECOND;
        while bytes_per_second < MAX_BYTES_PER_SECOND {
            bytes_per_second *= STEP;
            let Ok(rate) = Rate::try_from(significant(bytes_per_second / message_bytes, 2)) else {
                continue;
            };
            let traffic = self.steady_traffic(rate)?;
            let [least, most] = traffic.pair(|traffic| self.deployment.bill(traffic, rate));
            let ingress = self.kafka_ingress(rate, traffic.least.files);
            let kafka_usd = kafka.cost(ingress).usd_per_month();

            for (cheaper_since, bill) in [(&mut crossing.low, least), (&mut crossing.high, most)] {
                if bill.usd_per_month < kafka_usd {
                    cheaper_since.get_or_insert(rate);
                } else {
                    *cheaper_since = None;
                }
            }
            // The bill jumps where a batch needs another data file, but it never more than doubles.
            if 2.0 * most.usd_per_month < kafka_usd {
                break;
            }
        }
        Ok(crossing)
    }
}

impl fmt::Display for BreakEven {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ec2, msk } = self;
        if ec2.low.is_none() && msk.low.is_none() {
            return write!(
                f,
                "there is no break-even: Kafka's disks and traffic cost less at every rate up to \
                 {} GB/s, on EC2 and on MSK",
                MAX_BYTES_PER_SECOND / 1e9
            );
        }
        write!(
            f,
            "the store is cheaper than Kafka on EC2 {ec2}, and than MSK {msk} (average rates, \
             without the brokers' machines)"
        )
    }
}

impl fmt::Display for Crossing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.low, self.high) {
            (None, _) => write!(f, "at no rate up to {} GB/s", MAX_BYTES_PER_SECOND / 1e9),
            (Some(low), None) => write!(f, "at best above {} messages/s", low.grouped()),
            (Some(low), Some(high)) if low == high => {
                write!(f, "above {} messages/s", low.grouped())
            }
            (Some(low), Some(high)) => {
                write!(f, "above {}-{} messages/s", low.grouped(), high.grouped())
            }
        }
    }
}
