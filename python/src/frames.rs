//! Imports a table or a single column from a Python object, through Arrow's PyCapsule interface.
//! The data may be one array or a stream of chunks.
//!
//! Arrow's stream reader isn't used, because it accepts only tables, and loses the information that
//! a whole row is null.
#![allow(unsafe_code, reason = "Arrow's C data interface")]

use std::ffi::{CStr, c_int, c_void};
use std::iter::{from_fn, once};

use arrow_array::cast::AsArray;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema, from_ffi_and_data_type};
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{StructArray, make_array};
use arrow_data::ArrayData;
use arrow_schema::{ArrowError, DataType, Field, FieldRef, Fields};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use s3mq_queue::rows::{MAX_DEPTH, Schema};

use crate::column_types::{Exporter, TypesByName, UnusableFrame, check_index, types_by_name};
use crate::errors::InvalidError;
use crate::options::Argument;

pub(crate) const SCHEMA: &CStr = c"arrow_schema";
pub(crate) const ARRAY: &CStr = c"arrow_array";
pub(crate) const STREAM: &CStr = c"arrow_array_stream";
/// The format of a struct in Arrow's C interface.
const STRUCT: &str = "+s";

pub(crate) const DATA: &str = "data";
pub(crate) const KEY: &str = "key";

pub(crate) fn invalid(error: ArrowError) -> PyErr {
    InvalidError::new_err(format!("the Arrow data can't be used: {error}"))
}

/// The columns of an object that has `__arrow_c_schema__`; `None` for any other object.
pub(crate) fn import_schema(value: &Bound<'_, PyAny>) -> PyResult<Option<Fields>> {
    let Some(export) = value.getattr_opt("__arrow_c_schema__")? else {
        return Ok(None);
    };
    let capsule = export.call0()?.cast_into::<PyCapsule>()?;
    // SAFETY: the name of the capsule promises this struct, and the capsule outlives its use.
    let schema = unsafe { capsule.pointer_checked(Some(SCHEMA))?.cast().as_ref() };
    check_depth(schema)?;
    if schema.format() != STRUCT {
        return Ok(None);
    }
    check_rows(Exporter::of(value)?, schema, &Fields::empty())?;
    Ok(Some(
        arrow_schema::Schema::try_from(schema)
            .map_err(invalid)?
            .fields,
    ))
}

/// Checks the types of a frame for a table of rows with these columns.
fn check_rows(
    exporter: Exporter,
    frame: &FFI_ArrowSchema,
    table: &Fields,
) -> Result<(), UnusableFrame> {
    if frame.format() != STRUCT {
        return Err(UnusableFrame(
            "the table has rows, so the batch must be a table, not one column".to_owned(),
        ));
    }
    let table = types_by_name(table);
    for column in frame.children() {
        exporter.check(column.name().unwrap_or_default(), column, &table)?;
    }
    check_index(frame)
}

/// Checks the types of a frame's columns `data` and `key`, which are all that a table of bytes
/// stores.
fn check_bytes(exporter: Exporter, frame: &FFI_ArrowSchema) -> Result<(), UnusableFrame> {
    let table = TypesByName::from([(KEY, &DataType::Utf8)]);
    if frame.format() != STRUCT {
        return exporter.check(DATA, frame, &table);
    }
    for column in frame.children() {
        if let Some(name @ (DATA | KEY)) = column.name() {
            exporter.check(name, column, &table)?;
        }
    }
    Ok(())
}

/// Refuses a schema that is nested too deeply, because importing it would overflow the stack.
fn check_depth(schema: &FFI_ArrowSchema) -> PyResult<()> {
    fn fits(schema: &FFI_ArrowSchema, levels: usize) -> bool {
        levels > 0
            && schema
                .children()
                .chain(schema.dictionary())
                .all(|child| fits(child, levels - 1))
    }
    // In Arrow, each map takes two levels. The 3 extra levels are the table's struct, and a
    // dictionary with its values at the leaf.
    if !fits(schema, 2 * MAX_DEPTH + 3) {
        return Err(InvalidError::new_err(format!(
            "a column is nested more than {MAX_DEPTH} levels deep"
        )));
    }
    Ok(())
}

