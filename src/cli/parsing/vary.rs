//! `--vary OPTION=VALUE,VALUE`. Each combination of the values becomes ordinary flags, and the
//! command line is parsed once for each. So every option keeps its own parser and its own rules.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, ArgAction, ArgMatches, Command};
use toml::Value;

use super::config_file::{
    CONFIG, FileOptions, flags_of_value, property_key, resolve_beside_config,
};
use super::definition::{variable_of, without_variables};
use super::given_options::{FILE_SOURCE, GivenOptions, OptionOrigin, OptionValues};
use super::options::{command_in, has_properties, option_named, overrides, setting_of};
use super::transports::TransportChoice;
use super::{dropped, mistakes, with_flags};
use crate::base::exit::Failure;
use crate::cli::declarations::{ValueKind, declaration_of};
use crate::cli::storage::variable;
use crate::spec::kafka::Property;
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, VariedOption};

pub(super) const VARY: &str = "vary";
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
        .hide_env_values(true)
        .help(help)
}

/// Splits `OPTION=LIST` into the option's name, without dashes, and the list.
pub(super) fn split_axis(text: &str) -> Option<(&str, &str)> {
    let (name, list) = text.split_once('=')?;
    Some((name.trim().trim_start_matches('-'), list))
}

/// An `OPTION=LIST` of the `--config` file or of the variable.
pub(super) struct SharedAxis {
    pub(super) text: String,
    pub(super) origin: OptionOrigin,
    /// What messages call the file or the variable.
    pub(super) source: String,
}

/// All that the file and the variable vary, whether or not the command uses it.
pub(super) fn shared_axes(file: &FileOptions) -> Vec<SharedAxis> {
    let mut axes = Vec::new();
    for text in file.texts_of(VARY) {
        axes.push(SharedAxis {
            text: text.to_owned(),
            origin: OptionOrigin::File,
            source: FILE_SOURCE.to_owned(),
        });
    }
    let name = variable_of(VARY);
    if let Some(text) = variable(&name) {
        axes.push(SharedAxis {
            text,
            origin: OptionOrigin::Variable,
            source: name,
        });
    }
    axes
}

/// The list that the `--vary` in force has for the option called `name`.
pub(super) fn varied_list<'a>(name: &str, given: &'a GivenOptions) -> Option<&'a str> {
    let option = option_named(&given.command, name)?;
    let axes = given.matches.get_many::<String>(VARY)?;
    let (_, list) = axes
        .filter_map(|axis| split_axis(axis))
        .find(|(other, _)| option_named(&given.command, other) == Some(option))?;
    Some(list)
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

/// One combination of the varied values, and the whole command line as it was parsed with them.
pub(crate) struct Combination {
    pub(crate) variant: Variant,
    pub(crate) matches: ArgMatches,
}

/// A value for some of the varied options, and the flags that give those values.
#[derive(Clone, Default)]
pub(super) struct Choice {
    pub(super) variant: Variant,
    pub(super) flags: Vec<String>,
}

/// A varied option, with at least one choice.
struct Axis {
    setting: Setting,
    choices: Vec<Choice>,
}

/// All that `--vary` asks for. It is empty without that option.
#[derive(Default)]
pub(super) struct Variation {
    axes: Vec<Axis>,
    /// The options that lose their values from variables and from the `--config` file.
    overridden: Vec<Arg>,
    /// The properties of a variable, as flags. clap ignores the variable of an option that is
    /// varied, since the varied values are flags.
    kept_properties: Vec<String>,
    /// A clause for each option of the file or of a variable that a varied option replaces.
    pub(super) dropped: Vec<String>,
    /// A clause for each value that the varied values of the same option replace. The answer needs
    /// no such clause, since it names the varied values.
    pub(super) replaced: Vec<String>,
}

impl Variation {
    /// Reads `--vary` from the `typed` words, the environment or the `file`.
    pub(super) fn read(
        typed: &[OsString],
        file: &FileOptions,
        definition: &Command,
    ) -> Result<Self, Failure> {
        let mut variation = Self::default();
        let Some(given) = parse_leniently(typed, file, definition) else {
            return Ok(variation);
        };
        for text in given.matches.get_many::<String>(VARY).into_iter().flatten() {
            variation
                .add(text, &given)
                .map_err(|problem| Failure::usage(format!("--vary: {problem}")))?;
        }
        let counts = variation.axes.iter().map(|axis| axis.choices.len());
        check_count(counts.fold(1, usize::saturating_mul))?;
        Ok(variation)
    }

