//! The flags of all commands that run rates, and how they are resolved into a variant's [`Config`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{ArgMatches, Args as ClapArgs, Command, FromArgMatches};

use super::RunFlags;
use super::embedded::InjectedBehavior;
use super::prices::PriceArgs;
use super::setup::VariantSetup;
use crate::base::exit::Failure;
use crate::base::input::Rereadable;
use crate::base::system::machine::Machine;
use crate::base::units::Seconds;
use crate::cli::VERSION;
use crate::cli::flags::faults::FaultArgs;
use crate::cli::flags::schema::SchemaArgs;
use crate::cli::flags::store_model::{ModelArgs, described};
use crate::cli::flags::stored_payload;
use crate::cli::flags::transport::TransportArgs;
use crate::cli::given_file::{self, TextFiles};
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::{definition, options};
use crate::cli::storage::{BackendArg, StorageArgs};
use crate::cost::add_sampled_compression;
use crate::judge::shows_dollars;
use crate::results::fleet::FleetArgs;
use crate::run::bench::{Config, FitOptions, now};
use crate::spec::info::{
    CompressionEstimates, Deadlines, Environment, PriceBasis, Pricing, RunInfo, RunOrigin,
};
use crate::spec::kafka_file::PropertyLine;
use crate::spec::options::{FormatArgs, MessageArgs, OutputArgs, PayloadFileArgs, PollArgs};
use crate::spec::prices::StorePrices;
use crate::spec::setting::{Setting, SettingArg};
use crate::spec::store::StoreKind;
use crate::spec::variant::Variant;
use crate::spec::workload::{Payload, Records, RowTable, RowsInfo};
use crate::spec::{PayloadFile, TransportKind};
use s3mq_queue::SubscriptionType;
use s3mq_queue::admin::s3::user_text::redact_secrets;
use s3mq_queue::deltalake_client::deltalake_version;

/// What each rate is run with, and on which store.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct SetupArgs {
    #[command(flatten)]
    pub(crate) run: RunFlags,

    /// How long consumers may take to catch up after the last producer has finished. A run that
    /// takes longer is not sustained, and has no latency. An outage of the store doesn't count
    /// towards this time, but an outage of Kafka does
    #[arg(long, setting = Setting::DrainTimeoutSeconds)]
    drain_timeout_seconds: Seconds,

    #[command(flatten)]
    pub(super) output: OutputArgs,

    #[command(flatten)]
    pub(super) prices: PriceArgs,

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
    pub(super) format: FormatArgs,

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

/// What the variants of a command have read so far. A file is read only once, since it may be a
/// pipe.
#[derive(Default)]
pub(super) struct Inputs {
    texts: TextFiles,
    payloads: BTreeMap<PathBuf, Arc<Rereadable>>,
    kafka_properties: Option<Vec<PropertyLine>>,
    pub(super) injected: Option<InjectedBehavior>,
    pub(super) warnings: Vec<String>,
}

/// The `--payload-file` and its description for the results; empty without that option.
#[derive(Default)]
struct OwnMessages {
    source: Option<Arc<Rereadable>>,
    payload_file: Option<PayloadFile>,
    rows: Option<RowsInfo>,
    zstd_share: Option<f64>,
    records: Option<Records>,
}

impl SetupArgs {
    /// A command with all of these options.
    pub(super) fn definition() -> Command {
        Self::augment_args(Command::new("setup"))
    }

    /// The options in the `matches` of a command. Those that the command lacks get their defaults.
    pub(super) fn given_in(matches: &ArgMatches) -> Result<Self, Failure> {
        let parser = Self::definition().mut_args(definition::with_common_settings);
        let line = options::line_for(&parser, matches);
        let parsed = parser.try_get_matches_from(line);
        parsed
            .and_then(|all| Self::from_arg_matches(&all))
            .map_err(Failure::usage_from)
    }

