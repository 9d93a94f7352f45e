//! Writes messages into the queue's [`Batcher`], and passes on the batches that it closes.

use std::sync::Arc;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::spec::settings::ProducerSettings;
use crate::spec::workload::{MAX_BATCH_BYTES, MessageKeys, Payload, Records, RowTable};
use crate::transport::{Batch, Batcher};
use s3mq_clock::Anchor;
use s3mq_seam::random;

/// How often a full batch that waits for the transport is checked.
const BACKPRESSURE_CHECK_NS: u64 = 1_000_000;

/// The content of messages.
#[derive(Debug)]
pub(super) enum Content {
    /// Generated messages, which contain their due time.
    Stamped(Payload),
    /// The user's messages. Their due times are stored in a separate column.
    Records(Arc<Records>),
    /// The user's messages as rows of this table. They were checked against its schema.
    Rows(Arc<Records>, RowTable),
}

impl Content {
    pub(super) fn new(settings: &ProducerSettings) -> Self {
        match (
            &settings.records,
            settings.spec.rows().map(|rows| &rows.table),
        ) {
            (Some(records), Some(table)) => Self::Rows(records.clone(), table.clone()),
            (Some(records), None) => Self::Records(records.clone()),
            (None, _) => Self::Stamped(settings.spec.topic.message.generator(random::number())),
        }
    }

    /// Creates an empty batch for this kind of content.
    pub(super) fn batch(&self) -> Batch {
        if let Self::Rows(_, table) = self {
            table.batch()
        } else {
            Batch::default()
        }
    }
}

/// Collects messages in a batch, and "cuts" the batch when it is full or due: closes it, and passes
/// it to the sender.
pub(super) struct Cutter {
    pub batcher: Batcher,
    /// The hand-over time of the messages that are being pushed, in Unix microseconds.
    pub handed_over_us: i64,
    /// The cumulative time for which backpressure from the queue has blocked the pacer.
    pub held_up_ns: u64,
    pub anchor: Anchor,
    pub batches: mpsc::Sender<Batch>,
    /// The number of batches closed so far.
    pub cut_batches: u64,
    /// The transport's backpressure signal: the number of batches that it has started to commit, or
    /// has otherwise got far enough with. A batch that isn't full stays open until this reaches
    /// `cut_batches`.
    pub committing: watch::Receiver<u64>,
    /// The messages' keys, if they have any.
    pub keys: Option<MessageKeys>,
    pub policy: CutPolicy,
}

/// When to close a batch that isn't full.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum CutPolicy {
    /// At the end of its commit interval.
    EachInterval,
    /// As soon as it has a message.
    Eager,
}

/// The queue accepts no more batches. The underlying error is reported by the sender.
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
                let bytes = payload.message_bytes();
                if !self.batcher.fits_bytes(bytes) || self.is_full_for(bytes) {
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

    /// Adds one of the user's messages as a typed row. As in the library's producer, each row is
    /// converted at once, and not when its batch is closed.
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
        let key = self.keys.as_ref().and_then(|keys| keys.drawn_at(number));
        self.make_room_for(record)?;
        table
            .push(&mut self.batcher.batch, record, due_us, key)
            .expect("the record fits the schema");
        Ok(())
    }

    /// Closes the batch and starts a new one, if `record` doesn't fit.
    fn make_room_for(&mut self, record: &[u8]) -> Result<(), QueueClosed> {
        let key_bytes = 0;
        if self.batcher.fits(1, record.len(), key_bytes) && !self.is_full_for(record.len()) {
            return Ok(());
        }
        self.cut()
    }

    /// Whether `bytes` more would exceed the usual size of a batch, while the transport is ready
    /// for one. A batcher with a higher limit grows beyond that size only under backpressure.
    #[inline]
    fn is_full_for(&self, bytes: usize) -> bool {
        self.batcher.batch.bytes() + bytes > MAX_BATCH_BYTES && !self.is_held_up()
    }

    /// Whether backpressure has let the batch grow beyond the usual size.
    fn has_grown(&self) -> bool {
        let batch = &self.batcher.batch;
        batch.bytes() > MAX_BATCH_BYTES && batch.len() > 1
    }

    /// The time at which [`cut_if_due`](Self::cut_if_due) must next be called, even if no message
    /// arrives; `u64::MAX` if there is no such deadline.
    pub(super) fn next_cut_ns(&self) -> u64 {
        if self.policy == CutPolicy::Eager && self.batcher.batch.is_empty() {
            u64::MAX
        } else if self.has_grown() {
            s3mq_clock::monotonic_ns() + BACKPRESSURE_CHECK_NS
        } else {
            self.batcher.cadence.boundary_ns()
        }
    }

    /// Closes the batch and passes it to the sender, if the batch is due.
    pub(super) fn cut_if_due(&mut self, now_ns: u64) -> Result<(), QueueClosed> {
        let has_messages = !self.batcher.batch.is_empty();
        if has_messages && self.batches.is_closed() {
            return Err(QueueClosed);
        }
        if !self.is_due(now_ns) {
            return Ok(());
        }

        // `try_send` can't find the channel full, because a batch only becomes due after the sender
        // has taken the previous batch.
        let mut batch = self.batcher.close();
        self.note_closed(&mut batch);
        self.batches.try_send(batch).map_err(|_| QueueClosed)
    }

    /// Whether the batch should be closed now, given the policy and the transport's backpressure.
    /// As a side effect, this schedules the next check.
    fn is_due(&mut self, now_ns: u64) -> bool {
        let is_held_up = self.is_held_up();
        if self.has_grown() && !is_held_up {
            return true;
        }
        match self.policy {
            CutPolicy::EachInterval => self.batcher.is_due(now_ns, is_held_up),
            CutPolicy::Eager => {
                // Bypass `Batcher::is_due`, which would wait for the end of the interval.
                let is_empty = self.batcher.batch.is_empty();
                self.batcher.cadence.closes(now_ns, is_empty, is_held_up)
            }
        }
    }

    /// Whether there is backpressure: the transport isn't far enough with an earlier batch. This
    /// is false once the queue has ended, so that the next append is attempted and returns the
    /// queue's error.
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
        let mut batch = self.batcher.close();
        self.note_closed(&mut batch);
        s3mq_seam::block_on(async {
            tokio::select! {
                biased;
                _ = self.committing.wait_for(|batches| *batches >= earlier) => {}
                () = stop.cancelled() => {}
                () = self.batches.closed() => {}
            }
            let _ = self.batches.send(batch).await;
        });
    }

    /// Closes the full batch and sends it to the queue, waiting for room.
    pub(super) fn cut(&mut self) -> Result<(), QueueClosed> {
        if self.batcher.batch.is_empty() {
            return Ok(());
        }
        let mut batch = self.batcher.close_early();
        self.note_closed(&mut batch);
        let waits_from_ns = s3mq_clock::monotonic_ns();
        let sent = s3mq_seam::block_on(self.batches.send(batch)).map_err(|_| QueueClosed);
        self.held_up_ns += s3mq_clock::monotonic_ns() - waits_from_ns;
        sent
    }

    /// Counts a batch that was closed just now, and stamps it with the current time.
    fn note_closed(&mut self, closed: &mut Batch) {
        closed.sealed_at(self.anchor.now_us());
        // A batch may fill up partway through the messages of one tick. The remaining messages go
        // into the new batch, and keep the same hand-over time.
        self.batcher.batch.handed_over_at(self.handed_over_us);
        self.cut_batches += 1;
    }
}
