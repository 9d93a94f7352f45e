//! The binding of a queue, which opens producers, consumers and subscriptions.

use std::collections::BTreeMap;

use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::call::{Call, Value};
use crate::consumer::{Consumer, Source, Statistics};
use crate::errors::{exception, wording};
use crate::message::Position;
use crate::metrics::by_purpose;
use crate::options::{self, Argument, apply};
use crate::producer::Producer;
use crate::runtime::Local;

#[pyclass(frozen, module = "s3mq._native")]
pub(crate) struct Queue(Local<s3mq_queue::Queue>);

#[pyfunction]
pub(crate) fn open_queue(
    url: &str,
    storage_options: Vec<(String, String)>,
    arguments: &Bound<'_, PyDict>,
) -> PyResult<Call> {
    let builder = s3mq_queue::Queue::builder(url)
        .options(storage_options)
        .wording(wording);
    let builder = apply(builder, arguments, options::set_queue_option)?;
    Call::spawned(async { Ok(Queue(Local::new(builder.open().await?))) })
}

#[pyfunction]
pub(crate) fn prometheus_text(py: Python<'_>, queues: Vec<Py<Queue>>) -> PyResult<String> {
    let queues = queues
        .iter()
        .map(|queue| queue.get().0.get())
        .collect::<PyResult<Vec<_>>>()?;
    Ok(py.detach(|| s3mq_queue::prometheus_text(queues)))
}

impl Queue {
    fn call<T: Value, Work>(&self, work: impl FnOnce(s3mq_queue::Queue) -> Work) -> PyResult<Call>
    where
        Work: Future<Output = Result<T, s3mq_queue::Error>> + Send + 'static,
    {
        Call::spawned(work(self.0.get()?.clone()))
    }
}

#[pymethods]
impl Queue {
    fn url(&self) -> String {
        self.0.read().url()
    }

    fn producer(&self, arguments: &Bound<'_, PyDict>) -> PyResult<Call> {
        let builder = apply(
            self.0.get()?.producer(),
            arguments,
            options::set_producer_option,
        )?;
        Call::spawned(async { builder.open().await.map(Producer::new) })
    }

    fn consumer(&self, arguments: &Bound<'_, PyDict>) -> PyResult<Call> {
        let builder = apply(
            self.0.get()?.consumer(),
            arguments,
            options::set_consumer_option,
        )?;
        Call::spawned(async { Ok(Consumer::new(Source::All(builder.open().await?.into()))) })
    }

    fn subscribe(&self, name: &str, arguments: &Bound<'_, PyDict>) -> PyResult<Call> {
        let builder = apply(
            self.0.get()?.subscription(name),
            arguments,
            options::set_subscription_option,
        )?;
        Call::spawned(async {
            Ok(Consumer::new(Source::Subscription(
                builder.open().await?.into(),
            )))
        })
    }

    fn dead_letters(&self) -> PyResult<Self> {
        Ok(Self(Local::new(
            self.0.get()?.dead_letters().map_err(exception)?,
        )))
    }

    fn subscriptions(&self) -> PyResult<Call> {
        self.call(|queue| async move { queue.subscriptions().await })
    }

    fn statistics(&self, name: String) -> PyResult<Call> {
        self.call(|queue| async move { queue.statistics(&name).await.map(Statistics) })
    }

    fn seek(&self, name: String, to: &Bound<'_, PyAny>) -> PyResult<Call> {
        let to = Argument::new("to", to);
        if let Some(position) = to.position()? {
            return self.call(|queue| async move {
                queue.seek_position(&name, position).await.map(Position)
            });
        }
        let to = to.start_with_hint("; a Position, or its text (17/0/3), works too")?;
        self.call(|queue| async move { queue.seek(&name, to).await.map(Position) })
    }

    fn delete_subscription(&self, name: String) -> PyResult<Call> {
        self.call(|queue| async move { queue.delete_subscription(&name).await })
    }

    fn requests(&self) -> PyResult<BTreeMap<&'static str, u64>> {
        Ok(by_purpose(&self.0.get()?.requests()))
    }
}
