//! Writes messages into the queue's [`Batcher`], and passes on the batches that it closes.

use std::sync::Arc;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::model::settings::ProducerSettings;
use crate::model::workload::{Keys, Payload, Records, RowTable};
use crate::transport::{Batch, Batcher};
use s3mq_clock::Anchor;
use s3mq_seam::random;

/// The content of messages.
#[derive(Debug)]
pub(super) enum Content {
    /// Generated messages, which contain their due time.
    Stamped(Payload),
    /// The user's messages, whose due time is in a column of its own.
    Records(Arc<Records>),
    /// The user's messages as rows of this table. They were checked against its schema.
    Rows(Arc<Records>, RowTable),
}

impl Content {
    pub(super) fn new(settings: &ProducerSettings) -> Self {
        match (&settings.records, &settings.rows) {
            (Some(records), Some(table)) => Self::Rows(records.clone(), table.clone()),
            (Some(records), None) => Self::Records(records.clone()),
            (None, _) => Self::Stamped(Payload::with_ratio(
                settings.message.message_size,
                settings.message.payload,
                settings.compression_ratio,
                random::number(),
            )),
        }
    }

    /// An empty batch for these messages.
    pub(super) fn batch(&self) -> Batch {
        if let Self::Rows(_, table) = self {
            table.batch()
        } else {
            Batch::default()
        }
    }
}

/// The batch that is being filled, and the channel for closed ones.
pub(super) struct Cutter {
    pub batcher: Batcher,
    /// The hand-over time of the messages that are being pushed, in Unix microseconds.
    pub handed_over_us: i64,
    /// How long the pacer has waited for room in the queue.
    pub held_up_ns: u64,
    pub anchor: Anchor,
    pub batches: mpsc::Sender<Batch>,
    /// How many batches were cut.
    pub cut_batches: u64,
    /// How many batches have progressed far enough for the next cut. The transport decides how far
    /// that is.
    pub committing: watch::Receiver<u64>,
    /// The messages' keys, if they have any.
    pub keys: Option<Keys>,
    pub policy: CutPolicy,
}

/// When a batch that isn't full is cut.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum CutPolicy {
    /// At the end of its commit interval.
    EachInterval,
    /// As soon as it has a message.
    Eager,
}

/// The queue takes no more batches. This error has no cause, because the sender reports the cause.
pub(super) struct QueueClosed;

impl Cutter {
    /// Sets the hand-over time of the messages that are pushed from now on, in Unix microseconds.
    pub(super) fn hand_over_at(&mut self, us: i64) {
        self.handed_over_us = us;
        self.batcher.batch.handed_over_at(us);
    }

    /// Adds the schedule's message `number`. Waits for the queue only if the batch is full.
    #[inline]
    pub(super) fn push(
        &mut self,
        content: &mut Content,
        number: u64,
        due_us: i64,
    ) -> Result<(), QueueClosed> {
        match content {
            Content::Stamped(payload) => {
                if !self.batcher.fits_bytes(payload.message_bytes()) {
                    self.cut()?;
                }
                self.batcher
                    .batch
                    .push_with(|values| payload.write(due_us, values));
            }
            Content::Records(records) => self.push_record(records.message_at(number), due_us)?,
            Content::Rows(records, table) => return self.push_row(records, table, number, due_us),
        }
        if let Some(keys) = &self.keys {
            keys.push(number, &mut self.batcher.batch);
        }
        Ok(())
    }

    /// Adds one of the user's messages. Not inlined, as that would slow down generated messages.
    #[inline(never)]
    fn push_record(&mut self, record: &[u8], due_us: i64) -> Result<(), QueueClosed> {
        self.make_room_for(record)?;
        self.batcher.batch.push(record);
        self.batcher.batch.push_due_us(due_us);
        Ok(())
    }

