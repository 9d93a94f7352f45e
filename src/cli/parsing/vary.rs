//! `--vary OPTION=VALUE,VALUE`. Each combination of the values becomes ordinary flags, and the
//! command line is parsed once for each. So every option keeps its own parser and its own rules.

use std::collections::BTreeSet;

use clap::{Arg, ArgAction, ArgMatches};

use super::entry::Entry;
use super::mistakes;
use super::options::{VARY, has_properties, setting_of};
use crate::base::exit::Failure;
use crate::cli::declarations::ValueKind;
use crate::spec::kafka::Property;
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, VariedOption};

/// More combinations are probably a mistake, and would fit no table or chart.
const MAX_VARIANTS: usize = 64;

/// The definition of `--vary`.
pub(crate) fn option() -> Arg {
    let help = format!(
        "Run each rate with each of these values of an option, such as message-size=100B,1KB. It \
         takes the options of the workload, the messages, the table and the clients. May be \
         repeated, which runs every combination, up to {MAX_VARIANTS}"
    );
    Arg::new(VARY)
        .long(VARY)
        .value_name("OPTION=LIST")
        .action(ArgAction::Append)
        .help(help)
}

/// Fails if `--vary` gives too many variants.
pub(crate) fn check_count(variants: usize) -> Result<(), Failure> {
    if variants <= MAX_VARIANTS {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "--vary gives {variants} variants, and a bench runs at most {MAX_VARIANTS}; give fewer values"
    )))
}

/// One combination of the varied values, and the command's options as they were parsed with them.
pub(crate) struct Combination {
    pub(crate) variant: Variant,
    pub(crate) matches: ArgMatches,
}

/// A value for some of the varied options, and the words that give those values.
#[derive(Clone, Default)]
pub(super) struct Choice {
    pub(super) variant: Variant,
    pub(super) words: Vec<String>,
}

/// Every combination of the values that `entries` vary. The first option changes most slowly.
pub(super) fn choices(entries: &[Entry]) -> Result<Vec<Choice>, Failure> {
    let mut axes = Vec::new();
    for entry in entries.iter().filter(|entry| entry.is_varied) {
        if let Some(setting) = setting_of(&entry.option) {
            axes.push(choices_of(entry, setting)?);
        }
    }
    check_count(axes.iter().map(Vec::len).fold(1, usize::saturating_mul))?;

    let mut combined = vec![Choice::default()];
    for axis in &axes {
        for earlier in std::mem::take(&mut combined) {
            for choice in axis {
                let mut both = earlier.clone();
                both.variant
                    .options
                    .extend_from_slice(&choice.variant.options);
                both.words.extend_from_slice(&choice.words);
                combined.push(both);
            }
        }
    }
    Ok(combined)
}

/// The choices that one list gives.
fn choices_of(list: &Entry, setting: Setting) -> Result<Vec<Choice>, Failure> {
    let mut meanings = BTreeSet::new();
    let mut values = Vec::new();
    let options = varied_options(list, setting);
    for option in &options {
        if meanings.insert(option.meaning()) {
            values.push(option.value.clone());
        }
    }
    if values.len() > MAX_VARIANTS {
        return Err(list.error(format!(
            "has {} values, and a bench runs at most {MAX_VARIANTS} variants; give fewer",
            values.len()
        )));
    }
    for value in &values {
        check_item(&list.option, value).map_err(|problem| list.error(problem))?;
    }
    mistakes::warn_of_varied_list(setting.flag(), &list.values.join(","));
    if list.declaration().value == ValueKind::Variants {
        return Ok(vec![Choice {
            words: list.words(&values)?,
            ..Choice::default()
        }]);
    }

    let mut choices = Vec::new();
    for value in &values {
        let mut choice = Choice {
            words: list.words(std::slice::from_ref(value))?,
            ..Choice::default()
        };
        if values.len() > 1 {
            let option = VariedOption::new(setting, value);
            choice.variant.options.push(option);
        }
        choices.push(choice);
    }
    Ok(choices)
}

fn varied_options(entry: &Entry, setting: Setting) -> Vec<VariedOption> {
    let items = entry.values.iter().flat_map(|value| value.split(','));
    items
        .map(|item| VariedOption::new(setting, item.trim()))
        .collect()
}

/// Whether `entry` has all values of the `other` one, in any spelling.
pub(super) fn includes_all(entry: &Entry, other: &Entry) -> bool {
    if entry.name() != other.name() {
        return false;
    }
    let Some(setting) = setting_of(&entry.option) else {
        let mut values = other.values.iter();
        return values.all(|value| entry.values.contains(value));
    };
    let own = varied_options(entry, setting);
    let others = varied_options(other, setting);
    others.iter().all(|option| own.contains(option))
}

/// The error for a list whose option can't vary in the `command`.
pub(super) fn cannot_vary(list: &Entry, command: &str) -> Failure {
    if matches!(list.name(), "rate" | "rates") {
        return list.error("can't vary; give several rates as --rates 1k,10k");
    }
    if !list.declaration().is_taken_by(command) {
        return list.error(format!("is no option of s3mq {command}; leave it out"));
    }
    list.error(
        "can't vary, since all variants share it; run a bench for each value, and name their \
         directories in `s3mq report`",
    )
}

/// Refuses a value that the option's own parser would accept, but that can't be in a list.
fn check_item(option: &Arg, value: &str) -> Result<(), &'static str> {
    match value.as_bytes() {
        [] => Err("has an empty value; write the list like 1,4,16"),
        // A leading zero shows that the comma was meant to group digits, as in `10,000`.
        [b'0', b'0'..=b'9', ..] => Err(
            "has a value with a leading zero, and a comma always separates values here; write 10k or 10000",
        ),
        _ if has_properties(option) && !Property::from(value).is_safe_to_print() => {
            Err("takes whole properties without secrets, such as linger.ms=0,linger.ms=5")
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use crate::cli::declarations::declaration_of;

    /// An option that isn't a setting of a run would vary without any effect.
    #[test]
    fn only_settings_of_a_run_can_vary() {
        let definition = Cli::definition();
        let options = definition.find_subcommand("bench").unwrap().get_arguments();
        let names: Vec<_> = options
            .filter(|option| declaration_of(option).can_vary_in("bench"))
            .filter_map(Arg::get_long)
            .collect();
        insta::assert_snapshot!(names.join("\n"));
    }
}
