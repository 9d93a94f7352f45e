//! A command whose variants are all valid. No request has been sent to its store yet.

use std::sync::Arc;

use super::embedded::InjectedBehavior;
use super::prices::{KnownStore, record_prices};
use super::setup_args::Inputs;
use super::variants::{VariantArgs, with_variant_name};
use super::{ObjectiveArgs, SetupArgs};
use crate::base::exit::Failure;
use crate::base::input::Rereadable;
use crate::base::units::Rate;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::storage::BackendArg;
use crate::cli::store_access::traits_of;
use crate::console::terminal::eprint_warning;
use crate::cost::Deployment;
use crate::cost::plan::Plan;
use crate::judge::fit::{Fit, Fitter};
use crate::run::bench::{Config, duration};
use crate::spec::TransportKind;
use crate::spec::assertion::Assertion;
use crate::spec::kafka::Property;
use crate::spec::prices::PriceFile;
use crate::spec::variant::distinct;
use crate::spec::workload::Records;
use s3mq_queue::DataCompression;
use s3mq_queue::storage::UploadSettings;

pub(crate) struct Setup {
    /// There is at least one variant.
    pub(super) variants: Vec<VariantSetup>,
    pub(super) injected: InjectedBehavior,
}

pub(super) struct VariantSetup {
    /// The settings. [`Setup::start`] adds the description of the store or the cluster.
    pub(super) config: Config,
    pub(super) args: SetupArgs,
    pub(super) prices: PriceFile,
    /// Where the producers read the payload file.
    pub(super) payload_source: Option<Arc<Rereadable>>,
}

impl Setup {
    /// Validates the flags of all variants, and reads the files that they name.
    pub(crate) fn new(all_args: Vec<VariantArgs>, given: &GivenOptions) -> Result<Self, Failure> {
        let mut inputs = Inputs::default();
        let mut variants = Vec::new();
        for VariantArgs {
            variant,
            transport,
            args,
        } in all_args
        {
            let resolved = args.resolve(variant.clone(), transport, &mut inputs, given);
            variants.push(resolved.map_err(|failure| with_variant_name(&variant, failure))?);
        }
        if !variants.iter().any(VariantSetup::compresses) {
            let message = &variants[0].args.message;
            inputs.warnings.extend(message.unused_ratio_warning());
        }
        for warning in distinct(inputs.warnings) {
            eprint_warning(&warning);
        }
        Ok(Self {
            variants,
            injected: inputs.injected.unwrap_or_default(),
        })
    }

    /// The flags of the first variant. All variants have the same store, fleet and output.
    pub(crate) fn args(&self) -> &SetupArgs {
        &self.variants[0].args
    }

    /// The settings of the first variant.
    pub(crate) fn config(&self) -> &Config {
        &self.variants[0].config
    }

    /// Gives all variants their rates and their objective.
    pub(crate) fn set_goals(&mut self, rates: &[Rate], objective: &ObjectiveArgs) {
        for VariantSetup { config, .. } in &mut self.variants {
            config.rates = rates.to_vec();
            config.info.goals.objective = objective.all().iter().map(Assertion::to_text).collect();
            config.info.goals.asserted = objective
                .asserted()
                .iter()
                .map(Assertion::to_text)
                .collect();
        }
    }

    /// Checks each variant, and names the one that fails. The last comes first, because the longest
    /// commit interval needs the longest run.
    pub(super) fn check_each(
        &self,
        check: impl Fn(&VariantSetup) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for variant in self.variants.iter().rev() {
            check(variant).map_err(|failure| {
                with_variant_name(&variant.config.info.origin.variant, failure)
            })?;
        }
        Ok(())
    }

    /// Fails if the runs of some variant could not meet the objective.
    pub(super) fn check_objective(&self, objective: &ObjectiveArgs) -> Result<(), Failure> {
        let rates = &self.config().rates;
        self.check_each(|variant| objective.check(&variant.config.info.spec, rates))
    }

