//! Keeps the queue's log records until Python fetches them.

use std::fmt::{Debug, Write};

use parking_lot::{Condvar, Mutex};
use pyo3::prelude::*;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::runtime::is_forked;

/// The most records that are kept. Further records are dropped until Python fetches these.
const MAX_RECORDS: usize = 10_000;

/// The records, each with its level in Python's `logging`.
static RECORDS: Mutex<Vec<(u8, String)>> = Mutex::new(Vec::new());
static ADDED: Condvar = Condvar::new();

struct Collector;

impl<S: Subscriber> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = match *event.metadata().level() {
            Level::ERROR => 40,
            Level::WARN => 30,
            Level::INFO => 20,
            _ => 10,
        };
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let mut records = RECORDS.lock();
        if records.len() < MAX_RECORDS {
            records.push((level, text));
        }
        ADDED.notify_one();
    }
}

pub(crate) fn collect() {
    let ours = Targets::new().with_target("s3mq", Level::DEBUG);
    // The subscriber is set already if the module is imported anew.
    let _ = tracing::subscriber::set_global_default(
        tracing_subscriber::registry().with(Collector).with(ours),
    );
}

#[pyfunction]
pub(crate) fn take_logs() -> Vec<(u8, String)> {
    if is_forked() {
        Vec::new()
    } else {
        std::mem::take(&mut RECORDS.lock())
    }
}

#[pyfunction]
pub(crate) fn wait_for_logs(py: Python<'_>) {
    py.detach(|| ADDED.wait_while(&mut RECORDS.lock(), |records| records.is_empty()));
}
