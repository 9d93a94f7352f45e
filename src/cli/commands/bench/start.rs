//! Connects the transports and the launcher that the options of a bench name.

use std::fs::File;
use std::path::Path;

use rustix::process::{Resource, getrlimit};
use tokio_util::sync::CancellationToken;

use super::SetupArgs;
use super::setup::{Setup, VariantSetup};
use crate::base::exit::Failure;
use crate::cli::VERSION;
use crate::cli::flags::stored_results::report_command;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::secrets::redact_message;
use crate::cli::storage::connect;
use crate::console::process::signals;
use crate::console::terminal::{eprint_warning, print_wrapped, reserve_stdout_for_json};
use crate::results::files::ownership::next_invocation;
use crate::results::files::{lock_directory, prepare_directory};
use crate::results::hosts::StoreAccess;
use crate::results::record::CommandKind;
use crate::run::bench::sweep::SweepOptions;
use crate::run::bench::{Beginning, BenchError, Config, Console, Recorder, Session};
use crate::run::launch::Launcher;
use crate::run::launch::fleet::Leader;
use crate::run::launch::local::{Local, StoreFlags};
use crate::spec::options::{CommitInterval, MAX_LOCAL_PROCESSES};
use crate::spec::setting::Setting;
use crate::spec::{RunSpec, TransportKind};
use crate::transport::Transport;
use crate::transport::kafka::Cluster;
use s3mq_queue::storage::{self, LakePath};

/// What a session is started for.
pub(crate) enum Purpose {
    Bench(SweepOptions),
    /// `capacity`, which plans its runs once it is connected.
    Capacity,
}

impl Setup {
    /// Begins the command's record, and connects the transports and the launcher.
    pub(crate) async fn start(
        mut self,
        purpose: Purpose,
        given: &GivenOptions,
    ) -> Result<Session, Failure> {
        let args = self.args().clone();
        let cluster = args.transport.cluster()?;
        self.check_each(VariantSetup::check_limits)?;
        self.warn_of_repeated_records();
        if args.output.keep_data && self.on_delta().count() > 1 {
            eprint_warning(
                "the variants reuse their queues, so --keep-data keeps only the last variant's messages",
            );
        }
        let remote = args.remote_store()?;

        let output_lock = claim_output_dir(&args.output.output_dir)?;
        if args.output.json {
            reserve_stdout_for_json();
        }
        let stop = signals::stop_token()?;
        self.assign_invocation();
        let mut recorder = self.begin_record(purpose).map_err(BenchError::Results)?;
        recorder.set_dropped_settings(&given.dropped);

        let connecting = self.connect_all(remote, cluster, given, &stop);
        let connections = match Box::pin(connecting).await {
            Ok(connections) => connections,
            Err(failure) => {
                // If this fails too, the record only lacks its ending.
                let _ = recorder.end(Some(&failure));
                return Err(failure);
            }
        };

        Ok(Session {
            variants: self.configs(),
            transports: connections.transports,
            launcher: connections.launcher,
            recorder,
            given_timing: args.timing(),
            stop,
            console: Console::new(args.quiet),
            _output_lock: output_lock,
            _payloads: self
                .variants
                .into_iter()
                .filter_map(|variant| variant.payload_source)
                .collect(),
        })
    }

    pub(crate) fn configs(&self) -> Vec<Config> {
        self.variants
            .iter()
            .map(|variant| variant.config.clone())
            .collect()
    }

    /// Marks all variants as parts of one new invocation.
    fn assign_invocation(&mut self) {
        let begun = self.config().info.origin.begun.clone();
        let mut invocation = next_invocation(&self.config().output.output_dir, &begun);
        let intervals = CommitInterval::sorted(
            self.on_delta()
                .filter_map(|variant| variant.config.info.spec.commit_interval()),
        );
        if intervals.len() > 1 {
            invocation.commit_intervals = intervals;
        }
        for VariantSetup { config, .. } in &mut self.variants {
            config.info.origin.begun.clone_from(&begun);
            config.info.origin.invocation = Some(invocation.clone());
        }
    }

    /// Moves earlier results away and writes the record before anything can fail, so that those
    /// results aren't mistaken for this command's. A resumed bench has to read them first.
    fn begin_record(&self, purpose: Purpose) -> std::io::Result<Recorder> {
        let mut recorder;
        match purpose {
            Purpose::Capacity => {
                recorder = Recorder::new(CommandKind::Capacity, self.config(), redact_message);
                recorder.make_room(Beginning::New)?;
                recorder.save()?;
            }
            Purpose::Bench(options) => {
                recorder = Recorder::new(CommandKind::Bench, self.config(), redact_message);
                if !options.resumes {
                    recorder.plan(&options.sweeps_of(&self.configs()));
                    recorder.make_room(Beginning::New)?;
                    recorder.save()?;
                }
            }
        }
        Ok(recorder)
    }

