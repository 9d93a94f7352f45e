//! Adds up the latencies of logs, and refuses those that don't go together.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use serde_json::Value;

use super::{CONSUMERS, Interval, NO_LOG, UNIT, WHOLE, rank, run_line, run_of_line};
use crate::measure::{Latencies, Sections};
use crate::model::config::CommitArgs;
use crate::model::result::{FORMAT_FIELD, readable_format};
use crate::model::store::comparable_header;

/// The sum of several interval logs.
#[derive(Default)]
pub(crate) struct HlogSum {
    tags: BTreeMap<String, Latencies>,
    /// The name and the run comment of each log. Logs of earlier builds have no run comment.
    logs: Vec<(String, BTreeMap<String, Value>)>,
    /// Start, length and a digest of the content of each interval, with the index of its log.
    intervals: HashMap<(Duration, Duration, u64), usize>,
    /// The `e2e` lines of all logs that have latencies.
    whole: Vec<Interval>,
    /// The total length of the intervals in `whole`, counted once for each consumer.
    watched: Duration,
}

impl HlogSum {
    /// Adds a log. An error is one line that contains its `name`.
    pub(crate) fn add(&mut self, name: &str, mut log: Vec<u8>) -> Result<(), String> {
        // The parser takes complete lines only.
        if !log.ends_with(b"\n") {
            log.push(b'\n');
        }
        let mut run = run_of(&log);
        if let Some(version) = run.remove(FORMAT_FIELD) {
            readable_format(&version).map_err(|error| format!("{name} can't be read: {error}"))?;
        }
        if let Some(Value::String(header)) = run.get_mut("store_server") {
            *header = comparable_header(header);
        }
        let refused = |other: &str, why: String| {
            Err(format!(
                "{other} and {name} are {why}; they can't be added up"
            ))
        };
        for (other, its) in &self.logs {
            let mut fields = its.iter();
            if let Some((field, one)) =
                fields.find(|(field, one)| run.get(*field).is_some_and(|two| two != *one))
            {
                return refused(
                    other,
                    format!("of runs whose {field} is {one} and {}", run[field]),
                );
            }
        }
        self.logs.push((name.to_owned(), run));
        match self
            .read(&log)
            .map_err(|error| format!("{name} can't be read: {error}"))?
        {
            Some(twice) => {
                let why = "the same log, at least in part, which would count twice";
                refused(&self.logs[twice].0, why.to_owned())
            }
            None => Ok(()),
        }
    }

    /// The names of the logs without a run comment.
    pub(crate) fn unknown_runs(&self) -> Vec<&str> {
        self.logs
            .iter()
            .filter(|(_, run)| run.is_empty())
            .map(|(name, _)| name.as_str())
            .collect()
    }

    /// The latencies from due to delivered over time, as a bench keeps them; `None` unless the logs
    /// state their commit interval.
    pub(crate) fn sections(&mut self) -> Option<Sections> {
        let stated = |field: &str| {
            self.logs
                .iter()
                .find_map(|(_, run)| run.get(field).cloned())
        };
        let commit = CommitArgs {
            autocommit_duration_ms: serde_json::from_value(stated("autocommit_duration_ms")?)
                .ok()?,
        };
        let has_bursts = stated("has_bursts").is_some();
        self.whole.sort_by_key(|line| line.start);
        // At a low rate, not every interval has a commit. Several consumers' copies of a message
        // would hide that. Members of a subscription count as copies too, which errs towards fewer
        // commits.
        let between_messages = self
            .watched
            .div_f64(self.tags.get(WHOLE)?.count().max(1) as f64);
        let mut sections = Sections::new(commit.interval().max(between_messages), has_bursts);
        for together in self.whole.chunk_by(|a, b| a.start == b.start) {
            let latencies = sections.interval(together[0].start, together[0].length);
            together
                .iter()
                .try_for_each(|line| line.add(&line.histogram()?, latencies))
                .ok()?;
        }
        Some(sections)
    }

    /// The sum for each tag: `e2e` first, then the stages in their order, then unknown tags.
    pub(crate) fn tags(self) -> Vec<(String, Latencies)> {
        let mut tags: Vec<_> = self.tags.into_iter().collect();
        tags.sort_by_key(|(tag, _)| rank(tag));
        tags
    }

    /// Adds the intervals of the last log. If an earlier log has one of them too, its index is
    /// returned.
    fn read(&mut self, log: &[u8]) -> Result<Option<usize>, String> {
        let (mut any, index) = (false, self.logs.len() - 1);
        let consumers = self.logs[index]
            .1
            .get(CONSUMERS)
            .and_then(Value::as_u64)
            .unwrap_or(1) as u32;
        let mut digests: BTreeMap<_, DefaultHasher> = BTreeMap::new();
        for entry in IntervalLogIterator::new(log) {
            any = true;
            let LogEntry::Interval(interval) = entry.map_err(|_| NO_LOG)? else {
                continue;
            };
            let interval = Interval::new(&interval);
            let histogram = interval.histogram()?;
            // The digest is of the decoded values, as the same histogram can be encoded in several
            // ways. It includes all stages: with few messages, two consumers may measure the same
            // latencies, but hardly the same times in each stage.
            let digest = digests
                .entry((interval.start, interval.length))
                .or_default();
            interval.tag.hash(digest);
            for value in histogram.iter_recorded() {
                (value.value_iterated_to(), value.count_at_value()).hash(digest);
            }
            interval.add(
                &histogram,
                self.tags.entry(interval.tag.clone()).or_default(),
            )?;
            if interval.tag == WHOLE && !histogram.is_empty() {
                let time = interval.length.saturating_mul(consumers);
                self.watched = self.watched.saturating_add(time);
                self.whole.push(interval);
            }
        }
        for ((start, length), digest) in digests {
            let digest = (start, length, digest.finish());
            if let Some(other) = self.intervals.insert(digest, index) {
                return Ok(Some(other));
            }
        }
        // Logs of other programs are mostly in nanoseconds. A log of s3mq may have no intervals, if
        // nothing was measured.
        match log.windows(UNIT.len()).any(|text| text == UNIT.as_bytes()) {
            true => Ok(None),
            false if any => Err(format!("it doesn't say `{UNIT}`, as logs of s3mq do")),
            false => Err(NO_LOG.to_owned()),
        }
    }
}

/// The latencies from due to delivered in a log. An error is one line that contains its `name`.
pub(crate) fn latencies_of_log(name: &str, log: &[u8]) -> Result<Latencies, String> {
    let whole = format!("Tag={WHOLE},");
    let is_needed = |line: &&[u8]| !line.starts_with(b"Tag=") || line.starts_with(whole.as_bytes());
    let lines: Vec<_> = log
        .split_inclusive(|&byte| byte == b'\n')
        .filter(is_needed)
        .collect();
    let mut sum = HlogSum::default();
    sum.add(name, lines.concat())?;
    Ok(sum.tags.remove(WHOLE).unwrap_or_default())
}

/// The fields of a log's run comment; empty if it has none.
fn run_of(log: &[u8]) -> BTreeMap<String, Value> {
    run_line(log)
        .ok()
        .flatten()
        .as_deref()
        .map(run_of_line)
        .unwrap_or_default()
}