    /// Validates the flags of one variant, reads the files that they name, and makes its settings.
    pub(super) fn resolve(
        mut self,
        variant: Variant,
        transport: TransportKind,
        inputs: &mut Inputs,
        given: &GivenOptions,
    ) -> Result<VariantSetup, Failure> {
        if self.run.length.is_auto() && self.run.consumer_pause.is_some() {
            return Err(Failure::usage(
                "--consumer-pause pauses halfway through a run, so it can't go with \
                 --duration auto; give a time",
            ));
        }
        // By default, a fleet's tables are in the bucket of its run.
        if let Some(run) = &self.fleet.run
            && self.storage.bucket.is_none()
        {
            self.storage.bucket = run.bucket.clone();
        }
        self.run.keys.check()?;
        let mut spec = self.spec(transport)?;
        self.message.size().map_err(Failure::usage)?;

        let kafka_linger_ms = self.read_kafka_properties(inputs, given)?;
        let table = self.read_schema(&mut inputs.texts)?;
        let OwnMessages {
            source: payload_source,
            payload_file,
            rows,
            zstd_share,
            records,
        } = self.read_payload_file(table.as_ref(), inputs)?;
        spec.topic.message = self.message.clone();
        spec.topic.payload_file = payload_file;
        spec.topic.features.rows = rows;
        let compression_ratio = self.message.compression_ratio;
        let generated_share =
            compression_ratio.map(|ratio| Payload::compressed_share(self.message.bytes(), ratio));
        // This follows the reading of the payload file, which may be in the user's store.
        self.prefer_model_to_store_variables(given);
        let injected = match &mut inputs.injected {
            Some(injected) => injected,
            unread => unread.insert(self.injected()?),
        };
        let price_file = self.prices.read(
            &self.transport.kafka,
            self.run.retention(),
            &mut inputs.texts,
        )?;
        let StorePrices {
            prices,
            priced_store,
        } = price_file
            .for_store(StoreKind::Other)
            .map_err(Failure::runtime_from)?;

        let record_keys = records.as_ref().and_then(|records| records.keys.as_ref());

        let mut info = RunInfo {
            origin: RunOrigin {
                version: VERSION.to_owned(),
                deltalake_version: deltalake_version().to_owned(),
                begun: now(),
                invocation: None,
                variant,
                fit: None,
            },
            tags: self.tags.iter().cloned().collect(),
            environment: Environment {
                build_profile: env!("S3MQ_BUILD_PROFILE").to_owned(),
                store: String::new(),
                store_traits: Default::default(),
                unsigned_payload: false,
                workers: self.fleet.workers,
                store_model: injected.model.as_ref().map(described),
                faults: injected
                    .faults
                    .as_ref()
                    .map(|faults| self.faults.described(faults)),
                delays: String::new(),
                machine: Machine::this(),
                worker_settings: None,
            },
            deadlines: Deadlines {
                requests: self.storage.deadlines,
                drain_timeout_seconds: self.drain_timeout_seconds,
            },
            spec,
            key_stats: record_keys.map(|keys| keys.stats()),
            compression: CompressionEstimates {
                zstd_share: zstd_share.or(generated_share),
                ..CompressionEstimates::default()
            },
            pricing: Pricing {
                prices,
                broker_usd_per_month: self.prices.broker_cost_per_month,
            },
            price_basis: PriceBasis {
                region: None,
                prices_given: price_file.has_store_prices(),
                priced_store,
                kms_per_million: None,
                priced_fit: None,
                kafka_prices: price_file.kafka.clone(),
                kafka_prices_given: price_file.has_kafka,
                kafka_partitions: self.transport.kafka.kafka_partitions,
                kafka_linger_ms,
            },
            goals: Default::default(),
        };
        let partitions = self.transport.kafka.partitions(info.spec.members());
        add_sampled_compression(&mut info, records.as_ref(), partitions.into());
        let mut fit = None;
        if self.run.commit_intervals.is_fit && transport == TransportKind::Delta {
            fit = Some(FitOptions {
                timing: self.timing(),
                length_follows_objective: self.run.length.follows_objective(),
            });
        }
        let config = Config {
            info,
            fit,
            transport_index: 0,
            repetition: None,
            rates: Vec::new(),
            output: self.output.clone(),
            payload_path: payload_source
                .as_ref()
                .map(|source| source.path().to_owned()),
        };
        Ok(VariantSetup {
            config,
            args: self,
            payload_source,
            prices: price_file,
        })
    }

