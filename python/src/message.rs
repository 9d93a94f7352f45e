//! Received messages. `Message` and `Batch` have no Python wrappers, so their doc comments are the
//! docstrings that users see.

use std::borrow::Cow;
use std::time::SystemTime;

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyCapsule, PyInt, PyString, PyType};
use s3mq_queue::rows::Value;
use s3mq_queue::{MessageBatch, Receipt};

use crate::arrow::{Columns, Content};
use crate::consumer::Closed;
use crate::errors::{ClosedError, InvalidError, exception};
use crate::options::Argument;
use crate::runtime::Local;
use crate::values::to_python;

/// A wrapper that converts to Python's `s3mq.Position`.
pub(crate) struct Position(pub s3mq_queue::Position);

impl<'py> IntoPyObject<'py> for Position {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        static CLASS: PyOnceLock<Py<PyType>> = PyOnceLock::new();
        CLASS.import(py, "s3mq._types", "Position")?.call1((
            self.0.version,
            self.0.file,
            self.0.message,
        ))
    }
}

/// Returns `receipt` for an `ack` or a `bury`. Fails if the subscription was closed before the
/// message was settled, since the call would silently have no effect.
fn usable_receipt<'a>(receipt: &'a Receipt, closed: &Closed, call: &str) -> PyResult<&'a Receipt> {
    if closed.get() && receipt.is_open() {
        let problem = format!(
            "the subscription is closed, so the message will be delivered again; call {call} \
             before closing"
        );
        return Err(ClosedError::new_err(problem));
    }
    Ok(receipt)
}

fn nack(receipt: &Receipt, delay: Option<&Bound<'_, PyAny>>) -> PyResult<()> {
    match delay {
        None => receipt.nack(),
        Some(value) => receipt.nack_after(Argument::new("delay", value).duration()?),
    }
    Ok(())
}

/// Converts the reason for dead-lettering a message. Lone surrogates, which an error about a file
/// name may contain, are replaced so that they can't make the call fail.
fn reason_text<'a>(value: &'a Bound<'_, PyAny>) -> PyResult<Cow<'a, str>> {
    let text = value
        .cast::<PyString>()
        .map_err(|_| Argument::new("reason", value).wrong_type("a str"))?;
    Ok(text.to_string_lossy())
}

fn indexes(rows: &Bound<'_, PyAny>) -> PyResult<Vec<usize>> {
    let rows = rows
        .try_iter()
        .map_err(|_| Argument::new("rows", rows).wrong_type("an iterable of ints"))?;
    rows.map(|row| row_index(row?)).collect()
}

/// Converts an int, or an integer of NumPy or Arrow, which has `__index__`.
fn row_index(mut row: Bound<'_, PyAny>) -> PyResult<usize> {
    if !row.is_instance_of::<PyInt>()
        && let Ok(index) = row.call_method0("__index__")
    {
        row = index;
    }
    Argument::new("a row", &row).integer()
}

fn no_rows() -> PyErr {
    InvalidError::new_err("the table has bytes, not rows; use `data`")
}

/// A received message. If it comes from a subscription and is garbage collected before `ack`, it
/// counts as refused.
#[pyclass(frozen, module = "s3mq")]
pub(crate) struct Message {
    message: Local<s3mq_queue::Message>,
    closed: Closed,
}

impl Message {
    pub(crate) fn new(message: s3mq_queue::Message, closed: Closed) -> Self {
        Self {
            message: Local::new(message),
            closed,
        }
    }
}

#[pymethods]
impl Message {
    /// The message's content. For a row, this is the row's JSON.
    #[getter]
    fn data(&self) -> &[u8] {
        self.message.read().data()
    }

    /// A new dict with the row's columns. Raises InvalidError if the table has bytes.
    #[getter]
    fn row<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        to_python(py, &self.message.read().row().ok_or_else(no_rows)?)
    }

    /// The message's key, or None.
    #[getter]
    fn key(&self) -> Option<&str> {
        self.message.read().key()
    }

    /// The message's place in the table, which is the same in every delivery.
    #[getter]
    fn position(&self) -> Position {
        Position(self.message.read().position())
    }

    /// When the message was committed, by its writer's clock; None if the log doesn't say.
    #[getter]
    fn commit_time(&self) -> Option<SystemTime> {
        self.message.read().commit_time()
    }

    /// How often the subscription has delivered this message before. After a crash, the count may
    /// be one too low. With `max_redeliveries`, deliveries that an orderly stop cut off don't
    /// count.
    #[getter]
    fn redeliveries(&self) -> u32 {
        self.message.read().redeliveries()
    }

    /// A fencing token, which grows when another consumer of its subscription takes over.
    #[getter]
    fn generation(&self) -> u64 {
        self.message.read().generation()
    }

    /// Which subscription gave up on this message, and why. None unless the message comes from
    /// `Queue.dead_letters`.
    #[getter]
    fn dead_letter<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let Some(dead) = self.message.read().dead_letter() else {
            return Ok(None);
        };
        let fields = (
            &dead.subscription,
            Position(dead.position),
            dead.deliveries,
            &dead.reason,
        );
        py.import("s3mq._types")?
            .call_method1("DeadLetter", fields)
            .map(Some)
    }

    /// Acknowledges the message, without waiting. The acknowledgement is durable after the
    /// subscription's next `ack_interval`, `flush` or `close`.
    ///
    /// Only the first `ack`, `nack` or `bury` of a message counts. Without a subscription, they do
    /// nothing. Raises ClosedError if the subscription was closed first.
    fn ack(&self) -> PyResult<()> {
        usable_receipt(self.message.get()?.receipt(), &self.closed, "ack")?.ack();
        Ok(())
    }

    /// Refuses the message. It is delivered again after `delay` or the subscription's `nack_delay`,
    /// or to the next consumer.
    ///
    /// Later messages of its key wait for it, except with "shared". With "exclusive" and
    /// "failover", the messages without a key count as one key.
    #[pyo3(signature = (delay = None))]
    fn nack(&self, delay: Option<&Bound<'_, PyAny>>) -> PyResult<()> {
        nack(self.message.get()?.receipt(), delay)
    }

    /// Moves the message to `Queue.dead_letters` with the first 16 KiB of `reason`, and then
    /// acknowledges it.
    ///
    /// The call doesn't wait. The move is durable after the subscription's next `flush` or `close`.
    fn bury(&self, reason: &Bound<'_, PyAny>) -> PyResult<()> {
        usable_receipt(self.message.get()?.receipt(), &self.closed, "bury")?
            .bury(&reason_text(reason)?);
        Ok(())
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        let key = self.key().into_pyobject(py)?;
        let position = self.position().into_pyobject(py)?;
        Ok(format!(
            "<s3mq.Message of {} bytes, key={key:?}, at {position:?}>",
            self.data().len()
        ))
    }
}

