//! Tells which invocation of s3mq made a result, and which of two invocations came later.

use std::path::Path;

use serde::Deserialize;

use super::{RateFile, places_of_sweeps};
use crate::base::input;
use crate::results::record::InvocationKey;
use crate::spec::info::{Invocation, RunInfo};

/// What a result says about the command that made it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Origin {
    begun: String,
    invocation: Option<Invocation>,
}

impl Origin {
    pub(crate) fn of(info: &RunInfo) -> Self {
        Self {
            begun: info.origin.begun.clone(),
            invocation: info.origin.invocation.clone(),
        }
    }

    pub(crate) fn read(file: &RateFile) -> Option<Self> {
        #[derive(Deserialize)]
        struct Stored {
            run: Origin,
        }

        if !file.is_json || !file.path.is_file() {
            return None;
        }
        let bytes = input::read_result(&file.path).ok()?;
        let stored: Stored = serde_json::from_slice(&bytes).ok()?;
        Some(stored.run)
    }

    /// The origin of a directory's latest results; `None` if it has none that can be read.
    pub(crate) fn latest_in(directory: &Path) -> Option<Self> {
        RateFile::all_in(directory)
            .iter()
            .filter(|file| file.is_result())
            .filter_map(Self::read)
            .max_by_key(Self::key)
    }

    pub(crate) fn key(&self) -> InvocationKey {
        match &self.invocation {
            Some(invocation) => InvocationKey {
                order: invocation.order,
                id: invocation.id.clone(),
            },
            None => InvocationKey {
                order: time_as_number(&self.begun),
                id: String::new(),
            },
        }
    }

    /// Whether the result is of another invocation that began no earlier than `other`.
    pub(crate) fn is_later_than(&self, other: &InvocationKey) -> bool {
        let key = self.key();
        key != *other && key.order >= other.order
    }

    /// The result's invocation, if that invocation created `place` below `directory`. Returns
    /// `None` for places that belong to the user: a copy under another name, or a directory that is
    /// or lies in another `--output-dir`.
    pub(crate) fn creator_of(&self, directory: &Path, place: &str) -> Option<&Invocation> {
        let invocation = self.invocation.as_ref()?;
        let created = Path::new(invocation.subdirectory.as_deref()?);
        let path = std::path::absolute(directory.join(place)).ok()?;
        let is_creator = path.ends_with(created) && created.ends_with(place);
        is_creator.then_some(invocation)
    }
}

/// Turns an RFC 3339 time into the number YYYYMMDDhhmmss, and an empty text into 0.
fn time_as_number(time: &str) -> u64 {
    let digits: String = time.chars().filter(char::is_ascii_digit).take(14).collect();
    digits.parse().unwrap_or(0)
}

/// Creates an invocation that is ordered after all invocations that have written to `output_dir`,
/// even if the clock was set back.
pub(crate) fn next_invocation(output_dir: &Path, begun: &str) -> Invocation {
    let mut order = time_as_number(begun);
    for place in places_of_sweeps(output_dir) {
        for file in RateFile::all_in(&output_dir.join(place)) {
            if let Some(earlier) = Origin::read(&file) {
                order = order.max(earlier.key().order.saturating_add(1));
            }
        }
    }

    Invocation {
        id: uuid::Uuid::new_v4().to_string(),
        order,
        subdirectory: None,
        repeat: None,
        commit_intervals: Vec::new(),
    }
}
