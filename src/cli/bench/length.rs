//! `--duration auto`. The option's released type can only hold a time, so the word `auto` is parsed
//! separately.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::setup::{Setup, SetupArgs};
use crate::exit::Failure;
use crate::model::config::MAX_UNTIL_DECIDED;
use crate::model::units::{Rate, Seconds};

/// Whether rates run until they are decided. Declare this field before [`SetupArgs`], whose parser
/// consumes the value.
#[derive(Debug)]
pub(in crate::cli) struct DurationArg {
    pub(in crate::cli) is_auto: bool,
    /// Whether nobody has chosen a duration.
    pub(in crate::cli) is_default: bool,
}

fn is_auto(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("auto")
}

fn parse(text: &str) -> Result<Seconds, String> {
    if is_auto(text) {
        Ok(MAX_UNTIL_DECIDED)
    } else {
        text.parse()
    }
}

impl DurationArg {
    /// Makes `--duration` accept `auto`.
    pub(in crate::cli) fn option(option: Arg) -> Arg {
        let help = "How long to send at each rate. `auto` sends until the objective is clearly met or missed, \
             for ten minutes at most";
        option.value_parser(parse).help(help)
    }

    /// How long `rate` may run undecided: `max`, or for as long as the embedded store can hold its
    /// messages.
    pub(in crate::cli) fn limit(args: &SetupArgs, rate: Rate, max: Seconds) -> Seconds {
        let fits = args.max_rate_in_memory(max).filter(|fits| *fits < rate);
        let seconds =
            fits.map(|fits| (max.as_f64() * fits.per_second() / rate.per_second()).floor());
        seconds
            .and_then(|seconds| Seconds::try_from(seconds).ok())
            .unwrap_or(max)
    }

    /// Validates the options, and reads the files that they name. `auto` lasts for `limit` at most.
    pub(in crate::cli) fn read(
        &self,
        mut args: SetupArgs,
        limit: Seconds,
    ) -> Result<Setup, Failure> {
        if self.is_auto {
            if args.run.consumer_pause.is_some() {
                return Err(Failure::usage(
                    "--consumer-pause pauses halfway through a run, so it can't go with --duration auto; give a time",
                ));
            }
            args.run.limit_duration(limit);
        }
        let mut setup = args.read()?;
        setup.info.until_decided = self.is_auto;
        Ok(setup)
    }
}

/// `DurationArg` adds no option. It only reads `--duration`.
impl Args for DurationArg {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl FromArgMatches for DurationArg {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = matches.get_raw("seconds_to_stream").into_iter().flatten();
        Ok(Self {
            is_auto: given.any(|text| is_auto(&text.to_string_lossy())),
            is_default: matches.value_source("seconds_to_stream")
                == Some(ValueSource::DefaultValue),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|length| *self = length)
    }
}