    /// Adds one of the user's messages as a row. Like the library's producer, it converts each row
    /// when it is handed over, and not with its batch.
    #[inline(never)]
    #[expect(
        clippy::expect_used,
        reason = "each record was tried when the file was read"
    )]
    fn push_row(
        &mut self,
        records: &Records,
        table: &RowTable,
        number: u64,
        due_us: i64,
    ) -> Result<(), QueueClosed> {
        let record = records.message_at(number);
        let key = self.keys.map(|keys| keys.key_at(number));
        self.make_room_for(record)?;
        table
            .push(&mut self.batcher.batch, record, due_us, key)
            .expect("the record fits the schema");
        Ok(())
    }

    /// Cuts the batch if `record` doesn't fit into it.
    fn make_room_for(&mut self, record: &[u8]) -> Result<(), QueueClosed> {
        let key_bytes = 0;
        if self.batcher.fits(1, record.len(), key_bytes) {
            return Ok(());
        }
        self.cut()
    }

    /// When [`cut_if_due`](Self::cut_if_due) has something to do, even without a new message.
    pub(super) fn next_cut_ns(&self) -> u64 {
        if self.policy == CutPolicy::Eager && self.batcher.batch.is_empty() {
            u64::MAX
        } else {
            self.batcher.cadence.boundary_ns()
        }
    }

    /// Cuts the batch if it is due. Until then, the batch keeps growing.
    pub(super) fn cut_if_due(&mut self, now_ns: u64) -> Result<(), QueueClosed> {
        let has_messages = !self.batcher.batch.is_empty();
        if has_messages && self.batches.is_closed() {
            return Err(QueueClosed);
        }
        if !self.is_due(now_ns) {
            return Ok(());
        }

        // The channel has room, because no batch is due before the sender has taken the last one.
        let batch = self.close_batch();
        self.batches.try_send(batch).map_err(|_| QueueClosed)
    }

    /// Whether the policy calls for a cut now, and no earlier batch holds the cut up. This also
    /// sets the time of the next cut.
    fn is_due(&mut self, now_ns: u64) -> bool {
        let is_held_up = self.is_held_up();
        match self.policy {
            CutPolicy::EachInterval => self.batcher.is_due(now_ns, is_held_up),
            CutPolicy::Eager => {
                // Asking the cadence directly skips the wait for the end of the interval.
                let is_empty = self.batcher.batch.is_empty();
                self.batcher.cadence.closes(now_ns, is_empty, is_held_up)
            }
        }
    }

    /// Whether the transport has yet to start committing an earlier batch. A queue that has ended
    /// holds nothing up, so that the next append returns the queue's error.
    fn is_held_up(&self) -> bool {
        let is_queue_open = self.committing.has_changed().is_ok();
        is_queue_open && *self.committing.borrow() < self.cut_batches
    }

    /// Closes the last batch, and sends it once the earlier batches are being committed. If it were
    /// sent sooner, it would take bandwidth from them, and a short run would show no steady trend.
    pub(super) fn cut_last(&mut self, stop: &CancellationToken) {
        if self.batcher.batch.is_empty() {
            return;
        }
        let earlier = self.cut_batches;
        let batch = self.close_batch();
        s3mq_seam::block_on(async {
            tokio::select! {
                _ = self.committing.wait_for(|batches| *batches >= earlier) => {}
                () = stop.cancelled() => {}
                () = self.batches.closed() => {}
            }
            let _ = self.batches.send(batch).await;
        });
    }

    /// Closes the batch and sends it to the queue, waiting for room.
    pub(super) fn cut(&mut self) -> Result<(), QueueClosed> {
        if self.batcher.batch.is_empty() {
            return Ok(());
        }
        let batch = self.close_batch();
        let waits_from_ns = s3mq_clock::monotonic_ns();
        let sent = s3mq_seam::block_on(self.batches.send(batch)).map_err(|_| QueueClosed);
        self.held_up_ns += s3mq_clock::monotonic_ns() - waits_from_ns;
        sent
    }

    /// Closes and returns the batch, with its stamps.
    fn close_batch(&mut self) -> Batch {
        let mut closed = self.batcher.close();
        closed.sealed_at(self.anchor.now_us());
        // A batch may be full in the middle of a hand-over, which then continues in the next one.
        self.batcher.batch.handed_over_at(self.handed_over_us);
        self.cut_batches += 1;
        closed
    }
}
