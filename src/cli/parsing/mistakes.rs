//! Likely mistakes in the input: mistyped names, stray characters in paths, and numbers whose unit
//! isn't the expected one.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgMatches, Command};

use super::entry::{OptionOrigin, Source};
use super::given_options::{GivenOptions, OptionValues, option_values};
use super::options::{command_in, is_repeatable, name_in, option_named, variable_of};
use super::sources::Variables;
use super::transports::TransportChoice;
use super::values::{has_type, is_destination};
use super::vary::Combination;
use crate::base::units::{Seconds, may_be_list, parse_count, parse_number};
use crate::cli::declarations::{ValueKind, declared};
use crate::console::terminal::{eprint_note, eprint_warning};
use crate::spec::assertion::Assertion;
use crate::spec::setting::Setting;
use s3mq_queue::SubscriptionType;
use s3mq_queue::admin::s3::user_text::path_warning;

/// Finds the name among `names` that `typed` probably misspells. This is for the names that clap
/// doesn't see: keys of a file, variables and the options of `--vary`.
pub(crate) fn intended_name<'a>(
    typed: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let typed = typed.to_lowercase().replace('_', "-");
    let max_edits = if typed.len() < 8 { 1 } else { 2 };
    let names: BTreeSet<_> = names.into_iter().collect();
    let (edits, name) = names
        .iter()
        .map(|name| (strsim::osa_distance(&typed, name), *name))
        .min()?;
    if edits <= max_edits {
        return Some(name);
    }
    // The name may lack its unit, as `--warmup` does.
    ["seconds", "ms"]
        .iter()
        .find_map(|unit| names.get(format!("{typed}-{unit}").as_str()))
        .copied()
}

/// The names of the options that a command's help shows.
pub(crate) fn option_names(command: &Command) -> impl Iterator<Item = &str> {
    let shown = command
        .get_arguments()
        .filter(|option| !option.is_hide_set());
    shown.flat_map(|option| option.get_long_and_visible_aliases().unwrap_or_default())
}

/// Spells clap's tip as the help does, or adds one to an error that no misspelling explains.
pub(crate) fn with_tip(
    mut error: clap::Error,
    line: &[OsString],
    definition: &Command,
) -> clap::Error {
    // clap also suggests the hidden aliases, which have underscores.
    if let Some(ContextValue::String(flag)) = error.get(ContextKind::SuggestedArg) {
        let flag = flag.replace('_', "-");
        error.insert(ContextKind::SuggestedArg, ContextValue::String(flag));
    }

    let command = command_in(line, definition).unwrap_or(definition);
    let tip = if let Some(flag) = option_for_list(&error, command) {
        format!("for several values, use '{flag}'")
    } else if is_only_for_a_bench(&error, command) {
        error.remove(ContextKind::SuggestedArg);
        "only a bench takes this option, since it can't change a plan".to_owned()
    } else if asks_for_orchestrator(&error) {
        "'s3mq bench' starts the producer and the consumer for each rate".to_owned()
    } else {
        return error;
    };
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.into()]),
    );
    error
}

/// Whether `plan` has refused an option that a bench takes.
fn is_only_for_a_bench(error: &clap::Error, command: &Command) -> bool {
    let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg) else {
        return false;
    };
    let option = declared(name_in(flag).unwrap_or_default());
    command.get_name() == "plan" && option.is_taken_by("bench") && !option.is_taken_by("plan")
}

/// Whether the unknown command is `orchestrator`, a common name for what `bench` does.
fn asks_for_orchestrator(error: &clap::Error) -> bool {
    matches!(error.get(ContextKind::InvalidSubcommand), Some(ContextValue::String(name)) if name == "orchestrator")
}

/// The option that takes the list which an option for one value has rejected, such as `--rates`.
fn option_for_list(error: &clap::Error, command: &Command) -> Option<String> {
    let value = error.get(ContextKind::InvalidValue)?.to_string();
    let usage = error.get(ContextKind::InvalidArg)?.to_string();
    let name = name_in(usage.split(' ').next()?)?;
    if !value.contains(',') {
        return None;
    }
    flag_for_list(name, &value, command)
}

/// The flag that would take `value` as a list for the option called `name`.
fn flag_for_list(name: &str, value: &str, command: &Command) -> Option<String> {
    let plural = format!("{name}s");
    if option_named(command, &plural).is_some() {
        return Some(format!("--{plural}"));
    }
    let option = declared(name);
    let needs_vary = option.can_vary_in(command.get_name()) && option.value != ValueKind::Variants;
    needs_vary.then(|| format!("--vary {name}={value}"))
}