    /// Calculates what each variant on Delta would send, store and cost.
    pub(super) fn plans(&self, objective: &[Assertion]) -> Result<Vec<Plan>, Failure> {
        let rates = &self.config().rates;
        self.check_each(|variant| duration::check_rates(rates, &variant.config.info.spec))?;
        let limits: Vec<_> = objective
            .iter()
            .filter_map(Assertion::latency_limit)
            .collect();

        let mut plans = Vec::new();
        for variant in &self.variants {
            let info = &variant.config.info;
            if let Some(table) = info.spec.table() {
                let records = variant.records()?;
                let plan = Plan::new(info, table, records.as_ref(), rates, &limits);
                plans.push(plan.map_err(Failure::usage_from)?);
            }
        }
        Ok(plans)
    }

    pub(super) fn on_delta(&self) -> impl Iterator<Item = &VariantSetup> {
        self.variants
            .iter()
            .filter(|variant| variant.config.info.spec.transport() == TransportKind::Delta)
    }

    /// A rate is never billed above itself, so such an average changes no bill.
    pub(crate) fn warn_of_average_above(&self, highest: Rate) {
        if let Some(average) = self.config().info.spec.topic.average_rate
            && average > highest
        {
            eprint_warning(&format!(
                "--average-rate {} has no effect, since it is above the highest rate, {}; give \
                 your peak as the rate",
                average.grouped(),
                highest.grouped()
            ));
        }
    }

    /// Warns if the highest rate needs more different records than the payload file has.
    pub(super) fn warn_of_repeated_records(&self) {
        let warnings = self
            .variants
            .iter()
            .filter_map(|VariantSetup { config, .. }| {
                Deployment::of_run(&config.info)?.repeated_records(*config.rates.last()?)
            });
        for warning in distinct(warnings) {
            eprint_warning(&warning);
        }
    }
}

impl VariantSetup {
    /// Whether the producers of the store or of Kafka get a codec.
    fn compresses(&self) -> bool {
        let transport = &self.args.transport;
        let mut properties = transport.kafka.all_properties();
        self.args.format.data_compression != DataCompression::None
            || (transport.has_kafka() && properties.any(Property::sets_codec))
    }

    /// The user's own messages, if there are any.
    pub(super) fn records(&self) -> Result<Option<Records>, Failure> {
        match (
            &self.config.info.spec.topic.payload_file,
            &self.payload_source,
        ) {
            (Some(payload), Some(source)) => {
                self.args.read_records(&payload.file, source).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Takes the commit interval from the store's model, if it is to be fitted. `without_model`
    /// decides if there is no model.
    pub(super) fn calculate_fit(
        &mut self,
        without_model: impl Fn(&Fitter) -> Result<Fit, Failure>,
    ) -> Result<(), Failure> {
        let Config { info, rates, .. } = &self.config;
        let (Some(options), Some(fitter)) = (self.config.fit, Fitter::new(info, rates)) else {
            return Ok(());
        };
        let model = info.environment.store_model.as_ref();
        let fit = match model.and_then(|model| fitter.on_model(model, info)) {
            Some(fit) => fit,
            None => without_model(&fitter)?,
        };
        self.config = options.apply(&self.config, fit)?;
        Ok(())
    }

    /// Records the prices that a bench would use, without contacting the store. The store is
    /// identified from the options and environment variables alone.
    pub(super) fn price_without_requests(&mut self) -> Result<(), Failure> {
        let fleet_run = self.args.fleet.run.as_ref();
        let bucket = fleet_run.and_then(|run| run.bucket.as_deref());
        let store = self.args.storage.resolve(bucket).ok();
        let info = &mut self.config.info;
        info.environment.store_traits = store.as_ref().map(traits_of).unwrap_or_default();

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
            && info.environment.store_model.is_none()
        {
            info.environment.store_traits.kind = info.price_basis.priced_store.unwrap_or_default();
        }
        Ok(())
    }
}
