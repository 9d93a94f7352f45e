//! Writes the log of one consumer, or of all consumers of a rate.

use std::io::{self, BufRead, Write};
use std::time::Duration;

use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{
    IntervalLogIterator, IntervalLogWriterBuilder, IntervalLogWriterError, LogEntry, Tag,
};
use serde::Serialize;
use strum::VariantArray;

use super::{CONSUMERS, Interval, NO_LOG, RUN, UNIT, WHOLE, rank, run_of_line};
use crate::measure::{Latencies, Sample, Stage};
use crate::model::config::{CommitArgs, PollArgs};

/// The properties of a run that must be equal in logs that are added up. Fields are named as in
/// `{rate}.json`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct HlogRun {
    /// The version of the results format. This is the only field that may differ between logs.
    pub(crate) format_version: u64,
    /// The store's `Server` header. The embedded store's header also names the store model and says
    /// if faults are injected.
    pub(crate) store_server: Option<String>,
    /// Bytes of the first message; 0 if the messages come from the user's file.
    pub(crate) message_bytes: usize,
    /// The producers' commit interval, as given to the consumer.
    #[serde(flatten)]
    pub(crate) commit: CommitArgs,
    /// How the consumer polled.
    #[serde(flatten)]
    pub(crate) poll: PollArgs,
    /// Pause between two polls of the fixed policy; the expected commit interval of the adaptive
    /// one.
    pub(crate) poll_interval_ms: f64,
    /// Number of consumers in the log. It keeps a sum from being added to one of its parts.
    pub(crate) consumers: usize,
    /// Whether messages came in bursts, and so in fewer commits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_bursts: bool,
}

/// Writes the intervals of one run.
pub(crate) struct Hlog<W: Write> {
    inner: W,
    serializer: V2DeflateSerializer,
    begun: bool,
}

impl<W: Write> Hlog<W> {
    /// Writes the header.
    pub(crate) fn new(mut inner: W) -> io::Result<Self> {
        writeln!(inner, "#[{UNIT}, s3mq {}]", env!("CARGO_PKG_VERSION"))?;
        writeln!(inner, "#[Histogram log format version 1.3]")?;
        Ok(Self {
            inner,
            serializer: V2DeflateSerializer::new(),
            begun: false,
        })
    }

    /// Writes the comment that describes the run of the intervals that follow.
    pub(crate) fn run(&mut self, run: &HlogRun) -> io::Result<()> {
        writeln!(self.inner, "{RUN}{}]", serde_json::to_string(run)?)
    }

    /// Writes the histograms of an interval that began at `start_us` (Unix microseconds) and was
    /// `length_us` long. Empty histograms are left out.
    pub(crate) fn interval(
        &mut self,
        start_us: i64,
        length_us: i64,
        sample: &Sample,
    ) -> io::Result<()> {
        self.begin(start_us)?;
        self.line(WHOLE, start_us, length_us, &sample.latencies)?;
        for &stage in Stage::VARIANTS {
            self.line(
                stage.into(),
                start_us,
                length_us,
                sample.stages.stage(stage),
            )?;
        }
        self.inner.flush()
    }

    /// Writes the start time and the column names, if this is the first interval.
    fn begin(&mut self, start_us: i64) -> io::Result<()> {
        if std::mem::replace(&mut self.begun, true) {
            return Ok(());
        }
        writeln!(
            self.inner,
            "#[StartTime: {:.3} (seconds since epoch)]",
            start_us as f64 / 1e6
        )?;
        writeln!(
            self.inner,
            "\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\""
        )
    }

    /// Writes the sum of `logs`, whose intervals have the same boundaries, and returns the file to
    /// be finished. `run` is the run comment of one of them (see [`super::run_line`]). Only one
    /// interval is decoded at a time.
    pub(crate) fn add_up(mut self, run: Option<&str>, logs: Vec<impl BufRead>) -> io::Result<W> {
        let mut run = run.map(run_of_line).unwrap_or_default();
        if !run.is_empty() {
            run.insert(CONSUMERS.to_owned(), logs.len().into());
            writeln!(self.inner, "{RUN}{}]", serde_json::to_string(&run)?)?;
        }
        let mut logs: Vec<_> = logs
            .into_iter()
            .map(|log| intervals(log).peekable())
            .collect();
        let key = |next: &io::Result<Interval>| {
            next.as_ref()
                .map_or((Duration::ZERO, 0), |next| (next.start, rank(&next.tag)))
        };
        // The lines of each log are sorted by time, then by tag.
        while let Some(first) = logs.iter_mut().filter_map(|log| log.peek().map(key)).min() {
            let mut sum: Option<(Interval, Latencies)> = None;
            for log in &mut logs {
                let Some(next) = log.next_if(|next| key(next) == first) else {
                    continue;
                };
                let next = next?;
                let (_, latencies) =
                    sum.get_or_insert_with(|| (next.clone(), Latencies::default()));
                next.histogram()
                    .and_then(|histogram| next.add(&histogram, latencies))
                    .map_err(io::Error::other)?;
            }
            if let Some((
                Interval {
                    start, length, tag, ..
                },
                latencies,
            )) = sum
            {
                let [start_us, length_us] = [start, length].map(|time| time.as_micros() as i64);
                self.begin(start_us)?;
                self.line(&tag, start_us, length_us, &latencies)?;
            }
        }
        Ok(self.inner)
    }

    fn line(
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
        let [start, length] =
            [start_us, length_us].map(|us| Duration::from_micros(us.max(0) as u64));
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

    /// Returns the file to be finished.
    pub(crate) fn into_inner(self) -> W {
        self.inner
    }
}

/// The intervals of a log, line by line.
fn intervals(log: impl BufRead) -> impl Iterator<Item = io::Result<Interval>> {
    log.lines().filter_map(|line| match line {
        // The parser needs the line feed, which `lines` removes.
        Ok(line) => match IntervalLogIterator::new((line + "\n").as_bytes()).next()? {
            Ok(LogEntry::Interval(interval)) => Some(Ok(Interval::new(&interval))),
            Ok(_) => None,
            Err(_) => Some(Err(io::Error::other(NO_LOG))),
        },
        Err(error) => Some(Err(error)),
    })
}
