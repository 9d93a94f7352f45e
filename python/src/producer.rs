//! The binding of the queue's producer.

use std::borrow::Cow;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::{PyByteArray, PyBytes, PyDict, PyMapping, PyMemoryView, PyString};
use s3mq_queue::rows::Value;
use s3mq_queue::{Confirmation, QueueProducer};
use tokio::time::{Instant, timeout_at};

use crate::arrow::{RecordBatches, Rows};
use crate::call::Call;
use crate::errors::{InvalidError, exception};
use crate::metrics;
use crate::options::Argument;
use crate::runtime::Local;
use crate::sigterm::block_if_terminating;
use crate::values::from_python;

/// The producers that the program hasn't closed.
static OPEN: Mutex<Vec<Weak<QueueProducer>>> = Mutex::new(Vec::new());

/// The producers that are still closing, or whose closing has failed without the program's
/// knowledge.
static UNCONFIRMED: Mutex<Vec<Arc<QueueProducer>>> = Mutex::new(Vec::new());

/// How many messages would be lost without notice if the process ended now.
#[pyfunction]
pub(crate) fn unconfirmed_messages() -> u64 {
    let mut count = 0;
    for producer in UNCONFIRMED.lock().iter() {
        let metrics = producer.metrics();
        count += metrics.pending + metrics.failed;
    }
    count
}

fn confirm(producer: &Arc<QueueProducer>) {
    UNCONFIRMED
        .lock()
        .retain(|other| !Arc::ptr_eq(other, producer));
}

/// Makes a producer refuse new messages, and moves it to [`UNCONFIRMED`].
fn begin_closing(producer: &Arc<QueueProducer>) {
    let _ = producer.close().now_or_never();
    confirm(producer);
    UNCONFIRMED.lock().push(producer.clone());
    OPEN.lock()
        .retain(|other| other.as_ptr() != Arc::as_ptr(producer));
}

/// Closes all producers without waiting for maintenance. Returns how many messages aren't known to
/// be committed by the deadline, leaving out those that an earlier outage has made fail.
pub(crate) async fn close_all(deadline: Instant) -> u64 {
    let mut failed_earlier = 0;
    let open = OPEN.lock().clone();
    for producer in open.iter().filter_map(Weak::upgrade) {
        let is_running = producer.failed().now_or_never().is_none();
        if is_running {
            failed_earlier += producer.metrics().failed;
        }
        begin_closing(&producer);
    }
    let closing = UNCONFIRMED.lock().clone();
    for producer in &closing {
        producer.end_upkeep_within(Duration::ZERO);
    }
    let closed = join_all(closing.iter().map(|producer| producer.close()));
    let _ = timeout_at(deadline, closed).await;
    unconfirmed_messages().saturating_sub(failed_earlier)
}

#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Producer(Local<Arc<QueueProducer>>);

impl Producer {
    pub(crate) fn new(producer: QueueProducer) -> Self {
        let producer = Arc::new(producer);
        OPEN.lock().push(Arc::downgrade(&producer));
        Self(Local::new(producer))
    }
}

/// The content of a `str` as UTF-8, or of bytes; `None` for any other object.
pub(crate) fn content<'a>(value: &'a Bound<'_, PyAny>) -> PyResult<Option<Cow<'a, [u8]>>> {
    Ok(if let Ok(bytes) = value.cast::<PyBytes>() {
        Some(bytes.as_bytes().into())
    } else if let Ok(text) = value.cast::<PyString>() {
        Some(text.to_str()?.as_bytes().into())
    } else if value.is_instance_of::<PyByteArray>() || value.is_instance_of::<PyMemoryView>() {
        Some(PyByteArray::from(value)?.to_vec().into())
    } else {
        None
    })
}

fn bytes<'a>(name: &str, value: &'a Bound<'_, PyAny>) -> PyResult<Cow<'a, [u8]>> {
    content(value)?.ok_or_else(|| Argument::new(name, value).wrong_type("bytes or a str"))
}

