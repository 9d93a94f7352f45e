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

use crate::base::measure::{Latencies, Stage};
use crate::results::result::FormatError;

pub(crate) use sum::{HlogSum, SumError, latencies_of_log};
pub(crate) use writer::{Hlog, HlogRun};

/// The unit of the values, as the first line of a log states it.
const UNIT: &str = "latencies in microseconds";
/// The tag of the end-to-end latency, from a message's scheduled send time to its delivery.
const E2E_TAG: &str = "e2e";
/// The field of the run comment that has the number of consumers.
const CONSUMERS_FIELD: &str = "consumers";
/// The start of the run comment, which describes the run as JSON.
const RUN_PREFIX: &str = "#[run: ";

/// The fields of a run comment, by name.
type RunFields = BTreeMap<String, Value>;

/// Why the content of a log can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ParseError {
    #[error("it is no HdrHistogram interval log")]
    NotALog,
    #[error("it doesn't say `{UNIT}`, as logs of s3mq do")]
    UnknownUnit,
    #[error("a histogram of tag {tag} can't be read: {detail}")]
    Histogram { tag: String, detail: String },
    /// The run comment states a version of the results format that this build can't read.
    #[error("{0}")]
    FormatVersion(FormatError),
}

/// A line of a log: the histogram of one tag in one interval.
#[derive(Clone)]
struct HistogramLine {
    tag: String,
    start: Duration,
    length: Duration,
    encoded: String,
}

impl HistogramLine {
    fn new(interval: &IntervalLogHistogram<'_>) -> Self {
        Self {
            tag: interval
                .tag()
                .map_or(E2E_TAG, |tag| tag.as_str())
                .to_owned(),
            start: interval.start_timestamp(),
            length: interval.duration(),
            encoded: interval.encoded_histogram().to_owned(),
        }
    }

    fn histogram(&self) -> Result<Histogram<u64>, ParseError> {
        let bytes = BASE64
            .decode(&self.encoded)
            .map_err(|error| self.unreadable(&error))?;
        Deserializer::new()
            .deserialize(&mut bytes.as_slice())
            .map_err(|error| self.unreadable(&error))
    }

    /// Adds `histogram`, which was decoded from this line, to `latencies`.
    fn add_decoded(
        &self,
        histogram: &Histogram<u64>,
        latencies: &mut Latencies,
    ) -> Result<(), ParseError> {
        latencies
            .add_histogram(histogram)
            .map_err(|error| self.unreadable(&error))
    }

    /// Decodes the histogram of this line, and adds it to `latencies`.
    fn add_to(&self, latencies: &mut Latencies) -> Result<(), ParseError> {
        self.add_decoded(&self.histogram()?, latencies)
    }

    fn unreadable(&self, detail: &dyn Display) -> ParseError {
        ParseError::Histogram {
            tag: self.tag.clone(),
            detail: detail.to_string(),
        }
    }
}

/// The sort key of a tag: `e2e` first, then the stages in their order, then unknown tags.
fn tag_order(tag: &str) -> usize {
    if tag == E2E_TAG {
        return 0;
    }
    let stage_index = Stage::VARIANTS
        .iter()
        .position(|&stage| tag == <&str>::from(stage));
    match stage_index {
        Some(index) => index + 1,
        None => usize::MAX,
    }
}

/// The run comment of a log, if it has one.
pub(crate) fn read_run_comment(log: impl BufRead) -> io::Result<Option<String>> {
    for line in log.lines() {
        let line = line?;
        if line.starts_with(RUN_PREFIX) {
            return Ok(Some(line));
        }
    }
    Ok(None)
}

/// Returns `None` if `line` is no valid run comment.
fn parse_run_line(line: &str) -> Option<RunFields> {
    let line = line.trim_ascii_end();
    let json = line.strip_prefix(RUN_PREFIX)?.strip_suffix(']')?;
    serde_json::from_str(json).ok()
}
