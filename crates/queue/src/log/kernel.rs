//! Runs delta-rs's kernel, which is synchronous, on threads that may block.

use std::num::NonZero;
use std::sync::Arc;

use delta_kernel::{KernelError, KernelResult};
use delta_kernel_engine::executor::TaskExecutor;
use delta_kernel_engine::{DefaultEngine, DefaultEngineBuilder};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use object_store::memory::InMemory;
use tokio::runtime::{EnterGuard, Handle};

use super::lake::Lake;

/// Runs the kernel's requests on the calling thread, which must be one that may block. delta-rs's
/// own executor hands each request to a worker thread and wakes the calling thread afterwards,
/// several times for each log entry.
pub(crate) struct OnThisThread(Handle);

/// The engine with which the kernel reads and writes a table's log. Call this within a runtime, on
/// a thread that may block.
pub(crate) fn engine(lake: &Lake) -> DefaultEngine<OnThisThread> {
    let executor = Arc::new(OnThisThread(Handle::current()));
    // The kernel reads this many files ahead, and each GET takes a connection. It waits for the
    // answers in order, so only about half of the GETs are in flight.
    let at_once =
        NonZero::new(2 * lake.store().max_backlog_gets()).unwrap_or(NonZero::<usize>::MIN);
    let builder = DefaultEngineBuilder::new(lake.log().root_object_store());
    builder
        .with_buffer_size(at_once)
        .with_task_executor(executor)
        .build()
}

/// Like `engine`, for objects that were fetched already.
pub(crate) fn engine_in_memory(objects: InMemory) -> DefaultEngine<OnThisThread> {
    let executor = Arc::new(OnThisThread(Handle::current()));
    DefaultEngineBuilder::new(Arc::new(objects))
        .with_task_executor(executor)
        .build()
}

impl TaskExecutor for OnThisThread {
    type Guard<'a> = EnterGuard<'a>;

    fn block_on<T>(&self, task: T) -> T::Output
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        s3mq_seam::block_on(task)
    }

    fn spawn<F>(&self, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.0.spawn(task);
    }

    fn spawn_blocking<T, R>(&self, task: T) -> BoxFuture<'_, KernelResult<R>>
    where
        T: FnOnce() -> R + Send + 'static,
        R: Send + 'static,
    {
        s3mq_seam::spawn_blocking(task)
            .map_err(KernelError::join_failure)
            .boxed()
    }

    fn enter(&self) -> EnterGuard<'_> {
        self.0.enter()
    }
}
