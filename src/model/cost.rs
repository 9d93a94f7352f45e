//! Price tables, the load that they price, and the resulting cost.

use std::iter::Sum;
use std::ops::{Add, Mul};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
    /// The page that they are from.
    #[serde(default)]
    pub source: String,
    /// A million PUT, POST, COPY or LIST requests.
    pub put_list_per_million: f64,
    /// A million GET or HEAD requests.
    pub get_per_million: f64,
    /// A gigabyte (2^30 bytes) stored for a month.
    pub storage_gb_month: f64,
    /// A gigabyte sent to the store, on top of its request.
    #[serde(default)]
    pub upload_gb: f64,
    /// A gigabyte read from the store, on top of its request. Transfer out of the region is not included.
    #[serde(default)]
    pub retrieval_gb: f64,
    /// An hour of all machines of the store together, regardless of the load.
    #[serde(default)]
    pub machines_hour: f64,
}

/// The start of the name that prices a store on the user's own machines.
const OWN_MACHINES: &str = "own-machines";

/// Price tables that come with s3mq, by the names that `--prices` takes.
const TABLES: [(&str, StoreKind, &str); 3] = [
    ("s3-standard", StoreKind::Aws, include_str!("prices/s3-standard.toml")),
    ("s3-express", StoreKind::Aws, include_str!("prices/s3-express.toml")),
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
            return Self::of_own_machines(machines).map(Some);
        }
        TABLES.iter().find(|(table, ..)| *table == name).map(|(.., text)| Self::parse(text)).transpose()
    }

    /// The store that charges the price table of this name; `None` if there is no such table.
    pub(crate) fn store_of(name: &str) -> Option<StoreKind> {
        TABLES.iter().find(|(table, ..)| *table == name).map(|(_, store, _)| *store)
    }

    /// Parses `=4x0.35`: four machines at $0.35 an hour each.
    fn of_own_machines(text: &str) -> Result<Self, String> {
        let parse = || {
            let (count, usd_per_hour) = text.strip_prefix('=')?.split_once('x')?;
            Some((count.parse::<u32>().ok()?, usd_per_hour.parse::<f64>().ok()?))
        };
        match parse() {
            Some((count @ 1.., usd_per_hour)) if usd_per_hour.is_finite() && usd_per_hour >= 0.0 => {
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
            _ => {
                Err("say how many machines and what each costs an hour, such as own-machines=4x0.35"
                    .to_owned())
            }
        }
    }

    /// Reads a price table.
    ///
    /// # Errors
    /// What is wrong with it, on one line.
    pub fn parse(text: &str) -> Result<Self, String> {
        let prices: Self = toml::from_str(text).map_err(|mut error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = before.filter(|byte| *byte == b'\n').count() + 1;
            // Without the text, the error names the key instead of quoting the line.
            error.set_input(None);
            format!("{} at line {line}", error.to_string().trim_end().replace(char::is_control, " "))
        })?;
        for (name, price) in [
            ("put_list_per_million", prices.put_list_per_million),
            ("get_per_million", prices.get_per_million),
            ("storage_gb_month", prices.storage_gb_month),
            ("upload_gb", prices.upload_gb),
            ("retrieval_gb", prices.retrieval_gb),
            ("machines_hour", prices.machines_hour),
        ] {
            if !price.is_finite() || price < 0.0 {
                return Err(format!("`{name}` must be a number, 0 or more"));
            }
        }
        Ok(prices)
    }

    /// What these requests cost, in dollars. DELETEs and failed attempts are free.
    pub fn of(&self, requests: &Requests) -> f64 {
        self.usd_per_second(Load::of(requests, 1.0))
    }

    pub(crate) fn usd_per_second(&self, load: Load) -> f64 {
        ((load.puts + load.lists) * self.put_list_per_million + load.gets * self.get_per_million) / 1e6
            + (load.bytes_sent * self.upload_gb + load.bytes_received * self.retrieval_gb) / GIGABYTE
    }
}

/// Billable requests and their bytes, each per second. DELETEs and failed attempts, such as 5xx answers, are left out.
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
    pub(crate) fn of(requests: &Requests, seconds: f64) -> Self {
        let mut load = Self::default();
        for row in &requests.rows {
            let billed = row.attempts.saturating_sub(row.failed) as f64;
            *match row.purpose {
                Purpose::DataPut | Purpose::HedgedPut | Purpose::CommitPut => &mut load.puts,
                // These mix reads and writes, and get the higher price.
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

    pub(super) fn combine(self, other: Self, by: impl Fn(f64, f64) -> f64) -> Self {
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
    /// The same for a month of 730 hours.
    pub requests_usd_per_month: f64,
    /// The consumers' part of this.
    pub consumer_usd_per_month: f64,
    /// Requests of all producers and consumers, for a million messages; `None` if none were sent.
    pub requests_usd_per_million_messages: Option<f64>,
    /// Requests of retention for a month, which the other figures don't include; `None` if there was no round of it.
    pub retention_usd_per_month: Option<f64>,
    /// Storing the messages of a month for a month; with retention, as many as the store holds at a time.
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
    /// Requests of their checkpoints.
    pub checkpoints: &'a Requests,
    /// Requests of the consumers.
    pub consumer: &'a Requests,
    /// Messages committed.
    pub messages: u64,
    /// Bytes of the data files.
    pub file_bytes: u64,
    /// The length of that time, in seconds.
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
        self.requests_usd_per_month + retention + self.storage_usd_per_month + self.machines_usd_per_month
    }
}
