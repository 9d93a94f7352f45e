//! The flags of all commands that run rates, and how they are resolved into a bench's [`Config`].

use std::path::{Path, PathBuf};

use clap::Args as ClapArgs;

use super::embedded::InjectedBehavior;
use super::length::RunLength;
use super::prices::PriceArgs;
use crate::analysis::Deployment;
use crate::bench::{Config, now};
use crate::cli::flags::faults::FaultArgs;
use crate::cli::flags::schema::SchemaArgs;
use crate::cli::flags::store_model::{ModelArgs, described};
use crate::cli::flags::stored_payload;
use crate::cli::flags::transport::TransportArgs;
use crate::cli::storage::{BackendArg, StorageArgs};
use crate::cli::{VERSION, given_file};
use crate::compat::flags::{PollArgs, RunArgs};
use crate::exit::Failure;
use crate::input::{MAX_MESSAGE_BYTES, Rereadable};
use crate::model::config::{
    CommitInterval, CompressibilityArgs, MessageArgs, OutputArgs, PayloadFileArgs,
};
use crate::model::cost::{PriceFile, StorePrices};
use crate::model::fleet::FleetArgs;
use crate::model::result::{Deadlines, PayloadFile, RunInfo, TransportKind};
use crate::model::run::Timing;
use crate::model::store::{BucketType, StoreKind, StoreTraits, model_in_header};
use crate::model::units::{Rate, Seconds};
use crate::model::workload::{Payload, Records, RowTable, RowsInfo};
use crate::output::console::eprint_warning;
use crate::system::machine::Machine;
use s3mq_queue::command::user_text::redact_secrets;
use s3mq_queue::storage::{self, UploadSettings};
use s3mq_queue::{SubscriptionType, deltalake_version};

/// What each rate is run with, and on which store.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct SetupArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,

    /// How long consumers may take to catch up after the last producer has finished. A run that
    /// takes longer gets the verdict `collapsed`. An outage of the store doesn't count towards this
    /// time, but an outage of Kafka does
    #[arg(long, value_name = "SECONDS", default_value = "60")]
    drain_timeout_seconds: Seconds,

    #[command(flatten)]
    pub(super) output: OutputArgs,

    #[command(flatten)]
    prices: PriceArgs,

    /// Label the results, such as --tag network=10G. May be repeated
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = parse_tag)]
    tags: Vec<(String, String)>,

    /// Keep the embedded store's objects in files below this directory [default: in memory]
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,

    #[command(flatten)]
    pub(super) model: ModelArgs,

    #[command(flatten)]
    pub(super) faults: FaultArgs,

    /// Print the command line of each process that is started
    #[arg(long)]
    pub(super) verbose: bool,

    /// Print no progress
    #[arg(long)]
    pub(super) quiet: bool,

    #[command(flatten)]
    pub(super) message: MessageArgs,

    #[command(flatten)]
    compressibility: CompressibilityArgs,

    #[command(flatten)]
    own_messages: PayloadFileArgs,

    #[command(flatten)]
    pub(super) schema: SchemaArgs,

    #[command(flatten)]
    pub(super) poll: PollArgs,

    #[command(flatten)]
    pub(crate) transport: TransportArgs,

    #[command(flatten)]
    pub(super) fleet: FleetArgs,

    #[command(flatten)]
    pub(super) storage: StorageArgs,
}

/// Parses a tag and hides its secrets, because results are passed around.
fn parse_tag(text: &str) -> Result<(String, String), String> {
    match redact_secrets(text).split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("must be NAME=VALUE".to_owned()),
    }
}

/// A bench that is ready to start. No request has been sent to its store yet.
pub(crate) struct Setup {
    /// The settings of the bench. [`Setup::start`] adds the description of the store.
    pub(crate) config: Config,
    /// The flags, which also say where the bench runs: on which store, cluster and fleet.
    pub(crate) args: SetupArgs,
    pub(super) injected: InjectedBehavior,
    pub(super) prices: PriceFile,
    /// Where the producers read the payload file.
    pub(super) payload_source: Option<Rereadable>,
}

/// The `--payload-file` and its description for the results; empty without that option.
#[derive(Default)]
struct OwnMessages {
    source: Option<Rereadable>,
    payload_file: Option<PayloadFile>,
    rows: Option<RowsInfo>,
    zstd_share: Option<f64>,
}

impl SetupArgs {
    /// Like [`resolve`](Self::resolve), for a command that takes `--duration auto`. With `auto`, a
    /// rate lasts for `limit` at most.
    pub(crate) fn resolve_for(
        mut self,
        length: RunLength,
        limit: Seconds,
    ) -> Result<Setup, Failure> {
        if length != RunLength::Auto {
            return self.resolve();
        }
        if self.run.consumer_pause.is_some() {
            return Err(Failure::usage(
                "--consumer-pause pauses halfway through a run, so it can't go with \
                 --duration auto; give a time",
            ));
        }
        self.run.limit_duration(limit);
        let mut setup = self.resolve()?;
        setup.config.info.until_decided = true;
        Ok(setup)
    }

