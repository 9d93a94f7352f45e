//! A list of findings that has each finding once, however many sides or rates share it.

use std::fmt::Display;

use super::wording::{both_names, sentence};

/// Findings in the order in which they were added.
#[derive(Clone, Debug)]
pub(super) struct FindingList<T> {
    entries: Vec<Entry<T>>,
}

/// A finding, and what it is about.
#[derive(Clone, Debug)]
pub(super) struct Entry<T> {
    /// The sides or rates that the finding is about, such as `MinIO at 1,000/s`. A finding without
    /// subjects is about the whole answer.
    pub(super) subjects: Vec<String>,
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
        self.merge(&[], finding.into());
    }

    /// Adds a finding about the whole answer, ahead of all other findings.
    pub(super) fn add_first(&mut self, finding: impl Into<T>) {
        let entry = Entry {
            subjects: Vec::new(),
            finding: finding.into(),
        };
        self.entries.insert(0, entry);
    }

    /// Adds a finding about a side or a rate. If `subject` is `None`, the finding is about the
    /// whole answer. This happens when an answer has a single side, which has no name.
    pub(super) fn add_about(&mut self, subject: Option<&str>, finding: impl Into<T>) {
        match subject {
            Some(subject) => self.merge(&[subject.to_owned()], finding.into()),
            None => self.add(finding),
        }
    }

    /// Adds a finding. If the list already has it, only the subjects are added.
    pub(super) fn merge(&mut self, subjects: &[String], finding: T) {
        for entry in &mut self.entries {
            if entry.finding == finding {
                entry.add_subjects(subjects);
                return;
            }
        }
        self.entries.push(Entry {
            subjects: subjects.to_vec(),
            finding,
        });
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    pub(super) fn entries(&self) -> &[Entry<T>] {
        &self.entries
    }

    pub(super) fn sentences(&self) -> Vec<String> {
        self.entries.iter().map(Entry::sentence).collect()
    }
}

impl<T: Display> Entry<T> {
    /// The sides that the subjects name. A subject such as `At 1,000/s` names none.
    pub(super) fn sides(&self) -> impl Iterator<Item = &str> {
        let named = self
            .subjects
            .iter()
            .filter(|subject| !subject.starts_with("At "));
        named.filter_map(|subject| subject.split(" at ").next())
    }

    /// Adds subjects, and drops those that a wider subject covers. The whole answer covers every
    /// subject, and `MinIO` covers `MinIO at 1,000/s`.
    fn add_subjects(&mut self, subjects: &[String]) {
        if self.subjects.is_empty() || subjects.is_empty() {
            self.subjects.clear();
            return;
        }

        self.subjects.extend_from_slice(subjects);
        for side in self.subjects.clone() {
            let prefix = format!("{side} at ");
            self.subjects
                .retain(|subject| !subject.starts_with(&prefix));
        }
    }

    /// The finding as a sentence that begins with its subjects.
    fn sentence(&self) -> String {
        let clause = self.finding.to_string();
        match self.subjects.as_slice() {
            [] => sentence(&clause),
            [only] => format!("{only}: {clause}."),
            [first, second] => format!("{}: {clause}.", both_names(first, second)),
            [first, ..] => format!("{first} and other runs: {clause}."),
        }
    }
}
