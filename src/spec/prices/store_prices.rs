//! The prices of a store, and the price tables that come with s3mq.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::spec::store::StoreKind;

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
    /// Whether these prices come from `--prices own-machines`.
    #[serde(skip)]
    pub are_own_machines: bool,
}

/// The prefix of a `--prices` value for a self-hosted store, as in `own-machines=4x0.35`.
const OWN_MACHINES: &str = "own-machines";
/// The date of such prices. In a stored result, only this date tells them from a price file.
pub(crate) const OWN_MACHINES_AS_OF: &str = "today, as given";

/// The AWS region for which the built-in prices were looked up.
pub(crate) const PRICED_REGION: &str = "us-east-1";

/// A price table that comes with s3mq.
pub(super) struct BuiltIn {
    /// The name that `--prices` takes.
    name: &'static str,
    /// The store that charges these prices.
    pub(super) store: StoreKind,
    pub(super) toml: &'static str,
}

pub(super) const STANDARD: BuiltIn = BuiltIn {
    name: "s3-standard",
    store: StoreKind::Aws,
    toml: include_str!("tables/s3-standard.toml"),
};
pub(super) const EXPRESS: BuiltIn = BuiltIn {
    name: "s3-express",
    store: StoreKind::Express,
    toml: include_str!("tables/s3-express.toml"),
};
const R2: BuiltIn = BuiltIn {
    name: "r2",
    store: StoreKind::R2,
    toml: include_str!("tables/r2.toml"),
};
const TABLES: [BuiltIn; 3] = [STANDARD, EXPRESS, R2];

impl BuiltIn {
    fn named(name: &str) -> Option<Self> {
        TABLES.into_iter().find(|table| table.name == name)
    }
}

impl Prices {
    /// The names that `--prices` takes. The last one has example values.
    pub const NAMES: [&str; TABLES.len() + 1] =
        [STANDARD.name, EXPRESS.name, R2.name, "own-machines=4x0.35"];

    /// Looks up a price table by name; `None` if the name is unknown.
    ///
    /// # Errors
    /// When the name is that of the user's own machines, but doesn't give their number and price.
    pub fn named(name: &str) -> Result<Option<Self>, String> {
        if let Some(machines) = name.strip_prefix(OWN_MACHINES) {
            let prices = Self::parse_own_machines(machines).ok_or(
                "say how many machines and what each costs an hour, such as own-machines=4x0.35",
            )?;
            return Ok(Some(prices));
        }
        match BuiltIn::named(name) {
            Some(table) => Ok(Some(Self::parse(table.toml)?)),
            None => Ok(None),
        }
    }

    /// The store that charges the price table of this name; `None` if there is no such table.
    pub(crate) fn store_of(name: &str) -> Option<StoreKind> {
        BuiltIn::named(name).map(|table| table.store)
    }

    /// Parses `=4x0.35`: four machines at $0.35 an hour each.
    fn parse_own_machines(text: &str) -> Option<Self> {
        let (count, usd_per_hour) = text.strip_prefix('=')?.split_once('x')?;
        let count: u32 = count.parse().ok()?;
        let usd_per_hour: f64 = usd_per_hour.parse().ok()?;
        if count == 0 || !is_valid_amount(usd_per_hour) {
            return None;
        }

        Some(Self {
            name: format!("own machines ({count} at ${usd_per_hour} an hour)"),
            as_of: OWN_MACHINES_AS_OF.to_owned(),
            source: String::new(),
            put_list_per_million: 0.0,
            get_per_million: 0.0,
            storage_gb_month: 0.0,
            upload_gb: 0.0,
            retrieval_gb: 0.0,
            machines_hour: f64::from(count) * usd_per_hour,
            are_own_machines: true,
        })
    }

    /// Reads a price table.
    ///
    /// # Errors
    /// When the text isn't a valid price table. The error says why, on one line.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::from_toml(text).map_err(|error| error.to_string())
    }

    pub(super) fn from_toml(text: &str) -> Result<Self, PriceError> {
        let prices: Self =
            toml::from_str(text).map_err(|error| PriceError::in_toml(text, error))?;
        prices.check()?;
        Ok(prices)
    }

    pub(super) fn check(&self) -> Result<(), PriceError> {
        check_amount("put_list_per_million", self.put_list_per_million)?;
        check_amount("get_per_million", self.get_per_million)?;
        check_amount("storage_gb_month", self.storage_gb_month)?;
        check_amount("upload_gb", self.upload_gb)?;
        check_amount("retrieval_gb", self.retrieval_gb)?;
        check_amount("machines_hour", self.machines_hour)
    }
}

/// Why a file of prices is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PriceError {
    #[error("{message} at line {line}")]
    Toml { message: String, line: usize },
    #[error("`{key}` must be a number, 0 or more")]
    Amount { key: &'static str },
}

impl PriceError {
    /// Describes an error in the TOML `text` on one line.
    pub(super) fn in_toml(text: &str, mut error: toml::de::Error) -> Self {
        let offset = error.span().map_or(0, |span| span.start);
        let newlines_before = text.bytes().take(offset).filter(|byte| *byte == b'\n');
        let line = newlines_before.count() + 1;

        // Remove the source text from the error, so that its message names the key instead of
        // quoting the line.
        error.set_input(None);
        let message = error.to_string().trim_end().replace(char::is_control, " ");
        Self::Toml { message, line }
    }
}

/// Refuses a number that is negative or not finite. `key` is its name in the file.
pub(super) fn check_amount(key: &'static str, number: f64) -> Result<(), PriceError> {
    if !is_valid_amount(number) {
        return Err(PriceError::Amount { key });
    }
    Ok(())
}

fn is_valid_amount(number: f64) -> bool {
    number.is_finite() && number >= 0.0
}
