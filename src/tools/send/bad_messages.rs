//! Finds the messages in a chunk of input that don't match the table's schema.

use std::borrow::Cow;
use std::error::Error as _;

use s3mq_queue::rows::{RowBuilder, RowError};
use s3mq_queue::{Error, QueueProducer};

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

/// Sends the messages whose indexes are in `unsent`, until the producer refuses a row.
///
/// Returns `None` if all of them were sent; the caller must then ignore `unsent`. Otherwise returns
/// the refused row, and leaves in `unsent` the messages that weren't sent. These include the
/// refused row, and may include rows before it.
pub(super) async fn send_until_refused(
    producer: &QueueProducer,
    messages: &[InputMessage<'_>],
    unsent: &mut Vec<usize>,
) -> Result<Option<BadMessage>, Error> {
    let nth_unsent = |n: usize| {
        let message = &messages[unsent[n]];
        (message.key.as_deref(), message.data)
    };

    // Without a schema there are no rows to refuse, so one call sends everything.
    if producer.schema().is_none() {
        let all = (0..unsent.len()).map(nth_unsent);
        producer.send_all(all).await?;
        return Ok(None);
    }

    let mut sent = 0;
    while sent < unsent.len() {
        let remaining = (sent..unsent.len()).map(nth_unsent);
        let result = producer.send_some(remaining).await;
        match result {
            Ok((count, _confirmation)) => sent += count,
            Err(error) => {
                let Some(refused) = refused_row(&error, &unsent[sent..]) else {
                    return Err(error);
                };
                unsent.drain(..sent);
                return Ok(Some(refused));
            }
        }
    }
    Ok(None)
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