    /// Validates the flags, reads the files that they name, and makes the settings of the bench.
    pub(crate) fn resolve(mut self) -> Result<Setup, Failure> {
        // By default, a fleet's tables are in the bucket of its run.
        if let Some(run) = &self.fleet.run
            && self.storage.bucket.is_none()
        {
            self.storage.bucket = run.bucket.clone();
        }
        let first_transport = if self.transport.has_delta() {
            TransportKind::Delta
        } else {
            TransportKind::Kafka
        };
        let run = self.run.resolve(first_transport)?;
        let poll = self.poll.resolve(run.commit_interval)?;
        self.message.size().map_err(Failure::usage)?;

        let table = self.read_schema(first_transport)?;
        let OwnMessages {
            source: payload_source,
            payload_file,
            rows,
            zstd_share,
        } = self.read_payload_file(table.as_ref())?;
        let compression_ratio = self.compressibility.compression_ratio;
        let generated_share =
            compression_ratio.map(|ratio| Payload::compressed_share(self.message.bytes(), ratio));
        // This follows the reading of the payload file, which may be in the user's store.
        self.prefer_model_to_store_variables();
        let injected = self.injected()?;
        let price_file = self
            .prices
            .read(&self.transport.kafka, self.run.retention())?;
        let StorePrices {
            prices,
            priced_store,
        } = price_file
            .for_store(StoreKind::Other)
            .map_err(Failure::runtime_from)?;

        let info = RunInfo {
            version: VERSION.to_owned(),
            deltalake_version: deltalake_version().to_owned(),
            build_profile: env!("S3MQ_BUILD_PROFILE").to_owned(),
            begun: now(),
            invocation: None,
            tags: self.tags.iter().cloned().collect(),
            store: String::new(),
            store_traits: Default::default(),
            region: None,
            kafka: None,
            workers: self.fleet.workers,
            until_decided: false,
            store_model: injected.model.as_ref().map(described),
            faults: injected
                .faults
                .as_ref()
                .map(|faults| self.faults.described(faults)),
            delays: self.faults.delays.values(),
            deadlines: Deadlines {
                requests: self.storage.deadlines,
                drain_timeout_seconds: self.drain_timeout_seconds,
            },
            run,
            message: self.message.clone(),
            compression_ratio,
            payload_file,
            rows,
            zstd_share: zstd_share.or(generated_share),
            poll: self.poll.policy(),
            poll_interval_ms: poll.interval().as_secs_f64() * 1e3,
            notifications: self.poll.uses_notifications(),
            hedging: !self.storage.no_hedging,
            unsigned_payload: false,
            average_rate: self.prices.average_rate,
            prices,
            prices_given: price_file.has_store_prices(),
            priced_store,
            kms_per_million: None,
            kafka_prices: price_file.kafka.clone(),
            objective: Vec::new(),
            asserted: Vec::new(),
            broker_usd_per_month: self.prices.broker_cost_per_month,
            machine: Machine::this(),
        };
        let config = Config {
            info,
            rates: Vec::new(),
            output: self.output.clone(),
            payload_path: payload_source
                .as_ref()
                .map(|source| source.path().to_owned()),
            round_trips_us: None,
        };
        Ok(Setup {
            config,
            args: self,
            payload_source,
            injected,
            prices: price_file,
        })
    }

    /// Reads `--schema`, and refuses the options that don't work with rows.
    fn read_schema(&self, first_transport: TransportKind) -> Result<Option<RowTable>, Failure> {
        let Some(table) = self.schema.read(&self.run.keys)? else {
            return Ok(None);
        };
        if self.run.preload_versions > 0 {
            return Err(Failure::usage(
                "--preload-versions can't write rows; leave it or --schema out",
            ));
        }
        let subscription = self.run.subscription.settings(Default::default());
        let is_key_shared = subscription.is_some_and(|settings| {
            settings.options.subscription_type == SubscriptionType::KeyShared
        });
        if first_transport == TransportKind::Delta && is_key_shared && table.key.is_none() {
            return Err(Failure::usage(
                "a key_shared subscription of rows needs keys; give --keys",
            ));
        }
        Ok(Some(table))
    }

