//! The simulated world of s3mq's tests: a paused clock, seeded randomness, and an S3 without
//! sockets.
//!
//! `#[s3mq_testkit::test]` and [`run`] run a test on one thread. Computing takes no time there, and
//! the clock jumps to the next timer as soon as all tasks wait. So a busy machine changes no
//! result.
//!
//! | to test with | use |
//! |---|---|
//! | a store with faults, a latency model or little bandwidth | [`S3`], the embedded server |
//! | objects that the test changes, and clients that freeze | [`bucket`], alone or behind an [`S3`] |
//! | whole commands and their children | [`process`] |
//!
//! The code under test uses the simulation through `s3mq_seam`. Tokio's real sockets, signal
//! handlers and child processes panic in a simulation. The seed doesn't control an unbiased
//! `select!`, which the linter therefore refuses. Nor does it control the iteration order of a
//! `HashMap`, or the order in which a `watch` channel wakes its receivers.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a panic is how a test fails"
)]

mod blocking;
pub mod bucket;
mod network;
pub mod process;
mod s3;
#[cfg(test)]
mod tests;
mod watchdog;
mod world;

// Linked only for the features that it asks of other crates.
use s3mq_features as _;

use std::ops::Range;

pub use network::{client, connect, listen, set_round_trip};
pub use s3::{ACCESS_KEY, BUCKET, S3, SECRET_KEY};
pub use s3mq_testkit_macros::test;
pub use world::{elapsed, lower_thresholds, run, run_seeded, suspend};

/// Returns the seeds in `S3MQ_SIMULATION_SEEDS=FIRST..END`, or `default` if that variable isn't
/// set. Name a test that calls this `seeds_...`, so that one filter selects all such tests.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(seeds) = std::env::var("S3MQ_SIMULATION_SEEDS") else {
        return default;
    };
    parse_seeds(&seeds).expect("set S3MQ_SIMULATION_SEEDS to FIRST..END, such as 7..8")
}

/// Parses `FIRST..END`. An empty range is refused, since a test would pass without running a case.
fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (first, end) = text.split_once("..")?;
    let first = first.parse().ok()?;
    let end = end.parse().ok()?;
    (first < end).then_some(first..end)
}
