//! Price tables, the load that they price, and the resulting cost.

use std::iter::Sum;
use std::num::NonZeroU16;
use std::ops::{Add, Mul};

use schemars::JsonSchema;
use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};
use toml::de::DeTable;

use crate::model::events::Purpose;
use crate::model::events::{ProducerSummary, Requests};
use crate::model::store::StoreKind;

/// The gigabyte that AWS bills, in bytes.
pub(crate) const GIGABYTE: f64 = (1u64 << 30) as f64;

/// Prices of a store, in US dollars. As a file (TOML), every field but the first three is a number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Prices {
    /// The store and its region.
    pub name: String,
    /// When the prices were looked up.
    pub as_of: String,
    /// The page that the prices are from.
    #[serde(default)]
    pub source: String,
    /// The price of a million PUT, POST, COPY or LIST requests.
    pub put_list_per_million: f64,
    /// The price of a million GET or HEAD requests.
    pub get_per_million: f64,
    /// The price of a gigabyte (2^30 bytes) stored for a month.
    pub storage_gb_month: f64,
    /// The price of a gigabyte sent to the store, on top of its request.
    #[serde(default)]
    pub upload_gb: f64,
    /// The price of a gigabyte read from the store, on top of its request. Transfer out of the
    /// region is not included.
    #[serde(default)]
    pub retrieval_gb: f64,
    /// The price of an hour of all machines of the store together, regardless of the load.
    #[serde(default)]
    pub machines_hour: f64,
}

/// The start of the name that prices a store on the user's own machines.
const OWN_MACHINES: &str = "own-machines";

/// The region of the price tables of AWS.
pub(crate) const PRICED_REGION: &str = "us-east-1";
/// What AWS charges in `PRICED_REGION` for a million calls to KMS.
const KMS_PER_MILLION: f64 = 3.0;

/// What MSK charges in `PRICED_REGION` for a gigabyte of disk for a month.
const MSK_DISK_GB_MONTH: f64 = 0.1;

const STANDARD: &str = include_str!("prices/s3-standard.toml");
const EXPRESS: &str = include_str!("prices/s3-express.toml");

/// Price tables that come with s3mq, by the names that `--prices` takes.
const TABLES: [(&str, StoreKind, &str); 3] = [
    ("s3-standard", StoreKind::Aws, STANDARD),
    ("s3-express", StoreKind::Express, EXPRESS),
    ("r2", StoreKind::R2, include_str!("prices/r2.toml")),
];

impl Prices {
    /// The names that `--prices` takes. The last one has example values.
    pub const NAMES: [&str; TABLES.len() + 1] =
        [TABLES[0].0, TABLES[1].0, TABLES[2].0, "own-machines=4x0.35"];

    /// The price table of this name; `None` if there is none.
    ///
    /// # Errors
    /// When the name is that of the user's own machines, but doesn't give their number and price.
    pub fn named(name: &str) -> Result<Option<Self>, String> {
        if let Some(machines) = name.strip_prefix(OWN_MACHINES) {
            return Self::parse_own_machines(machines).map(Some);
        }
        TABLES
            .iter()
            .find(|(table, ..)| *table == name)
            .map(|(.., text)| Self::parse(text))
            .transpose()
    }

    /// The store that charges the price table of this name; `None` if there is no such table.
    pub(crate) fn store_of(name: &str) -> Option<StoreKind> {
        TABLES
            .iter()
            .find(|(table, ..)| *table == name)
            .map(|(_, store, _)| *store)
    }

    /// Parses `=4x0.35`: four machines at $0.35 an hour each.
    fn parse_own_machines(text: &str) -> Result<Self, String> {
        let parse = || {
            let (count, usd_per_hour) = text.strip_prefix('=')?.split_once('x')?;
            Some((
                count.parse::<u32>().ok()?,
                usd_per_hour.parse::<f64>().ok()?,
            ))
        };
        match parse() {
            Some((count @ 1.., usd_per_hour))
                if usd_per_hour.is_finite() && usd_per_hour >= 0.0 =>
            {
                Ok(Self {
                    name: format!("own machines ({count} at ${usd_per_hour} an hour)"),
                    as_of: "today, as given".to_owned(),
                    source: String::new(),
                    put_list_per_million: 0.0,
                    get_per_million: 0.0,
                    storage_gb_month: 0.0,
                    upload_gb: 0.0,
                    retrieval_gb: 0.0,
                    machines_hour: f64::from(count) * usd_per_hour,
                })
            }
            _ => Err(
                "say how many machines and what each costs an hour, such as own-machines=4x0.35"
                    .to_owned(),
            ),
        }
    }

    /// Reads a price table.
    ///
    /// # Errors
    /// When the text isn't a valid price table. The error says why, on one line.
    pub fn parse(text: &str) -> Result<Self, String> {
        toml::from_str::<Self>(text)
            .map_err(|error| on_one_line(text, error))?
            .checked()
    }

