//! The origin of a dead letter, and why it was given up.

use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef};

use super::position::Position;

/// Where a message of [`Queue::dead_letters`](crate::Queue::dead_letters) is from, and why it is
/// there.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The subscription that gave up on the message.
    pub subscription: String,
    /// The message's position in its original queue.
    pub position: Position,
    /// How often the message was delivered.
    pub deliveries: u32,
    /// The reason given to [`bury`](crate::Message::bury), or a note that the message was delivered
    /// too often.
    pub reason: String,
}

impl DeadLetter {
    /// Reads a row of a struct of the columns `DEAD_LETTER`; `None` if a value is missing, as in a
    /// row that a producer sent.
    pub(super) fn from_row(columns: &dyn Array, row: usize) -> Option<Self> {
        let [subscription, version, file, message, deliveries, reason] =
            columns.as_struct_opt()?.columns()
        else {
            return None;
        };
        let valid = |column: &ArrayRef| column.is_valid(row).then_some(row);
        let text = |column: &ArrayRef| {
            Some(
                column
                    .as_string_opt::<i32>()?
                    .value(valid(column)?)
                    .to_owned(),
            )
        };
        let long = |column: &ArrayRef| {
            u64::try_from(
                column
                    .as_primitive_opt::<Int64Type>()?
                    .value(valid(column)?),
            )
            .ok()
        };
        let integer = |column: &ArrayRef| {
            u32::try_from(
                column
                    .as_primitive_opt::<Int32Type>()?
                    .value(valid(column)?),
            )
            .ok()
        };
        Some(Self {
            subscription: text(subscription)?,
            position: Position {
                version: long(version)?,
                file: integer(file)?,
                message: long(message)?,
            },
            deliveries: integer(deliveries)?,
            reason: text(reason)?,
        })
    }
}
