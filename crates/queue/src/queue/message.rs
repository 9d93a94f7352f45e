//! Received messages, alone or in a batch.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use std::{fmt, vec};

use arrow_array::RecordBatch;
use s3mq_rows::Value;

use super::{Error, Receipt};
use crate::consume::dead_letter::DeadLetter;
use crate::consume::position::Position;
use crate::consume::received::{BatchPart, Received, ReceivedBatch};
use crate::consume::start_at::system_time;
use crate::data::rows::{JsonRows, Row, Rows};
use crate::subscription::{Messages, SubscriptionHandle};

/// A message: bytes, or a row of a table with typed columns. A message owns a copy of its content.
/// So once it is acknowledged, keeping it doesn't count towards the consumer's in-flight limits.
///
/// Dropping a subscription's message before [`ack`](Message::ack) is a [`nack`](Message::nack), so
/// an early return or a panic doesn't hold up the subscription.
///
/// ```no_run
/// # async fn f(mut subscription: s3mq_queue::QueueSubscription)
/// # -> Result<(), s3mq_queue::Error> {
/// let message = subscription.receive().await?;
/// println!("{:?}: {}", message.key(), String::from_utf8_lossy(message.data()));
/// message.ack();
/// # Ok(()) }
/// ```
pub struct Message {
    /// The message's bytes and then its key, in one allocation.
    buffer: Vec<u8>,
    key_start: Option<usize>,
    row: Option<Box<Row>>,
    position: Position,
    committed_ms: Option<i64>,
    redeliveries: u32,
    generation: u64,
    dead_letter: Option<Box<DeadLetter>>,
    receipt: Receipt,
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Message")
            .field("data", &self.data())
            .field("key", &self.key())
            .field("position", &self.position)
            .field("commit_time", &self.commit_time())
            .field("redeliveries", &self.redeliveries)
            .field("generation", &self.generation)
            .field("dead_letter", &self.dead_letter)
            .field("receipt", &self.receipt)
            .finish()
    }
}

/// A copy of some rows of a batch, which the messages of these rows share.
struct CopiedRows {
    /// The index in the batch of the first copied row.
    first_index: usize,
    rows: Arc<Rows>,
}

impl CopiedRows {
    /// The row with this index in the batch.
    #[inline]
    fn row(&self, index: usize) -> Row {
        Row::new(self.rows.clone(), index - self.first_index)
    }
}

/// Copies the rows of `part`. Returns `None` if its messages are bytes.
#[inline]
fn copy_rows(part: &BatchPart<'_>) -> Option<CopiedRows> {
    let (rows, range) = part.rows()?;
    Some(CopiedRows {
        first_index: range.start,
        rows: Arc::new(rows.copy(range)),
    })
}

impl Message {
    /// Copies the message at `index` out of a data file's batch. Its receipt is empty.
    #[inline(always)]
    fn copy(
        batch: &ReceivedBatch,
        index: usize,
        rows: Option<&CopiedRows>,
        delivery: Option<&Messages>,
    ) -> Self {
        let (bytes, key) = batch.bytes_and_key(index);
        let key_bytes = key.unwrap_or_default().as_bytes();
        let mut buffer = Vec::with_capacity(bytes.len() + key_bytes.len());
        buffer.extend_from_slice(bytes);
        if !key_bytes.is_empty() {
            buffer.extend_from_slice(key_bytes);
        }
        Self {
            buffer,
            key_start: key.map(|_| bytes.len()),
            row: rows.map(|rows| Box::new(rows.row(index))),
            position: batch.position_of(index),
            committed_ms: batch.committed_ms,
            redeliveries: delivery.map_or(0, |messages| messages.redeliveries),
            generation: delivery.map_or(0, |messages| messages.generation),
            dead_letter: batch.dead_letter(index).map(Box::new),
            receipt: Receipt::none(),
        }
    }

