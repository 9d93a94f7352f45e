//! The rate from which the store is cheaper than a cluster, and what may be said about it.

use super::PlannedRate;
use crate::base::units::Rate;
use crate::cost::plan::{Crossing, MAX_BYTES_PER_SECOND};
use crate::cost::{Cheaper, ClusterSetup};
use crate::report::answer::money::clusters;

impl PlannedRate<'_> {
    /// The break-even with a cluster, if the answer may name it.
    pub(crate) fn break_even(self, cluster: &ClusterSetup) -> Option<Crossing> {
        let crossing = self.crossing(cluster)?;
        self.flaw_of(crossing).is_none().then_some(crossing)
    }

    fn crossing(self, cluster: &ClusterSetup) -> Option<Crossing> {
        self.cheaper()?;
        self.plan.break_even?.with(cluster)
    }

    /// Why a plan for the rate of a break-even would name no winner.
    fn flaw_of(self, crossing: Crossing) -> Option<&'static str> {
        let deployment = &self.rate.costs.store.deployment;
        let rate = crossing.high.or(crossing.low)?;
        if deployment.crowded_table(rate).is_some() {
            return Some("it needs more commits than a table takes");
        }
        deployment
            .repeated_records(rate)
            .map(|_| "it needs a longer --payload-file")
    }

    /// A clause on the rate at which the winner changes. Kafka gets its best case, so this is where
    /// the high end of the store's bill beats the cheapest cluster.
    pub(super) fn turning_point(self) -> Option<String> {
        let kafka = self.rate.costs.kafka_cost();
        let cluster = &kafka.estimates().first()?.cluster;
        let crossing = self.crossing(cluster)?;
        if let Some(flaw) = self.flaw_of(crossing) {
            return Some(format!(
                "the rate at which that changes is unknown, since {flaw}"
            ));
        }

        if self.cheaper() == Some(Cheaper::Store) {
            return Some(match crossing.high {
                Some(high) if high <= self.rate.costs.store.rate => {
                    format!("below {}, that Kafka may be cheaper", self.about(high))
                }
                // The bill jumps where data files get full, so the store can win below its
                // break-even too.
                Some(high) => format!(
                    "at other rates below {}, that Kafka may be cheaper",
                    self.about(high)
                ),
                None => "at higher rates, that Kafka may be cheaper".to_owned(),
            });
        }

        let store = self.store_name();
        Some(match (crossing.low, crossing.high) {
            (_, Some(high)) => format!("from {}, {store} is cheaper", self.about(high)),
            (Some(low), None) => format!("from {}, {store} may be cheaper", self.about(low)),
            (None, None) => format!(
                "even at {}, {} is cheaper before its machines",
                highest_throughput(),
                clusters::in_a_sentence(cluster.name)
            ),
        })
    }

    /// A break-even, which is an average rate, as in `about 281 messages/s`.
    fn about(self, rate: Rate) -> String {
        if self.is_billed_at_average() {
            return format!("an average of about {} messages/s", rate.grouped());
        }
        format!("about {} messages/s", rate.grouped())
    }

    /// A clause on the break-even with a cluster, from the low to the high end of the store's bill.
    pub(super) fn break_even_clause(self, cluster: &ClusterSetup) -> Option<String> {
        let crossing = self.crossing(cluster)?;
        let subject = format!(
            "the break-even with {}",
            clusters::in_a_sentence(cluster.name)
        );
        if let Some(flaw) = self.flaw_of(crossing) {
            return Some(format!("{subject} is unknown, since {flaw}"));
        }
        let Some(low) = crossing.low else {
            let limit = highest_throughput();
            return Some(format!("{subject} isn't reached up to {limit}"));
        };
        let rates = match crossing.high {
            None => format!("{} messages/s or more", low.grouped()),
            Some(high) if high == low => format!("{} messages/s", low.grouped()),
            Some(high) => format!("{} to {} messages/s", low.grouped(), high.grouped()),
        };
        Some(format!("{subject} is at {rates}"))
    }
}

/// Where the search for a break-even ends.
fn highest_throughput() -> String {
    format!("{} GB/s", MAX_BYTES_PER_SECOND / 1e9)
}
