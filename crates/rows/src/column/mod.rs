//! A column that grows value by value. The rules for what fits a type are here, for values from any
//! source.
//!
//! A push that fails may leave a part of its value behind, which [`Column::truncate`] removes.

mod spellings;

use std::fmt::Display;
use std::mem;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{ByteArrayType, Utf8Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, GenericByteArray, ListArray, MapArray, NullArray,
    PrimitiveArray, StructArray, downcast_primitive, downcast_primitive_array,
};
use arrow_buffer::{
    ArrowNativeType, Buffer, MutableBuffer, NullBuffer, NullBufferBuilder, OffsetBuffer,
};
use arrow_schema::{ArrowError, DataType};

use crate::error::{RowError, excerpt};
use crate::room::Room;
use crate::schema::settings::Settings;
use crate::schema::{Field, Kind, width};
use crate::value::{Value, span};
use crate::{number, time};

#[derive(Debug)]
pub(crate) struct Column {
    pub field: Arc<Field>,
    /// The column's settings, or `None` if the values come from a table's files or log. `None`
    /// turns off the alternative [`spellings`], which only a user's input may have.
    settings: Option<Settings>,
    /// Which values are null. The length of this buffer is also the number of values.
    nulls: NullBufferBuilder,
    /// The values of a primitive type in Arrow's layout, except that each boolean takes a byte.
    values: MutableBuffer,
    /// The size of a value in bytes; 0 if the values vary in size.
    width: usize,
    /// Where each string, list or map ends, after a leading 0; empty for other types.
    offsets: Vec<i32>,
    pub children: Vec<Column>,
}

impl Clone for Column {
    fn clone(&self) -> Self {
        let own_nulls = match self.nulls.finish_cloned() {
            Some(nulls) => nulls,
            None => NullBuffer::new_valid(self.len()),
        };
        let mut nulls = NullBufferBuilder::new(0);
        nulls.append_buffer(&own_nulls);

        let mut values = MutableBuffer::new(self.values.len());
        values.extend_from_slice(&self.values);

        Self {
            field: self.field.clone(),
            settings: self.settings,
            nulls,
            values,
            width: self.width,
            offsets: self.offsets.clone(),
            children: self.children.clone(),
        }
    }
}

impl Column {
    pub(crate) fn new(field: &Arc<Field>) -> Self {
        let has_offsets = matches!(
            field.kind,
            Kind::String | Kind::Binary | Kind::List | Kind::Map
        );
        Self {
            field: field.clone(),
            settings: Some(field.settings),
            nulls: NullBufferBuilder::new(0),
            values: MutableBuffer::new(0),
            width: width(field.arrow.data_type()),
            offsets: if has_offsets { vec![0] } else { Vec::new() },
            children: field.children.iter().map(Self::new).collect(),
        }
    }

    /// Creates a column for values from a table's files or log. It accepts only the standard form
    /// of each type.
    pub(crate) fn of_stored(field: &Arc<Field>) -> Self {
        Self {
            settings: None,
            children: field.children.iter().map(Self::of_stored).collect(),
            ..Self::new(field)
        }
    }

    #[inline]
    pub(crate) fn is_json(&self) -> bool {
        matches!(self.settings, Some(Settings { is_json: true, .. }))
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.nulls.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        let offsets = self.offsets.len().saturating_sub(1) * size_of::<i32>();
        self.values.len() + offsets + self.children.iter().map(Self::bytes).sum::<usize>()
    }

    /// Keeps the first `len` values. None of them may be left over from a push that failed.
    pub(crate) fn truncate(&mut self, len: usize) {
        self.nulls.truncate(len);
        self.offsets.truncate(len + 1);
        let end = self.offsets.last().map(|end| end.as_usize());
        self.values.truncate(end.unwrap_or(len * self.width));
        for child in &mut self.children {
            child.truncate(end.unwrap_or(len));
        }
    }

