//! What producers, consumers and preloads have in common: the flags of their process, and how they
//! are run.

use std::ffi::OsString;
use std::net::SocketAddr;

use clap::{Args as ClapArgs, Parser};

use super::storage::{self, StorageArgs};
use super::transport::TransportArgs;
pub use crate::exit::interrupted;
use crate::exit::{Exit, Failure};
use crate::launch::local::ROLE_VARIABLE;
use crate::model::config::{CommitArgs, CommitInterval, ConsumerArgs, ProducerArgs, defaults};
use crate::model::json;
use crate::model::role::{Kind, Role};
use crate::model::units::parse_address;
use crate::output::metrics;
pub(super) use crate::roles::process::report;
use crate::roles::process::{Process, until_stopped};
use crate::system::signals;
use crate::transport::delta::{Preload, Table, connect_store};
use crate::transport::kafka::Cluster;
use s3mq_clock::Anchor;
use s3mq_queue::storage::{LakePath, Needs};

/// What a process is to do.
pub(super) enum Task {
    Preload(Preload),
    Producer(ProducerArgs),
    Consumer(ConsumerArgs),
}

/// What the roles share.
#[derive(Clone, Debug, ClapArgs)]
#[command(next_help_heading = "Process")]
pub(super) struct RoleArgs {
    /// Skip the check at the start that the store can carry a queue
    #[arg(long)]
    pub no_preflight: bool,

    /// Print no progress
    #[arg(long)]
    pub quiet: bool,

    /// Serve this process's metrics to Prometheus at http://ADDRESS/metrics [default: none are
    /// served]
    #[arg(long, value_name = "IP:PORT", value_parser = parse_address)]
    pub metrics_listen: Option<SocketAddr>,

    /// The clock readings that timestamps count from, so that two processes on one host agree
    /// [default: read at start]
    #[arg(long, hide = true, value_name = "WALL_US:MONOTONIC_NS:BOOT_ID")]
    pub clock_anchor: Option<Anchor>,

    /// Stop when standard input is closed, which means that the bench that started this process is
    /// gone
    #[arg(long, hide = true)]
    pub exit_on_stdin_eof: bool,

    #[arg(skip)]
    is_in_bench: bool,
}

impl RoleArgs {
    /// The given anchor if it was taken on this host since its last boot, else a new one.
    pub(super) fn anchor(&self) -> Anchor {
        match &self.clock_anchor {
            Some(anchor) if anchor.is_of_this_boot() => anchor.clone(),
            Some(_) => {
                tracing::warn!(
                    "--clock-anchor was taken on another host or before a reboot; using this host's clock"
                );
                Anchor::now()
            }
            None => Anchor::now(),
        }
    }

    fn begin(&self, task: &Task) -> Result<Process, Failure> {
        match task {
            Task::Preload(_) => {}
            Task::Producer(args) => args.check()?,
            Task::Consumer(args) => args.check()?,
        }
        if let Some(address) = self.metrics_listen {
            metrics::listen(address).map_err(Failure::usage)?;
        }
        Ok(Process {
            anchor: self.anchor(),
            quiet: self.quiet,
            exit_on_stdin_eof: self.exit_on_stdin_eof,
        })
    }

    /// Runs a task on the table or the topic that the options name.
    pub(super) async fn run_on(
        &self,
        task: Task,
        transport: &TransportArgs,
        path: Option<LakePath>,
        storage: &StorageArgs,
    ) -> Result<Exit, Failure> {
        match (transport.cluster()?, &transport.kafka.kafka_topic, path) {
            (Some(cluster), Some(topic), _) => self.run_on_kafka(task, &cluster, topic).await,
            (Some(_), None, _) => Err(Failure::usage(
                "give --kafka-topic, the name of an existing topic",
            )),
            (None, _, Some(path)) => self.run(task, &path, storage).await,
            (None, _, None) => Err(Failure::usage("give --lake-path, the place of the table")),
        }
    }

