//! `--transport`, and the options that only one transport has.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command};

use super::config_file::is_from_file;
pub(super) use super::config_file::is_typed;
use crate::exit::Failure;
use crate::model::kafka::{KafkaArgs, Property};
use crate::model::result::TransportKind::{self, Delta, Kafka};
use crate::transport::kafka::Cluster;

#[derive(Clone, Debug, Args)]
pub(super) struct TransportArgs {
    /// What carries the messages. With `delta,kafka`, a bench measures both and compares them
    /// [default: delta]
    #[arg(
        long,
        value_enum,
        value_name = "LIST",
        value_delimiter = ',',
        ignore_case = true,
        help_heading = "Kafka"
    )]
    transport: Vec<TransportKind>,

    #[command(flatten)]
    pub(super) kafka: KafkaArgs,
}

impl TransportArgs {
    pub(super) fn has_delta(&self) -> bool {
        self.transport.is_empty() || self.transport.contains(&Delta)
    }

    pub(super) fn has_kafka(&self) -> bool {
        self.transport.contains(&Kafka)
    }

    /// The cluster, if Kafka is chosen.
    pub(super) fn cluster(&self) -> Result<Option<Cluster>, Failure> {
        self.has_kafka()
            .then(|| Cluster::new(&self.kafka))
            .transpose()
    }

    /// For a command that measures nothing, naming a cluster is enough to choose Kafka.
    pub(super) fn or_implied(mut self) -> Self {
        if self.transport.is_empty() && names_a_cluster(&self.kafka) {
            self.transport.push(Kafka);
        }
        self
    }
}

pub(super) fn names_a_cluster(kafka: &KafkaArgs) -> bool {
    // A file may describe a topic, with its compression, and no cluster.
    let is_address =
        |(key, _): (&str, &str)| ["bootstrap.servers", "metadata.broker.list"].contains(&key);
    let counts = |property: &Property| {
        !is_from_file("kafka-config") || property.split().is_some_and(is_address)
    };
    kafka.kafka_bootstrap.is_some()
        || kafka.kafka_properties.is_some()
        || kafka.kafka_config.iter().any(counts)
}

/// Options of tables. Beside Kafka, they apply to the Delta side.
const OF_TABLES: &str = "lake-path prefix commit-interval group-commit checkpoint-interval retention preload-versions \
    append-to-existing data-encoding data-compression poll poll-interval-ms max-inflight-messages max-inflight-bytes \
    ignore-removes prices data-dir store-model faults delay no-hedging no-preflight round-trips dry-run subscription-type \
    receiver-queue-size max-entries max-read-bytes ack-interval-ms max-ack-holes lease-seconds skip-change-commits";
/// Options of the store, which a fleet needs with any transport.
const OF_THE_STORE: &str = "s3-backend endpoint bucket region addressing ca-cert insecure create-bucket \
    request-timeout-seconds retry-timeout-seconds stall-timeout-seconds";
/// Options that would give the Delta side other work than Kafka.
const OF_HANDLERS: &str =
    "receivers work-time-us ack-timeout-seconds nack-rate nack-delay-ms max-redeliveries";
const OF_ONE_TRANSPORT: &str = "repeat baseline fail-on";

