//! Counts exactly how many messages a subscription hasn't acknowledged.
//!
//! In the versions from which messages were dispatched, each data file is compared with the
//! cursors. All messages of later versions are backlog, so only their total is needed. Checkpoints
//! give that total for most of those versions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use rangemap::RangeSet;
use tokio::sync::{OnceCell, Semaphore};

use super::SubscriptionType;
use super::cursor::{Cursor, Offset};
use super::slot::{SLOTS, Slot, slots_by_key};
use super::state::SubscriptionState;
use crate::blocking::offload;
use crate::consume::position::Position;
use crate::consume::received::ReceivedBatch;
use crate::data::columns::Layout;
use crate::data::parquet_file::{self, FileError, IsDeleted};
use crate::error::CoreError;
use crate::log::entries::{Entries, latest_version, latest_version_past_gap};
use crate::log::entry::{Add, Entry};
use crate::log::lake::Lake;
use crate::table::deletion_vectors::deleted_rows;
use crate::table::live_files::{Order, live_files};
use crate::table::open::open;
use crate::table::reading::Reading;
use crate::table::replay::Replay;
use crate::table::totals::{Totals, between_checkpoints};

/// The limits on the number and the total size of the data files that are fetched concurrently. A
/// file above the size limit is fetched alone.
const FILES_AT_ONCE: usize = 256;
const BYTES_AT_ONCE: u32 = 64 << 20;
/// How much of a file is decoded at a time.
const PART_BYTES: usize = 16 << 20;
/// If a cursor has advanced by more versions than this since the last count, a recount is quicker
/// than subtracting the messages of the versions that it has passed.
const RECOUNT_THRESHOLD: u64 = 20_000;
/// The first count looks past a gap in the log, and after that only one count in this many does.
/// The messages behind a gap belong to the backlog, but looking for them takes 33 GETs.
const COUNTS_PER_LOOK_AHEAD: u64 = 20;

#[derive(Debug, Default)]
pub(super) struct BacklogCount {
    pub backlog: u64,
    /// Messages of the backlog that were dispatched.
    pub dispatched: u64,
    pub next_version: u64,
    /// The first version that was counted. This is later than the cursors' position if log cleanup
    /// has deleted the version that they point at.
    pub first_version: u64,
    /// The first version with backlog, of those from which messages were dispatched.
    oldest_read: Option<u64>,
}

/// Counts a subscription's backlog in one table, and caches what it has read for the next count.
#[derive(Debug, Default)]
pub(super) struct BacklogCounter {
    /// The files of each version that isn't fully acknowledged, up to the last version from which a
    /// message was dispatched.
    files: BTreeMap<u64, Vec<CountedFile>>,
    /// The versions after those in `files`.
    unread_versions: Range<u64>,
    /// The number of messages in `unread_versions`.
    unread_messages: u64,
    /// When the first message of `unread_versions` was committed, once it has been found.
    first_unread_ms: Option<i64>,
    /// The table's layout, which is loaded lazily.
    layout: Arc<OnceCell<Layout>>,
    /// Whether versions that remove rows were left out.
    skips_change_commits: bool,
    /// How often the backlog was counted.
    counts: u64,
}

#[derive(Debug)]
struct CountedFile {
    first: Position,
    messages: u64,
    /// The slots of the messages, if the file's keys were read for `key_shared`.
    slots: Option<FileSlots>,
}

#[derive(Debug)]
struct FileSlots {
    /// The slot of each message.
    of_messages: Vec<Slot>,
    /// The number of messages in each slot.
    counts: Vec<u32>,
}

impl FileSlots {
    fn new(of_messages: Vec<Slot>) -> Self {
        let mut counts = vec![0; SLOTS.into()];
        for slot in &of_messages {
            counts[usize::from(*slot)] += 1;
        }
        Self {
            of_messages,
            counts,
        }
    }
}

/// The number of messages in some versions.
struct MessageSum {
    messages: u64,
    /// Whether the log still has each of the versions.
    is_complete: bool,
}

