//! Holds producers that choose group commit by themselves against the same producers without it.

use std::time::Duration;

use crate::history::{History, Role, SECOND};
use crate::known::assert_promises_hold;
use crate::record::{NEVER, Record};

/// How much later a member may be committed, since it first has to notice that its group fails.
const TIME_TO_NOTICE: Duration = SECOND.saturating_mul(3);

#[test]
fn seeds_joining_a_group_makes_no_fault_worse() {
    let mut failures = Vec::new();
    // Each seed runs two histories with many commits.
    for seed in s3mq_testkit::seeds(0..30).step_by(4) {
        failures.extend(harms_of_joining(&crate::draw::faulty_team(seed)));
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// Describes each producer that fares worse by default than without group commit.
pub(crate) fn harms_of_joining(history: &History) -> Vec<String> {
    let mut harms = Vec::new();
    let by_default = assert_promises_hold(history);
    let alone = assert_promises_hold(&without_group_commit(history));

    for process in 0..history.processes.len() {
        if alone.denied_producers.contains(&process) {
            continue;
        }
        let wait = longest_wait(&by_default, process);
        let mut wait_alone = longest_wait(&alone, process);
        // Among producers with one fault, one may win every race and starve the others. A group
        // shares that wait out, so its members are held against the unlucky ones.
        if has_fault(history, process) {
            for other in 0..history.processes.len() {
                if has_fault(history, other) {
                    wait_alone = wait_alone.max(longest_wait(&alone, other));
                }
            }
        }
        if by_default.denied_producers.contains(&process) {
            harms.push(format!("p{process} fails only by default: {history}"));
        } else if wait > wait_alone + TIME_TO_NOTICE {
            harms.push(format!(
                "p{process} waits {wait:?} instead of {wait_alone:?}: {history}"
            ));
        }
    }
    harms
}

fn has_fault(history: &History, process: usize) -> bool {
    matches!(&history.processes[process].role, Role::Producer(producer) if producer.fault.is_some())
}

fn without_group_commit(history: &History) -> History {
    let mut history = history.clone();
    for process in &mut history.processes {
        if let Role::Producer(producer) = &mut process.role {
            producer.group_commit = Some(false);
        }
    }
    history
}

fn longest_wait(record: &Record, process: usize) -> Duration {
    let mut longest = Duration::ZERO;
    for (id, message) in &record.messages {
        if id.process == process && message.committed_at() != NEVER {
            longest = longest.max(message.committed_at() - message.sent_at);
        }
    }
    longest
}
