//! The table of settings: the options that describe a run, so that its results record them. Each
//! has its flag, its stored field, its unit and its default here.

use clap::Arg;
use serde::{Deserialize, Serialize};
use strum::{AsRefStr, Display, EnumIter, EnumString, IntoEnumIterator, IntoStaticStr};

/// A setting is written like its flag, without dashes in front.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    AsRefStr,
    Display,
    EnumIter,
    EnumString,
    IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Setting {
    Duration,
    WarmupSeconds,
    IntervalSeconds,
    Producers,
    Consumers,
    /// No option sets this. Only stored results have several tables, or vary their number.
    Tables,
    Arrival,
    Seed,
    ConsumerPause,
    AverageRate,

    MessageSize,
    Payload,
    CompressionRatio,
    PayloadFile,
    PayloadFormat,
    Schema,
    Keys,
    Key,
    KeyDistribution,
    PartitionBy,

    Transport,
    Client,
    CommitInterval,
    GroupCommit,
    CheckpointInterval,
    Retention,
    PreloadVersions,
    DataEncoding,
    DataCompression,
    Poll,
    PollIntervalMs,
    NoHedging,

    Subscription,
    SubscriptionType,
    AckIntervalMs,
    LeaseSeconds,
    ReceiverQueueSize,
    MaxEntries,
    MaxReadBytes,
    MaxAckHoles,
    Receivers,
    WorkTimeUs,
    AckTimeoutSeconds,
    NackRate,
    NackDelayMs,
    MaxRedeliveries,

    DrainTimeoutSeconds,
    RequestTimeoutSeconds,
    RetryTimeoutSeconds,
    StallTimeoutSeconds,

    KafkaPartitions,
    KafkaReplicationFactor,
    KafkaConfig,
    Prices,
    BrokerCostPerMonth,
}

/// What a bare number means to a setting.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Unit {
    /// The value is a word or a path.
    None,
    /// A ratio, or another number whose unit the flag names.
    Number,
    Count,
    Bytes,
    Seconds,
    Ms,
    PerSecond,
}

