//! `s3mq worker`: runs roles of a bench that another host leads.

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::units::Seconds;
use crate::cli::VERSION;
use crate::cli::flags::transport::names_a_cluster;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::storage::{StorageArgs, connect};
use crate::cli::store_access::{measure_access, traits_of};
use crate::console::process::signals;
use crate::console::terminal::print_verbatim;
use crate::results::fleet::{JOIN_TIMEOUT, Side};
use crate::run::launch::fleet::{Registration, RunPrefix, work};
use crate::run::launch::local::{Local, StoreFlags};
use crate::spec::kafka::KafkaArgs;
use crate::transport::kafka::Cluster;
use s3mq_clock::Anchor;
use s3mq_queue::storage::LakePath;

/// Run producers and consumers for a bench on another host
///
/// A worker waits for an `s3mq bench` with the same --run, and ends when that bench ends. The two
/// communicate through the bucket, so no port is opened.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct Args {
    /// The path that the bench was given as its --run
    #[arg(long, value_name = "s3://BUCKET/PATH")]
    run: LakePath,

    /// Take only this role [default: both]
    #[arg(long, value_enum)]
    role: Option<Side>,

    /// Name of this worker in results and errors [default: HOST-PID]
    #[arg(long, value_parser = Registration::parse_name)]
    name: Option<String>,

    /// How long to wait for the bench to start
    #[arg(long, value_name = "SECONDS", default_value_t = JOIN_TIMEOUT)]
    join_timeout_seconds: Seconds,

    /// Print the command line of each process that is started
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    kafka: KafkaArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(mut args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let config = args.storage.resolve_lake(&args.run)?;
    let stop = signals::stop_token()?;

    // The children need only the store's flags, because they inherit the environment variables that
    // hold its access keys.
    let flags = StorageArgs {
        bucket: Some(config.bucket.clone()),
        ..args.storage.clone()
    }
    .flags();
    let cluster = if names_a_cluster(&mut args.kafka, given)? {
        Some(Cluster::for_worker(&args.kafka)?)
    } else {
        None
    };
    let environment = cluster
        .iter()
        .flat_map(Cluster::child_environment)
        .collect();

    let connecting = connect(config, &args.run.prefix, args.storage.create_bucket, |_| {});
    let store = unless_interrupted(&stop, connecting).await?;
    let access = measure_access(&store, traits_of(store.config()), &args.run.prefix, &stop).await;
    let launcher = Local::new(
        StoreFlags { flags, environment },
        access.clone(),
        args.verbose,
    );

    let run = RunPrefix::new(store, &args.run.prefix);
    let mut registration = Registration::new(VERSION, args.name, args.role);
    registration.access = access;
    registration.kafka = cluster.as_ref().map(Cluster::describe);
    print_verbatim(&format!(
        "s3mq {VERSION}, worker {} for {run}",
        registration.host.name
    ));

    work(
        &run,
        &registration,
        &launcher,
        Anchor::now(),
        args.join_timeout_seconds.as_duration(),
        &stop,
    )
    .await?;
    print_verbatim(&format!("{run} is over"));
    Ok(Exit::Ok)
}
