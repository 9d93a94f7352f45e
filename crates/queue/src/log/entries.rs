//! Reads many log entries in order, with many GETs in flight, and searches the log with few round
//! trips.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use s3mq_clock::BootInstant;
use tokio::task::JoinHandle;

use super::entry::Entry;
use super::lake::Lake;
use crate::error::CoreError;

/// The initial and the maximum number of prefetched entries. Fewer GETs than this are in flight at
/// once; the surplus keeps one slow response from holding up the other GETs.
const FIRST_AHEAD: usize = 16;
const MAX_AHEAD: usize = 1024;
/// The approximate limit on the total size of the prefetched entries.
const MAX_AHEAD_BYTES: usize = 16 << 20;
/// If a prefetched entry is taken more than this long after its GET was sent, the prefetch depth is
/// reduced.
const TOO_EARLY: Duration = Duration::from_secs(1);
/// How many versions each round of a search requests.
const PROBES: u64 = 16;
/// A look ahead requests each of this many next versions. From there on, it doubles the distance
/// `DOUBLINGS` times.
const NEXT_VERSIONS: u64 = 16;
const DOUBLINGS: u32 = 16;

/// The answer to a GET of a log entry.
#[derive(Clone, Debug)]
pub(crate) struct ReadEntry {
    pub version: u64,
    /// The entry's contents; `None` if it doesn't exist.
    pub bytes: Option<Bytes>,
    /// When the entry was written, in Unix milliseconds of the store's clock, rounded down to
    /// seconds; 0 if it isn't there.
    pub written_ms: i64,
    /// When the GET was sent.
    pub requested_at: BootInstant,
}

impl ReadEntry {
    /// The commit's time by its writer's clock, if the entry has one.
    pub(crate) fn stamp_ms(&self) -> Option<i64> {
        self.parse().ok()??.committed_ms
    }

    /// The earlier of the store's date and the writer's. A copy of the table gives the object a new
    /// date, so the store's date alone may be far too late.
    pub(crate) fn earliest_ms(&self) -> i64 {
        let stamp_ms = self.stamp_ms();
        stamp_ms.map_or(self.written_ms, |stamp_ms| stamp_ms.min(self.written_ms))
    }

    /// Parses the entry; `None` if it doesn't exist.
    pub(crate) fn parse(&self) -> Result<Option<Entry>, CoreError> {
        match &self.bytes {
            Some(bytes) => Entry::parse_version(self.version, bytes).map(Some),
            None => Ok(None),
        }
    }
}

/// Reads the entries of versions that should exist, in the given order, and prefetches about one
/// second's worth. Dropping the reader cancels its requests.
#[derive(Debug)]
pub(crate) struct Entries<I = Range<u64>> {
    lake: Lake,
    /// The versions that aren't requested yet.
    versions: I,
    requested: VecDeque<JoinHandle<Result<ReadEntry, CoreError>>>,
    /// How many entries are requested beyond the next one.
    ahead: usize,
}

impl<I: Iterator<Item = u64>> Entries<I> {
    pub(crate) fn new(lake: &Lake, versions: impl IntoIterator<IntoIter = I>) -> Self {
        Self {
            lake: lake.clone(),
            versions: versions.into_iter(),
            requested: VecDeque::new(),
            ahead: FIRST_AHEAD,
        }
    }

    /// The next entry; `None` after the last. An entry counts as missing after two GETs. Cancel
    /// safe.
    pub(crate) async fn next(&mut self) -> Result<Option<ReadEntry>, CoreError> {
        while self.requested.len() <= self.ahead
            && let Some(version) = self.versions.next()
        {
            let lake = self.lake.clone();
            let request = s3mq_seam::spawn(async move { read_twice(&lake, version).await });
            self.requested.push_back(request);
        }
        let Some(first) = self.requested.front_mut() else {
            return Ok(None);
        };
        let was_ready = first.is_finished();
        let read = first.await;
        self.requested.pop_front();
        let read = read??;

        if was_ready && read.requested_at.elapsed() > TOO_EARLY {
            self.ahead = self.ahead.saturating_sub(1);
        } else {
            self.ahead += 1;
        }
        let entry_bytes = read.bytes.as_ref().map_or(0, Bytes::len);
        let fitting_entries = MAX_AHEAD_BYTES / entry_bytes.max(1);
        self.ahead = self.ahead.min(MAX_AHEAD).min(fitting_entries);
        Ok(Some(read))
    }
}