    /// The message with this index in a batch, for a consumer without a subscription.
    pub(super) fn read(batch: &ReceivedBatch, index: usize) -> Self {
        let rows = copy_rows(&batch.part(index..index + 1));
        Self::copy(batch, index, rows.as_ref(), None)
    }

    /// Converts a subscription's delivery of exactly one message.
    #[inline]
    pub(super) fn delivered(only: Messages, subscription: &Arc<SubscriptionHandle>) -> Self {
        let part = only.part();
        let message = Self::copy(
            part.batch,
            part.messages.start,
            copy_rows(&part).as_ref(),
            Some(&only),
        );
        Self {
            receipt: Receipt::new(subscription, only),
            ..message
        }
    }

    /// The message's content; for a row, its JSON.
    #[inline]
    pub fn data(&self) -> &[u8] {
        match &self.row {
            Some(row) => row.json(),
            None => &self.buffer[..self.key_start.unwrap_or(self.buffer.len())],
        }
    }

    /// The row's columns as a [`Value::Struct`]; `None` if the table's messages are bytes.
    ///
    /// ```no_run
    /// # async fn f(message: s3mq_queue::Message) -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::rows::Value;
    ///
    /// if let Some(Value::Struct(columns)) = message.row() {
    ///     for (name, value) in columns {
    ///         println!("{name}: {value:?}");
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub fn row(&self) -> Option<Value<'_>> {
        self.row.as_ref().map(|row| row.value())
    }

    /// The message's key, if it has one.
    pub fn key(&self) -> Option<&str> {
        str::from_utf8(&self.buffer[self.key_start?..]).ok()
    }

    /// The message's position in the table.
    pub fn position(&self) -> Position {
        self.position
    }

    /// When the message was committed, by its writer's clock; `None` if the log doesn't say.
    pub fn commit_time(&self) -> Option<SystemTime> {
        self.committed_ms.and_then(system_time)
    }

    /// How often the subscription has delivered this message before. After a crash, the count may
    /// be one too low. With `max_redeliveries`, a delivery doesn't count if it was interrupted by
    /// [`close`](super::QueueSubscription::close).
    pub fn redeliveries(&self) -> u32 {
        self.redeliveries
    }

    /// A fencing token, which grows when another consumer of its subscription takes over. Of two
    /// consumers that process the same message, the one with the lower generation has lost it.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The message's origin and the reason why it was dead-lettered. `None` unless the message
    /// comes from [`Queue::dead_letters`](super::Queue::dead_letters).
    pub fn dead_letter(&self) -> Option<&DeadLetter> {
        self.dead_letter.as_deref()
    }

    /// Acknowledges the message. The acknowledgement is durable after the subscription's next
    /// `ack_interval`, `flush` or `close`; after a crash before that, the message is delivered
    /// again. Only the first `ack`, `nack` or `bury` counts. Without a subscription, these calls do
    /// nothing.
    ///
    /// ```no_run
    /// # async fn f(message: s3mq_queue::Message) -> Result<(), s3mq_queue::Error> {
    /// // Acknowledge after the work, so that a crash in between loses nothing.
    /// println!("{}", String::from_utf8_lossy(message.data()));
    /// message.ack();
    /// # Ok(()) }
    /// ```
    pub fn ack(&self) {
        self.receipt.ack();
    }

    /// Refuses the message. It is delivered again after the subscription's `nack_delay`, or to the
    /// next consumer. Later messages of its key wait for it, except with `Shared`. With `Exclusive`
    /// and `Failover`, the messages without a key count as one key.
    ///
    /// ```no_run
    /// # async fn f(message: s3mq_queue::Message) -> Result<(), s3mq_queue::Error> {
    /// match std::fs::write("last-order", message.data()) {
    ///     Ok(()) => message.ack(),
    ///     Err(_) => message.nack(),
    /// }
    /// # Ok(()) }
    /// ```
    pub fn nack(&self) {
        self.receipt.nack();
    }

    /// Refuses the message, so that it is delivered again after `delay`. The delay outlasts a
    /// `close` but not a crash. Later messages of its key wait, as with [`nack`](Self::nack).
    ///
    /// ```no_run
    /// # async fn f(message: s3mq_queue::Message) -> Result<(), s3mq_queue::Error> {
    /// use std::time::Duration;
    ///
    /// message.nack_after(Duration::from_secs(30));
    /// # Ok(()) }
    /// ```
    pub fn nack_after(&self, delay: Duration) {
        self.receipt.nack_after(delay);
    }

    /// Moves the message to [`Queue::dead_letters`](super::Queue::dead_letters) with the first
    /// 16 KiB of `reason`, and then acknowledges it. That is done in the background, and durable
    /// after the subscription's next `flush` or `close`.
    ///
    /// ```no_run
    /// # async fn f(message: s3mq_queue::Message) -> Result<(), s3mq_queue::Error> {
    /// if let Err(error) = std::str::from_utf8(message.data()) {
    ///     message.bury(&error.to_string()); // Another attempt wouldn't help.
    /// }
    /// # Ok(()) }
    /// ```
    pub fn bury(&self, reason: &str) {
        self.receipt.bury(reason);
    }

    /// The message's receipt, which says whether the message is still to be acknowledged.
    pub fn receipt(&self) -> &Receipt {
        &self.receipt
    }
}