impl BacklogCounter {
    pub(super) async fn count(
        &mut self,
        lake: &Lake,
        state: &SubscriptionState,
        cursors: &BTreeMap<Slot, Cursor>,
    ) -> Result<BacklogCount, CoreError> {
        let subscription_type = state.subscription_type;
        self.invalidate_cache(state.skips_change_commits);

        let mark = cursors
            .values()
            .map(Cursor::mark_delete)
            .min()
            .unwrap_or_default();
        let Some(versions) = self.versions_from(lake, mark.version).await? else {
            return Ok(BacklogCount::default());
        };
        self.counts += 1;
        let Range { start: first, end } = versions;
        let mut counted = BacklogCount {
            next_version: end,
            first_version: first,
            ..BacklogCount::default()
        };
        let Some(read) = cursors.values().map(Cursor::read).max() else {
            return Ok(counted);
        };
        let unread = version_after(read).max(first).min(end);

        let offsets = Position::of_version(first).offset()..Position::of_version(unread).offset();
        let gaps = cursors.values().flat_map(|cursor| cursor.gaps(&offsets));
        let unacknowledged: RangeSet<u64> = gaps
            .map(|gap| Position::of(gap.start).version..version_after(gap.end))
            .collect();
        let snapshot = mark.snapshot_order().map(|order| (mark.version, order));
        // Keys are needed only between these offsets. Before them, all slots have acknowledged
        // everything, and after them, no slot has acknowledged anything.
        let keyed = if subscription_type == SubscriptionType::KeyShared {
            mark.offset()..read
        } else {
            0..0
        };

        // Evict the cached files that are fully acknowledged or no longer valid.
        self.files.retain(|version, files| {
            let order = match snapshot {
                Some((snapshot_version, order)) if snapshot_version == *version => Some(order),
                _ => None,
            };
            unacknowledged.contains(version)
                && files.iter().all(|file| file.is_reusable(&keyed, order))
        });

        let uncached: Vec<_> = unacknowledged
            .into_iter()
            .flatten()
            .filter(|version| !self.files.contains_key(version))
            .collect();
        let counter = VersionCounter::new(lake, state, self.layout.clone());
        let reader = VersionCounter {
            keyed,
            snapshot,
            ..counter.clone()
        };
        reader
            .read(uncached, |version, files| {
                self.files.insert(version, files);
            })
            .await?;

        for file in self.files.values().flatten() {
            file.count(subscription_type, cursors, &mut counted);
            if counted.backlog > 0 {
                counted.oldest_read.get_or_insert(file.first.version);
            }
        }
        counted.backlog += self.count_unread(&counter, unread..end).await?;
        Ok(counted)
    }

    /// When the oldest message of the last count was committed; `None` if there is no backlog.
    /// The time of a message that wasn't dispatched is cached until the cursors move.
    pub(super) async fn oldest_commit_ms(
        &mut self,
        lake: &Lake,
        state: &SubscriptionState,
        counted: &BacklogCount,
    ) -> Result<Option<i64>, CoreError> {
        if counted.backlog == 0 {
            return Ok(None);
        }
        if let Some(version) = counted.oldest_read {
            return commit_ms(lake, version).await;
        }
        if self.first_unread_ms.is_none() {
            self.first_unread_ms = self.find_first_unread_ms(lake, state).await?;
        }
        Ok(self.first_unread_ms)
    }

    async fn find_first_unread_ms(
        &self,
        lake: &Lake,
        state: &SubscriptionState,
    ) -> Result<Option<i64>, CoreError> {
        let counter = VersionCounter::new(lake, state, self.layout.clone());
        for version in self.unread_versions.clone() {
            if counter.sum(version..version + 1).await?.messages > 0 {
                return commit_ms(lake, version).await;
            }
        }
        Ok(None)
    }

    /// Drops the cached data that a change of the options or of the schema may have outdated.
    fn invalidate_cache(&mut self, skips_change_commits: bool) {
        if self.skips_change_commits != skips_change_commits {
            *self = Self {
                skips_change_commits,
                ..Self::default()
            };
        }
        // Drop the cached layout if the table holds bytes, since the latest schema decides which of
        // its rows are messages. In a table of typed rows, every row is a message under any schema.
        if self
            .layout
            .get()
            .is_some_and(|layout| layout.rows().is_none())
        {
            self.layout = Arc::default();
        }
    }

    /// The versions that the log has from `start` on; `None` if there is no log.
    async fn versions_from(
        &self,
        lake: &Lake,
        start: u64,
    ) -> Result<Option<Range<u64>>, CoreError> {
        // Find a version that exists. Try a GET first, since a LIST of a long log is slow.
        let previous = start.saturating_sub(1);
        let existing = match lake.read_entry(previous).await? {
            Some(_) => Some(previous),
            None => lake.oldest_version().await?,
        };
        let Some(existing) = existing else {
            return Ok(None);
        };

        let last_counted = self.unread_versions.end.saturating_sub(1);
        let known = existing.max(last_counted);
        let latest = if self.counts.is_multiple_of(COUNTS_PER_LOOK_AHEAD) {
            latest_version_past_gap(lake, known).await?
        } else {
            latest_version(lake, known).await?
        };
        Ok(Some(existing.max(start)..latest + 1))
    }

