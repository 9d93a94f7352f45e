//! Writes the log of one consumer, or of all consumers of a rate.

use std::io::{self, BufRead, Write};
use std::iter::Peekable;
use std::time::Duration;

use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{
    IntervalLogIterator, IntervalLogWriterBuilder, IntervalLogWriterError, LogEntry, Tag,
};
use serde::Serialize;
use strum::VariantArray;

use super::{
    CONSUMERS_FIELD, E2E_TAG, HistogramLine, ParseError, RUN_PREFIX, UNIT, parse_run_line,
    tag_order,
};
use crate::base::measure::{Latencies, Sample, Stage};
use crate::spec::client::Client;
use crate::spec::options::{CommitInterval, PollPolicy};

/// The properties of a run that must be equal in logs that are added up. Fields are named as in
/// `{rate}.json`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct HlogRun {
    /// The version of the results format. This is the only field that may differ between logs.
    pub(crate) format_version: u64,
    /// The store's `Server` header. The embedded store's header also names the store model and says
    /// if faults are injected.
    pub(crate) store_server: Option<String>,
    /// The consumer's client; `None` for Kafka. Older logs lack the field, and mean `s3mq`.
    pub(crate) client: Option<Client>,
    /// Bytes of the first message; 0 if the messages come from the user's file.
    pub(crate) message_bytes: usize,
    /// The producers' commit interval, as given to the consumer.
    #[serde(rename = "autocommit_duration_ms")]
    pub(crate) commit_interval: CommitInterval,
    /// How the consumer polled.
    pub(crate) poll: PollPolicy,
    /// With the fixed policy, this is the pause between two polls. With the adaptive policy, it is
    /// the expected commit interval.
    pub(crate) poll_interval_ms: f64,
    /// The number of consumers that the log covers. Because this number must match, the combined
    /// log of several consumers can't be added to the log of one of those consumers.
    pub(crate) consumers: usize,
    /// Whether messages came in bursts, and so in fewer commits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_bursts: bool,
}

/// Writes the intervals of one run.
pub(crate) struct Hlog<W: Write> {
    inner: W,
    serializer: V2DeflateSerializer,
    has_legend: bool,
}

impl<W: Write> Hlog<W> {
    /// Writes the header.
    pub(crate) fn new(mut inner: W) -> io::Result<Self> {
        writeln!(inner, "#[{UNIT}, s3mq {}]", env!("CARGO_PKG_VERSION"))?;
        writeln!(inner, "#[Histogram log format version 1.3]")?;
        Ok(Self {
            inner,
            serializer: V2DeflateSerializer::new(),
            has_legend: false,
        })
    }

    /// Writes the comment that describes the run of the intervals that follow.
    pub(crate) fn write_run_comment(&mut self, run: &HlogRun) -> io::Result<()> {
        writeln!(self.inner, "{RUN_PREFIX}{}]", serde_json::to_string(run)?)
    }

    /// Writes the histograms of an interval that began at `start_us` (Unix microseconds) and was
    /// `length_us` long. Empty histograms are left out.
    pub(crate) fn write_interval(
        &mut self,
        start_us: i64,
        length_us: i64,
        sample: &Sample,
    ) -> io::Result<()> {
        self.write_legend_once(start_us)?;
        self.write_histogram(E2E_TAG, start_us, length_us, &sample.latencies)?;
        for &stage in Stage::VARIANTS {
            let latencies = sample.stages.stage(stage);
            self.write_histogram(stage.into(), start_us, length_us, latencies)?;
        }
        self.inner.flush()
    }

    /// Writes the start time and the column names, if this is the first interval.
    fn write_legend_once(&mut self, start_us: i64) -> io::Result<()> {
        if self.has_legend {
            return Ok(());
        }
        self.has_legend = true;

        writeln!(
            self.inner,
            "#[StartTime: {:.3} (seconds since epoch)]",
            start_us as f64 / 1e6
        )?;
        writeln!(
            self.inner,
            "\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\
             \"Interval_Compressed_Histogram\""
        )
    }

