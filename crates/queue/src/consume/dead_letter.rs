//! The origin of a dead letter, and why it was given up.

use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef};

use super::position::Position;

/// The origin of a message of [`Queue::dead_letters`](crate::Queue::dead_letters), and the reason
/// why it was dead-lettered.
///
/// See the example of [`Queue::dead_letters`](crate::Queue::dead_letters).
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
    /// Reads one row of a struct array whose fields are the columns `DEAD_LETTER`. Returns `None`
    /// if a value is missing, as in a row that an ordinary producer has sent.
    pub(super) fn from_row(columns: &dyn Array, row: usize) -> Option<Self> {
        let [subscription, version, file, message, deliveries, reason] =
            columns.as_struct_opt()?.columns()
        else {
            return None;
        };
        Some(Self {
            subscription: text_at(subscription, row)?,
            position: Position {
                version: u64_at(version, row)?,
                file: u32_at(file, row)?,
                message: u64_at(message, row)?,
            },
            deliveries: u32_at(deliveries, row)?,
            reason: text_at(reason, row)?,
        })
    }
}

/// The value of a `string` column; `None` for a null or another type.
fn text_at(column: &ArrayRef, row: usize) -> Option<String> {
    let values = column.as_string_opt::<i32>()?;
    values.is_valid(row).then(|| values.value(row).to_owned())
}

/// The value of a `long` column; `None` for a null, a negative number or another type.
fn u64_at(column: &ArrayRef, row: usize) -> Option<u64> {
    let values = column.as_primitive_opt::<Int64Type>()?;
    if values.is_null(row) {
        return None;
    }
    values.value(row).try_into().ok()
}

/// The value of an `integer` column; `None` for a null, a negative number or another type.
fn u32_at(column: &ArrayRef, row: usize) -> Option<u32> {
    let values = column.as_primitive_opt::<Int32Type>()?;
    if values.is_null(row) {
        return None;
    }
    values.value(row).try_into().ok()
}
