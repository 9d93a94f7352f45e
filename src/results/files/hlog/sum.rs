//! Adds up the latencies of interval logs, and rejects logs that are incompatible with each other.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use hdrhistogram::Histogram;
use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use serde_json::Value;

use super::{
    CONSUMERS_FIELD, E2E_TAG, HistogramLine, ParseError, RunFields, UNIT, parse_run_line,
    read_run_comment, tag_order,
};
use crate::base::measure::{Latencies, Pacing, Sections};
use crate::results::result::{FORMAT_FIELD, readable_format};
use crate::spec::client::Client;
use crate::spec::options::CommitInterval;
use crate::spec::setting::option_of_field;
use crate::spec::store::comparable_header;

/// Why a log can't be added to a sum. `log` and `earlier_log` are the names of logs.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SumError {
    #[error("{log} can't be read: {cause}")]
    Unreadable { log: String, cause: ParseError },
    #[error("{earlier_log} and {log} are of runs whose {difference}; they can't be added up")]
    DifferentRuns {
        earlier_log: String,
        log: String,
        difference: String,
    },
    #[error(
        "{earlier_log} and {log} are the same log, at least in part, which would count twice; \
         they can't be added up"
    )]
    Duplicate { earlier_log: String, log: String },
}

impl SumError {
    fn unreadable(log: &str, cause: ParseError) -> Self {
        Self::Unreadable {
            log: log.to_owned(),
            cause,
        }
    }
}

/// The sum of several interval logs.
#[derive(Default)]
pub(crate) struct HlogSum {
    latencies_by_tag: BTreeMap<String, Latencies>,
    logs: Vec<AddedLog>,
    /// For each interval that was added, the index of its log.
    seen_intervals: HashMap<Fingerprint, usize>,
    /// The `e2e` lines of all logs, except for lines without latencies.
    e2e_lines: Vec<HistogramLine>,
    /// The total length of the intervals in `e2e_lines`, counted once for each consumer.
    consumer_time: Duration,
}

struct AddedLog {
    name: String,
    /// The run's metadata from the log's `#[run: ...]` comment; empty for older logs, which lack
    /// it.
    run: RunFields,
}

/// The time that an interval covers.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Period {
    start: Duration,
    length: Duration,
}

/// Identifies an interval, so that a copy of it is recognised in another log.
#[derive(PartialEq, Eq, Hash)]
struct Fingerprint {
    period: Period,
    /// A hash of all lines of the interval. It includes the stages: with few messages, two
    /// consumers may measure the same latencies, but hardly the same times in each stage.
    digest: u64,
}

impl HlogSum {
    /// Adds a log to the sum. `name` identifies the log in error messages.
    pub(crate) fn add(&mut self, name: &str, mut log: Vec<u8>) -> Result<(), SumError> {
        // The parser takes complete lines only.
        if !log.ends_with(b"\n") {
            log.push(b'\n');
        }
        let unreadable = |cause| SumError::unreadable(name, cause);

        let run = comparable_run(&log).map_err(unreadable)?;
        self.check_same_run(name, &run)?;
        let consumers = run
            .get(CONSUMERS_FIELD)
            .and_then(Value::as_u64)
            .unwrap_or(1) as u32;
        let log_index = self.logs.len();
        self.logs.push(AddedLog {
            name: name.to_owned(),
            run,
        });

        let fingerprints = self.add_lines(&log, consumers).map_err(unreadable)?;
        for fingerprint in fingerprints {
            if let Some(earlier_index) = self.seen_intervals.insert(fingerprint, log_index) {
                return Err(SumError::Duplicate {
                    earlier_log: self.logs[earlier_index].name.clone(),
                    log: name.to_owned(),
                });
            }
        }
        check_unit(&log).map_err(unreadable)
    }

    /// Returns an error if a field of `run` has a different value in a log that was added earlier.
    fn check_same_run(&self, name: &str, run: &RunFields) -> Result<(), SumError> {
        for earlier in &self.logs {
            for (field, earlier_value) in &earlier.run {
                if let Some(value) = run.get(field)
                    && value != earlier_value
                {
                    let setting = option_of_field(field).unwrap_or_else(|| field.clone());
                    return Err(SumError::DifferentRuns {
                        earlier_log: earlier.name.clone(),
                        log: name.to_owned(),
                        difference: format!("{setting} is {earlier_value} and {value}"),
                    });
                }
            }
        }
        Ok(())
    }

    /// Adds the histograms of a log that covers this many `consumers`. Returns the fingerprints of
    /// its intervals, in the order of time.
    fn add_lines(&mut self, log: &[u8], consumers: u32) -> Result<Vec<Fingerprint>, ParseError> {
        let mut hashers: BTreeMap<Period, DefaultHasher> = BTreeMap::new();
        for entry in IntervalLogIterator::new(log) {
            let line = match entry {
                Ok(LogEntry::Interval(interval)) => HistogramLine::new(&interval),
                Ok(_) => continue,
                Err(_) => return Err(ParseError::NotALog),
            };
            let histogram = line.histogram()?;

            let period = Period {
                start: line.start,
                length: line.length,
            };
            hash_line(&line.tag, &histogram, hashers.entry(period).or_default());

            let latencies = self.latencies_by_tag.entry(line.tag.clone()).or_default();
            line.add_decoded(&histogram, latencies)?;
            if line.tag == E2E_TAG && !histogram.is_empty() {
                let time = line.length.saturating_mul(consumers);
                self.consumer_time = self.consumer_time.saturating_add(time);
                self.e2e_lines.push(line);
            }
        }

        let fingerprints = hashers.into_iter().map(|(period, hasher)| Fingerprint {
            period,
            digest: hasher.finish(),
        });
        Ok(fingerprints.collect())
    }

