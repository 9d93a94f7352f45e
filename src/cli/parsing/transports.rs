//! Refuses the options that the chosen transports don't take.

use clap::ValueEnum;

use super::given_options::{GivenOptions, OptionOrigin};
use super::options::is_on_command_line;
use crate::base::exit::Failure;
use crate::cli::declarations::commands::{ROLES, RUNS};
use crate::cli::declarations::{Declaration, Transports, declared};
use crate::spec::TransportKind::{self, Delta, Kafka};
use crate::spec::setting::Setting;

/// The option that gives a command a fleet.
const FLEET_RUN: &str = "run";

/// Refuses the first given option that the chosen transports don't use. Environment variables and
/// most options of a `--config` file are accepted anyway, because they are set for many commands at
/// once.
pub(super) fn refuse_unused(given: &GivenOptions) -> Result<(), Failure> {
    let GivenOptions {
        command, matches, ..
    } = given;
    if !declared(Setting::Transport).is_taken_by(command.get_name()) {
        return Ok(());
    }

    let choice = TransportChoice::new(given);
    choice.check_command()?;
    for option in command.get_arguments() {
        if is_on_command_line(matches, option)
            && let Some(flag) = option.get_long()
            && let Some(problem) = choice.problem_with(declared(flag), given.origin(flag))
        {
            return Err(Failure::usage(format!("--{flag} {problem}")));
        }
    }
    Ok(())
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
    pub(super) fn new(given: &'a GivenOptions) -> Self {
        let chosen: Vec<TransportKind> = match given.matches.try_get_many(Setting::Transport.flag())
        {
            Ok(Some(transports)) => transports.copied().collect(),
            _ => Vec::new(),
        };
        Self::of(&chosen, given)
    }

    /// The transports of a `list` that `--vary` has. Parsing refuses an unknown item later.
    pub(super) fn varied(list: &str, given: &'a GivenOptions) -> Self {
        let chosen: Vec<_> = list
            .split(',')
            .filter_map(|item| <TransportKind as ValueEnum>::from_str(item.trim(), true).ok())
            .collect();
        Self::of(&chosen, given)
    }

    fn of(chosen: &[TransportKind], given: &'a GivenOptions) -> Self {
        let command = given.command.get_name();
        Self {
            command,
            has_delta: chosen.is_empty() || chosen.contains(&Delta),
            has_kafka: chosen.contains(&Kafka),
            has_fleet: given.matches.try_contains_id(FLEET_RUN).unwrap_or(false),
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
        if ROLES.contains(&name) && self.has_both() {
            return Err(Failure::usage(format!(
                "a {name} uses one transport; give --transport delta or kafka"
            )));
        }
        Ok(())
    }

    /// Why the option is refused; `None` if it is accepted.
    fn problem_with(&self, option: &Declaration, origin: OptionOrigin) -> Option<&'static str> {
        if self.takes(option) || (origin == OptionOrigin::File && self.skips(option)) {
            return None;
        }
        if option.is_only_for_kafka() {
            Some("goes with --transport kafka")
        } else if option.name == Setting::CommitInterval.flag() {
            Some("has no meaning on Kafka, whose client batches by --kafka-config linger.ms=5")
        } else {
            Some("has no meaning on Kafka; leave it out")
        }
    }

    /// Whether the option has no effect on these transports, and may be in a shared file anyway.
    pub(super) fn skips(&self, option: &Declaration) -> bool {
        !self.takes(option) && !option.binds_every_transport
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
}
