//! The flags of subscriptions, which a bench passes on to its consumers.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::{Arg, ArgAction, Args};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::FlagConflict;
use crate::base::units::{
    Seconds, count, parse_bytes, parse_ms, parse_number, parse_seconds_or_none,
};
use crate::spec::setting::{Setting, SettingArg};
use s3mq_queue::{SubscriptionName, SubscriptionType};

/// The timing that a consumer group has on Kafka by default: `session.timeout.ms` and
/// `auto.commit.interval.ms`.
pub(crate) const KAFKA_LEASE: Duration = Duration::from_secs(45);
pub(crate) const KAFKA_ACK_INTERVAL: Duration = Duration::from_secs(5);

/// The options of a subscription.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SubscriptionArgs {
    /// Consume this subscription, which is created if there is none. Its messages are measured,
    /// acknowledged and discarded: no other consumer of it gets them (`s3mq receive` prints them)
    /// [default: none; a consumer gets all messages and saves nothing]
    #[arg(id = NAMES, long, value_name = "NAME", action = ArgAction::Set)]
    #[serde(
        flatten,
        serialize_with = "write_names",
        deserialize_with = "read_names"
    )]
    #[schemars(with = "StoredNames")]
    names: Vec<SubscriptionName>,

    /// How the subscription's messages are divided among its consumers
    #[arg(long, setting = Setting::SubscriptionType, value_name = "TYPE", value_enum)]
    subscription_type: SubscriptionType,

    /// Message handlers in each consumer process. More than one needs --subscription-type shared or
    /// key_shared
    #[arg(long, setting = Setting::Receivers, value_parser = count::<u16>(1..=1000))]
    receivers: u16,

    /// Most messages that a handler takes at once, or that wait for it with key_shared, where each
    /// key has its handler
    #[arg(long, setting = Setting::ReceiverQueueSize, value_parser = count::<u32>(1..))]
    receiver_queue_size: u32,

    /// How long a handler works on a message, in microseconds; `exponential:N` varies it, with a
    /// mean of N
    #[arg(long, setting = Setting::WorkTimeUs, value_name = "US")]
    #[serde(deserialize_with = "crate::base::text::deserialize")]
    #[schemars(with = "String")]
    work_time_us: WorkTime,

    /// Most messages in one delivery to a handler
    #[arg(long, setting = Setting::MaxEntries, value_parser = count::<u32>(1..))]
    max_entries: u32,

    /// Most bytes in one delivery to a handler. A larger message is delivered alone
    #[arg(long, setting = Setting::MaxReadBytes, value_parser = parse_bytes)]
    max_read_bytes: u64,

    /// Longest time between two saves of acknowledgements; never more than a third of
    /// --lease-seconds
    #[arg(long, setting = Setting::AckIntervalMs, value_parser = parse_ms)]
    ack_interval_ms: u64,

    /// Deliver a message again if its handler has not acknowledged it within this time. With 0, it
    /// is delivered again only when another consumer takes over
    #[arg(long, setting = Setting::AckTimeoutSeconds, value_parser = parse_seconds_or_none)]
    ack_timeout_seconds: f64,

    /// Fraction of messages that handlers reject (nack): 0.01 is one in a hundred. Each pauses its
    /// key for --nack-delay-ms. With exclusive and failover, messages without a key count as one
    /// key, so use shared for jobs
    #[arg(long, setting = Setting::NackRate, value_name = "SHARE", value_parser = parse_share)]
    nack_rate: f64,

    /// Delay before a rejected message is redelivered
    #[arg(long, setting = Setting::NackDelayMs, value_parser = parse_ms)]
    nack_delay_ms: u64,

    /// Redeliveries before a message moves to the table LAKE_PATH-dead-letter
    #[arg(long, setting = Setting::MaxRedeliveries, value_parser = count::<u32>(1..))]
    max_redeliveries: Option<u32>,

    /// Deliver no new messages while the acknowledged messages have more than this many
    /// unacknowledged gaps between them
    #[arg(long, setting = Setting::MaxAckHoles, value_parser = count::<u32>(0..))]
    max_ack_holes: u32,

    /// How long the messages of a crashed or frozen consumer stay reserved for it
    #[arg(long, setting = Setting::LeaseSeconds)]
    #[serde(
        flatten,
        serialize_with = "write_lease",
        deserialize_with = "read_lease"
    )]
    #[schemars(with = "StoredLease")]
    lease_seconds: Option<Seconds>,
}

