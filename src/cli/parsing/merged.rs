//! Checks the options of the flags, the variables and the `--config` file together. An error names
//! the place of each option, since the user may not remember all three.

use clap::Arg;

use super::config_file::CONFIG;
use super::given_options::{GivenOptions, OptionOrigin};
use super::options::{conflict, is_given, option_named};
use super::vary::VARY;
use crate::base::exit::Failure;
use crate::base::units::parse_count;
use crate::cli::declarations::declaration_of;
use crate::spec::setting::Setting;

pub(super) fn refuse_conflicts(given: &GivenOptions) -> Result<(), Failure> {
    let mut options = given.values();
    options.sort_by_key(|own| std::cmp::Reverse(given.origin(own.name())));
    for (index, one) in options.iter().enumerate() {
        for other in &options[index + 1..] {
            if conflict(&given.command, one.option, other.option) {
                return Err(Failure::usage(format!(
                    "{} cannot be used with {}; remove one of them",
                    place_of(one.option, given),
                    place_of(other.option, given)
                )));
            }
        }
    }
    Ok(())
}

/// clap can't check this, because it waives the need for an option that conflicts with a given one.
pub(super) fn check_needs(given: &GivenOptions) -> Result<(), Failure> {
    for own in given.values() {
        let Some(name) = declaration_of(own.option).needs else {
            continue;
        };
        let needed = option_named(&given.command, name);
        if needed.is_none_or(|needed| is_given(&given.matches, needed)) {
            continue;
        }

        let mut advice = "give that too, or remove this option".to_owned();
        if own.name() == Setting::Key.flag()
            && let [value] = &own.values[..]
            && parse_count(value).is_some()
        {
            advice = format!("for {value} different keys, give --keys {value}");
        }
        let place = place_of(own.option, given);
        return Err(Failure::usage(format!("{place} needs --{name}; {advice}")));
    }
    Ok(())
}

/// Names a given option as the user wrote it: `--keys`, `S3MQ_KEYS` or `` `keys` in topic.toml ``.
fn place_of(option: &Arg, given: &GivenOptions) -> String {
    let name = option.get_long().unwrap_or_default();
    if given.varies(name)
        && let Some(vary) = option_named(&given.command, VARY)
    {
        return match given.origin(VARY) {
            OptionOrigin::Flag => format!("--{VARY} {name}"),
            _ => format!("the varied {name} of {}", place_of(vary, given)),
        };
    }
    match given.origin(name) {
        OptionOrigin::File => {
            let file = given.matches.get_one::<String>(CONFIG);
            format!("`{name}` in {}", file.map_or("", String::as_str))
        }
        OptionOrigin::Variable => given.source_of(option).unwrap_or_default(),
        OptionOrigin::Flag | OptionOrigin::Default => format!("--{name}"),
    }
}
