//! Derives the options of a bench from an existing Kafka topic. This module does all the
//! calculation, and accesses Kafka only through a [`Source`].
//!
//! Rates are computed by looking up offsets by timestamp, and sizes from a sample of records. Both
//! take a bounded number of requests.

mod file;
mod index;
mod peak;
mod sample;
#[cfg(test)]
mod tests;
mod window;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::base::exit::Failure;

use index::Index;
use peak::Peak;
use sample::Sample;
use window::Window;

const SECOND_MS: i64 = 1000;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

/// Read-only access to a topic. Calls block. Times are Unix milliseconds.
pub(crate) trait Source: Send {
    fn now_ms(&self) -> i64;

    fn metadata(&self) -> &TopicMetadata;

    /// Fetches the range of offsets that each partition currently holds.
    fn offsets(&self) -> Result<Vec<Range<i64>>, Failure>;

    /// Looks up the first record whose timestamp is at or after each of `times_ms`, in each of
    /// `partitions`. The result is indexed by time, and then by partition.
    fn first_since(
        &self,
        times_ms: &[i64],
        partitions: &[usize],
    ) -> Result<Vec<Vec<Option<OffsetTime>>>, Failure>;

    /// Reads the first records at these offsets, up to the `limit`.
    fn read(
        &self,
        partition: usize,
        offsets: Range<i64>,
        limit: ReadLimit,
    ) -> Result<RecordRange, ReadError>;

    fn groups(&self) -> Groups;
}

/// The limits of one read. It stops after `records` records, or once their total size reaches
/// `bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadLimit {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

impl ReadLimit {
    const ONE_RECORD: Self = Self {
        records: 1,
        bytes: 1,
    };
}

/// A failure to read records. It isn't fatal: the profile is made without those records, and quotes
/// the reason.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct ReadError {
    pub(crate) reason: String,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TopicMetadata {
    pub(crate) partitions: usize,
    pub(crate) replicas: usize,
    /// The topic's configuration; empty if the user may not read it.
    pub(crate) configuration: BTreeMap<String, String>,
}

impl TopicMetadata {
    /// Whether `cleanup.policy` includes this policy; `None` if the configuration is unknown.
    fn has_policy(&self, policy: &str) -> Option<bool> {
        self.configuration
            .get("cleanup.policy")
            .map(|policies| policies.contains(policy))
    }

    /// `retention.ms` or `retention.bytes`, if it is known, in force and finite.
    fn retention_limit(&self, key: &str) -> Option<i64> {
        if self.has_policy("delete") != Some(true) {
            return None;
        }
        let limit = self.configuration.get(key)?.parse().ok()?;
        (limit >= 0).then_some(limit)
    }
}

/// The offset and the timestamp of a record, which this module calls a mark.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OffsetTime {
    pub(crate) offset: i64,
    /// The timestamp; negative if the record has none.
    pub(crate) time_ms: i64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    pub(crate) mark: OffsetTime,
    pub(crate) key: Option<Vec<u8>>,
    /// The value; `None` in a tombstone.
    pub(crate) value: Option<Vec<u8>>,
    /// The names and values of the record's headers, concatenated.
    pub(crate) headers: Vec<u8>,
}

impl Record {
    fn value_or_empty(&self) -> &[u8] {
        self.value.as_deref().unwrap_or_default()
    }

    /// The bytes of the key, the value and the headers.
    fn parts(&self) -> [&[u8]; 3] {
        [
            self.key.as_deref().unwrap_or_default(),
            self.value_or_empty(),
            &self.headers,
        ]
    }

    pub(crate) fn bytes(&self) -> usize {
        self.parts().iter().map(|part| part.len()).sum()
    }
}

/// Consecutive records of a partition.
#[derive(Debug, Default)]
pub(crate) struct RecordRange {
    pub(crate) records: Vec<Record>,
    /// How many offsets the read covered. This can exceed the number of records, because the
    /// offsets of transaction markers and of compacted records have no record.
    pub(crate) offset_count: i64,
    /// Whether the broker sent markers that end transactions.
    pub(crate) has_markers: bool,
    /// The compression codec; `None` if the records weren't compressed.
    pub(crate) compression: Option<&'static str>,
}

/// The consumer groups of a topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups {
    pub(crate) by_name: BTreeMap<String, Group>,
    /// Why the list of groups may be incomplete.
    pub(crate) problem: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    /// How many of the group's members read the topic.
    pub(crate) members: usize,
    /// The group's committed offsets, by partition.
    pub(crate) offsets: BTreeMap<usize, i64>,
}

impl Group {
    /// Whether the group has no member, and either belongs to one of Kafka's tools or has stopped
    /// reading.
    fn is_idle(&self, name: &str, recent_offsets: &[i64]) -> bool {
        // Kafka's command-line tools never reuse a group, because they pick a random name for each
        // run.
        let belongs_to_tool =
            name.starts_with("console-consumer-") || name.starts_with("perf-consumer-");
        self.members == 0 && (belongs_to_tool || self.has_stopped_before(recent_offsets))
    }

