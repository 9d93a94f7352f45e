//! Keeps the queue's log records until Python fetches them.
//!
//! The queue's threads never take the GIL, so they can't ask `logging` for its level. Python
//! reports whether it wants debug records, and none is formatted unless it does.

use std::fmt::{Debug, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use pyo3::prelude::*;
use tracing::field::Field;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::runtime::is_forked;

/// The capacity of the log buffer. When it is full, new records are dropped until Python drains it.
const MAX_RECORDS: usize = 20_000;
/// Once this many records are buffered, only warnings and errors are added, so that less severe
/// records can't crowd them out.
const MAX_MINOR_RECORDS: usize = 10_000;
/// How long `wait_for_logs` blocks at most, so that Python can check whether the logger's level has
/// changed.
const LEVEL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Whether Python wants debug records. It starts as true, so that no record is lost before Python
/// has reported its log level.
static WANTS_DEBUG: AtomicBool = AtomicBool::new(true);

/// The records, each with its level in Python's `logging`.
static RECORDS: Mutex<Vec<(u8, String)>> = Mutex::new(Vec::new());
static ADDED: Condvar = Condvar::new();

struct Collector;

impl<S: Subscriber> Layer<S> for Collector {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        // The answer of `enabled` changes, so `tracing` must not cache it.
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        *metadata.level() != Level::DEBUG || WANTS_DEBUG.load(Relaxed)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = *event.metadata().level();
        let limit = match level {
            Level::ERROR | Level::WARN => MAX_RECORDS,
            _ => MAX_MINOR_RECORDS,
        };
        let text = format_event(event);

        let mut records = RECORDS.lock();
        if records.len() < limit {
            records.push((python_level(level), text));
        }
        ADDED.notify_one();
    }
}

/// The number of a level in Python's `logging`.
fn python_level(level: Level) -> u8 {
    match level {
        Level::ERROR => 40,
        Level::WARN => 30,
        Level::INFO => 20,
        _ => 10,
    }
}

/// An event's message, followed by its fields as `name=value`.
fn format_event(event: &Event<'_>) -> String {
    let mut text = String::new();
    event.record(&mut |field: &Field, value: &dyn Debug| {
        let _ = match field.name() {
            "message" => write!(text, "{value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
    });
    text
}

/// Starts collecting the records of s3mq's crates.
pub(crate) fn collect() {
    let ours = Targets::new().with_target("s3mq", Level::DEBUG);
    // This fails harmlessly if the module is imported again, since the subscriber is then already
    // set.
    let _ = tracing::subscriber::set_global_default(
        tracing_subscriber::registry().with(Collector).with(ours),
    );
}

/// Sets whether records of the level DEBUG are collected.
#[pyfunction]
pub(crate) fn set_debug_logging(is_enabled: bool) {
    WANTS_DEBUG.store(is_enabled, Relaxed);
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
    py.detach(|| {
        let mut records = RECORDS.lock();
        if records.is_empty() {
            ADDED.wait_for(&mut records, LEVEL_CHECK_INTERVAL);
        }
    });
}