/// A subscription's lease, as results store it.
#[derive(Serialize, Deserialize, JsonSchema)]
struct StoredLease {
    /// How long the messages of a crashed or frozen consumer stay reserved for it while messages
    /// come.
    lease_seconds: Seconds,
    /// Whether `lease_seconds` was given although it has its default value. A given lease doesn't
    /// grow while no message comes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    names_default_lease: bool,
}

const SHORTEST_DEFAULT_LEASE: Seconds = Seconds::whole(3);

fn write_lease<S: Serializer>(given: &Option<Seconds>, serializer: S) -> Result<S::Ok, S::Error> {
    let stored = StoredLease {
        lease_seconds: given.unwrap_or(SHORTEST_DEFAULT_LEASE),
        names_default_lease: *given == Some(SHORTEST_DEFAULT_LEASE),
    };
    stored.serialize(serializer)
}

fn read_lease<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Seconds>, D::Error> {
    let stored = StoredLease::deserialize(deserializer)?;
    let is_given = stored.names_default_lease || stored.lease_seconds != SHORTEST_DEFAULT_LEASE;
    Ok(is_given.then_some(stored.lease_seconds))
}

/// The names of the subscriptions, as results store them.
#[derive(Serialize, Deserialize, JsonSchema)]
struct StoredNames {
    /// The names of the subscriptions after the first. All subscriptions have the same options.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    more_names: Vec<SubscriptionName>,
    /// The name of the first subscription.
    name: Option<SubscriptionName>,
}

fn write_names<S: Serializer>(
    names: &[SubscriptionName],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut names = names.iter().cloned();
    let stored = StoredNames {
        name: names.next(),
        more_names: names.collect(),
    };
    stored.serialize(serializer)
}

fn read_names<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<SubscriptionName>, D::Error> {
    let stored = StoredNames::deserialize(deserializer)?;
    Ok(stored.name.into_iter().chain(stored.more_names).collect())
}

/// clap's id of `--subscription`.
const NAMES: &str = "subscription";

/// Lets `--subscription` be repeated. A single consumer reads only one subscription, but a bench
/// can have any number of them.
pub(crate) fn repeatable_subscription(option: Arg) -> Arg {
    if option.get_id() != NAMES {
        return option;
    }
    let help = "Have --consumers share the messages of this subscription (on Kafka, a consumer \
                group) and acknowledge them. May be repeated, or a list with commas: each \
                subscription has that many consumers and gets all messages [default: none; each \
                consumer gets all messages and saves nothing]";
    // Allow negative numbers, so that `-1` is parsed as a subscription's name and not as a flag.
    // Options that take a single value behave the same way.
    option
        .action(ArgAction::Append)
        .value_delimiter(',')
        .allow_negative_numbers(true)
        .help(help)
}

fn parse_share(text: &str) -> Result<f64, String> {
    match parse_number(text) {
        Some(share) if (0.0..=1.0).contains(&share) => Ok(share),
        _ => Err("must be a number from 0 to 1".to_owned()),
    }
}

/// What a consumer of a subscription needs. [`SubscriptionArgs`] describes the fields.
#[derive(Clone, Debug)]
pub(crate) struct Subscribed {
    pub name: SubscriptionName,
    pub subscription_type: SubscriptionType,
    pub lease: Option<Duration>,
    pub ack_interval: Duration,
    pub nack_delay: Duration,
    pub ack_timeout: Option<Duration>,
    pub max_redeliveries: Option<u32>,
    pub max_ack_holes: usize,
    pub max_entries: usize,
    pub max_read_bytes: usize,
    pub receivers: usize,
    pub receiver_queue_size: usize,
    pub work_time: WorkTime,
    pub nack_rate: f64,
}

impl Subscribed {
    /// A subscription of the same name, with the default options.
    pub(crate) fn with_defaults(&self) -> Self {
        super::defaults::<SubscriptionArgs>().named(&self.name)
    }

    /// The lease of a consumer that has had no message for this long.
    pub(crate) fn lease_after(&self, rest: Duration) -> Duration {
        self.lease
            .unwrap_or_else(|| SubscriptionType::default_lease(rest))
    }

    /// The PUTs, GETs and LISTs a second with which this many consumers keep their state, if the
    /// last message came `rest` ago.
    pub(crate) fn requests_a_second(&self, consumers: u16, rest: Duration) -> [f64; 3] {
        let lease = self.lease_after(rest);
        // Once the acknowledgements are saved, only the renewals remain.
        let save_interval = if rest < self.ack_interval {
            self.ack_interval
        } else {
            lease
        };
        self.subscription_type
            .requests_a_second(consumers, lease, save_interval)
    }
}

