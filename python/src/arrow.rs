//! Imports and exports batches through Arrow's PyCapsule interface, which needs no Arrow library in
//! Python.

use std::borrow::Cow;
use std::sync::{Arc, Weak};

use arrow_array::builder::{LargeBinaryBuilder, LargeStringBuilder};
use arrow_array::ffi::to_ffi;
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{
    Array, ArrayRef, LargeBinaryArray, LargeStringArray, RecordBatch, RecordBatchIterator,
    StructArray,
};
use arrow_schema::Fields;
use parking_lot::Mutex;
use pyo3::exceptions::{PyKeyboardInterrupt, PyMemoryError};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use s3mq_queue::rows::{RowError, write_json};
use s3mq_queue::{Confirmation, Error, MessageBatch, QueueProducer, Schema};

use crate::binary::{has_bytes, large_binary};
use crate::errors::InvalidError;
use crate::frames::{ARRAY, DATA, Frames, KEY, SCHEMA, STREAM, invalid};
use crate::runtime::runtime;

/// The payloads of messages that were received or are to be sent. Bytes use Arrow's large type,
/// whose 64-bit offsets can't overflow.
#[derive(Clone)]
pub(crate) enum Content {
    Bytes(LargeBinaryArray),
    /// Rows that have been converted to their table's schema. A large frame to be sent is only
    /// validated, and is converted while it is sent.
    Rows(RecordBatch),
}

impl Content {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Bytes(data) => data.len(),
            Self::Rows(rows) => rows.num_rows(),
        }
    }

    /// The bytes of a message, or the JSON of a row.
    pub(crate) fn data(&self, index: usize) -> Cow<'_, [u8]> {
        match self {
            Self::Bytes(data) => data.value(index).into(),
            Self::Rows(rows) => {
                let mut json = Vec::new();
                write_json(rows, index, &mut json);
                json.into()
            }
        }
    }
}

/// Received messages.
pub(crate) struct Columns {
    pub keys: LargeStringArray,
    pub content: Content,
}

impl Columns {
    pub(crate) fn of(batch: &MessageBatch) -> Self {
        let mut keys = LargeStringBuilder::with_capacity(batch.len(), 0);
        keys.extend(batch.keys());
        Self {
            keys: keys.finish(),
            content: match batch.rows() {
                Some(rows) => Content::Rows(rows),
                None => Content::Bytes(copy_data(batch)),
            },
        }
    }

    fn record_batch(&self) -> PyResult<RecordBatch> {
        let (keys, data): (ArrayRef, ArrayRef) = match &self.content {
            Content::Bytes(data) => (Arc::new(self.keys.clone()), Arc::new(data.clone())),
            Content::Rows(rows) => return Ok(rows.clone()),
        };
        RecordBatch::try_from_iter_with_nullable([(KEY, keys, true), (DATA, data, false)])
            .map_err(invalid)
    }

    pub(crate) fn export_array<'py>(
        &self,
        py: Python<'py>,
    ) -> PyResult<(Bound<'py, PyCapsule>, Bound<'py, PyCapsule>)> {
        let (array, schema) =
            to_ffi(&StructArray::from(self.record_batch()?).to_data()).map_err(invalid)?;
        Ok((
            PyCapsule::new_with_value(py, schema, SCHEMA)?,
            PyCapsule::new_with_value(py, array, ARRAY)?,
        ))
    }

    pub(crate) fn export_stream<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyCapsule>> {
        let batch = self.record_batch()?;
        let reader = RecordBatchIterator::new([Ok(batch.clone())], batch.schema());
        PyCapsule::new_with_value(py, FFI_ArrowArrayStream::new(Box::new(reader)), STREAM)
    }
}

/// Copies the bytes of a batch's messages into one array.
fn copy_data(batch: &MessageBatch) -> LargeBinaryArray {
    let total_bytes = batch.data().map(<[u8]>::len).sum();
    let mut data = LargeBinaryBuilder::with_capacity(batch.len(), total_bytes);
    for message in batch.data() {
        data.append_value(message);
    }
    data.finish()
}

/// Whether a column is an unnamed pandas index, which pandas exports with a filtered or sorted
/// frame.
fn is_unnamed_index(name: &str) -> bool {
    let level = name
        .strip_prefix("__index_level_")
        .and_then(|rest| rest.strip_suffix("__"));
    level.is_some_and(|level| level.parse::<usize>().is_ok())
}

