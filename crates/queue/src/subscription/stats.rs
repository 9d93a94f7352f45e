//! Statistics of subscriptions.

use std::collections::BTreeMap;
use std::ops::Range;

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use tokio::sync::OnceCell;

use super::binding::{is_stale, open_if_there};
use super::cursor::Cursor;
use super::directory::read;
use super::slots::{Slot, slots_by_key};
use super::state::State;
use super::{SubscriptionError, SubscriptionType};
use crate::blocking::off_the_runtime;
use crate::consume::position::Position;
use crate::consume::received::ReceivedBatch;
use crate::data::columns::Layout;
use crate::data::parquet_file;
use crate::error::QueueError;
use crate::log::entry::{Add, Entry};
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::table::live_files::live_files;
use crate::table::open::open;
use crate::table::schema::layout;

/// The state of a subscription.
#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
pub struct SubscriptionStats {
    /// Its name.
    pub name: SubscriptionName,
    /// Its type.
    pub subscription_type: SubscriptionType,
    /// Committed messages that aren't acknowledged.
    pub backlog: u64,
    /// Those of them that were dispatched to a handler.
    pub unacknowledged: u64,
    /// All messages before it are acknowledged.
    pub mark_delete_position: Position,
    /// No message from here on was dispatched.
    pub read_position: Position,
    /// Versions from `mark_delete_position` to the latest.
    pub versions_behind: u64,
    /// Gaps between acknowledged messages.
    pub ack_holes: usize,
    /// The consumer, or the coordinator if there are several.
    pub held_by: Option<String>,
    /// How many consumers there are.
    pub consumers: usize,
}

/// The state of a subscription. Reads the log from its mark-delete position on, and data files only if the log doesn't say
/// how many messages they have.
///
/// # Errors
/// When there is no such subscription, or the store fails.
pub async fn subscription_stats(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<SubscriptionStats, SubscriptionError> {
    let (mut state, held_by, consumers) = read(lake, name).await?;
    let is_known = state.table.is_some() && state.table.as_deref() == lake.table_id();
    if !is_known && is_stale(lake, name, &state, open_if_there(lake).await?.as_ref()).await? {
        state = State::beginning_at(state.subscription_type, Position::default());
    }
    let slots: BTreeMap<_, Cursor> =
        state.slots.iter().map(|(slot, record)| (*slot, Cursor::from(&record.cursor))).collect();
    let mark_delete_position = state.mark_delete();
    let counted =
        Counting { lake, subscription_type: state.subscription_type, slots: &slots, layout: OnceCell::new() };
    let (backlog, unacknowledged, next_version) = counted.backlog(mark_delete_position).await?;
    Ok(SubscriptionStats {
        name: name.clone(),
        subscription_type: state.subscription_type,
        backlog,
        unacknowledged,
        mark_delete_position,
        read_position: state.read_until(),
        versions_behind: next_version.saturating_sub(mark_delete_position.version),
        ack_holes: slots.values().map(Cursor::holes).sum(),
        held_by,
        consumers,
    })
}

/// Log entries that are fetched at the same time.
const AT_ONCE: usize = 16;

/// Counts messages that aren't acknowledged.
struct Counting<'a> {
    lake: &'a Lake,
    subscription_type: SubscriptionType,
    slots: &'a BTreeMap<Slot, Cursor>,
    /// That of other writers' files, once one is met.
    layout: OnceCell<Layout>,
}

impl Counting<'_> {
    /// Counts from this position on: unacknowledged messages, those of them that were dispatched, and the next version.
    async fn backlog(&self, from: Position) -> Result<(u64, u64, u64), QueueError> {
        let first = from.version;
        // A consumer's metrics count this often, and a LIST of a long log is slow.
        let first = match self.lake.read_entry(first.saturating_sub(1)).await? {
            Some(_) => first,
            None => first.max(self.lake.list_versions(None, 1).await?.first().copied().unwrap_or(0)),
        };
        let read =
            |version| async move { Ok::<_, QueueError>((version, self.lake.read_entry(version).await?)) };
        let mut entries = stream::iter(first..).map(read).buffered(AT_ONCE);
        let (mut backlog, mut sent, mut next) = (0, 0, first);
        while let Some((version, Some(bytes))) = entries.try_next().await? {
            let entry = Entry::parse(&bytes).map_err(|detail| QueueError::BadEntry { version, detail })?;
            let (start, files) = match from.is_in_snapshot() && version == from.version {
                true => (Position::of_snapshot(version), live_files(self.lake, version).await?),
                false => (Position::of_version(version), entry.adds),
            };
            for (file, add) in
                (start.file..).zip(files).skip_while(|(file, _)| (version, *file) < (from.version, from.file))
            {
                let of_file = self.of_file(Position { version, file, message: 0 }, add).await?;
                (backlog, sent) = (backlog + of_file.0, sent + of_file.1);
            }
            next = version + 1;
        }
        Ok((backlog, sent, next))
    }

    async fn of_file(&self, first: Position, add: Add) -> Result<(u64, u64), QueueError> {
        let count = |slot: Slot, messages: Range<u64>| -> (u64, u64) {
            let Some(cursor) = self.slots.get(&slot) else { return (0, 0) };
            let offsets = first.skip(messages.start).offset()..first.skip(messages.end).offset();
            cursor.gaps(&offsets).fold((0, 0), |(all, sent), gap| {
                let read = cursor.read().clamp(gap.start, gap.end);
                (all + (gap.end - gap.start) as u64, sent + (read - gap.start) as u64)
            })
        };
        // In a file of ours, each row is a message.
        let rows = add.origin.map(|origin| origin.rows);
        let is_unread = self.slots.values().all(|cursor| cursor.read() <= first.offset());
        match (rows, self.subscription_type.slot_of_file(first)) {
            (Some(rows), Some(slot)) => return Ok(count(slot, 0..rows)),
            (Some(rows), None) if is_unread => return Ok((rows, 0)),
            _ => {}
        }
        let key =
            self.lake.data_key(&add.path).map_err(|problem| self.lake.cannot("open", problem.to_string()))?;
        // The messages of a deleted file are no backlog.
        let Some(bytes) = self.lake.read_file(&key).await? else { return Ok((0, 0)) };
        let size = bytes.len();
        let of_table = || async {
            layout(&open(self.lake).await?.metadata).map_err(|problem| self.lake.cannot("open", problem))
        };
        let layout = match add.origin {
            Some(_) => Layout::OURS,
            None => self.layout.get_or_try_init(of_table).await?.clone(),
        };
        let decode = move || -> Result<Vec<_>, String> {
            let mut decoder = parquet_file::open(bytes, add.rows, &layout)?.decoder(0, usize::MAX / 4);
            Ok(decoder.next_part()?.chunks)
        };
        let Ok(chunks) = off_the_runtime(size, decode).await? else { return Ok((0, 0)) };
        let batch = ReceivedBatch::of_chunks(first, chunks);
        let messages = 0..batch.len() as u64;
        if let Some(slot) = self.subscription_type.slot_of_file(first) {
            return Ok(count(slot, messages));
        }
        let slots = slots_by_key(batch.part(0..batch.len()));
        let counts = messages.zip(slots).map(|(number, slot)| count(slot, number..number + 1));
        Ok(counts.fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1)))
    }
}
