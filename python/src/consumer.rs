//! Receiving, with a subscription or without.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use pyo3::prelude::*;
use s3mq_queue::{
    CloseReason, ConsumerControl, Error, MessageBatch, QueueConsumer, QueueSubscription,
    SubscriptionControl,
};
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep_until};

use crate::call::{Call, WeakCall};
use crate::errors::{ClosedError, InvalidError, exception};
use crate::message::{Batch, Message, Position};
use crate::metrics;
use crate::options::{Argument, deadline};
use crate::runtime::{Local, runtime};

/// The consumers that may be open.
static OPENED: Mutex<Vec<Weak<Shared>>> = Mutex::new(Vec::new());

pub(crate) enum Source {
    All(Box<QueueConsumer>),
    Subscription(Box<QueueSubscription>),
}

impl Source {
    fn try_receive(&mut self) -> Option<s3mq_queue::Message> {
        match self {
            Self::All(consumer) => consumer.try_receive(),
            Self::Subscription(subscription) => subscription.try_receive(),
        }
    }

    async fn receive(&mut self) -> Result<s3mq_queue::Message, Error> {
        match self {
            Self::All(consumer) => consumer.receive().await,
            Self::Subscription(subscription) => subscription.receive().await,
        }
    }

    async fn receive_batch(&mut self, max: usize) -> Result<MessageBatch, Error> {
        match self {
            Self::All(consumer) => consumer.receive_batch(max).await,
            Self::Subscription(subscription) => subscription.receive_batch(max).await,
        }
    }
}

/// The handle for calls that must work while another thread waits for a message.
enum Control {
    All(ConsumerControl),
    Subscription(SubscriptionControl),
}

/// A flag that is set when a consumer is closed. The consumer's messages hold clones of it.
#[derive(Clone, Default)]
pub(crate) struct Closed(Arc<AtomicBool>);

impl Closed {
    pub(crate) fn get(&self) -> bool {
        self.0.load(Relaxed)
    }
}

#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Consumer(Local<Arc<Shared>>);

struct Shared {
    /// The source of messages, which threads and tasks use in turns; `None` once the consumer is
    /// closed.
    source: tokio::sync::Mutex<Option<Source>>,
    /// The messages that have been received but not yet handed to Python. They aren't returned from
    /// the waiting call itself, because an exception in a signal handler would drop its result.
    received: Mutex<VecDeque<MessageBatch>>,
    control: Control,
    stopped: SetOnce<()>,
    closed: Closed,
    /// The calls that wait for messages, and may hold the lock of `source`.
    receiving: Mutex<Vec<WeakCall>>,
}

/// Consumers that save no acknowledgement until they are closed.
pub(crate) struct Paused(Vec<Arc<Shared>>);

/// Stops all open consumers, and holds their acknowledgements back.
pub(crate) fn pause_all() -> Paused {
    let mut open: Vec<_> = OPENED.lock().iter().filter_map(Weak::upgrade).collect();
    open.retain(|shared| !shared.closed.get());
    for shared in &open {
        shared.set_saving_paused(true);
        _ = shared.stopped.set(());
        for call in shared.receiving.lock().iter() {
            call.pause();
        }
    }
    Paused(open)
}

impl Paused {
    /// Closes all consumers, so that the messages which the program holds use up no attempt.
    pub(crate) async fn close(self) -> Result<(), Error> {
        for shared in &self.0 {
            shared.set_saving_paused(false);
        }
        let closing = self
            .0
            .iter()
            .map(|shared| shared.close(CloseReason::Interrupted));
        join_all(closing).await.into_iter().collect()
    }
}

impl Shared {
    fn set_saving_paused(&self, is_paused: bool) {
        if let Control::Subscription(control) = &self.control {
            control.set_saving_paused(is_paused);
        }
    }

    async fn close(&self, reason: CloseReason) -> Result<(), Error> {
        // The lock is held to the end, so that a second call waits for the first.
        let mut source = self.source.lock().await;
        for batch in self.received.lock().drain(..) {
            batch.into_receipt().take_back();
        }
        match source.take() {
            Some(Source::Subscription(subscription)) => subscription.close_with(reason).await,
            _ => Ok(()),
        }
    }

    /// Removes up to `max` messages from the buffer `received`.
    fn take(&self, max: usize) -> Option<MessageBatch> {
        let mut received = self.received.lock();
        let mut batch = received.pop_front()?;
        if let Some(rest) = batch.split_off(max) {
            received.push_front(rest);
        }
        Some(batch)
    }

    /// Locks the source, waits for its next batch, and appends the batch to `received`. Returns
    /// false if the consumer is closed.
    async fn receive_batch(&self, max: usize) -> Result<bool, Error> {
        let mut source = self.source.lock().await;
        let Some(source) = source.as_mut() else {
            return Ok(false);
        };
        let batch = source.receive_batch(max).await?;
        self.received.lock().push_back(batch);
        Ok(true)
    }
}

/// Waits until the deadline, or for ever if there is none.
async fn wait_until(deadline: Option<Instant>) {
    let Some(deadline) = deadline else {
        return std::future::pending().await;
    };
    // Skip the timer if the deadline has passed, since tokio would still wait up to a millisecond.
    if Instant::now() < deadline {
        sleep_until(deadline).await;
    }
}

fn parse_max_messages(max_messages: &Bound<'_, PyAny>) -> PyResult<usize> {
    let max = Argument::new("max_messages", max_messages).integer()?;
    if max == 0 {
        Err(InvalidError::new_err("max_messages must be at least 1"))
    } else {
        Ok(max)
    }
}

