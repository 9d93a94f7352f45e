//! A process that a bench has started with [`Local`](crate::run::launch::local::Local). It gets its
//! [`Role`] in an environment variable, and the address of the store on its command line.

use std::ffi::OsString;
use std::fmt::Display;

use clap::Parser;

use super::Work;
use super::storage::StorageArgs;
use crate::base::exit::{Exit, Failure};
use crate::base::json;
use crate::run::launch::local::ROLE_VARIABLE;
use crate::run::roles::process::{Connect, Process, report_failure, until_stopped};
use crate::spec::client::Client;
use crate::spec::role::{Kind, Role};
use crate::transport::Topic;
use crate::transport::delta::{Preload, Table, connect_store, table_of};
use crate::transport::kafka::Cluster;
use s3mq_queue::storage::LakePath;

/// The role and the command line that a bench has passed to this child process.
pub(super) struct BenchChild {
    /// The value of [`ROLE_VARIABLE`].
    pub(super) role_json: String,
    pub(super) arguments: Vec<OsString>,
}

/// The command line of a bench's child.
#[derive(Parser)]
struct ChildArgs {
    /// A label that identifies this child in a list of processes.
    label: Vec<String>,

    #[command(flatten)]
    storage: StorageArgs,
}

impl BenchChild {
    pub(super) fn run(self) -> Work {
        Box::pin(async move {
            let role: Role = json::parse(self.role_json.as_bytes()).map_err(invalid_role)?;
            let args = ChildArgs::try_parse_from(self.arguments)
                .map_err(|error| invalid_role(error.kind()))?;
            if !role.anchor.is_of_this_boot() {
                return Err(invalid_role("its clock was read on another host"));
            }

            match role.spec.kafka() {
                Some(kafka) => {
                    run_on_kafka(&role, &Cluster::for_child(kafka).map_err(report_failure)?).await
                }
                None => run_on_table(&role, args.storage).await,
            }
        })
    }
}

async fn run_on_kafka(role: &Role, cluster: &Cluster) -> Result<Exit, Failure> {
    let connect = Box::pin(async { cluster.topic(&role.topic) });
    match role.kind {
        Kind::Producer => produce(role, connect).await,
        Kind::Consumer => consume(role, connect).await,
        Kind::Preload => Err(Failure::usage("only a Delta table can be preloaded")),
    }
}

async fn run_on_table(role: &Role, mut storage: StorageArgs) -> Result<Exit, Failure> {
    storage.no_hedging = !role.spec.hedges();
    storage.deadlines = role.deadlines;
    let path: LakePath = role.topic.parse().map_err(invalid_role)?;
    let config = storage.resolve_lake(&path)?;

    // The bench has checked the store, so its children only connect.
    let connect = Box::pin(async {
        let store = connect_store(config)
            .await?
            .with_hedging(role.spec.hedges());
        let table = Table::new(&store, &path, storage.flags())?;
        Ok(table.for_test_messages())
    });
    match role.kind {
        Kind::Producer => produce(role, connect).await,
        Kind::Consumer => consume(role, connect).await,
        Kind::Preload => preload(role, connect).await,
    }
}

async fn produce<T: Topic>(role: &Role, connect: Connect<'_, T>) -> Result<Exit, Failure> {
    let settings = role.producer()?;
    Process::in_bench()?.produce(&settings, connect).await
}

async fn consume<T: Topic>(role: &Role, connect: Connect<'_, T>) -> Result<Exit, Failure> {
    let settings = role.consumer();
    Process::in_bench()?
        .consume(&settings, &role.topic, connect)
        .await
}

async fn preload(role: &Role, connect: Connect<'_, Table>) -> Result<Exit, Failure> {
    let Process { stop, quiet, .. } = Process::in_bench()?;
    let table = table_of(&role.spec)?;
    let work = async {
        let mut queue = connect.await?.queue;
        if table.client() == Client::Deltalake {
            queue = queue.for_deltalake();
        }
        Preload::new(role, table)
            .run(queue, stop.clone(), quiet)
            .await
    };
    until_stopped(&stop, work).await
}

/// Reports and returns the failure for an invalid role or command line, which a bench would never
/// have passed.
fn invalid_role(error: impl Display) -> Failure {
    report_failure(Failure::usage(format!(
        "{ROLE_VARIABLE} is not what `s3mq bench` sets ({error}); unset it"
    )))
}
