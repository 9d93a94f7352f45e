//! Converts the metrics of producers and consumers to the classes of `s3mq._metrics`.

use std::collections::BTreeMap;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use s3mq_queue::storage::Requests;
use s3mq_queue::{ConsumerMetrics, ProducerMetrics, StoreMetrics};

/// The number of request attempts for each purpose.
pub(crate) fn by_purpose(requests: &Requests) -> BTreeMap<&'static str, u64> {
    requests
        .rows
        .iter()
        .map(|row| (row.purpose.into(), row.attempts))
        .collect()
}

fn class<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyAny>> {
    py.import("s3mq._metrics")?.getattr(name)
}

fn store<'py>(py: Python<'py>, metrics: &StoreMetrics) -> PyResult<Bound<'py, PyAny>> {
    let fields = (
        metrics.is_answering,
        metrics.unanswered.as_secs_f64(),
        by_purpose(&metrics.requests),
    );
    class(py, "StoreMetrics")?.call1(fields)
}

pub(crate) fn producer<'py>(
    py: Python<'py>,
    metrics: &ProducerMetrics,
) -> PyResult<Bound<'py, PyAny>> {
    let fields = (
        metrics.sent,
        metrics.pending,
        metrics.failed,
        store(py, &metrics.store)?,
        metrics.group_commit,
    );
    class(py, "ProducerMetrics")?.call1(fields)
}

pub(crate) fn consumer<'py>(
    py: Python<'py>,
    metrics: &ConsumerMetrics,
) -> PyResult<Bound<'py, PyAny>> {
    let waited: BTreeMap<&str, _> = metrics
        .waited
        .iter()
        .map(|(reason, time)| (reason.into(), time.as_secs_f64()))
        .collect();
    let fields = PyDict::new(py);
    fields.set_item("delivered", metrics.delivered)?;
    fields.set_item("redelivered", metrics.redelivered)?;
    fields.set_item("acknowledged", metrics.acknowledged)?;
    fields.set_item("refused", metrics.refused)?;
    fields.set_item("buried", metrics.buried)?;
    fields.set_item("unacknowledged", metrics.unacknowledged)?;
    fields.set_item("awaiting_redelivery", metrics.awaiting_redelivery)?;
    fields.set_item(
        "oldest_unacknowledged_seconds",
        metrics.oldest_unacknowledged.map(|age| age.as_secs_f64()),
    )?;
    fields.set_item("lag_seconds", metrics.lag.as_secs_f64())?;
    match metrics.permits {
        usize::MAX => fields.set_item("permits", f64::INFINITY)?,
        permits => fields.set_item("permits", permits)?,
    }
    fields.set_item("waiting_for", metrics.waiting_for.map(<&str>::from))?;
    fields.set_item("waited_seconds", waited)?;
    fields.set_item("has_table", metrics.has_table)?;
    fields.set_item("store", store(py, &metrics.store)?)?;
    class(py, "ConsumerMetrics")?.call((), Some(&fields))
}
