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
        let unusable: Vec<_> = all
            .extract_if(.., |entry| resolved.cannot_use(entry))
            .collect();
        all.sort_by_key(|entry| Reverse(rank(entry)));
        for entry in all {
            resolved.add(entry);
        }
        resolved.entries.retain(|entry| !entry.is_empty());
        resolved.entries.sort_by_key(Entry::origin);

        resolved.skip_entries_of_other_commands()?;
        resolved.skip_lists_of_other_transport();
        for entry in &unusable {
            resolved.explain_unusable(entry)?;
        }
        resolved.refuse_conflicts()?;
        Ok(resolved)
    }

    fn name(&self) -> &'a str {
        self.command.get_name()
    }

    /// Whether the entry is a list that the command can't try, or a variable that it ignores.
    fn cannot_use(&self, entry: &Entry) -> bool {
        let declaration = entry.declaration();
        if entry.is_varied {
            let is_meant_for_it =
                declaration.is_taken_by(self.name()) || entry.origin() == OptionOrigin::Flag;
            return is_meant_for_it && !declaration.can_vary_in(self.name());
        }
        entry.origin() == OptionOrigin::Variable && !declaration.reads_variable_in(self.name())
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

    fn skip_entries_of_other_commands(&mut self) -> Result<(), Failure> {
        let command = self.name();
        let is_foreign = |entry: &mut Entry| !entry.declaration().is_taken_by(command);
        let foreign: Vec<_> = self.entries.extract_if(.., is_foreign).collect();
        for entry in foreign {
            if command == "capacity" && entry.name() == "dry-run" {
                return Err(Failure::usage(format!(
                    "`s3mq capacity` has no dry run, and would send messages despite {}; remove \
                     that, or preview a bench instead",
                    entry.place()
                )));
            }
            self.warn_if_unplanned(&entry);
        }
        for entry in &self.entries {
            self.warn_if_unplanned(entry);
        }
        Ok(())
    }

    fn warn_if_unplanned(&self, entry: &Entry) {
        if self.name() == "plan"
            && let Some(assumption) = entry.declaration().unplanned
        {
            let place = entry.place();
            eprint_warning(&format!(
                "{place} may change the real bill, but a plan {assumption}"
            ));
        }
    }

    /// Such a list would repeat the same run for each of its values.
    fn skip_lists_of_other_transport(&mut self) {
        let transports = TransportChoice::new(self.name(), &self.entries);
        let is_skipped = |entry: &mut Entry| entry.is_varied && transports.skips(entry);
        let skipped: Vec<_> = self.entries.extract_if(.., is_skipped).collect();
        for list in &skipped {
            self.note_ignored(list, "this command's transport has no such option");
        }
    }

    /// Says what becomes of an entry for which [`Self::cannot_use`] holds, or refuses it.
    fn explain_unusable(&mut self, entry: &Entry) -> Result<(), Failure> {
        let command = self.name();
        let name = entry.name();
        let place = entry.place();
        let mut kept = self.entries.iter().rev();
        let used = kept.find(|other| other.stands_for(entry)).cloned();

        if !entry.is_varied {
            if used.is_none_or(|used| used.origin() != OptionOrigin::Flag) {
                self.dropped.push(format!(
                    "`s3mq {command}` ignores {place}, which may be meant for another command; \
                     only --{name} sets that option"
                ));
            }
        } else if entry.origin() == OptionOrigin::Flag || !entry.declaration().can_vary_anywhere() {
            return Err(vary::cannot_vary(entry, command));
        } else if TransportChoice::new(command, &self.entries).skips(entry) {
            self.note_ignored(entry, "this command's transport has no such option");
        } else if let Some(used) = used {
            self.note_used_instead(entry, &used);
        } else if command == "capacity" {
            return Err(Failure::usage(format!(
                "`s3mq capacity` takes only one value, and not {place}; choose it with --{name}"
            )));
        } else {
            self.note_ignored(entry, &format!("`s3mq {command}` can't vary it"));
        }
        Ok(())
    }

    /// The error names the place of both entries, since the user may not remember all three origins.
    fn refuse_conflicts(&self) -> Result<(), Failure> {
        for (index, one) in self.entries.iter().enumerate() {
            for other in &self.entries[..index] {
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

/// An entry replaces only those of a lower rank.
fn rank(entry: &Entry) -> impl Ord + use<> {
    (entry.origin(), entry.is_varied)
}
