//! An estimate of what a topic costs on Kafka: traffic between zones, and replicated disks.
//! Machines are left out, since topics share them. Clients and leaders are taken to be spread
//! evenly over the zones. BENCHMARKS.md has the formula.

use serde::Serialize;

use super::time::{MONTH_SECONDS, TIME_UNITS};
use crate::analysis::figure::{estimated_dollars, estimated_size};
use crate::model::cost::{GIGABYTE, KafkaPrices, KafkaRules};
use crate::model::kafka::KafkaInfo;
use crate::model::result::RunInfo;
use s3mq_queue::DataCompression;

/// The prices and topic settings from which Kafka's cost is estimated.
#[derive(Clone, Debug, Default)]
pub(crate) struct KafkaAssumptions {
    pub(in crate::analysis) prices: KafkaPrices,
    /// The number of consumer groups, each of which reads every message.
    groups: u16,
    /// How long the topic keeps messages. `None` counts as a month, as it does for a store.
    pub(in crate::analysis) retention_seconds: Option<f64>,
    /// The size of a message with its key before compression; `None` if nothing compresses it.
    raw_bytes: Option<f64>,
}

/// Kafka's estimated cost at one message rate, with the traffic and disk space behind it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct KafkaCost {
    ingress_bytes_per_second: f64,
    between_zones_bytes_per_second: f64,
    disk_bytes: f64,
    traffic_usd_per_month: f64,
    disks_usd_per_month: f64,
}

impl KafkaAssumptions {
    pub(in crate::analysis) fn new(info: &RunInfo) -> Self {
        let retention_seconds = match info.kafka_prices.retention_days {
            Some(days) => Some(days * 86_400.0),
            None => info.run.retention.map(|kept| kept.as_f64()),
        };
        Self {
            prices: info.kafka_prices.clone(),
            groups: info.run.consumer_groups(),
            retention_seconds,
            raw_bytes: compresses(info).then(|| info.mean_message_bytes() + info.mean_key_bytes()),
        }
    }

    fn replicas(&self) -> u16 {
        self.prices.replicas.unwrap_or(KafkaPrices::REPLICAS).get()
    }

    /// The mean number of billed cross-zone transfers for each byte that is produced.
    fn crossings(&self) -> f64 {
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
        let consuming = f64::from(self.groups) * (1.0 - readable_zones / zones);

        producing + replicating + consuming
    }

    /// The cost of a topic that receives `ingress` bytes a second, counted after compression.
    pub(in crate::analysis) fn cost(&self, ingress: f64) -> KafkaCost {
        let between_zones = ingress * self.crossings();
        let disk_bytes =
            ingress * self.retention_seconds.unwrap_or(MONTH_SECONDS) * f64::from(self.replicas());
        KafkaCost {
            ingress_bytes_per_second: ingress,
            between_zones_bytes_per_second: between_zones,
            disk_bytes,
            traffic_usd_per_month: between_zones * MONTH_SECONDS / GIGABYTE
                * self.prices.between_zones_gb,
            disks_usd_per_month: disk_bytes / GIGABYTE * self.prices.disk_gb_month,
        }
    }

    /// Lists the assumptions that decide whether Kafka or the store is cheaper. `bytes` is the size
    /// of `messages` after compression.
    pub(in crate::analysis) fn main_assumptions(&self, messages: u64, bytes: u64) -> String {
        let mut assumptions = vec![
            self.prices.rules.name().to_owned(),
            counted(self.prices.zones.get(), "zone"),
            counted(self.replicas(), "replica"),
        ];
        if self.prices.fetch_from_followers {
            assumptions.push("fetching from followers".to_owned());
        }
        assumptions.push(self.storage_assumptions(messages, bytes, self.retention_seconds));
        assumptions.join(", ")
    }

    /// Describes the compression and the retention, which affect both Kafka's cost and a store's
    /// bill.
    pub(in crate::analysis) fn storage_assumptions(
        &self,
        messages: u64,
        bytes: u64,
        retention_seconds: Option<f64>,
    ) -> String {
        let retention = retention_in_words(retention_seconds);
        let Some(raw_bytes) = self.raw_bytes else {
            return format!("uncompressed, kept {retention}");
        };
        let ratio = (raw_bytes * messages as f64 / bytes.max(1) as f64).max(1.0);
        let rounded_ratio = (10.0 * ratio).round() / 10.0;
        format!("compressed {rounded_ratio} to 1, kept {retention}")
    }