    /// Whether the group seems to have stopped reading. `recent_offsets` has each partition's
    /// offset at a recent time. A stopped group has committed beyond none of them, and lags behind
    /// at least one.
    ///
    /// Offsets are compared because Kafka doesn't tell when a group last committed.
    fn has_stopped_before(&self, recent_offsets: &[i64]) -> bool {
        let mut largest_lag = 0;
        for (partition, committed) in &self.offsets {
            let Some(recent) = recent_offsets.get(*partition) else {
                continue;
            };
            if committed > recent {
                return false;
            }
            largest_lag = largest_lag.max(recent - committed);
        }
        // Tolerate a lag of one offset, which may be a transaction marker that consumers never
        // commit.
        largest_lag > 1
    }
}

/// A group is idle if it has read no record younger than this. Two days are long enough that a
/// nightly job doesn't count as idle. If all of the topic's records are younger, a group is idle if
/// it has read none of them.
const IDLE_MS: i64 = 2 * DAY_MS;

/// The traffic, messages and consumer groups of a topic, as measured.
pub(crate) struct Profile {
    metadata: TopicMetadata,
    is_compacted: bool,
    is_empty: bool,
    window: Window,
    /// The period with the highest rate; `None` if the window has no records.
    peak: Option<Peak>,
    /// The topic's growth during profiling, in offsets a second.
    current_rate: f64,
    sample: Sample,
    /// The consumer groups that are in use.
    groups: Groups,
    idle_groups: Vec<String>,
    /// The number of future-dated records that hid later records from look-ups by timestamp.
    strays: usize,
    /// Whether the broker can't find the old records of some partitions by their time.
    has_unsearchable_partitions: bool,
    /// The number of partitions that the broker can't search, and that weren't sampled before the
    /// time limit.
    unread_partitions: usize,
}

impl Profile {
    pub(crate) fn new(source: &dyn Source) -> Result<Self, Failure> {
        let metadata = source.metadata().clone();
        let held = source.offsets()?;
        let now_ms = source.now_ms();
        let mut index = Index::new(source, &held)?;

        let (window, sample) = find_window_and_sample(&mut index, now_ms)?;
        let mut peak = None;
        if window.count() > 0 {
            peak = Some(Peak::find(&window, &mut index)?);
        }

        let mut groups = source.groups();
        let recent_offsets = match peak {
            Some(_) => window.offsets_at(&index, now_ms - IDLE_MS)?,
            None => Vec::new(),
        };
        let idle_groups = groups
            .by_name
            .extract_if(.., |name, group| group.is_idle(name, &recent_offsets))
            .map(|(name, _)| name)
            .collect();

        Ok(Self {
            metadata,
            is_compacted: window.is_compacted,
            is_empty: held.iter().all(Range::is_empty),
            window,
            peak,
            current_rate: rate_since(source, &held, now_ms)?,
            sample,
            groups,
            idle_groups,
            strays: index.strays(),
            has_unsearchable_partitions: index.has_unsearchable_partitions(),
            unread_partitions: index.unread_partitions,
        })
    }

    /// Encodes the sampled values in the format `length-prefixed`; `None` if all of them are empty.
    pub(crate) fn payloads(&self) -> Option<Vec<u8>> {
        self.sample.payloads()
    }
}

/// Chooses the time window for the rates, and samples its records. If the sample reveals compaction
/// or future-dated records, the window is computed again, since both affect it.
fn find_window_and_sample(index: &mut Index<'_>, now_ms: i64) -> Result<(Window, Sample), Failure> {
    let has_compact_policy = index.source.metadata().has_policy("compact");
    let is_known_to_be_compacted = has_compact_policy == Some(true);
    let mut window = Window::find(index, now_ms, is_known_to_be_compacted)?;
    let mut sample = take_sample(index, &window);

    let is_compacted = has_compact_policy.unwrap_or_else(|| sample.looks_compacted());
    let has_new_strays = index.find_strays(&sample, window.stray_ms())?;
    if has_new_strays || is_compacted != is_known_to_be_compacted {
        window = Window::find(index, now_ms, is_compacted)?;
    }
    if has_new_strays {
        sample = take_sample(index, &window);
    }
    Ok((window, sample))
}

/// Samples the window. If the window is empty, samples the whole topic, because records that are
/// too old for calculating rates still show the size of messages.
fn take_sample(index: &Index<'_>, window: &Window) -> Sample {
    if window.count() > 0 {
        Sample::take(index.source, &window.offsets)
    } else {
        Sample::take(index.source, index.held)
    }
}

/// The topic's growth in offsets a second since `earlier_ms`. `earlier` holds the partitions'
/// offsets at that time.
fn rate_since(
    source: &dyn Source,
    earlier: &[Range<i64>],
    earlier_ms: i64,
) -> Result<f64, Failure> {
    let current = source.offsets()?;
    let added: i64 = current
        .iter()
        .zip(earlier)
        .map(|(now, then)| now.end - then.end)
        .sum();
    let elapsed_ms = (source.now_ms() - earlier_ms).max(1);
    Ok(per_second(added as f64, elapsed_ms))
}

/// The indexes of the partitions whose range in `offsets` isn't empty.
fn nonempty_partitions(offsets: &[Range<i64>]) -> Vec<usize> {
    (0..offsets.len())
        .filter(|partition| !offsets[*partition].is_empty())
        .collect()
}

fn length(range: &Range<i64>) -> i64 {
    range.end - range.start
}

fn per_second(count: f64, ms: i64) -> f64 {
    count * 1e3 / ms as f64
}