    /// Frees the memory of values that were truncated.
    pub(crate) fn shrink(&mut self) {
        self.values.shrink_to_fit();
        self.offsets.shrink_to_fit();
        for child in &mut self.children {
            child.shrink();
        }
    }

    /// Adds a value. The caller has already deducted the field's `fixed_bytes` from the memory
    /// budget `room`.
    pub(crate) fn push(&mut self, value: &Value<'_>, room: &mut Room) -> Result<(), RowError> {
        let fits = match (self.field.kind, value) {
            (_, Value::Null) if self.field.is_nullable() => {
                self.push_null();
                return Ok(());
            }
            (_, Value::Null) => return Err(not_nullable()),
            (Kind::String, _) if self.is_json() => false,
            (Kind::String, Value::Text(text) | Value::Json(text)) => {
                return self.push_bytes(text.as_bytes(), room);
            }
            (Kind::String, Value::Bytes(bytes)) if str::from_utf8(bytes).is_ok() => {
                return self.push_bytes(bytes, room);
            }
            (Kind::Binary, Value::Bytes(bytes)) => return self.push_bytes(bytes, room),
            (Kind::Boolean, Value::Boolean(boolean)) => self.push_fixed(Some(u8::from(*boolean))),
            (Kind::Byte, _) => self.push_integer::<i8>(value),
            (Kind::Short, _) => self.push_integer::<i16>(value),
            (Kind::Integer, _) => self.push_integer::<i32>(value),
            (Kind::Long, _) => self.push_integer::<i64>(value),
            (Kind::Float, _) => self.push_fixed(number::float(value)),
            (Kind::Double, _) => self.push_fixed(number::double(value)),
            (Kind::Decimal { precision, scale }, _) => {
                let digits = match value {
                    Value::Text(text) => number::parse_scaled(text, scale),
                    _ => number::scaled(value, scale),
                };
                self.push_fixed(
                    digits.filter(|digits| digits.unsigned_abs() < 10u128.pow(precision.into())),
                )
            }
            (Kind::Date, _) => self.push_fixed(time::days(value)),
            (Kind::Timestamp, _) => self.push_fixed(time::micros(value, time::Zone::Required)),
            (Kind::TimestampNtz, _) => self.push_fixed(time::micros(value, time::Zone::Forbidden)),
            (Kind::Struct | Kind::List | Kind::Map, _) => return self.push_nested(value, room),
            _ => false,
        };
        if fits {
            Ok(())
        } else {
            self.push_respelled(value, room)
        }
    }

    /// Adds a null without checking that the column is nullable. A null struct needs a placeholder
    /// in each of its fields.
    pub(crate) fn push_null(&mut self) {
        self.nulls.append_null();
        self.values.extend_zeros(self.width);
        if let Some(&end) = self.offsets.last() {
            self.offsets.push(end);
        } else {
            for child in &mut self.children {
                child.push_null();
            }
        }
    }

    /// Adds a value of a fixed width, and returns whether it was added. The caller passes `None`
    /// for a value that doesn't fit the type.
    #[inline]
    fn push_fixed<T: ArrowNativeType>(&mut self, value: Option<T>) -> bool {
        if let Some(value) = value {
            self.values.push(value);
            self.nulls.append_non_null();
        }
        value.is_some()
    }

    #[inline]
    fn push_integer<T: ArrowNativeType + TryFrom<i128>>(&mut self, value: &Value<'_>) -> bool {
        self.push_fixed(number::scaled(value, 0).and_then(|integer| T::try_from(integer).ok()))
    }

    #[inline]
    pub(crate) fn push_bytes(&mut self, bytes: &[u8], room: &mut Room) -> Result<(), RowError> {
        room.take(bytes.len())?;
        self.offsets.push(offset(self.values.len() + bytes.len())?);
        self.values.extend_from_slice(bytes);
        self.nulls.append_non_null();
        Ok(())
    }

