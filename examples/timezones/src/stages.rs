//! Latencies of the pipeline's stages.

use chrono::Utc;
use hdrhistogram::Histogram;
use s3mq_queue::MessageBatch;
use serde::{Deserialize, Serialize};

use super::{AnyError, Args};

/// Now, in Unix microseconds.
pub(crate) fn now_us() -> i64 {
    Utc::now().timestamp_micros()
}

/// The latencies of one stage, in microseconds.
pub(crate) struct Stage {
    name: &'static str,
    /// Events from before this run aren't measured.
    since_us: i64,
    latencies_us: Histogram<u64>,
}

/// The latency percentiles of a stage, which a child process reports to the supervisor as a line of
/// JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) stage: String,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
}

impl Stage {
    pub(crate) fn new(name: &'static str, args: &Args) -> Result<Self, AnyError> {
        Ok(Self {
            name,
            since_us: args.started_ms * 1_000,
            latencies_us: Histogram::new(3)?,
        })
    }

    /// Records the latency between two Unix times in microseconds. A negative latency, from a clock
    /// that was set back, counts as 0.
    pub(crate) fn record(&mut self, from_us: i64, until_us: i64) {
        if from_us < self.since_us {
            return;
        }
        // The histogram resizes itself; only a latency of years would fail.
        let _ = self.latencies_us.record((until_us - from_us).max(0) as u64);
    }

    pub(crate) fn print(&self) -> Result<(), AnyError> {
        if self.latencies_us.is_empty() {
            return Ok(());
        }
        let ms = |quantile| self.latencies_us.value_at_quantile(quantile) as f64 / 1e3;
        let summary = Summary {
            stage: self.name.to_owned(),
            p50_ms: ms(0.5),
            p99_ms: ms(0.99),
        };
        println!("{}", serde_json::to_string(&summary)?);
        Ok(())
    }
}

/// When the batch was committed, in Unix microseconds, if the table's log says so.
pub(crate) fn commit_us(batch: &MessageBatch) -> Option<i64> {
    let since_1970 = batch
        .commit_time()?
        .duration_since(std::time::UNIX_EPOCH)
        .ok()?;
    Some(since_1970.as_micros() as i64)
}