    /// The names of the logs without a run comment.
    pub(crate) fn logs_without_run_comment(&self) -> Vec<&str> {
        self.logs
            .iter()
            .filter(|log| log.run.is_empty())
            .map(|log| log.name.as_str())
            .collect()
    }

    /// The end-to-end latencies, divided into sections of time in the same way as in a bench.
    /// Returns `None` unless the logs record their commit interval.
    pub(crate) fn sections(&mut self) -> Option<Sections> {
        // A log doesn't record the exact pacing, only whether there were bursts. The sections need
        // no more than that.
        let pacing = match self.run_field("has_bursts") {
            Some(_) => Pacing::Bursts,
            None => Pacing::Even,
        };
        let mut sections = Sections::new(self.time_between_commits()?, pacing);

        self.e2e_lines.sort_by_key(|line| line.start);
        for lines in self.e2e_lines.chunk_by(|a, b| a.start == b.start) {
            let latencies = sections.interval(lines[0].start, lines[0].length);
            for line in lines {
                line.add_to(latencies).ok()?;
            }
        }
        Some(sections)
    }

    /// The commit interval, or the time between messages if that is longer: at a low rate, not
    /// every commit interval has a commit.
    fn time_between_commits(&self) -> Option<Duration> {
        let stated_interval = self.run_field("autocommit_duration_ms")?.clone();
        let interval: CommitInterval = serde_json::from_value(stated_interval).ok()?;

        // `consumer_time` counts the time once for each consumer, because each consumer measures
        // its own copy of a message. Members of a subscription are counted in the same way although
        // they share the messages, so the number of commits may be underestimated.
        let deliveries = self.latencies_by_tag.get(E2E_TAG)?.count().max(1);
        let between_messages = self.consumer_time.div_f64(deliveries as f64);
        Some(interval.as_duration().max(between_messages))
    }

    /// A field of the run comment, from the first log that states it.
    fn run_field(&self, field: &str) -> Option<&Value> {
        self.logs.iter().find_map(|log| log.run.get(field))
    }

    /// The sum for each tag: `e2e` first, then the stages in their order, then unknown tags.
    pub(crate) fn into_latencies_by_tag(self) -> Vec<(String, Latencies)> {
        let mut tags: Vec<_> = self.latencies_by_tag.into_iter().collect();
        tags.sort_by_key(|(tag, _)| tag_order(tag));
        tags
    }
}

/// Reads the end-to-end latencies (from due to delivered) of a log. `name` identifies the log in
/// error messages.
pub(crate) fn latencies_of_log(name: &str, log: &[u8]) -> Result<Latencies, SumError> {
    let e2e_prefix = format!("Tag={E2E_TAG},");
    let mut without_stages = Vec::new();
    for line in log.split_inclusive(|&byte| byte == b'\n') {
        let is_stage = line.starts_with(b"Tag=") && !line.starts_with(e2e_prefix.as_bytes());
        if !is_stage {
            without_stages.extend_from_slice(line);
        }
    }

    let mut sum = HlogSum::default();
    sum.add(name, without_stages)?;
    Ok(sum.latencies_by_tag.remove(E2E_TAG).unwrap_or_default())
}

/// The fields of a log's run comment that must be equal in all logs; empty without a run comment.
fn comparable_run(log: &[u8]) -> Result<RunFields, ParseError> {
    let Ok(Some(line)) = read_run_comment(log) else {
        return Ok(RunFields::new());
    };
    let mut run = parse_run_line(&line).unwrap_or_default();
    if let Some(version) = run.remove(FORMAT_FIELD) {
        readable_format(&version).map_err(ParseError::FormatVersion)?;
    }
    if let Some(Value::String(header)) = run.get_mut("store_server") {
        *header = comparable_header(header);
    }
    // An older log names no client. If it names a store, its client was s3mq.
    if run.get("store_server").is_some_and(Value::is_string) {
        let client = Client::S3mq.to_string();
        run.entry("client".to_owned()).or_insert(client.into());
    }
    Ok(run)
}

/// Hashes a line's decoded values, because the same histogram can be encoded in several ways.
fn hash_line(tag: &str, histogram: &Histogram<u64>, hasher: &mut DefaultHasher) {
    tag.hash(hasher);
    for value in histogram.iter_recorded() {
        value.value_iterated_to().hash(hasher);
        value.count_at_value().hash(hasher);
    }
}

/// Rejects a log that doesn't declare microseconds as its unit, because logs of other programs are
/// mostly in nanoseconds. A log that declares the unit is valid even without intervals, since a run
/// may measure nothing.
fn check_unit(log: &[u8]) -> Result<(), ParseError> {
    let states_unit = log.windows(UNIT.len()).any(|text| text == UNIT.as_bytes());
    if states_unit {
        return Ok(());
    }
    let has_entries = IntervalLogIterator::new(log).next().is_some();
    if has_entries {
        Err(ParseError::UnknownUnit)
    } else {
        Err(ParseError::NotALog)
    }
}
