//! The one rule that turns the entries of flags, variables and a file into a command's settings.
//!
//! A flag replaces a variable, and both replace a file's entry. Within one origin, a list of `vary`
//! replaces a single value. A command skips the entries that only other commands take. If a reader
//! might believe that a skipped or replaced entry held, the command says that it didn't.

use std::cmp::Reverse;

use clap::Command;

use super::entry::{Entry, OptionOrigin};
use super::options::{conflict, has_properties, is_repeatable, is_switch, option_named};
use super::transports::TransportChoice;
use super::vary;
use crate::base::exit::Failure;
use crate::base::units::parse_count;
use crate::cli::declarations::ValueKind;
use crate::cli::declarations::values::is_auto;
use crate::console::terminal::eprint_warning;
use crate::spec::setting::Setting;

/// The settings of a command.
pub(super) struct Resolved<'a> {
    command: &'a Command,
    /// The entries in force, from the least direct origin to the most direct.
    pub(super) entries: Vec<Entry>,
    /// A clause for each entry that isn't used, if the answer has to name it.
    pub(super) dropped: Vec<String>,
}

impl<'a> Resolved<'a> {
    pub(super) fn new(command: &'a Command, mut all: Vec<Entry>) -> Result<Self, Failure> {
        let mut resolved = Self {
            command,
            entries: Vec::new(),
            dropped: Vec::new(),
        };

        // An entry that the command can't use must replace nothing.
        let name = command.get_name();
        let variables: Vec<_> = all
            .extract_if(.., |entry| is_ignored_variable(entry, name))
            .collect();
        let lists: Vec<_> = all
            .extract_if(.., |entry| is_impossible_list(entry, name))
            .collect();
        all.sort_by_key(|entry| Reverse(rank(entry)));
        for entry in all {
            resolved.add(entry);
        }
        resolved.entries.retain(|entry| !entry.is_empty());
        resolved.entries.sort_by_key(Entry::origin);

        if name == "plan" {
            warn_of_unplanned(&resolved.entries);
        } else if name == "capacity" {
            resolved.check_entries_of_capacity()?;
        }
        resolved
            .entries
            .retain(|entry| entry.declaration().is_taken_by(name));
        resolved.skip_lists(lists)?;
        for variable in &variables {
            resolved.note_ignored_variable(variable);
        }
        resolved.refuse_conflicts()?;
        warn_of_shared_properties(&resolved.entries);
        Ok(resolved)
    }

