//! Batches in and out by Arrow's PyCapsule interface, which needs no Arrow library in Python.

use std::ffi::CStr;
use std::sync::Arc;

use arrow_array::builder::{LargeBinaryBuilder, LargeStringBuilder};
use arrow_array::cast::AsArray;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema, from_ffi, to_ffi};
use arrow_array::ffi_stream::{ArrowArrayStreamReader, FFI_ArrowArrayStream};
use arrow_array::{
    Array, ArrayRef, LargeBinaryArray, LargeStringArray, RecordBatch, RecordBatchIterator, RecordBatchReader,
    StructArray, make_array,
};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{ArrowError, DataType, Schema};
use parking_lot::Mutex;
use pyo3::exceptions::PyKeyboardInterrupt;
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use s3mq_queue::MessageBatch;

use crate::errors::InvalidError;
use crate::options::Argument;

const DATA: &str = "data";
const KEY: &str = "key";
const SCHEMA: &CStr = c"arrow_schema";
const ARRAY: &CStr = c"arrow_array";
const STREAM: &CStr = c"arrow_array_stream";

fn invalid(error: ArrowError) -> PyErr {
    InvalidError::new_err(format!("the Arrow data can't be used: {error}"))
}

/// Received messages. The types are the large ones, which no batch can overflow.
pub(crate) struct Columns {
    pub keys: LargeStringArray,
    pub data: LargeBinaryArray,
}

impl Columns {
    pub(crate) fn of(batch: &MessageBatch) -> Self {
        let mut data = LargeBinaryBuilder::with_capacity(batch.len(), batch.data().map(<[u8]>::len).sum());
        batch.data().for_each(|message| data.append_value(message));
        let mut keys = LargeStringBuilder::with_capacity(batch.len(), 0);
        keys.extend(batch.keys());
        Self { keys: keys.finish(), data: data.finish() }
    }

    fn record_batch(&self) -> PyResult<RecordBatch> {
        let (keys, data): (ArrayRef, ArrayRef) = (Arc::new(self.keys.clone()), Arc::new(self.data.clone()));
        RecordBatch::try_from_iter_with_nullable([(KEY, keys, true), (DATA, data, false)]).map_err(invalid)
    }

    pub(crate) fn export_array<'py>(
        &self,
        py: Python<'py>,
    ) -> PyResult<(Bound<'py, PyCapsule>, Bound<'py, PyCapsule>)> {
        let (array, schema) = to_ffi(&StructArray::from(self.record_batch()?).to_data()).map_err(invalid)?;
        Ok((PyCapsule::new_with_value(py, schema, SCHEMA)?, PyCapsule::new_with_value(py, array, ARRAY)?))
    }

    pub(crate) fn export_stream<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyCapsule>> {
        PyCapsule::new_with_value(py, FFI_ArrowArrayStream::new(only(self.record_batch()?)), STREAM)
    }
}

type Reader = Box<dyn RecordBatchReader + Send>;

fn only(batch: RecordBatch) -> Reader {
    let schema = batch.schema();
    Box::new(RecordBatchIterator::new([Ok(batch)], schema))
}

/// Takes over what an object exports.
#[allow(unsafe_code, reason = "Arrow's C data interface")]
fn import(value: &Bound<'_, PyAny>) -> PyResult<Reader> {
    if let Some(export) = value.getattr_opt("__arrow_c_array__")? {
        let (schema, array): (Bound<'_, PyCapsule>, Bound<'_, PyCapsule>) = export.call0()?.extract()?;
        let (schema_at, array_at) =
            (schema.pointer_checked(Some(SCHEMA))?, array.pointer_checked(Some(ARRAY))?);
        // SAFETY: the names of the capsules promise these structs, and the capsules outlive the block.
        let data = unsafe {
            from_ffi(
                FFI_ArrowArray::from_raw(array_at.cast().as_ptr()),
                schema_at.cast::<FFI_ArrowSchema>().as_ref(),
            )
        };
        let array = make_array(data.map_err(invalid)?);
        return match array.as_struct_opt() {
            Some(rows) if rows.null_count() == 0 => Ok(only(rows.into())),
            _ => RecordBatch::try_from_iter([(DATA, array)]).map(only).map_err(invalid),
        };
    }
    let Some(export) = value.getattr_opt("__arrow_c_stream__")? else {
        return Err(Argument { name: "batch", value }.wrong_type("an Arrow table, record batch or array"));
    };
    let stream = export.call0()?.cast_into::<PyCapsule>()?;
    let stream_at = stream.pointer_checked(Some(STREAM))?;
    // SAFETY: the same.
    let reader = unsafe { ArrowArrayStreamReader::from_raw(stream_at.cast().as_ptr()) };
    let no_table = |error| format!("the Arrow data must be a table with the column `{DATA}`: {error}");
    Ok(Box::new(reader.map_err(|error| InvalidError::new_err(no_table(error)))?))
}

