//! The Delta side of a bench: connects to its store, and describes that store for the results.

use tokio_util::sync::CancellationToken;

use super::SetupArgs;
use super::embedded::InjectedBehavior;
use super::prices::{KnownStore, record_prices};
use super::setup::VariantSetup;
use crate::base::exit::{Failure, interrupted};
use crate::cli::VERSION;
use crate::cli::flags::store_model::{described, read_model};
use crate::cli::storage::{BackendArg, StorageArgs, connect};
use crate::cli::store_access::{measure_access, traits_of};
use crate::console::terminal::{print_faults, print_wrapped};
use crate::cost::Tariff;
use crate::judge::fit::Fitter;
use crate::results::hosts::StoreAccess;
use crate::run::bench::Config;
use crate::run::launch::local::StoreFlags;
use crate::spec::info::{PricedFit, RunInfo};
use crate::spec::options::value_name;
use crate::spec::store::{StoreKind, StoreTraits};
use crate::transport::delta::{Tables, fault_counts};
use s3mq_queue::storage::{self, Backend, Credentials, Prefix, Store, UploadSettings};
use s3mq_server::Server;

/// The store of a bench, once it is connected.
pub(super) struct ConnectedStore {
    store: Store,
    traits: StoreTraits,
    /// The store's backend and address, for the results.
    description: String,
    pub(super) flags: StoreFlags,
}

impl ConnectedStore {
    pub(super) async fn measure_access(
        &self,
        prefix: &Prefix,
        stop: &CancellationToken,
    ) -> StoreAccess {
        measure_access(&self.store, self.traits, prefix, stop).await
    }

    /// Describes the store in the settings of a `variant`, as the `hosts` of producers reach it.
    pub(super) fn describe(
        &self,
        variant: &mut VariantSetup,
        hosts: &[&StoreAccess],
    ) -> Result<(), Failure> {
        let info = &mut variant.config.info;
        info.environment.store.clone_from(&self.description);

        let server_header = self.store.server();
        info.environment.store_traits = self.traits.with_header(server_header.as_deref());
        info.environment.store_traits.is_on_loopback = hosts.iter().all(|host| host.is_on_loopback);
        info.environment.unsigned_payload = hosts.iter().all(|host| host.unsigned_payload);

        let known = KnownStore {
            config: Some(self.store.config()),
            server_header: server_header.as_deref(),
            calls_kms: hosts.iter().any(|host| host.calls_kms),
        };
        record_prices(info, &variant.prices, &known)?;

        if variant.args.shows_dollars(info) {
            let priced_fit = fit_on_priced_store(&variant.config)?;
            variant.config.info.price_basis.priced_fit = priced_fit;
        }
        Ok(())
    }
}

/// The settings that the store whose prices are shown would need, by its model. A fit to a
/// faster store is longer, so its bill would be too low for the priced store.
fn fit_on_priced_store(config: &Config) -> Result<Option<PricedFit>, Failure> {
    let info = &config.info;
    let tariff = Tariff::new(info);
    if config.fit.is_none() || tariff.is_on_priced_store {
        return Ok(None);
    }
    let Some(name) = tariff.priced_store.and_then(StoreKind::model) else {
        return Ok(None);
    };
    let model = read_model(name).map_err(Failure::runtime)?;
    let fitter = Fitter::new(info, &config.rates);
    Ok(fitter.and_then(|fitter| fitter.on_priced_store(&described(&model), info)))
}

impl SetupArgs {
    /// Starts the embedded store, or connects to the `remote` one.
    pub(super) async fn connect_delta(
        &self,
        remote: Option<storage::Config>,
        injected: InjectedBehavior,
        info: &RunInfo,
        stop: &CancellationToken,
    ) -> Result<(Tables, ConnectedStore), Failure> {
        let uploads = UploadSettings::from_env().map_err(Failure::usage)?;
        let (store_config, server) = match remote {
            Some(store_config) => (store_config, None),
            None => {
                let server = self.embedded_server(injected).await?;
                (self.embedded_store(&server)?, Some(server))
            }
        };

        let description = self.announce_store(info, &store_config, server.as_ref(), &uploads);
        let traits = configured_traits(info, &store_config, server.as_ref());
        let flags = self.store_flags(&store_config);

        let prefix = &self.output.prefix;
        let connecting = connect(
            store_config.clone(),
            prefix,
            self.storage.create_bucket,
            |_| {},
        );
        let Some(connected) = stop.run_until_cancelled(connecting).await else {
            return Err(interrupted());
        };
        if connected.is_err()
            && let Some(server) = &server
        {
            print_faults(
                "before the first rate: ",
                &fault_counts(server.fault_counts()),
            );
        }
        let store = connected?.with_hedging(info.spec.hedges());

        let tables = Tables::new(store.clone(), prefix.clone(), server);
        let connected = ConnectedStore {
            store,
            traits,
            description,
            flags,
        };
        Ok((tables, connected))
    }

    /// Prints which store the bench uses, and returns its description for the results.
    fn announce_store(
        &self,
        info: &RunInfo,
        store: &storage::Config,
        embedded: Option<&Server>,
        uploads: &UploadSettings,
    ) -> String {
        let backend = value_name(&self.storage.backend());
        let address = store.describe();
        let mut notes = String::new();
        for note in uploads.describe().into_iter().chain(info.injected()) {
            notes += &format!(", {note}");
        }
        let mut kind = backend.to_string();
        if embedded.is_some() && info.environment.store_model.is_some() {
            kind = "simulated".to_owned();
        }
        print_wrapped(&format!("s3mq {VERSION}, {kind} store: {address}{notes}"));

        // For the embedded store, the results record where it keeps objects instead of its address,
        // which is of no use to a reader.
        let place = match (embedded, &self.data_dir) {
            (None, _) => address.as_str(),
            (Some(_), None) => "in memory",
            (Some(_), Some(_)) => "in files",
        };
        format!("{backend}, {place}{notes}")
    }

    /// The flags and secrets that make the children use this store.
    fn store_flags(&self, store: &storage::Config) -> StoreFlags {
        // Child processes connect to the embedded store as they would to MinIO.
        let s3_backend = if store.backend == Backend::S3 {
            BackendArg::S3
        } else {
            BackendArg::Minio
        };
        let storage = StorageArgs {
            s3_backend: Some(s3_backend),
            endpoint: store
                .endpoint
                .as_ref()
                .map(|endpoint| endpoint.as_str().to_owned()),
            bucket: Some(store.bucket.clone()),
            region: Some(store.region.clone()),
            addressing: Some(store.addressing),
            ..self.storage.clone()
        };

        let mut environment = Vec::new();
        if let Credentials::Static {
            access_key,
            secret_key,
        } = &store.credentials
        {
            let prefix = if store.backend == Backend::S3 {
                "AWS_S3"
            } else {
                "MINIO_S3"
            };
            environment.push((format!("{prefix}_ACCESS_KEY"), access_key.clone()));
            environment.push((format!("{prefix}_SECRET_ACCESS_KEY"), secret_key.clone()));
        }
        StoreFlags {
            flags: storage.flags(),
            environment,
        }
    }
}

/// The traits of the store that are known before it has answered a request.
fn configured_traits(
    info: &RunInfo,
    store: &storage::Config,
    embedded: Option<&Server>,
) -> StoreTraits {
    let mut traits = match embedded {
        Some(_) => StoreTraits {
            kind: StoreKind::Embedded,
            ..StoreTraits::default()
        },
        None => traits_of(store),
    };
    traits.is_modelled = info.environment.store_model.is_some();
    traits.has_faults = info.environment.faults.is_some();
    traits
}
