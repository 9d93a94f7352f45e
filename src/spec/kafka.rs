//! The options of the Kafka transport, and what results record of it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kafka_file::{self, PropertyLine};
use super::options::CommitInterval;
use crate::base::exit::Failure;
use crate::base::units::count;
use crate::spec::setting::{Setting, SettingArg};
use s3mq_queue::DataCompression;

/// Which cluster is used, and how.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct KafkaArgs {
    /// Brokers to connect to first [default: bootstrap.servers of --kafka-properties]
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) kafka_bootstrap: Option<String>,

    /// Use this existing topic. It is never deleted, and messages of other producers are ignored
    /// [default: a bench creates one for each rate]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["kafka_partitions", "kafka_replication_factor"])]
    pub(crate) kafka_topic: Option<String>,

    /// Partitions of the topics that a bench creates, and of the estimate of Kafka's cost
    #[arg(
        long,
        setting = Setting::KafkaPartitions,
        value_parser = count::<u16>(1..=10_000)
    )]
    pub(crate) kafka_partitions: Option<u16>,

    /// Replicas of each partition of the topics that a bench creates
    #[arg(
        long,
        setting = Setting::KafkaReplicationFactor,
        value_parser = count::<u16>(1..=1000)
    )]
    pub(crate) kafka_replication_factor: Option<u16>,

    /// A property of librdkafka, such as linger.ms=0; may be repeated, and overrides
    /// --kafka-properties. If Kafka doesn't run, only linger.ms counts, for the estimate of its
    /// cost
    #[arg(long, setting = Setting::KafkaConfig, value_name = "KEY=VALUE")]
    pub(crate) kafka_config: Vec<Property>,

    /// Properties of librdkafka, one KEY=VALUE a line, as `kcat -F` takes them. Put passwords here.
    /// If Kafka doesn't run, only linger.ms counts
    #[arg(long, value_name = "FILE")]
    pub(crate) kafka_properties: Option<PathBuf>,

    /// The content of `kafka_properties`, if it has been read. A pipe can't be read again.
    #[arg(skip)]
    pub(crate) read_properties: Option<Vec<PropertyLine>>,
}

impl KafkaArgs {
    /// The partitions of a topic that a bench creates for a group with this many `members`.
    pub(crate) fn partitions(&self, members: u16) -> u16 {
        self.kafka_partitions.unwrap_or(default_partitions(members))
    }

    /// The properties in the file of `--kafka-properties`.
    pub(crate) fn file_properties(&self) -> Result<Vec<PropertyLine>, Failure> {
        match (&self.read_properties, &self.kafka_properties) {
            (Some(lines), _) => Ok(lines.clone()),
            (None, Some(path)) => kafka_file::read(path),
            (None, None) => Ok(Vec::new()),
        }
    }

    /// The properties that have been read from the file, and then those of `--kafka-config`.
    pub(crate) fn all_properties(&self) -> impl DoubleEndedIterator<Item = &Property> {
        let lines = self.read_properties.iter().flatten();
        lines.map(|line| &line.property).chain(&self.kafka_config)
    }

    /// Whether there is a property that matters only if Kafka runs.
    pub(crate) fn has_more_than_linger(&self) -> bool {
        let mut properties = self.all_properties().map(Property::split);
        properties.any(|property| property.is_none_or(|(key, _)| !LINGER_NAMES.contains(&key)))
    }

    /// The `linger.ms` that the user gives, under any of its names. The estimate of Kafka's cost
    /// needs it even in a build without librdkafka.
    pub(crate) fn linger_ms(&self) -> Result<Option<f64>, Failure> {
        for property in self.all_properties() {
            if property.split().is_none() && property.0.starts_with("linger.ms") {
                return Err(Failure::usage(
                    "Kafka's linger.ms lacks its `=`; write it like linger.ms=5",
                ));
            }
        }
        let properties = self.all_properties().filter_map(Property::split);
        let mut lingers = properties.filter(|(key, _)| LINGER_NAMES.contains(key));
        let Some((key, value)) = lingers.next_back() else {
            return Ok(None);
        };
        let number = value.trim_end_matches(['m', 's', 'M', 'S']);
        let unit = &value[number.len()..];
        match number.trim().parse() {
            Ok(0.0) => Ok(Some(0.0)),
            Ok(ms @ 0.0..=MAX_LINGER_MS) if unit.is_empty() || unit.eq_ignore_ascii_case("ms") => {
                Ok(Some(ms))
            }
            _ => Err(Failure::usage(format!(
                "Kafka's {key} is invalid; give a number of milliseconds, up to {MAX_LINGER_MS}"
            ))),
        }
    }
}

/// What Kafka's `compression.type` calls a codec.
pub(crate) fn codec_name(compression: DataCompression) -> &'static str {
    match compression {
        DataCompression::None => "none",
        DataCompression::Lz4 => "lz4",
        DataCompression::Zstd => "zstd",
    }
}

const LINGER_NAMES: [&str; 2] = ["linger.ms", "queue.buffering.max.ms"];
/// The highest `linger.ms` that librdkafka takes.
const MAX_LINGER_MS: f64 = 900_000.0;

