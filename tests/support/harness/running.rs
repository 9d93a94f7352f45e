//! Watches a command while it runs, and captures its output.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, ChildStderr, ChildStdout, Command};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

use super::{DEADLINE, Finished, event};

/// A command that was started. It is killed when it is dropped.
pub(crate) struct Running {
    command: String,
    directory: Arc<TempDir>,
    stdout_lines: Receiver<String>,
    /// The command's standard error so far.
    stderr: Arc<Mutex<String>>,
    /// `None` once the output has been collected.
    readers: Option<Readers>,
    child: Child,
}

/// The threads that read a command's output.
struct Readers {
    stdout: JoinHandle<String>,
    stderr: JoinHandle<()>,
}

impl Running {
    /// Starts the command, and a thread to read each of its output streams.
    pub(super) fn start(
        mut command: Command,
        directory: Arc<TempDir>,
        max_stdout_lines: usize,
    ) -> Self {
        let mut child = command.spawn().unwrap();

        let stdout_pipe = child.stdout.take();
        let (line_sender, stdout_lines) = mpsc::channel();
        let stdout_reader = std::thread::spawn(move || match stdout_pipe {
            Some(pipe) => read_stdout(pipe, max_stdout_lines, &line_sender),
            None => String::new(),
        });

        let stderr_pipe = child.stderr.take();
        let stderr = Arc::new(Mutex::new(String::new()));
        let shared_stderr = stderr.clone();
        let stderr_reader = std::thread::spawn(move || {
            if let Some(pipe) = stderr_pipe {
                read_stderr(pipe, &shared_stderr);
            }
        });

        let arguments: Vec<_> = command
            .get_args()
            .map(|argument| argument.to_string_lossy())
            .collect();
        Self {
            command: arguments.join(" "),
            directory,
            stdout_lines,
            stderr,
            readers: Some(Readers {
                stdout: stdout_reader,
                stderr: stderr_reader,
            }),
            child,
        }
    }

    /// The command's process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// A file in the command's directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Waits for a line of standard output for which `wanted` returns a value.
    #[track_caller]
    pub(crate) fn wait_for_line<T>(&mut self, what: &str, wanted: impl Fn(&str) -> Option<T>) -> T {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let time_left = deadline.saturating_duration_since(Instant::now());
            match self.stdout_lines.recv_timeout(time_left) {
                Ok(line) => {
                    if let Some(found) = wanted(&line) {
                        return found;
                    }
                }
                Err(RecvTimeoutError::Timeout) => self.give_up(&format!("never said {what}")),
                Err(RecvTimeoutError::Disconnected) => {
                    self.kill_and_collect()
                        .fail(format_args!("ended without having said {what}"));
                }
            }
        }
    }

    /// Waits until a role prints an event of this name that `wanted` accepts.
    #[track_caller]
    pub(crate) fn wait_for_event(&mut self, name: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        self.wait_for_line(name, |line| event(line, name).filter(&wanted))
    }

    /// Waits until the role has sent or received something.
    #[track_caller]
    pub(crate) fn wait_for_progress(&mut self) {
        self.wait_for_event("progress", |event| event["messages"].as_u64() > Some(0));
    }

    /// Waits until the command's standard error has these words.
    #[track_caller]
    pub(crate) fn wait_for_warning(&mut self, words: &str) {
        let deadline = Instant::now() + DEADLINE;
        while !self.stderr.lock().unwrap().contains(words) {
            if Instant::now() > deadline {
                self.give_up(&format!("never said `{words}`"));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Whether the CSV file of a running rate, such as `benchmark-results/100.csv`, has a row.
    pub(crate) fn has_rows(&self, name: &str) -> bool {
        fs::read_to_string(self.path(&format!("{name}.partial")))
            .is_ok_and(|text| text.lines().count() > 1)
    }

    /// Waits until the CSV file of a running rate has a row.
    #[track_caller]
    pub(crate) fn wait_for_rows(&self, name: &str) {
        crate::support::processes::wait_for(name, || self.has_rows(name).then_some(()));
    }

    /// Sends the command a signal.
    pub(crate) fn signal(&self, signal: Signal) {
        let _ = kill_process(Pid::from_child(&self.child), signal);
    }

    /// Sends the command's process group a signal, as a terminal does.
    pub(crate) fn signal_group(&self, signal: Signal) {
        let _ = kill_process_group(Pid::from_child(&self.child), signal);
    }

    /// Whether the command has ended.
    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits for the command to end.
    #[track_caller]
    pub(crate) fn finish(self) -> Finished {
        self.finish_within(DEADLINE)
    }

    /// Waits for the command to end, which it must do within `limit` from now. The time that it
    /// waits for a processor doesn't count, since that depends on the other tests.
    #[track_caller]
    pub(crate) fn finish_within(mut self, limit: Duration) -> Finished {
        let deadline = Instant::now() + limit;
        while !self.has_ended() {
            let overtime = deadline.elapsed();
            if !overtime.is_zero() && overtime > self.time_without_processor().unwrap_or_default() {
                self.give_up("did not end");
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        self.kill_and_collect()
    }

    /// How long the command's main thread was ready to run but had to wait; `None` outside Linux.
    fn time_without_processor(&self) -> Option<Duration> {
        let times = fs::read_to_string(format!("/proc/{}/schedstat", self.child.id())).ok()?;
        let nanoseconds = times.split_whitespace().nth(1)?.parse().ok()?;
        Some(Duration::from_nanos(nanoseconds))
    }

    /// Kills the command and fails the test, because a deadline has passed.
    #[track_caller]
    fn give_up(&mut self, what: &str) -> ! {
        self.kill_and_collect()
            .fail(format_args!("{what} in time and was killed"))
    }

    /// Kills the command if it is still running, and collects its output.
    fn kill_and_collect(&mut self) -> Finished {
        let _ = self.child.kill();
        let status = self.child.wait().unwrap();
        let readers = self.readers.take().unwrap();
        readers.stderr.join().unwrap();
        Finished {
            command: self.command.clone(),
            status,
            stdout: readers.stdout.join().unwrap(),
            stderr: self.stderr.lock().unwrap().clone(),
            directory: self.directory.clone(),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads at most `max_lines` lines, sends each as it arrives, and returns the whole text.
fn read_stdout(pipe: ChildStdout, max_lines: usize, line_sender: &Sender<String>) -> String {
    let mut text = String::new();
    let lines = BufReader::new(pipe).lines().map_while(Result::ok);
    for line in lines.take(max_lines) {
        text.push_str(&line);
        text.push('\n');
        // The receiver is gone if the test has dropped the command.
        let _ = line_sender.send(line);
    }
    text
}

/// Appends each line to `text` as it arrives, so that a test can wait for a warning.
fn read_stderr(pipe: ChildStderr, text: &Mutex<String>) {
    let mut reader = BufReader::new(pipe);
    loop {
        let mut line = Vec::new();
        if let Ok(0) | Err(_) = reader.read_until(b'\n', &mut line) {
            return;
        }
        let line = String::from_utf8_lossy(&line);
        text.lock().unwrap().push_str(&line);
    }
}
