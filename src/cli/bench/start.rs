//! Connects the transports and the launcher that the options of a bench name.

use std::fs::File;
use std::path::Path;

use rustix::process::{Resource, getrlimit};
use tokio_util::sync::CancellationToken;

use super::embedded::InjectedBehavior;
use super::setup::{Setup, SetupArgs, price, traits_of};
use crate::analysis::Assertion;
use crate::analysis::ownership::next_invocation;
use crate::bench::{Config, Console, OutdatedMark, PreviousResults, Session, Side};
use crate::cli::VERSION;
use crate::cli::storage::{BackendArg, StorageArgs, connect};
use crate::cli::stored_results::report_command;
use crate::compat::formats::upgrade;
use crate::exit::{Failure, interrupted};
use crate::launch::Launcher;
use crate::launch::fleet::Leader;
use crate::launch::local::{Local, StoreFlags};
use crate::model::config::{RunArgs, value_name};
use crate::model::cost::PriceFile;
use crate::model::result::{RunInfo, TransportKind};
use crate::model::store::{StoreKind, StoreTraits};
use crate::model::units::Rate;
use crate::output::console::{keep_stdout_for_json, say_faults, tell};
use crate::output::{lock_directory, prepare_directory};
use crate::system::signals;
use crate::transport::delta::{Tables, fired, floor};
use crate::transport::kafka::Cluster;
use s3mq_queue::storage::{self, Backend, Credentials, LakePath, UploadSettings};
use s3mq_server::Server;

/// What becomes of the results that the output directory already has.
#[derive(Clone, Copy)]
pub(in crate::cli) enum EarlierResults {
    Replaced,
    Resumed,
}

impl Setup {
    /// Connects the transports and the launcher. Fails if the embedded store would not have enough
    /// memory for `rates`.
    pub(in crate::cli) async fn start(
        self,
        rates: &[Rate],
        earlier: EarlierResults,
    ) -> Result<Session, Failure> {
        self.warn_of_repeated_rows(rates);
        let Self {
            mut config,
            args,
            injected,
            prices,
            payload_source,
        } = self;
        let cluster = args.transport.cluster()?;
        let remote = args.remote_store(rates)?;

        let output_dir = config.output.output_dir.clone();
        let output_lock = claim_output_dir(&output_dir)?;
        config.info.invocation = Some(next_invocation(&output_dir, &config.info.begun));
        if args.fleet.run.is_none() {
            enough_files(&config.info.run)?;
        }
        let outdated = match earlier {
            EarlierResults::Replaced => OutdatedMark::set(&output_dir)?,
            EarlierResults::Resumed => OutdatedMark::default(),
        };
        if config.output.json {
            keep_stdout_for_json();
        }
        let stop = signals::watch(false)?;

        // The session exists before its connections do, because ending it takes the mark back if
        // the bench is refused while it connects.
        let mut session = Session {
            sides: Vec::new(),
            launcher: Box::new(Local {
                store: StoreFlags::default(),
                verbose: args.verbose,
            }),
            upgrade,
            has_results: false,
            directories: Vec::new(),
            earlier: PreviousResults::default(),
            outdated,
            given_run: args.run.clone(),
            output_dir,
            stop,
            console: Console::new(args.quiet),
            _output_lock: output_lock,
            _payload: payload_source,
        };
        let connecting =
            args.connect_all(remote, cluster, injected, &prices, &config, &session.stop);
        match Box::pin(connecting).await {
            Ok(connections) => {
                session.sides = connections.sides;
                session.launcher = connections.launcher;
                Ok(session)
            }
            Err(failure) => session.end(Err(failure)).await,
        }
    }
}

/// Creates the output directory. Other benches are kept out of it while the returned file is open.
fn claim_output_dir(directory: &Path) -> Result<File, Failure> {
    prepare_directory(directory).map_err(|error| {
        Failure::usage(format!("cannot write results to --output-dir: {error}"))
    })?;
    lock_directory(directory)
        .map_err(|error| Failure::runtime(format!("cannot use --output-dir: {error}")))
}

/// The transports and the launcher of a bench, ready for its first rate.
struct Connections {
    sides: Vec<Side>,
    launcher: Box<dyn Launcher>,
}