/// An iterator over the chunks of an imported frame, as struct arrays. If a row is null, the values
/// in its columns must be ignored.
pub(crate) struct Frames {
    arrays: Box<dyn Iterator<Item = Result<FFI_ArrowArray, ArrowError>> + Send>,
    fields: Fields,
    /// Whether each array is a struct of columns. Otherwise it is a single column.
    is_table: bool,
}

impl Frames {
    /// Imports an object's Arrow data. `table` is the schema of a table of rows. For a table of
    /// bytes, a single column becomes the column `data`.
    pub(crate) fn import(value: &Bound<'_, PyAny>, table: Option<&Schema>) -> PyResult<Self> {
        let exporter = Exporter::of(value)?;
        if let Some(export) = value.getattr_opt("__arrow_c_array__")? {
            let (schema, array): (Bound<'_, PyCapsule>, Bound<'_, PyCapsule>) =
                export.call0()?.extract()?;
            let schema_at = schema.pointer_checked(Some(SCHEMA))?;
            let array_at = array.pointer_checked(Some(ARRAY))?;
            // SAFETY: the names of the capsules promise these structs, and the capsules outlive
            // their use.
            let (schema, array) = unsafe {
                (
                    schema_at.cast().as_ref(),
                    FFI_ArrowArray::from_raw(array_at.cast().as_ptr()),
                )
            };
            return Self::new(schema, once(Ok(array)), exporter, table);
        }
        let Some(export) = value.getattr_opt("__arrow_c_stream__")? else {
            return Err(
                Argument::new("batch", value).wrong_type("an Arrow table, record batch or array")
            );
        };
        let capsule = export.call0()?.cast_into::<PyCapsule>()?;
        let stream_at = capsule.pointer_checked(Some(STREAM))?;
        // SAFETY: the name of the capsule promises this struct, and the capsule outlives its use.
        let mut stream =
            Stream(unsafe { FFI_ArrowArrayStream::from_raw(stream_at.cast().as_ptr()) });
        let schema = stream
            .get(stream.0.get_schema(), FFI_ArrowSchema::empty())
            .map_err(invalid)?;
        let arrays = from_fn(move || stream.next_array().transpose()).fuse();
        Self::new(&schema, arrays, exporter, table)
    }

    fn new(
        schema: &FFI_ArrowSchema,
        arrays: impl Iterator<Item = Result<FFI_ArrowArray, ArrowError>> + Send + 'static,
        exporter: Exporter,
        table: Option<&Schema>,
    ) -> PyResult<Self> {
        check_depth(schema)?;
        match table {
            Some(table) => check_rows(exporter, schema, table.arrow().fields())?,
            None => check_bytes(exporter, schema)?,
        }

        let nullable = |field: &FieldRef| Field::clone(field).with_nullable(true);
        let (fields, is_table) = match DataType::try_from(schema).map_err(invalid)? {
            DataType::Struct(fields) => (fields.iter().map(nullable).collect(), true),
            kind => (vec![Field::new(DATA, kind, true)].into(), false),
        };
        Ok(Self {
            arrays: Box::new(arrays),
            fields,
            is_table,
        })
    }

    /// Checks the types again for a table that has got more columns.
    pub(crate) fn check_for(&self, table: &Schema) -> Result<(), UnusableFrame> {
        let frame = FFI_ArrowSchema::try_from(DataType::Struct(self.fields.clone()))
            .map_err(|error| UnusableFrame(error.to_string()))?;
        check_rows(Exporter::Other, &frame, table.arrow().fields())
    }

    pub(crate) fn fields(&self) -> &Fields {
        &self.fields
    }

    fn read(&self, mut array: FFI_ArrowArray) -> Result<StructArray, ArrowError> {
        let kind = if self.is_table {
            DataType::Struct(self.fields.clone())
        } else {
            self.fields[0].data_type().clone()
        };
        hide_buffers_of_nulls(&mut array, &kind);
        // SAFETY: the exporter promises that its arrays have the layout of its schema.
        let data = unsafe { from_ffi_and_data_type(array, kind) }?;
        let array = make_array(slice(&data, 0, data.len()));
        if self.is_table {
            Ok(array.as_struct().clone())
        } else {
            StructArray::try_new(self.fields.clone(), vec![array], None)
        }
    }
}

