//! Other processes, as `/proc` shows them.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use crate::support::harness::DEADLINE;

/// A process that somebody else started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) pid: u32,
    /// The process's arguments, separated by blanks.
    pub(crate) command: String,
}

impl Process {
    /// Sends the process a signal.
    pub(crate) fn signal(&self, signal: Signal) {
        let _ = kill_process(Pid::from_raw(self.pid as i32).unwrap(), signal);
    }

    /// Whether the process has ended. A zombie counts as ended, and so does a process whose id now
    /// belongs to another command.
    pub(crate) fn is_gone(&self) -> bool {
        state(self.pid).is_none_or(|state| state == 'Z') || command(self.pid) != self.command
    }
}

/// The living children of a process.
pub(crate) fn children(parent: u32) -> Vec<Process> {
    let living = child_ids(parent)
        .into_iter()
        .filter(|&pid| state(pid).is_some_and(|state| state != 'Z'));
    // Until its `exec` is through, a child has its parent's command or none. A read across it gets
    // a part of the parent's.
    let inherited = command(parent);
    living
        .map(|pid| Process {
            pid,
            command: command(pid),
        })
        .filter(|child| {
            !inherited.starts_with(&child.command) && command(child.pid) == child.command
        })
        .collect()
}

/// How many children of a process have ended and weren't waited for.
pub(crate) fn zombies_of(parent: u32) -> usize {
    child_ids(parent)
        .into_iter()
        .filter(|&pid| state(pid) == Some('Z'))
        .count()
}

/// Asks the parent's threads: dozens of tests that scan all processes a hundred times a second
/// would starve the benches.
fn child_ids(parent: u32) -> BTreeSet<u32> {
    let threads = fs::read_dir(format!("/proc/{parent}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let ids: String = threads
        .filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok())
        .collect();
    ids.split_whitespace()
        .map(|id| id.parse().unwrap())
        .collect()
}

/// Polls until `found` returns a value, and fails the test if it never does.
#[track_caller]
pub(crate) fn wait_for<T>(what: &str, found: impl FnMut() -> Option<T>) -> T {
    wait_at_most(DEADLINE, what, found)
}

/// Polls until `found` returns a value, and fails the test if that takes longer than `limit`.
#[track_caller]
pub(crate) fn wait_at_most<T>(
    limit: Duration,
    what: &str,
    mut found: impl FnMut() -> Option<T>,
) -> T {
    let until = Instant::now() + limit;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < until, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn command(pid: u32) -> String {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&bytes)
        .replace('\0', " ")
        .trim_end()
        .to_owned()
}

fn state(pid: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name before the state is in parentheses and may contain anything.
    stat.rsplit_once(')')?.1.trim_start().chars().next()
}