#[derive(Clone, Copy)]
enum DefaultValue {
    /// The setting is off.
    Absent,
    /// The value as a user would type it.
    Fixed(&'static str),
    /// How the value follows from other settings, in words for the help.
    WorkedOut(&'static str),
}

struct Facts {
    /// The path in `run` of `{rate}.json`.
    field: &'static str,
    unit: Unit,
    default: DefaultValue,
}

fn stored(field: &'static str, unit: Unit) -> Facts {
    Facts {
        field,
        unit,
        default: DefaultValue::Absent,
    }
}

impl Facts {
    fn fixed(mut self, value: &'static str) -> Self {
        self.default = DefaultValue::Fixed(value);
        self
    }

    fn worked_out(mut self, rule: &'static str) -> Self {
        self.default = DefaultValue::WorkedOut(rule);
        self
    }
}

impl Setting {
    fn facts(self) -> Facts {
        use Unit::{Bytes, Count, Ms, Number, PerSecond, Seconds};
        match self {
            Self::Duration => stored("seconds_to_stream", Seconds).fixed("300"),
            Self::WarmupSeconds => stored("warmup_seconds", Seconds).worked_out(
                "a tenth of --duration, at most 30, or the time that the producers need to join \
                 group commit",
            ),
            Self::IntervalSeconds => stored("interval_seconds", Seconds).fixed("1"),
            Self::Producers => stored("producers", Count).fixed("1"),
            Self::Consumers => stored("consumers", Count).fixed("1"),
            Self::Tables => stored("tables", Count),
            Self::Arrival => stored("arrival", Unit::None).fixed("uniform"),
            Self::Seed => stored("seed", Count).fixed("0"),
            Self::ConsumerPause => stored("consumer_pause_seconds", Seconds),
            Self::AverageRate => stored("average_rate", PerSecond).worked_out("the measured rate"),

            Self::MessageSize => {
                stored("message_bytes", Bytes).worked_out("17, the timestamp alone")
            }
            Self::Payload => stored("payload", Unit::None).fixed("random"),
            Self::CompressionRatio => stored("compression_ratio", Number),
            Self::PayloadFile => stored("payload_file.file", Unit::None),
            Self::PayloadFormat => stored("payload_file.format", Unit::None).fixed("lines"),
            Self::Schema => stored("rows", Unit::None),
            Self::Keys => stored("keys", Count),
            Self::Key => stored("key", Unit::None),
            Self::KeyDistribution => stored("key_distribution", Unit::None).fixed("uniform"),
            Self::PartitionBy => stored("partition_by", Unit::None).fixed("round-robin"),

            Self::Transport => stored("kafka", Unit::None).worked_out("delta"),
            Self::Client => stored("client", Unit::None).fixed("s3mq"),
            Self::CommitInterval => stored("autocommit_duration_ms", Ms).fixed("1000"),
            Self::GroupCommit => stored("group_commit", Unit::None).worked_out(
                "true while at least four producers send steadily at the same interval, or two or \
                 three that would make more than ten commits a second together",
            ),
            Self::CheckpointInterval => stored("checkpoint_interval", Count).worked_out(
                "1000, and extra checkpoints if the table has retention; 100 for deltalake",
            ),
            Self::Retention => stored("retention_seconds", Seconds),
            Self::PreloadVersions => stored("preload_versions", Count).fixed("0"),
            Self::DataEncoding => stored("data_encoding", Unit::None).fixed("plain"),
            Self::DataCompression => stored("data_compression", Unit::None).fixed("none"),
            Self::Poll => stored("poll", Unit::None).fixed("auto"),
            Self::PollIntervalMs => stored("poll_interval_ms", Ms)
                .worked_out("a tenth of --commit-interval, at least 1"),
            Self::NoHedging => stored("hedging", Unit::None),

            Self::Subscription => stored("subscription.name", Unit::None),
            Self::SubscriptionType => {
                stored("subscription.subscription_type", Unit::None).fixed("exclusive")
            }
            Self::AckIntervalMs => stored("subscription.ack_interval_ms", Ms).fixed("1000"),
            Self::LeaseSeconds => stored("subscription.lease_seconds", Seconds)
                .worked_out("a tenth of the time since the consumer's last message, from 3 to 45"),
            Self::ReceiverQueueSize => {
                stored("subscription.receiver_queue_size", Count).fixed("1000")
            }
            Self::MaxEntries => stored("subscription.max_entries", Count).fixed("1000"),
            Self::MaxReadBytes => stored("subscription.max_read_bytes", Bytes).fixed("5242880"),
            Self::MaxAckHoles => stored("subscription.max_ack_holes", Count).fixed("50000"),
            Self::Receivers => stored("subscription.receivers", Count).fixed("1"),
            Self::WorkTimeUs => stored("subscription.work_time_us", Number).fixed("0"),
            Self::AckTimeoutSeconds => {
                stored("subscription.ack_timeout_seconds", Seconds).fixed("0")
            }
            Self::NackRate => stored("subscription.nack_rate", Number).fixed("0"),
            Self::NackDelayMs => stored("subscription.nack_delay_ms", Ms).fixed("1000"),
            Self::MaxRedeliveries => {
                stored("subscription.max_redeliveries", Count).worked_out("unlimited")
            }

            Self::DrainTimeoutSeconds => {
                stored("deadlines.drain_timeout_seconds", Seconds).fixed("60")
            }
            Self::RequestTimeoutSeconds => {
                stored("deadlines.request_timeout_seconds", Seconds).fixed("30")
            }
            Self::RetryTimeoutSeconds => {
                stored("deadlines.retry_timeout_seconds", Seconds).fixed("60")
            }
            Self::StallTimeoutSeconds => {
                stored("deadlines.stall_timeout_seconds", Seconds).fixed("120")
            }

            Self::KafkaPartitions => stored("kafka.partitions", Count)
                .worked_out("6, or the number of consumers in a group if that is more"),
            Self::KafkaReplicationFactor => stored("kafka.replication_factor", Count)
                .worked_out("3, or the number of brokers if that is less"),
            Self::KafkaConfig => stored("kafka.settings", Unit::None),
            Self::Prices => stored("prices", Unit::None).worked_out(
                "s3-standard, and s3-express for a directory bucket or for that store model",
            ),
            Self::BrokerCostPerMonth => stored("broker_usd_per_month", Number).worked_out(
                "estimates for a tuned and a default Kafka cluster, shown by a plan, with a \
                 topic's profile, or if Kafka is measured",
            ),
        }
    }

    pub(crate) fn flag(self) -> &'static str {
        self.into()
    }

    /// The flag's other name, if Pathway's benchmark names it differently.
    pub(crate) fn pathway_flag(self) -> Option<&'static str> {
        match self {
            Self::CommitInterval => Some("autocommit-duration-ms"),
            Self::Duration => Some("seconds-to-stream"),
            _ => None,
        }
    }

