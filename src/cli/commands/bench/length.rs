//! `--duration auto`. The option's type is already part of a release and can only hold a time, so
//! the word `auto` is parsed separately.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};

use crate::model::config::MAX_UNTIL_DECIDED;
use crate::model::units::Seconds;

/// clap's id of `--duration`.
const DURATION: &str = "seconds_to_stream";

/// What the user has given as `--duration`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunLength {
    /// The option wasn't given, so the command's default applies.
    Default,
    /// An explicit duration, such as `30s`.
    Fixed,
    /// `auto`: each rate runs until the objective is clearly met or missed.
    Auto,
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

impl RunLength {
    /// Makes `--duration` accept `auto`.
    pub(crate) fn option(option: Arg) -> Arg {
        let help = "How long to send at each rate. `auto` sends until the objective is clearly \
                    met or missed, for ten minutes at most";
        option.value_parser(parse).help(help)
    }

    /// Determines how `--duration` was given. `matches` are the top-level matches, and their
    /// subcommand must have that option.
    pub(crate) fn chosen_in(matches: &ArgMatches) -> Self {
        let Some((_, options)) = matches.subcommand() else {
            return Self::Default;
        };
        if options.value_source(DURATION) == Some(ValueSource::DefaultValue) {
            return Self::Default;
        }
        let mut values = options.get_raw(DURATION).into_iter().flatten();
        if values.any(|text| is_auto(&text.to_string_lossy())) {
            Self::Auto
        } else {
            Self::Fixed
        }
    }
}