/// Whether its values are bytes or text. Arrow would cast numbers too, to what nobody means.
fn has_bytes(kind: &DataType) -> bool {
    use DataType::*;
    match kind {
        Dictionary(_, values) => has_bytes(values),
        kind => {
            kind.is_string() || matches!(kind, Binary | LargeBinary | BinaryView | FixedSizeBinary(_) | Null)
        }
    }
}

fn check(schema: &Schema) -> Result<(), String> {
    for (index, field) in schema.fields().iter().enumerate() {
        let (name, kind) = (field.name(), field.data_type());
        if name != DATA && name != KEY || schema.index_of(name).ok() != Some(index) {
            return Err(format!("the column `{name}` would be lost; select `{DATA}` and, for keys, `{KEY}`"));
        }
        if !has_bytes(kind) {
            return Err(format!("the column `{name}` is {kind}; cast it to binary or string"));
        }
    }
    schema.index_of(DATA).map(drop).map_err(|_| format!("the Arrow data has no column `{DATA}`"))
}

/// An iterator over the record batches of an Arrow object. It yields at least one.
#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct RecordBatches(Mutex<Reading>);

struct Reading {
    reader: Reader,
    /// How many rows were yielded; `None` before the first batch.
    rows: Option<usize>,
}

impl Reading {
    fn next(&mut self) -> Result<Option<Rows>, String> {
        let empty = self.rows.is_none().then(|| RecordBatch::new_empty(self.reader.schema()));
        let Some(batch) = self.reader.next().transpose().map_err(|error| error.to_string())?.or(empty) else {
            return Ok(None);
        };
        let column = |name, kinds: &[DataType]| {
            let strictly = CastOptions { safe: false, ..CastOptions::default() };
            let cast = |column: &ArrayRef| {
                kinds
                    .iter()
                    .try_fold(column.clone(), |column, kind| cast_with_options(&column, kind, &strictly))
            };
            let cast = batch.column_by_name(name).map(cast).transpose();
            cast.map_err(|error| format!("the column `{name}` can't be read: {error}"))
        };
        // Not every binary type can be cast to text directly.
        let keys =
            column(KEY, &[DataType::LargeBinary, DataType::LargeUtf8])?.map(|keys| keys.as_string().clone());
        let data = column(DATA, &[DataType::LargeBinary])?.ok_or("a record batch lacks a column")?;
        let before = self.rows.unwrap_or(0);
        let nulls = data.nulls().filter(|nulls| nulls.null_count() > 0);
        if let Some(row) = nulls.and_then(|nulls| nulls.iter().position(|is_valid| !is_valid)) {
            return Err(format!("`{DATA}` is null in row {}; drop or fill such rows", before + row));
        }
        self.rows = Some(before + data.len());
        Ok(Some(Rows { keys, data: data.as_binary().clone() }))
    }
}

#[pymethods]
impl RecordBatches {
    #[new]
    fn new(batch: &Bound<'_, PyAny>) -> PyResult<Self> {
        let reader = import(batch)?;
        check(&reader.schema()).map_err(InvalidError::new_err)?;
        Ok(Self(Mutex::new(Reading { reader, rows: None })))
    }

    fn __iter__(this: Py<Self>) -> Py<Self> {
        this
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<Rows>> {
        py.detach(|| {
            let mut reading = self.0.lock();
            reading.next().map_err(|problem| match reading.rows {
                // Of a Python generator's exception, Arrow's interface passes on only the text.
                _ if problem.lines().any(|line| line.ends_with("KeyboardInterrupt")) => {
                    PyKeyboardInterrupt::new_err(())
                }
                None | Some(0) => InvalidError::new_err(format!("{problem} (nothing was sent)")),
                Some(rows) => InvalidError::new_err(format!("{problem} (the first {rows} rows were sent)")),
            })
        })
    }
}

/// Messages to send.
#[derive(Clone)]
#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Rows {
    keys: Option<LargeStringArray>,
    data: LargeBinaryArray,
}

impl Rows {
    pub(crate) fn len(&self) -> usize {
        self.data.len()
    }

    pub(crate) fn starting_at(&self, first: usize) -> impl Iterator<Item = (Option<&str>, &[u8])> + Clone {
        let key = |row| self.keys.as_ref().filter(|keys| keys.is_valid(row)).map(|keys| keys.value(row));
        (first..self.len()).map(move |row| (key(row), self.data.value(row)))
    }
}
