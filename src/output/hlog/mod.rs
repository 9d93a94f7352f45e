//! `{rate}.hlog`: latencies as an HdrHistogram interval log, which HdrHistogram's tools can read.
//! Each interval has a line for the tag `e2e`, the latency from due to delivered, and one for each
//! stage. Values are in microseconds, without the warm-up. A comment describes the run, so that
//! logs of different runs aren't added up. Format: <https://github.com/HdrHistogram/HdrHistogram>,
//! `HistogramLogWriter`, version 1.3.

mod sum;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, BufRead};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::Deserializer;
use hdrhistogram::serialization::interval_log::IntervalLogHistogram;
use serde_json::Value;
use strum::VariantArray;

use crate::measure::{Latencies, Stage};

pub(crate) use sum::{HlogSum, latencies_of_log};
pub(crate) use writer::{Hlog, HlogRun};

/// The unit of the values, as the first line of a log states it.
const UNIT: &str = "latencies in microseconds";
/// The tag of the latency from due to delivered.
const WHOLE: &str = "e2e";
const NO_LOG: &str = "it is no HdrHistogram interval log";
/// The field of the run comment that has the number of consumers.
const CONSUMERS: &str = "consumers";
/// The start of the run comment, which describes the run as JSON.
const RUN: &str = "#[run: ";

/// A line of a log.
#[derive(Clone)]
struct Interval {
    tag: String,
    start: Duration,
    length: Duration,
    encoded: String,
}

impl Interval {
    fn new(interval: &IntervalLogHistogram<'_>) -> Self {
        Self {
            tag: interval.tag().map_or(WHOLE, |tag| tag.as_str()).to_owned(),
            start: interval.start_timestamp(),
            length: interval.duration(),
            encoded: interval.encoded_histogram().to_owned(),
        }
    }

    fn histogram(&self) -> Result<Histogram<u64>, String> {
        let bytes = BASE64
            .decode(&self.encoded)
            .map_err(|error| self.unreadable(&error))?;
        Deserializer::new()
            .deserialize(&mut bytes.as_slice())
            .map_err(|error| self.unreadable(&error))
    }

    /// Adds `histogram`, which was decoded from this line, to `latencies`.
    fn add(&self, histogram: &Histogram<u64>, latencies: &mut Latencies) -> Result<(), String> {
        latencies
            .add_histogram(histogram)
            .map_err(|error| self.unreadable(&error))
    }

    fn unreadable(&self, detail: &dyn Display) -> String {
        format!("a histogram of tag {} can't be read: {detail}", self.tag)
    }
}

/// The sort key of a tag: `e2e` first, then the stages in their order, then unknown tags.
fn rank(tag: &str) -> usize {
    match tag {
        WHOLE => 0,
        tag => Stage::VARIANTS
            .iter()
            .position(|&stage| tag == <&str>::from(stage))
            .map_or(usize::MAX, |i| i + 1),
    }
}

/// The run comment of a log, if it has one.
pub(crate) fn run_line(log: impl BufRead) -> io::Result<Option<String>> {
    log.lines()
        .find(|line| line.as_ref().map_or(true, |line| line.starts_with(RUN)))
        .transpose()
}

fn run_of_line(line: &str) -> BTreeMap<String, Value> {
    let run = line
        .trim_ascii_end()
        .strip_prefix(RUN)
        .and_then(|run| run.strip_suffix(']'));
    run.and_then(|run| serde_json::from_str(run).ok())
        .unwrap_or_default()
}