    fn push_nested(&mut self, value: &Value<'_>, room: &mut Room) -> Result<(), RowError> {
        match (self.field.kind, value) {
            (Kind::Struct, Value::Struct(fields)) => {
                for (index, (name, value)) in fields.iter().enumerate() {
                    let field = self.find_field(name, index)?;
                    self.push_field(field, |column| column.push(value, room))?;
                }
            }
            (Kind::Struct, Value::Map(fields)) => {
                for (index, (name, value)) in fields.iter().enumerate() {
                    let Value::Text(name) = name else {
                        return Err(RowError::new(format!(
                            "{} is not the name of a field",
                            describe(name)
                        )));
                    };
                    let field = self.find_field(name, index)?;
                    self.push_field(field, |column| column.push(value, room))?;
                }
            }
            (Kind::List, Value::List(items)) => {
                room.take(items.len().saturating_mul(self.field.item_bytes()))?;
                for (index, item) in items.iter().enumerate() {
                    self.children[0]
                        .push(item, room)
                        .map_err(|error| error.in_item(index))?;
                }
            }
            (Kind::Map, Value::Map(entries)) => {
                for (key, value) in entries {
                    self.push_entry(key, value, room)?;
                }
            }
            (Kind::Map, Value::List(pairs)) => {
                for (index, pair) in pairs.iter().enumerate() {
                    let (key, value) = as_pair(pair).ok_or_else(|| not_a_pair().in_item(index))?;
                    self.push_entry(key, value, room)?;
                }
            }
            // pandas and polars turn dicts into structs, in which a key that other rows have
            // becomes null.
            (Kind::Map, Value::Struct(fields)) => {
                for (name, value) in fields {
                    if *value == Value::Null {
                        let problem = "the frame has a struct here, whose null may be a missing \
                            key or a null value; give the frame's column Arrow's map type, or \
                            send the rows singly";
                        return Err(RowError::new(problem).in_field(name));
                    }
                    self.push_entry(&Value::Text(name.as_ref().into()), value, room)?;
                }
            }
            _ => return Err(self.misfit(value)),
        }
        self.close()
    }

    /// The index of a struct's field. Rows mostly have their fields in the schema's order, so
    /// `guess` and the next few fields are tried first, which is faster than hashing the name.
    pub(crate) fn find_field(&self, name: &str, guess: usize) -> Result<usize, RowError> {
        const NEARBY_FIELDS: usize = 16;
        let count = self.children.len();
        let from_guess = (guess..count).chain(0..guess.min(count));
        for index in from_guess.take(NEARBY_FIELDS) {
            if self.children[index].field.name() == name {
                return Ok(index);
            }
        }
        self.field
            .child_index(name)
            .ok_or_else(|| unknown_field().in_field(name))
    }

    /// Gives a field of the open struct its value. A struct, list or map is open while its content
    /// is being pushed, until [`Self::close`] is called.
    #[inline]
    pub(crate) fn push_field(
        &mut self,
        index: usize,
        push: impl FnOnce(&mut Self) -> Result<(), RowError>,
    ) -> Result<(), RowError> {
        let closed_structs = self.len();
        let child = &mut self.children[index];
        let pushed = if child.len() > closed_structs {
            Err(repeated_field())
        } else {
            push(child)
        };
        pushed.map_err(|error| error.in_field(child.field.name()))
    }

    /// Adds an entry to the open map.
    fn push_entry(
        &mut self,
        key: &Value<'_>,
        value: &Value<'_>,
        room: &mut Room,
    ) -> Result<(), RowError> {
        self.push_key(key, room)?;
        self.push_value_of(key, |column| column.push(value, room))
    }

    /// Begins an entry of the open map.
    pub(crate) fn push_key(&mut self, key: &Value<'_>, room: &mut Room) -> Result<(), RowError> {
        room.take(self.field.item_bytes())?;
        let index = self.open_items().len();
        self.children[0]
            .push(key, room)
            .map_err(|error| error.in_field("key").in_item(index))
    }