impl SetupArgs {
    /// Connects to the store, the Kafka cluster and the fleet, as far as the bench uses them.
    async fn connect_all(
        &self,
        remote: Option<storage::Config>,
        cluster: Option<Cluster>,
        injected: InjectedBehavior,
        prices: &PriceFile,
        config: &Config,
        stop: &CancellationToken,
    ) -> Result<Connections, Failure> {
        let mut sides = Vec::new();
        let mut store_flags = StoreFlags::default();
        if self.transport.has_delta() {
            let connecting = self.delta(remote.clone(), injected, prices, config.clone(), stop);
            let (side, flags) = Box::pin(connecting).await?;
            sides.push(side);
            store_flags = flags;
        }
        if let Some(cluster) = &cluster {
            let connecting = self.kafka(cluster, config.clone());
            let side = stop
                .run_until_cancelled(connecting)
                .await
                .ok_or_else(interrupted)??;
            sides.push(side);
            store_flags.environment.extend(cluster.child_environment());
        }

        let launcher: Box<dyn Launcher> = match (&self.fleet.run, remote) {
            (Some(run), Some(remote)) => {
                Box::new(self.assemble_fleet(run, remote, config, stop).await?)
            }
            _ => Box::new(Local {
                store: store_flags,
                verbose: self.verbose,
            }),
        };
        Ok(Connections { sides, launcher })
    }

    /// Waits until the workers have joined `run`, and returns the launcher that uses them.
    async fn assemble_fleet(
        &self,
        run: &LakePath,
        store: storage::Config,
        config: &Config,
        stop: &CancellationToken,
    ) -> Result<Leader, Failure> {
        let connecting = Box::pin(connect(
            store,
            &run.prefix,
            self.storage.create_bucket,
            |_| {},
        ));
        let store = stop
            .run_until_cancelled(connecting)
            .await
            .ok_or_else(interrupted)??;
        let report = report_command(store.config(), &run.prefix);
        let leader = Leader::assemble(
            store,
            &self.fleet,
            &config.info,
            config.payload_path.as_deref(),
            self.transport.has_kafka(),
            stop,
        )
        .await?;
        Ok(leader.reported_by(report))
    }

    /// The configuration of the store; `None` if the bench uses the embedded store or no store.
    fn remote_store(&self, rates: &[Rate]) -> Result<Option<storage::Config>, Failure> {
        if let Some(run) = &self.fleet.run {
            return self.storage.resolve_lake(run).map(Some);
        }
        if self.is_embedded() {
            self.storage.refuse_other_store()?;
            self.refuse_too_much_memory(rates)?;
            return Ok(None);
        }
        self.transport
            .has_delta()
            .then(|| self.storage.resolve(None))
            .transpose()
    }