    async fn run_on_kafka(
        &self,
        task: Task,
        cluster: &Cluster,
        name: &str,
    ) -> Result<Exit, Failure> {
        let (process, topic) = (self.begin(&task)?, async { cluster.topic(name) });
        // Only Kafka's client batches the messages, so s3mq adds no interval of its own.
        let commit = CommitArgs {
            autocommit_duration_ms: CommitInterval::Auto,
        };
        match task {
            Task::Preload(_) => Err(Failure::usage("only a Delta table can be preloaded")),
            Task::Producer(args) => {
                // Kafka gets rows as JSON.
                let args = ProducerArgs {
                    commit,
                    group_commit: defaults(),
                    rows: None,
                    ..args
                };
                process.produce(&args, topic).await
            }
            Task::Consumer(args) => {
                process
                    .consume(&ConsumerArgs { commit, ..args }, name, topic)
                    .await
            }
        }
    }

    /// Runs a task on a table.
    pub(super) async fn run(
        &self,
        task: Task,
        path: &LakePath,
        storage: &StorageArgs,
    ) -> Result<Exit, Failure> {
        let process = self.begin(&task)?;
        let config = storage.resolve_lake(path)?;
        let needs = if matches!(task, Task::Consumer(_)) {
            Needs::Read
        } else {
            Needs::Write
        };
        // A consumer that runs alone may read a real queue, whose dead letters are real too.
        let writes_test_messages = self.is_in_bench || !matches!(task, Task::Consumer(_));
        // The future is boxed, since each layer that passes it on would otherwise copy it to the
        // stack.
        let table = Box::pin(async {
            let store = match self.no_preflight {
                true => connect_store(config).await?,
                false => {
                    storage::connect_for(needs, config, &path.prefix, storage.create_bucket, |_| {})
                        .await?
                }
            };
            let watched = store.clone();
            metrics::watch_transport(move || watched.is_awaited());
            let table = Table::new(
                &store.with_hedging(!storage.no_hedging),
                path,
                storage.flags(),
            );
            if writes_test_messages {
                table.map(Table::for_test_messages)
            } else {
                table
            }
        });
        match task {
            Task::Preload(preload) => {
                let stop = signals::watch(self.exit_on_stdin_eof)?;
                until_stopped(&stop, async {
                    preload
                        .run(table.await?.queue, stop.clone(), self.quiet)
                        .await
                })
                .await
            }
            Task::Producer(args) => process.produce(&args, table).await,
            Task::Consumer(args) => {
                let mut _backlog = None;
                let table = async {
                    table.await.inspect(|table| {
                        _backlog = self.metrics_listen.and_then(|_| table.watch_backlog(&args))
                    })
                };
                process.consume(&args, &path.to_string(), table).await
            }
        }
    }
}

/// The command line of a bench's child, which has its role in [`ROLE_VARIABLE`].
#[derive(Parser)]
struct ChildArgs {
    /// A label that identifies this child in a list of processes.
    label: Vec<String>,

    #[command(flatten)]
    storage: StorageArgs,
}

/// Runs this process as the child of a bench.
pub(super) async fn run_child(role: String, typed: Vec<OsString>) -> Result<Exit, Failure> {
    let wrong = |error: &dyn std::fmt::Display| {
        report(Failure::usage(format!(
            "{ROLE_VARIABLE} is not what `s3mq bench` sets ({error}); unset it"
        )))
    };
    let role: Role = json::parse(role.as_bytes()).map_err(|error| wrong(&error))?;
    let ChildArgs { storage, .. } =
        ChildArgs::try_parse_from(typed).map_err(|error| wrong(&error.kind()))?;
    let storage = StorageArgs {
        no_hedging: !role.info.hedging,
        deadlines: role.info.deadlines.requests,
        ..storage
    };
    let task = match role.kind {
        Kind::Preload => Task::Preload(Preload::new(&role)),
        Kind::Producer => Task::Producer(role.producer()),
        Kind::Consumer => Task::Consumer(role.consumer()),
    };
    let clock_anchor = Some(role.anchor);
    let process = RoleArgs {
        no_preflight: true,
        quiet: true,
        metrics_listen: None,
        clock_anchor,
        exit_on_stdin_eof: true,
        is_in_bench: true,
    };
    match &role.info.kafka {
        Some(kafka) => {
            process
                .run_on_kafka(
                    task,
                    &Cluster::for_child(kafka).map_err(report)?,
                    &role.topic,
                )
                .await
        }
        None => {
            process
                .run(
                    task,
                    &role.topic.parse().map_err(|error| wrong(&error))?,
                    &storage,
                )
                .await
        }
    }
}
