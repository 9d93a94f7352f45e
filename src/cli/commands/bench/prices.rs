//! The options that determine the cost.

use std::num::NonZeroU16;
use std::path::Path;

use clap::Args;

use crate::cli::given_file;
use crate::cli::parsing::values::built_in_name;
use crate::exit::Failure;
use crate::model::cost::{KafkaPrices, PriceFile, Prices};
use crate::model::kafka::KafkaArgs;
use crate::model::units::{Rate, Seconds, parse_number};

#[derive(Clone, Debug, Args)]
pub(super) struct PriceArgs {
    /// Your average rate, if the measured rate is only your peak. Storage and the monthly cost are
    /// then calculated for the average, or for the measured rate if that is lower [default: the
    /// measured rate]
    #[arg(long, value_name = "PER_SECOND")]
    pub(super) average_rate: Option<Rate>,

    /// What the store charges: s3-standard or s3-express (us-east-1), r2, own-machines=4x0.35 (four
    /// machines at $0.35 an hour each), or a TOML file. A file can also set the assumptions for
    /// estimating Kafka's cost (docs/cost.md) [default: s3-standard, and s3-express for a directory
    /// bucket or for that store model]
    #[arg(long, value_name = "NAME|FILE")]
    prices: Option<String>,

    /// What a broker such as Kafka would cost you, in US dollars a month, to compare with the
    /// store's bill [default: an estimate of Kafka's disks and traffic between zones, shown by a
    /// plan, with a topic's profile, or if Kafka is measured]
    #[arg(long, value_name = "USD", value_parser = parse_usd)]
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
    ) -> Result<PriceFile, Failure> {
        let mut file = match &self.prices {
            Some(name) => read_prices(name)?,
            None => PriceFile::default(),
        };

        if file.kafka.replicas.is_none() {
            file.kafka.replicas = kafka.kafka_replication_factor.and_then(NonZeroU16::new);
        }
        // If the price file has a Kafka section, `replicas` is always set. A report takes that as
        // the sign that the user asked about Kafka, even if the section only repeats the defaults.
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
fn read_prices(name: &str) -> Result<PriceFile, Failure> {
    let invalid = |error: String| Failure::usage(format!("--prices {name}: {error}"));
    let built_in = built_in_name(name);
    match Prices::named(&built_in).map_err(invalid)? {
        Some(prices) => Ok(PriceFile::new(prices, Prices::store_of(&built_in))),
        None if !Path::new(name).exists() => Err(invalid(format!(
            "there is no such file, and the names are {}",
            Prices::NAMES.join(", ")
        ))),
        None => given_file::read("--prices", Path::new(name), PriceFile::parse),
    }
}