fn text<'a>(key: &'a Bound<'_, PyAny>) -> PyResult<Cow<'a, str>> {
    if let Ok(text) = key.cast::<PyString>() {
        return Ok(text.to_str()?.into());
    }
    match String::from_utf8(bytes("key", key)?.into_owned()) {
        Ok(text) => Ok(text.into()),
        Err(_) => Err(InvalidError::new_err(
            "a key must be UTF-8; encode other bytes, for example with hex()",
        )),
    }
}

/// The arguments of `send`, converted from Python.
enum Message<'a> {
    /// A message's bytes or, for a table of rows, a row's JSON.
    Bytes {
        key: Option<Cow<'a, str>>,
        data: Cow<'a, [u8]>,
    },
    Row(Value<'static>),
}

impl<'a> Message<'a> {
    fn new(
        data: &'a Bound<'_, PyAny>,
        key: Option<&'a Bound<'_, PyAny>>,
        producer: &QueueProducer,
    ) -> PyResult<Self> {
        if producer.schema().is_some() {
            return Self::row(data, key);
        }
        if data.is_instance_of::<PyDict>() {
            return Err(PyTypeError::new_err(
                "data must be bytes or a str, not dict; rows need a table that was created with a \
                 `schema`",
            ));
        }
        Ok(Self::Bytes {
            data: bytes("data", data)?,
            key: key.map(text).transpose()?,
        })
    }

    /// A message for a table of rows.
    fn row(data: &'a Bound<'_, PyAny>, key: Option<&Bound<'_, PyAny>>) -> PyResult<Self> {
        if key.is_some() {
            Err(InvalidError::new_err(
                "a row has its key in a column; send it without one",
            ))
        } else if let Some(json) = content(data)? {
            Ok(Self::Bytes {
                data: json,
                key: None,
            })
        } else if data.is_instance_of::<PyMapping>() {
            from_python(data).map(Self::Row)
        } else {
            Err(Argument::new("a row", data).wrong_type("a dict or JSON"))
        }
    }

    fn into_owned(self) -> Message<'static> {
        match self {
            Self::Bytes { key, data } => Message::Bytes {
                key: key.map(|key| key.into_owned().into()),
                data: data.into_owned().into(),
            },
            Self::Row(row) => Message::Row(row),
        }
    }

    async fn send(&self, producer: &QueueProducer) -> PyResult<Commit> {
        Commit::of(match self {
            Self::Bytes { key, data } => producer.send_all([(key.as_deref(), &**data)]).await,
            Self::Row(row) => producer.send_row(row).await,
        })
    }
}

/// The state of sending rows in chunks. It outlives a cancelled future, so that a retry resumes at
/// the first unsent row.
struct SendingRows {
    producer: Arc<QueueProducer>,
    rows: Rows,
    progress: Mutex<Progress>,
}

struct Progress {
    sent_rows: usize,
    /// The confirmation of all that was sent so far, including earlier batches.
    confirmation: Option<Confirmation>,
}

impl SendingRows {
    async fn send_rest(self: Arc<Self>) -> PyResult<Commit> {
        loop {
            let first = self.progress.lock().sent_rows;
            let sent = self.rows.send_some(first, &self.producer).await;
            let (count, mut confirmation) = sent.map_err(exception)?;

            let mut progress = self.progress.lock();
            if let Some(earlier) = progress.confirmation.take() {
                confirmation = earlier.and(confirmation);
            }
            progress.sent_rows += count;
            if progress.sent_rows == self.rows.len() {
                return Ok(Commit(Local::new(confirmation)));
            }
            progress.confirmation = Some(confirmation);
        }
    }
}