/// One or more messages of a data file, which are acknowledged together.
///
/// A batch has Arrow's PyCapsule interface, with the columns of a table of rows, or else `key` and
/// `data`: `pyarrow.record_batch(batch)` and `polars.DataFrame(batch)` take it without a copy.
#[pyclass(frozen, module = "s3mq")]
pub(crate) struct Batch {
    columns: Columns,
    position: s3mq_queue::Position,
    /// When the messages were committed, by their writer's clock; None if the log doesn't say.
    #[pyo3(get)]
    commit_time: Option<SystemTime>,
    /// How often the subscription has delivered these messages before.
    #[pyo3(get)]
    redeliveries: u32,
    /// A fencing token; see `Message.generation`.
    #[pyo3(get)]
    generation: u64,
    receipt: Local<Receipt>,
    closed: Closed,
}

impl Batch {
    /// Extracts the messages and releases `batch`, so that a batch that Python keeps doesn't count
    /// against the consumer's memory budget.
    pub(crate) fn new(batch: MessageBatch, closed: Closed) -> Self {
        Self {
            columns: Columns::of(&batch),
            position: batch.position(),
            commit_time: batch.commit_time(),
            redeliveries: batch.redeliveries(),
            generation: batch.generation(),
            receipt: Local::new(batch.into_receipt()),
            closed,
        }
    }
}

#[pymethods]
impl Batch {
    /// A new list with the content of each message; for a row, its JSON.
    #[getter]
    fn data(&self) -> Vec<Cow<'_, [u8]>> {
        (0..self.__len__())
            .map(|index| self.columns.content.data(index))
            .collect()
    }

    /// A new list with a dict for each row. Raises InvalidError if the table has bytes.
    #[getter]
    fn rows<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let Content::Rows(rows) = &self.columns.content else {
            return Err(no_rows());
        };
        (0..rows.num_rows())
            .map(|row| to_python(py, &Value::from_row(rows, row)))
            .collect()
    }

    /// A new list with the key of each message.
    #[getter]
    fn key(&self) -> Vec<Option<&str>> {
        self.columns.keys.iter().collect()
    }

    /// The place of the first message in the table.
    #[getter]
    fn position(&self) -> Position {
        Position(self.position)
    }

    /// Acknowledges all messages of the batch; see `Message.ack`.
    fn ack(&self) -> PyResult<()> {
        usable_receipt(self.receipt.get()?, &self.closed, "ack")?.ack();
        Ok(())
    }

    /// Refuses all messages of the batch; see `Message.nack`. With `max_redeliveries` they come
    /// again in smaller batches.
    #[pyo3(signature = (delay = None))]
    fn nack(&self, delay: Option<&Bound<'_, PyAny>>) -> PyResult<()> {
        nack(self.receipt.get()?, delay)
    }

    /// Refuses the messages with these indexes, each by itself. A later `ack` or `nack` applies to
    /// the other messages.
    fn nack_rows(&self, rows: &Bound<'_, PyAny>) -> PyResult<()> {
        self.receipt
            .get()?
            .nack_rows(indexes(rows)?)
            .map_err(exception)
    }

    /// Buries all messages of the batch; see `Message.bury`.
    fn bury(&self, reason: &Bound<'_, PyAny>) -> PyResult<()> {
        usable_receipt(self.receipt.get()?, &self.closed, "bury")?.bury(&reason_text(reason)?);
        Ok(())
    }

    /// Like `nack_rows`, but moves the messages to `Queue.dead_letters`.
    fn bury_rows(&self, rows: &Bound<'_, PyAny>, reason: &Bound<'_, PyAny>) -> PyResult<()> {
        let rows = indexes(rows)?;
        let reason = reason_text(reason)?;
        usable_receipt(self.receipt.get()?, &self.closed, "bury")?
            .bury_rows(rows, &reason)
            .map_err(exception)
    }

    fn __len__(&self) -> usize {
        self.columns.content.len()
    }

    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_array__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<(Bound<'py, PyCapsule>, Bound<'py, PyCapsule>)> {
        // The PyCapsule interface allows ignoring the requested schema. The caller then casts the
        // data itself.
        drop(requested_schema);
        self.columns.export_array(py)
    }

    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        drop(requested_schema);
        self.columns.export_stream(py)
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        Ok(format!(
            "<s3mq.Batch of {} messages, at {:?}>",
            self.__len__(),
            self.position().into_pyobject(py)?
        ))
    }
}