    /// Counts the messages of versions from which nothing was dispatched.
    async fn count_unread(
        &mut self,
        reader: &VersionCounter,
        versions: Range<u64>,
    ) -> Result<u64, CoreError> {
        let messages = match self.adjust_last_count(reader, &versions).await? {
            Some(messages) => messages,
            None => reader.sum_by_checkpoints(versions.clone()).await?,
        };
        if versions.start != self.unread_versions.start {
            self.first_unread_ms = None;
        }
        self.unread_versions = versions;
        self.unread_messages = messages;
        Ok(messages)
    }

    /// Derives the number of messages in these versions from the last count. Returns `None` if that
    /// is impossible, or slower than counting anew.
    async fn adjust_last_count(
        &self,
        reader: &VersionCounter,
        versions: &Range<u64>,
    ) -> Result<Option<u64>, CoreError> {
        let before = &self.unread_versions;
        let is_near = before.contains(&versions.start)
            && before.end <= versions.end
            && versions.start - before.start < RECOUNT_THRESHOLD.min(before.end - versions.start);
        if !is_near {
            return Ok(None);
        }

        // The subtraction is correct only if the log still has every version that the cursors have
        // passed since the last count.
        let passed = reader.sum(before.start..versions.start).await?;
        if !passed.is_complete {
            return Ok(None);
        }
        let left = self.unread_messages.saturating_sub(passed.messages);
        let added = reader.sum(before.end..versions.end).await?;
        Ok(Some(left + added.messages))
    }
}

/// When a version was committed; `None` if retention has deleted it.
async fn commit_ms(lake: &Lake, version: u64) -> Result<Option<i64>, CoreError> {
    let entry = lake.read_backlog_entry(version).await?;
    if entry.bytes.is_none() {
        return Ok(None);
    }
    Ok(Some(entry.earliest_ms()))
}

/// Whether the backlog has a message of a `version`, whose entry this is.
pub(super) async fn has_backlog_in(
    lake: &Lake,
    state: &SubscriptionState,
    version: u64,
    entry: Entry,
) -> Result<bool, CoreError> {
    let mut counter = VersionCounter::new(lake, state, Arc::default());
    if state.subscription_type == SubscriptionType::KeyShared {
        counter.keyed = state.mark_delete().offset()..state.read_until().offset();
    }
    let cursors = state.cursors();
    let mut counted = BacklogCount::default();
    for file in counter.files(version, entry).await? {
        file.count(state.subscription_type, &cursors, &mut counted);
    }
    Ok(counted.backlog > 0)
}

/// How many messages a new subscription would get from these versions.
pub(crate) async fn count_messages(lake: &Lake, versions: Range<u64>) -> Result<u64, CoreError> {
    let counter = VersionCounter::new(lake, &SubscriptionState::default(), Arc::default());
    counter.sum_by_checkpoints(versions).await
}

fn overlaps(file: Position, offsets: &Range<Offset>) -> bool {
    file.offset() < offsets.end && offsets.start < file.rest_of_file().end
}

/// The first version that begins at this offset or after it.
fn version_after(offset: Offset) -> u64 {
    offset
        .checked_sub(1)
        .map_or(0, |last| Position::of(last).version + 1)
}

impl CountedFile {
    /// Whether this cached file is still valid. It must have been read in the given snapshot
    /// `order`. If it overlaps the `keyed` offsets, the slots of its messages must be known.
    fn is_reusable(&self, keyed: &Range<Offset>, order: Option<Order>) -> bool {
        let lacks_slots = self.slots.is_none() && self.messages > 0 && overlaps(self.first, keyed);
        !lacks_slots && self.first.snapshot_order() == order
    }

    /// Counts a data file's messages. Fails if the file is damaged; `None` if it is intact, but its
    /// rows don't fit `layout`.
    fn decode(
        first: Position,
        file: Bytes,
        add: &Add,
        deleted: Option<IsDeleted>,
        layout: &Layout,
        with_slots: bool,
    ) -> Result<Option<Self>, FileError> {
        let opened =
            parquet_file::open(file, add.rows, layout)?.in_partition(&add.partition_values);
        if layout.rows().is_some() && !with_slots && deleted.is_none() {
            return Ok(Some(Self {
                first,
                messages: opened.rows(),
                slots: None,
            }));
        }

        let mut decoder = opened.decoder(0, PART_BYTES).without(deleted);
        let mut messages = 0;
        let mut slots = Vec::new();
        loop {
            let part = decoder.next_part()?;
            if part.mismatch.is_some() {
                return Ok(None);
            }
            let batch = ReceivedBatch::of_chunks(first, part.chunks);
            messages += batch.len() as u64;
            if with_slots {
                slots.extend(slots_by_key(batch.part(0..batch.len())));
            }
            if part.is_last {
                return Ok(Some(Self {
                    first,
                    messages,
                    slots: with_slots.then(|| FileSlots::new(slots)),
                }));
            }
        }
    }

