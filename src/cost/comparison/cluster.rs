//! What a topic costs on one Kafka cluster: traffic between zones, and storage. Machines and spare
//! disk are left out, since topics share them. Clients and leaders are taken to be spread evenly
//! over the zones. BENCHMARKS.md has the formula, and the sources of the prices.

use std::num::NonZeroU16;

use serde::Serialize;

use crate::cost::time::{DAY_SECONDS, HOURS_A_MONTH, MONTH_SECONDS};
use crate::spec::prices::{GIGABYTE, KafkaPrices, KafkaRules};

/// The monthly price of a small production cluster: three brokers of MSK's `kafka.m7g.large`.
pub(crate) const SMALL_CLUSTER_USD: f64 = 3.0 * 0.204 * HOURS_A_MONTH;

/// With tiered storage, the disks keep a message for this long.
const LOCAL_SECONDS: f64 = 3_600.0;
/// Those disks are half empty, since they must hold whatever the tier doesn't take in time.
const LOCAL_HEADROOM: f64 = 2.0;

/// The object storage of a cluster with tiered storage.
struct Tier {
    gb_month: f64,
    min_seconds: f64,
}

impl Tier {
    fn on(rules: KafkaRules) -> Self {
        match rules {
            KafkaRules::Ec2 => Self {
                gb_month: 0.023,
                min_seconds: 0.0,
            },
            KafkaRules::Msk => Self {
                gb_month: 0.06,
                min_seconds: 3.0 * DAY_SECONDS,
            },
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum ClusterName {
    /// The cheapest cluster whose consumers fetch from followers.
    Tuned,
    /// A cluster on EC2 with Kafka's default settings.
    Default,
    /// The cluster of the user's `[kafka]` section.
    Yours,
}

impl ClusterName {
    pub(crate) const ALL: [Self; 3] = [Self::Tuned, Self::Default, Self::Yours];
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ClusterSetup {
    pub(crate) name: ClusterName,
    #[serde(flatten)]
    pub(crate) prices: KafkaPrices,
}

/// What a topic asks of a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    /// The bytes that a broker appends to its log, after compression.
    pub(super) bytes_per_second: f64,
    pub(super) groups: u16,
    pub(super) retention_seconds: f64,
}

/// A topic's estimated cost on a cluster, with the traffic and the storage behind it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ClusterCost {
    ingress_bytes_per_second: f64,
    pub(crate) between_zones_bytes_per_second: f64,
    pub(crate) disk_bytes: f64,
    pub(crate) tiered_bytes: f64,
    pub(crate) traffic_usd_per_month: f64,
    pub(crate) disks_usd_per_month: f64,
    pub(crate) tiered_usd_per_month: f64,
    pub(crate) usd_per_month: f64,
    pub(crate) cluster: ClusterSetup,
}

impl ClusterSetup {
    pub(crate) fn replicas(&self) -> u16 {
        self.prices.replicas.unwrap_or(KafkaPrices::REPLICAS).get()
    }

    /// The price of a gigabyte in tiered storage for a month.
    pub(crate) fn tier_gb_month(&self) -> f64 {
        Tier::on(self.prices.rules).gb_month
    }

    pub(crate) fn hosted_on(&self, rules: KafkaRules) -> Self {
        Self {
            name: self.name,
            prices: self.prices.hosted_on(rules),
        }
    }

    /// The cost on the tuned cluster that has the zones of this one, and at least its replicas.
    ///
    /// A replica in a further zone spares that zone's consumers their traffic, which can save more
    /// than the replica costs.
    pub(super) fn tuned_cost(&self, demand: Demand) -> ClusterCost {
        let mut tuned = self.clone();
        tuned.name = ClusterName::Tuned;
        tuned.prices.fetch_from_followers = true;

        let mut cheapest = tuned.cost(demand);
        let most_replicas = self.replicas().max(self.prices.zones.get());
        for replicas in self.replicas()..=most_replicas {
            if replicas > self.replicas() {
                tuned.prices.replicas = NonZeroU16::new(replicas);
            }
            for rules in [KafkaRules::Ec2, KafkaRules::Msk] {
                for tiered_storage in [false, true] {
                    tuned.prices.tiered_storage = tiered_storage;
                    let cost = tuned.hosted_on(rules).cost(demand);
                    if cost.usd_per_month < cheapest.usd_per_month {
                        cheapest = cost;
                    }
                }
            }
        }
        cheapest
    }

    pub(crate) fn cost(&self, demand: Demand) -> ClusterCost {
        let prices = &self.prices;
        let ingress = demand.bytes_per_second;
        let tier = Tier::on(prices.rules);

        let mut disk_seconds = demand.retention_seconds;
        let mut tiered_bytes = 0.0;
        if prices.tiered_storage {
            disk_seconds = LOCAL_HEADROOM * demand.retention_seconds.min(LOCAL_SECONDS);
            tiered_bytes = ingress * demand.retention_seconds.max(tier.min_seconds);
        }
        let disk_bytes = ingress * disk_seconds * f64::from(self.replicas());
        let between_zones = ingress * self.crossings(demand.groups);

        let traffic_usd = between_zones * MONTH_SECONDS / GIGABYTE * prices.between_zones_gb;
        let disks_usd = disk_bytes / GIGABYTE * prices.disk_gb_month;
        let tiered_usd = tiered_bytes / GIGABYTE * tier.gb_month;
        ClusterCost {
            ingress_bytes_per_second: ingress,
            between_zones_bytes_per_second: between_zones,
            disk_bytes,
            tiered_bytes,
            traffic_usd_per_month: traffic_usd,
            disks_usd_per_month: disks_usd,
            tiered_usd_per_month: tiered_usd,
            usd_per_month: traffic_usd + disks_usd + tiered_usd,
            cluster: self.clone(),
        }
    }

    /// The mean number of billed cross-zone transfers for each byte that is produced.
    fn crossings(&self, groups: u16) -> f64 {
        let zones = f64::from(self.prices.zones.get());
        let replicas = f64::from(self.replicas());

        // Produced bytes cross zones unless the partition's leader is in the producer's zone.
        let producing = 1.0 - 1.0 / zones;

        let replicating = if self.prices.free_replication {
            0.0
        } else {
            replicas - replicas_in_leaders_zone(replicas, zones)
        };

        // Consumed bytes cross zones unless the consumer's zone has a replica that it may read.
        let readable_zones = if self.prices.fetch_from_followers {
            replicas.min(zones)
        } else {
            1.0
        };
        let consuming = f64::from(groups) * (1.0 - readable_zones / zones);

        producing + replicating + consuming
    }
}

/// The mean number of replicas in the leader's zone, counting the leader. It exceeds 1 if there are
/// more replicas than zones.
fn replicas_in_leaders_zone(replicas: f64, zones: f64) -> f64 {
    // Every zone has `per_zone` replicas, and the fuller zones have one more.
    let per_zone = (replicas / zones).floor();
    let fuller_zones = replicas % zones;
    let chance_of_fuller_zone = fuller_zones * (per_zone + 1.0) / replicas;
    per_zone + chance_of_fuller_zone
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::prices::PriceFile;

    const MIB: f64 = 1_048_576.0;
    const FOLLOWERS: &str = "fetch_from_followers = true";

    fn cluster(section: &str) -> ClusterSetup {
        ClusterSetup {
            name: ClusterName::Yours,
            prices: PriceFile::parse(&format!("[kafka]\n{section}"))
                .unwrap()
                .kafka,
        }
    }

    /// A topic of this many MiB a second, with three groups and a week of retention.
    fn topic(mib: f64) -> Demand {
        Demand {
            bytes_per_second: mib * MIB,
            groups: 3,
            retention_seconds: 7.0 * DAY_SECONDS,
        }
    }

    /// The sources differ in their units and in the length of a month, so 3 % are allowed.
    #[track_caller]
    fn assert_near(calculated: f64, published: f64) {
        assert!(
            (calculated / published - 1.0).abs() < 0.03,
            "{calculated} for {published}"
        );
    }

    /// The first row is that of <https://www.automq.com/blog/kafka-cross-az-replication-cost-aws>.
    #[test]
    fn cross_zone_traffic_matches_the_published_example() {
        let cases = [
            ("", 1_200.0),
            ("fetch_from_followers = true", 800.0),
            ("free_replication = true", 600.0),
            ("rules = 'msk'", 600.0),
            ("rules = 'msk'\nfree_replication = false", 1_200.0),
            ("zones = 1", 0.0),
            ("replicas = 1", 600.0),
            ("replicas = 2\nfetch_from_followers = true", 700.0),
            // Two of three leaders have one follower in the other zone, the third has two.
            ("zones = 2", 850.0),
            ("replicas = 6", 1_800.0),
        ];

        for (assumptions, mib) in cases {
            let demand = Demand {
                groups: 2,
                ..topic(300.0)
            };

            let between_zones = cluster(assumptions)
                .cost(demand)
                .between_zones_bytes_per_second
                / MIB;

            assert!(
                (between_zones - mib).abs() < 1e-6,
                "{assumptions}: {between_zones}"
            );
        }
    }

    /// <https://aws.amazon.com/msk/pricing/>, read second hand.
    #[test]
    fn the_disks_of_msk_match_amazons_example() {
        let demand = Demand {
            retention_seconds: 1_516.13 * 1_024.0 / 3.0,
            ..topic(1.0)
        };

        assert_near(
            cluster("rules = 'msk'").cost(demand).disks_usd_per_month,
            151.61,
        );
    }

    /// "Understanding and optimizing your Kafka costs, part 1", read second hand.
    #[test]
    fn the_default_cluster_matches_confluents_example() {
        let cost = cluster("").cost(topic(100.0));

        assert_near(cost.disks_usd_per_month, 14_500.0);
        assert_near(cost.traffic_usd_per_month, 24_200.0);
    }

    /// <https://www.warpstream.com/blog/kafka-is-dead-long-live-kafka>, read second hand.
    #[test]
    fn a_day_of_traffic_matches_warpstreams_example() {
        let cost = cluster(FOLLOWERS).cost(topic(140.0));

        assert_near(
            cost.traffic_usd_per_month * DAY_SECONDS / MONTH_SECONDS,
            641.0,
        );
    }

    /// <https://www.automq.com/blog/kafka-cross-az-hidden-cost>
    #[test]
    fn fetching_from_followers_saves_what_automq_says() {
        assert_near(
            cluster("").cost(topic(100.0)).traffic_usd_per_month,
            24_000.0,
        );
        assert_near(
            cluster(FOLLOWERS).cost(topic(100.0)).traffic_usd_per_month,
            14_000.0,
        );
    }

    /// <https://www.automq.com/kafka-cost-comparison>, whose disks are half empty.
    #[test]
    fn a_doubled_price_of_disks_matches_automqs_calculator() {
        let demand = Demand {
            groups: 1,
            retention_seconds: 2.0 * DAY_SECONDS,
            ..topic(300.0)
        };

        let cost = cluster("disk_gb_month = 0.16").cost(demand);

        assert_near(cost.disks_usd_per_month, 24_000.0);
        assert_near(cost.traffic_usd_per_month, 51_000.0);
    }

    /// <https://github.com/AutoMQ/kafka-provider-comparison>
    #[test]
    fn the_size_of_the_disks_matches_automqs_comparison() {
        let demand = Demand {
            retention_seconds: DAY_SECONDS,
            ..topic(500.0)
        };

        assert_eq!(cluster("").cost(demand).disk_bytes / GIGABYTE, 126_562.5);
    }

    /// <https://topicpartition.io/blog/kip-1150-vs-freight>, whose total includes the machines.
    #[test]
    fn tiered_storage_fits_kozlovskis_yearly_bill() {
        let cost = cluster(&format!("{FOLLOWERS}\ntiered_storage = true")).cost(topic(500.0));

        assert_near(12.0 * cost.traffic_usd_per_month, 800_000.0);
        assert!(12.0 * cost.usd_per_month < 1_056_048.0, "{cost:?}");
    }

    #[test]
    fn the_retention_decides_which_cluster_is_the_tuned_one() {
        let tuned_for = |days: f64| {
            let demand = Demand {
                retention_seconds: days * DAY_SECONDS,
                ..topic(1.0)
            };
            let prices = cluster("").tuned_cost(demand).cluster.prices;
            (prices.rules, prices.tiered_storage)
        };

        // MSK's tier would charge for three days.
        assert_eq!(tuned_for(0.5), (KafkaRules::Msk, false));
        assert_eq!(tuned_for(7.0), (KafkaRules::Msk, true));
        assert_eq!(tuned_for(90.0), (KafkaRules::Ec2, true));
    }

    #[test]
    fn traffic_and_disks_have_their_prices() {
        let usual = cluster("").cost(topic(300.0));
        let halved = cluster("between_zones_gb = 0.01\ndisk_gb_month = 0.04").cost(topic(300.0));

        assert_eq!(usual.usd_per_month, 2.0 * halved.usd_per_month);
    }
}