    /// Describes all assumptions about Kafka's prices and cluster layout, for use within a
    /// sentence.
    pub(crate) fn assumptions(&self) -> String {
        let prices = &self.prices;
        let hosting = match prices.rules {
            KafkaRules::Ec2 => "self-hosted on EC2",
            KafkaRules::Msk => "on Amazon MSK",
        };
        let zones = counted(prices.zones.get(), "zone");
        let replicas = counted(self.replicas(), "replica");
        let retention = retention_in_words(self.retention_seconds);
        let free_or_paid = if prices.free_replication {
            "free"
        } else {
            "paid"
        };
        let groups = counted(self.groups, "group");
        let source = if prices.fetch_from_followers {
            "followers"
        } else {
            "leaders"
        };

        format!(
            "Kafka's estimate, {hosting}, assumes {zones} (${} a GiB between them), \
             {replicas} (${} a GiB of disk) {retention}, {free_or_paid} replication, \
             and {groups} fetching from {source}; [kafka] in a --prices file changes that",
            prices.between_zones_gb, prices.disk_gb_month
        )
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

/// Formats a retention in the largest unit that gives an amount of at least 1: `for 1.5 d`.
fn retention_in_words(seconds: Option<f64>) -> String {
    let Some(seconds) = seconds else {
        return "for a month".to_owned();
    };
    let (unit_seconds, unit) = TIME_UNITS
        .into_iter()
        .find(|&(unit_seconds, _)| seconds.round() >= unit_seconds)
        .unwrap_or((1.0, "s"));
    let amount = (100.0 * seconds / unit_seconds).round() / 100.0;
    format!("for {amount} {unit}")
}

/// A count with its noun: `1 zone`, `3 zones`.
fn counted(count: u16, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

impl KafkaCost {
    pub(crate) fn usd_per_month(&self) -> f64 {
        self.traffic_usd_per_month + self.disks_usd_per_month
    }

    /// Says what the traffic and the disks each cost.
    pub(in crate::analysis) fn parts(&self) -> String {
        format!(
            "{} for {}/s between zones, {} for {} of disks",
            estimated_dollars(self.traffic_usd_per_month),
            estimated_size(self.between_zones_bytes_per_second),
            estimated_dollars(self.disks_usd_per_month),
            estimated_size(self.disk_bytes)
        )
    }
}

/// Whether Kafka's client or the data files compress messages.
pub(in crate::analysis) fn compresses(info: &RunInfo) -> bool {
    match &info.kafka {
        Some(kafka) => codec(kafka).is_some(),
        None => info.message.data_compression != DataCompression::None,
    }
}

/// The compression codec of Kafka's client; `None` if compression is off.
pub(in crate::analysis) fn codec(kafka: &KafkaInfo) -> Option<&String> {
    kafka
        .settings
        .get("compression.type")
        .filter(|codec| !codec.eq_ignore_ascii_case("none"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cost::PriceFile;

    const MIB: f64 = 1_048_576.0;

    fn topic(assumptions: &str) -> KafkaAssumptions {
        KafkaAssumptions {
            prices: PriceFile::parse(&format!("[kafka]\n{assumptions}"))
                .unwrap()
                .kafka,
            groups: 2,
            retention_seconds: Some(86_400.0),
            raw_bytes: None,
        }
    }

    /// The first row is that of <https://www.automq.com/blog/kafka-cross-az-replication-cost-aws>.
    #[test]
    fn cross_zone_traffic_matches_the_published_example() {
        for (assumptions, mib) in [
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
        ] {
            let between_zones = topic(assumptions)
                .cost(300.0 * MIB)
                .between_zones_bytes_per_second
                / MIB;
            assert!(
                (between_zones - mib).abs() < 1e-6,
                "{assumptions}: {between_zones}"
            );
        }
    }

    #[test]
    fn the_estimate_names_whose_rules_it_follows() {
        for (given, words) in [
            ("", ["self-hosted on EC2", "$0.08 a GiB of disk"]),
            ("rules = 'msk'", ["on Amazon MSK", "$0.1 a GiB of disk"]),
            (
                "rules = 'msk'\ndisk_gb_month = 0.2",
                ["free replication", "$0.2 a GiB of disk"],
            ),
        ] {
            let said = topic(given).assumptions();
            assert!(words.iter().all(|words| said.contains(words)), "{said}");
        }
    }

    #[test]
    fn traffic_and_disks_have_their_prices() {
        let cost = topic("").cost(300.0 * MIB);
        assert_eq!(
            cost.parts(),
            "$61,600 for 1.17 GiB/s between zones, $6,080 for 74.2 TiB of disks"
        );
        let halved = topic("between_zones_gb = 0.01\ndisk_gb_month = 0.04").cost(300.0 * MIB);
        assert!((cost.usd_per_month() / halved.usd_per_month() - 2.0).abs() < 1e-9);
    }
}
