//! `s3mq profile`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args as ClapArgs;
use tempfile::NamedTempFile;

use crate::base::exit::{Exit, Failure};
use crate::cli::given_file::cannot_use;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::variable;
use crate::console::process::signals;
use crate::console::terminal::{eprint_warning, print_verbatim};
use crate::spec::kafka::{KafkaArgs, Property};
use crate::transport::kafka::Cluster;
use crate::transport::profile::Profile;

/// Describe an existing Kafka topic as a file for --config
///
/// Prints the topic's average and peak rate, message size, compression, keys, consumer groups,
/// retention, partitions and replication. The command only reads from the cluster: offsets by time,
/// and a sample of about 20,000 records. If it can't find a value, it warns and leaves a comment
/// for you to fill in.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Example:\n  s3mq profile --kafka-bootstrap kafka:9092 --kafka-topic orders > \
                  topic.toml"
)]
pub(crate) struct Args {
    /// Brokers to connect to first [default: bootstrap.servers of --kafka-properties]
    #[arg(long, value_name = "HOST:PORT,...")]
    kafka_bootstrap: Option<String>,

    /// The topic to describe
    #[arg(long, value_name = "NAME")]
    kafka_topic: String,

    /// Properties of librdkafka, one KEY=VALUE a line, as `kcat -F` takes them. Put passwords here
    #[arg(long, value_name = "FILE")]
    kafka_properties: Option<PathBuf>,

    /// A property of librdkafka; may be repeated, and overrides --kafka-properties
    #[arg(long, value_name = "KEY=VALUE")]
    kafka_config: Vec<Property>,

    /// Save the values of the sampled records in this new file, so that a bench can send them. Only
    /// you can read the file [default: none is saved]
    #[arg(long, value_name = "FILE")]
    save_payloads: Option<PathBuf>,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let stop = signals::stop_token()?;
    unless_interrupted(&stop, describe(args)).await
}

async fn describe(args: Args) -> Result<Exit, Failure> {
    let Args {
        kafka_bootstrap,
        kafka_topic: topic,
        kafka_properties,
        kafka_config,
        save_payloads,
    } = args;
    let kafka_topic = Some(topic.clone());
    let cluster = Cluster::new(&KafkaArgs {
        kafka_bootstrap,
        kafka_topic,
        kafka_properties,
        kafka_config,
        ..KafkaArgs::default()
    })?;
    let temporary_file = save_payloads.as_deref().map(reserve).transpose()?;
    let source = cluster.inspect(&topic).await?;
    let profile = tokio::task::spawn_blocking(move || Profile::new(&*source)).await;
    let profile = profile.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))?;

    let mut saved = None;
    if let Some(path) = save_payloads.as_deref()
        && let Some(file) = temporary_file
    {
        match profile.payloads() {
            Some(payloads) => {
                save(file, &payloads, path).map_err(|error| {
                    Failure::runtime(format!("cannot write {}: {error}", path.display()))
                })?;
                saved = Some(path);
            }
            None => eprint_warning(&format!(
                "no payload could be read, so {} is not written",
                path.display()
            )),
        }
    }

    let file = profile.file(&topic, saved);
    print_verbatim(file.text.trim_end());
    for warning in &file.warnings {
        eprint_warning(warning);
    }
    if variable("S3MQ_KAFKA_TOPIC").is_some() {
        eprint_warning("unset S3MQ_KAFKA_TOPIC before a bench, which would write into that topic");
    }
    Ok(Exit::Ok)
}

/// Creates the temporary file that will become `path`, so that a bad path fails before the cluster
/// is contacted.
fn reserve(path: &Path) -> Result<NamedTempFile, Failure> {
    let unusable = |problem: &dyn std::fmt::Display| cannot_use("--save-payloads", path, problem);
    if path.symlink_metadata().is_ok() {
        return Err(unusable(&"it exists; name another file"));
    }
    let directory = match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    NamedTempFile::new_in(directory)
        .map_err(|error| unusable(&format!("cannot write there: {}", error.kind())))
}

/// Fills the temporary `file`, and renames it to `path`. Fails if `path` exists.
fn save(mut file: NamedTempFile, payloads: &[u8], path: &Path) -> io::Result<()> {
    file.write_all(payloads)?;
    file.persist_noclobber(path)?;
    Ok(())
}