    fn checked(self) -> Result<Self, String> {
        check(&[
            ("put_list_per_million", self.put_list_per_million),
            ("get_per_million", self.get_per_million),
            ("storage_gb_month", self.storage_gb_month),
            ("upload_gb", self.upload_gb),
            ("retrieval_gb", self.retrieval_gb),
            ("machines_hour", self.machines_hour),
        ])?;
        Ok(self)
    }

    /// What these requests cost, in dollars. DELETEs and failed attempts are free.
    pub fn of(&self, requests: &Requests) -> f64 {
        self.usd_per_second(Load::per_second(requests, 1.0))
    }

    pub(crate) fn usd_per_second(&self, load: Load) -> f64 {
        ((load.puts + load.lists) * self.put_list_per_million + load.gets * self.get_per_million)
            / 1e6
            + (load.bytes_sent * self.upload_gb + load.bytes_received * self.retrieval_gb)
                / GIGABYTE
    }
}

fn on_one_line(text: &str, mut error: toml::de::Error) -> String {
    let before = text.bytes().take(error.span().map_or(0, |span| span.start));
    let line = before.filter(|byte| *byte == b'\n').count() + 1;
    // Without the text, the error names the key instead of quoting the line.
    error.set_input(None);
    format!(
        "{} at line {line}",
        error.to_string().trim_end().replace(char::is_control, " ")
    )
}

fn check(numbers: &[(&str, f64)]) -> Result<(), String> {
    let wrong = numbers
        .iter()
        .find(|(_, number)| !number.is_finite() || *number < 0.0);
    wrong.map_or(Ok(()), |(name, _)| {
        Err(format!("`{name}` must be a number, 0 or more"))
    })
}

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
    /// The price of a gigabyte (2^30 bytes) from one zone to another.
    pub(crate) between_zones_gb: f64,
    /// The price of a gigabyte of disk for a month.
    pub(crate) disk_gb_month: f64,
}

impl KafkaPrices {
    pub(crate) const REPLICAS: NonZeroU16 = NonZeroU16::new(3).unwrap();

    /// Whether the user described a topic on Kafka, by a profile or a price file. `--retention`
    /// alone doesn't.
    pub(crate) fn are_given(&self) -> bool {
        *self
            != Self {
                retention_days: self.retention_days,
                ..Self::default()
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
            between_zones_gb: 0.02,
            disk_gb_month: 0.08,
        }
    }
}

/// All that `--prices` may give.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PriceFile {
    /// The prices of a store, and the store that charges them. The latter is `None` for the user's
    /// own prices.
    #[serde(skip)]
    store: Option<(Prices, Option<StoreKind>)>,
    kms_per_million: Option<f64>,
    pub(crate) kafka: KafkaPrices,
    /// Whether the file has the table `kafka`.
    #[serde(skip)]
    pub(crate) has_kafka: bool,
}

impl PriceFile {
    pub(crate) fn new(prices: Prices, store: Option<StoreKind>) -> Self {
        Self {
            store: Some((prices, store)),
            ..Self::default()
        }
    }

    /// Reads the keys of [`Prices`], `kms_per_million` and the table `kafka`. One of the three is
    /// enough.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let wrong = |error| on_one_line(text, error);
        let mut table = DeTable::parse(text).map_err(wrong)?;
        let mut file = Self::deserialize(table.clone().into_deserializer()).map_err(wrong)?;
        if file.kafka.rules == KafkaRules::Msk {
            let kafka = table.get_ref().get("kafka");
            let is_open = |key| kafka.and_then(|kafka| kafka.get_ref().get(key)).is_none();
            file.kafka.free_replication |= is_open("free_replication");
            if is_open("disk_gb_month") {
                file.kafka.disk_gb_month = MSK_DISK_GB_MONTH;
            }
        }
        file.has_kafka = table.get_ref().get("kafka").is_some();
        let own = ["kms_per_million", "kafka"].map(|key| table.get_mut().remove(key).is_some());
        if !table.get_ref().is_empty() || !own.contains(&true) {
            file.store = Some((
                Prices::deserialize(table.into_deserializer())
                    .map_err(wrong)?
                    .checked()?,
                None,
            ));
        }
        check(&[
            ("kms_per_million", file.kms_per_million.unwrap_or(0.0)),
            (
                "kafka.retention_days",
                file.kafka.retention_days.unwrap_or(0.0),
            ),
            ("kafka.between_zones_gb", file.kafka.between_zones_gb),
            ("kafka.disk_gb_month", file.kafka.disk_gb_month),
        ])?;
        Ok(file)
    }

    /// The prices for a store of this kind, and the store that charges them.
    pub(crate) fn for_store(&self, kind: StoreKind) -> Result<(Prices, Option<StoreKind>), String> {
        let (store, text) = match kind {
            StoreKind::Express => (kind, EXPRESS),
            _ => (StoreKind::Aws, STANDARD),
        };
        self.store
            .clone()
            .map_or_else(|| Ok((Prices::parse(text)?, Some(store))), Ok)
    }

    /// The price of a million calls to KMS, where `charging` sends the bill.
    pub(crate) fn kms_per_million(&self, charging: StoreKind) -> Option<f64> {
        self.kms_per_million
            .or((charging == StoreKind::Aws).then_some(KMS_PER_MILLION))
    }
}

