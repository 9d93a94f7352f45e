//! An estimate of what a topic costs on Kafka: traffic between zones, and replicated disks.
//! Machines are left out, since topics share them. Clients and leaders are taken to be spread
//! evenly over the zones. docs/cost.md has the formula.

use indicatif::HumanBytes;
use serde::Serialize;

use super::RunContext;
use super::context::compresses;
use super::cost::MONTH_SECONDS;
use super::figure::dollars;
use crate::model::cost::{GIGABYTE, KafkaPrices, KafkaRules};
use crate::model::result::{RunInfo, StepReport};

/// What the estimate assumes of a topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct KafkaTopic {
    prices: KafkaPrices,
    /// How many times each message is read.
    groups: u16,
    /// How long the topic keeps messages. `None` counts as a month, as it does for a store.
    pub(super) retention_seconds: Option<f64>,
    /// The size of a message with its key before compression; `None` if nothing compresses it.
    raw_bytes: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct KafkaCost {
    ingress_bytes_per_second: f64,
    between_zones_bytes_per_second: f64,
    disk_bytes: f64,
    traffic_usd_per_month: f64,
    disks_usd_per_month: f64,
}

impl KafkaTopic {
    pub(super) fn new(info: &RunInfo) -> Self {
        let kept = info.run.retention.retention.map(|kept| kept.as_f64());
        Self {
            prices: info.kafka_prices.clone(),
            groups: info.run.consumer_groups(),
            retention_seconds: info
                .kafka_prices
                .retention_days
                .map(|days| days * 86_400.0)
                .or(kept),
            raw_bytes: compresses(info).then(|| info.mean_message_bytes() + info.mean_key_bytes()),
        }
    }

    fn replicas(&self) -> u16 {
        self.prices.replicas.unwrap_or(KafkaPrices::REPLICAS).get()
    }

    /// How often a byte crosses from one zone to another.
    fn crossings(&self) -> f64 {
        let (zones, replicas) = (
            f64::from(self.prices.zones.get()),
            f64::from(self.replicas()),
        );
        let elsewhere = |zones_with_it: f64| 1.0 - zones_with_it / zones;
        // With more replicas than zones, some followers share the leader's zone.
        let (fewest, fuller_zones) = ((replicas / zones).floor(), replicas % zones);
        let with_leader = fewest + fuller_zones * (fewest + 1.0) / replicas;
        let replication = if self.prices.free_replication {
            0.0
        } else {
            replicas - with_leader
        };
        let readable = if self.prices.fetch_from_followers {
            replicas.min(zones)
        } else {
            1.0
        };
        elsewhere(1.0) + replication + f64::from(self.groups) * elsewhere(readable)
    }

