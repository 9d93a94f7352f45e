//! `--transport`, and the options that only one transport has.

use clap::{ArgMatches, Args};

use crate::cli::parsing::given_options::{GivenOptions, OptionOrigin};
use crate::cli::parsing::options::is_on_command_line;
use crate::exit::Failure;
use crate::model::kafka::{KafkaArgs, Property};
use crate::model::result::TransportKind::{self, Delta, Kafka};
use crate::transport::kafka::Cluster;

#[derive(Clone, Debug, Args)]
pub(crate) struct TransportArgs {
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
    pub(crate) kafka: KafkaArgs,
}

impl TransportArgs {
    pub(crate) fn has_delta(&self) -> bool {
        self.transport.is_empty() || self.transport.contains(&Delta)
    }

    pub(crate) fn has_kafka(&self) -> bool {
        self.transport.contains(&Kafka)
    }

    /// The cluster, if Kafka is chosen.
    pub(crate) fn cluster(&self) -> Result<Option<Cluster>, Failure> {
        if !self.has_kafka() {
            return Ok(None);
        }
        Cluster::new(&self.kafka).map(Some)
    }

    /// Chooses Kafka if a cluster is named and `--transport` is not given. This is for commands
    /// that measure nothing.
    pub(crate) fn with_implied_kafka(mut self, given: &GivenOptions) -> Self {
        if self.transport.is_empty() && names_a_cluster(&self.kafka, given) {
            self.transport.push(Kafka);
        }
        self
    }
}

/// Whether the options show that the user wants to reach a Kafka cluster.
pub(crate) fn names_a_cluster(kafka: &KafkaArgs, given: &GivenOptions) -> bool {
    if kafka.kafka_bootstrap.is_some() || kafka.kafka_properties.is_some() {
        return true;
    }
    // Properties from a `--config` file count only if they include a broker's address, because the
    // file may merely describe a topic, for example its compression.
    if given.origin("kafka-config") == OptionOrigin::File {
        return kafka.kafka_config.iter().any(is_broker_address);
    }
    !kafka.kafka_config.is_empty()
}

fn is_broker_address(property: &Property) -> bool {
    matches!(
        property.split(),
        Some(("bootstrap.servers" | "metadata.broker.list", _))
    )
}

/// Options that only Delta tables have. If both transports run, these apply to the Delta side.
const TABLE_OPTIONS: &[&str] = &[
    "lake-path",
    "prefix",
    "commit-interval",
    "group-commit",
    "checkpoint-interval",
    "retention",
    "preload-versions",
    "append-to-existing",
    "data-encoding",
    "data-compression",
    "poll",
    "poll-interval-ms",
    "max-inflight-messages",
    "max-inflight-bytes",
    "ignore-removes",
    "prices",
    "data-dir",
    "store-model",
    "faults",
    "delay",
    "no-hedging",
    "no-preflight",
    "round-trips",
    "dry-run",
    "subscription-type",
    "receiver-queue-size",
    "max-entries",
    "max-read-bytes",
    "ack-interval-ms",
    "max-ack-holes",
    "lease-seconds",
    "skip-change-commits",
];

/// Options of the store, which a fleet needs with any transport.
const STORE_OPTIONS: &[&str] = &[
    "s3-backend",
    "endpoint",
    "bucket",
    "region",
    "addressing",
    "ca-cert",
    "insecure",
    "create-bucket",
    "request-timeout-seconds",
    "retry-timeout-seconds",
    "stall-timeout-seconds",
];

/// Options of the message handler. They are refused with Kafka, because the Delta side would then
/// do different work from the Kafka side.
const HANDLER_OPTIONS: &[&str] = &[
    "receivers",
    "work-time-us",
    "ack-timeout-seconds",
    "nack-rate",
    "nack-delay-ms",
    "max-redeliveries",
];

/// Whether the option called `name` has an effect on runs with `transport`, or on their cost.
pub(crate) fn applies_to(transport: TransportKind, name: &str) -> bool {
    match transport {
        Delta => !name.starts_with("kafka-"),
        Kafka => {
            name == "retention" || !(TABLE_OPTIONS.contains(&name) || STORE_OPTIONS.contains(&name))
        }
    }
}