/// The partitions of a topic for a group with this many `members`, unless the user chooses them.
pub(crate) fn default_partitions(members: u16) -> u16 {
    members.max(6)
}

/// A client property, as `KEY=VALUE`. clap doesn't validate it, because clap's error would print
/// the value, which may be a secret.
#[derive(Clone)]
pub(crate) struct Property(String);

/// Why a text is no property. No message repeats the text, which may be a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PropertyError {
    #[error("expected KEY=VALUE")]
    NoPair,
    #[error("there is {0} within the property; remove it, and give one KEY=VALUE at a time")]
    InvisibleCharacter(&'static str),
    #[error("the value includes another property; give one KEY=VALUE at a time")]
    SecretInValue,
}

const BYTE_ORDER_MARK: char = '\u{feff}';

impl Property {
    /// The key and the value, both trimmed; `None` if the text isn't of the form `KEY=VALUE`.
    pub(crate) fn split(&self) -> Option<(&str, &str)> {
        let (key, value) = self.0.split_once('=')?;
        let key = trim_invisible(key);
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._".contains(c);
        if key.is_empty() || !key.chars().all(is_allowed) {
            return None;
        }
        Some((key, trim_invisible(value)))
    }

    /// Like [`Self::split`], but also refuses a value that runs on into another line or into a
    /// secret property. Errors and results would show that value.
    pub(crate) fn parse(&self) -> Result<(&str, &str), PropertyError> {
        let Some((key, value)) = self.split() else {
            refuse_invisible(&self.0)?;
            return Err(PropertyError::NoPair);
        };
        // A secret may have any content, and a certificate has several lines.
        if is_secret(key) || key.ends_with(".pem") {
            return Ok((key, value));
        }
        // A list may have each item on a line of its own.
        for item in value.split(',') {
            refuse_invisible(item)?;
        }
        if assigns_secret(value) {
            return Err(PropertyError::SecretInValue);
        }
        Ok((key, value))
    }

    /// Whether the property turns compression on.
    pub(crate) fn sets_codec(&self) -> bool {
        self.split().is_some_and(|(key, value)| {
            matches!(key, "compression.type" | "compression.codec") && value != "none"
        })
    }

    /// Whether neither the key nor the value may hold a secret.
    pub(crate) fn is_safe_to_print(&self) -> bool {
        let Ok((key, value)) = self.parse() else {
            return false;
        };
        let has_login = value
            .split_once('@')
            .is_some_and(|(login, _)| login.contains(':'));
        let has_private_key = value.contains("PRIVATE KEY");
        looks_like_property_name(key) && !is_secret(key) && !has_login && !has_private_key
    }
}

impl From<&str> for Property {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl fmt::Debug for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_safe_to_print() {
            f.write_str(&self.0)
        } else {
            f.write_str("***")
        }
    }
}

/// Removes white space and byte order marks from both ends of a text.
pub(crate) fn trim_invisible(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == BYTE_ORDER_MARK)
}

/// Refuses a line break or a byte order mark in the middle of a text.
fn refuse_invisible(text: &str) -> Result<(), PropertyError> {
    for character in trim_invisible(text).chars() {
        let name = match character {
            '\r' => "a carriage return",
            '\n' => "a line break",
            BYTE_ORDER_MARK => "a byte order mark",
            _ => continue,
        };
        return Err(PropertyError::InvisibleCharacter(name));
    }
    Ok(())
}

/// Whether a value includes a secret property, as `PLAIN,sasl.password=…` does.
fn assigns_secret(value: &str) -> bool {
    let Some((before_last_value, _)) = value.rsplit_once('=') else {
        return false;
    };
    before_last_value.split('=').any(|text| {
        let mut words = text.trim_end().rsplit([' ', '\t', '\n', ',', ';']);
        let key = words.next().unwrap_or_default();
        key.ends_with("password") || (looks_like_property_name(key) && is_secret(key))
    })
}

/// Whether a key is spelled like Kafka's properties: as words in lower case, joined by dots. Any
/// other key must not be shown, because it may be the part of a password before an `=`.
pub(crate) fn looks_like_property_name(key: &str) -> bool {
    const WITHOUT_DOTS: [&str; 6] = [
        "acks",
        "debug",
        "enabled_events",
        "log_level",
        "partitioner",
        "retries",
    ];
    let is_allowed = |c: char| c.is_ascii_lowercase() || "._".contains(c);
    WITHOUT_DOTS.contains(&key) || (key.contains('.') && key.chars().all(is_allowed))
}

/// Whether the value of a property must not be shown.
pub(crate) fn is_secret(key: &str) -> bool {
    let key = key.trim().to_ascii_lowercase();
    if key.starts_with("sasl.") && !key.starts_with("sasl.mechanism") {
        return true;
    }
    ["pass", "secret", "key", "token", "user"]
        .iter()
        .any(|word| key.contains(word))
}

/// The property that sets how long messages without a key keep going to the same partition. Its
/// value is derived from `linger.ms`.
pub(crate) const STICKY_MS: &str = "sticky.partitioning.linger.ms";