    /// Ends the entry that [`Self::push_key`] has begun.
    pub(crate) fn push_value_of(
        &mut self,
        key: &Value<'_>,
        push: impl FnOnce(&mut Self) -> Result<(), RowError>,
    ) -> Result<(), RowError> {
        push(&mut self.children[1]).map_err(|error| match key {
            Value::Text(key) => error.in_field(key),
            _ => error.in_field("value").in_item(self.open_items().len() - 1),
        })
    }

    /// The indexes of the items that have been pushed so far for the unfinished list or map.
    fn open_items(&self) -> Range<usize> {
        self.offsets[self.len()].as_usize()..self.children[0].len()
    }

    /// Ends the struct, list or map whose content was pushed to the children.
    pub(crate) fn close(&mut self) -> Result<(), RowError> {
        if self.field.kind == Kind::Struct {
            let len = self.len();
            for missing in self.children.iter_mut().filter(|child| child.len() == len) {
                if !missing.field.is_nullable() {
                    return Err(missing_field().in_field(missing.field.name()));
                }
                missing.push_null();
            }
        } else {
            let items = self.open_items();
            if self.field.kind == Kind::Map {
                self.children[0].check_keys(items.clone())?;
            }
            self.offsets.push(offset(items.end)?);
        }
        self.nulls.append_non_null();
        Ok(())
    }

    /// Checks that the values in the range `keys` are distinct. Spark and DuckDB fail on a map with
    /// duplicate keys.
    pub(crate) fn check_keys(&self, keys: Range<usize>) -> Result<(), RowError> {
        if keys.len() > 1 && self.has_duplicates(keys) {
            Err(RowError::new("the map has a key twice"))
        } else {
            Ok(())
        }
    }

    fn has_duplicates(&self, keys: Range<usize>) -> bool {
        // A few strings are compared in pairs, which needs no allocation.
        if keys.len() <= 16 && self.field.kind == Kind::String {
            let key = |index| &self.values[span(&self.offsets, index)];
            return keys
                .clone()
                .any(|a| (keys.start..a).any(|b| key(a) == key(b)));
        }

        let mut bytes = Vec::new();
        let mut ends = vec![0];
        for key in keys {
            self.write_identity(key, &mut bytes);
            ends.push(bytes.len());
        }
        let mut identities: Vec<_> = ends
            .windows(2)
            .map(|ends| &bytes[ends[0]..ends[1]])
            .collect();
        identities.sort_unstable();
        identities.windows(2).any(|pair| pair[0] == pair[1])
    }

    /// Writes a canonical encoding of the value at `index`. Two values have the same encoding if
    /// and only if they are equal in SQL.
    fn write_identity(&self, index: usize, out: &mut Vec<u8>) {
        let range = if self.offsets.is_empty() {
            index..index + 1
        } else {
            span(&self.offsets, index)
        };
        out.push(self.nulls.is_valid(index).into());
        if !self.nulls.is_valid(index) {
            return;
        }
        out.extend((range.len() as u32).to_le_bytes());
        match self.field.kind {
            Kind::Float => out.extend(float_identity(
                self.values.typed_data::<f32>()[index].into(),
            )),
            Kind::Double => out.extend(float_identity(self.values.typed_data::<f64>()[index])),
            Kind::String | Kind::Binary => out.extend(&self.values[range]),
            Kind::Struct | Kind::List | Kind::Map => {
                for item in range {
                    for child in &self.children {
                        child.write_identity(item, out);
                    }
                }
            }
            _ => out.extend(&self.values[index * self.width..][..self.width]),
        }
    }

