//! Collecting rows into an Arrow batch.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::{Array, RecordBatch, StructArray};
use arrow_buffer::ArrowNativeType;
use arrow_schema::DataType;

use crate::column::Column;
use crate::error::RowError;
use crate::json;
use crate::room::Room;
use crate::schema::{Schema, width};
use crate::value::Value;

/// Collects rows into a batch. A refused row leaves the builder unchanged.
#[derive(Clone, Debug)]
pub struct RowBuilder {
    schema: Schema,
    rows: Column,
    room: Room,
}

impl RowBuilder {
    /// An empty builder.
    pub fn new(schema: &Schema) -> Self {
        Self {
            schema: schema.clone(),
            rows: Column::new(&schema.root),
            room: Room::unlimited(),
        }
    }

    /// Limits the rows that are added from now on to this many [bytes](Self::bytes) in total. A row
    /// that would exceed the limit is refused before its memory is allocated. A new builder has no
    /// limit.
    pub fn set_room(&mut self, bytes: usize) {
        self.room = Room::new(bytes);
    }

    /// The bytes that can still be added before the limit of [`set_room`](Self::set_room) is
    /// reached.
    pub fn room(&self) -> usize {
        self.room.left_bytes()
    }

    /// The schema of the builder's rows.
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Adds the row in a JSON object, spelled as by [`write_json`](crate::write_json). A byte order
    /// mark and white space may surround the object. Numbers may be in quotes, and `NaN` and the
    /// infinities need no quotes. Dates and times may have other common spellings that have only
    /// one meaning.
    pub fn push_json(&mut self, line: &[u8]) -> Result<(), RowError> {
        self.one_row(|rows, room| json::read(line, rows, room))
    }

    /// Adds a row: a [`Value::Struct`], or a [`Value::Map`] with the names of columns as keys.
    pub fn push(&mut self, row: &Value<'_>) -> Result<(), RowError> {
        self.one_row(|rows, room| {
            if *row == Value::Null {
                Err(rows.refuse("null"))
            } else {
                rows.push(row, room)
            }
        })
    }

    /// Adds a copy of all rows of a batch, converted as by [`Schema::conform_frame`]. On an error,
    /// no row is added.
    pub fn append(&mut self, batch: &RecordBatch) -> Result<(), RowError> {
        let schema = self.schema.clone();
        self.all_or_nothing(|rows, room| {
            let conformed = schema.conform_in(batch, room)?;
            rows.append(&StructArray::from(conformed))
        })
    }

    fn one_row(
        &mut self,
        push: impl FnOnce(&mut Column, &mut Room) -> Result<(), RowError>,
    ) -> Result<(), RowError> {
        self.all_or_nothing(|rows, room| {
            room.take(rows.field.fixed_bytes)?;
            push(rows, room)
        })
    }

    /// Calls `push`, and rolls the builder back if `push` fails.
    fn all_or_nothing(
        &mut self,
        push: impl FnOnce(&mut Column, &mut Room) -> Result<(), RowError>,
    ) -> Result<(), RowError> {
        let len_before = self.len();
        let room_before = self.room;
        let Err(error) = push(&mut self.rows, &mut self.room) else {
            return Ok(());
        };

        self.rows.truncate(len_before);
        // Shrinking the buffers may copy the remaining rows, so it is worthwhile only if it frees
        // more bytes than it copies.
        let refused_bytes = self.room.taken_bytes - room_before.taken_bytes;
        if refused_bytes > self.rows.bytes() {
            self.rows.shrink();
        }
        self.room = room_before;
        Err(error)
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether the builder has no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The size of the rows in memory, excluding the null bitmaps.
    pub fn bytes(&self) -> usize {
        self.rows.bytes()
    }

    /// Keeps only the first `rows` rows.
    pub fn truncate(&mut self, rows: usize) {
        self.rows.truncate(rows.min(self.len()));
    }

    /// Takes the rows, and leaves the builder empty.
    #[expect(
        clippy::expect_used,
        reason = "Arrow checks only what each push has checked"
    )]
    pub fn finish(&mut self) -> RecordBatch {
        self.rows
            .finish()
            .expect("the columns fit the schema")
            .as_struct()
            .into()
    }
}

/// The size of a range of rows in a built or conformed batch, as [`RowBuilder::bytes`] counts it.
/// Takes the same time for any number of rows. Panics if `rows` is out of bounds.
pub fn bytes(batch: &RecordBatch, rows: Range<usize>) -> usize {
    batch
        .columns()
        .iter()
        .map(|column| array_bytes(column, rows.clone()))
        .sum()
}

pub(crate) fn array_bytes(array: &dyn Array, rows: Range<usize>) -> usize {
    let within = |offsets: &[i32]| offsets[rows.start].as_usize()..offsets[rows.end].as_usize();
    let content = match array.data_type() {
        DataType::Utf8 => within(array.as_string::<i32>().offsets()).len(),
        DataType::Binary => within(array.as_binary::<i32>().offsets()).len(),
        DataType::List(_) => array_bytes(
            array.as_list::<i32>().values(),
            within(array.as_list::<i32>().offsets()),
        ),
        DataType::Map(..) => {
            array_bytes(array.as_map().entries(), within(array.as_map().offsets()))
        }
        DataType::Struct(_) => {
            return array
                .as_struct()
                .columns()
                .iter()
                .map(|child| array_bytes(child, rows.clone()))
                .sum();
        }
        data_type => return rows.len() * width(data_type),
    };
    content + rows.len() * size_of::<i32>()
}