/// The client's defaults that are missing from the results of older builds, such as 1f31d85.
/// `transport/kafka/settings.rs` has the other defaults, and the reasons for the values.
pub(crate) const LATER_DEFAULTS: [(&str, &str); 10] = [
    ("check.crcs", "true"),
    ("isolation.level", "read_uncommitted"),
    ("message.max.bytes", "1048576"),
    ("metadata.recovery.strategy", "none"),
    ("partitioner", "murmur2_random"),
    ("queue.buffering.max.messages", "100000"),
    ("reconnect.backoff.ms", "100"),
    ("socket.connection.setup.timeout.ms", "10000"),
    ("socket.timeout.ms", "30000"),
    (STICKY_MS, "10"),
];

/// The default `batch.size` of librdkafka. s3mq uses it if the topic is known to allow it.
pub(crate) const LIBRDKAFKA_BATCH_SIZE: u32 = 1_000_000;
/// The default `batch.size` of Kafka's Java client. s3mq falls back on it for other topics.
pub(crate) const JAVA_BATCH_SIZE: u32 = 16_384;

/// Whether a setting is a default that is missing from the results of older builds.
fn is_later_default(key: &str, value: &str) -> bool {
    if key == "batch.size" {
        return matches!(value.parse(), Ok(LIBRDKAFKA_BATCH_SIZE | JAVA_BATCH_SIZE));
    }
    LATER_DEFAULTS.contains(&(key, value))
}

/// The Kafka side of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct KafkaInfo {
    /// The version of the client.
    pub librdkafka_version: String,
    /// Brokers in the cluster.
    pub brokers: usize,
    /// Partitions of each topic.
    pub partitions: usize,
    /// Replicas of each partition.
    pub replication_factor: usize,
    /// The client's properties, without addresses, certificates and secrets. All others have
    /// librdkafka's defaults.
    pub settings: BTreeMap<String, String>,
    /// Where an acknowledged message is, in words.
    pub durability: String,
    /// Whether an acknowledged message is known to survive a power failure of one broker.
    pub is_durable: bool,
}

impl KafkaInfo {
    /// The compression codec of the client; `None` if compression is off.
    pub(crate) fn codec(&self) -> Option<&String> {
        let codec = self.settings.get("compression.type");
        codec.filter(|codec| !codec.eq_ignore_ascii_case("none"))
    }

    /// The default settings that `newer` records, and that are missing from `self` only because
    /// `self` was written by an older build.
    pub(crate) fn lacking_defaults_of(&self, newer: &Self) -> BTreeMap<String, String> {
        // A missing `partitioner` identifies an older build, because users can't set that property.
        let is_older = !self.settings.contains_key("partitioner")
            && newer.settings.contains_key("partitioner");
        if !is_older {
            return BTreeMap::new();
        }

        let mut lacking = newer.settings.clone();
        lacking
            .retain(|key, value| !self.settings.contains_key(key) && is_later_default(key, value));
        lacking
    }
}

/// How well the messages compress in the batches of Kafka's client, for the estimate of Kafka's
/// cost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct KafkaBatches {
    /// The partitions of the topic.
    pub(crate) partitions: usize,
    /// For a run on Kafka, the commit interval of the store that it is compared with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) store_interval: Option<CommitInterval>,
    /// Batches of several lengths, from a single message to a full batch.
    pub(crate) samples: Vec<BatchSample>,
    /// For a run on Kafka, the same batches with the header that a bench adds to each record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) samples_with_header: Vec<BatchSample>,
}

/// The mean size of Kafka's batches of one length.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct BatchSample {
    /// The number of messages in a batch.
    pub(crate) messages: u64,
    /// The bytes that the client sends for a compressed batch, with those of its request.
    pub(crate) bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_is_printed_unless_it_may_hold_a_secret() {
        for text in [
            "acks=1",
            "linger.ms=5\r",
            "client.id=ann@host,user=ann",
            "debug=msg,\nfetch",
        ] {
            assert!(Property::from(text).is_safe_to_print(), "{text}");
        }
        for text in [
            "hunter2",
            "hunter2==",
            "sasl.password=hunter2",
            "bearer.auth.token=hunter2",
            "client.id=a\nhunter2",
            "client.id=a,sasl.password=hunter2",
            "security.protocol=sasl_ssl password = hunter2",
            "bootstrap.servers=ann:hunter2@kafka:9092",
        ] {
            assert!(!Property::from(text).is_safe_to_print(), "{text}");
        }
    }

    #[test]
    fn invisible_characters_are_dropped_or_named() {
        let property = Property::from("\u{feff}acks=\u{feff}1\r");
        assert_eq!(property.parse().unwrap(), ("acks", "1"));
        assert!(Property::from("ssl.ca.pem=a\r\nb").parse().is_ok());
        for (text, name) in [
            ("client.id=a\r\nacks=1", "carriage return"),
            ("ac\u{feff}ks=1", "byte order mark"),
        ] {
            let error = Property::from(text).parse().unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
    }
}
