//! The options that the running command was given: where each came from, and how to type it again.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};

use super::entry::{Entry, OptionOrigin};
use super::options::{CONFIG, PRINT_CONFIG, raw_values, setting_of};
use super::secrets::printable_values;
use super::vary::Combination;
use crate::spec::setting::Setting;

/// The options of one command.
pub(crate) struct GivenOptions {
    pub(crate) command: Command,
    /// The values of the options. A varied option has its first value.
    pub(crate) matches: ArgMatches,
    /// The entries in force, from the least direct origin to the most direct.
    pub(super) entries: Vec<Entry>,
    /// The options for each combination of the varied values. Without `--vary`, there is one.
    pub(crate) combinations: Vec<Combination>,
    /// A clause for each setting that the command doesn't use.
    pub(crate) dropped: Vec<String>,
}

impl GivenOptions {
    /// The most direct entry of the option called `name`.
    pub(super) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.iter().rfind(|entry| entry.name() == name)
    }

    pub(crate) fn origin(&self, name: impl AsRef<str>) -> OptionOrigin {
        let entry = self.entry(name.as_ref());
        entry.map_or(OptionOrigin::Default, Entry::origin)
    }

    /// The settings in `--vary`, in the order in which they were given.
    pub(crate) fn varied(&self) -> Vec<Setting> {
        let lists = self.entries.iter().filter(|entry| entry.is_varied);
        lists.filter_map(|list| setting_of(&list.option)).collect()
    }

    pub(crate) fn varies(&self, name: &str) -> bool {
        self.varied().iter().any(|setting| setting.flag() == name)
    }

    /// Whether the command line itself has an option whose name `is_wanted` accepts.
    pub(crate) fn has_flag(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.origin() == OptionOrigin::Flag && is_wanted(entry.name()))
    }

    /// Whether the command line itself gives properties of Kafka's client.
    pub(crate) fn has_flag_for_kafka_properties(&self) -> bool {
        self.has_flag(|name| matches!(name, "kafka-config" | "kafka-properties"))
    }

    /// The flags for a shell that would give the option called `name` its value again. Secrets are
    /// redacted, and an option that wasn't given has no flags.
    pub(crate) fn flags_of(&self, name: &str) -> Vec<String> {
        let mut flags = Vec::new();
        for entry in &self.entries {
            if entry.name() == name && !entry.is_varied {
                flags.extend(entry.shown());
            }
        }
        flags
    }

    /// [`Self::flags_of`] for each option of the command, by its name.
    pub(crate) fn flags_by_option(&self) -> BTreeMap<String, Vec<String>> {
        let mut flags = BTreeMap::new();
        for name in self.command.get_arguments().filter_map(Arg::get_long) {
            flags.insert(name.to_owned(), self.flags_of(name));
        }
        flags
    }
}

/// An option, and its values as text.
pub(super) struct OptionValues<'a> {
    pub(super) option: &'a Arg,
    pub(super) values: Vec<String>,
}

/// Lists the options that have a value, except `--config` and `--print-config`. Secrets are
/// redacted.
pub(super) fn option_values<'a>(
    matches: &ArgMatches,
    command: &'a Command,
) -> Vec<OptionValues<'a>> {
    let mut options = Vec::new();
    for option in command.get_arguments() {
        if matches!(option.get_long(), None | Some(CONFIG | PRINT_CONFIG)) {
            continue;
        }
        let raw = raw_values(matches, option);
        if !raw.is_empty() {
            let values = printable_values(option, &raw);
            options.push(OptionValues { option, values });
        }
    }
    options
}