    /// Adds one `OPTION=LIST`, unless it is for other commands, or a flag or a variable overrides
    /// it.
    fn add(&mut self, text: &str, given: &GivenOptions) -> Result<(), String> {
        let Some((name, list)) = split_axis(text) else {
            return Err("give an option and its values, such as producers=1,4".to_owned());
        };
        if is_for_other_commands(name, given) {
            return Ok(());
        }
        let command = &given.command;
        let (option, setting) = variable_option(command, name)?;
        let name = setting.flag();
        if self.axes.iter().any(|axis| axis.setting == setting) {
            return Err(format!(
                "`{name}` is varied twice; give all its values in one list"
            ));
        }

        if has_properties(option) {
            self.keep_properties(option, setting, list, given);
        } else {
            let mut displaced = given.values();
            let is_overridden = displaced.iter().any(|other| {
                overrides(other.option, option) && given.origin(other.name()) > given.origin(VARY)
            });
            if is_overridden {
                return Ok(());
            }
            if given.origin(name) == OptionOrigin::Flag {
                return Err(format!(
                    "--{name} is given too; leave it out, or don't vary it"
                ));
            }
            let is_replaced = |other: &Arg| {
                let origin = given.origin(other.get_long().unwrap_or_default());
                overrides(option, other) && origin <= given.origin(VARY)
            };
            let replaced = command.get_arguments().filter(|other| is_replaced(other));
            self.overridden.extend(replaced.cloned());
            displaced.retain(|other| is_replaced(other.option));
            for other in displaced {
                self.note_displaced(&other, setting, list, given);
            }
        }

        let choices = choices_of(option, setting, list, given)
            .map_err(|problem| format!("`{name}` {problem}"))?;
        self.axes.push(Axis { setting, choices });
        Ok(())
    }

    /// Notes that the `list` of the varied `setting` takes the place of `other`.
    fn note_displaced(
        &mut self,
        other: &OptionValues,
        setting: Setting,
        list: &str,
        given: &GivenOptions,
    ) {
        // A flag that conflicts with the varied option is refused later.
        let Some(source) = given.source_of(other.option) else {
            return;
        };

        let flags = other.flags().join(" ");
        let clause = format!("{source} gives {flags}, but this command varies {setting} instead");
        if other.name() != setting.flag() {
            self.dropped.push(clause);
        } else if !dropped::includes_all(setting, list, &other.values.join(",")) {
            self.replaced.push(clause);
        }
    }

    /// Keeps the given properties beside the `list` of varied ones, and names those that lose their
    /// value to a varied property.
    fn keep_properties(
        &mut self,
        option: &Arg,
        setting: Setting,
        list: &str,
        given: &GivenOptions,
    ) {
        let name = setting.flag();
        let properties = given.raw_values(option);
        if given.origin(name) == OptionOrigin::Variable {
            for property in &properties {
                self.kept_properties.push(format!("--{name}={property}"));
            }
        }

        let varied_keys: Vec<_> = list.split(',').filter_map(property_key).collect();
        for property in &properties {
            if let Some(key) = property_key(property)
                && varied_keys.contains(&key)
                && !dropped::includes_all(setting, list, property)
            {
                self.replaced.push(format!(
                    "--{name} sets {key}, but this command varies that property instead"
                ));
            }
        }
    }

    pub(super) fn settings(&self) -> Vec<Setting> {
        self.axes.iter().map(|axis| axis.setting).collect()
    }

    pub(super) fn override_file(&self, file: &mut FileOptions) {
        for name in self.overridden.iter().filter_map(Arg::get_long) {
            file.remove(name);
        }
    }

    pub(super) fn override_variables(&self, definition: Command) -> Command {
        if self.overridden.is_empty() {
            return definition;
        }
        definition.mut_subcommands(|command| {
            without_variables(command, |option| self.overridden.contains(option))
        })
    }