    /// Starts the embedded store, or connects to the `remote` one.
    async fn delta(
        &self,
        remote: Option<storage::Config>,
        injected: InjectedBehavior,
        prices: &PriceFile,
        mut config: Config,
        stop: &CancellationToken,
    ) -> Result<(Side, StoreFlags), Failure> {
        let info = &mut config.info;
        let uploads = UploadSettings::from_env()
            .map_err(Failure::usage)?
            .describe();
        let (store, server) = match remote {
            Some(store) => (store, None),
            None => {
                let server = self.embedded_server(injected).await?;
                (self.embedded_store(&server)?, Some(server))
            }
        };
        let backend = value_name(&self.storage.backend());
        let with_injected = |place: String| {
            let described: Vec<_> = std::iter::once(place)
                .chain(uploads.clone())
                .chain(info.injected())
                .collect();
            described.join(", ")
        };
        tell(&format!(
            "s3mq {VERSION}, {backend} store: {}",
            with_injected(store.describe())
        ));
        // The address of the embedded store says nothing about it, so where it keeps objects is
        // noted instead.
        let place = match (&server, &self.data_dir) {
            (None, _) => store.describe(),
            (Some(_), None) => "in memory".to_owned(),
            (Some(_), Some(_)) => "in files".to_owned(),
        };
        info.store = format!("{backend}, {}", with_injected(place));
        let placed = match server {
            Some(_) => StoreTraits {
                kind: StoreKind::Embedded,
                ..StoreTraits::default()
            },
            None => traits_of(&store),
        };
        let configured = StoreTraits {
            is_modelled: info.store_model.is_some(),
            has_faults: info.faults.is_some(),
            ..placed
        };
        info.unsigned_payload = store.unsigned_payload();
        let (flags, prefix) = (self.store_flags(&store), &self.output.prefix);

        let address = store.clone();
        let connecting = connect(store, prefix, self.storage.create_bucket, |_| {});
        let connected = stop
            .run_until_cancelled(connecting)
            .await
            .ok_or_else(interrupted)?;
        let faults = || {
            fired(
                server
                    .as_ref()
                    .map(Server::fault_counts)
                    .unwrap_or_default(),
            )
        };
        let store = connected
            .inspect_err(|_| say_faults("before the first rate: ", &faults()))?
            .with_hedging(info.hedging);
        let traits = || configured.with_header(store.server().as_deref());
        // These requests would use up faults that are meant for the run.
        if !traits().has_faults {
            config.round_trips_us = floor::measure(&store, prefix, stop).await;
        }
        // The connection knows the store's `Server` header once it has had an answer.
        info.store_traits = traits();
        let header = store.server();
        price(
            info,
            prices,
            Some(&address),
            header.as_deref(),
            store.calls_kms(),
        )?;
        Ok((
            Side {
                config,
                transport: Box::new(Tables::new(store, prefix.clone(), server)),
            },
            flags,
        ))
    }

    /// The flags and secrets that make the children use this store.
    fn store_flags(&self, store: &storage::Config) -> StoreFlags {
        // To the roles, the embedded store is an S3 server like any other.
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

    async fn kafka(&self, cluster: &Cluster, config: Config) -> Result<Side, Failure> {
        let RunInfo {
            run,
            objective,
            broker_usd_per_month,
            ..
        } = &config.info;
        let limits_cost = |text: &String| {
            text.parse::<Assertion>()
                .is_ok_and(|one| one.max_usd().is_some())
        };
        if broker_usd_per_month.is_none() && objective.iter().any(limits_cost) {
            return Err(Failure::usage(
                "the objective limits the cost, and Kafka's estimate lacks its machines; give --broker-cost-per-month",
            ));
        }
        if run.processes.consumers > 1 && run.subscription.has_standbys() {
            return Err(Failure::usage(
                "a consumer group of Kafka shares the messages; give --subscription-type shared or key_shared",
            ));
        }
        tell(&format!("s3mq {VERSION}, {}", cluster.describe()));
        // If Delta runs too, Kafka takes over its warm-up and measured time, so that both measure
        // the same messages.
        let RunArgs {
            warmup_seconds,
            measured_seconds,
            ..
        } = config.info.run;
        let run = self
            .run
            .clone()
            .validated(TransportKind::Kafka)
            .map_err(Failure::usage)?;
        let run = RunArgs {
            warmup_seconds,
            measured_seconds,
            ..run
        };
        // Kafka gets rows as JSON.
        let mut info = RunInfo {
            run,
            store: cluster.describe(),
            rows: None,
            ..config.info
        };
        (info.store_model, info.faults, info.delays) = Default::default();
        let (kafka, transport) = cluster.open(&info, config.output.keep_data).await?;
        Ok(Side {
            config: Config {
                info: RunInfo {
                    kafka: Some(kafka),
                    ..info
                },
                ..config
            },
            transport,
        })
    }
}

/// Open files that a bench needs at least for each process: its pipes, result files and
/// connections.
const MIN_FILES_A_PROCESS: u64 = 32;

fn enough_files(run: &RunArgs) -> Result<(), Failure> {
    let needed = MIN_FILES_A_PROCESS * u64::from(run.processes.producers + run.all_consumers());
    match getrlimit(Resource::Nofile).current {
        Some(files) if files < needed => Err(Failure::runtime(format!(
            "this process may have {files} files open, and this bench needs {needed}; raise the limit (ulimit -n)"
        ))),
        _ => Ok(()),
    }
}
