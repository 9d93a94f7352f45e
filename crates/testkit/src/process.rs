//! Simulated processes. Each is a task with its own arguments, variables, standard streams and
//! SIGTERM.
//!
//! All simulated processes share the working directory and all statics. Tokio doesn't track which
//! task spawned another. So a spawned task's output goes to the oldest running process, unless the
//! task is wrapped in `s3mq_seam::in_this_process`. Killing a process drops only its main task. Its
//! other tasks stop at their next request, if the main task has made their HTTP client.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::Shared;
use s3mq_seam::{BoxFuture, Child, Process, Started};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use tokio::sync::{Mutex, RwLock, mpsc};
use tokio::task::{AbortHandle, JoinError};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::world::state;

const SIGKILL: i32 = 9;
/// The exit code of a Rust program that has panicked.
const PANICKED: i32 = 101;

/// The `main` of a program: it takes the arguments, and returns the exit code.
pub type Program = fn(Vec<String>) -> BoxFuture<'static, u8>;

#[derive(Default)]
pub(crate) struct Processes {
    program: Cell<Option<Program>>,
    started: RefCell<Vec<Arc<Inside>>>,
    inherited: RefCell<BTreeMap<String, String>>,
}

tokio::task_local! {
    static CURRENT: Arc<Inside>;
}

/// Sets the program that the processes of this world run.
pub fn set_program(program: Program) {
    state().processes.program.set(Some(program));
}

/// Starts a process with these variables. It also inherits the variables of earlier processes,
/// except for the names that begin with `S3MQ_`.
pub fn start(arguments: &[String], environment: &[(String, String)]) -> Started {
    let Processes {
        program,
        started,
        inherited,
    } = &state().processes;
    let program = program.get().expect("call `set_program` first");

    let mut inherited = inherited.borrow_mut();
    inherited.retain(|name, _| !name.starts_with("S3MQ_"));
    inherited.extend(environment.iter().cloned());

    let (to_stdin, stdin) = duplex(usize::MAX);
    let (stdout, from_stdout) = pipe();
    let (stderr, from_stderr) = pipe();
    let terminated = CancellationToken::new();
    let inside = Arc::new(Inside {
        arguments: arguments.to_vec(),
        environment: inherited.clone(),
        stdin: BufReader::new(stdin).into(),
        stdout: stdout.downgrade(),
        stderr: stderr.downgrade(),
        terminated: terminated.clone(),
        network: RwLock::default(),
    });
    started.borrow_mut().push(inside.clone());

    let arguments = arguments.to_vec();
    let task = tokio::spawn(CURRENT.scope(inside, async move {
        let _open_until_the_end = (stdout, stderr);
        program(arguments).await
    }));
    let abort = task.abort_handle();
    let status = task.map(exit_status);

    Started {
        child: Box::new(Outside {
            terminated,
            abort,
            status: status.boxed().shared(),
        }),
        stdin: Some(Box::new(to_stdin)),
        stdout: Some(Box::new(from_stdout)),
        stderr: Some(Box::new(from_stderr)),
    }
}

/// The status of a process whose main task has ended. A raw status has the signal in its lowest
/// byte, and the exit code in the next byte.
fn exit_status(ended: Result<u8, JoinError>) -> ExitStatus {
    match ended {
        Ok(code) => ExitStatus::from_raw(i32::from(code) << 8),
        Err(error) if error.is_panic() => ExitStatus::from_raw(PANICKED << 8),
        Err(_) => ExitStatus::from_raw(SIGKILL),
    }
}

/// The process that the current task belongs to, or else the oldest running process.
pub(crate) fn current() -> Option<Arc<dyn Process>> {
    if let Ok(process) = CURRENT.try_with(Arc::clone) {
        return Some(process);
    }
    let state = state();
    let started = state.processes.started.borrow();
    let oldest = started.iter().find(|process| process.is_running())?;
    Some(oldest.clone())
}

/// Holds back the requests of the oldest running process that has this argument, for `time`. Does
/// nothing if there is no such process. Notifications still reach the process.
pub async fn cut_off(argument: &str, time: Duration) {
    let started = state().processes.started.borrow().clone();
    for process in started {
        let has_argument = process.arguments.iter().any(|own| own == argument);
        if has_argument && process.is_running() {
            let _disconnected = process.network.write().await;
            sleep(time).await;
            return;
        }
    }
}

/// The way from a process to the network.
#[derive(Debug)]
pub(crate) struct Uplink(Arc<Inside>);

impl Uplink {
    /// The uplink of the current task's process; `None` if the task isn't tied to a process.
    pub(crate) fn current() -> Option<Self> {
        CURRENT.try_with(|process| Self(process.clone())).ok()
    }

    /// Waits until the process may send a request. A process that has ended waits forever.
    pub(crate) async fn ready(&self) {
        let _connected = self.0.network.read().await;
        if !self.0.is_running() {
            pending::<()>().await;
        }
    }
}

/// A pipe whose writer never waits.
fn pipe() -> (mpsc::UnboundedSender<String>, DuplexStream) {
    let (sender, mut texts) = mpsc::unbounded_channel::<String>();
    let (mut writer, reader) = duplex(usize::MAX);
    tokio::spawn(async move {
        while let Some(text) = texts.recv().await {
            let _ = writer.write_all(text.as_bytes()).await;
        }
    });
    (sender, reader)
}

/// The environment, standard streams and SIGTERM of a simulated process, for the code that runs
/// inside it.
#[derive(Debug)]
struct Inside {
    arguments: Vec<String>,
    environment: BTreeMap<String, String>,
    stdin: Mutex<BufReader<DuplexStream>>,
    stdout: mpsc::WeakUnboundedSender<String>,
    stderr: mpsc::WeakUnboundedSender<String>,
    terminated: CancellationToken,
    /// Locked for writing while the process is cut off from the network.
    network: RwLock<()>,
}

impl Inside {
    /// Whether the main task is alive. Only that task keeps the standard output open.
    fn is_running(&self) -> bool {
        self.stdout.strong_count() > 0
    }
}

impl Process for Inside {
    fn variable(&self, name: &str) -> Option<String> {
        self.environment.get(name).cloned()
    }

    fn write_stdout(&self, text: &str) {
        if let Some(pipe) = self.stdout.upgrade() {
            let _ = pipe.send(text.to_owned());
        }
    }

    fn write_stderr(&self, text: &str) {
        if let Some(pipe) = self.stderr.upgrade() {
            let _ = pipe.send(text.to_owned());
        }
    }

    fn read_line(&self) -> BoxFuture<'_, String> {
        Box::pin(async {
            let mut line = String::new();
            self.stdin.lock().await.read_line(&mut line).await.unwrap();
            line
        })
    }

    fn terminated(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.terminated.cancelled())
    }

    fn adopt(self: Arc<Self>, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        Box::pin(CURRENT.scope(self, task))
    }
}

/// A parent's handle to a simulated process. Dropping it kills the process.
struct Outside {
    terminated: CancellationToken,
    abort: AbortHandle,
    status: Shared<BoxFuture<'static, ExitStatus>>,
}

impl Child for Outside {
    fn terminate(&self) {
        self.terminated.cancel();
    }

    fn kill(&mut self) {
        self.abort.abort();
    }

    fn wait(&mut self) -> BoxFuture<'_, io::Result<ExitStatus>> {
        Box::pin(self.status.clone().map(Ok))
    }
}

impl Drop for Outside {
    fn drop(&mut self) {
        self.kill();
    }
}
