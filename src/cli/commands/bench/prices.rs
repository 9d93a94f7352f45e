//! The options that determine the cost, and the prices that follow from them for a store.

use std::num::NonZeroU16;
use std::path::Path;

use clap::Args;

use crate::base::exit::Failure;
use crate::base::units::{Rate, Seconds, parse_number};
use crate::cli::given_file::TextFiles;
use crate::cli::parsing::values::built_in_name;
use crate::cli::store_access::traits_of;
use crate::spec::info::RunInfo;
use crate::spec::kafka::KafkaArgs;
use crate::spec::prices::{KafkaPrices, PriceFile, Prices, StorePrices};
use crate::spec::setting::{Setting, SettingArg};
use crate::spec::store::StoreKind;
use s3mq_queue::storage;

#[derive(Clone, Debug, Args)]
pub(super) struct PriceArgs {
    /// Your average rate, if the measured rate is only your peak. Storage and the monthly cost are
    /// then calculated for the average, or for the measured rate if that is lower
    #[arg(long, setting = Setting::AverageRate)]
    pub(super) average_rate: Option<Rate>,

    /// What the store charges: s3-standard or s3-express (us-east-1), r2, own-machines=4x0.35 (four
    /// machines at $0.35 an hour each), or a TOML file. A file can also set the assumptions for
    /// estimating Kafka's cost (docs/cost.md)
    #[arg(long, setting = Setting::Prices, value_name = "NAME|FILE")]
    prices: Option<String>,

    /// What a broker such as Kafka would cost you, in US dollars a month, to compare with the
    /// store's bill
    #[arg(
        long,
        setting = Setting::BrokerCostPerMonth,
        value_name = "USD",
        value_parser = parse_usd
    )]
    pub(super) broker_cost_per_month: Option<f64>,
}

fn parse_usd(text: &str) -> Result<f64, String> {
    match parse_number(text.trim_start_matches('$')) {
        Some(usd) if (0.0..1e12).contains(&usd) => Ok(usd),
        _ => Err("must be a number of dollars, 0 or more".to_owned()),
    }
}

impl PriceArgs {
    /// Reads `--prices`. Kafka's replicas and retention come from the other options unless the file
    /// sets them.
    pub(super) fn read(
        &self,
        kafka: &KafkaArgs,
        retention: Option<Seconds>,
        files: &mut TextFiles,
    ) -> Result<PriceFile, Failure> {
        let mut file = match &self.prices {
            Some(name) => read_prices(name, files)?,
            None => PriceFile::default(),
        };

        if file.kafka.replicas.is_none() {
            file.kafka.replicas = kafka.kafka_replication_factor.and_then(NonZeroU16::new);
        }
        // Earlier builds compare a result with Kafka only if it names the replicas.
        if file.kafka.replicas.is_none() && file.has_kafka {
            file.kafka.replicas = Some(KafkaPrices::REPLICAS);
        }
        if file.kafka.retention_days.is_none() {
            file.kafka.retention_days = retention.map(|seconds| seconds.as_f64() / 86_400.0);
        }
        Ok(file)
    }
}

/// The built-in prices of this name, or else the prices in the file of this name.
fn read_prices(name: &str, files: &mut TextFiles) -> Result<PriceFile, Failure> {
    let invalid = |error: String| Failure::usage(format!("--prices {name}: {error}"));
    let built_in = built_in_name(name);
    match Prices::named(&built_in).map_err(invalid)? {
        Some(prices) => Ok(PriceFile::new(prices, Prices::store_of(&built_in))),
        None if !Path::new(name).exists() => Err(invalid(format!(
            "there is no such file, and the names are {}",
            Prices::NAMES.join(", ")
        ))),
        None => files.read("--prices", Path::new(name), PriceFile::parse),
    }
}

/// The facts about a store that decide its prices.
pub(super) struct KnownStore<'a> {
    /// The store's configuration; `None` if a plan names no store.
    pub(super) config: Option<&'a storage::Config>,
    /// The store's `Server` header, if it has answered.
    pub(super) server_header: Option<&'a str>,
    pub(super) calls_kms: bool,
}

/// Records the prices and the region of the store in `info`, which must have the store's traits.
pub(super) fn record_prices(
    info: &mut RunInfo,
    price_file: &PriceFile,
    store: &KnownStore<'_>,
) -> Result<(), Failure> {
    let kind = info.environment.store_traits.kind;
    info.price_basis.region = match store.config {
        Some(config) if kind.is_aws() => Some(config.region.clone()),
        _ => None,
    };

    let billed_as = if info.model_name(store.server_header) == Some("s3-express") {
        StoreKind::Express
    } else if let Some(config) = store.config {
        traits_of(config).kind
    } else {
        kind
    };

    let StorePrices {
        prices,
        priced_store,
    } = price_file
        .for_store(billed_as)
        .map_err(Failure::runtime_from)?;
    info.pricing.prices = prices;
    info.price_basis.priced_store = priced_store;
    info.price_basis.kms_per_million = if store.calls_kms {
        price_file.kms_per_million(priced_store.unwrap_or(kind))
    } else {
        None
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_balancer_of_aws_is_not_s3() {
        let kind = |endpoint| {
            traits_of(&storage::Config::of_server(endpoint, "bucket", "key", "secret").unwrap())
                .kind
        };
        assert_eq!(kind("https://s3.eu-west-1.amazonaws.com"), StoreKind::Aws);
        assert_eq!(kind("https://own.elb.amazonaws.com"), StoreKind::Other);
    }
}