    /// Writes the sum of `logs`, whose intervals must have the same boundaries. Returns the
    /// underlying writer, so that the caller can finish the file. `run` is the run comment of one
    /// of the logs (see [`super::read_run_comment`]). Only one interval is decoded at a time.
    pub(crate) fn write_sum(mut self, run: Option<&str>, logs: Vec<impl BufRead>) -> io::Result<W> {
        let mut run = run.and_then(parse_run_line).unwrap_or_default();
        if !run.is_empty() {
            run.insert(CONSUMERS_FIELD.to_owned(), logs.len().into());
            writeln!(self.inner, "{RUN_PREFIX}{}]", serde_json::to_string(&run)?)?;
        }

        let mut logs: Vec<_> = logs
            .into_iter()
            .map(|log| histogram_lines(log).peekable())
            .collect();
        while let Some(sum) = sum_next_lines(&mut logs)? {
            let start_us = sum.first_line.start.as_micros() as i64;
            let length_us = sum.first_line.length.as_micros() as i64;
            self.write_legend_once(start_us)?;
            self.write_histogram(&sum.first_line.tag, start_us, length_us, &sum.latencies)?;
        }
        Ok(self.inner)
    }

    /// Writes the histogram of one tag, unless it is empty.
    fn write_histogram(
        &mut self,
        tag: &str,
        start_us: i64,
        length_us: i64,
        latencies: &Latencies,
    ) -> io::Result<()> {
        let histogram = latencies.histogram();
        if histogram.is_empty() {
            return Ok(());
        }
        let start = Duration::from_micros(start_us.max(0) as u64);
        let length = Duration::from_micros(length_us.max(0) as u64);
        IntervalLogWriterBuilder::new()
            .begin_log_with(&mut self.inner, &mut self.serializer)?
            .write_histogram(histogram, start, length, Tag::new(tag))
            .map_err(|error| match error {
                IntervalLogWriterError::IoError(error) => error,
                IntervalLogWriterError::SerializeError(error) => {
                    io::Error::other(error.to_string())
                }
            })
    }

    /// Returns the underlying writer, so that the caller can finish the file.
    pub(crate) fn into_inner(self) -> W {
        self.inner
    }
}

/// The sum of the lines that several logs have for one interval and tag.
struct LineSum {
    /// The first of the summed lines. It supplies the sum's tag, start time and duration.
    first_line: HistogramLine,
    latencies: Latencies,
}

/// Finds the earliest interval and tag that is still unread in any log, and adds up the lines that
/// the logs have for it. Returns `None` once all logs have ended.
fn sum_next_lines(
    logs: &mut [Peekable<impl Iterator<Item = io::Result<HistogramLine>>>],
) -> io::Result<Option<LineSum>> {
    let next_lines = logs.iter_mut().filter_map(Peekable::peek);
    let Some(earliest) = next_lines.map(sort_key).min() else {
        return Ok(None);
    };

    let mut sum = None;
    for log in logs {
        let Some(line) = log.next_if(|line| sort_key(line) == earliest) else {
            continue;
        };
        let line = line?;
        let sum = sum.get_or_insert_with(|| LineSum {
            first_line: line.clone(),
            latencies: Latencies::default(),
        });
        line.add_to(&mut sum.latencies).map_err(io::Error::other)?;
    }
    Ok(sum)
}

/// The lines of a log are sorted by time, and then by tag. An error sorts first, so that it is
/// reported at once.
fn sort_key(line: &io::Result<HistogramLine>) -> (Duration, usize) {
    match line {
        Ok(line) => (line.start, tag_order(&line.tag)),
        Err(_) => (Duration::ZERO, 0),
    }
}

/// The lines of a log that have a histogram.
fn histogram_lines(log: impl BufRead) -> impl Iterator<Item = io::Result<HistogramLine>> {
    log.lines()
        .map(|line| parse_line(line?))
        .filter_map(Result::transpose)
}

/// Returns `None` for a line without a histogram, such as a comment.
fn parse_line(mut line: String) -> io::Result<Option<HistogramLine>> {
    // The parser needs the line feed, which `BufRead::lines` removes.
    line.push('\n');
    match IntervalLogIterator::new(line.as_bytes()).next() {
        Some(Ok(LogEntry::Interval(interval))) => Ok(Some(HistogramLine::new(&interval))),
        Some(Ok(_)) | None => Ok(None),
        Some(Err(_)) => Err(io::Error::other(ParseError::NotALog)),
    }
}
