//! Converts any of Arrow's layouts of bytes and text to `LargeBinary`.

use std::sync::Arc;

use arrow_array::builder::LargeBinaryBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{Array, LargeBinaryArray};
use arrow_buffer::OffsetBuffer;
use arrow_cast::cast;
use arrow_schema::{ArrowError, DataType};

/// Whether a type's values are bytes or text. This is checked before casting, because Arrow would
/// also cast numbers to bytes, which no user intends.
pub(crate) fn has_bytes(kind: &DataType) -> bool {
    use DataType::*;
    match kind {
        Dictionary(_, values) => has_bytes(values),
        kind => {
            kind.is_string()
                || matches!(
                    kind,
                    Binary | LargeBinary | BinaryView | FixedSizeBinary(_) | Null
                )
        }
    }
}

/// Converts a column of bytes or text to `LargeBinary`. It loops over the rows itself, because
/// arrow-cast is compiled without optimizations.
pub(crate) fn large_binary(column: &dyn Array) -> Result<LargeBinaryArray, ArrowError> {
    match column.data_type() {
        // Arrow imports an empty slice with an offset beyond its values, which `try_new` would
        // refuse.
        _ if column.is_empty() => Ok(LargeBinaryArray::new_null(0)),
        DataType::Binary | DataType::Utf8 => {
            let (offsets, values, nulls) = cast(column, &DataType::Binary)?
                .as_binary::<i32>()
                .clone()
                .into_parts();
            let offsets = OffsetBuffer::new(offsets.iter().copied().map(i64::from).collect());
            LargeBinaryArray::try_new(offsets, values, nulls)
        }
        DataType::BinaryView => Ok(copy(column.as_binary_view().iter())),
        DataType::Utf8View => Ok(copy(
            column.as_string_view().clone().to_binary_view().iter(),
        )),
        DataType::FixedSizeBinary(_) => Ok(copy(column.as_fixed_size_binary().iter())),
        DataType::Dictionary(..) => {
            let dictionary = column.as_any_dictionary();
            let dictionary = dictionary.with_values(Arc::new(large_binary(dictionary.values())?));
            // This cast is fast, because it only calls `take` of arrow-select, which is compiled
            // with optimizations.
            Ok(cast(&dictionary, &DataType::LargeBinary)?
                .as_binary()
                .clone())
        }
        _ => Ok(cast(column, &DataType::LargeBinary)?.as_binary().clone()),
    }
}

fn copy<'a>(values: impl ExactSizeIterator<Item = Option<&'a [u8]>> + Clone) -> LargeBinaryArray {
    let bytes = values.clone().flatten().map(<[u8]>::len).sum();
    let mut builder = LargeBinaryBuilder::with_capacity(values.len(), bytes);
    builder.extend(values);
    builder.finish()
}