    /// Every combination of the values. The first option changes most slowly.
    pub(super) fn choices(&self) -> Vec<Choice> {
        let mut combined = vec![Choice {
            flags: self.kept_properties.clone(),
            ..Choice::default()
        }];
        for axis in &self.axes {
            for earlier in std::mem::take(&mut combined) {
                for choice in &axis.choices {
                    let mut both = earlier.clone();
                    both.variant
                        .options
                        .extend_from_slice(&choice.variant.options);
                    both.flags.extend_from_slice(&choice.flags);
                    combined.push(both);
                }
            }
        }
        combined
    }
}

/// Parses the options of a command that takes `--vary`. Errors are ignored, since a varied option
/// may be required by another. They are reported when the line is parsed again.
fn parse_leniently(
    typed: &[OsString],
    file: &FileOptions,
    definition: &Command,
) -> Option<GivenOptions> {
    option_named(command_in(typed, definition)?, VARY)?;
    let parser = definition.clone().ignore_errors(true);
    let matches = parser
        .try_get_matches_from(with_flags(typed, &file.flags))
        .ok()?;
    GivenOptions::new(definition, &matches, &file.names)
}

/// Whether a file or a variable varies this option only for another command or transport.
fn is_for_other_commands(name: &str, given: &GivenOptions) -> bool {
    if given.origin(VARY) == OptionOrigin::Flag {
        return false;
    }
    let Some(option) = option_named(&given.command, name).map(declaration_of) else {
        return false;
    };
    if !option.can_vary_in(given.command.get_name()) {
        return option.can_vary_anywhere();
    }

    let transports = match varied_list(Setting::Transport.flag(), given) {
        Some(list) if given.origin(Setting::Transport) <= given.origin(VARY) => {
            TransportChoice::varied(list, given)
        }
        _ => TransportChoice::new(given),
    };
    transports.skips(option)
}

/// The option called `name` with its setting, if it can vary.
fn variable_option<'a>(command: &'a Command, name: &str) -> Result<(&'a Arg, Setting), String> {
    let Some(option) = option_named(command, name) else {
        let advice = match mistakes::intended_name(name, mistakes::option_names(command)) {
            Some(intended) => format!("did you mean `{intended}`?"),
            None => "`s3mq bench --help` lists them".to_owned(),
        };
        return Err(format!(
            "`{}` is no option of a bench; {advice}",
            name.escape_debug()
        ));
    };
    if matches!(option.get_long(), Some("rate" | "rates")) {
        return Err("give several rates as --rates 1k,10k".to_owned());
    }
    let can_vary = declaration_of(option).can_vary_in(command.get_name());
    match setting_of(option) {
        Some(setting) if can_vary => Ok((option, setting)),
        _ => Err(format!(
            "`{name}` can't vary, since all variants share it; run a bench for each value, and \
             name their directories in `s3mq report`"
        )),
    }
}

/// The choices that a `list` of values gives. An error is worded to follow the option's name.
fn choices_of(
    option: &Arg,
    setting: Setting,
    list: &str,
    given: &GivenOptions,
) -> Result<Vec<Choice>, String> {
    let options: Vec<_> = list
        .split(',')
        .map(|text| VariedOption::new(setting, text.trim()))
        .collect();
    let mut meanings = BTreeSet::new();
    let mut values = Vec::new();
    for option in &options {
        if meanings.insert(option.meaning()) {
            values.push(option.value.as_str());
        }
    }
    if values.len() > MAX_VARIANTS {
        return Err(format!(
            "has {} values, and a bench runs at most {MAX_VARIANTS} variants; give fewer",
            values.len()
        ));
    }
    for value in &values {
        check_item(option, value)?;
    }
    mistakes::warn_of_varied_list(setting.flag(), list);
    if declaration_of(option).value == ValueKind::Variants {
        let flags = flags_of_value(option, &Value::from(values))?;
        return Ok(vec![Choice {
            flags,
            ..Choice::default()
        }]);
    }

    let mut choices = Vec::new();
    for &text in &values {
        let mut value = Value::from(text);
        if given.origin(VARY) == OptionOrigin::File
            && let Some(config) = given.matches.get_one::<String>(CONFIG)
            && let Some(resolved) = resolve_beside_config(Path::new(config), option, &value)
        {
            value = resolved;
        }
        let mut choice = Choice {
            flags: flags_of_value(option, &value)?,
            ..Choice::default()
        };
        if values.len() > 1 {
            choice
                .variant
                .options
                .push(VariedOption::new(setting, text));
        }
        choices.push(choice);
    }
    Ok(choices)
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
