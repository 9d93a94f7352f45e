//! Asynchronous operations, which Python either blocks on or polls from an event loop.
//!
//! A thread polls for a short time, checks for signals, and polls again. Under gevent, background
//! work runs in the main thread's hub, since a thread of gevent's pool runs no greenlets between
//! its tasks.

use std::io::{Read, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, LazyLock, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyTimeoutError;
use pyo3::prelude::*;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::errors::{ClosedError, Error, exception};
use crate::options::deadline;
use crate::runtime::{Local, runtime};
use crate::sigterm::block_if_terminating;

/// How long a thread waits before it looks for signals.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(100);

/// Tracks the tasks that are closing something: each holds a receiver of this channel.
static CLOSING: LazyLock<watch::Sender<()>> = LazyLock::new(Default::default);

/// A result of a [`Call`], which can be converted to a Python object.
pub(crate) trait Value: for<'py> IntoPyObject<'py> + Send + 'static {}

impl<T: for<'py> IntoPyObject<'py> + Send + 'static> Value for T {}

/// A result that becomes a Python object once the GIL is held.
type Outcome = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

/// An asynchronous operation. Its one caller drives it with either `wait` or `poll`.
#[pyclass(frozen, generic, module = "s3mq._native")]
pub(crate) struct Call(Local<Arc<Mutex<Option<Work>>>>);

/// A call that may be over by now.
pub(crate) struct WeakCall(Weak<Mutex<Option<Work>>>);

impl WeakCall {
    pub(crate) fn exists(&self) -> bool {
        self.0.strong_count() > 0
    }

    /// Like [`Call::pause`], for a call whose event loop may never poll it again.
    pub(crate) fn pause(&self) {
        if let Some(work) = self.0.upgrade() {
            drop_pending(&work);
        }
    }
}

fn drop_pending(work: &Mutex<Option<Work>>) {
    if let Some(work) = work.lock().as_mut() {
        work.pending = None;
    }
}

struct Work {
    /// Creates a new future for the operation.
    attempt: Box<dyn Fn() -> BoxFuture<'static, Outcome> + Send>,
    /// The future that `poll` has started and not yet completed.
    pending: Option<BoxFuture<'static, Outcome>>,
}

impl Call {
    /// Creates a call from a cancel-safe operation. The future that `attempt` returns may be
    /// dropped at any time, and `attempt` is then called again.
    pub(crate) fn repeatable<T: Value, Attempt>(
        attempt: impl Fn() -> Attempt + Send + 'static,
    ) -> Self
    where
        Attempt: Future<Output = PyResult<T>> + Send + 'static,
    {
        let outcome =
            |result: PyResult<T>| -> Outcome { Box::new(move |py| result?.into_py_any(py)) };
        let attempt = Box::new(move || attempt().map(outcome).boxed());
        let work = Work {
            attempt,
            pending: None,
        };
        Self(Local::new(Arc::new(Mutex::new(Some(work)))))
    }

    pub(crate) fn downgrade(&self) -> WeakCall {
        WeakCall(Arc::downgrade(self.0.read()))
    }

    /// Creates a call from an operation that isn't cancel safe, by spawning it as a task. The task
    /// starts at once, and is aborted when the call is cancelled or dropped.
    pub(crate) fn spawned<T: Value>(
        work: impl Future<Output = Result<T, s3mq_queue::Error>> + Send + 'static,
    ) -> PyResult<Self> {
        let mut task = JoinSet::new();
        task.spawn_on(work.boxed(), runtime()?.handle());
        let task = Arc::new(tokio::sync::Mutex::new(task));
        Ok(Self::repeatable(move || {
            let task = task.clone();
            async move {
                let joined = task
                    .lock()
                    .await
                    .join_next()
                    .await
                    .ok_or_else(call_over_error)?;
                joined
                    .map_err(|error| Error::new_err(format!("a defect of s3mq: {error}")))?
                    .map_err(exception)
            }
        }))
    }

    /// A call that closes something. Closing goes on if the call is dropped. A failure that nobody
    /// waits for is logged.
    pub(crate) fn closing(
        work: impl Future<Output = Result<(), s3mq_queue::Error>> + Send + 'static,
    ) -> PyResult<Self> {
        let (sender, closed) = oneshot::channel();
        let running = CLOSING.subscribe();
        runtime()?.spawn(async move {
            if let Err(Err(error)) = sender.send(work.await) {
                tracing::error!(target: "s3mq", "closing failed: {error}");
            }
            drop(running);
        });
        let closed = closed.shared();
        Ok(Self::repeatable(move || {
            let has_panicked = |_| Error::new_err("a defect of s3mq: closing has panicked");
            closed
                .clone()
                .map(move |closed| closed.map_err(has_panicked)?.map_err(exception))
        }))
    }
}

fn call_over_error() -> PyErr {
    ClosedError::new_err("the call is over")
}

#[pymethods]
impl Call {
    /// Blocks without the GIL until the call completes. The pending future is dropped before
    /// Python's signal handlers run, so a handler may use the same producer or consumer.
    #[pyo3(signature = (seconds = None))]
    fn wait(&self, py: Python<'_>, seconds: Option<&Bound<'_, PyAny>>) -> PyResult<Py<PyAny>> {
        let runtime = runtime()?;
        let deadline = deadline(seconds)?;
        let work = self.0.get()?.lock().take().ok_or_else(call_over_error)?;
        let work = Local::new(Mutex::new(work));
        loop {
            let left = deadline.map_or(Duration::MAX, |deadline| {
                deadline.duration_since(Instant::now())
            });
            // `get` checks for a fork on every iteration, since a signal handler may have forked.
            let attempt = (work.get()?.lock().attempt)();
            let limited = async { timeout(left.min(SIGNAL_INTERVAL), attempt).await };
            let waited = py.detach(|| runtime.block_on(limited));
            block_if_terminating();
            match waited {
                Ok(outcome) => return outcome(py),
                Err(_) if left <= SIGNAL_INTERVAL => {
                    return Err(PyTimeoutError::new_err(
                        "the call timed out, but it goes on in the background",
                    ));
                }
                Err(_) => py.check_signals()?,
            }
        }
    }

    /// Polls the call once. Returns its result in a 1-tuple, or `None` if it is pending. A pending
    /// call adds `token` to `wakeups` when it should be polled again.
    fn poll(
        &self,
        py: Python<'_>,
        wakeups: &Wakeups,
        token: usize,
    ) -> PyResult<Option<(Py<PyAny>,)>> {
        let runtime = runtime()?;
        let work = self.0.get()?;
        let waker = Waker::from(Arc::new(Wakeup {
            queue: wakeups.0.clone(),
            token,
        }));
        let polled = py.detach(|| {
            let _entered = runtime.enter();
            let mut work = work.lock();
            let Work { attempt, pending } = work.as_mut().ok_or_else(call_over_error)?;
            let polled = pending
                .get_or_insert_with(attempt)
                .poll_unpin(&mut Context::from_waker(&waker));
            if polled.is_ready() {
                *work = None;
            }
            PyResult::Ok(polled)
        })?;
        block_if_terminating();
        match polled {
            Poll::Ready(outcome) => Ok(Some((outcome(py)?,))),
            Poll::Pending => Ok(None),
        }
    }

    /// Drops the pending future, which releases its locks. The next `poll` creates a new future.
    fn pause(&self) -> PyResult<()> {
        drop_pending(self.0.get()?);
        Ok(())
    }

    /// Cancels the call now. Leaving that to garbage collection wouldn't do, since a traceback may
    /// keep the object alive.
    fn cancel(&self) {
        if let Ok(work) = self.0.get() {
            // The work is dropped after the lock is released.
            let cancelled = work.lock().take();
            drop(cancelled);
        }
    }
}

/// Completes once all pending `close` calls have finished, and all interrupted calls have released
/// their leases.
pub(crate) async fn all_closed() {
    CLOSING.closed().await;
    s3mq_queue::admin::Lease::all_released().await;
}

/// Returns [`all_closed`] as a call.
#[pyfunction]
pub(crate) fn closed_all() -> Call {
    Call::repeatable(|| all_closed().map(Ok))
}

/// The tokens of the calls that an event loop should poll again. The descriptor from `fileno` is
/// readable while any token is queued.
#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Wakeups(Arc<WakeupQueue>);

struct WakeupQueue {
    tokens: Mutex<Vec<usize>>,
    reader: UnixStream,
    writer: UnixStream,
}

struct Wakeup {
    queue: Arc<WakeupQueue>,
    token: usize,
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        let mut tokens = self.queue.tokens.lock();
        if tokens.is_empty() {
            // This write can't block or fail, since the socket is empty and its other end is open.
            let _ = (&self.queue.writer).write_all(&[0]);
        }
        tokens.push(self.token);
    }
}

#[pymethods]
impl Wakeups {
    #[new]
    fn new() -> PyResult<Self> {
        let (reader, writer) = UnixStream::pair()?;
        Ok(Self(Arc::new(WakeupQueue {
            tokens: Mutex::default(),
            reader,
            writer,
        })))
    }

    fn fileno(&self) -> RawFd {
        self.0.reader.as_raw_fd()
    }

    fn take(&self) -> PyResult<Vec<usize>> {
        // This fails in a forked process, which must not read from its parent's socket.
        runtime()?;
        let mut tokens = self.0.tokens.lock();
        if !tokens.is_empty() {
            (&self.0.reader).read_exact(&mut [0])?;
        }
        Ok(std::mem::take(&mut tokens))
    }
}
