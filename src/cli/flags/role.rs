//! What `s3mq producer`, `s3mq consumer` and `s3mq preload` have in common: the flags of their
//! process, and how they reach their table or topic.

use std::net::SocketAddr;

use clap::Args as ClapArgs;

use super::transport::TransportArgs;
use crate::base::exit::Failure;
use crate::base::units::parse_address;
use crate::cli::storage::{StorageArgs, connect_for};
use crate::console::metrics;
use crate::run::roles::process::StandaloneOptions;
use crate::transport::delta::{Table, connect_store};
use crate::transport::kafka::Cluster;
use s3mq_queue::storage::{self, LakePath, Needs};

/// What the roles share.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct RoleArgs {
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
}

/// What a producer or a consumer prints.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct ProgressArgs {
    /// Show live progress and a summary on standard error, and print no JSON events
    #[arg(long)]
    progress: bool,
}

impl RoleArgs {
    /// Starts to serve metrics, if `--metrics-listen` asks for them.
    pub(crate) fn serve_metrics(&self) -> Result<(), Failure> {
        if let Some(address) = self.metrics_listen {
            metrics::listen(address).map_err(Failure::usage_from)?;
        }
        Ok(())
    }

    pub(crate) fn process_options(&self, output: ProgressArgs) -> StandaloneOptions {
        StandaloneOptions {
            quiet: self.quiet,
            progress: output.progress,
            start_on_stdin: false,
        }
    }

    /// Connects to the store of the table at `path`, and checks that it meets the role's `needs`.
    pub(crate) async fn connect(
        &self,
        needs: Needs,
        config: storage::Config,
        path: &LakePath,
        storage: &StorageArgs,
    ) -> Result<Table, Failure> {
        let store = if self.no_preflight {
            connect_store(config).await?
        } else {
            connect_for(needs, config, &path.prefix, storage.create_bucket, |_| {}).await?
        };
        let watched = store.clone();
        metrics::watch_transport(move || watched.is_awaited());
        Table::new(
            &store.with_hedging(!storage.no_hedging),
            path,
            storage.flags(),
        )
    }
}

/// The table or the topic that the flags name.
pub(crate) enum Location {
    Table(LakePath),
    Kafka {
        cluster: Box<Cluster>,
        topic: String,
    },
}

impl Location {
    pub(crate) fn new(transport: &TransportArgs, path: Option<LakePath>) -> Result<Self, Failure> {
        if let Some(cluster) = transport.cluster()?.map(Box::new) {
            let Some(topic) = transport.kafka.kafka_topic.clone() else {
                return Err(Failure::usage(
                    "give --kafka-topic, the name of an existing topic",
                ));
            };
            return Ok(Self::Kafka { cluster, topic });
        }
        match path {
            Some(path) => Ok(Self::Table(path)),
            None => Err(Failure::usage("give --lake-path, the path of the queue")),
        }
    }
}