    fn name(&self) -> &'a str {
        self.command.get_name()
    }

    /// Keeps an entry, unless one of a higher rank replaces it.
    fn add(&mut self, entry: Entry) {
        let mut kept = self.entries.iter();
        let winner = kept.find(|other| rank(other) > rank(&entry) && other.stands_for(&entry));
        let Some(winner) = winner.cloned() else {
            self.entries.push(entry);
            return;
        };

        // Two flags that contradict each other are a mistake, which `refuse_conflicts` names.
        if entry.origin() == OptionOrigin::Flag && !has_properties(&entry.option) {
            self.entries.push(entry);
        } else if entry.declaration().is_taken_by(self.name()) && !entry.is_empty() {
            self.note_replaced(&entry, &winner);
        }
    }

    fn note_replaced(&mut self, entry: &Entry, winner: &Entry) {
        if vary::includes_all(winner, entry) {
            return;
        }
        let place = entry.place();
        if entry.is_varied {
            self.note_used_instead(entry, winner);
        } else if winner.is_varied {
            let clause = format!("{place} is replaced by {}", winner.place());
            // An answer names the varied values by itself, but not another option that they replace.
            if winner.name() == entry.name() {
                eprint_warning(&clause);
            } else {
                self.dropped.push(clause);
            }
        } else if entry.declaration().value == ValueKind::Conditions {
            eprint_warning(&format!(
                "{} replaces all conditions of {place}; repeat those that should still count",
                winner.place()
            ));
        }
    }

    fn note_used_instead(&mut self, list: &Entry, used: &Entry) {
        let instead = if used.is_varied {
            format!("{}={}", used.name(), used.values.join(","))
        } else if is_switch(&used.option) {
            format!("the value {}", used.values.concat())
        } else {
            used.shown().join(" ")
        };
        self.note_ignored(list, &format!("this command uses {instead}"));
    }

    fn note_ignored(&mut self, entry: &Entry, reason: &str) {
        let place = entry.place();
        self.dropped
            .push(format!("{place} is ignored, since {reason}"));
    }

    /// `capacity` refuses a dry run, since it would send messages. It chooses the length of its
    /// confirming runs itself, so it skips a shared `auto`.
    fn check_entries_of_capacity(&mut self) -> Result<(), Failure> {
        if let Some(dry_run) = self.entries.iter().find(|entry| entry.name() == "dry-run") {
            return Err(Failure::usage(format!(
                "`s3mq capacity` has no dry run, and would send messages despite {}; remove \
                 that, or preview a bench instead",
                dry_run.place()
            )));
        }

        let is_shared_auto = |entry: &Entry| {
            entry.name() == Setting::Duration.flag()
                && entry.origin() != OptionOrigin::Flag
                && is_auto(&entry.values.concat())
        };
        if let Some(index) = self.entries.iter().position(is_shared_auto) {
            let duration = self.entries.remove(index);
            self.note_ignored(&duration, "`auto` is only for a bench");
        }
        Ok(())
    }

    /// Skips the lists of the other transport, which would only repeat a run, and the `impossible`
    /// ones, whose options this command can't vary.
    fn skip_lists(&mut self, impossible: Vec<Entry>) -> Result<(), Failure> {
        let command = self.name();
        let transports = TransportChoice::new(command, &self.entries);
        let mut lists = impossible;
        let is_for_other_transport = |entry: &mut Entry| entry.is_varied && transports.skips(entry);
        lists.extend(self.entries.extract_if(.., is_for_other_transport));

        for list in &lists {
            if list.origin() == OptionOrigin::Flag || !list.declaration().can_vary_anywhere() {
                return Err(vary::cannot_vary(list, command));
            } else if transports.skips(list) {
                self.note_ignored(list, "this command's transport has no such option");
            } else if let Some(used) = self.used_for(list) {
                self.note_used_instead(list, &used);
            } else if command == "capacity" {
                return Err(Failure::usage(format!(
                    "`s3mq capacity` can't try {}; choose one value with --{}",
                    list.place(),
                    list.name()
                )));
            } else {
                self.note_ignored(list, &format!("`s3mq {command}` can't vary it"));
            }
        }
        Ok(())
    }

    fn note_ignored_variable(&mut self, variable: &Entry) {
        let used = self.used_for(variable);
        if used.is_none_or(|used| used.origin() != OptionOrigin::Flag) {
            self.dropped.push(format!(
                "`s3mq {}` ignores {}, which may be meant for another command; give --{} to set \
                 that option",
                self.name(),
                variable.place(),
                variable.name()
            ));
        }
    }

    /// The entry in force that says what the `unused` one says.
    fn used_for(&self, unused: &Entry) -> Option<Entry> {
        let mut most_direct_first = self.entries.iter().rev();
        most_direct_first
            .find(|entry| entry.stands_for(unused))
            .cloned()
    }

    /// The error names the place of both entries, since the user may not remember all three origins.
    fn refuse_conflicts(&self) -> Result<(), Failure> {
        let mut entries: Vec<_> = self.entries.iter().collect();
        entries.sort_by_key(|entry| Reverse(rank(entry)));
        for (index, one) in entries.iter().enumerate() {
            for other in &entries[index + 1..] {
                if self.are_in_conflict(one, other) {
                    return Err(Failure::usage(format!(
                        "{} cannot be used with {}; remove one of them",
                        one.place(),
                        other.place()
                    )));
                }
            }
        }
        Ok(())
    }

    fn are_in_conflict(&self, one: &Entry, other: &Entry) -> bool {
        if one.name() != other.name() {
            return conflict(self.command, &one.option, &other.option);
        }
        if has_properties(&one.option) {
            return one.is_varied && other.is_varied;
        }
        one.is_varied || other.is_varied || !is_repeatable(&one.option)
    }

    /// Refuses an entry that has no meaning without another option. clap can't check this, because
    /// it waives the need for an option that conflicts with a given one.
    pub(super) fn check_needs(&self) -> Result<(), Failure> {
        for entry in &self.entries {
            let Some(needed) = entry.declaration().needs else {
                continue;
            };
            let is_given = self.entries.iter().any(|other| other.name() == needed);
            if is_given || option_named(self.command, needed).is_none() {
                continue;
            }

            let mut advice = "give that too, or remove this option".to_owned();
            if entry.name() == Setting::Key.flag()
                && let [value] = &entry.values[..]
                && parse_count(value).is_some()
            {
                advice = format!("for {value} different keys, give --keys {value}");
            }
            let place = entry.place();
            return Err(Failure::usage(format!(
                "{place} needs --{needed}; {advice}"
            )));
        }
        Ok(())
    }
}

