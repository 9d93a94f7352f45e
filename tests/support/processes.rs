//! Other processes, as `/proc` shows them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use crate::support::harness::{DEADLINE, entries_of};

/// The state of a process that has ended and wasn't waited for.
const ZOMBIE: char = 'Z';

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
        !is_alive(self.pid) || command_line(self.pid) != self.command
    }
}

/// The living children of a process.
pub(crate) fn children(parent: u32) -> Vec<Process> {
    let pids = child_ids(parent);
    let parent_command = command_line(parent);
    let mut children = Vec::new();
    for pid in pids {
        if !is_alive(pid) {
            continue;
        }
        // A child is left out until its `exec` has finished. Before that, its command line is the
        // parent's or is empty, and a read during the `exec` gets a part of the parent's.
        let command = command_line(pid);
        let has_own_command = !parent_command.starts_with(&command) && command_line(pid) == command;
        if has_own_command {
            children.push(Process { pid, command });
        }
    }
    children
}

/// How many children of a process have ended and weren't waited for.
pub(crate) fn zombies_of(parent: u32) -> usize {
    child_ids(parent)
        .into_iter()
        .filter(|&pid| state(pid) == Some(ZOMBIE))
        .count()
}

/// The ids of a process's children, as its threads list them. A scan of all processes would starve
/// the benches, since dozens of tests ask a hundred times a second.
fn child_ids(parent: u32) -> BTreeSet<u32> {
    let threads = entries_of(Path::new(&format!("/proc/{parent}/task")));
    let ids: String = threads
        .iter()
        .filter_map(|thread| fs::read_to_string(thread.join("children")).ok())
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
    let deadline = Instant::now() + limit;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn command_line(pid: u32) -> String {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&bytes)
        .replace('\0', " ")
        .trim_end()
        .to_owned()
}

fn is_alive(pid: u32) -> bool {
    state(pid).is_some_and(|state| state != ZOMBIE)
}

/// The letter for the state of a process, or `None` if there is no such process.
fn state(pid: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name before the state is in parentheses and may contain anything.
    let (_, after_name) = stat.rsplit_once(')')?;
    after_name.trim_start().chars().next()
}