    /// Copies an array that was conformed to the column's field.
    pub(crate) fn append(&mut self, array: &dyn Array) -> Result<(), RowError> {
        match self.field.kind {
            Kind::Void => {}
            Kind::Boolean => self
                .values
                .extend(array.as_boolean().values().iter().map(u8::from)),
            Kind::String => self.append_bytes(array.as_string::<i32>())?,
            Kind::Binary => self.append_bytes(array.as_binary::<i32>())?,
            Kind::Struct => self.append_children(array.as_struct().columns())?,
            Kind::List => {
                let lists = array.as_list::<i32>();
                let items = self.append_offsets(lists.offsets())?;
                self.children[0].append(&lists.values().slice(items.start, items.len()))?;
            }
            Kind::Map => {
                let maps = array.as_map();
                let entries = self.append_offsets(maps.offsets())?;
                self.append_children(maps.entries().slice(entries.start, entries.len()).columns())?;
            }
            _ => downcast_primitive_array! {
                array => self.values.extend_from_slice(array.values()),
                other => return Err(RowError::new(format!("{other} is not a type of Delta"))),
            },
        }
        match array.nulls() {
            Some(nulls) => self.nulls.append_buffer(nulls),
            None => self.nulls.append_n_non_nulls(array.len()),
        }
        Ok(())
    }

    fn append_children(&mut self, arrays: &[ArrayRef]) -> Result<(), RowError> {
        for (child, array) in self.children.iter_mut().zip(arrays) {
            child.append(array)?;
        }
        Ok(())
    }

    fn append_bytes<T: ByteArrayType<Offset = i32>>(
        &mut self,
        array: &GenericByteArray<T>,
    ) -> Result<(), RowError> {
        let bytes = self.append_offsets(array.offsets())?;
        self.values.extend_from_slice(&array.value_data()[bytes]);
        Ok(())
    }

    /// Appends the offsets, and returns the range of bytes or items that they span.
    fn append_offsets(&mut self, offsets: &[i32]) -> Result<Range<usize>, RowError> {
        let start = self.offsets[self.len()];
        let spanned = offsets[0].as_usize()..offsets[offsets.len() - 1].as_usize();
        // The last of the new offsets is the largest, so no other needs a check for overflow.
        offset(start.as_usize() + spanned.len())?;
        self.offsets
            .extend(offsets[1..].iter().map(|end| end - offsets[0] + start));
        Ok(spanned)
    }

    /// Takes the values, and leaves the column empty.
    pub(crate) fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let children = self
            .children
            .iter_mut()
            .map(Self::finish)
            .collect::<Result<Vec<_>, _>>()?;
        let len = self.len();
        let nulls = self.nulls.finish();
        let values = Buffer::from(mem::take(&mut self.values));
        let mut offsets = || OffsetBuffer::new(mem::replace(&mut self.offsets, vec![0]).into());
        let data_type = self.field.arrow.data_type();
        macro_rules! primitive {
            ($type:ty) => {
                Arc::new(
                    PrimitiveArray::<$type>::try_new(values.into(), nulls)?
                        .with_data_type(data_type.clone()),
                )
            };
        }
        Ok(match self.field.kind {
            Kind::Boolean => Arc::new(BooleanArray::new(
                values.iter().map(|byte| *byte != 0).collect(),
                nulls,
            )),
            Kind::String => Arc::new(GenericByteArray::<Utf8Type>::try_new(
                offsets(),
                values,
                nulls,
            )?),
            Kind::Binary => Arc::new(BinaryArray::try_new(offsets(), values, nulls)?),
            Kind::Struct => nested(data_type, None, children, nulls, len)?,
            Kind::List | Kind::Map => nested(data_type, Some(offsets()), children, nulls, len)?,
            _ => downcast_primitive! {
                data_type => (primitive),
                _ => Arc::new(NullArray::new(len)),
            },
        })
    }

    #[cold]
    fn misfit(&self, value: &Value<'_>) -> RowError {
        self.refuse(describe(value))
    }

    /// The error for a value that doesn't fit the type.
    #[cold]
    pub(crate) fn refuse(&self, value: impl Display) -> RowError {
        let is_row = self.field.name().is_empty();
        if is_row {
            return RowError::new(format!(
                "{value} is not a row, which has its columns by name"
            ));
        }

        let kind = self.field.kind;
        let takes = match kind {
            Kind::Binary => ", which takes bytes, or base64 in JSON",
            Kind::Date => ", which takes a date such as 2026-01-31",
            Kind::Timestamp => {
                ", which takes whole microseconds with a zone, such as 2026-01-31T12:00:00Z"
            }
            Kind::TimestampNtz => {
                ", which takes whole microseconds without a zone, such as 2026-01-31T12:00:00"
            }
            _ => "",
        };
        RowError::new(format!("{value} doesn't fit the type {kind}{takes}"))
    }
}