impl Consumer {
    pub(crate) fn new(source: Source) -> Self {
        let control = match &source {
            Source::All(consumer) => Control::All(consumer.control()),
            Source::Subscription(subscription) => Control::Subscription(subscription.control()),
        };
        let shared = Arc::new(Shared {
            source: tokio::sync::Mutex::new(Some(source)),
            received: Mutex::default(),
            control,
            stopped: SetOnce::new(),
            closed: Closed::default(),
            receiving: Mutex::default(),
        });
        let mut opened = OPENED.lock();
        opened.retain(|other| other.strong_count() > 0);
        opened.push(Arc::downgrade(&shared));
        Self(Local::new(shared))
    }

    fn shared_if_open(&self) -> PyResult<&Arc<Shared>> {
        let shared = self.0.get()?;
        if shared.closed.get() {
            Err(ClosedError::new_err("the consumer is closed"))
        } else {
            Ok(shared)
        }
    }

    fn control(&self) -> PyResult<SubscriptionControl> {
        match &self.shared_if_open()?.control {
            Control::All(_) => Err(InvalidError::new_err("the consumer has no subscription")),
            Control::Subscription(control) => Ok(control.clone()),
        }
    }

    /// Returns a call that receives up to `max` messages into the buffer. The call's result says
    /// whether any arrived; it is false after a timeout, or if the consumer is stopped.
    fn receiving(&self, timeout: Option<&Bound<'_, PyAny>>, max: usize) -> PyResult<Call> {
        let shared = self.shared_if_open()?.clone();
        let deadline = deadline(timeout)?;
        let call = Call::repeatable(move || {
            let shared = shared.clone();
            async move {
                tokio::select! {
                    biased;
                    () = shared.stopped.wait() => Ok(false),
                    received = shared.receive_batch(max) => received.map_err(exception),
                    () = wait_until(deadline) => Ok(false),
                }
            }
        });
        let mut receiving = self.0.read().receiving.lock();
        receiving.retain(WeakCall::exists);
        receiving.push(call.downgrade());
        Ok(call)
    }
}

#[pymethods]
impl Consumer {
    /// The next message; `None` if none is ready or the consumer is stopped.
    fn try_receive(&self) -> PyResult<Option<Message>> {
        let shared = self.shared_if_open()?;
        if shared.stopped.initialized() {
            return Ok(None);
        }
        let mut source = shared.source.try_lock().ok();
        if let Some(message) = shared.take(1).and_then(|batch| batch.into_iter().next()) {
            return Ok(Some(Message::new(message, shared.closed.clone())));
        }
        let Some(Some(source)) = source.as_deref_mut() else {
            return Ok(None);
        };
        if let Some(message) = source.try_receive() {
            return Ok(Some(Message::new(message, shared.closed.clone())));
        }
        let _entered = runtime()?.enter();
        let message = source
            .receive()
            .now_or_never()
            .transpose()
            .map_err(exception)?;
        Ok(message.map(|message| Message::new(message, shared.closed.clone())))
    }

    /// Waits until `try_receive` has a message.
    fn receive(&self, timeout: Option<&Bound<'_, PyAny>>) -> PyResult<Call> {
        self.receiving(timeout, 1)
    }

    /// Takes the messages that `receive_batch` has buffered; `None` if there are none or the
    /// consumer is stopped.
    fn take_batch(
        &self,
        py: Python<'_>,
        max_messages: &Bound<'_, PyAny>,
    ) -> PyResult<Option<Batch>> {
        let shared = self.shared_if_open()?;
        let max = parse_max_messages(max_messages)?;
        if shared.stopped.initialized() {
            return Ok(None);
        }
        let Some(batch) = shared.take(max) else {
            return Ok(None);
        };
        Ok(Some(py.detach(|| Batch::new(batch, shared.closed.clone()))))
    }

    /// Waits until `take_batch` has a batch.
    fn receive_batch(
        &self,
        timeout: Option<&Bound<'_, PyAny>>,
        max_messages: &Bound<'_, PyAny>,
    ) -> PyResult<Call> {
        self.receiving(timeout, parse_max_messages(max_messages)?)
    }

    fn flush(&self) -> PyResult<Call> {
        let control = self.control()?;
        Call::spawned(async move { control.flush().await })
    }

    fn statistics(&self) -> PyResult<Call> {
        let control = self.control()?;
        Call::spawned(async move { control.statistics().await.map(Statistics) })
    }

    fn metrics<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let metrics = match &self.0.get()?.control {
            Control::All(control) => control.metrics(),
            Control::Subscription(control) => control.metrics(),
        };
        metrics::consumer(py, &metrics)
    }

    fn stop(&self) -> PyResult<()> {
        // The consumer may be stopped already.
        let _ = self.0.get()?.stopped.set(());
        Ok(())
    }

    fn is_stopped(&self) -> PyResult<bool> {
        Ok(self.0.get()?.stopped.initialized())
    }

    fn close(&self, reason: &str) -> PyResult<Call> {
        let shared = self.0.get()?.clone();
        let reason = match reason {
            "failed" => CloseReason::Failed,
            "finished" if !shared.stopped.initialized() => CloseReason::Finished,
            _ => CloseReason::Interrupted,
        };
        shared.closed.0.store(true, Relaxed);
        _ = shared.stopped.set(());
        Call::closing(async move { shared.close(reason).await })
    }
}

/// A wrapper that converts to Python's `s3mq.Statistics`.
pub(crate) struct Statistics(pub s3mq_queue::Statistics);

impl<'py> IntoPyObject<'py> for Statistics {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let Self(statistics) = self;
        let fields = (
            statistics.subscription_type.to_string(),
            statistics.backlog,
            statistics.unacknowledged,
            Position(statistics.acknowledged_until),
            statistics.versions_behind,
            statistics.consumers,
        );
        py.import("s3mq._types")?.call_method1("Statistics", fields)
    }
}