    /// Adds the file's unacknowledged messages to `counted`.
    fn count(
        &self,
        subscription_type: SubscriptionType,
        cursors: &BTreeMap<Slot, Cursor>,
        counted: &mut BacklogCount,
    ) {
        let all = self.first.offset()..self.first.skip(self.messages).offset();
        // If the keys were not read, all cursors agree on this file, so only slot 0 is counted.
        let only = match subscription_type.slot_of_file(self.first) {
            None if self.slots.is_none() => Some(0),
            slot => slot,
        };
        for (&slot, cursor) in cursors {
            if only.is_some_and(|only| only != slot) {
                continue;
            }
            for gap in cursor.gaps(&all) {
                let dispatched = gap.start..cursor.read().clamp(gap.start, gap.end);
                counted.dispatched += self.count_in_slot(slot, dispatched);
                counted.backlog += self.count_in_slot(slot, gap);
            }
        }
    }

    /// How many of the file's messages at these offsets are in a slot.
    fn count_in_slot(&self, slot: Slot, offsets: Range<Offset>) -> u64 {
        let Some(slots) = &self.slots else {
            return (offsets.end - offsets.start) as u64;
        };
        let all = self.first.offsets(self.messages);
        if offsets == all {
            return slots.counts[usize::from(slot)].into();
        }
        let start = (offsets.start - all.start) as usize;
        let end = (offsets.end - all.start) as usize;
        let slots = &slots.of_messages[start..end];
        slots.iter().filter(|other| **other == slot).count() as u64
    }
}

/// Counts the messages of versions. It reads a data file only if the log lacks the file's count, or
/// if the messages' keys are needed.
#[derive(Clone)]
struct VersionCounter {
    lake: Lake,
    /// The keys of the files that overlap these offsets are read, to find each message's slot.
    keyed: Range<Offset>,
    /// For this version, all files of the table's snapshot are counted, instead of only the files
    /// that the version adds.
    snapshot: Option<(u64, Order)>,
    skips_change_commits: bool,
    reading: Reading,
    layout: Arc<OnceCell<Layout>>,
    room: Arc<Semaphore>,
}

impl VersionCounter {
    fn new(lake: &Lake, state: &SubscriptionState, layout: Arc<OnceCell<Layout>>) -> Self {
        let room = Arc::new(Semaphore::new(BYTES_AT_ONCE as usize));
        Self {
            lake: lake.clone(),
            keyed: 0..0,
            snapshot: None,
            skips_change_commits: state.skips_change_commits,
            reading: state.reading(Reading::WHOLE),
            layout,
            room,
        }
    }

    async fn sum_by_checkpoints(&self, versions: Range<u64>) -> Result<u64, CoreError> {
        let Some(Totals {
            versions: covered,
            messages,
        }) = between_checkpoints(&self.lake, &versions).await?
        else {
            return Ok(self.sum(versions).await?.messages);
        };

        // The first checkpoint may lie before or after the start of the versions.
        let (surplus, before, after) = futures::try_join!(
            self.sum(covered.start..versions.start),
            self.sum(versions.start..covered.start),
            self.sum(covered.end..versions.end)
        )?;
        if !surplus.is_complete {
            return Ok(self.sum(versions).await?.messages);
        }
        Ok((messages + before.messages + after.messages).saturating_sub(surplus.messages))
    }

    /// Counts the messages in these versions by reading each log entry.
    async fn sum(&self, versions: Range<u64>) -> Result<MessageSum, CoreError> {
        let mut messages = 0;
        let mut missing = versions.end.saturating_sub(versions.start);
        self.read(versions.collect(), |_, files| {
            messages += files.iter().map(|file| file.messages).sum::<u64>();
            missing -= 1;
        })
        .await?;
        Ok(MessageSum {
            messages,
            is_complete: missing == 0,
        })
    }

    /// Calls `each` with the files of each version. Versions that the log lacks are skipped.
    async fn read(
        &self,
        versions: Vec<u64>,
        mut each: impl FnMut(u64, Vec<CountedFile>),
    ) -> Result<(), CoreError> {
        let entries = stream::try_unfold(
            Entries::new(&self.lake, versions),
            |mut entries| async move {
                Ok::<_, CoreError>(entries.next().await?.map(|read| (read, entries)))
            },
        );
        let reader = self.clone();
        let files = entries.map_ok(move |read| {
            let reader = reader.clone();
            async move {
                let Some(entry) = read.parse()? else {
                    return Ok(None);
                };
                Ok(Some((
                    read.version,
                    reader.files(read.version, entry).await?,
                )))
            }
        });
        let mut files = files.try_buffer_unordered(FILES_AT_ONCE).boxed();
        while let Some(read) = files.try_next().await? {
            if let Some((version, files)) = read {
                each(version, files);
            }
        }
        Ok(())
    }