    /// Connects to the store, the Kafka cluster and the fleet, as far as the command uses them. The
    /// variants on Delta share the first transport, while each variant on Kafka has its own.
    async fn connect_all(
        &mut self,
        remote: Option<storage::Config>,
        cluster: Option<Cluster>,
        given: &GivenOptions,
        stop: &CancellationToken,
    ) -> Result<Connections, Failure> {
        let args = self.args().clone();
        let config = self.config().clone();
        let (on_delta, on_kafka): (Vec<_>, Vec<_>) = self
            .variants
            .iter_mut()
            .partition(|variant| variant.config.info.spec.transport() == TransportKind::Delta);

        let mut transports: Vec<Box<dyn Transport>> = Vec::new();
        let mut store_flags = StoreFlags::default();
        let mut store = None;
        if let Some(first) = on_delta.first() {
            let injected = std::mem::take(&mut self.injected);
            let connecting = args.connect_delta(remote.clone(), injected, &first.config.info, stop);
            let (tables, connected) = Box::pin(connecting).await?;
            transports.push(Box::new(tables));
            store_flags = connected.flags.clone();
            store = Some(connected);
        }
        if let Some(cluster) = &cluster {
            print_wrapped(&format!("s3mq {VERSION}, {}", cluster.describe()));
            for variant in on_kafka {
                variant.config.transport_index = transports.len();
                transports.push(unless_interrupted(stop, variant.connect_kafka(cluster)).await?);
            }
            store_flags.environment.extend(cluster.child_environment());
        }

        let launcher: Box<dyn Launcher> = match (&args.fleet.run, remote) {
            (Some(run), Some(remote)) => Box::new(
                args.assemble_fleet(run, remote, &config, given, stop)
                    .await?,
            ),
            _ => {
                let mut access = StoreAccess::default();
                if let Some(store) = &store {
                    access = store.measure_access(&args.output.prefix, stop).await;
                }
                Box::new(Local::new(store_flags, access, args.verbose))
            }
        };
        if let Some(store) = &store {
            for variant in on_delta {
                if let Err(failure) = store.describe(variant, &launcher.store_access()) {
                    launcher.end().await;
                    return Err(failure);
                }
            }
        }
        for variant in &mut self.variants {
            variant.config.info.environment.worker_settings =
                launcher.worker_settings(variant.config.info.spec.transport());
        }
        Ok(Connections {
            transports,
            launcher,
        })
    }
}

impl VariantSetup {
    /// Checks that this host or the fleet can run the variant. A plan starts no processes, so it
    /// skips this check.
    fn check_limits(&self) -> Result<(), Failure> {
        let info = &self.config.info;
        if let Some(rows) = info.spec.rows() {
            self.args.schema.check_size_for_child(&rows.table)?;
        }
        if self.args.fleet.run.is_some() {
            if info.origin.variant.get(Setting::PayloadFile).is_some() {
                return Err(Failure::usage(
                    "workers get only one --payload-file; run a bench for each file",
                ));
            }
            return Ok(());
        }
        info.spec.check_processes(MAX_LOCAL_PROCESSES)?;
        if self.args.is_embedded() {
            self.args.storage.refuse_other_store()?;
            self.args.refuse_too_much_memory(&self.config.rates)?;
        }
        check_open_file_limit(&info.spec)
    }
}

/// Creates the output directory, and locks it against other benches until the returned file is
/// closed.
fn claim_output_dir(directory: &Path) -> Result<File, Failure> {
    prepare_directory(directory).map_err(|error| {
        Failure::usage(format!("cannot write results to --output-dir: {error}"))
    })?;
    lock_directory(directory)
        .map_err(|error| Failure::runtime(format!("cannot use --output-dir: {error}")))
}

/// The transports and the launcher of a bench, ready for its first rate.
struct Connections {
    transports: Vec<Box<dyn Transport>>,
    launcher: Box<dyn Launcher>,
}

impl SetupArgs {
    /// Waits until the workers have joined `run`, and returns the launcher that uses them.
    async fn assemble_fleet(
        &self,
        run: &LakePath,
        store: storage::Config,
        config: &Config,
        given: &GivenOptions,
        stop: &CancellationToken,
    ) -> Result<Leader, Failure> {
        let connecting = Box::pin(connect(
            store,
            &run.prefix,
            self.storage.create_bucket,
            |_| {},
        ));
        let store = unless_interrupted(stop, connecting).await?;

        let report = report_command(store.config(), &run.prefix, given);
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
    pub(super) fn remote_store(&self) -> Result<Option<storage::Config>, Failure> {
        if let Some(run) = &self.fleet.run {
            return self.storage.resolve_lake(run).map(Some);
        }
        if self.is_embedded() || !self.transport.has_delta() {
            return Ok(None);
        }
        self.storage.resolve(None).map(Some)
    }
}

/// The minimum number of files that a bench opens for each process: its pipes, result files and
/// connections.
const MIN_FILES_PER_PROCESS: u64 = 32;

/// Fails if this process may not open enough files for the producers and consumers of `run`.
fn check_open_file_limit(spec: &RunSpec) -> Result<(), Failure> {
    let needed = MIN_FILES_PER_PROCESS * u64::from(spec.topic.producers + spec.all_consumers());
    match getrlimit(Resource::Nofile).current {
        Some(files) if files < needed => Err(Failure::runtime(format!(
            "this process may have {files} files open, and this bench needs {needed}; raise the \
             limit (ulimit -n)"
        ))),
        _ => Ok(()),
    }
}
