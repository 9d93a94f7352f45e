//! The subdirectories that commands make in an `--output-dir`.

use std::path::{Path, PathBuf};

use super::{entries, name_of};
use crate::model::config::CommitInterval;

const INTERVAL_PREFIX: &str = "interval-";

/// The name of the directory for one of a bench's commit intervals, such as `interval-100ms`.
pub(crate) fn interval_directory(interval: CommitInterval) -> String {
    format!("{INTERVAL_PREFIX}{}", interval.with_unit())
}

/// What a command made a subdirectory for, judging by its name.
#[derive(PartialEq)]
pub(super) enum Purpose {
    RepeatedRun,
    Transport,
    CommitInterval,
    TuningCandidate,
}

impl Purpose {
    pub(super) fn of(subdirectory: &Path) -> Self {
        match name_of(subdirectory) {
            "delta" | "kafka" => Self::Transport,
            name if name.parse::<u16>().is_ok() => Self::RepeatedRun,
            name if name.starts_with(INTERVAL_PREFIX) => Self::CommitInterval,
            _ => Self::TuningCandidate,
        }
    }
}

/// The numbered directories within the directory of a commit interval. No other `subdirectory` of
/// an `--output-dir` has any.
pub(super) fn repetitions_in(subdirectory: &Path) -> Vec<PathBuf> {
    if Purpose::of(subdirectory) != Purpose::CommitInterval {
        return Vec::new();
    }
    entries(subdirectory)
        .filter(|path| Purpose::of(path) == Purpose::RepeatedRun)
        .collect()
}

/// All paths at which a command with this `output_dir` may have written a sweep.
pub(in crate::analysis) fn places_of_sweeps(output_dir: &Path) -> Vec<PathBuf> {
    let mut places = vec![output_dir.to_owned()];
    for subdirectory in entries(output_dir) {
        places.extend(repetitions_in(&subdirectory));
        places.push(subdirectory);
    }
    places
}