    /// Reads the file with the user's own messages, if there is one, and sets the message size to
    /// their mean size.
    fn read_payload_file(&mut self, table: Option<&RowTable>) -> Result<OwnMessages, Failure> {
        let Some(file) = self.own_messages.payload_file.clone() else {
            if let Some(warning) = self.message.repetition_warning(None) {
                eprint_warning(&warning);
            }
            return Ok(OwnMessages::default());
        };

        let source = match stored_payload::copy_of(&file, &self.storage)? {
            Some(copy) => copy,
            None => Rereadable::new(&file, Records::MAX_FILE_BYTES)
                .map_err(|error| given_file::cannot_use("--payload-file", &file, &error))?,
        };
        let records = self.read_records(&file, &source)?;
        let rows = table.map(|table| table.check(&records)).transpose();
        let rows = rows.map_err(|error| given_file::cannot_use("--payload-file", &file, &error))?;
        if let Some(warning) = self.message.repetition_warning(Some(&records)) {
            eprint_warning(&warning);
        }

        let mean_bytes = records.mean_bytes();
        self.message.message_size = Some(mean_bytes.round() as usize);
        let format = self.own_messages.payload_format;
        let payload_file = Some(PayloadFile {
            file,
            format,
            records: records.count(),
            mean_bytes,
        });
        Ok(OwnMessages {
            source: Some(source),
            payload_file,
            rows,
            zstd_share: records.zstd_share(table),
        })
    }

    /// Reads the records of the payload file from `source`. An error names the user's `file`.
    fn read_records(&self, file: &Path, source: &Rereadable) -> Result<Records, Failure> {
        Records::read(
            source.path(),
            self.own_messages.payload_format,
            MAX_MESSAGE_BYTES,
        )
        .map_err(|error| given_file::cannot_use("--payload-file", file, &error))
    }

    /// Whether the bench uses the embedded store.
    pub(crate) fn is_embedded(&self) -> bool {
        self.transport.has_delta() && self.storage.backend() == BackendArg::Embedded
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
    let kind = info.store_traits.kind;
    info.region = match store.config {
        Some(config) if kind.is_aws() => Some(config.region.clone()),
        _ => None,
    };

    let model_name = match &info.store_model {
        Some(model) => Some(model.name.as_str()),
        None => store.server_header.and_then(model_in_header),
    };
    let billed_as = if model_name == Some("s3-express") {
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
    info.prices = prices;
    info.priced_store = priced_store;
    info.kms_per_million = if store.calls_kms {
        price_file.kms_per_million(priced_store.unwrap_or(kind))
    } else {
        None
    };
    Ok(())
}

/// The traits of a store that follow from its address.
pub(super) fn traits_of(store: &storage::Config) -> StoreTraits {
    let host_outside_aws = match &store.endpoint {
        Some(url) if !store.is_aws() => Some(url.host_str().unwrap_or_default()),
        _ => None,
    };
    let bucket_type = if store.is_directory_bucket() {
        BucketType::Directory
    } else {
        BucketType::GeneralPurpose
    };
    StoreTraits::at(host_outside_aws, bucket_type)
}

impl Setup {
    /// The settings of the bench with one of its commit intervals.
    pub(super) fn info_with(&self, commit_interval: CommitInterval) -> Result<RunInfo, Failure> {
        let timing = Timing {
            commit_interval,
            ..self.args.run.timing()
        };
        let info = &self.config.info;
        Ok(info.with_timing(timing, self.args.poll.poll_interval_ms)?)
    }

    /// The user's own messages, if there are any.
    pub(super) fn records(&self) -> Result<Option<Records>, Failure> {
        match (&self.config.info.payload_file, &self.payload_source) {
            (Some(payload), Some(source)) => {
                self.args.read_records(&payload.file, source).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Warns if the highest of these rates needs more different rows than the payload file has.
    pub(super) fn warn_of_repeated_rows(&self, rates: &[Rate]) {
        if self.args.transport.has_delta()
            && let Some(&highest) = rates.iter().max()
            && let Some(warning) = Deployment::new(&self.config.info).repeated_rows(highest)
        {
            eprint_warning(&warning);
        }
    }

    /// Records the prices that a bench would use, without contacting the store. The store is
    /// identified from the options and environment variables alone.
    pub(super) fn price_without_requests(&mut self) -> Result<(), Failure> {
        let fleet_run = self.args.fleet.run.as_ref();
        let bucket = fleet_run.and_then(|run| run.bucket.as_deref());
        let store = self.args.storage.resolve(bucket).ok();
        let info = &mut self.config.info;
        info.store_traits = store.as_ref().map(traits_of).unwrap_or_default();

        let uploads = UploadSettings::from_env().map_err(Failure::usage)?;
        let known = KnownStore {
            config: store.as_ref(),
            server_header: None,
            calls_kms: uploads.calls_kms(),
        };
        record_prices(info, &self.prices, &known)?;

        // If no store is named, the plan assumes the store whose prices it uses.
        if store.is_none()
            && self.args.storage.backend() != BackendArg::Minio
            && info.store_model.is_none()
        {
            info.store_traits.kind = info.priced_store.unwrap_or_default();
        }
        Ok(())
    }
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
