//! Several commands around one store, as simulated processes of a `#[s3mq_testkit::test]`.
//!
//! They share the statics and the working directory of the test program. So give them absolute
//! paths, and run anything with `--config` or `--json` through the harness's `s3mq`, which starts a
//! world for each command. `send` and `receive` use the real standard streams, and can't run here.

use std::sync::Arc;
use std::time::Duration;

use s3mq_seam::Child;
use s3mq_testkit::{S3, process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, BufReader};
use tokio::time::timeout;

use crate::support::common::TestStore;
use crate::support::harness::{Finished, event};

/// No wait takes longer, in simulated time.
const DEADLINE: Duration = Duration::from_secs(900);
/// A repeated sweep has four runs. A run of ten times what its line carries takes up to 20 minutes,
/// since cursors take a part of the line, and the first files may be uploaded twice.
const LONGEST_COMMAND: Duration = Duration::from_mins(4 * 20);

/// Starts a store.
pub(crate) async fn start(store: S3) -> TestStore {
    TestStore::of_server(store.start().await).await
}

impl TestStore {
    /// Starts `s3mq` with these arguments, separated by blanks, and the variables of this store.
    pub(crate) fn spawn(&self, arguments: &str) -> Running {
        self.spawn_with(arguments, &[])
    }

    /// Like `spawn`, with further variables.
    pub(crate) fn spawn_with(&self, arguments: &str, further: &[(&str, &str)]) -> Running {
        process::set_program(s3mq::cli::simulated_main);
        let words: Vec<_> = arguments.split_whitespace().map(str::to_owned).collect();
        let mut variables = Vec::new();
        for (name, value) in self.environment() {
            variables.push((name.to_owned(), value));
        }
        for &(name, value) in further {
            variables.push((name.to_owned(), value.to_owned()));
        }

        let started = process::start(&words, &variables);
        Running {
            command: words.join(" "),
            child: started.child,
            _stdin: started.stdin.unwrap(),
            stdout: Output::new(started.stdout.unwrap()),
            stderr: Output::new(started.stderr.unwrap()),
        }
    }

    /// Runs a command to its end.
    pub(crate) async fn run(&self, arguments: &str) -> Finished {
        self.spawn(arguments).finish().await
    }
}

/// A simulated process. It is killed when it is dropped.
pub(crate) struct Running {
    command: String,
    child: Box<dyn Child>,
    /// Stays open for as long as the process runs.
    _stdin: Box<dyn AsyncWrite + Send + Unpin>,
    stdout: Output,
    stderr: Output,
}

impl Running {
    /// Waits until a role prints an event of this name that `wanted` accepts.
    pub(crate) async fn wait_for_event(
        &mut self,
        name: &str,
        wanted: impl Fn(&Value) -> bool,
    ) -> Value {
        let search = self.stdout.find(|line| event(line, name).filter(&wanted));
        match search.await {
            Some(event) => event,
            None => panic!("no such event `{name}`\n{}", self.kill_and_collect().await),
        }
    }

    /// Waits until the role has sent or received something.
    pub(crate) async fn wait_for_progress(&mut self) {
        self.wait_for_event("progress", |event| event["messages"].as_u64() > Some(0))
            .await;
    }

    /// Sends SIGTERM.
    pub(crate) fn terminate(&self) {
        self.child.terminate();
    }

    /// Sends SIGTERM after a while, unless the command ends before that.
    pub(crate) async fn terminate_after(&mut self, delay: Duration) {
        if timeout(delay, self.child.wait()).await.is_err() {
            self.terminate();
        }
    }

    /// Waits for the command to end.
    pub(crate) async fn finish(mut self) -> Finished {
        let has_ended = timeout(LONGEST_COMMAND, self.child.wait()).await.is_ok();
        let finished = self.kill_and_collect().await;
        finished.check(has_ended, "it did not end and was killed");
        finished
    }

    async fn kill_and_collect(&mut self) -> Finished {
        self.child.kill();
        Finished {
            command: self.command.clone(),
            status: self.child.wait().await.unwrap(),
            stdout: self.stdout.all().await,
            stderr: self.stderr.all().await,
            directory: Arc::new(tempfile::tempdir().unwrap()),
        }
    }
}

/// The standard output or standard error of a process.
struct Output {
    pipe: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    /// What was read so far.
    text: String,
}

impl Output {
    fn new(pipe: Box<dyn AsyncRead + Send + Unpin>) -> Self {
        Self {
            pipe: BufReader::new(pipe),
            text: String::new(),
        }
    }

    /// Reads lines until `wanted` accepts one. Returns `None` at the end, or after the deadline.
    async fn find<T>(&mut self, wanted: impl Fn(&str) -> Option<T>) -> Option<T> {
        let search = async {
            loop {
                let line = self.next_line().await?;
                if let Some(found) = wanted(line) {
                    return Some(found);
                }
            }
        };
        timeout(DEADLINE, search).await.ok()?
    }

    async fn next_line(&mut self) -> Option<&str> {
        let start = self.text.len();
        let length = self.pipe.read_line(&mut self.text).await.unwrap();
        if length == 0 {
            return None;
        }
        Some(&self.text[start..])
    }

    async fn all(&mut self) -> String {
        self.pipe.read_to_string(&mut self.text).await.unwrap();
        self.text.clone()
    }
}