/// Refuses the first given option that the chosen transports don't use. Environment variables and
/// most options of a `--config` file are accepted anyway, because they are set for many commands at
/// once.
pub(crate) fn refuse_unused(given: &GivenOptions) -> Result<(), Failure> {
    let GivenOptions {
        command, matches, ..
    } = given;
    if command
        .get_arguments()
        .all(|option| option.get_id() != "transport")
    {
        return Ok(());
    }

    let choice = TransportChoice::new(command.get_name(), matches);
    choice.check_command()?;
    for option in command.get_arguments() {
        if is_on_command_line(matches, option)
            && let Some(flag) = option.get_long()
            && let Some(problem) = choice.problem_with(flag, given.origin(flag))
        {
            return Err(Failure::usage(format!("--{flag} {problem}")));
        }
    }
    Ok(())
}

/// The transports that a command was told to use.
struct TransportChoice<'a> {
    command: &'a str,
    has_delta: bool,
    has_kafka: bool,
    has_fleet: bool,
    /// Whether a `--kafka-*` option selects Kafka even without `--transport`.
    may_imply_kafka: bool,
}

impl<'a> TransportChoice<'a> {
    fn new(command: &'a str, matches: &ArgMatches) -> Self {
        let chosen: Vec<TransportKind> = match matches.get_many("transport") {
            Some(transports) => transports.copied().collect(),
            None => Vec::new(),
        };
        Self {
            command,
            has_delta: chosen.is_empty() || chosen.contains(&Delta),
            has_kafka: chosen.contains(&Kafka),
            has_fleet: matches.try_contains_id("run").unwrap_or(false),
            may_imply_kafka: chosen.is_empty() && matches!(command, "check" | "clean"),
        }
    }

    fn has_both(&self) -> bool {
        self.has_delta && self.has_kafka
    }

    /// Fails if the command can't use these transports.
    fn check_command(&self) -> Result<(), Failure> {
        let name = self.command;
        if (name == "tune" && self.has_kafka) || (name == "plan" && !self.has_delta) {
            return Err(Failure::usage(format!(
                "`s3mq {name}` is about Delta tables; give --transport delta"
            )));
        }
        if matches!(name, "producer" | "consumer") && self.has_both() {
            return Err(Failure::usage(format!(
                "a {name} uses one transport; give --transport delta or kafka"
            )));
        }
        Ok(())
    }

    /// Why the option is refused; `None` if it is accepted.
    fn problem_with(&self, flag: &str, origin: OptionOrigin) -> Option<&'static str> {
        if self.is_used_to_price_kafka(flag) {
            return None;
        }
        if origin == OptionOrigin::File && !self.misleads_if_ignored(flag) {
            return None;
        }

        let needs_delta =
            TABLE_OPTIONS.contains(&flag) || (STORE_OPTIONS.contains(&flag) && !self.has_fleet);
        if flag.starts_with("kafka-") && !self.has_kafka && !self.may_imply_kafka {
            Some("goes with --transport kafka")
        } else if flag == "commit-interval" && !self.has_delta {
            Some("has no meaning on Kafka, whose client batches by --kafka-config linger.ms=5")
        } else if (self.has_kafka && HANDLER_OPTIONS.contains(&flag))
            || (needs_delta && !self.has_delta)
        {
            Some("has no meaning on Kafka; leave it out")
        } else {
            None
        }
    }

    /// Whether the option goes into the estimate of Kafka's cost, whichever transport runs.
    fn is_used_to_price_kafka(&self, flag: &str) -> bool {
        matches!(self.command, "bench" | "plan" | "capacity" | "tune")
            && matches!(flag, "retention" | "prices" | "kafka-replication-factor")
    }

    /// Whether ignoring the option would mislead the user. Such an option is refused even in a
    /// `--config` file.
    fn misleads_if_ignored(&self, flag: &str) -> bool {
        (!self.has_delta && matches!(flag, "faults" | "delay" | "store-model" | "dry-run"))
            || (self.has_kafka && HANDLER_OPTIONS.contains(&flag))
    }
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn an_option_without_a_meaning_is_refused_by_name() {
        // `refused` is empty where the command line is accepted.
        let cases = [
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
            ("bench --transport delta,kafka --repeat 2", ""),
            ("bench --kafka-bootstrap k", "--kafka-bootstrap"),
            ("consumer --transport kafka --lake-path t", "--lake-path"),
            ("check --kafka-bootstrap k", ""),
        ];

        for (line, refused) in cases {
            let matches = Cli::definition()
                .try_get_matches_from(format!("s3mq {line}").split(' '))
                .unwrap();
            let given = GivenOptions::new(&Cli::definition(), &matches, &[]).unwrap();

            let said = refuse_unused(&given).err().map(|failure| failure.message);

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
        for name in [TABLE_OPTIONS, STORE_OPTIONS, HANDLER_OPTIONS].concat() {
            assert!(all.contains(&Some(name)), "{name}");
        }
    }
}
