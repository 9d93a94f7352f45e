//! Converts users' frames and the batches of data files to the columns and types of a schema.
//!
//! Structs and lists are taken apart. Another array is shared or converted [at once](at_once) if it
//! can be, and else value by value, by the rules of [`Column`]. Arrow may keep any value under a
//! null struct or list; such values are never judged.

mod at_once;

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, StructArray, UInt64Array, new_null_array};
use arrow_buffer::{ArrowNativeType, NullBuffer, OffsetBuffer};
use arrow_schema::{DataType, Fields};
use arrow_select::take::take;

use crate::builder::array_bytes;
use crate::column::{
    Column, missing_field, nested, not_nullable, offset, repeated_field, unknown_field,
};
use crate::error::RowError;
use crate::partition;
use crate::room::Room;
use crate::schema::{Field, Kind, Schema, is_pandas_index, position};
use crate::value::{Lists, Value, span};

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
        // The size of rows is known only after their conversion, so start with a few.
        let mut first =
            self.conform_frame_within(&frame.slice(0, frame.num_rows().min(1)), max_bytes)?;
        let mut most = frame.num_rows();
        loop {
            let count = first.num_rows();
            let more =
                most.min(count * (part_bytes / crate::bytes(&first, 0..count).max(1)).min(64));
            if more <= count {
                return Ok(first);
            }
            let mut room = Room::new(part_bytes.saturating_mul(2));
            match self.conform_in(&frame.slice(0, more), &mut room) {
                Err(_) if room.is_exceeded() => most = more / 2,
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
        let is_data = |field: &arrow_schema::Field| {
            !is_pandas_index(field) || self.arrow().column_with_name(field.name()).is_some()
        };
        let fields = frame.schema_ref().fields().iter().enumerate();
        let columns: Vec<_> = fields
            .filter(|(_, field)| is_data(field))
            .map(|(index, _)| index)
            .collect();
        let frame = StructArray::from(frame.project(&columns).map_err(RowError::new)?);
        self.batch(Source::Frame.children(&self.root, &frame, None, room)?)
    }

    /// The indexes of the top-level columns of a data file that [`Schema::conform_file`] needs, in
    /// ascending order.
    pub fn columns_in(&self, file: &arrow_schema::Schema) -> Vec<usize> {
        let columns = self.root.children.iter().enumerate();
        let stored = columns.filter(|(index, _)| !self.partition_columns.contains(index));
        let mut found: Vec<_> = stored
            .filter_map(|(_, column)| Source::File.find(column, file.fields()))
            .collect();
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
        let column = |(index, field): (usize, &Arc<Field>)| {
            if !self.partition_columns.contains(&index) {
                return Source::File.child(field, &file, None, &mut Room::unlimited());
            }
            let found = position(
                &field.physical_name,
                partition_values.iter().map(|(name, _)| name.as_str()),
            );
            let text = found.and_then(|found| partition_values[found].1.as_deref());
            partition::column(field, text, file.len()).map_err(|error| error.in_field(field.name()))
        };
        self.batch(
            self.root
                .children
                .iter()
                .enumerate()
                .map(column)
                .collect::<Result<_, _>>()?,
        )
    }

    fn batch(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch, RowError> {
        RecordBatch::try_new(self.arrow().clone(), columns).map_err(RowError::new)
    }
}

impl Source {
    fn find(self, field: &Field, among: &Fields) -> Option<usize> {
        let id = |field: &arrow_schema::FieldRef| {
            field
                .metadata()
                .get("PARQUET:field_id")?
                .parse::<i64>()
                .ok()
        };
        match self {
            Self::Frame => among.iter().position(|other| other.name() == field.name()),
            Self::File if field.id.is_some() && among.iter().any(|other| id(other).is_some()) => {
                among.iter().position(|other| id(other) == field.id)
            }
            Self::File => position(
                &field.physical_name,
                among.iter().map(|other| other.name().as_str()),
            ),
        }
    }

    /// Conforms the fields of a struct. `present` has a null where the struct, or a struct around
    /// it, is null.
    fn children(
        self,
        field: &Field,
        array: &StructArray,
        present: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<Vec<ArrayRef>, RowError> {
        if self == Self::Frame {
            let mut unused: Vec<_> = field.children.iter().map(|child| child.name()).collect();
            for name in array.column_names() {
                let Some(index) = unused.iter().position(|unused| *unused == name) else {
                    let is_known = field.children.iter().any(|child| child.name() == name);
                    return Err(if is_known {
                        repeated_field()
                    } else {
                        unknown_field()
                    }
                    .in_field(name));
                };
                unused.remove(index);
            }
        }
        field
            .children
            .iter()
            .map(|child| self.child(child, array, present, room))
            .collect()
    }

    fn child(
        self,
        field: &Arc<Field>,
        parent: &StructArray,
        present: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<ArrayRef, RowError> {
        let is_needed =
            !field.is_nullable() && present.map_or(0, NullBuffer::null_count) < parent.len();
        let child = match self.find(field, parent.fields()) {
            Some(index) => self.conform(field, parent.column(index), present, room),
            None if is_needed => Err(missing_field()),
            None => Ok(new_null_array(field.arrow.data_type(), parent.len())),
        };
        child.map_err(|error| error.in_field(field.name()))
    }

    /// Conforms an array to its field. An error's row is an index of `array`. The caller has taken
    /// the `fixed_bytes` of each value from `room`.
    fn conform(
        self,
        field: &Arc<Field>,
        array: &ArrayRef,
        parent: Option<&NullBuffer>,
        room: &mut Room,
    ) -> Result<ArrayRef, RowError> {
        let nulls = array.logical_nulls();
        let present = NullBuffer::union(parent, nulls.as_ref());
        if let Some(nulls) = nulls.filter(|nulls| !field.is_nullable() && nulls.null_count() > 0) {
            let is_refused = |row: &usize| {
                nulls.is_null(*row) && parent.is_none_or(|parent| parent.is_valid(*row))
            };
            if let Some(row) = (0..array.len()).find(is_refused) {
                return Err(not_nullable().in_row(row));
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
                Some(array) => room
                    .take(array_bytes(&array, 0..array.len()) - array.len() * field.fixed_bytes)
                    .map(|()| array),
                None => self.by_value(field, array, present.as_ref(), room),
            },
        }
    }

    /// Conforms lists or maps. The names of their elements, keys and values don't matter: writers
    /// differ in them.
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
        let locate = |error: RowError| {
            let Some(item) = error.row() else {
                return error;
            };
            let row = offsets.partition_point(|start| start.as_usize() <= item) - 1;
            error.in_item(item - offsets[row].as_usize()).in_row(row)
        };
        let child = |(child, column): (&Arc<Field>, _)| {
            let named = |error: RowError| {
                if field.kind == Kind::Map {
                    error.in_field(child.name())
                } else {
                    error
                }
            };
            self.conform(child, column, None, room)
                .map_err(named)
                .map_err(locate)
        };
        let children = field
            .children
            .iter()
            .zip(columns)
            .map(child)
            .collect::<Result<Vec<_>, _>>()?;
        if field.kind == Kind::Map && self == Self::Frame {
            let mut keys = Column::new(&field.children[0]);
            keys.append(&children[0])?;
            (0..len).try_for_each(|row| {
                keys.check_keys(span(&offsets, row))
                    .map_err(|error| error.in_row(row))
            })?;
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
                // An array that came by Arrow's C interface was never checked.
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

/// The items of the lists that are present, one list after the other, and where each starts.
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
    let (mut offsets, mut count, mut start, mut has_gaps) = (vec![0], 0, None, false);
    for range in (0..len).map(range) {
        has_gaps |= !range.is_empty() && range.start != *start.get_or_insert(range.start) + count;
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

/// What a value in a table's files or log stands for. There the schema alone says whether a time
/// has a zone and whether bytes are text, and times count to the microsecond, although INT96 has
/// room for nanoseconds.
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
