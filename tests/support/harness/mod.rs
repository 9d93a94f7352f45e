//! Runs `s3mq` and, when a check fails, shows everything that is needed to see what happened.
//!
//! A command is built as an [`S3mq`], watched as a [`Running`], and checked as a [`Finished`].

mod command;
mod finished;
mod running;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

pub(crate) use command::{S3mq, s3mq, s3mq_via};
pub(crate) use finished::Finished;
pub(crate) use running::Running;

/// After this time, a command counts as hung: it is killed, and its test fails. A busy machine
/// needs a long limit, since checkpoints run at a low priority.
pub(crate) const DEADLINE: Duration =
    Duration::from_secs(if crate::MAY_BE_STARVED { 600 } else { 60 });

/// An option for a short bench that has to be `sustained`. The achieved rate depends on when the
/// last message is sent. With this option, that message is due a second before the schedule ends,
/// so a pacer that wakes late doesn't lower the rate. If a run of one second has a warm-up, all of
/// its messages fall into the warm-up.
pub(crate) const EARLY: &str = "--arrival=burst";

/// Part of the warning that `report` gives for the results of a debug build.
pub(crate) const SLOW_BUILD: &str = "a build that isn't fully optimized";

/// Tests all cases at the same time, which saves time if they mostly wait.
pub(crate) fn at_once<T: Send>(cases: impl IntoIterator<Item = T>, test: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for case in cases {
            let test = &test;
            scope.spawn(move || test(case));
        }
    });
}

/// Parses a line of a role's output, if it is an event of this name.
pub(crate) fn event(line: &str, name: &str) -> Option<Value> {
    serde_json::from_str::<Value>(line)
        .ok()
        .filter(|event| event["event"] == name)
}

/// All files and empty directories below a directory, sorted, as paths relative to it.
pub(crate) fn files_below(directory: &Path) -> Vec<String> {
    let mut files = Vec::new();
    let mut unvisited = vec![directory.to_owned()];
    while let Some(current) = unvisited.pop() {
        let entries = entries_of(&current);
        if entries.is_empty() && current != directory {
            files.push(current);
        }
        for entry in entries {
            if entry.is_dir() {
                unvisited.push(entry);
            } else {
                files.push(entry);
            }
        }
    }

    let relative = |path: &PathBuf| path.strip_prefix(directory).unwrap().display().to_string();
    let mut names: Vec<_> = files.iter().map(relative).collect();
    names.sort();
    names
}

/// The paths of a directory's entries. What can't be read is left out, since a running process may
/// not have created it yet, or may have removed it.
pub(super) fn entries_of(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else {
        return Vec::new();
    };
    entries.flatten().map(|entry| entry.path()).collect()
}