/// A zero-copy view of one or more messages of a data file, in table order. They are acknowledged
/// together, or one by one after [`into_iter`](IntoIterator::into_iter). Dropping an unacknowledged
/// batch refuses its messages.
///
/// The whole file counts towards `max_inflight_bytes` while the batch lives, so don't collect
/// batches.
///
/// ```no_run
/// # async fn f(mut subscription: s3mq_queue::QueueSubscription)
/// # -> Result<(), s3mq_queue::Error> {
/// let batch = subscription.receive_batch(100).await?;
/// for (key, data) in batch.keys().zip(batch.data()) {
///     println!("{key:?}: {} bytes", data.len());
/// }
/// batch.ack();
/// # Ok(()) }
/// ```
pub struct MessageBatch {
    source: Source,
    receipt: Receipt,
    /// The JSON of the rows, encoded on first use.
    json: OnceLock<JsonRows>,
}

enum Source {
    /// A consumer without a subscription has read this range of a data file's batch.
    Read(Arc<ReceivedBatch>, Range<usize>),
    /// A subscription has delivered these messages.
    Delivered(Messages),
}

impl Source {
    /// Returns the first `count` messages, and the others.
    fn split_at(&self, count: usize) -> [Self; 2] {
        match self {
            Self::Read(batch, messages) => {
                let middle = messages.start + count;
                [
                    Self::Read(batch.clone(), messages.start..middle),
                    Self::Read(batch.clone(), middle..messages.end),
                ]
            }
            Self::Delivered(messages) => {
                let (first, rest) = messages.clone().split_at(count);
                [Self::Delivered(first), Self::Delivered(rest)]
            }
        }
    }
}

impl MessageBatch {
    fn new(source: Source, receipt: Receipt) -> Self {
        Self {
            source,
            receipt,
            json: OnceLock::new(),
        }
    }

    /// Wraps these messages of a batch, for a consumer without a subscription.
    pub(super) fn read(batch: Arc<ReceivedBatch>, messages: Range<usize>) -> Self {
        Self::new(Source::Read(batch, messages), Receipt::none())
    }

    pub(super) fn delivered(messages: Messages, subscription: &Arc<SubscriptionHandle>) -> Self {
        let receipt = Receipt::new(subscription, messages.clone());
        Self::new(Source::Delivered(messages), receipt)
    }