#[pymethods]
impl Producer {
    /// Sends a message if that needs no waiting. Otherwise it sends nothing and returns `None`.
    fn try_send(
        &self,
        data: &Bound<'_, PyAny>,
        key: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Option<Commit>> {
        let producer = self.0.get()?;
        Message::new(data, key, producer)?
            .send(producer)
            .now_or_never()
            .transpose()
            .inspect_err(|_| block_if_terminating())
    }

    fn send(&self, data: &Bound<'_, PyAny>, key: Option<&Bound<'_, PyAny>>) -> PyResult<Call> {
        let producer = self.0.get()?.clone();
        let message = Message::new(data, key, &producer)?.into_owned();
        let sending = Arc::new((producer, message));
        Ok(Call::repeatable(move || {
            let sending = sending.clone();
            async move {
                let (producer, message) = &*sending;
                message.send(producer).await
            }
        }))
    }

    /// Returns an iterator over the chunks of an Arrow object, each validated for `send_rows`.
    fn split(&self, batch: &Bound<'_, PyAny>) -> PyResult<RecordBatches> {
        RecordBatches::new(batch, self.0.get()?)
    }

    /// Sends rows. The call's result is a `Commit` that covers both these rows and `earlier`.
    fn send_rows(&self, rows: &Rows, earlier: Option<&Commit>) -> PyResult<Call> {
        let earlier = earlier.map(|commit| commit.0.get().cloned()).transpose()?;
        let sending = Arc::new(SendingRows {
            producer: self.0.get()?.clone(),
            rows: rows.clone(),
            progress: Mutex::new(Progress {
                sent_rows: 0,
                confirmation: earlier,
            }),
        });
        Ok(Call::repeatable(move || sending.clone().send_rest()))
    }

    fn flush(&self) -> PyResult<Call> {
        let producer = self.0.get()?.clone();
        // Every retry of this call awaits the same flush, since a new flush would also wait for
        // messages that other threads have sent meanwhile. The flush isn't spawned, since it could
        // then report a failure to a caller that has stopped waiting.
        let flush = async move { producer.flush().await }.boxed().shared();
        Ok(Call::repeatable(move || {
            flush.clone().map(|flushed| flushed.map_err(exception))
        }))
    }

    /// Closes the producer. `seconds` is the caller's timeout.
    fn close(&self, seconds: Option<f64>) -> PyResult<Call> {
        let producer = self.0.get()?.clone();
        // Give the table's background maintenance half of the timeout to finish, which leaves the
        // other half for releasing its lease.
        if let Some(Ok(time)) = seconds.map(Duration::try_from_secs_f64) {
            producer.end_upkeep_within(time / 2);
        }
        begin_closing(&producer);
        Call::closing(async move {
            producer.close().await?;
            confirm(&producer);
            Ok(())
        })
    }

    /// Notes that the program gets the error of a closed producer, so the exit needn't report it.
    fn confirm(&self) -> PyResult<()> {
        confirm(self.0.get()?);
        Ok(())
    }

    fn committed(&self) -> PyResult<u64> {
        Ok(self.0.get()?.committed_messages())
    }

    fn metrics<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        metrics::producer(py, &self.0.get()?.metrics())
    }

    fn pending(&self) -> PyResult<u64> {
        Ok(self.0.get()?.pending_messages())
    }
}

/// The commit of a message.
#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Commit(Local<Confirmation>);

impl Commit {
    fn of(sent: Result<Confirmation, s3mq_queue::Error>) -> PyResult<Self> {
        sent.map(Local::new).map(Self).map_err(exception)
    }
}

#[pymethods]
impl Commit {
    /// Whether the commit has succeeded or failed.
    fn is_done(&self) -> PyResult<bool> {
        let confirmation = self.0.get()?;
        Ok(confirmation.is_committed()
            || confirmation.clone().into_future().now_or_never().is_some())
    }

    /// Waits for the commit, and returns its version.
    fn outcome(&self) -> PyResult<Call> {
        let confirmation = self.0.get()?.clone();
        Ok(Call::repeatable(move || {
            let confirmation = confirmation.clone();
            async move { confirmation.version().await.map_err(exception) }
        }))
    }
}
