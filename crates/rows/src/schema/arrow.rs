//! Converts Delta's types to Arrow's, and back.

use std::sync::Arc;

use arrow_schema::{DataType, FieldRef, Fields, TimeUnit};
use serde_json::{Value as Json, json};

use super::delta::too_deep;
use super::{Field, Kind, MAX_DEPTH, join, settings};
use crate::error::{SchemaError, excerpt};

pub(super) fn fields(fields: &[Arc<Field>]) -> Fields {
    fields.iter().map(|field| field.arrow.clone()).collect()
}

pub(super) fn data_type(kind: Kind, children: &[Arc<Field>]) -> DataType {
    match kind {
        Kind::Void => DataType::Null,
        Kind::Boolean => DataType::Boolean,
        Kind::Byte => DataType::Int8,
        Kind::Short => DataType::Int16,
        Kind::Integer => DataType::Int32,
        Kind::Long => DataType::Int64,
        Kind::Float => DataType::Float32,
        Kind::Double => DataType::Float64,
        Kind::Decimal { precision, scale } => DataType::Decimal128(precision, scale as i8),
        Kind::String => DataType::Utf8,
        Kind::Binary => DataType::Binary,
        Kind::Date => DataType::Date32,
        Kind::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        Kind::TimestampNtz => DataType::Timestamp(TimeUnit::Microsecond, None),
        Kind::Struct => DataType::Struct(fields(children)),
        Kind::List => DataType::List(children[0].arrow.clone()),
        Kind::Map => DataType::Map(
            arrow_schema::Field::new_struct("key_value", fields(children), false).into(),
            false,
        ),
    }
}

/// Marks the field of a received column as JSON. The mark travels with each batch of the column.
pub(super) fn as_json_field(field: &arrow_schema::Field) -> FieldRef {
    let metadata = [(settings::JSON.to_owned(), "true".to_owned())];
    Arc::new(field.clone().with_metadata(metadata))
}

#[inline]
pub(crate) fn is_json_field(field: &arrow_schema::Field) -> bool {
    let setting = field.metadata().get(settings::JSON);
    setting.is_some_and(|value| value == "true")
}

/// The size of a value of this type in bytes; 0 if the values vary in size.
pub(crate) fn width(data_type: &DataType) -> usize {
    match data_type {
        DataType::Boolean => 1,
        _ => data_type.primitive_width().unwrap_or(0),
    }
}

/// Whether a column is the index of row numbers that pandas adds when it exports a filtered or
/// sorted frame. An unnamed index that isn't an integer holds the user's data, and doesn't count.
pub(crate) fn is_pandas_index(field: &arrow_schema::Field) -> bool {
    field.name() == "__index_level_0__" && field.data_type().is_integer()
}

/// Converts an Arrow schema to Delta's JSON form, so that one parser checks all schemas.
pub(super) fn to_delta(schema: &arrow_schema::Schema) -> Result<Json, SchemaError> {
    let columns = schema
        .fields()
        .iter()
        .filter(|field| !is_pandas_index(field));
    struct_json(columns, "", 0)
}

fn struct_json<'a>(
    fields: impl Iterator<Item = &'a FieldRef>,
    path: &str,
    depth: usize,
) -> Result<Json, SchemaError> {
    let mut converted = Vec::new();
    for field in fields {
        let data_type = type_json(field.data_type(), &join(path, field.name()), depth)?;
        let settings = field
            .metadata()
            .iter()
            .filter(|(key, _)| key.starts_with(settings::PREFIX));
        let metadata: Json = settings.map(|(key, value)| (key, value.as_str())).collect();
        converted.push(json!({
            "name": field.name(),
            "type": data_type,
            "nullable": field.is_nullable(),
            "metadata": metadata,
        }));
    }
    Ok(json!({"type": "struct", "fields": converted}))
}

fn type_json(data_type: &DataType, path: &str, depth: usize) -> Result<Json, SchemaError> {
    use DataType::*;
    if depth > MAX_DEPTH {
        return Err(too_deep(path));
    }
    let within =
        |field: &FieldRef, name| type_json(field.data_type(), &join(path, name), depth + 1);
    let unsupported = || {
        let name = excerpt(&data_type.to_string());
        SchemaError::column(
            path,
            format!("has the type {name}, which Delta lacks; cast it to another"),
        )
    };
    let kind = match data_type {
        Boolean => Kind::Boolean,
        Int8 => Kind::Byte,
        Int16 | UInt8 => Kind::Short,
        Int32 | UInt16 => Kind::Integer,
        Int64 | UInt32 | UInt64 => Kind::Long,
        Float16 | Float32 => Kind::Float,
        Float64 => Kind::Double,
        Decimal32(precision, scale)
        | Decimal64(precision, scale)
        | Decimal128(precision, scale)
        | Decimal256(precision, scale) => {
            // A negative scale stands for zeros before the point.
            let digits = i16::from(*precision) - i16::from(*scale).min(0);
            let precision = digits.max((*scale).into()).min(38);
            Kind::from_name(&format!("decimal({precision},{})", scale.max(&0)))
                .ok_or_else(unsupported)?
        }
        Utf8 | LargeUtf8 | Utf8View => Kind::String,
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Kind::Binary,
        Date32 | Date64 => Kind::Date,
        Timestamp(_, Some(_)) => Kind::Timestamp,
        Timestamp(_, None) => Kind::TimestampNtz,
        Dictionary(_, values) => return type_json(values, path, depth),
        RunEndEncoded(_, values) => return type_json(values.data_type(), path, depth),
        Struct(fields) => return struct_json(fields.iter(), path, depth + 1),
        List(item)
        | LargeList(item)
        | ListView(item)
        | LargeListView(item)
        | FixedSizeList(item, _) => {
            return Ok(json!({
                "type": "array",
                "elementType": within(item, "element")?,
                "containsNull": item.is_nullable(),
            }));
        }
        Map(entries, _) => {
            let Struct(pair) = entries.data_type() else {
                return Err(unsupported());
            };
            let [key, value] = &pair[..] else {
                return Err(unsupported());
            };
            return Ok(json!({
                "type": "map",
                "keyType": within(key, "key")?,
                "valueType": within(value, "value")?,
                "valueContainsNull": value.is_nullable(),
            }));
        }
        Null | Time32(_) | Time64(_) | Duration(_) | Interval(_) | Union(..) => {
            return Err(unsupported());
        }
    };
    Ok(kind.to_string().into())
}