    /// The messages with their stamps and sequence numbers, for a bench.
    #[doc(hidden)]
    pub fn part(&self) -> BatchPart<'_> {
        match &self.source {
            Source::Read(batch, messages) => batch.part(messages.clone()),
            Source::Delivered(messages) => messages.part(),
        }
    }

    /// How many messages there are.
    #[expect(clippy::len_without_is_empty, reason = "it never is")]
    pub fn len(&self) -> usize {
        self.part().messages.len()
    }

    /// The content of each message; for a row, its JSON.
    pub fn data(&self) -> impl Iterator<Item = &[u8]> {
        let part = self.part();
        let json = part
            .rows()
            .map(|(rows, range)| self.json.get_or_init(|| rows.json(range)));
        // A batch has either bytes or rows, so one of the two iterators is empty.
        part.messages()
            .chain(json.into_iter().flat_map(JsonRows::iter))
    }

    /// A zero-copy view of the rows; `None` for messages of bytes. A later batch may have different
    /// columns.
    ///
    /// ```no_run
    /// # async fn f(batch: s3mq_queue::MessageBatch) -> Result<(), s3mq_queue::Error> {
    /// if let Some(rows) = batch.rows() {
    ///     println!("{:?}", rows.column_by_name("cents"));
    /// }
    /// # Ok(()) }
    /// ```
    pub fn rows(&self) -> Option<RecordBatch> {
        self.part().record_batch()
    }

    /// The key of each message.
    pub fn keys(&self) -> impl Iterator<Item = Option<&str>> {
        self.part().keys()
    }

    /// The position of the first message in the table.
    pub fn position(&self) -> Position {
        let part = self.part();
        part.batch.position_of(part.messages.start)
    }

    /// The position of each message, for `s3mq receive`.
    #[doc(hidden)]
    pub fn positions(&self) -> impl Iterator<Item = Position> {
        let part = self.part();
        part.messages
            .map(move |index| part.batch.position_of(index))
    }

    /// The [`Message::dead_letter`] of the message with this index, for `s3mq receive`.
    #[doc(hidden)]
    pub fn dead_letter(&self, index: usize) -> Option<DeadLetter> {
        let mut part = self.part();
        part.batch.dead_letter(part.messages.nth(index)?)
    }

    /// Whether rows with `diff < 0` were left out of the batch's data file, for `s3mq receive`.
    #[doc(hidden)]
    pub fn has_retractions(&self) -> bool {
        self.part().batch.retractions > 0
    }

    /// See [`Message::commit_time`].
    pub fn commit_time(&self) -> Option<SystemTime> {
        self.part().batch.commit_time()
    }

    /// See [`Message::redeliveries`].
    pub fn redeliveries(&self) -> u32 {
        self.delivery().map_or(0, |messages| messages.redeliveries)
    }

    /// See [`Message::generation`].
    pub fn generation(&self) -> u64 {
        self.delivery().map_or(0, |messages| messages.generation)
    }

    /// Acknowledges all messages of the batch; see [`Message::ack`].
    pub fn ack(&self) {
        self.receipt.ack();
    }

    /// Refuses all messages of the batch; see [`Message::nack`]. With `max_redeliveries`, they are
    /// redelivered in ever smaller batches, so that only a bad message becomes a dead letter.
    pub fn nack(&self) {
        self.receipt.nack();
    }

    /// Refuses the messages with these indexes individually. A later [`ack`](Self::ack) or
    /// [`nack`](Self::nack) applies to the other messages. If an index is out of range, the call
    /// fails and refuses nothing. On a batch that needs no acknowledgement any more, it does
    /// nothing.
    ///
    /// ```no_run
    /// # async fn f(batch: s3mq_queue::MessageBatch) -> Result<(), s3mq_queue::Error> {
    /// batch.nack_rows([2, 5])?;
    /// batch.ack(); // Acknowledges all other messages.
    /// # Ok(()) }
    /// ```
    pub fn nack_rows(&self, rows: impl IntoIterator<Item = usize>) -> Result<(), Error> {
        self.receipt.nack_rows(rows)
    }

    /// See [`Message::nack_after`].
    pub fn nack_after(&self, delay: Duration) {
        self.receipt.nack_after(delay);
    }

    /// See [`Message::bury`].
    pub fn bury(&self, reason: &str) {
        self.receipt.bury(reason);
    }

    /// Like [`nack_rows`](Self::nack_rows), but moves the messages to the dead-letter table.
    pub fn bury_rows(
        &self,
        rows: impl IntoIterator<Item = usize>,
        reason: &str,
    ) -> Result<(), Error> {
        self.receipt.bury_rows(rows, reason)
    }

    /// Keeps the first `count` messages, and returns the rest as a batch that is acknowledged
    /// separately. If either batch would be empty, changes nothing and returns `None`.
    pub fn split_off(&mut self, count: usize) -> Option<Self> {
        if count == 0 || count >= self.len() {
            return None;
        }
        let sources = self.source.split_at(count);
        let open = self.receipt.take();
        let [first, rest] = sources.map(|source| {
            let receipt = match (&open, &source) {
                (Some(open), Source::Delivered(messages)) => open.receipt_for(messages.clone()),
                _ => Receipt::none(),
            };
            Self::new(source, receipt)
        });
        *self = first;
        Some(rest)
    }

    /// Drops the messages' contents, and keeps only the receipt that acknowledges them.
    ///
    /// ```no_run
    /// # async fn f(batch: s3mq_queue::MessageBatch) -> Result<(), s3mq_queue::Error> {
    /// let lines: Vec<&[u8]> = batch.data().collect();
    /// let text = lines.join(&b'\n');
    /// let receipt = batch.into_receipt();
    /// if std::fs::write("orders.txt", text).is_ok() {
    ///     receipt.ack();
    /// }
    /// # Ok(()) }
    /// ```
    pub fn into_receipt(self) -> Receipt {
        self.receipt
    }

    /// Like [`Self::into_receipt`], for `s3mq receive`, which acknowledges the first messages while
    /// it still prints the later ones.
    #[doc(hidden)]
    pub fn take_receipt(&mut self) -> Receipt {
        std::mem::replace(&mut self.receipt, Receipt::none())
    }

    /// Converts a batch of exactly one message to that message.
    pub(super) fn into_only(self) -> Message {
        let part = self.part();
        let mut message = Message::copy(
            part.batch,
            part.messages.start,
            copy_rows(&part).as_ref(),
            self.delivery(),
        );
        message.receipt = self.receipt;
        message
    }

    fn delivery(&self) -> Option<&Messages> {
        match &self.source {
            Source::Read(..) => None,
            Source::Delivered(messages) => Some(messages),
        }
    }
}

