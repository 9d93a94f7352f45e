//! What a workload costs on a store, and whether Kafka costs less. There is one way through:
//!
//! 1. `workload` has the settings that a cost depends on, and `tariff` has the prices.
//! 2. `traffic` has the workload's requests and bytes. A `plan` calculates them, and a `run` counts
//!    them. Both end in a [`PricedTraffic`], and share everything from there on.
//! 3. `bill` turns the traffic into a [`MonthlyCost`], which outputs, gates and rankings all use.
//! 4. `comparison` prices the same topic on Kafka, and has the rule that chooses a candidate.
//!
//! The types that result files store are in `results/cost`. docs/cost.md has the method.

mod bill;
mod comparison;
pub(crate) mod plan;
mod run;
mod tariff;
mod time;
mod traffic;
mod workload;

pub(crate) use bill::commits::COMMIT_TOLERANCE;
pub(crate) use bill::doubt::{BillRange, FILES_FOR_A_BILL, range_of_thirds};
pub(crate) use bill::monthly::{MonthlyCost, PricedTraffic, counted_requests_usd, minimum_usd};
pub(crate) use bill::saving::{LatencyLimit, Saving};
pub(crate) use comparison::batch_sizes::{
    add_sampled_compression, batches_of_client, batches_of_sent_part,
};
pub(crate) use comparison::cluster::{ClusterCost, ClusterName, ClusterSetup, SMALL_CLUSTER_USD};
pub(crate) use comparison::kafka::{KafkaCost, KafkaSide};
pub(crate) use comparison::offer::{Bills, Offer, Price};
pub(crate) use comparison::recommendation::{Condition, Fallback, Pick, Recommendation};
pub(crate) use comparison::{Cheaper, CostComparison, Obstacle};
pub(crate) use run::{
    Expense, add_costs, add_unmeasured_costs, bill_counted_traffic, bill_whole_payload_file,
    expense,
};
pub(crate) use tariff::{PriceOrigin, Tariff};
pub(crate) use time::retention_in_words;
pub(crate) use traffic::Traffic;
pub(crate) use traffic::footprint::Stored;
pub(crate) use workload::Deployment;
pub(crate) use workload::messages::Messages;