fn is_ignored_variable(entry: &Entry, command: &str) -> bool {
    let is_variable = entry.origin() == OptionOrigin::Variable && !entry.is_varied;
    is_variable && !entry.declaration().reads_variable_in(command)
}

/// Whether the entry is a list that the `command` can't try. A list for an option of the other
/// commands is skipped like their other entries.
fn is_impossible_list(entry: &Entry, command: &str) -> bool {
    let option = entry.declaration();
    let is_for_others = entry.origin() != OptionOrigin::Flag
        && option.can_vary_anywhere()
        && !option.is_taken_by(command);
    entry.is_varied && !option.can_vary_in(command) && !is_for_others
}

fn warn_of_unplanned(entries: &[Entry]) {
    for entry in entries {
        if let Some(assumption) = entry.declaration().unplanned {
            let place = entry.place();
            eprint_warning(&format!(
                "{place} may change the real bill, but a plan {assumption}"
            ));
        }
    }
}

/// A list with several of Kafka's properties replaces a single property only in some variants.
fn warn_of_shared_properties(entries: &[Entry]) {
    let mut properties = entries.to_vec();
    properties.retain(|entry| has_properties(&entry.option));
    let Some(index) = properties.iter().position(|entry| entry.is_varied) else {
        return;
    };
    let list = properties.remove(index);
    for single in &properties {
        if let [key] = single.property_keys().as_slice()
            && list.property_keys().contains(key)
        {
            eprint_warning(&format!(
                "in some variants, {} replaces {key} of {}",
                list.place(),
                single.place()
            ));
        }
    }
}

/// An entry replaces only those of a lower rank.
fn rank(entry: &Entry) -> impl Ord + use<> {
    (entry.origin(), entry.is_varied)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use crate::cli::parsing::options::{CONFIG, VARY, variable_of};
    use crate::cli::parsing::sources::{Sources, Variables};

    #[test]
    fn every_command_takes_the_variable_of_each_option_or_says_that_it_does_not() {
        let definition = Cli::definition();
        for command in definition.get_subcommands() {
            let parser = command.clone().ignore_errors(true);
            let no_flags = parser.get_matches_from([command.get_name()]);
            for name in command.get_arguments().filter_map(clap::Arg::get_long) {
                // These two stand for other entries.
                if name == CONFIG || name == VARY {
                    continue;
                }
                let variable = variable_of(name);
                let variables = Variables::from([(variable.clone(), "true".into())]);
                let sources = Sources::new(command, &definition);
                let entries = sources.read(&no_flags, &variables).unwrap();

                let resolved = Resolved::new(command, entries).unwrap();

                let holds = resolved.entries.iter().any(|entry| entry.name() == name);
                let is_named = resolved.dropped.concat().contains(&variable);
                assert_ne!(holds, is_named, "{}: {variable}", command.get_name());
            }
        }
    }
}