    pub(crate) fn field(self) -> &'static str {
        self.facts().field
    }

    pub(crate) fn unit(self) -> Unit {
        self.facts().unit
    }

    /// The setting that results store in this field.
    pub(crate) fn stored_in(field: &str) -> Option<Self> {
        Self::iter().find(|setting| setting.field() == field)
    }
}

/// The option behind a field of the results, with the unit in which the field has it.
pub(crate) fn option_of_field(field: &str) -> Option<String> {
    if let Some(rest) = field.strip_prefix(Setting::KafkaConfig.field())
        && let Some(property) = rest.strip_prefix('.')
    {
        return Some(format!("--{} {property}", Setting::KafkaConfig));
    }
    let setting = match field {
        "until_decided" => return Some(format!("--{} auto", Setting::Duration)),
        "least_seconds" => Setting::Duration,
        "subscription.more_names" => Setting::Subscription,
        // These fields don't have the values that their options take.
        "hedging" | "rows" => return None,
        // No option sets this field.
        "tables" => return None,
        _ => Setting::stored_in(field)?,
    };
    let unit = match setting.unit() {
        Unit::Ms if !setting.flag().ends_with("-ms") => " (ms)",
        Unit::Seconds if !setting.flag().ends_with("-seconds") => " (s)",
        Unit::Bytes if !setting.flag().ends_with("-bytes") => " (bytes)",
        _ => "",
    };
    Some(format!("--{setting}{unit}"))
}

/// Lets the field of an `Args` type say `#[arg(long, setting = Setting::Producers)]`.
pub(crate) trait SettingArg {
    /// Gives the option the setting's flag, unit and default.
    fn setting(self, setting: Setting) -> Self;
}

impl SettingArg for Arg {
    fn setting(self, setting: Setting) -> Self {
        let facts = setting.facts();
        let mut option = self.long(setting.flag()).required(false);
        if let Some(alias) = setting.pathway_flag() {
            option = option.visible_alias(alias);
        }
        option = match facts.unit {
            Unit::None | Unit::Number => option,
            Unit::Count => option.value_name("COUNT"),
            Unit::Bytes => option.value_name("BYTES"),
            Unit::Seconds => option.value_name("SECONDS"),
            Unit::Ms => option.value_name("MS"),
            Unit::PerSecond => option.value_name("PER_SECOND"),
        };
        match facts.default {
            DefaultValue::Absent => option,
            DefaultValue::Fixed(value) => option.default_value(value),
            DefaultValue::WorkedOut(rule) => {
                let help = option.get_help().cloned().unwrap_or_default();
                option.help(format!("{help} [default: {rule}]"))
            }
        }
    }
}
