//! Describes an existing Kafka topic in the options of a bench. All calculation is here, and asks
//! only a [`Source`].
//!
//! Rates come from offsets by time, and sizes from a sample of records. Both are bounded.

mod file;
mod index;
mod rates;
mod sample;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::exit::Failure;

use index::Index;
use rates::{DAY_MS, Peak, Window};
use sample::Sample;

/// A topic that can be looked at, and not changed. Calls block. Times are Unix milliseconds.
pub(crate) trait Source: Send {
    fn now_ms(&self) -> i64;

    fn shape(&self) -> &TopicMetadata;

    /// The offsets that each partition has.
    fn offsets(&self) -> Result<Vec<Range<i64>>, Failure>;

    /// For each of the times and each of the partitions, the first record that is stamped with that
    /// time or a later one.
    fn first_since(
        &self,
        times_ms: &[i64],
        partitions: &[usize],
    ) -> Result<Vec<Vec<Option<OffsetTime>>>, Failure>;

    /// The first records at these offsets. It stops at `max_records`, and after the record that
    /// reaches `max_bytes`.
    ///
    /// # Errors
    /// Why none could be read.
    fn read(
        &self,
        partition: usize,
        offsets: Range<i64>,
        max_records: usize,
        max_bytes: usize,
    ) -> Result<RecordRange, String>;

    fn groups(&self) -> Groups;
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
    fn limit(&self, key: &str) -> Option<i64> {
        let limit = self.configuration.get(key)?.parse().ok();
        limit.filter(|limit| *limit >= 0 && self.has_policy("delete") == Some(true))
    }
}

/// Where a record is, and its timestamp.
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
    /// The names and values of the record's headers, one after the other.
    pub(crate) headers: Vec<u8>,
}

impl Record {
    fn parts(&self) -> [&[u8]; 3] {
        [
            self.key.as_deref().unwrap_or_default(),
            self.value.as_deref().unwrap_or_default(),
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
    /// How many offsets were passed. The offsets of transaction markers and of compacted records
    /// have no record.
    pub(crate) offsets: i64,
    pub(crate) has_markers: bool,
    /// The codec, if the records were compressed.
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
    /// Whether the group has no member, and has stopped reading before the `recent` offsets of each
    /// partition. Kafka doesn't tell when a group has last committed.
    fn is_idle(&self, name: &str, recent: &[i64]) -> bool {
        let behind = || {
            self.offsets
                .iter()
                .filter_map(|(at, offset)| Some(recent.get(*at)? - offset))
        };
        // The last offset may be a transaction's marker, which nobody commits.
        let has_stopped =
            behind().all(|offsets| offsets >= 0) && behind().any(|offsets| offsets > 1);
        // Kafka's tools draw a new name for each run.
        let is_of_a_tool = ["console-consumer-", "perf-consumer-"]
            .iter()
            .any(|tool| name.starts_with(tool));
        self.members == 0 && (has_stopped || is_of_a_tool)
    }
}

/// A group is idle if it has read no record this recent, so a nightly job isn't idle. If the topic
/// holds a shorter time, a group is idle if it has read none of the topic's records.
const IDLE_MS: i64 = 2 * DAY_MS;

/// What was found out about a topic.
pub(crate) struct Profile {
    shape: TopicMetadata,
    is_compacted: bool,
    is_empty: bool,
    window: Window,
    /// The busiest time; `None` if the window has no records.
    peak: Option<Peak>,
    /// Offsets a second, while the profile was made.
    current_rate: f64,
    sample: Sample,
    /// The consumer groups that are in use.
    groups: Groups,
    idle_groups: Vec<String>,
    /// How often a record that is stamped ahead hid others.
    strays: usize,
    has_blind_partitions: bool,
    /// How many of the partitions that the broker can't search were not read.
    unread_partitions: usize,
}

impl Profile {
    pub(crate) fn new(source: &dyn Source) -> Result<Self, Failure> {
        let (shape, held, now_ms) = (source.shape().clone(), source.offsets()?, source.now_ms());
        let is_empty = held.iter().all(Range::is_empty);
        let policy = shape.has_policy("compact");
        let mut index = Index::new(source, &held)?;
        let mut is_compacted = policy == Some(true);
        let mut window = Window::find(&index, now_ms, is_compacted)?;
        // Records that are too old for the rates still have a size.
        let take = |window: &Window| {
            Sample::take(
                source,
                if window.count() > 0 {
                    &window.offsets
                } else {
                    &held
                },
            )
        };
        let mut sample = take(&window);
        is_compacted = policy.unwrap_or_else(|| sample.looks_compacted());
        if index.find_strays(&sample, window.stray_ms())? {
            window = Window::find(&index, now_ms, is_compacted)?;
            sample = take(&window);
        } else if is_compacted && policy.is_none() {
            window = Window::find(&index, now_ms, true)?;
        }
        let peak = (window.count() > 0)
            .then(|| window.peak(&mut index))
            .transpose()?;

        let (mut groups, mut recent) = (source.groups(), Vec::new());
        if peak.is_some() {
            recent = window.offsets_at(&index, now_ms - IDLE_MS)?;
        }
        let idle_groups = groups
            .by_name
            .extract_if(.., |name, group| group.is_idle(name, &recent));
        let idle_groups = idle_groups.map(|(name, _)| name).collect();

        let added: i64 = source
            .offsets()?
            .iter()
            .zip(&held)
            .map(|(now, then)| now.end - then.end)
            .sum();
        Ok(Self {
            shape,
            is_compacted,
            is_empty,
            window,
            peak,
            current_rate: added as f64 * 1e3 / (source.now_ms() - now_ms).max(1) as f64,
            sample,
            groups,
            idle_groups,
            strays: index.strays(),
            has_blind_partitions: index.has_blind_partitions(),
            unread_partitions: index.unread_partitions,
        })
    }

    /// The values of the sample in the format `length-prefixed`; `None` if they have no bytes.
    pub(crate) fn payloads(&self) -> Option<Vec<u8>> {
        self.sample.payloads()
    }
}
