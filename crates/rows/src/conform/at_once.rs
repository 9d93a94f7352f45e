//! Converts whole arrays, for the types that are most common in pandas, polars and data files.
//!
//! These functions are fast paths, and never refuse a value. If a function returns `None`, the
//! caller falls back to converting value by value, and reports any value that doesn't fit.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::*;
use arrow_array::{
    Array, ArrayRef, GenericByteArray, GenericByteViewArray, TimestampMicrosecondArray,
};
use arrow_buffer::{ArrowNativeType, Buffer, OffsetBuffer};
use arrow_schema::{DataType, TimeUnit};
use arrow_select::take::take;

use super::Source;
use crate::builder::array_bytes;
use crate::schema::{Field, Kind};

/// Converts an array if there is a fast path for its type, and otherwise returns `None`. Also gives
/// up if more than `max_bytes` would be copied, because views and dictionaries may repeat a long
/// value any number of times.
pub(super) fn convert(
    source: Source,
    field: &Field,
    array: &ArrayRef,
    max_bytes: usize,
) -> Option<ArrayRef> {
    // Empty arrays are left out, because an empty slice from Arrow's C interface has an offset
    // beyond the end of its bytes.
    if array.is_empty() || field.kind.is_nested() {
        return None;
    }
    // For a JSON column, each of the frame's values has to be validated or serialized separately.
    if source == Source::Frame && field.settings.is_json {
        return None;
    }

    let data_type = field.arrow.data_type();
    match (field.kind, array.data_type()) {
        // Neither pyarrow nor Arrow's C interface checks that strings are UTF-8. So strings other
        // than ASCII are put into a new array, whose constructor checks them.
        (Kind::String, DataType::Utf8) if spanned(array.as_string::<i32>()).is_ascii() => {
            Some(array.clone())
        }
        (Kind::String, DataType::Utf8) => with_new_offsets::<Utf8Type>(array.as_string::<i32>()),
        (Kind::String, DataType::LargeUtf8) => {
            with_new_offsets::<Utf8Type>(array.as_string::<i64>())
        }
        (Kind::String, DataType::Utf8View) => {
            from_views::<Utf8Type>(array.as_string_view(), max_bytes)
        }
        (Kind::Binary, DataType::LargeBinary) => {
            with_new_offsets::<BinaryType>(array.as_binary::<i64>())
        }
        (Kind::Binary, DataType::BinaryView) => {
            from_views::<BinaryType>(array.as_binary_view(), max_bytes)
        }
        (Kind::Timestamp | Kind::TimestampNtz, DataType::Timestamp(unit, zone))
            if source == Source::File || zone.is_some() == (field.kind == Kind::Timestamp) =>
        {
            let times = micros(array, *unit, field.settings.truncates)?;
            Some(Arc::new(times.with_data_type(data_type.clone())))
        }
        (_, DataType::Dictionary(..)) => from_dictionary(source, field, array, max_bytes),
        (_, found) if found != data_type => None,
        // Arrow doesn't enforce the precision.
        (Kind::Decimal { precision, .. }, _) => {
            let fits = array
                .as_primitive::<Decimal128Type>()
                .validate_decimal_precision(precision)
                .is_ok();
            fits.then(|| array.clone())
        }
        _ => Some(array.clone()),
    }
}

/// Converts the values of a dictionary array, and expands it into a plain array.
fn from_dictionary(
    source: Source,
    field: &Field,
    array: &ArrayRef,
    max_bytes: usize,
) -> Option<ArrayRef> {
    let dictionary = array.as_any_dictionary();
    // A slice keeps its whole dictionary. If the dictionary is longer than the slice, it is cheaper
    // to convert the slice value by value.
    if dictionary.values().len() > array.len() {
        return None;
    }

    let values = convert(source, field, dictionary.values(), max_bytes)?;
    let longest = (0..values.len())
        .map(|index| array_bytes(&values, index..index + 1))
        .max()?;
    if (longest - field.fixed_bytes).saturating_mul(array.len()) > max_bytes {
        return None;
    }
    take(&values, dictionary.keys(), None).ok()
}

/// The bytes that the array's values span. The buffer of a slice may hold more.
fn spanned(array: &GenericByteArray<impl ByteArrayType>) -> Buffer {
    let start = array.value_offsets()[0].as_usize();
    let end = array.value_offsets()[array.len()].as_usize();
    array.values().slice_with_length(start, end - start)
}

/// Rebuilds `array` with 32-bit offsets that start at 0, without copying its bytes.
fn with_new_offsets<T: ByteArrayType<Offset = i32>>(
    array: &GenericByteArray<impl ByteArrayType>,
) -> Option<ArrayRef> {
    let bytes = spanned(array);
    let start = array.value_offsets()[0].as_usize();
    i32::try_from(bytes.len()).ok()?;
    let offsets = array
        .value_offsets()
        .iter()
        .map(|offset| (offset.as_usize() - start) as i32);
    let offsets = OffsetBuffer::new(offsets.collect());
    Some(Arc::new(
        GenericByteArray::<T>::try_new(offsets, bytes, array.nulls().cloned()).ok()?,
    ))
}

fn from_views<T: ByteArrayType<Offset = i32>>(
    array: &GenericByteViewArray<impl ByteViewType>,
    max_bytes: usize,
) -> Option<ArrayRef> {
    let mut bytes = Vec::<u8>::new();
    let mut offsets = vec![0];
    for value in array {
        let value: &[u8] = value.map_or(&[], AsRef::as_ref);
        if bytes.len() + value.len() > max_bytes {
            return None;
        }
        bytes.extend_from_slice(value);
        offsets.push(i32::try_from(bytes.len()).ok()?);
    }
    let offsets = OffsetBuffer::new(offsets.into());
    Some(Arc::new(
        GenericByteArray::<T>::try_new(offsets, bytes.into(), array.nulls().cloned()).ok()?,
    ))
}

fn micros(times: &dyn Array, unit: TimeUnit, truncates: bool) -> Option<TimestampMicrosecondArray> {
    fn each<T: ArrowTimestampType>(
        times: &dyn Array,
        micros: impl Fn(i64) -> Option<i64>,
    ) -> Option<TimestampMicrosecondArray> {
        times
            .as_primitive::<T>()
            .try_unary(|time| micros(time).ok_or(()))
            .ok()
    }
    match unit {
        TimeUnit::Second => each::<TimestampSecondType>(times, |time| time.checked_mul(1_000_000)),
        TimeUnit::Millisecond => {
            each::<TimestampMillisecondType>(times, |time| time.checked_mul(1000))
        }
        TimeUnit::Microsecond => Some(times.as_primitive().clone()),
        TimeUnit::Nanosecond if truncates => {
            each::<TimestampNanosecondType>(times, |time| Some(time.div_euclid(1000)))
        }
        TimeUnit::Nanosecond => {
            each::<TimestampNanosecondType>(times, |time| (time % 1000 == 0).then_some(time / 1000))
        }
    }
}