impl SubscriptionArgs {
    /// The settings for a consumer of each subscription.
    pub(crate) fn each(&self) -> Vec<Subscribed> {
        self.names.iter().map(|name| self.named(name)).collect()
    }

    fn named(&self, name: &SubscriptionName) -> Subscribed {
        let ack_timeout = if self.ack_timeout_seconds > 0.0 {
            Some(Duration::from_secs_f64(self.ack_timeout_seconds))
        } else {
            None
        };
        Subscribed {
            name: name.clone(),
            subscription_type: self.subscription_type,
            lease: self.lease_seconds.map(Seconds::as_duration),
            ack_interval: Duration::from_millis(self.ack_interval_ms),
            nack_delay: Duration::from_millis(self.nack_delay_ms),
            ack_timeout,
            max_redeliveries: self.max_redeliveries,
            max_ack_holes: self.max_ack_holes as usize,
            max_entries: self.max_entries as usize,
            max_read_bytes: self.max_read_bytes as usize,
            receivers: usize::from(self.receivers),
            receiver_queue_size: self.receiver_queue_size as usize,
            work_time: self.work_time_us,
            nack_rate: self.nack_rate,
        }
    }

    /// The names of all subscriptions.
    pub(crate) fn names(&self) -> &[SubscriptionName] {
        &self.names
    }

    /// These options; `None` if they name no subscription.
    pub(crate) fn if_named(&self) -> Option<Self> {
        (!self.names.is_empty()).then(|| self.clone())
    }

    /// The most messages a second that the handlers can take. It is infinite if they do no work.
    pub(crate) fn capacity(&self, consumers: u16, keys: Option<u32>) -> f64 {
        let mut handlers = f64::from(self.receivers);
        if self.subscription_type.has_members() {
            handlers *= f64::from(consumers);
        }
        if self.subscription_type == SubscriptionType::KeyShared
            && let Some(keys) = keys
        {
            handlers = handlers.min(keys.into());
        }
        handlers * 1e6 / self.work_time_us.mean_us
    }

    /// Whether one consumer gets all messages while the others wait.
    pub(crate) fn has_standbys(&self) -> bool {
        self.subscription_type == SubscriptionType::Failover
    }

    /// The options that stand for Kafka's consumer groups, whose members share the messages.
    pub(crate) fn of_groups(names: &[SubscriptionName]) -> Option<Self> {
        (!names.is_empty()).then(|| Self {
            names: names.to_vec(),
            subscription_type: SubscriptionType::Shared,
            ..super::defaults()
        })
    }

    /// Checks that the names differ, and that the type allows this number of receivers and
    /// consumers.
    pub(crate) fn check(&self, consumers: u16) -> Result<(), FlagConflict> {
        self.check_names_differ()?;

        let subscription_type = self.subscription_type;
        if self.names.is_empty() || subscription_type.has_members() {
            return Ok(());
        }
        if self.receivers > 1 {
            return Err(self.too_many_handlers("--receivers", self.receivers));
        }
        if subscription_type == SubscriptionType::Exclusive && consumers > 1 {
            return Err(self.too_many_handlers("--consumers", consumers));
        }
        Ok(())
    }

    fn check_names_differ(&self) -> Result<(), FlagConflict> {
        let mut seen = BTreeSet::new();
        for name in self.names() {
            let is_new = seen.insert(name);
            if !is_new {
                return Err(FlagConflict::RepeatedSubscription(name.clone()));
            }
        }
        Ok(())
    }

    /// The error for a `flag` that asks for more handlers than the subscription's type allows.
    fn too_many_handlers(&self, flag: &'static str, count: u16) -> FlagConflict {
        FlagConflict::TooManyHandlers {
            flag,
            count,
            subscription_type: self.subscription_type,
        }
    }
}

/// How long a handler works on a message.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct WorkTime {
    /// The mean, in microseconds.
    pub mean_us: f64,
    /// Whether the time is distributed exponentially instead of constant.
    pub is_exponential: bool,
}

impl FromStr for WorkTime {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim().to_ascii_lowercase();
        let varying = text.strip_prefix("exponential:");
        match parse_number(varying.unwrap_or(&text)) {
            Some(mean_us) if (0.0..=1e9).contains(&mean_us) => Ok(Self {
                mean_us,
                is_exponential: varying.is_some(),
            }),
            _ => Err("must be a number of microseconds, such as 500 or exponential:500".to_owned()),
        }
    }
}

impl fmt::Display for WorkTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_exponential {
            f.write_str("exponential:")?;
        }
        write!(f, "{}", self.mean_us)
    }
}

impl Serialize for WorkTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
