//! The tokio runtime that the queue runs on, and the guards against using it after a fork.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::available_parallelism;

use pyo3::prelude::*;
use tokio::runtime::{Builder, Runtime};

use crate::errors::{Error, ForkError};
use crate::sigterm::block_if_terminating;

/// Whether this process was forked from one whose runtime had started.
static IS_FORKED: AtomicBool = AtomicBool::new(false);

/// Whether this process was forked after the runtime had started, which makes s3mq unusable in it.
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

/// Returns the runtime. It starts lazily, so that a process may still fork after `import s3mq`. It
/// is never shut down, because that would wait for the network. This function fails in a process
/// that was forked after the start: the parent's threads may have held locks in any library, so
/// even a new runtime could deadlock.
pub(crate) fn runtime() -> PyResult<&'static Runtime> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    refuse_fork()?;
    let started = RUNTIME.get_or_init(|| {
        watch_for_forks();
        // A few workers are enough, because encoding and decoding run on separate threads.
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

/// Makes the process end with the exit code 1. Python ignores the exceptions of its own exit
/// handlers, and `os._exit` would skip the handlers that are left.
#[pyfunction]
#[allow(unsafe_code, reason = "only C's handlers run after all of Python's")]
pub(crate) fn fail_at_exit() {
    extern "C" fn fail() {
        // SAFETY: the first call flushes all of C's streams, and the second ends the process.
        unsafe {
            libc::fflush(std::ptr::null_mut());
            libc::_exit(1);
        }
    }
    // SAFETY: Python never unloads an extension.
    unsafe { libc::atexit(fail) };
}

/// A value that only the process that created it may use. A forked child leaks the value, because
/// dropping it could deadlock, or deregister the parent's sockets from the poller that both
/// processes share.
pub(crate) struct Local<T>(Option<T>);

impl<T> Local<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Some(value))
    }

    /// Returns the value. Every call of Python passes here, so it blocks once SIGTERM has come.
    pub(crate) fn get(&self) -> PyResult<&T> {
        refuse_fork()?;
        block_if_terminating();
        Ok(self.read())
    }

    /// Returns the value without checking for a fork. Use it only to read plain data, which is safe
    /// in a forked child.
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