impl Entries {
    /// Extends the range of versions to `end`, exclusive.
    pub(crate) fn extend_to(&mut self, end: u64) {
        self.versions.end = end;
    }
}

impl<I> Drop for Entries<I> {
    fn drop(&mut self) {
        for request in &self.requested {
            request.abort();
        }
    }
}

/// GETs an entry, and once more if it is missing, since a single 404 may be wrong.
async fn read_twice(lake: &Lake, version: u64) -> Result<ReadEntry, CoreError> {
    match lake.read_backlog_entry(version).await? {
        ReadEntry { bytes: None, .. } => lake.read_backlog_entry(version).await,
        read => Ok(read),
    }
}

/// Finds the first of `versions` whose entry satisfies `is_reached`; `versions.end` if there is
/// none. If `is_reached` isn't monotonic, the result is some version at which it changes from false
/// to true.
pub(crate) async fn search(
    lake: &Lake,
    mut versions: Range<u64>,
    is_reached: impl Fn(&ReadEntry) -> bool,
) -> Result<u64, CoreError> {
    while !versions.is_empty() {
        let step = (versions.end - versions.start).div_ceil(PROBES);
        let probes = (versions.start + step - 1..versions.end).step_by(step as usize);
        for read in try_join_all(probes.map(|version| lake.read_backlog_entry(version))).await? {
            if is_reached(&read) {
                versions.end = read.version;
                break;
            }
            versions.start = read.version + 1;
        }
    }
    Ok(versions.start)
}

/// Finds the latest version, starting from the existing version `known`. Sends no LIST, and only
/// two GETs if `known` is the latest.
pub(crate) async fn latest_version(lake: &Lake, mut known: u64) -> Result<u64, CoreError> {
    // Ask twice, since a single 404 may be wrong.
    while lake.read_entry(known + 1).await?.is_some() || lake.read_entry(known + 1).await?.is_some()
    {
        // Probe at exponentially growing distances, from 2^1 to 2^24 versions ahead.
        let probes =
            [1, 4, 8, 12, 16, 20, 24].map(|bits| lake.read_backlog_entry(known + 1 + (1 << bits)));
        // The log ends between the last probe that finds an entry and the probe after it.
        let mut unknown = known + 2..known + 2;
        for read in try_join_all(probes).await? {
            match read.bytes {
                Some(_) => unknown = read.version + 1..read.version + 1,
                None if unknown.is_empty() => unknown.end = read.version,
                None => {}
            }
        }
        known = search(lake, unknown, |read| read.bytes.is_none()).await? - 1;
    }
    Ok(known)
}

/// Like [`latest_version`], but doesn't take a gap for the end of the log if [`look_ahead`] sees
/// past it.
pub(crate) async fn latest_version_past_gap(lake: &Lake, known: u64) -> Result<u64, CoreError> {
    let latest = latest_version(lake, known).await?;
    match look_ahead(lake, latest).await? {
        Some(later) => latest_version(lake, later.version).await,
        None => Ok(latest),
    }
}

/// Requests each of the [`NEXT_VERSIONS`] versions after `version`, and further versions at
/// doubling distances. Returns the latest entry found. Entries beyond a gap are found if the gap is
/// shorter than `NEXT_VERSIONS`, or if they span at least as many versions as the gap.
pub(super) async fn look_ahead(lake: &Lake, version: u64) -> Result<Option<ReadEntry>, CoreError> {
    let far = (1..=DOUBLINGS).map(|doublings| NEXT_VERSIONS << doublings);
    let distances = (1..=NEXT_VERSIONS).chain(far);
    let requests = distances.map(|distance| lake.read_backlog_entry(version + distance));
    let mut reads = try_join_all(requests).await?;
    if reads.iter().all(|read| read.bytes.is_none()) {
        // Ask twice, since a single 404 may be wrong.
        reads.push(lake.read_backlog_entry(version + 1).await?);
    }
    Ok(reads.into_iter().rfind(|read| read.bytes.is_some()))
}
