//! The prices of stores and of Kafka.

mod kafka_prices;
mod price_file;
mod store_prices;

pub(crate) use kafka_prices::{KafkaPrices, KafkaRules};
pub(crate) use price_file::{PriceFile, StorePrices};
pub use store_prices::Prices;
pub(crate) use store_prices::{GIGABYTE, OWN_MACHINES_AS_OF, PRICED_REGION};