/// Refuses the first option that was given and means nothing to the chosen transports. Variables
/// and the options of a `--config` file are left alone, since they are set for many commands at
/// once.
pub(super) fn refuse_unused(matches: &ArgMatches, definition: &Command) -> Result<(), Failure> {
    let Some((name, matches)) = matches.subcommand() else {
        return Ok(());
    };
    let options = || {
        definition
            .find_subcommand(name)
            .into_iter()
            .flat_map(Command::get_arguments)
    };
    if options().all(|option| option.get_id() != "transport") {
        return Ok(());
    }
    let chosen: Vec<TransportKind> = matches
        .get_many("transport")
        .into_iter()
        .flatten()
        .copied()
        .collect();
    let (has_kafka, has_delta) = (
        chosen.contains(&Kafka),
        chosen.is_empty() || chosen.contains(&Delta),
    );
    match (name, has_delta, has_kafka) {
        ("tune", _, true) | ("plan", false, _) => {
            return Err(Failure::usage(format!(
                "`s3mq {name}` is about Delta tables; give --transport delta"
            )));
        }
        ("producer" | "consumer", true, true) => {
            return Err(Failure::usage(format!(
                "a {name} uses one transport; give --transport delta or kafka"
            )));
        }
        _ => {}
    }
    let has_fleet = matches.try_contains_id("run").unwrap_or(false);
    let implies_kafka = chosen.is_empty() && ["check", "clean"].contains(&name);
    let given = options().filter(|option| {
        matches.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine)
    });
    for flag in given.filter_map(|option| option.get_long()) {
        let is = |list: &str| list.split(' ').any(|listed| listed == flag);
        // Ignoring these options would mislead the user, so they are refused even in a `--config`
        // file.
        let distorts = (!has_delta && is("faults delay store-model dry-run"))
            || (has_kafka && is(OF_HANDLERS))
            || (has_kafka && has_delta && is(OF_ONE_TRANSPORT));
        let prices_kafka = ["bench", "plan", "capacity", "tune"].contains(&name)
            && is("retention prices kafka-replication-factor");
        let problem = if prices_kafka || (is_from_file(flag) && !distorts) {
            continue;
        } else if flag.starts_with("kafka-") && !has_kafka && !implies_kafka {
            "goes with --transport kafka"
        } else if flag == "commit-interval" && !has_delta {
            "has no meaning on Kafka, whose client batches by --kafka-config linger.ms=5"
        } else if (has_kafka && is(OF_HANDLERS))
            || (!has_delta && (is(OF_TABLES) || (is(OF_THE_STORE) && !has_fleet)))
        {
            "has no meaning on Kafka; leave it out"
        } else if has_kafka && has_delta && is(OF_ONE_TRANSPORT) {
            "is for one --transport at a time"
        } else {
            continue;
        };
        return Err(Failure::usage(format!("--{flag} {problem}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;

    #[test]
    fn an_option_without_a_meaning_is_refused_by_name() {
        for (line, refused) in [
            (
                "bench --transport kafka --checkpoint-interval 9",
                "--checkpoint-interval",
            ),
            ("bench --transport kafka --retention 1h", ""),
            (
                "bench --transport kafka --commit-interval 5ms",
                "--commit-interval",
            ),
            ("bench --transport kafka --bucket b", "--bucket"),
            ("bench --transport kafka --bucket b --run r --workers 2", ""),
            (
                "bench --transport delta,kafka --retention 1h --bucket b",
                "",
            ),
            (
                "bench --transport delta,kafka --subscription s --nack-rate 0.1",
                "--nack-rate",
            ),
            ("bench --transport delta,kafka --repeat 2", "--repeat"),
            ("bench --kafka-bootstrap k", "--kafka-bootstrap"),
            ("consumer --transport kafka --lake-path t", "--lake-path"),
            ("check --kafka-bootstrap k", ""),
        ] {
            let matches = Cli::definition()
                .try_get_matches_from(format!("s3mq {line}").split(' '))
                .unwrap();
            let said = refuse_unused(&matches, &Cli::definition())
                .err()
                .map(|failure| failure.message);
            assert_eq!(
                said.unwrap_or_default().split(' ').next(),
                Some(refused),
                "{line}"
            );
        }
    }

    #[test]
    fn the_lists_name_options_that_exist() {
        let definition = Cli::definition();
        let all: Vec<_> = definition
            .get_subcommands()
            .flat_map(Command::get_arguments)
            .map(|option| option.get_long())
            .collect();
        for name in [OF_TABLES, OF_THE_STORE, OF_HANDLERS, OF_ONE_TRANSPORT]
            .join(" ")
            .split(' ')
        {
            assert!(all.contains(&Some(name)), "{name}");
        }
    }
}
