//! A batch of messages to append.

use std::fmt::{Display, Write};

use s3mq_rows::{RowBuilder, RowError, Schema};

use super::plain_page::PlainPage;

/// Messages that are appended together; they become one data file.
#[derive(Clone, Debug)]
pub struct Batch {
    pub(crate) content: Content,
    /// The messages' keys, if they have any.
    pub(crate) keys: Option<Keys>,
    /// When each message was due, in Unix microseconds; empty if the batch has no column `due_us`.
    pub(crate) due_us: Vec<i64>,
    /// When the messages were handed to the producer, run-length encoded. Each pair has the index
    /// of a run's first message, and the time in Unix microseconds.
    pub(crate) handed_over: Vec<(u64, i64)>,
    pub(crate) sealed_us: Option<i64>,
    /// Whether the batch was closed before the end of its interval.
    pub(crate) is_early: bool,
}

/// The messages of a batch.
#[derive(Clone, Debug)]
pub(crate) enum Content {
    Bytes(PlainPage),
    Rows {
        rows: Box<RowBuilder>,
        /// How many messages of bytes were pushed into this batch of rows by mistake. `push` can't
        /// return an error, so the producer rejects the batch later.
        misplaced: usize,
    },
}

/// The keys of a batch's messages, concatenated in one buffer.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    pub text: String,
    /// The offset at which each key ends, after a leading 0.
    pub offsets: Vec<i32>,
    /// The indexes of the messages that have no key.
    pub absent: Vec<usize>,
}

impl Keys {
    /// The keys of a batch whose first `messages` messages have no key.
    fn after(messages: usize) -> Self {
        Self {
            text: String::new(),
            offsets: vec![0; messages + 1],
            absent: (0..messages).collect(),
        }
    }
}

impl Batch {
    /// The maximum payload of one batch, in bytes. It fits into a single PUT on every store.
    pub const MAX_BYTES: usize = 512 << 20;

    /// An empty batch with capacity for `messages` messages of `bytes` bytes in total.
    pub fn with_capacity(messages: usize, bytes: usize) -> Self {
        Self::of(Content::Bytes(PlainPage::with_capacity(messages, bytes)))
    }

    fn of(content: Content) -> Self {
        Self {
            content,
            keys: None,
            due_us: Vec::new(),
            handed_over: Vec::new(),
            sealed_us: None,
            is_early: false,
        }
    }

    /// An empty batch for rows of this schema, or for messages of bytes if `schema` is `None`.
    pub(crate) fn new(schema: Option<&Schema>) -> Self {
        match schema {
            Some(schema) => Self::with_schema(schema),
            None => Self::default(),
        }
    }

    /// An empty batch for a producer with this schema. Rows are added with
    /// [`try_push`](Self::try_push).
    pub fn with_schema(schema: &Schema) -> Self {
        Self::of(Content::Rows {
            rows: Box::new(RowBuilder::new(schema)),
            misplaced: 0,
        })
    }

    /// The schema of the batch's rows; `None` if its messages are bytes.
    pub fn schema(&self) -> Option<&Schema> {
        match &self.content {
            Content::Bytes(_) => None,
            Content::Rows { rows, .. } => Some(rows.schema()),
        }
    }

    /// The batch's rows; `None` if its messages are bytes.
    pub(crate) fn rows_mut(&mut self) -> Option<&mut RowBuilder> {
        match &mut self.content {
            Content::Bytes(_) => None,
            Content::Rows { rows, .. } => Some(rows),
        }
    }

    /// Whether this is a batch of rows that was also given bytes, keys or due times.
    pub(crate) fn is_mixed(&self) -> bool {
        match self.content {
            Content::Bytes(_) => false,
            Content::Rows { misplaced, .. } => {
                misplaced > 0 || self.keys.is_some() || !self.due_us.is_empty()
            }
        }
    }

    /// An empty batch of the same kind. A batch of bytes gets capacity for an eighth more messages
    /// and bytes than this one has, up to `max_bytes`.
    pub(crate) fn successor(&self, max_bytes: usize) -> Self {
        if let Some(schema) = self.schema() {
            return Self::with_schema(schema);
        }
        let messages = self.len() + self.len() / 8;
        let bytes = self.bytes() + self.bytes() / 8;
        Self::with_capacity(messages, bytes.min(max_bytes))
    }

    /// Adds a message of bytes.
    #[inline]
    pub fn push(&mut self, message: &[u8]) {
        self.push_with(|values| values.extend_from_slice(message));
    }

    /// Adds a message: bytes as they are, or a row from its JSON. A row that doesn't fit the schema
    /// leaves the batch unchanged.
    pub fn try_push(&mut self, message: &[u8]) -> Result<(), RowError> {
        match self.rows_mut() {
            Some(rows) => rows.push_json(message)?,
            None => self.push(message),
        }
        Ok(())
    }