/// Billable requests and their bytes, each per second. DELETEs and failed attempts, such as 5xx
/// answers, are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Load {
    /// PUTs, and requests that are priced like them.
    pub puts: f64,
    /// GETs.
    pub gets: f64,
    /// LISTs.
    pub lists: f64,
    /// Body bytes sent.
    pub bytes_sent: f64,
    /// Body bytes received.
    pub bytes_received: f64,
}

impl Load {
    /// The mean load of requests that were sent within `seconds`.
    pub(crate) fn per_second(requests: &Requests, seconds: f64) -> Self {
        let mut load = Self::default();
        for row in &requests.rows {
            let billed = row.attempts.saturating_sub(row.failed) as f64;
            *match row.purpose {
                Purpose::DataPut | Purpose::HedgedPut | Purpose::CommitPut => &mut load.puts,
                // A producer with a long commit interval reads `_last_checkpoint` for each commit.
                // Attempts that sent no body were all reads.
                Purpose::Checkpoint if row.bytes_sent == 0 => &mut load.gets,
                // These purposes mix reads and writes, and get the higher price.
                Purpose::Checkpoint | Purpose::Other => &mut load.puts,
                Purpose::CommitGetHit
                | Purpose::CommitGetMiss
                | Purpose::DataGet
                | Purpose::HedgedGet
                | Purpose::Listen => &mut load.gets,
                Purpose::List => &mut load.lists,
                Purpose::Delete => continue,
            } += billed;
            // A failed attempt sends its whole body, and receives next to nothing.
            load.bytes_sent += row.bytes_sent as f64 * billed / row.attempts.max(1) as f64;
            load.bytes_received += row.bytes_received as f64;
        }
        load * seconds.max(1e-9).recip()
    }

    /// Requests of all kinds, per second.
    pub fn requests(self) -> f64 {
        self.puts + self.gets + self.lists
    }

    pub(crate) fn combine(self, other: Self, by: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            puts: by(self.puts, other.puts),
            gets: by(self.gets, other.gets),
            lists: by(self.lists, other.lists),
            bytes_sent: by(self.bytes_sent, other.bytes_sent),
            bytes_received: by(self.bytes_received, other.bytes_received),
        }
    }
}

impl Add for Load {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, f64::add)
    }
}

impl Mul<f64> for Load {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        self.combine(self, |value, _| value * factor)
    }
}

impl Sum for Load {
    fn sum<I: Iterator<Item = Self>>(loads: I) -> Self {
        loads.fold(Self::default(), Self::add)
    }
}

/// Costs in US dollars.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    /// Requests of all producers and consumers, for an hour.
    pub requests_usd_per_hour: f64,
    /// Requests of all producers and consumers, for a month of 730 hours.
    pub requests_usd_per_month: f64,
    /// The consumers' part of `requests_usd_per_month`.
    pub consumer_usd_per_month: f64,
    /// Requests of all producers and consumers, for a million messages; `None` if none were sent.
    pub requests_usd_per_million_messages: Option<f64>,
    /// Requests of retention for a month, which the other figures don't include; `None` if no round
    /// of retention ran.
    pub retention_usd_per_month: Option<f64>,
    /// A month's storage of the messages that are sent in a month or, with retention, of the
    /// messages that the store holds at a time.
    pub storage_usd_per_month: f64,
    /// Requests of one consumer for a month in which nothing is sent; calculated, not measured.
    pub idle_usd_per_month: f64,
    /// The store's machines for a month, if they are the user's own.
    #[serde(default)]
    pub machines_usd_per_month: f64,
}

/// What is sent to a store within some time, measured or planned.
#[derive(Clone, Copy, Debug)]
pub struct Usage<'a> {
    /// Requests of the producers.
    pub producer: &'a Requests,
    /// Requests of the producers' checkpoints.
    pub checkpoints: &'a Requests,
    /// Requests of the consumers.
    pub consumer: &'a Requests,
    /// Messages committed.
    pub messages: u64,
    /// Bytes of the data files.
    pub file_bytes: u64,
    /// The time that this usage covers, in seconds.
    pub seconds: f64,
}

impl<'a> Usage<'a> {
    /// The usage of a rate that was run.
    pub fn of(producer: &'a ProducerSummary, consumer: &'a Requests) -> Self {
        Self {
            producer: &producer.running_requests,
            checkpoints: &producer.checkpoint_requests,
            consumer,
            messages: producer.committed,
            file_bytes: producer.file_bytes,
            seconds: producer.sending_seconds,
        }
    }
}

impl Cost {
    /// The total for a month: requests, retention, storage and machines.
    pub fn usd_per_month(&self) -> f64 {
        let retention = self.retention_usd_per_month.unwrap_or(0.0);
        self.requests_usd_per_month
            + retention
            + self.storage_usd_per_month
            + self.machines_usd_per_month
    }
}