/// Warns of input that is accepted or ignored, but probably doesn't do what was meant.
pub(super) fn warn(
    given: &GivenOptions,
    line: &[OsString],
    variables: &Variables,
    definition: &Command,
) {
    warn_of_missing_units(given, line);
    for variable in variables.keys() {
        warn_of_misspelled_variable(variable, &given.command, definition);
    }
    warn_of_odd_paths(given);
    warn_of_misread_lists(given);
    warn_of_reversed_objectives(&given.matches);
    warn_of_capped_ack_interval(given);
}

/// Warns if the lease makes a consumer save more often than `--ack-interval-ms` asks.
fn warn_of_capped_ack_interval(given: &GivenOptions) {
    let Some(entry) = given.entry(Setting::AckIntervalMs.flag()) else {
        return;
    };
    if !TransportChoice::new(given.command.get_name(), &given.entries).has_delta {
        return;
    }
    for Combination { matches, .. } in &given.combinations {
        let interval_ms = matches.get_one::<u64>("ack_interval_ms");
        let needed = 3 * Duration::from_millis(interval_ms.copied().unwrap_or(0));
        let lease = match matches.get_one::<Seconds>("lease_seconds") {
            Some(lease) => lease.as_duration(),
            None => SubscriptionType::default_lease(Duration::ZERO),
        };
        if lease < needed {
            eprint_warning(&format!(
                "{} doesn't take effect, since a consumer saves three times within its lease; \
                 give --lease-seconds {}",
                entry.place(),
                needed.as_secs_f64().ceil()
            ));
            return;
        }
    }
}

/// The warning depends on which of an option's names the user wrote, so it needs the typed `line`.
fn warn_of_missing_units(given: &GivenOptions, line: &[OsString]) {
    let words: Vec<&str> = line
        .iter()
        .flat_map(|word| word.to_str().unwrap_or_default().splitn(2, '='))
        .collect();
    for pair in words.windows(2) {
        if let [flag, value] = pair
            && flag.starts_with("--")
        {
            warn_of_missing_unit(flag, value);
        }
    }

    for entry in &given.entries {
        if let Source::File { key: name, .. } | Source::Variable(name) = &entry.source {
            warn_of_missing_unit(name, &entry.values.join(","));
        }
    }
}

/// Warns of quotes and spaces around a path, before the command creates a queue or a file there.
fn warn_of_odd_paths(given: &GivenOptions) {
    let GivenOptions {
        command, matches, ..
    } = given;
    let name = command.get_name();
    // A producer spawns these commands repeatedly, and has already warned about the same paths.
    if matches!(name, "checkpoint" | "maintain") && matches.get_flag("exit_on_stdin_eof") {
        return;
    }

    for OptionValues { option, values } in option_values(matches, command) {
        if is_destination(option)
            && let Some(flag) = option.get_long()
            && let Some(mut warning) = values.iter().find_map(|path| path_warning(path))
        {
            if given.origin(flag) == OptionOrigin::File
                && values.concat().contains(char::is_control)
            {
                warning += ". In TOML, a backslash in double quotes starts an escape, so put the \
                            path in single quotes";
            }
            eprint_warning(&format!("--{flag}: {warning}"));
        }
    }
}

/// Warns of an `--slo` that states the failure condition, as `--fail-on` does, instead of the goal.
fn warn_of_reversed_objectives(matches: &ArgMatches) {
    let Ok(Some(objectives)) = matches.try_get_many::<Assertion>("slo") else {
        return;
    };
    for objective in objectives {
        if objective.demands_worse() {
            eprint_warning(&format!(
                "--slo '{objective:#}' fails the runs that are better than this limit; turn the \
                 sign around, or use --assert if you mean it"
            ));
        }
    }
}

/// Warns if no command reads a variable, but its name is near that of an option of `command`.
fn warn_of_misspelled_variable(variable: &str, command: &Command, definition: &Command) {
    let typed = variable.trim_start_matches("S3MQ_");
    let Some(name) = intended_name(typed, option_names(command)) else {
        return;
    };
    let mut all_names = definition.get_subcommands().flat_map(option_names);
    if !all_names.any(|known| variable_of(known) == variable) {
        eprint_warning(&format!(
            "the variable {variable} is ignored; did you mean {}?",
            variable_of(name)
        ));
    }
}

