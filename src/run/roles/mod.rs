//! The two roles of a bench: a producer sends on a schedule, and a consumer measures what arrives.
//!
//! A test message consists of its due time in Unix seconds, followed by padding. By default it is
//! stored uncompressed in Parquet's PLAIN encoding, so that a run measures the store. If a bench
//! sends a user's own messages, the due time is in the column `due_us`.
//!
//! - **Keys.** With `--partition-by key`, a producer waits until a message is due before it checks
//!   whether the key is one of its own. Searching ahead for a rare key could take seconds.
//! - **Stages.** The producer's stamps are in `commitInfo` because every checkpoint would keep them
//!   if they were tags of an `add`. The consumer adds its own stamps, and the means of the stages
//!   add up to the mean latency.
//! - **Timeline.** All processes report the same intervals, each with its histogram. The bench
//!   merges them; percentiles are never averaged.
//! - **Confidence.** The bench merges the timeline's histograms into a bounded number of stretches
//!   of time. Each consumer records how late the commits reached it. With `--duration auto` the
//!   bench looks at both, and tells the producers after which message the schedule ends.
//! - **Pauses.** Each process checks ten times a second how late it was woken, so that a stopped
//!   role isn't taken for a slow store. `--consumer-pause` closes the queue and opens it anew.
//!   Otherwise the run would measure reading from memory.

mod bench_link;
mod commentary;
pub(crate) mod consumer;
pub(crate) mod process;
pub(crate) mod producer;
mod timeout;

pub(crate) use timeout::Timeout;