    /// The cost of so many bytes a second, after compression.
    pub(super) fn cost(&self, ingress: f64) -> KafkaCost {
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

    /// The assumptions that decide which side is cheaper, as a short list. `messages` took `bytes`
    /// as they were sent.
    pub(super) fn main_assumptions(&self, messages: u64, bytes: u64) -> String {
        format!(
            "{}, {}, {}{}, {}",
            match self.prices.rules {
                KafkaRules::Ec2 => "EC2",
                KafkaRules::Msk => "MSK",
            },
            counted(self.prices.zones.get(), "zone"),
            counted(self.replicas(), "replica"),
            if self.prices.fetch_from_followers {
                ", fetching from followers"
            } else {
                ""
            },
            self.storage_assumptions(messages, bytes, self.retention_seconds)
        )
    }

    /// The assumptions that a store's bill depends on too: compression and retention.
    pub(super) fn storage_assumptions(
        &self,
        messages: u64,
        bytes: u64,
        retention_seconds: Option<f64>,
    ) -> String {
        let compression = self.raw_bytes.map_or("uncompressed".to_owned(), |raw| {
            let ratio = (raw * messages as f64 / bytes.max(1) as f64).max(1.0);
            format!("compressed {} to 1", (10.0 * ratio).round() / 10.0)
        });
        format!("{compression}, kept {}", retention(retention_seconds))
    }

    /// All assumptions of prices and layout, as a clause.
    pub(crate) fn assumptions(&self) -> String {
        let KafkaPrices {
            zones,
            between_zones_gb,
            disk_gb_month,
            ..
        } = self.prices;
        format!(
            "Kafka's estimate, {}, assumes {} (${between_zones_gb} a GiB between them), {} (${disk_gb_month} a GiB of disk) {}, \
             {} replication, and {} fetching from {}; [kafka] in a --prices file changes that",
            match self.prices.rules {
                KafkaRules::Ec2 => "self-hosted on EC2",
                KafkaRules::Msk => "on Amazon MSK",
            },
            counted(zones.get(), "zone"),
            counted(self.replicas(), "replica"),
            retention(self.retention_seconds),
            if self.prices.free_replication {
                "free"
            } else {
                "paid"
            },
            counted(self.groups, "group"),
            if self.prices.fetch_from_followers {
                "followers"
            } else {
                "leaders"
            },
        )
    }
}

fn retention(seconds: Option<f64>) -> String {
    let Some(seconds) = seconds else {
        return "for a month".to_owned();
    };
    let units = [(86_400.0, "d"), (3_600.0, "h"), (60.0, "min")];
    let (length, unit) = units
        .into_iter()
        .find(|&(length, _)| seconds.round() >= length)
        .unwrap_or((1.0, "s"));
    format!("for {} {unit}", (100.0 * seconds / length).round() / 100.0)
}

fn counted(count: u16, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

impl KafkaCost {
    pub(crate) fn usd_per_month(&self) -> f64 {
        self.traffic_usd_per_month + self.disks_usd_per_month
    }

    pub(super) fn parts(&self) -> String {
        format!(
            "{} for {}/s between zones, {} for {} of disks",
            dollars(self.traffic_usd_per_month),
            HumanBytes(self.between_zones_bytes_per_second as u64),
            dollars(self.disks_usd_per_month),
            HumanBytes(self.disk_bytes as u64)
        )
    }
}

impl RunContext {
    /// The estimate that an answer shows; `None` unless the user asked about Kafka. Result files
    /// always have it.
    pub(super) fn requested_estimate(&self, step: &StepReport) -> Option<KafkaCost> {
        self.kafka_estimate(step)
            .filter(|_| !step.has_store() || self.topic.prices.are_given())
    }

    /// What a rate would cost on Kafka; `None` if a price was given, or the compressed bytes are
    /// unknown.
    pub(crate) fn kafka_estimate(&self, step: &StepReport) -> Option<KafkaCost> {
        let producer = &step.producer;
        let is_unknown = producer.file_bytes == 0 && self.kafka.is_some() && self.compresses;
        if self.broker_usd.is_some() || is_unknown || producer.committed == 0 {
            return None;
        }
        // Use the smaller size: without compression, files and requests add overhead that the topic
        // wouldn't have.
        let [values, files] = [producer.data_bytes, producer.file_bytes]
            .map(|bytes| (bytes > 0).then(|| bytes as f64 / producer.committed as f64));
        // Rows are smaller than the JSON that Kafka would get, even without compression.
        let (values, files) = (
            self.json_bytes.or(values),
            files.filter(|_| self.json_bytes.is_none() || self.compresses),
        );
        let bytes = values
            .map(|values| values + self.key_bytes)
            .into_iter()
            .chain(files)
            .reduce(f64::min)?;
        let rate = self.deployment.billed_rate(step.rate);
        Some(self.topic.cost(bytes * rate.per_second()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cost::PriceFile;

    const MIB: f64 = 1_048_576.0;

    fn topic(assumptions: &str) -> KafkaTopic {
        KafkaTopic {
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
            "$61,594 for 1.17 GiB/s between zones, $6,075 for 74.16 TiB of disks"
        );
        let halved = topic("between_zones_gb = 0.01\ndisk_gb_month = 0.04").cost(300.0 * MIB);
        assert!((cost.usd_per_month() / halved.usd_per_month() - 2.0).abs() < 1e-9);
    }
}
