//! Describes the clusters on which Kafka's cost is estimated.

use crate::base::amounts::{counted, dollars, estimated_size};
use crate::cost::{ClusterCost, ClusterName, ClusterSetup, KafkaCost, KafkaSide};
use crate::spec::prices::KafkaRules;

/// The layout of the cluster that the options describe, and the replicas of the tuned one if it
/// has more: `3 zones and 1 replica (3 if tuned)`.
pub(crate) fn layouts(side: &KafkaSide, cost: &KafkaCost) -> String {
    let mut text = layout(&side.cluster);
    if let Some(tuned) = cost.on(ClusterName::Tuned)
        && tuned.cluster.replicas() > side.cluster.replicas()
    {
        text += &format!(" ({} if tuned)", tuned.cluster.replicas());
    }
    if let Some(ms) = side.batching.unusual_linger_ms() {
        text += &format!(" at linger.ms={ms}");
    }
    text
}

/// `3 zones and 3 replicas`.
fn layout(cluster: &ClusterSetup) -> String {
    let zones = counted(cluster.prices.zones.get().into(), "zone");
    let replicas = counted(cluster.replicas().into(), "replica");
    format!("{zones} and {replicas}")
}

/// How a sentence refers to a cluster.
pub(crate) fn in_a_sentence(name: ClusterName) -> &'static str {
    match name {
        ClusterName::Tuned => "a tuned Kafka",
        ClusterName::Default => "a default Kafka",
        ClusterName::Yours => "your Kafka",
    }
}

/// Says what a cluster's name means: `default: EC2, disks, fetching from leaders`.
pub(crate) fn definition(cluster: &ClusterSetup) -> String {
    let prices = &cluster.prices;
    let hosting = match prices.rules {
        KafkaRules::Ec2 if cluster.name == ClusterName::Yours => "self-hosted",
        rules => rules.name(),
    };
    let storage = if prices.tiered_storage {
        "tiered storage (at an unconfirmed price)"
    } else {
        "disks"
    };
    let source = if prices.fetch_from_followers {
        "followers"
    } else {
        "leaders"
    };
    format!(
        "{}: {hosting}, {storage}, fetching from {source}",
        cluster.name
    )
}

/// The definition of a cluster, with all that its estimate assumes.
pub(super) fn with_prices(cluster: &ClusterSetup) -> String {
    let prices = &cluster.prices;
    let mut text = format!("Kafka, {}, with {}. ", definition(cluster), layout(cluster));
    text += &format!("A GiB costs ${} a month on a disk", prices.disk_gb_month);
    if prices.tiered_storage {
        text += &format!(", ${} in the tier", cluster.tier_gb_month());
    }
    text += &format!(", and ${} between zones", prices.between_zones_gb);
    if prices.free_replication {
        text += ". Replication is free";
    }
    text
}

/// Says what the traffic and the storage each cost.
pub(crate) fn parts(cost: &ClusterCost) -> String {
    let mut text = format!(
        "{} for {}/s between zones, {} for {} of disks",
        dollars(cost.traffic_usd_per_month),
        estimated_size(cost.between_zones_bytes_per_second),
        dollars(cost.disks_usd_per_month),
        estimated_size(cost.disk_bytes)
    );
    if cost.cluster.prices.tiered_storage {
        let usd = dollars(cost.tiered_usd_per_month);
        text += &format!(
            ", {usd} for {} in the tier",
            estimated_size(cost.tiered_bytes)
        );
    }
    text
}
