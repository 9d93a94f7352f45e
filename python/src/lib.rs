//! `s3mq._native`: the public API of `s3mq-queue` for the Python code in `python/s3mq`, whose
//! `_native.pyi` describes it.
//!
//! The queue runs on background threads, which never take the GIL. So leases are renewed and
//! batches committed whatever Python does, and the interpreter can end at any time. A method that
//! may have to wait returns a [`call::Call`], which Python drives from a thread or an event loop.
//! `try_send` and `try_receive` are fast paths, which handle most messages without a `Call`.

mod arrow;
mod binary;
mod call;
mod column_types;
mod consumer;
mod errors;
mod frames;
mod logs;
mod message;
mod metrics;
mod options;
mod producer;
mod queue;
mod runtime;
mod sample;
mod sigterm;
mod store;
mod values;

// Linked only for the features that it asks of other crates.
use s3mq_features as _;

// No test runs the module on a Python without the GIL.
#[pyo3::pymodule(gil_used = true)]
mod _native {
    #[pymodule_export]
    use super::{
        arrow::{RecordBatches, Rows},
        call::{Call, Wakeups, closed_all},
        consumer::Consumer,
        logs::{set_debug_logging, take_logs, wait_for_logs},
        message::{Batch, Message},
        options::seconds,
        producer::{Commit, Producer, unconfirmed_messages},
        queue::{Queue, open_queue, prometheus_text},
        runtime::{fail_at_exit, is_forked},
        sample::propose_schema,
        sigterm::close_on_sigterm,
        store::{Store, start_store},
    };

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_init]
    fn init() {
        super::logs::collect();
    }
}
