//! Takes over what an object exports by Arrow's PyCapsule interface: a table, or one column, whole or in chunks.
//!
//! Arrow's own reader of streams takes only tables, and drops the nulls of whole rows.
#![allow(unsafe_code, reason = "Arrow's C data interface")]

use std::ffi::{CStr, c_int};
use std::iter::{from_fn, once};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema, from_ffi_and_data_type};
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{Array, ArrayRef, NullArray, StructArray, make_array};
use arrow_schema::{ArrowError, DataType, Field, FieldRef, Fields};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;

use crate::errors::InvalidError;
use crate::options::Argument;

pub(crate) const SCHEMA: &CStr = c"arrow_schema";
pub(crate) const ARRAY: &CStr = c"arrow_array";
pub(crate) const STREAM: &CStr = c"arrow_array_stream";

pub(crate) fn invalid(error: ArrowError) -> PyErr {
    InvalidError::new_err(format!("the Arrow data can't be used: {error}"))
}

/// An iterator over the parts of a table. A row that is null masks whatever its columns have.
pub(crate) struct Frames {
    arrays: Box<dyn Iterator<Item = Result<FFI_ArrowArray, ArrowError>> + Send>,
    fields: Fields,
    /// Whether the arrays are structs, or else the only column.
    is_table: bool,
}

impl Frames {
    /// What is no table becomes the column `name`.
    pub(crate) fn import(value: &Bound<'_, PyAny>, name: &str) -> PyResult<Self> {
        if let Some(export) = value.getattr_opt("__arrow_c_array__")? {
            let (schema, array): (Bound<'_, PyCapsule>, Bound<'_, PyCapsule>) = export.call0()?.extract()?;
            let (schema_at, array_at) =
                (schema.pointer_checked(Some(SCHEMA))?, array.pointer_checked(Some(ARRAY))?);
            // SAFETY: the names of the capsules promise these structs, and the capsules outlive their use.
            let (schema, array) =
                unsafe { (schema_at.cast().as_ref(), FFI_ArrowArray::from_raw(array_at.cast().as_ptr())) };
            return Self::new(schema, once(Ok(array)), name);
        }
        let Some(export) = value.getattr_opt("__arrow_c_stream__")? else {
            return Err(Argument { name: "batch", value }.wrong_type("an Arrow table, record batch or array"));
        };
        let capsule = export.call0()?.cast_into::<PyCapsule>()?;
        let stream_at = capsule.pointer_checked(Some(STREAM))?;
        // SAFETY: the same.
        let mut stream = Stream(unsafe { FFI_ArrowArrayStream::from_raw(stream_at.cast().as_ptr()) });
        let schema = stream.get(stream.0.get_schema, FFI_ArrowSchema::empty()).map_err(invalid)?;
        let next = move || {
            let array = stream.get(stream.0.get_next, FFI_ArrowArray::empty());
            array.map(|array| (!array.is_released()).then_some(array)).transpose()
        };
        Self::new(&schema, from_fn(next).fuse(), name)
    }

    fn new(
        schema: &FFI_ArrowSchema,
        arrays: impl Iterator<Item = Result<FFI_ArrowArray, ArrowError>> + Send + 'static,
        name: &str,
    ) -> PyResult<Self> {
        let nullable = |field: &FieldRef| Field::clone(field).with_nullable(true);
        let (fields, is_table) = match DataType::try_from(schema).map_err(invalid)? {
            DataType::Struct(fields) => (fields.iter().map(nullable).collect(), true),
            kind => (vec![Field::new(name, kind, true)].into(), false),
        };
        Ok(Self { arrays: Box::new(arrays), fields, is_table })
    }

    pub(crate) fn fields(&self) -> &Fields {
        &self.fields
    }

    fn read(&self, array: FFI_ArrowArray) -> Result<StructArray, ArrowError> {
        let readable: Fields = self.fields.iter().map(readable).collect();
        let kind = if self.is_table { DataType::Struct(readable) } else { readable[0].data_type().clone() };
        // SAFETY: the exporter promises that its arrays have the layout of its schema.
        let array = make_array(unsafe { from_ffi_and_data_type(array, kind) }?);
        let (columns, nulls) = match self.is_table {
            true => (array.as_struct().columns(), array.nulls().cloned()),
            false => (std::slice::from_ref(&array), None),
        };
        let restored = |(field, column): (&FieldRef, &ArrayRef)| match field.data_type() {
            DataType::Null => Arc::new(NullArray::new(column.len())),
            _ => column.clone(),
        };
        let columns = self.fields.iter().zip(columns).map(restored).collect();
        StructArray::try_new_with_length(self.fields.clone(), columns, nulls, array.len())
    }
}

/// polars gives a column of the type Null a validity buffer, which Arrow refuses. An empty struct may have one or none.
fn readable(field: &FieldRef) -> FieldRef {
    match field.data_type() {
        DataType::Null => Arc::new(Field::new_struct(field.name(), Fields::empty(), true)),
        _ => field.clone(),
    }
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
    /// Has one of the stream's own functions fill `value`.
    fn get<T>(&mut self, getter: Getter<T>, mut value: T) -> Result<T, ArrowError> {
        let (Some(getter), Some(_)) = (getter, self.0.release) else {
            return Err(ArrowError::CDataInterface("the stream was read before".into()));
        };
        // SAFETY: the stream isn't released, and the text of its error lives until its next call.
        unsafe {
            let code = getter(&mut self.0, &mut value);
            if code == 0 {
                return Ok(value);
            }
            Err(ArrowError::CDataInterface(match self.0.get_last_error.map(|get| get(&mut self.0)) {
                Some(text) if !text.is_null() => CStr::from_ptr(text).to_string_lossy().into_owned(),
                _ => std::io::Error::from_raw_os_error(code).to_string(),
            }))
        }
    }
}
