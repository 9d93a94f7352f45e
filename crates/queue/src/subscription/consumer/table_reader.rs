//! Reads the table for a subscription.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::consume::beginning::RewrittenFile;
use crate::consume::consumer::Consumer;
use crate::consume::follower::{FileSelection, LogEvent};
use crate::consume::options::{ConsumerOptions, Start};
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::subscription::delivery::DeliverySchedule;
use crate::subscription::known_commit::KnownCommit;
use crate::subscription::{SubscriptionOptions, SubscriptionType};
use crate::table::open::KnownTable;

/// Opens the table at a position, and follows it from there.
#[derive(Debug)]
pub(super) struct TableReader {
    lake: Lake,
    options: SubscriptionOptions,
    schedule: Arc<Mutex<DeliverySchedule>>,
    /// The table as the subscription has just seen it, until reading starts.
    pub(super) known: Option<KnownTable>,
    /// Opens the table, if that isn't done yet.
    opening: JoinSet<Result<Consumer, CoreError>>,
    consumer: Option<Consumer>,
}

/// What was read.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "there is one for each data file, and it is moved once or twice"
)]
pub(super) enum TableEvent {
    /// The table was opened, and this is its latest version.
    Opened(Option<u64>),
    /// These versions were removed from the table.
    Removed(RangeInclusive<u64>),
    Followed(LogEvent),
}

impl TableReader {
    pub(super) fn new(
        lake: &Lake,
        options: &SubscriptionOptions,
        schedule: &Arc<Mutex<DeliverySchedule>>,
    ) -> Self {
        Self {
            lake: lake.clone(),
            options: options.clone(),
            schedule: schedule.clone(),
            known: None,
            opening: JoinSet::new(),
            consumer: None,
        }
    }

    /// Starts reading where a new subscription begins.
    pub(super) fn start(&mut self) {
        self.open(
            self.options.consumer.start,
            self.options.consumer.from_snapshot,
        );
    }

    /// Starts reading with the version or the snapshot that this position is in.
    pub(super) fn resume(&mut self, position: Position) {
        self.options.consumer.resumed_order = position.snapshot_order();
        self.open(Start::Version(position.version), position.is_in_snapshot());
    }

    /// Selects the data files that may have messages for this consumer's slots.
    fn selection(&self) -> FileSelection {
        let subscription_type = self.options.subscription_type;
        let schedule = self.schedule.clone();
        let wants = move |file: Position| {
            let mut schedule = schedule.lock();
            schedule.last_version_with_data = schedule.last_version_with_data.max(file.version);
            // The sole consumer of a new subscription needs every file. It has no slot to check
            // yet, since its slot is created only once the start position is known.
            let is_new = !subscription_type.has_members() && !schedule.has(0);
            is_new || schedule.needs_file(subscription_type.slot_of_file(file), file)
        };
        let schedule = self.schedule.clone();
        FileSelection {
            on_entry: Box::new(move |version, entry| {
                schedule
                    .lock()
                    .commits
                    .note_read(KnownCommit::new(version, entry));
            }),
            wants: Box::new(wants),
            wants_all: subscription_type != SubscriptionType::Shared,
        }
    }

    /// Stops reading, and opens the table anew in a task.
    fn open(&mut self, start: Start, from_snapshot: bool) {
        // Keys are also needed for dead letters, which store them, and for failures, which hold
        // back later messages with the same key.
        let with_keys = self.options.consumer.with_keys
            || self.options.subscription_type == SubscriptionType::KeyShared
            || self.options.max_redeliveries.is_some()
            || self.options.ack_timeout.is_some()
            || self.schedule.lock().has_backoffs();
        let selection = self.selection();
        let mut known = self.known.take();
        let lake = self.lake.clone();
        let mut options = ConsumerOptions {
            start,
            from_snapshot,
            with_keys,
            ..self.options.consumer.clone()
        };

        self.consumer = None;
        self.opening = JoinSet::new();
        let schedule = self.schedule.clone();
        self.opening.spawn(async move {
            // Lock the schedule only inside the task, since the caller may hold this lock.
            options.reading = schedule.lock().reading();
            options.owed_from = schedule.lock().first_version;
            // Every message that a crashed consumer may have had is suspected, so the table's latest
            // version must be read after the takeover.
            if schedule.lock().needs_latest_version() {
                known = None;
            }
            Consumer::open_for(&lake, options, selection, known).await
        });
    }

    /// Returns the next item of the table. Waits for ever if reading hasn't been started or
    /// resumed. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<TableEvent, CoreError> {
        let read = match self.opening.join_next().await {
            Some(opened) => {
                let opened = opened.map_err(CoreError::from).flatten();
                opened.map(|consumer| TableEvent::Opened(self.consumer.insert(consumer).latest()))
            }
            None => match &mut self.consumer {
                Some(consumer) => consumer.follow().await.map(TableEvent::Followed),
                None => std::future::pending().await,
            },
        };
        match read {
            Err(CoreError::CleanedAway { gone, oldest }) => {
                self.resume(Position::of_version(oldest));
                Ok(TableEvent::Removed(gone))
            }
            read => read,
        }
    }

    /// Where reading began, once the table is open.
    pub(super) fn first_position(&self) -> Option<Position> {
        self.consumer.as_ref().map(Consumer::first_position)
    }

    pub(super) fn rewritten(&self) -> Option<&RewrittenFile> {
        self.consumer.as_ref()?.rewritten()
    }

    /// How long the reader waited for the last data file.
    pub(super) fn fetch_took(&self) -> Duration {
        self.consumer
            .as_ref()
            .map_or(Duration::ZERO, Consumer::fetch_took)
    }

    pub(super) fn is_opening(&self) -> bool {
        !self.opening.is_empty()
    }

    /// Whether the reader is fetching the next messages, or opening the table for that.
    pub(super) fn is_fetching(&self) -> bool {
        self.is_opening() || self.consumer.as_ref().is_some_and(Consumer::is_fetching)
    }

    /// Whether there is nothing more to read. This is also true for a member that never had slots,
    /// and so never opened the table.
    pub(super) fn has_caught_up(&self) -> bool {
        self.consumer
            .as_ref()
            .map_or(self.opening.is_empty(), Consumer::has_caught_up)
    }

    /// Whether the reader fetches nothing because too many messages are unacknowledged.
    pub(super) fn is_full(&self) -> bool {
        self.consumer.as_ref().is_some_and(Consumer::is_full)
    }
}