/// Refuses any column other than `data` and `key`, which a table of bytes would drop, and refuses
/// duplicates.
fn check_names(fields: &Fields) -> Result<(), String> {
    for (index, field) in fields.iter().enumerate() {
        let name = field.name();
        if is_unnamed_index(name) {
            continue;
        }
        let is_known = name == DATA || name == KEY;
        let is_duplicate = fields.find(name).is_some_and(|(first, _)| first != index);
        if !is_known || is_duplicate {
            return Err(format!(
                "the column `{name}` would be lost, since the table was created for bytes; for \
                 rows, give `schema` to the producer of a new table, or else select \
                 `{DATA}` and, for keys, `{KEY}`"
            ));
        }
    }
    Ok(())
}

fn binary(name: &str, column: &ArrayRef) -> Result<LargeBinaryArray, String> {
    if !has_bytes(column.data_type()) {
        return Err(format!(
            "the column `{name}` is {}; cast it to binary or string",
            column.data_type()
        ));
    }
    large_binary(column).map_err(|error| format!("the column `{name}` can't be read: {error}"))
}

/// Converts the key column to strings. Bytes beneath a null needn't be UTF-8.
fn keys(column: &ArrayRef) -> Result<LargeStringArray, String> {
    let bytes = binary(KEY, column)?;
    let text = LargeStringArray::try_from_binary(bytes.clone()).or_else(|_| {
        bytes
            .iter()
            .map(|key| key.map(str::from_utf8).transpose())
            .collect()
    });
    text.map_err(|error| format!("the column `{KEY}` can't be read: {error}"))
}

/// Extracts the keys and payloads of a frame for a table of bytes. `before` is the number of rows
/// in earlier frames, for the row numbers in errors.
fn bytes(frame: &StructArray, before: usize) -> Result<Rows, String> {
    let data = frame
        .column_by_name(DATA)
        .ok_or_else(|| format!("the Arrow data has no column `{DATA}`"))?;
    let data = binary(DATA, data)?;
    // Keys that are all null may have any type: pandas makes them floats.
    let keys = frame
        .column_by_name(KEY)
        .filter(|keys| keys.logical_null_count() < keys.len());
    let keys = keys.map(self::keys).transpose()?;
    if frame.null_count() + data.null_count() > 0
        && let Some(row) = (0..data.len()).find(|&row| frame.is_null(row) || data.is_null(row))
    {
        return Err(format!(
            "`{DATA}` is null in row {}; drop or fill such rows",
            before + row
        ));
    }
    Ok(Rows {
        keys,
        content: Content::Bytes(data),
    })
}

/// Converts a frame to the table's schema. If the result would be too large, the frame is only
/// validated and returned unchanged. It is then converted in chunks while it is sent.
fn conform(frame: &RecordBatch, schema: &Schema) -> Result<RecordBatch, RowError> {
    schema
        .conform_frame_within(frame, QueueProducer::MAX_SEND_BYTES)
        .or_else(|_| check_in_parts(frame, schema).map(|()| frame.clone()))
}

fn check_in_parts(frame: &RecordBatch, schema: &Schema) -> Result<(), RowError> {
    const PART_BYTES: usize = 8 << 20;
    let mut checked = 0;
    loop {
        let rest = frame.slice(checked, frame.num_rows() - checked);
        let part = schema.conform_first_rows(&rest, PART_BYTES, QueueProducer::MAX_SEND_BYTES);
        checked += part.map_err(|error| error.after_rows(checked))?.num_rows();
        if checked == frame.num_rows() {
            return Ok(());
        }
    }
}

/// An iterator over the record batches of an Arrow object. It yields at least one.
#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct RecordBatches(Mutex<Reading>);

struct Reading {
    frames: Frames,
    /// The reference is weak, so that a traceback that holds this iterator doesn't keep the
    /// producer alive.
    producer: Weak<QueueProducer>,
    /// The table's schema; `None` for a table of bytes.
    schema: Option<Schema>,
    /// How many rows were yielded; `None` before the first batch.
    rows: Option<usize>,
}

impl Reading {
    fn next(&mut self) -> Result<Option<Rows>, String> {
        let frame = match self.frames.next() {
            Some(frame) => frame.map_err(|error| error.to_string())?,
            // An object without any batch yields an empty one.
            None if self.rows.is_none() => StructArray::new_null(self.frames.fields().clone(), 0),
            None => return Ok(None),
        };
        let before = self.rows.unwrap_or(0);
        let messages = match self.schema.clone() {
            None => bytes(&frame, before)?,
            Some(schema) => self.typed_rows(frame, before, schema)?,
        };
        self.rows = Some(before + messages.len());
        Ok(Some(messages))
    }

