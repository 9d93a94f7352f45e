//! Converts users' frames and the batches of data files to the columns and types of a schema.
//!
//! Structs and lists are converted child by child. Any other array takes a [fast path](at_once) if
//! possible, and is otherwise converted value by value, by the rules of [`Column`]. Arrow may keep
//! arbitrary values beneath a null struct or list, so those values never cause an error.

mod at_once;
mod matching;

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, StructArray, UInt64Array, new_null_array};
use arrow_buffer::{ArrowNativeType, NullBuffer, OffsetBuffer};
use arrow_schema::DataType;
use arrow_select::take::take;

use crate::builder::array_bytes;
use crate::column::{Column, missing_field, nested, not_nullable, offset};
use crate::error::RowError;
use crate::partition;
use crate::room::Room;
use crate::schema::{Field, Kind, NameIndex, Schema, is_pandas_index};
use crate::value::{Lists, Value, span};

/// Where a batch comes from: a user's frame, or a data file of the table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Frame,
    File,
}

impl Schema {
    /// Converts a user's batch to the columns and types of the schema. Fields are matched by name
    /// and converted by value. A missing field becomes null. An unknown field is refused, unless it
    /// holds the row numbers of pandas. The result may share buffers with `frame`.
    pub fn conform_frame(&self, frame: &RecordBatch) -> Result<RecordBatch, RowError> {
        self.conform_in(frame, &mut Room::unlimited())
    }

    /// Like [`Schema::conform_frame`], but fails before the result takes more than `max_bytes`, as
    /// [`bytes`](crate::bytes) counts them. Missing fields and dictionaries can make the result far
    /// larger than the frame.
    pub fn conform_frame_within(
        &self,
        frame: &RecordBatch,
        max_bytes: usize,
    ) -> Result<RecordBatch, RowError> {
        self.conform_in(frame, &mut Room::new(max_bytes))
    }

    /// Like [`Schema::conform_frame_within`], but converts only the first rows: about `part_bytes`
    /// of them, and at most twice that. The first row is always included, and may take up to
    /// `max_bytes` by itself.
    pub fn conform_first_rows(
        &self,
        frame: &RecordBatch,
        part_bytes: usize,
        max_bytes: usize,
    ) -> Result<RecordBatch, RowError> {
        /// Each round converts at most this many times as many rows as the round before.
        const MAX_GROWTH: usize = 64;

        // The size of rows is known only after their conversion, so start with a few.
        let mut first =
            self.conform_frame_within(&frame.slice(0, frame.num_rows().min(1)), max_bytes)?;
        let mut max_rows = frame.num_rows();
        loop {
            let rows = first.num_rows();
            let bytes = crate::bytes(&first, 0..rows).max(1);
            let growth = (part_bytes / bytes).min(MAX_GROWTH);
            let next_rows = max_rows.min(rows * growth);
            if next_rows <= rows {
                return Ok(first);
            }

            let mut room = Room::new(part_bytes.saturating_mul(2));
            match self.conform_in(&frame.slice(0, next_rows), &mut room) {
                Err(_) if room.is_exceeded() => max_rows = next_rows / 2,
                conformed => first = conformed?,
            }
        }
    }

    pub(crate) fn conform_in(
        &self,
        frame: &RecordBatch,
        room: &mut Room,
    ) -> Result<RecordBatch, RowError> {
        room.take(frame.num_rows().saturating_mul(self.root.fixed_bytes))?;
        let mut columns = Vec::new();
        for (index, field) in frame.schema_ref().fields().iter().enumerate() {
            if !is_pandas_index(field) || self.arrow().column_with_name(field.name()).is_some() {
                columns.push(index);
            }
        }
        let frame = StructArray::from(frame.project(&columns).map_err(RowError::new)?);
        self.batch(Source::Frame.children(&self.root, &frame, None, room)?)
    }

