//! Dynamically typed values, which callers send or which are read from an Arrow array.

use std::borrow::Cow;
use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::*;
use arrow_array::{Array, ArrayRef, RecordBatch, downcast_dictionary_array, downcast_run_array};
use arrow_buffer::ArrowNativeType;
use arrow_schema::{DataType, Field, Fields, TimeUnit};

use crate::json;
use crate::number::decimal_text;
use crate::schema::is_json_field;

/// A row, or a value within one. It fits any column that holds it exactly: `Integer(2)` fits a
/// `double` and a `decimal(3,2)`, and `Double(2.0)` a `long`.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Value<'a> {
    /// No value.
    Null,
    /// True or false.
    Boolean(bool),
    /// A whole number.
    Integer(i128),
    /// A floating-point number of 32 bits.
    Float(f32),
    /// A floating-point number of 64 bits.
    Double(f64),
    /// A number as JSON spells it, such as `12.50` or `1e40`. Decimals are read as this variant.
    Number(Cow<'a, str>),
    /// A string. It also fits other types if it contains a number, `NaN`, `Infinity`, `-Infinity`,
    /// or an unambiguous date or time.
    Text(Cow<'a, str>),
    /// Bytes.
    Bytes(Cow<'a, [u8]>),
    /// A date.
    Date {
        /// Days since 1970-01-01.
        days: i32,
    },
    /// An instant.
    Timestamp {
        /// Nanoseconds since 1970-01-01T00:00:00Z.
        nanos: i128,
    },
    /// A date and time without a zone.
    TimestampNtz {
        /// Nanoseconds since 1970-01-01T00:00:00.
        nanos: i128,
    },
    /// The items of a list. A list of pairs also fits a map.
    List(Vec<Value<'a>>),
    /// The fields of a row or struct, by name.
    Struct(Vec<(Cow<'a, str>, Value<'a>)>),
    /// The keys and values of a map. With names as keys it also fits a row or struct.
    Map(Vec<(Value<'a>, Value<'a>)>),
    /// A value that fits no column. The text, such as `a set`, describes it in the error message.
    Unsupported(Cow<'a, str>),
    /// A UUID. A `string` column gets its text with hyphens, and a `binary` column its 16 bytes.
    Uuid(u128),
    /// The text of a JSON value, as a column with `s3mq.json` has it. Unlike a [`Value::Text`], it
    /// gains no quotes in such a column, or in a row's JSON.
    Json(Cow<'a, str>),
}

impl<'a> Value<'a> {
    /// A row of a batch, as a [`Value::Struct`]. Panics unless the batch has that row.
    pub fn from_row(batch: &'a RecordBatch, row: usize) -> Self {
        Self::from_columns(batch.schema_ref().fields(), batch.columns(), row)
    }

    fn from_columns(fields: &'a Fields, columns: &'a [ArrayRef], index: usize) -> Self {
        let mut values = Vec::with_capacity(fields.len());
        for (field, column) in fields.iter().zip(columns) {
            values.push((field.name().into(), Self::from_field(field, column, index)));
        }
        Self::Struct(values)
    }

    /// Like [`Self::from_array`], for the array of this field. Other writers may have stored
    /// invalid text in a column of JSON, which stays a string.
    fn from_field(field: &Field, array: &'a dyn Array, index: usize) -> Self {
        match Self::from_array(array, index) {
            Self::Text(text) if is_json_field(field) && json::is_valid(&text) => Self::Json(text),
            value => value,
        }
    }

    /// A value of an array of any type. Panics unless the array has that index.
    pub fn from_array(array: &'a dyn Array, index: usize) -> Self {
        fn at<T: ArrowPrimitiveType>(array: &dyn Array, index: usize) -> T::Native {
            array.as_primitive::<T>().value(index)
        }
        if array.is_null(index) {
            return Self::Null;
        }
        let unsupported =
            || Self::Unsupported(format!("a value of the type {}", array.data_type()).into());
        match array.data_type() {
            DataType::Null => Self::Null,
            DataType::Boolean => Self::Boolean(array.as_boolean().value(index)),
            DataType::Int8 => Self::Integer(at::<Int8Type>(array, index).into()),
            DataType::Int16 => Self::Integer(at::<Int16Type>(array, index).into()),
            DataType::Int32 => Self::Integer(at::<Int32Type>(array, index).into()),
            DataType::Int64 => Self::Integer(at::<Int64Type>(array, index).into()),
            DataType::UInt8 => Self::Integer(at::<UInt8Type>(array, index).into()),
            DataType::UInt16 => Self::Integer(at::<UInt16Type>(array, index).into()),
            DataType::UInt32 => Self::Integer(at::<UInt32Type>(array, index).into()),
            DataType::UInt64 => Self::Integer(at::<UInt64Type>(array, index).into()),
            DataType::Float16 => Self::Float(at::<Float16Type>(array, index).into()),
            DataType::Float32 => Self::Float(at::<Float32Type>(array, index)),
            DataType::Float64 => Self::Double(at::<Float64Type>(array, index)),
            DataType::Decimal32(_, scale) => {
                Self::decimal(at::<Decimal32Type>(array, index), *scale)
            }
            DataType::Decimal64(_, scale) => {
                Self::decimal(at::<Decimal64Type>(array, index), *scale)
            }
            DataType::Decimal128(_, scale) => {
                Self::decimal(at::<Decimal128Type>(array, index), *scale)
            }
            DataType::Decimal256(_, scale) => {
                Self::decimal(at::<Decimal256Type>(array, index), *scale)
            }
            DataType::Utf8 => Self::Text(array.as_string::<i32>().value(index).into()),
            DataType::LargeUtf8 => Self::Text(array.as_string::<i64>().value(index).into()),
            DataType::Utf8View => Self::Text(array.as_string_view().value(index).into()),
            DataType::Binary => Self::Bytes(array.as_binary::<i32>().value(index).into()),
            DataType::LargeBinary => Self::Bytes(array.as_binary::<i64>().value(index).into()),
            DataType::BinaryView => Self::Bytes(array.as_binary_view().value(index).into()),
            DataType::FixedSizeBinary(_) => {
                Self::Bytes(array.as_fixed_size_binary().value(index).into())
            }
            DataType::Date32 => Self::Date {
                days: at::<Date32Type>(array, index),
            },
            // A `Date64` counts milliseconds. As a date, it would silently lose a time of day.
            DataType::Date64 => Self::TimestampNtz {
                nanos: i128::from(at::<Date64Type>(array, index)) * 1_000_000,
            },
            DataType::Timestamp(unit, zone) => {
                let (count, unit_nanos) = match unit {
                    TimeUnit::Second => (at::<TimestampSecondType>(array, index), 1_000_000_000),
                    TimeUnit::Millisecond => {
                        (at::<TimestampMillisecondType>(array, index), 1_000_000)
                    }
                    TimeUnit::Microsecond => (at::<TimestampMicrosecondType>(array, index), 1000),
                    TimeUnit::Nanosecond => (at::<TimestampNanosecondType>(array, index), 1),
                };
                let nanos = i128::from(count) * unit_nanos;
                if zone.is_some() {
                    Self::Timestamp { nanos }
                } else {
                    Self::TimestampNtz { nanos }
                }
            }
            DataType::Struct(fields) => {
                Self::from_columns(fields, array.as_struct().columns(), index)
            }
            DataType::Map(..) => {
                let map = array.as_map();
                let (_, value_field) = map.entries_fields();
                let entry = |index| {
                    (
                        Self::from_array(map.keys(), index),
                        Self::from_field(value_field, map.values(), index),
                    )
                };
                Self::Map(span(map.offsets(), index).map(entry).collect())
            }
            DataType::Dictionary(..) => downcast_dictionary_array! {
                array => Self::from_array(array.values(), array.keys().value(index).as_usize()),
                _ => unsupported(),
            },
            DataType::RunEndEncoded(..) => downcast_run_array! {
                array => Self::from_array(array.values(), array.get_physical_index(index)),
                _ => unsupported(),
            },
            DataType::List(field) => {
                let lists = array.as_list::<i32>();
                let item = |index| Self::from_field(field, lists.values(), index);
                Self::List(span(lists.offsets(), index).map(item).collect())
            }
            _ => {
                let Some(lists) = Lists::new(array) else {
                    return unsupported();
                };
                let items = (lists.range)(index).map(|item| Self::from_array(lists.items, item));
                Self::List(items.collect())
            }
        }
    }

    fn decimal(digits: impl ToString, scale: i8) -> Self {
        Self::Number(decimal_text(digits, scale).into())
    }

    /// Finds the first value that passes `test`, among this value and those nested in it.
    pub(crate) fn find(&self, test: &impl Fn(&Self) -> bool) -> Option<&Self> {
        if test(self) {
            return Some(self);
        }
        match self {
            Self::List(items) => items.iter().find_map(|item| item.find(test)),
            Self::Struct(fields) => fields.iter().find_map(|(_, value)| value.find(test)),
            Self::Map(entries) => entries
                .iter()
                .find_map(|(key, value)| key.find(test).or_else(|| value.find(test))),
            _ => None,
        }
    }

    /// Whether a column of JSON refuses this value. Bytes are refused because they are ambiguous:
    /// they could be JSON text, or data to be written as base64.
    pub(crate) fn lacks_json(&self) -> bool {
        match self {
            Self::Number(text) => json::number(text).is_none(),
            Self::Json(text) => !json::is_valid(text),
            // Nothing has checked the strings of an array from Arrow's C interface.
            Self::Text(text) => str::from_utf8(text.as_bytes()).is_err(),
            _ => matches!(self, Self::Bytes(_) | Self::Unsupported(_)),
        }
    }

    pub(crate) fn is_nested(&self) -> bool {
        matches!(self, Self::List(_) | Self::Struct(_) | Self::Map(_))
    }
}

pub(crate) fn uuid_text(uuid: u128) -> String {
    let hex = format!("{uuid:032x}");
    [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-")
}

/// The range of items or bytes that belongs to the list or string at `index`.
pub(crate) fn span<O: ArrowNativeType>(offsets: &[O], index: usize) -> Range<usize> {
    offsets[index].as_usize()..offsets[index + 1].as_usize()
}

/// A uniform view of any of Arrow's list arrays.
pub(crate) struct Lists<'a> {
    /// The items of all lists.
    pub items: &'a dyn Array,
    /// Gives the range of `items` that belongs to the list at an index.
    pub range: Box<dyn Fn(usize) -> Range<usize> + 'a>,
}

impl<'a> Lists<'a> {
    /// Returns `None` if the array holds no lists. A map counts as a list of its entries.
    pub(crate) fn new(array: &'a dyn Array) -> Option<Self> {
        fn lists<'a>(
            items: &'a dyn Array,
            range: impl Fn(usize) -> Range<usize> + 'a,
        ) -> Lists<'a> {
            Lists {
                items,
                range: Box::new(range),
            }
        }
        fn sized<O: ArrowNativeType>(start: O, size: O) -> Range<usize> {
            start.as_usize()..start.as_usize() + size.as_usize()
        }
        Some(match array.data_type() {
            DataType::List(_) => {
                let array = array.as_list::<i32>();
                lists(array.values(), |index| span(array.offsets(), index))
            }
            DataType::LargeList(_) => {
                let array = array.as_list::<i64>();
                lists(array.values(), |index| span(array.offsets(), index))
            }
            DataType::ListView(_) => {
                let array = array.as_list_view::<i32>();
                lists(array.values(), |index| {
                    sized(array.value_offset(index), array.value_size(index))
                })
            }
            DataType::LargeListView(_) => {
                let array = array.as_list_view::<i64>();
                lists(array.values(), |index| {
                    sized(array.value_offset(index), array.value_size(index))
                })
            }
            DataType::FixedSizeList(_, size) => {
                let size = size.as_usize();
                lists(array.as_fixed_size_list().values(), move |index| {
                    index * size..(index + 1) * size
                })
            }
            DataType::Map(..) => {
                let array = array.as_map();
                lists(array.entries(), |index| span(array.offsets(), index))
            }
            _ => return None,
        })
    }
}
