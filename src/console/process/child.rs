//! Runs a command of this program as a child process.
//!
//! - The child's output pipes are always drained, so that it can't block on them.
//! - The parent holds the child's standard input open. However the parent ends, that pipe closes,
//!   and the child ends too.
//! - The child has its own process group, so that Ctrl-C only reaches the parent, which then shuts
//!   its children down gracefully.
//!
//! Linux's parent-death signal can't replace that pipe, since the signal also comes when only the
//! forking thread ends. On Linux, a child runs the same executable as its parent, even if another
//! build has replaced the file.

use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use s3mq_seam::{BoxFuture, Started};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::sync::mpsc;

use crate::console::terminal::eprint_wrapped;
use crate::results::events::Event;

/// How long a child may take to end, once it was asked to, before it is killed.
const GRACE: Duration = Duration::from_secs(2);

/// An event of a child, or its end.
pub(crate) enum ChildEvent {
    Event(Event),
    /// The child has ended. No more events follow.
    Ended(ExitStatus),
}

/// A child process.
pub(crate) struct Child {
    process: Box<dyn s3mq_seam::Child>,
    events: mpsc::UnboundedReceiver<std::io::Result<Event>>,
    stdin: Option<Box<dyn AsyncWrite + Send + Unpin>>,
}

impl Child {
    /// Starts this program with `arguments`. The child inherits our environment without the `S3MQ_`
    /// variables, and `environment` is added. If `stderr` is a pipe, the child's log lines are
    /// passed on.
    pub(crate) fn start(
        name: String,
        arguments: &[String],
        environment: &[(String, String)],
        stderr: Stdio,
    ) -> std::io::Result<Self> {
        let Started {
            child,
            stdin,
            stdout,
            stderr,
        } = match s3mq_seam::world() {
            Some(world) => world.start(arguments, environment),
            None => Process::start(arguments, environment, stderr)?,
        };
        let (sender, events) = mpsc::unbounded_channel();
        if let Some(stdout) = stdout {
            s3mq_seam::spawn(read_events(stdout, sender));
        }
        if let Some(stderr) = stderr {
            s3mq_seam::spawn(s3mq_seam::in_this_process(forward_log(name, stderr)));
        }
        Ok(Self {
            process: child,
            stdin,
            events,
        })
    }

    /// Returns the next event, or the exit status after the last event. Cancel safe.
    pub(crate) async fn next(&mut self) -> std::io::Result<ChildEvent> {
        if let Some(event) = self.events.recv().await {
            return event.map(ChildEvent::Event);
        }
        self.process.wait().await.map(ChildEvent::Ended)
    }

    /// Writes `text` to the child's standard input. Ignores errors: [`next`](Self::next) reports
    /// the end of the child.
    pub(crate) async fn write_to_stdin(&mut self, text: &str) {
        if let Some(stdin) = &mut self.stdin {
            let _ = stdin.write_all(text.as_bytes()).await;
        }
    }

    /// Continues the child, in case SIGSTOP has suspended it.
    pub(crate) fn resume(&self) {
        self.process.resume();
    }

    /// Waits for a child that was asked to end, and kills it if it takes longer than [`GRACE`].
    pub(crate) async fn wait_or_kill(mut self) {
        let exited = tokio::time::timeout(GRACE, self.process.wait()).await;
        if exited.is_err() {
            self.process.kill();
            let _ = self.process.wait().await;
        }
    }
}

/// A process of the operating system.
struct Process(tokio::process::Child);

impl Process {
    fn start(
        arguments: &[String],
        environment: &[(String, String)],
        stderr: Stdio,
    ) -> std::io::Result<Started> {
        let mut command = Command::new(s3mq_system::this_program()?);
        command
            .arg0("s3mq")
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .process_group(0)
            .kill_on_drop(true);
        // The child must not inherit `S3MQ_` variables, because they set options of the parent.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("S3MQ_") {
                command.env_remove(name);
            }
        }
        let mut process = command.envs(environment.iter().cloned()).spawn()?;
        Ok(Started {
            stdin: process.stdin.take().map(|pipe| Box::new(pipe) as _),
            stdout: process.stdout.take().map(|pipe| Box::new(pipe) as _),
            stderr: process.stderr.take().map(|pipe| Box::new(pipe) as _),
            child: Box::new(Self(process)),
        })
    }

    fn signal(&self, signal: Signal) {
        if let Some(pid) = self.0.id().and_then(|id| Pid::from_raw(id as i32)) {
            // Ignore the error if the child has just ended.
            let _ = kill_process(pid, signal);
        }
    }
}

impl s3mq_seam::Child for Process {
    fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn kill(&mut self) {
        let _ = self.0.start_kill();
    }

    fn wait(&mut self) -> BoxFuture<'_, std::io::Result<ExitStatus>> {
        Box::pin(self.0.wait())
    }
}

/// Parses each line of a child's standard output as an event.
async fn read_events(
    stdout: impl AsyncRead + Unpin,
    events: mpsc::UnboundedSender<std::io::Result<Event>>,
) {
    let mut reader = BufReader::new(stdout);
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line).await.is_ok() {
        // The output has ended. If its last line is cut off, the child was killed, which the exit
        // status will show.
        if !line.ends_with(b"\n") {
            return;
        }
        let event = serde_json::from_slice(&line).map_err(|error| {
            std::io::Error::other(format!("it wrote a line that is not an event ({error})"))
        });
        let _ = events.send(event);
        line.clear();
    }
}

/// Prints a child's log lines with its name in front. Skips the child's `error:` line, because the
/// failure also arrives as an event.
async fn forward_log(name: String, stderr: impl AsyncRead + Unpin) {
    let mut reader = BufReader::new(stderr);
    let mut line = Vec::new();
    while let Ok(length) = reader.read_until(b'\n', &mut line).await
        && length > 0
    {
        let text = String::from_utf8_lossy(&line);
        // With CLICOLOR_FORCE, the child's log has colours, which would be printed as escapes.
        let text = anstream::adapter::strip_str(text.trim_end()).to_string();
        if !text.starts_with("error: ") {
            eprint_wrapped(&format!("[{name}] {text}"));
        }
        line.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[tokio::test]
    async fn a_whole_line_that_is_no_event_is_an_error() {
        let (sender, mut events) = mpsc::unbounded_channel();
        read_events(
            &b"{\"event\":\"ready\"}\n{\"event\":\"newer\"}\n{\"event\":\"cut o"[..],
            sender,
        )
        .await;
        assert_matches!(events.recv().await, Some(Ok(Event::Ready)));
        assert!(
            events
                .recv()
                .await
                .unwrap()
                .unwrap_err()
                .to_string()
                .contains("`newer`")
        );
        assert!(events.recv().await.is_none());
    }
}