    /// Reads `--kafka-properties`, and returns the `linger.ms` that the user has given.
    fn read_kafka_properties(
        &mut self,
        inputs: &mut Inputs,
        given: &GivenOptions,
    ) -> Result<Option<f64>, Failure> {
        let has_kafka = self.transport.has_kafka();
        let kafka = &mut self.transport.kafka;
        if inputs.kafka_properties.is_none() {
            inputs.kafka_properties = Some(kafka.file_properties()?);
        }
        kafka.read_properties.clone_from(&inputs.kafka_properties);

        // A file may be shared with a bench on Kafka, so its entries cause no warning.
        let is_flag = given.has_flag_for_kafka_properties();
        if is_flag && !has_kafka && kafka.has_more_than_linger() {
            let warning = "Kafka doesn't run, so of its properties only linger.ms counts";
            inputs.warnings.push(warning.to_owned());
        }
        match kafka.linger_ms() {
            // Kafka's client reads more spellings, and names its own mistakes.
            Err(_) if has_kafka => Ok(None),
            linger_ms => linger_ms,
        }
    }

    /// Reads `--schema`, and refuses the options that don't work with rows.
    fn read_schema(&self, files: &mut TextFiles) -> Result<Option<RowTable>, Failure> {
        let Some(table) = self.schema.read(&self.run.keys, files)? else {
            return Ok(None);
        };
        if self.run.preload_versions > 0 {
            return Err(Failure::usage(
                "--preload-versions can't write rows; leave it or --schema out",
            ));
        }
        let subscription = self.run.subscription.each().pop();
        let is_key_shared = subscription
            .is_some_and(|settings| settings.subscription_type == SubscriptionType::KeyShared);
        if self.transport.has_delta() && is_key_shared && table.key.is_none() {
            return Err(Failure::usage(
                "a key_shared subscription of rows needs keys; give --key or --keys",
            ));
        }
        Ok(Some(table))
    }

    /// Reads the file with the user's own messages, if there is one, and sets the message size to
    /// their mean size.
    fn read_payload_file(
        &mut self,
        table: Option<&RowTable>,
        inputs: &mut Inputs,
    ) -> Result<OwnMessages, Failure> {
        let Some(file) = self.own_messages.payload_file.clone() else {
            if let Some(warning) = self.message.repetition_warning(self.format, None) {
                inputs.warnings.push(warning);
            }
            return Ok(OwnMessages::default());
        };

        let source = match inputs.payloads.get(&file) {
            Some(source) => Arc::clone(source),
            None => Arc::new(self.open_payload_file(&file)?),
        };
        inputs.payloads.insert(file.clone(), Arc::clone(&source));
        let records = self.read_records(&file, &source)?;
        let rows = table.map(|table| table.check(&records)).transpose();
        let rows = rows.map_err(|error| given_file::cannot_use("--payload-file", &file, &error))?;
        if let Some(warning) = self.message.repetition_warning(self.format, Some(&records)) {
            inputs.warnings.push(warning);
        }
        inputs.warnings.extend(records.warning());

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
            zstd_share: records.zstd_share(rows.as_ref()),
            rows,
            records: Some(records),
        })
    }

    fn open_payload_file(&self, file: &Path) -> Result<Rereadable, Failure> {
        if let Some(copy) = stored_payload::copy_of(file, &self.storage)? {
            return Ok(copy);
        }
        Rereadable::new(file, Records::MAX_FILE_BYTES)
            .map_err(|error| given_file::cannot_use("--payload-file", file, &error))
    }

    /// Reads the records of the payload file from `source`. An error names the user's `file`.
    pub(super) fn read_records(
        &self,
        file: &Path,
        source: &Rereadable,
    ) -> Result<Records, Failure> {
        Records::read(
            source.path(),
            self.own_messages.payload_format,
            self.run.keys.key.as_deref(),
        )
        .map_err(|error| given_file::cannot_use("--payload-file", file, &error))
    }

    /// Whether the bench uses the embedded store.
    pub(crate) fn is_embedded(&self) -> bool {
        self.transport.has_delta() && self.storage.backend() == BackendArg::Embedded
    }

    /// Whether the answer of a bench with these runs gives its costs in dollars.
    pub(super) fn shows_dollars(&self, info: &RunInfo) -> bool {
        self.transport.has_kafka() || shows_dollars(info, &info.goals)
    }
}