    /// Converts a frame for a table of rows. If the frame doesn't fit `schema` and the table has
    /// gained columns, retries with the table's newer schema.
    fn typed_rows(
        &mut self,
        frame: StructArray,
        before: usize,
        mut schema: Schema,
    ) -> Result<Rows, String> {
        if let Some(row) = frame
            .nulls()
            .and_then(|nulls| nulls.iter().position(|is_valid| !is_valid))
        {
            return Err(format!("row {} is null; drop such rows", before + row));
        }
        let frame = RecordBatch::from(frame);
        loop {
            let refusal = match conform(&frame, &schema) {
                Ok(rows) => {
                    return Ok(Rows {
                        keys: None,
                        content: Content::Rows(rows),
                    });
                }
                Err(refusal) => refusal,
            };
            let Some(newer) = self.newer_schema(&schema, &refusal) else {
                return Err(refusal.after_rows(before).to_string());
            };
            schema = newer;
            self.frames.check_for(&schema).map_err(|error| error.0)?;
            self.schema = Some(schema.clone());
        }
    }

    /// Asks the table for a schema with added columns. This blocks, so the GIL must not be held.
    fn newer_schema(&self, schema: &Schema, refusal: &RowError) -> Option<Schema> {
        let runtime = runtime().ok()?;
        let producer = self.producer.upgrade()?;
        runtime.block_on(producer.newer_schema(schema, refusal))
    }

    /// The exception for a batch that can't be read. It says how many rows were sent before.
    fn exception(&self, problem: &str) -> PyErr {
        // Arrow's stream interface reduces a Python generator's exception to text, so Ctrl-C has to
        // be recognized by the exception's name.
        if problem
            .lines()
            .any(|line| line.ends_with("KeyboardInterrupt"))
        {
            return PyKeyboardInterrupt::new_err(());
        }
        InvalidError::new_err(match self.rows {
            None | Some(0) => format!("{problem} (nothing was sent)"),
            Some(rows) => format!("{problem} (the first {rows} rows were sent)"),
        })
    }
}

/// Turns an error of pyarrow into `InvalidError`. pandas exports frames through pyarrow, which
/// raises its own errors, for example for complex numbers.
fn as_refusal(py: Python<'_>, error: PyErr) -> PyErr {
    let is_of_pyarrow = error
        .get_type(py)
        .module()
        .is_ok_and(|module| module == "pyarrow.lib");
    if !is_of_pyarrow || error.is_instance_of::<PyMemoryError>(py) {
        return error;
    }
    let refusal = InvalidError::new_err(format!(
        "the frame has no Arrow form (nothing was sent): {}",
        error.value(py)
    ));
    refusal.set_cause(py, Some(error));
    refusal
}

impl RecordBatches {
    pub(crate) fn new(batch: &Bound<'_, PyAny>, producer: &Arc<QueueProducer>) -> PyResult<Self> {
        let schema = producer.current_schema();
        let producer = Arc::downgrade(producer);
        let frames = Frames::import(batch, schema.as_ref())
            .map_err(|error| as_refusal(batch.py(), error))?;
        if schema.is_none() {
            check_names(frames.fields()).map_err(InvalidError::new_err)?;
        }
        Ok(Self(Mutex::new(Reading {
            frames,
            producer,
            schema,
            rows: None,
        })))
    }
}

#[pymethods]
impl RecordBatches {
    fn __iter__(this: Py<Self>) -> Py<Self> {
        this
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<Rows>> {
        py.detach(|| {
            let mut reading = self.0.lock();
            reading
                .next()
                .map_err(|problem| reading.exception(&problem))
        })
    }
}

/// Messages to send.
#[derive(Clone)]
#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Rows {
    keys: Option<LargeStringArray>,
    content: Content,
}

impl Rows {
    pub(crate) fn len(&self) -> usize {
        self.content.len()
    }

    fn key(&self, row: usize) -> Option<&str> {
        let keys = self.keys.as_ref()?;
        keys.is_valid(row).then(|| keys.value(row))
    }

    /// Sends some of the messages from index `first` on, and returns how many.
    pub(crate) async fn send_some(
        &self,
        first: usize,
        producer: &QueueProducer,
    ) -> Result<(usize, Confirmation), Error> {
        match &self.content {
            Content::Bytes(data) => {
                let messages = (first..data.len()).map(|row| (self.key(row), data.value(row)));
                producer.send_some(messages).await
            }
            Content::Rows(rows) => {
                producer
                    .send_some_rows(&rows.slice(first, rows.num_rows() - first))
                    .await
            }
        }
    }
}