    /// The indexes of the top-level columns of a data file that [`Schema::conform_file`] needs, in
    /// ascending order.
    pub fn columns_in(&self, file: &arrow_schema::Schema) -> Vec<usize> {
        let mut matches = matching::in_file(&self.root, file.fields());
        for &index in self.partition_columns.iter() {
            matches[index] = None;
        }
        let mut found: Vec<_> = matches.into_iter().flatten().collect();
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Converts a data file's batch to the columns and types of the schema. Fields are matched by
    /// id or physical name at every depth. A field that was added later becomes null, a dropped
    /// field is left out, and a widened type is converted. `partition_values` come from the file's
    /// `add` action.
    pub fn conform_file(
        &self,
        batch: &RecordBatch,
        partition_values: &[(String, Option<String>)],
    ) -> Result<RecordBatch, RowError> {
        let file = StructArray::from(batch.clone());
        let matches = matching::in_file(&self.root, file.fields());
        let mut columns = Vec::with_capacity(self.root.children.len());
        for (index, field) in self.root.children.iter().enumerate() {
            let column = if self.partition_columns.contains(&index) {
                let text = partition_value(field, partition_values);
                partition::column(field, text, file.len())
                    .map_err(|error| error.in_field(field.name()))?
            } else {
                Source::File.child(field, &file, matches[index], None, &mut Room::unlimited())?
            };
            columns.push(column);
        }
        self.batch(columns)
    }

    fn batch(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch, RowError> {
        RecordBatch::try_new(self.arrow().clone(), columns).map_err(RowError::new)
    }
}

impl Source {
    /// Converts the fields of a struct to the schema's types. `present` has a null where the
    /// struct, or an enclosing struct, is null.
    fn children(
        self,
        field: &Field,
        array: &StructArray,
        present: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<Vec<ArrayRef>, RowError> {
        let matches = match self {
            Self::Frame => matching::in_frame(field, array.fields())?,
            Self::File => matching::in_file(field, array.fields()),
        };
        field
            .children
            .iter()
            .zip(matches)
            .map(|(child, index)| self.child(child, array, index, present, room))
            .collect()
    }

    /// Converts the column of `parent` at `index` to the type of `field`. `None` means that
    /// `parent` lacks the column, which is then filled with nulls if the field allows that.
    fn child(
        self,
        field: &Arc<Field>,
        parent: &StructArray,
        index: Option<usize>,
        present: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<ArrayRef, RowError> {
        let is_needed =
            !field.is_nullable() && present.map_or(0, NullBuffer::null_count) < parent.len();
        let child = match index {
            Some(index) => self.conform(field, parent.column(index), present, room),
            None if is_needed => Err(missing_field()),
            None => Ok(new_null_array(field.arrow.data_type(), parent.len())),
        };
        child.map_err(|error| error.in_field(field.name()))
    }

    /// Converts an array to the type of `field`. An error's row is an index into `array`. The
    /// caller has already deducted the `fixed_bytes` of each value from the memory budget `room`.
    fn conform(
        self,
        field: &Arc<Field>,
        array: &ArrayRef,
        parent: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<ArrayRef, RowError> {
        let nulls = array.logical_nulls();
        let present = NullBuffer::union(parent, nulls.as_ref());
        if let Some(nulls) = nulls
            && !field.is_nullable()
            && nulls.null_count() > 0
        {
            for row in 0..array.len() {
                if nulls.is_null(row) && parent.is_none_or(|parent| parent.is_valid(row)) {
                    return Err(not_nullable().in_row(row));
                }
            }
        }

        match (field.kind, array.data_type(), Lists::new(array)) {
            (Kind::Struct, DataType::Struct(_), _) => {
                let children = self.children(field, array.as_struct(), present.as_ref(), room)?;
                nested(
                    field.arrow.data_type(),
                    None,
                    children,
                    present,
                    array.len(),
                )
                .map_err(RowError::new)
            }
            (Kind::List, _, Some(lists)) | (Kind::Map, DataType::Map(..), Some(lists)) => {
                self.lists(field, &lists, present, array.len(), room)
            }
            _ => match at_once::convert(self, field, array, room.left_bytes()) {
                Some(array) => {
                    let taken_bytes = array.len() * field.fixed_bytes;
                    room.take(array_bytes(&array, 0..array.len()) - taken_bytes)?;
                    Ok(array)
                }
                None => self.by_value(field, array, present.as_ref(), room),
            },
        }
    }

    /// Converts lists or maps to the type of `field`. The field names of their elements, keys and
    /// values are ignored, because they differ from writer to writer.
    fn lists(
        self,
        field: &Field,
        lists: &Lists<'_>,
        present: Option<NullBuffer>,
        len: usize,
        room: &mut Room,
    ) -> Result<ArrayRef, RowError> {
        let (offsets, items) = items(field, lists, present.as_ref(), len, room)?;
        let columns = match field.kind {
            Kind::Map => items.as_struct().columns(),
            _ => std::slice::from_ref(&items),
        };

        let mut children = Vec::new();
        for (child, column) in field.children.iter().zip(columns) {
            match self.conform(child, column, None, room) {
                Ok(array) => children.push(array),
                Err(mut error) => {
                    if field.kind == Kind::Map {
                        error = error.in_field(child.name());
                    }
                    return Err(locate_in_lists(error, &offsets));
                }
            }
        }

        if field.kind == Kind::Map && self == Self::Frame {
            let mut keys = Column::new(&field.children[0]);
            keys.append(&children[0])?;
            for row in 0..len {
                keys.check_keys(span(&offsets, row))
                    .map_err(|error| error.in_row(row))?;
            }
        }
        nested(
            field.arrow.data_type(),
            Some(offsets),
            children,
            present,
            len,
        )
        .map_err(RowError::new)
    }

    fn by_value(
        self,
        field: &Arc<Field>,
        array: &dyn Array,
        present: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<ArrayRef, RowError> {
        let mut column = if self == Self::File {
            Column::of_stored(field)
        } else {
            Column::new(field)
        };
        for row in 0..array.len() {
            if present.is_some_and(|present| present.is_null(row)) {
                column.push_null();
                continue;
            }
            let value = match Value::from_array(array, row) {
                // Nothing has checked the strings of an array from Arrow's C interface.
                Value::Text(text) if str::from_utf8(text.as_bytes()).is_err() => {
                    Value::Unsupported("a string that is not UTF-8".into())
                }
                value if self == Self::File => as_stored(field.kind, value),
                value => value,
            };
            let pushed = if column.is_json() {
                column.push_json_of_frame(&value, room)
            } else {
                column.push(&value, room)
            };
            pushed.map_err(|error| error.in_row(row))?;
        }
        column.finish().map_err(RowError::new)
    }
}

/// Looks up a partition column in the partition values of an `add` action.
fn partition_value<'a>(field: &Field, values: &'a [(String, Option<String>)]) -> Option<&'a str> {
    let names = values.iter().map(|(name, _)| name.as_str());
    let index = NameIndex::new(names).position(&field.physical_name)?;
    let (_, text) = &values[index];
    text.as_deref()
}

/// Translates an error's position from an index into the flattened items to a row and an index
/// within that row's list.
fn locate_in_lists(error: RowError, offsets: &[i32]) -> RowError {
    let Some(item) = error.row() else {
        return error;
    };
    let row = offsets.partition_point(|start| start.as_usize() <= item) - 1;
    error.in_item(item - offsets[row].as_usize()).in_row(row)
}

/// Joins the items of all lists that aren't null into one array. Returns the offset of each list,
/// and that array.
fn items(
    field: &Field,
    lists: &Lists<'_>,
    present: Option<&NullBuffer>,
    len: usize,
    room: &mut Room,
) -> Result<(OffsetBuffer<i32>, ArrayRef), RowError> {
    let range = |row| {
        if present.is_none_or(|present| present.is_valid(row)) {
            (lists.range)(row)
        } else {
            0..0
        }
    };
    let mut offsets = vec![0];
    let mut count = 0;
    let mut start = None;
    let mut has_gaps = false;
    for range in (0..len).map(range) {
        if !range.is_empty() {
            let first_item = *start.get_or_insert(range.start);
            has_gaps |= range.start != first_item + count;
        }
        count += range.len();
        offsets.push(offset(count)?);
    }
    room.take(count.saturating_mul(field.item_bytes()))?;
    let items = if has_gaps {
        let indexes =
            UInt64Array::from_iter_values((0..len).flat_map(range).map(|index| index as u64));
        take(lists.items, &indexes, None).map_err(RowError::new)?
    } else {
        lists.items.slice(start.unwrap_or(0), count)
    };
    Ok((OffsetBuffer::new(offsets.into()), items))
}

/// Interprets a value from a table's files or log. For such a value, the schema alone says whether
/// a time has a zone and whether bytes are text. Times are rounded down to the microsecond,
/// although Parquet's INT96 has room for nanoseconds.
pub(crate) fn as_stored(kind: Kind, value: Value<'_>) -> Value<'_> {
    match (kind, value) {
        (
            Kind::Timestamp | Kind::TimestampNtz,
            Value::Timestamp { nanos } | Value::TimestampNtz { nanos },
        ) => {
            let nanos = nanos - nanos.rem_euclid(1000);
            if kind == Kind::Timestamp {
                Value::Timestamp { nanos }
            } else {
                Value::TimestampNtz { nanos }
            }
        }
        (Kind::Binary, Value::Text(text)) => Value::Bytes(text.into_owned().into_bytes().into()),
        (_, value) => value,
    }
}
