//! Finds the messages in a chunk of input that don't match the table's schema.

use std::borrow::Cow;
use std::error::Error as _;

use s3mq_queue::rows::{RowBuilder, RowError};
use s3mq_queue::{Error, QueueProducer};

use super::unsent::ChunkMessages;
use crate::base::input::LineDoubt;

/// A message in a chunk of input.
pub(super) struct InputMessage<'a> {
    pub(super) key: Option<Cow<'a, str>>,
    pub(super) data: &'a [u8],
}

/// A message that can't be sent. Lists of bad messages are sorted by index.
pub(super) struct BadMessage {
    /// The message's index in its chunk.
    pub(super) index: usize,
    pub(super) reason: String,
    /// Set if only a guess about the input speaks against the message.
    pub(super) doubt: Option<LineDoubt>,
}

impl BadMessage {
    /// A message that certainly can't be sent.
    pub(super) fn new(index: usize, reason: String) -> Self {
        Self {
            index,
            reason,
            doubt: None,
        }
    }
}

/// Sends the chunk's unsent messages that precede the index `end`, until the producer refuses a
/// row. Returns that row, or `None` if all were sent. Rows before a refused one may stay unsent.
pub(super) async fn send_until_refused(
    producer: &QueueProducer,
    chunk: &mut ChunkMessages<'_, '_>,
    end: usize,
) -> Result<Option<BadMessage>, Error> {
    loop {
        let wanted = chunk.unsent_before(end);
        if wanted.is_empty() {
            return Ok(None);
        }
        let messages = wanted.iter().map(|&index| {
            let message = &chunk.all[index];
            (message.key.as_deref(), message.data)
        });

        // Without a schema there are no rows to refuse, so one call sends everything.
        let sent = if producer.schema().is_none() {
            producer.send_all(messages).await.map(|_| wanted.len())
        } else {
            producer.send_some(messages).await.map(|(count, _)| count)
        };
        match sent {
            Ok(count) => drop(chunk.unsent.drain(..count)),
            Err(error) => return refused_row(&error, wanted).map(Some).ok_or(error),
        }
    }
}

/// Returns the row that caused `error`, or `None` if the error isn't about a row. `attempted` has
/// the indexes of the messages that were passed to the failed call.
fn refused_row(error: &Error, attempted: &[usize]) -> Option<BadMessage> {
    let row = error.row()?;
    let problem = error.source()?;
    Some(BadMessage::new(attempted[row], problem.to_string()))
}

/// Validates the rows at `indexes` without sending them, and returns those that the producer would
/// refuse.
pub(super) async fn find_bad_rows(
    producer: &QueueProducer,
    messages: &[InputMessage<'_>],
    indexes: &[usize],
) -> Vec<BadMessage> {
    let Some(schema) = producer.current_schema() else {
        return Vec::new();
    };
    let mut rows = RowBuilder::new(&schema);
    let mut bad_rows = Vec::new();
    for &index in indexes {
        // If a row is refused, the table may have gained columns since its schema was read. In that
        // case, retry with the newer schema.
        while let Err(refusal) = check_row(&mut rows, messages[index].data) {
            let Some(newer_schema) = producer.newer_schema(rows.schema(), &refusal).await else {
                bad_rows.push(BadMessage::new(index, refusal.to_string()));
                break;
            };
            rows = RowBuilder::new(&newer_schema);
        }
    }
    bad_rows
}

/// Checks that `json` fits the schema of `rows`, which serves as scratch space.
pub(super) fn check_row(rows: &mut RowBuilder, json: &[u8]) -> Result<(), RowError> {
    rows.truncate(0);
    rows.set_room(QueueProducer::MAX_SEND_BYTES);
    rows.push_json(json)
}