    /// Adds a message that `write` appends to the buffer of all messages. `write` must only append.
    pub fn push_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        match &mut self.content {
            Content::Bytes(page) => page.push_with(write),
            Content::Rows { misplaced, .. } => *misplaced += 1,
        }
    }

    /// Sets the key of the message that was pushed last. If one message of a batch gets this call,
    /// every message needs it or [`Self::push_no_key`]. The producer must be opened with
    /// [`OptionalColumn::Key`](crate::measure::OptionalColumn::Key).
    pub fn push_key(&mut self, key: impl Display) {
        let keys = self.keys.get_or_insert_with(|| Keys::after(0));
        // Writing to a `String` can't fail.
        let _ = write!(keys.text, "{key}");
        keys.offsets.push(keys.text.len() as i32);
    }

    /// Says that the message that was pushed last has no key, in a batch whose others may have one.
    pub fn push_no_key(&mut self) {
        let keys = self.keys.get_or_insert_with(|| Keys::after(0));
        keys.absent.push(keys.offsets.len() - 1);
        keys.offsets.push(keys.text.len() as i32);
    }

    /// Adds a message with or without a key. A batch may have both kinds.
    #[inline]
    pub(crate) fn push_keyed(&mut self, key: Option<&str>, message: &[u8]) {
        let index = self.len();
        self.push(message);
        if key.is_some() || self.keys.is_some() {
            let keys = self.keys.get_or_insert_with(|| Keys::after(index));
            match key {
                Some(key) => keys.text.push_str(key),
                None => keys.absent.push(index),
            }
            keys.offsets.push(keys.text.len() as i32);
        }
    }

    /// Sets the due time of the last pushed message, in Unix microseconds, for consumers that
    /// measure latency. Either all messages of a batch have a due time, or none. The
    /// producer must be opened with [`OptionalColumn::DueUs`](crate::measure::OptionalColumn::DueUs).
    pub fn push_due_us(&mut self, us: i64) {
        self.due_us.push(us);
    }

    /// Records that the messages pushed from now on were handed to the producer at `us`, in Unix
    /// microseconds.
    pub fn handed_over_at(&mut self, us: i64) {
        let from = self.len() as u64;
        match self.handed_over.last_mut() {
            Some((index, time_us)) if *index == from => *time_us = us,
            _ => self.handed_over.push((from, us)),
        }
    }

    /// Records that the batch was closed at `us`, in Unix microseconds. The default is the time at
    /// which the batch is appended.
    pub fn sealed_at(&mut self, us: i64) {
        self.sealed_us = Some(us);
    }

    /// The bytes of the message at `index`. Panics if `index` isn't below [`Batch::len`], or if
    /// this is a batch of rows.
    pub fn message(&self, index: usize) -> &[u8] {
        match &self.content {
            Content::Bytes(page) => page.message(index),
            Content::Rows { .. } => panic!("a batch of rows has no messages of bytes"),
        }
    }

    /// The key of a message, if it has one.
    pub fn key(&self, index: usize) -> Option<&str> {
        let keys = self.keys.as_ref()?;
        if keys.absent.binary_search(&index).is_ok() {
            return None;
        }
        let start = *keys.offsets.get(index)? as usize;
        let end = *keys.offsets.get(index + 1)? as usize;
        keys.text.get(start..end)
    }

    /// When a message was due, in Unix microseconds, if that was set.
    pub fn due_us(&self, index: usize) -> Option<i64> {
        self.due_us.get(index).copied()
    }

    /// The number of messages.
    #[inline]
    pub fn len(&self) -> usize {
        match &self.content {
            Content::Bytes(page) => page.len(),
            Content::Rows { rows, misplaced } => rows.len() + misplaced,
        }
    }

    /// Whether the batch has no messages.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The total size of the messages in bytes.
    #[inline]
    pub fn bytes(&self) -> usize {
        match &self.content {
            Content::Bytes(page) => page.message_bytes(),
            Content::Rows { rows, .. } => rows.bytes(),
        }
    }
}

impl Default for Batch {
    fn default() -> Self {
        Self::with_capacity(0, 0)
    }
}

impl<M: AsRef<[u8]>> FromIterator<M> for Batch {
    fn from_iter<I: IntoIterator<Item = M>>(messages: I) -> Self {
        let mut batch = Self::default();
        for message in messages {
            batch.push(message.as_ref());
        }
        batch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_pushed_is_read_back() {
        let mut batch = Batch::from_iter(["first", ""]);
        assert_eq!(batch.message(0), &b"first"[..]);
        assert_eq!(batch.key(0), None);
        assert_eq!(batch.due_us(0), None);

        for (key, us) in [("ä", 5), ("bc", 6)] {
            batch.push_key(key);
            batch.push_due_us(us);
        }
        assert_eq!(batch.message(1), &b""[..]);
        assert_eq!(batch.key(1), Some("bc"));
        assert_eq!(batch.due_us(1), Some(6));
    }
}
