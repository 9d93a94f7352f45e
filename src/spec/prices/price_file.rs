//! Reads the file of `--prices`, which may have prices for a store, for KMS and for Kafka.

use serde::Deserialize;
use serde::de::IntoDeserializer;
use toml::de::{DeTable, DeValue};

use super::kafka_prices::{KafkaPrices, KafkaRules};
use super::store_prices::{EXPRESS, PriceError, Prices, STANDARD, check_amount};
use crate::spec::store::StoreKind;

/// AWS's price for a million KMS calls in `PRICED_REGION`, in US dollars.
const KMS_PER_MILLION: f64 = 3.0;

/// All prices that can be set with `--prices`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PriceFile {
    /// The prices of a store; `None` if only KMS or Kafka has prices.
    #[serde(skip)]
    store_prices: Option<Prices>,
    /// The store that charges `store_prices`; `None` for the user's own prices.
    #[serde(skip)]
    priced_store: Option<StoreKind>,
    kms_per_million: Option<f64>,
    pub(crate) kafka: KafkaPrices,
    /// Whether the file has a `[kafka]` section.
    #[serde(skip)]
    pub(crate) has_kafka: bool,
}

/// The prices that apply to a run.
pub(crate) struct StorePrices {
    pub(crate) prices: Prices,
    /// The store that charges these prices, if it is known.
    pub(crate) priced_store: Option<StoreKind>,
}

impl PriceFile {
    pub(crate) fn new(prices: Prices, store: Option<StoreKind>) -> Self {
        Self {
            store_prices: Some(prices),
            priced_store: store,
            ..Self::default()
        }
    }

    /// Whether the user gave prices for the store or for its calls to KMS.
    pub(crate) fn has_store_prices(&self) -> bool {
        self.store_prices.is_some() || self.kms_per_million.is_some()
    }

    /// Parses a TOML price file. It must have at least one of these: the keys of [`Prices`], the
    /// key `kms_per_million`, or a `[kafka]` section.
    pub(crate) fn parse(text: &str) -> Result<Self, PriceError> {
        let describe = |error| PriceError::in_toml(text, error);
        let mut table = DeTable::parse(text).map_err(describe)?;
        let mut file = Self::deserialize(table.clone().into_deserializer()).map_err(describe)?;

        if let Some(as_of) = table.get_mut().get_mut("as_of")
            && let DeValue::Datetime(date) = as_of.get_ref()
        {
            *as_of.get_mut() = DeValue::String(date.to_string().into());
        }
        let kms_price = table.get_mut().remove("kms_per_million");
        if let Some(kafka_table) = table.get_mut().remove("kafka") {
            file.has_kafka = true;
            if file.kafka.rules == KafkaRules::Msk {
                file.apply_msk_defaults(kafka_table.get_ref());
            }
        }

        // The remaining keys are the prices of a store. An empty file is also parsed as a store's
        // prices, so that the error names a missing key.
        let has_other_prices = kms_price.is_some() || file.has_kafka;
        if !table.get_ref().is_empty() || !has_other_prices {
            let prices = Prices::deserialize(table.into_deserializer()).map_err(describe)?;
            prices.check()?;
            file.store_prices = Some(prices);
        }

        file.check_kms_and_kafka()?;
        Ok(file)
    }

    /// Uses MSK's values for the keys that `kafka_table` doesn't set.
    fn apply_msk_defaults(&mut self, kafka_table: &DeValue) {
        let msk = KafkaPrices::default().hosted_on(KafkaRules::Msk);
        if kafka_table.get("free_replication").is_none() {
            self.kafka.free_replication = msk.free_replication;
        }
        if kafka_table.get("disk_gb_month").is_none() {
            self.kafka.disk_gb_month = msk.disk_gb_month;
        }
    }

    fn check_kms_and_kafka(&self) -> Result<(), PriceError> {
        if let Some(price) = self.kms_per_million {
            check_amount("kms_per_million", price)?;
        }
        if let Some(days) = self.kafka.retention_days {
            check_amount("kafka.retention_days", days)?;
        }
        check_amount("kafka.between_zones_gb", self.kafka.between_zones_gb)?;
        check_amount("kafka.disk_gb_month", self.kafka.disk_gb_month)
    }

    /// Chooses the prices for a store of this kind. If the user gave none, S3 Express gets its own
    /// built-in prices, and any other store gets those of S3 Standard.
    pub(crate) fn for_store(&self, kind: StoreKind) -> Result<StorePrices, PriceError> {
        if let Some(prices) = &self.store_prices {
            return Ok(StorePrices {
                prices: prices.clone(),
                priced_store: self.priced_store,
            });
        }
        let table = match kind {
            StoreKind::Express => EXPRESS,
            _ => STANDARD,
        };
        Ok(StorePrices {
            prices: Prices::from_toml(table.toml)?,
            priced_store: Some(table.store),
        })
    }

    /// The price of a million calls to KMS for a run that is billed at the prices of
    /// `priced_store`. Only S3 Standard has a default price.
    pub(crate) fn kms_per_million(&self, priced_store: StoreKind) -> Option<f64> {
        match self.kms_per_million {
            Some(price) => Some(price),
            None if priced_store == StoreKind::Aws => Some(KMS_PER_MILLION),
            None => None,
        }
    }
}
