//! Names sweeps by the settings in which they differ, such as "2 producers".
//!
//! A name must not hide a difference, since the reader would credit the named setting with its
//! effect. So sweeps keep the names of their directories if the differences don't fit a short name.

use std::collections::BTreeSet;

use crate::base::units::grouped;
use crate::judge::sweep::Sweep;
use crate::results::scope::Scope;
use crate::results::settings::{differing_settings, display_name};
use crate::spec::GroupCommit;
use crate::spec::setting::Setting;

/// The most characters of a name that the answer's table shows in full.
pub(crate) const MAX_NAME_CHARS: usize = 27;

/// Settings whose defaults follow from the commit interval and the duration.
const DERIVED_FROM_TIMING: [Setting; 2] = [Setting::PollIntervalMs, Setting::WarmupSeconds];

/// Settings that decide whether the default warm-up has to cover the joining of a group.
const DECIDE_JOINING: [Setting; 3] = [Setting::Producers, Setting::Tables, Setting::GroupCommit];

/// Renames the sweeps if their settings tell them apart, or else tell their sets apart.
pub(crate) fn name_by_settings(sweeps: &mut [Sweep]) {
    let differences = chosen_differences(sweeps);
    let is_named_by_interval = differences
        .first()
        .is_some_and(|name| name == Setting::CommitInterval.field());
    let Some(labels) = labels(sweeps, &differences) else {
        return;
    };
    let distinct_labels: BTreeSet<_> = labels.iter().collect();
    if distinct_labels.len() == sweeps.len() {
        for (sweep, label) in sweeps.iter_mut().zip(labels) {
            sweep.name = label;
            sweep.is_named_by_interval = is_named_by_interval;
        }
        return;
    }

    let sets: BTreeSet<_> = sweeps.iter().map(|sweep| &sweep.set).collect();
    let pairs: BTreeSet<_> = sweeps.iter().map(|sweep| &sweep.set).zip(&labels).collect();
    let has_one_label_per_set = pairs.len() == sets.len() && pairs.len() == distinct_labels.len();
    if !has_one_label_per_set {
        return;
    }
    for (sweep, label) in sweeps.iter_mut().zip(labels) {
        sweep.set = label;
        sweep.is_named_by_interval = is_named_by_interval;
    }
    for runs in sweeps.chunk_by_mut(|a, b| a.set == b.set) {
        for (number, run) in (1..).zip(runs) {
            run.name = format!("{}, run {number}", run.set);
        }
    }
}

/// Describes how each sweep differs from the others; `None` if no short text can say that.
fn labels(sweeps: &[Sweep], differences: &BTreeSet<String>) -> Option<Vec<String>> {
    let mut phrases_by_sweep = vec![Vec::new(); sweeps.len()];
    for setting in differences {
        let phrases: Vec<_> = sweeps.iter().map(|sweep| phrase(setting, sweep)).collect();
        // Two different stores may both be called MinIO.
        if phrases.iter().all(|phrase| *phrase == phrases[0]) {
            return None;
        }
        for (own_phrases, phrase) in phrases_by_sweep.iter_mut().zip(phrases) {
            own_phrases.push(phrase);
        }
    }

    let labels: Vec<_> = phrases_by_sweep.into_iter().map(label).collect();
    let fits = |label: &String| (1..=MAX_NAME_CHARS).contains(&label.chars().count());
    labels.iter().all(fits).then_some(labels)
}

/// The settings that differ, without those that only follow from another difference.
fn chosen_differences(sweeps: &[Sweep]) -> BTreeSet<String> {
    let settings: Vec<_> = sweeps
        .iter()
        .map(|sweep| sweep.rates[0].settings())
        .collect();
    let mut names = differing_settings(&settings, Scope::FiguresAndTags);

    names.remove("measured_seconds");
    if names.contains(Setting::CommitInterval.field()) || names.contains(Setting::Duration.field())
    {
        for setting in DERIVED_FROM_TIMING {
            names.remove(setting.field());
        }
    }
    if DECIDE_JOINING
        .iter()
        .any(|setting| names.contains(setting.field()))
    {
        names.remove(Setting::WarmupSeconds.field());
    }
    let chooses = |sweep: &Sweep| sweep.info().spec.group_commit() == GroupCommit::Auto;
    if sweeps.iter().all(chooses) {
        names.remove(Setting::GroupCommit.field());
    }
    if names.contains("store") {
        names.retain(|name| !follows_from_store(name));
    }
    names
}

fn follows_from_store(setting: &str) -> bool {
    setting.starts_with("store_") || setting.starts_with("prices.") || setting == "unsigned_payload"
}

/// The value of one setting in words.
#[derive(Clone, PartialEq)]
enum Phrase {
    Set(String),
    /// The setting is off or has no value, as in "no group commit".
    Unset(String),
}

fn phrase(field: &str, sweep: &Sweep) -> Phrase {
    let info = sweep.info();
    let setting = Setting::stored_in(field);
    let name = match setting {
        Some(_) => field.replace(['_', '.'], " "),
        None => display_name(field.trim_prefix("tags.")),
    };
    let value = match sweep.rates[0].settings().by_name().remove(field) {
        Some(value) if value != "false" => value,
        _ => return Phrase::Unset(format!("no {name}")),
    };

    let text = match setting {
        Some(Setting::Producers | Setting::Consumers | Setting::Tables | Setting::Keys) => {
            let noun = if value == "1" {
                name.trim_end_matches('s')
            } else {
                &name
            };
            format!("{value} {noun}")
        }
        Some(Setting::CommitInterval) => info.interval_name(),
        Some(Setting::Duration) => format!("runs of {} s", info.spec.timing.duration),
        Some(Setting::MessageSize) => {
            format!("{} bytes", grouped(info.spec.topic.message.bytes() as u64))
        }
        None if field == "store" => match &info.environment.store_model {
            Some(model) => format!("modelled {}", model.name),
            None => sweep.first().label().to_owned(),
        },
        _ if value == "true" => name,
        _ => format!("{name} {value}"),
    };
    Phrase::Set(text)
}

/// Joins the phrases of a sweep. Settings that are off are named only if no other setting is.
fn label(phrases: Vec<Phrase>) -> String {
    let mut set = Vec::new();
    let mut unset = Vec::new();
    for phrase in phrases {
        match phrase {
            Phrase::Set(text) => set.push(text),
            Phrase::Unset(text) => unset.push(text),
        }
    }
    if set.is_empty() {
        unset.join(", ")
    } else {
        set.join(", ")
    }
}