/// Warns if the flag, variable or key `name` gives a commit interval without a unit, and the user
/// may have meant seconds. The number is read as milliseconds, whereas every other option reads
/// seconds unless it has `ms` in its name.
fn warn_of_missing_unit(name: &str, value: &str) {
    let normalized_name = name.to_lowercase().replace('_', "-");
    if !normalized_name.contains("commit-interval") {
        return;
    }

    // A comma groups digits here, since each interval of a list needs a unit.
    let number = value.trim();
    if !number.contains(',') && may_be_seconds(number) {
        eprint_warning(&format!(
            "{name} {number} has no unit, so it means a commit every {number} ms; write \
             {number}ms or {number}s"
        ));
    }
}

/// Warns of a list whose items are separated in another way than s3mq reads them.
fn warn_of_misread_lists(given: &GivenOptions) {
    for OptionValues { option, values } in option_values(&given.matches, &given.command) {
        let name = option.get_long().unwrap_or_default();
        let text = values.join(",");
        let is_interval = name == "commit-interval";
        if name == "rates" {
            warn_of_grouped_item(&format!("--{name}"), &text);
        }
        if takes_one_number(option) && may_be_list(&text) {
            let mut note = format!(
                "--{name} {text} is read as one number, {}",
                text.replace(',', "")
            );
            if let Some(flag) = flag_for_list(name, &text, &given.command) {
                note += &format!("; for several values, use {flag}");
            }
            eprint_note(&note);
        }
        if is_interval && let Some(sum) = text.split(',').find(|item| has_several_durations(item)) {
            eprint_warning(&format!(
                "--{name} adds up '{sum}' to one interval; separate several intervals with commas"
            ));
        }
    }
}

fn takes_one_number(option: &Arg) -> bool {
    let takes_text = has_type::<String>(option) || has_type::<PathBuf>(option);
    let is_list = option
        .get_value_names()
        .is_some_and(|names| names == ["LIST"]);
    !takes_text && !is_destination(option) && !is_list && !is_repeatable(option)
}

/// Warns of values in the `list` of `--vary` that probably mean something else.
pub(super) fn warn_of_varied_list(name: &str, list: &str) {
    let flag = format!("--vary {name}");
    warn_of_grouped_item(&flag, list);

    let items: Vec<_> = list.split(',').map(str::trim).collect();
    let has_unit = |item: &str| {
        item.starts_with(|c: char| c.is_ascii_digit())
            && parse_number(item).is_none()
            && parse_count(item).is_none()
    };
    let last = items.last().copied().unwrap_or_default();
    // `1,10KB` looks like two sizes in KB, but `100,1KB` doesn't.
    let limit = parse_number(last.trim_end_matches(char::is_alphabetic)).unwrap_or(0.0);
    let bare = items
        .iter()
        .find(|item| parse_number(item).is_some_and(|number| number > 0.0 && number < limit));
    if let Some(bare) = bare
        && has_unit(last)
    {
        eprint_warning(&format!(
            "{flag}: the unit of {last} doesn't apply to {bare}; give each value its unit"
        ));
    } else {
        warn_of_missing_unit(&flag, last);
    }
}

fn warn_of_grouped_item(flag: &str, list: &str) {
    if let Some(number) = grouped_item(list) {
        eprint_warning(&format!(
            "{flag} reads {number} as several values, since every comma separates two; write {} \
             if you mean one",
            number.replace(',', "")
        ));
    }
}

/// A number with grouped digits, in a list that separates its other items with a space too.
fn grouped_item(list: &str) -> Option<&str> {
    if !list.contains(", ") {
        return None;
    }
    list.split(", ")
        .find(|item| item.contains(',') && !item.contains(char::is_alphabetic))
}

/// Whether spaces separate several numbers, as in `1s 100ms`.
fn has_several_durations(text: &str) -> bool {
    let numbers = text
        .split_whitespace()
        .filter(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    numbers.count() > 1
}

/// Whether `text` is a bare number that is small enough for a commit interval in seconds.
fn may_be_seconds(text: &str) -> bool {
    const MAX_LIKELY_SECONDS: f64 = 60.0;
    parse_number(text).is_some_and(|number| number <= MAX_LIKELY_SECONDS)
}
