//! The prices and the cluster layout from which Kafka's cost is estimated.

use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whose rules the estimate of Kafka's cost follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KafkaRules {
    /// Self-hosted on EC2, with gp3 disks.
    #[default]
    Ec2,
    /// Amazon MSK with Standard brokers, which doesn't charge for replication.
    Msk,
}

impl KafkaRules {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ec2 => "EC2",
            Self::Msk => "MSK",
        }
    }

    /// The price of a gigabyte of disk for a month.
    fn disk_gb_month(self) -> f64 {
        match self {
            Self::Ec2 => 0.08,
            Self::Msk => 0.1,
        }
    }

    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// What the estimate of Kafka's cost assumes. Prices are in US dollars, and by default those of AWS
/// in us-east-1.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct KafkaPrices {
    /// Gives the defaults of `free_replication` and `disk_gb_month`; `ec2` if absent.
    // The default isn't written, since earlier builds refuse a result with an unknown field here.
    #[serde(skip_serializing_if = "KafkaRules::is_default")]
    pub(crate) rules: KafkaRules,
    /// The zones that brokers and clients are spread over.
    pub(crate) zones: NonZeroU16,
    /// The copies of each message; `None` for three.
    pub(crate) replicas: Option<NonZeroU16>,
    /// How long the disks keep a message; `None` for as long as the table does, or a month.
    pub(crate) retention_days: Option<f64>,
    /// Whether consumers read a replica in their own zone.
    pub(crate) fetch_from_followers: bool,
    /// Whether traffic between brokers is free.
    pub(crate) free_replication: bool,
    /// Whether the disks keep only the last hour, and object storage keeps one copy of all messages.
    // Like `rules`, it is written only if it is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) tiered_storage: bool,
    /// The price of a gigabyte (2^30 bytes) from one zone to another.
    pub(crate) between_zones_gb: f64,
    /// The price of a gigabyte of disk for a month.
    pub(crate) disk_gb_month: f64,
}

impl KafkaPrices {
    pub(crate) const REPLICAS: NonZeroU16 = NonZeroU16::new(3).unwrap();

    /// The same cluster on EC2 or on MSK. If that changes the hosting, disks and replication get
    /// its list prices.
    pub(crate) fn hosted_on(&self, rules: KafkaRules) -> Self {
        if rules == self.rules {
            return self.clone();
        }
        Self {
            rules,
            free_replication: rules == KafkaRules::Msk,
            disk_gb_month: rules.disk_gb_month(),
            ..self.clone()
        }
    }
}

impl Default for KafkaPrices {
    fn default() -> Self {
        Self {
            rules: KafkaRules::Ec2,
            zones: const { NonZeroU16::new(3).unwrap() },
            replicas: None,
            retention_days: None,
            fetch_from_followers: false,
            free_replication: false,
            tiered_storage: false,
            between_zones_gb: 0.02,
            disk_gb_month: KafkaRules::Ec2.disk_gb_month(),
        }
    }
}
