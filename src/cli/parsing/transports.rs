//! Refuses the options that the chosen transports don't take.

use clap::ValueEnum;

use super::entry::{Entry, OptionOrigin};
use super::given_options::GivenOptions;
use crate::base::exit::Failure;
use crate::cli::declarations::commands::{ROLES, RUNS};
use crate::cli::declarations::{Declaration, Transports, declared};
use crate::spec::TransportKind::{self, Delta, Kafka};
use crate::spec::setting::Setting;

/// The option that gives a command a fleet.
const FLEET_RUN: &str = "run";

/// Refuses the first entry that the chosen transports neither use nor skip.
pub(super) fn refuse_unused(given: &GivenOptions) -> Result<(), Failure> {
    let command = given.command.get_name();
    if !declared(Setting::Transport).is_taken_by(command) {
        return Ok(());
    }

    let choice = TransportChoice::new(command, &given.entries);
    if ROLES.contains(&command) && choice.has_delta && choice.has_kafka {
        return Err(Failure::usage(format!(
            "a {command} uses one transport; give --transport delta or kafka"
        )));
    }
    for entry in &given.entries {
        let option = entry.declaration();
        if !choice.takes(option) && !choice.skips(entry) {
            let place = entry.place();
            return Err(Failure::usage(format!("{place} {}", problem_with(option))));
        }
    }
    Ok(())
}

fn problem_with(option: &Declaration) -> &'static str {
    if option.is_only_for_kafka() {
        "goes with --transport kafka"
    } else if option.name == Setting::CommitInterval.flag() {
        "has no meaning on Kafka, whose client batches by --kafka-config linger.ms=5"
    } else {
        "has no meaning on Kafka; leave it out"
    }
}

/// The transports that a command was told to use.
pub(super) struct TransportChoice<'a> {
    command: &'a str,
    pub(super) has_delta: bool,
    has_kafka: bool,
    has_fleet: bool,
    /// Whether a `--kafka-*` option selects Kafka even without `--transport`.
    may_imply_kafka: bool,
}

impl<'a> TransportChoice<'a> {
    pub(super) fn new(command: &'a str, entries: &[Entry]) -> Self {
        // Parsing refuses an unknown transport later.
        let mut chosen = Vec::new();
        for entry in entries {
            if entry.name() == Setting::Transport.flag() {
                for item in entry.values.join(",").split(',') {
                    chosen.extend(<TransportKind as ValueEnum>::from_str(item.trim(), true));
                }
            }
        }
        Self {
            command,
            has_delta: chosen.is_empty() || chosen.contains(&Delta),
            has_kafka: chosen.contains(&Kafka),
            has_fleet: entries.iter().any(|entry| entry.name() == FLEET_RUN),
            may_imply_kafka: chosen.is_empty() && matches!(command, "check" | "clean"),
        }
    }

    /// Whether the entry has no effect on these transports, and may stay anyway. Files and variables
    /// are set for many commands at once.
    pub(super) fn skips(&self, entry: &Entry) -> bool {
        let option = entry.declaration();
        let is_shared = entry.origin() != OptionOrigin::Flag;
        is_shared && !self.takes(option) && !option.binds_every_transport
    }

    fn takes(&self, option: &Declaration) -> bool {
        if option.prices_kafka && RUNS.contains(&self.command) {
            return true;
        }
        match option.transports {
            Transports::Both => true,
            Transports::Delta => self.has_delta,
            Transports::DeltaOrFleet => self.has_delta || self.has_fleet,
            Transports::DeltaAlone => !self.has_kafka,
            Transports::Kafka => self.has_kafka || self.may_imply_kafka,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use crate::cli::parsing::parse_command;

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
            (
                "bench --transport delta,kafka --subscription s --max-redeliveries 3",
                "",
            ),
            ("bench --transport delta,kafka --repeat 2", ""),
            ("bench --kafka-bootstrap k", "--kafka-bootstrap"),
            ("consumer --transport kafka --lake-path t", "--lake-path"),
            ("check --kafka-bootstrap k", ""),
        ];

        for (line, refused) in cases {
            let words: Vec<_> = format!("s3mq {line}")
                .split(' ')
                .map(OsString::from)
                .collect();

            let parsed = parse_command(&words, &Default::default());

            let said = parsed.err().map(|failure| failure.message);
            assert_eq!(
                said.unwrap_or_default().split(' ').next(),
                Some(refused),
                "{line}"
            );
        }
    }
}