impl Received {
    /// The same item as a consumer without a subscription delivers it.
    pub(super) fn into_public(self) -> Received<MessageBatch> {
        match self {
            Self::Batch(batch) => {
                let all = 0..batch.len();
                Received::Batch(MessageBatch::read(Arc::new(batch), all))
            }
            Self::End(end) => Received::End(end),
            Self::Lost(file) => Received::Lost(file),
        }
    }
}

impl IntoIterator for MessageBatch {
    type Item = Message;
    type IntoIter = vec::IntoIter<Message>;

    /// Copies the messages, so that each can be acknowledged separately. Typed rows share one copy,
    /// which is freed when the last of their messages is dropped.
    fn into_iter(self) -> Self::IntoIter {
        let part = self.part();
        let rows = copy_rows(&self.part());
        let mut messages: Vec<_> = part
            .messages
            .map(|index| Message::copy(part.batch, index, rows.as_ref(), self.delivery()))
            .collect();
        if let Some(open) = self.receipt.take()
            && let Some(all) = self.delivery()
        {
            for (index, message) in messages.iter_mut().enumerate() {
                message.receipt = open.receipt_for(all.slice(index..index + 1));
            }
        }
        messages.into_iter()
    }
}

/// Leaves out the messages' contents.
impl fmt::Debug for MessageBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MessageBatch")
            .field("position", &self.position())
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}