/// The first fields of `ArrowArray` in Arrow's C data interface. `FFI_ArrowArray` is that struct,
/// but keeps its fields private.
#[repr(C)]
struct ArrayFields {
    length: i64,
    null_count: i64,
    offset: i64,
    n_buffers: i64,
    n_children: i64,
    buffers: *mut *const c_void,
    children: *mut *mut FFI_ArrowArray,
}

/// Hides the buffers of all arrays of the type Null. polars exports a validity buffer for them,
/// which Arrow refuses to import.
fn hide_buffers_of_nulls(array: &mut FFI_ArrowArray, kind: &DataType) {
    use DataType::*;
    // SAFETY: the C data interface fixes the layout of both structs.
    let array = unsafe { &mut *std::ptr::from_mut(array).cast::<ArrayFields>() };
    let children = match kind {
        Null => {
            array.n_buffers = 0;
            return;
        }
        Struct(fields) => &fields[..],
        List(item) | LargeList(item) | FixedSizeList(item, _) | Map(item, _) => {
            std::slice::from_ref(item)
        }
        _ => return,
    };
    for (index, child) in children.iter().enumerate().take(array.n_children as usize) {
        // SAFETY: `index` is below the array's number of children, and we own the array with its
        // children.
        hide_buffers_of_nulls(
            unsafe { &mut **array.children.add(index) },
            child.data_type(),
        );
    }
}

/// Slices an array, and pushes the offsets of structs and fixed-size lists down to their children.
/// Otherwise Arrow would apply an offset twice to a nested struct, and panic.
fn slice(data: &ArrayData, start: usize, len: usize) -> ArrayData {
    let offset = data.offset() + start;
    let items_per_row = match data.data_type() {
        DataType::Struct(_) => Some(1),
        DataType::FixedSizeList(_, size) => Some(*size as usize),
        _ => None,
    };
    let children = data.child_data().iter().map(|child| match items_per_row {
        Some(items) => slice(child, offset * items, len * items),
        None => slice(child, 0, child.len()),
    });
    let sliced = ArrayData::builder(data.data_type().clone())
        .len(len)
        .offset(if items_per_row.is_some() { 0 } else { offset })
        .nulls(data.nulls().map(|nulls| nulls.slice(start, len)))
        .buffers(data.buffers().to_vec())
        .child_data(children.collect());
    // SAFETY: the slice has the same buffers, and spans no more of them.
    unsafe { sliced.build_unchecked() }
}

impl Iterator for Frames {
    type Item = Result<StructArray, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.arrays.next()?.and_then(|array| self.read(array)))
    }
}

struct Stream(FFI_ArrowArrayStream);

type Getter<T> = Option<unsafe extern "C" fn(*mut FFI_ArrowArrayStream, *mut T) -> c_int>;

impl Stream {
    /// The next array; `None` at the end, which the stream marks with a released array.
    fn next_array(&mut self) -> Result<Option<FFI_ArrowArray>, ArrowError> {
        let array = self.get(self.0.get_next(), FFI_ArrowArray::empty())?;
        if array.is_released() {
            return Ok(None);
        }
        Ok(Some(array))
    }

    /// Calls the stream's C callback `getter`, which fills in `value`.
    fn get<T>(&mut self, getter: Getter<T>, mut value: T) -> Result<T, ArrowError> {
        let (Some(getter), Some(_)) = (getter, self.0.release()) else {
            return Err(ArrowError::CDataInterface(
                "the stream was read before".into(),
            ));
        };
        // SAFETY: the stream isn't released, and the text of its error lives until its next call.
        unsafe {
            let code = getter(&mut self.0, &mut value);
            if code == 0 {
                return Ok(value);
            }
            Err(ArrowError::CDataInterface(
                match self.0.get_last_error().map(|get| get(&mut self.0)) {
                    Some(text) if !text.is_null() => {
                        CStr::from_ptr(text).to_string_lossy().into_owned()
                    }
                    _ => std::io::Error::from_raw_os_error(code).to_string(),
                },
            ))
        }
    }
}
