//! A list of findings that has each finding once, however many sweeps or rates share it.

use std::fmt::Display;

use super::wording::sentence;
use crate::base::amounts::listed;
use crate::base::units::Rate;
use crate::spec::variant::distinct;

/// A sentence names at most this many subjects.
const MAX_SUBJECTS: usize = 3;

/// What a finding is about.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Subject {
    /// `None` stands for all sweeps.
    sweep: Option<String>,
    /// `None` stands for the sweep as the answer shows it.
    rate: Option<Rate>,
}

impl From<Option<&str>> for Subject {
    fn from(sweep: Option<&str>) -> Self {
        Self {
            sweep: sweep.map(str::to_owned),
            rate: None,
        }
    }
}

impl Subject {
    pub(super) fn at(mut self, rate: Rate) -> Self {
        self.rate = Some(rate);
        self
    }

    fn covers(&self, other: &Self) -> bool {
        let has_sweep = self.sweep.is_none() || self.sweep == other.sweep;
        has_sweep && (self.rate.is_none() || self.rate == other.rate)
    }

    /// `MinIO at 1,000/s`. A name that is itself a list gets quotes.
    fn name(&self) -> String {
        let mut parts = Vec::new();
        match &self.sweep {
            Some(sweep) if sweep.contains(", ") => parts.push(format!("“{sweep}”")),
            sweep => parts.extend(sweep.clone()),
        }
        parts.extend(self.rate.map(|rate| format!("{}/s", rate.grouped())));
        parts.join(" at ")
    }
}

/// Findings in the order in which they were added.
#[derive(Clone, Debug)]
pub(super) struct FindingList<T> {
    entries: Vec<Entry<T>>,
}

/// A finding, and what it is about.
#[derive(Clone, Debug)]
pub(super) struct Entry<T> {
    pub(super) subjects: Vec<Subject>,
    pub(super) finding: T,
}

impl<T> Default for FindingList<T> {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
        }
    }
}

impl<T: Display + PartialEq> FindingList<T> {
    /// Adds a finding about the whole answer.
    pub(super) fn add(&mut self, finding: impl Into<T>) {
        self.add_about(Subject::default(), finding);
    }

    /// Adds a finding about the whole answer, ahead of all other findings.
    pub(super) fn add_first(&mut self, finding: impl Into<T>) {
        let entry = Entry {
            subjects: vec![Subject::default()],
            finding: finding.into(),
        };
        self.entries.insert(0, entry);
    }

    /// Adds a finding. If the list already has it, only the subject is added.
    pub(super) fn add_about(&mut self, subject: impl Into<Subject>, finding: impl Into<T>) {
        let finding = finding.into();
        match self
            .entries
            .iter_mut()
            .find(|entry| entry.finding == finding)
        {
            Some(entry) => entry.subjects.push(subject.into()),
            None => self.entries.push(Entry {
                subjects: vec![subject.into()],
                finding,
            }),
        }
    }

    pub(super) fn entries(&self) -> &[Entry<T>] {
        &self.entries
    }

    /// A sentence for each finding. `sweeps` has the names of all sweeps of the answer.
    pub(super) fn sentences(&self, sweeps: &[String]) -> Vec<String> {
        self.entries
            .iter()
            .map(|entry| entry.sentence(&entry.finding.to_string(), sweeps))
            .collect()
    }
}

impl<T> Entry<T> {
    /// Turns `clause` into a sentence. It begins with the subjects, unless they cover all `sweeps`.
    pub(super) fn sentence(&self, clause: &str, sweeps: &[String]) -> String {
        let subjects = self.widest_subjects(sweeps);
        if subjects == [Subject::default()] {
            return sentence(clause);
        }

        let mut names: Vec<_> = subjects.iter().map(Subject::name).collect();
        if names.len() > MAX_SUBJECTS {
            let others = names.split_off(1);
            names.push(format!("{} others", others.len()));
        }
        let are_rates = subjects.iter().all(|subject| subject.sweep.is_none());
        let preposition = if are_rates { "At" } else { "For" };
        format!("{preposition} {}, {clause}.", listed(&names))
    }

    /// The fewest subjects that cover the same runs.
    fn widest_subjects(&self, sweeps: &[String]) -> Vec<Subject> {
        let mut widened = self.subjects.clone();
        for subject in &mut widened {
            let has_sweep = |sweep: &String| {
                self.subjects.contains(&Subject {
                    sweep: Some(sweep.clone()),
                    rate: subject.rate,
                })
            };
            if !sweeps.is_empty() && sweeps.iter().all(has_sweep) {
                subject.sweep = None;
            }
        }

        widened.sort_by_key(|subject| {
            sweeps
                .iter()
                .position(|sweep| subject.sweep.as_ref() == Some(sweep))
        });
        let mut widest = distinct(widened.iter().cloned());
        widest.retain(|subject| {
            !widened
                .iter()
                .any(|other| other != subject && other.covers(subject))
        });
        widest
    }
}