/// Encodes a float so that all NaNs are equal, and 0.0 equals -0.0.
fn float_identity(float: f64) -> [u8; 8] {
    if float.is_nan() {
        return f64::NAN.to_le_bytes();
    }
    // Adding zero turns -0.0 into 0.0.
    (float + 0.0).to_le_bytes()
}

/// Builds an array of structs, lists or maps from its children. Lists and maps need `offsets`.
pub(crate) fn nested(
    data_type: &DataType,
    offsets: Option<OffsetBuffer<i32>>,
    children: Vec<ArrayRef>,
    nulls: Option<NullBuffer>,
    len: usize,
) -> Result<ArrayRef, ArrowError> {
    Ok(match (data_type, offsets) {
        (DataType::Struct(fields), _) => Arc::new(StructArray::try_new_with_length(
            fields.clone(),
            children,
            nulls,
            len,
        )?),
        (DataType::List(element), Some(offsets)) => Arc::new(ListArray::try_new(
            element.clone(),
            offsets,
            children[0].clone(),
            nulls,
        )?),
        (DataType::Map(entry, _), Some(offsets)) => {
            let len = children[0].len();
            let entries = nested(entry.data_type(), None, children, None, len)?;
            Arc::new(MapArray::try_new(
                entry.clone(),
                offsets,
                entries.as_struct().clone(),
                nulls,
                false,
            )?)
        }
        _ => {
            return Err(ArrowError::InvalidArgumentError(format!(
                "{data_type} is not nested"
            )));
        }
    })
}

/// Reads a map's entry from `[key, value]`, or from polars's form `{"key": key, "value": value}`.
fn as_pair<'a, 'v>(pair: &'a Value<'v>) -> Option<(&'a Value<'v>, &'a Value<'v>)> {
    match pair {
        Value::List(pair) if pair.len() == 2 => Some((&pair[0], &pair[1])),
        Value::Struct(pair) if pair.iter().map(|(name, _)| name).eq(["key", "value"]) => {
            Some((&pair[0].1, &pair[1].1))
        }
        _ => None,
    }
}

/// A short description of a value, for an error message.
fn describe(value: &Value<'_>) -> String {
    match value {
        Value::List(_) => "a list".to_owned(),
        Value::Struct(_) | Value::Map(_) => "an object".to_owned(),
        Value::Bytes(_) => "a byte string".to_owned(),
        Value::Unsupported(what) => excerpt(what),
        _ => {
            let mut json = Vec::new();
            value.write_json(&mut json);
            excerpt(&String::from_utf8_lossy(&json))
        }
    }
}

/// Converts a position to one of Arrow's offsets, which have 32 bits.
#[inline]
pub(crate) fn offset(end: usize) -> Result<i32, RowError> {
    end.try_into().map_err(|_| {
        RowError::new("a column of a batch can't have more than 2 GiB; send less at a time")
    })
}

pub(crate) fn not_nullable() -> RowError {
    RowError::new("it is null, but not nullable")
}

pub(crate) fn missing_field() -> RowError {
    RowError::new("it is missing, but not nullable")
}

pub(crate) fn unknown_field() -> RowError {
    RowError::new("the schema has no such field").of_unknown_field()
}

pub(crate) fn repeated_field() -> RowError {
    RowError::new("the field is there twice")
}

pub(crate) fn not_a_pair() -> RowError {
    RowError::new("an entry of a map must be a pair: [key, value]")
}
