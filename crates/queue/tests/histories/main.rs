//! Generated histories of a queue, in which every feature meets every other.
//!
//! ```text
//! seed ─▶ draw ─▶ History ─▶ run ─▶ Record ─▶ oracle ─▶ a broken promise, or none
//! ```
//!
//! A [`History`] lists processes and says what each does. They use the public `Queue`, in one
//! thread on a paused clock. The `Record` has what the store and the processes saw, and the oracle
//! holds it against the promises of the manual. A failing history is shrunk and printed.
//!
//! `S3MQ_SIMULATION_SEEDS=FIRST..END` chooses the seeds. Any change of the queue's requests changes
//! what a seed does, so a fault that a seed has found is kept as a written history in `known`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a panic is how a test fails"
)]

mod draw;
mod groups;
mod history;
mod known;
mod oracle;
mod record;
mod run;

use history::History;
use oracle::Broken;

/// Shrinking runs a history many times, so only the first failures are shrunk.
const MAX_SHRUNK: usize = 3;

#[test]
fn seeds_every_history_keeps_the_promises() {
    let seeds = s3mq_testkit::seeds(0..30);
    let mut failures = Vec::new();
    let mut deliveries = 0;
    for seed in seeds.clone() {
        let history = draw::history(seed);
        let record = run::run(&history);
        deliveries += record.deliveries.len();
        if let Err(broken) = oracle::check(&history, &record) {
            if failures.len() < MAX_SHRUNK {
                explain(&shrink(history, &broken));
            }
            failures.push(format!("seed {seed}: {broken}"));
        }
    }
    println!("seeds {seeds:?}: {deliveries} deliveries");
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[test]
fn seeds_a_lease_that_changes_its_length_keeps_the_promises() {
    // Each seed polls for minutes.
    for seed in s3mq_testkit::seeds(0..30).step_by(4) {
        known::assert_promises_hold(&draw::resting_workers(seed));
    }
}

/// Leaves out each process without which the same promise is still broken.
fn shrink(mut history: History, broken: &Broken) -> History {
    for index in (0..history.processes.len()).rev() {
        let mut smaller = history.clone();
        smaller.processes.remove(index);
        let outcome = oracle::check(&smaller, &run::run(&smaller));
        if outcome.is_err_and(|again| again.promise == broken.promise) {
            history = smaller;
        }
    }
    history
}

/// Prints a failing history, what happened in it, and the promise that it breaks.
fn explain(history: &History) {
    let record = run::run(history);
    println!("{history}\n{}", record.journal.join("\n"));
    if let Err(broken) = oracle::check(history, &record) {
        println!("broken: {broken}\n");
    }
}
