//! The one place where a simulated world replaces the real one. It is internal to s3mq, and any
//! release may change it.
//!
//! Only the test kit installs a [`World`], and only on its own thread. Everywhere else [`world`]
//! returns `None`, and the functions of this crate use the machine.

pub mod random;

use std::any::Any;
use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

/// A future that a trait object can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

thread_local! {
    static WORLD: Cell<Option<&'static dyn World>> = const { Cell::new(None) };
}

/// The clocks, random numbers, threads, network and processes of a simulation.
pub trait World: Sync {
    /// The monotonic clock in nanoseconds, and the wall clock in Unix microseconds.
    fn now(&self) -> (u64, i64);

    /// For how many nanoseconds the machine was suspended, which the monotonic clock leaves out.
    fn suspended_ns(&self) -> u64;

    /// The next number from the simulation's seeded random generator.
    fn random(&self) -> u64;

    /// What a threshold of this many versions amounts to in the simulation.
    fn scaled(&self, versions: u64) -> u64;
    /// Turns blocking work into a future. The work may wait only in [`World::block_on`].
    fn unblock(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;

    /// Suspends the calling blocking work until `future` is ready.
    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>);

    /// Returns the address of a new server, and the connections that clients open to it.
    fn listen(&self) -> (SocketAddr, mpsc::UnboundedReceiver<DuplexStream>);

    /// Returns an `HttpClient` of `object_store`. The type is erased, so that the other users of
    /// this crate needn't depend on that large crate. `timeout` is a read timeout, which applies to
    /// each chunk of a response.
    fn http_client(&self, timeout: Duration) -> Box<dyn Any>;

    /// Starts this program as a simulated process, with further environment variables.
    fn start(&self, arguments: &[String], environment: &[(String, String)]) -> Started;

    /// The simulated process that is running.
    fn process(&self) -> Option<Arc<dyn Process>>;
}

/// A child process with its standard streams. A stream that isn't a pipe is `None`.
#[allow(missing_docs)]
pub struct Started {
    pub child: Box<dyn Child>,
    pub stdin: Option<Box<dyn AsyncWrite + Send + Unpin>>,
    pub stdout: Option<Box<dyn AsyncRead + Send + Unpin>>,
    pub stderr: Option<Box<dyn AsyncRead + Send + Unpin>>,
}

/// A parent's handle to a real or simulated child process. Dropping it kills the process.
pub trait Child: Send {
    /// Sends SIGTERM.
    fn terminate(&self);

    /// Sends SIGCONT. A simulated process needs none.
    fn resume(&self) {}

    /// Sends SIGKILL.
    fn kill(&mut self);

    /// Waits for the end of the process. Cancel safe.
    fn wait(&mut self) -> BoxFuture<'_, io::Result<ExitStatus>>;
}

/// The environment, standard streams and signals of a simulated process, for the code that runs
/// inside it.
pub trait Process: Send + Sync {
    /// The value of an environment variable.
    fn variable(&self, name: &str) -> Option<String>;

    /// Writes to standard output.
    fn write_stdout(&self, text: &str);

    /// Writes to standard error.
    fn write_stderr(&self, text: &str);

    /// Reads a line of standard input, which is empty at the end of the input.
    fn read_line(&self) -> BoxFuture<'_, String>;

    /// Waits for SIGTERM.
    fn terminated(&self) -> BoxFuture<'_, ()>;

    /// Wraps a new task's future so that it runs as part of this process.
    fn adopt(self: Arc<Self>, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()>;
}

/// Installs a simulation on this thread. `None` returns the thread to the real machine.
pub fn install(world: Option<&'static dyn World>) {
    WORLD.set(world);
}

/// The simulated world of this thread.
#[inline]
pub fn world() -> Option<&'static dyn World> {
    WORLD.get()
}

/// Whether this thread runs a simulation.
#[inline]
pub fn is_simulated() -> bool {
    world().is_some()
}

/// A threshold that is counted in versions of a log. A simulation may lower it, so that short
/// histories cross it.
pub fn scaled(versions: u64) -> u64 {
    match world() {
        Some(world) => world.scaled(versions),
        None => versions,
    }
}

/// The simulated process that is running.
pub fn process() -> Option<Arc<dyn Process>> {
    world()?.process()
}

/// The value of an environment variable of the running process.
pub fn variable(name: &str) -> Option<String> {
    match process() {
        Some(process) => process.variable(name),
        None => std::env::var(name).ok(),
    }
}

/// Ties a new task to the current simulated process, so that whatever the task prints goes to that
/// process's output.
pub fn in_this_process(task: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
    match process() {
        Some(process) => process.adopt(Box::pin(task)),
        None => Box::pin(task),
    }
}

/// Like tokio's `spawn`. The future is boxed, so that tokio's task is compiled once for each type
/// of result, and not four times for each caller.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let boxed: BoxFuture<'static, T> = Box::pin(task);
    tokio::spawn(boxed)
}

/// Like tokio's `spawn_blocking`. In a simulation, the work is interleaved deterministically with
/// the tasks instead of running in parallel.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let Some(world) = world() else {
        return tokio::task::spawn_blocking(work);
    };
    let (done, result) = oneshot::channel();
    let work = world.unblock(Box::new(move || {
        let _ = done.send(work());
    }));
    spawn_simulated(work, result)
}

/// Runs simulated work as a task. This is a separate function so that tokio's task is monomorphized
/// once per result type instead of once per closure.
fn spawn_simulated<T: Send + 'static>(
    work: BoxFuture<'static, ()>,
    result: oneshot::Receiver<T>,
) -> JoinHandle<T> {
    tokio::spawn(async move {
        work.await;
        result
            .await
            .unwrap_or_else(|_| unreachable!("work that returns has sent its result"))
    })
}

/// Blocks until `future` is ready. Call it only from a closure given to [`spawn_blocking`].
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut output = None;
    block_on_pinned(pin!(async { output = Some(future.await) }));
    output.unwrap_or_else(|| unreachable!("the future is ready"))
}

fn block_on_pinned(future: Pin<&mut dyn Future<Output = ()>>) {
    match world() {
        Some(world) => world.block_on(future),
        None => Handle::current().block_on(future),
    }
}