    async fn files(self, version: u64, entry: Entry) -> Result<Vec<CountedFile>, CoreError> {
        let (start, adds) = match self.snapshot {
            Some((of, order)) if of == version => (
                Position::of_snapshot(version, order),
                live_files(&self.lake, version, order).await?,
            ),
            _ if entry.is_change() && self.skips_change_commits => return Ok(Vec::new()),
            _ => (Position::of_version(version), entry.adds),
        };
        let files: Vec<_> = (start.file..)
            .zip(adds)
            .map(|(file, add)| (Position { file, ..start }, add))
            .collect();
        let files = stream::iter(files).map(move |(first, add)| self.clone().file(first, add));
        files.buffered(FILES_AT_ONCE).boxed().try_collect().await
    }

    async fn file(self, first: Position, add: Add) -> Result<CountedFile, CoreError> {
        let with_slots = overlaps(first, &self.keyed);
        // In a file that s3mq wrote, each row is a message.
        if !with_slots && let Some(origin) = add.whole_origin() {
            return Ok(CountedFile {
                first,
                messages: origin.rows,
                slots: None,
            });
        }

        let lake = &self.lake;
        let key = lake
            .data_key(&add.path)
            .map_err(|problem| lake.cannot("open", problem.to_string()))?;
        // Finding the layout means opening the table, which takes longer than decoding a file. Most
        // files that s3mq writes hold messages of bytes, so try that layout first.
        let guesses =
            add.origin.is_some() && !self.layout.initialized() && self.reading == Reading::ANY;
        let layout = if guesses {
            Layout::OURS
        } else {
            self.layout().await?
        };
        if !with_slots
            && layout.rows().is_some()
            && let Some(messages) = add.live_rows()
        {
            return Ok(CountedFile {
                first,
                messages,
                slots: None,
            });
        }

        let _room = self
            .room
            .acquire_many(add.size.min(BYTES_AT_ONCE.into()) as u32)
            .await;
        // The messages of a deleted or corrupt file don't count as backlog.
        let nothing = CountedFile {
            first,
            messages: 0,
            slots: None,
        };
        let read = lake.read_backlog_file(&key, add.size).await;
        let Some(bytes) = read.map_err(|error| lake.failed_file(&key, &error))? else {
            return Ok(nothing);
        };
        let deleted = deleted_rows(lake, &add).await?;
        let decode = |layout| {
            let bytes = bytes.clone();
            let add = add.clone();
            let deleted = deleted.clone();
            offload(bytes.len(), move || {
                CountedFile::decode(first, bytes, &add, deleted, &layout, with_slots)
            })
        };
        let mut file = decode(layout).await?;
        if guesses && matches!(file, Ok(Some(CountedFile { messages: 0, .. }))) {
            file = decode(self.layout().await?).await?;
        }
        if matches!(file, Ok(None)) {
            file = decode(self.layout_at(first.version).await?).await?;
        }
        match file {
            Ok(Some(file)) => Ok(file),
            Err(_damage) => Ok(nothing),
            Ok(None) => {
                let problem = format!(
                    "a data file of version {} doesn't fit the schema; a consumer of that version \
                     names the cause",
                    first.version
                );
                Err(lake.cannot("count the backlog of", problem))
            }
        }
    }

    /// The layout by which a consumer reads the files of a version. It takes many requests to find.
    async fn layout_at(&self, version: u64) -> Result<Layout, CoreError> {
        let lake = &self.lake.with_log_cache();
        let table = open(lake).await?;
        let latest = self
            .reading
            .clone()
            .layout(lake, &table.protocol, &table.metadata)?;
        let Some(mut replay) = Replay::new(&table, &latest) else {
            return Ok(latest);
        };
        replay.begin(lake, version).await?;
        Ok(replay.own_layout().map_or(latest, |own| Layout::clone(own)))
    }

    async fn layout(&self) -> Result<Layout, CoreError> {
        let of_table = || async {
            let table = open(&self.lake).await?;
            self.reading
                .clone()
                .layout(&self.lake, &table.protocol, &table.metadata)
        };
        self.layout.get_or_try_init(of_table).await.cloned()
    }
}
