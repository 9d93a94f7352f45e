//! The threads that the queue runs on, and what becomes of them in a fork.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::available_parallelism;

use pyo3::prelude::*;
use tokio::runtime::{Builder, Runtime};

use crate::errors::{Error, ForkError};

/// Whether this process was forked from one whose runtime had started.
static IS_FORKED: AtomicBool = AtomicBool::new(false);

/// Whether s3mq can't be used in this process.
#[pyfunction]
pub(crate) fn is_forked() -> bool {
    IS_FORKED.load(Relaxed)
}

fn refuse_fork() -> PyResult<()> {
    if is_forked() {
        return Err(ForkError::new_err(
            "this process was forked after s3mq had started its threads; fork before the first \
             Queue, or use multiprocessing's start method \"spawn\"",
        ));
    }
    Ok(())
}

/// The runtime. It starts with the first call, so that a process may fork after the import. It is
/// never shut down: that would wait for the network. A forked process can't start another, since
/// threads that it lacks may hold locks of any library.
pub(crate) fn runtime() -> PyResult<&'static Runtime> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    refuse_fork()?;
    let started = RUNTIME.get_or_init(|| {
        watch_for_forks();
        // Encoding and decoding have further threads.
        let workers = available_parallelism().map_or(2, usize::from).clamp(2, 4);
        Builder::new_multi_thread()
            .worker_threads(workers)
            .thread_name("s3mq")
            .enable_all()
            .build()
    });
    started
        .as_ref()
        .map_err(|error| Error::new_err(format!("cannot start the threads of s3mq: {error}")))
}

#[allow(
    unsafe_code,
    reason = "os.register_at_fork misses the forks of servers that are written in C"
)]
fn watch_for_forks() {
    extern "C" fn in_child() {
        IS_FORKED.store(true, Relaxed);
    }
    // SAFETY: the handler only writes an atomic, and Python never unloads an extension.
    unsafe { libc::pthread_atfork(None, None, Some(in_child)) };
}

/// A value that belongs to the process that made it. A forked process can't use it and doesn't drop
/// it: dropping could wait for a lock for ever, or take the parent's sockets out of the poller that
/// both share.
pub(crate) struct Local<T>(Option<T>);

impl<T> Local<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Some(value))
    }

    pub(crate) fn get(&self) -> PyResult<&T> {
        refuse_fork()?;
        Ok(self.read())
    }

    /// Gives access to plain data, which a forked process may read too.
    pub(crate) fn read(&self) -> &T {
        self.0
            .as_ref()
            .unwrap_or_else(|| unreachable!("only `drop` takes it"))
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if is_forked() {
            std::mem::forget(self.0.take());
        }
    }
}
