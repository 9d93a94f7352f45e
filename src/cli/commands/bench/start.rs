//! Connects the transports and the launcher that the options of a bench name.

use std::fs::File;
use std::path::Path;

use rustix::process::{Resource, getrlimit};
use tokio_util::sync::CancellationToken;

use super::embedded::InjectedBehavior;
use super::setup::{Setup, SetupArgs};
use crate::analysis::ownership::next_invocation;
use crate::bench::{Config, Console, OutdatedMark, PreviousResults, Session, Side};
use crate::cli::flags::stored_results::report_command;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::connect;
use crate::compat::formats::upgrade;
use crate::exit::Failure;
use crate::launch::Launcher;
use crate::launch::fleet::Leader;
use crate::launch::local::{Local, StoreFlags};
use crate::model::config::MAX_LOCAL_PROCESSES;
use crate::model::cost::PriceFile;
use crate::model::run::RunSettings;
use crate::model::units::Rate;
use crate::output::console::reserve_stdout_for_json;
use crate::output::{lock_directory, prepare_directory};
use crate::system::signals;
use crate::transport::kafka::Cluster;
use s3mq_queue::storage::{self, LakePath};

/// How to treat existing results in the output directory.
#[derive(Clone, Copy)]
pub(crate) enum EarlierResults {
    Replaced,
    Resumed,
}

impl Setup {
    /// Connects the transports and the launcher. Fails if the embedded store would not have enough
    /// memory for `rates`.
    pub(crate) async fn start(
        self,
        rates: &[Rate],
        earlier: EarlierResults,
    ) -> Result<Session, Failure> {
        self.check_process_limits()?;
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
            check_open_file_limit(&config.info.run)?;
        }
        let mut outdated = match earlier {
            EarlierResults::Replaced => OutdatedMark::set(&output_dir)?,
            EarlierResults::Resumed => OutdatedMark::default(),
        };
        if config.output.json {
            reserve_stdout_for_json();
        }
        let stop = signals::stop_token()?;

        let connecting = args.connect_all(remote, cluster, injected, &prices, &config, &stop);
        let connections = match Box::pin(connecting).await {
            Ok(connections) => connections,
            Err(failure) => {
                outdated.take_back_if_refused(&failure);
                return Err(failure);
            }
        };

        Ok(Session {
            sides: connections.sides,
            launcher: connections.launcher,
            upgrade,
            has_results: false,
            directories: Vec::new(),
            earlier: PreviousResults::default(),
            outdated,
            given_timing: args.run.timing(),
            given_poll_interval_ms: args.poll.poll_interval_ms,
            output_dir,
            stop,
            console: Console::new(args.quiet),
            _output_lock: output_lock,
            _payload: payload_source,
        })
    }

    /// Checks the limits on the number of child processes and on the size of the schema passed to
    /// them. A plan starts no processes, so it skips this check.
    fn check_process_limits(&self) -> Result<(), Failure> {
        let info = &self.config.info;
        if self.args.fleet.run.is_none() {
            info.run.check_processes(MAX_LOCAL_PROCESSES)?;
        }
        if let Some(rows) = &info.rows {
            self.args.schema.check_size_for_child(&rows.table)?;
        }
        Ok(())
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
            let connecting =
                self.connect_delta(remote.clone(), injected, prices, config.clone(), stop);
            let (side, flags) = Box::pin(connecting).await?;
            sides.push(side);
            store_flags = flags;
        }
        if let Some(cluster) = &cluster {
            let connecting = self.connect_kafka(cluster, config.clone());
            let side = unless_interrupted(stop, connecting).await?;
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
        let store = unless_interrupted(stop, connecting).await?;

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
        if !self.transport.has_delta() {
            return Ok(None);
        }
        self.storage.resolve(None).map(Some)
    }
}

/// The minimum number of files that a bench opens for each process: its pipes, result files and
/// connections.
const MIN_FILES_PER_PROCESS: u64 = 32;

/// Fails if this process may not open enough files for the producers and consumers of `run`.
fn check_open_file_limit(run: &RunSettings) -> Result<(), Failure> {
    let needed = MIN_FILES_PER_PROCESS * u64::from(run.producers + run.all_consumers());
    match getrlimit(Resource::Nofile).current {
        Some(files) if files < needed => Err(Failure::runtime(format!(
            "this process may have {files} files open, and this bench needs {needed}; raise the \
             limit (ulimit -n)"
        ))),
        _ => Ok(()),
    }
}
