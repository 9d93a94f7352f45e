//! Runs `s3mq` and, when a check fails, shows everything that is needed to see what happened.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fmt::{self, Display};
use std::fs;
use std::io::{BufRead, BufReader, Read, Seek, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use regex::Regex;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

/// After this time, a command counts as hung: it is killed, and its test fails. A busy machine
/// needs a long limit, since checkpoints run at a low priority.
pub(crate) const DEADLINE: Duration =
    Duration::from_secs(if crate::MAY_BE_STARVED { 600 } else { 60 });

/// For a short bench that has to be `sustained`. The achieved rate goes by the last message, which
/// is then due a second before the end of the schedule, so a pacer that wakes late doesn't lower
/// it. In a run of one second, all messages are part of the warm-up, unless there is none.
pub(crate) const EARLY: &str = "--arrival=burst";

/// Part of the warning that `report` gives for the results of a debug build.
pub(crate) const SLOW_BUILD: &str = "a build that isn't fully optimized";

/// Tests all cases at the same time. For cases that mostly wait.
pub(crate) fn at_once<T: Send>(cases: impl IntoIterator<Item = T>, test: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for case in cases {
            let test = &test;
            scope.spawn(move || test(case));
        }
    });
}

/// A command line that can be completed before it is run.
pub(crate) struct S3mq {
    command: Command,
    directory: Arc<TempDir>,
    reads_one_line: bool,
    stdout: Option<&'static str>,
    stderr: Option<&'static str>,
    stdin: Option<String>,
}

/// `s3mq` with these arguments, separated by blanks, in a fresh directory and without any variable
/// that it knows.
pub(crate) fn s3mq(arguments: &str) -> S3mq {
    by(&[crate::PROGRAM], arguments)
}

/// Like `s3mq`, but runs `program`, which is a wrapper or a copy of the binary.
pub(crate) fn by(program: &[&str], arguments: &str) -> S3mq {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    let mut command = Command::new(program[0]);
    command
        .args(&program[1..])
        .args(arguments.split_whitespace())
        .env_clear()
        .current_dir(directory.path());
    // No profile of whoever runs the tests, and no role of their machine.
    command
        .env("HOME", directory.path())
        .env("AWS_EC2_METADATA_DISABLED", "true");
    S3mq {
        command,
        directory,
        reads_one_line: false,
        stdout: None,
        stderr: None,
        stdin: None,
    }
}

impl S3mq {
    /// Adds an argument, which may be empty or contain blanks.
    pub(crate) fn arg(mut self, argument: impl AsRef<OsStr>) -> Self {
        self.command.arg(argument);
        self
    }

    /// Adds several arguments.
    pub(crate) fn args<const COUNT: usize>(mut self, arguments: [&str; COUNT]) -> Self {
        self.command.args(arguments);
        self
    }

    /// Sets an environment variable.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.command.env(name, value);
        self
    }

    /// Has the embedded store delay the requests that a fault rule matches, which must name
    /// `delay_ms` too.
    pub(crate) fn delaying(self, rule: &str) -> Self {
        let file = self.path("faults.toml");
        fs::write(&file, format!("[[rule]]\naction = 'delay'\n{rule}")).unwrap();
        self.arg("--faults").arg(file)
    }

    /// A file in the command's directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Removes an environment variable.
    pub(crate) fn env_remove(mut self, name: &str) -> Self {
        self.command.env_remove(name);
        self
    }

    /// Runs the command in the directory of another command.
    pub(crate) fn in_directory_of(mut self, other: &Finished) -> Self {
        self.directory = other.directory.clone();
        self.command.current_dir(self.directory.path());
        self
    }

    /// Makes the command the leader of a process group, which can then be signalled as a terminal
    /// does.
    pub(crate) fn leading_a_group(mut self) -> Self {
        self.command.process_group(0);
        self
    }

    /// Closes the command's standard output once one line of it was read, as `head -1` does.
    pub(crate) fn read_one_line_only(mut self) -> Self {
        self.reads_one_line = true;
        self
    }

    /// Gives the command this text as its standard input, which is otherwise empty.
    pub(crate) fn stdin_of(self, text: impl Into<String>) -> Self {
        Self {
            stdin: Some(text.into()),
            ..self
        }
    }

    /// Redirects standard output to this file, instead of capturing it.
    pub(crate) fn stdout_to(self, path: &'static str) -> Self {
        Self {
            stdout: Some(path),
            ..self
        }
    }

    /// Redirects standard error to this file, instead of capturing it.
    pub(crate) fn stderr_to(self, path: &'static str) -> Self {
        Self {
            stderr: Some(path),
            ..self
        }
    }

    /// Starts the command.
    pub(crate) fn spawn(mut self) -> Running {
        let output = |path: Option<&str>| match path {
            Some(path) => Stdio::from(fs::OpenOptions::new().write(true).open(path).unwrap()),
            None => Stdio::piped(),
        };
        let stdin = self.stdin.map_or_else(Stdio::null, |text| {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            file.rewind().unwrap();
            file.into()
        });
        self.command
            .stdin(stdin)
            .stdout(output(self.stdout))
            .stderr(output(self.stderr));
        let mut child = self.command.spawn().unwrap();
        let (sender, lines) = mpsc::channel();
        let stdout: Box<dyn Read + Send> = match child.stdout.take() {
            Some(stdout) => Box::new(stdout),
            None => Box::new(std::io::empty()),
        };
        let stderr = child.stderr.take();
        let most = if self.reads_one_line { 1 } else { usize::MAX };
        let stdout = std::thread::spawn(move || {
            let mut text = String::new();
            for line in BufReader::new(stdout)
                .lines()
                .map_while(Result::ok)
                .take(most)
            {
                text.push_str(&line);
                text.push('\n');
                // Whoever waited for lines may have seen enough.
                let _ = sender.send(line);
            }
            text
        });
        let log = Arc::<Mutex<String>>::default();
        let logged = log.clone();
        let stderr = std::thread::spawn(move || {
            let Some(mut stderr) = stderr.map(BufReader::new) else {
                return;
            };
            let mut line = Vec::new();
            while stderr
                .read_until(b'\n', &mut line)
                .is_ok_and(|bytes| bytes > 0)
            {
                logged
                    .lock()
                    .unwrap()
                    .push_str(&String::from_utf8_lossy(&std::mem::take(&mut line)));
            }
        });
        let command = self
            .command
            .get_args()
            .map(|argument| argument.to_string_lossy().into_owned());
        Running {
            command: command.collect::<Vec<_>>().join(" "),
            directory: self.directory,
            lines,
            log,
            readers: Some((stdout, stderr)),
            child,
        }
    }

    /// Runs the command to its end.
    pub(crate) fn run(self) -> Finished {
        self.spawn().finish()
    }
}

/// A command that was started. It is killed when it is dropped.
pub(crate) struct Running {
    command: String,
    directory: Arc<TempDir>,
    lines: Receiver<String>,
    /// The command's standard error so far.
    log: Arc<Mutex<String>>,
    readers: Option<(JoinHandle<String>, JoinHandle<()>)>,
    child: Child,
}

impl Running {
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
        let until = Instant::now() + DEADLINE;
        loop {
            match self
                .lines
                .recv_timeout(until.saturating_duration_since(Instant::now()))
            {
                Ok(line) => {
                    if let Some(found) = wanted(&line) {
                        return found;
                    }
                }
                Err(RecvTimeoutError::Timeout) => self.give_up(&format!("never said {what}")),
                Err(RecvTimeoutError::Disconnected) => {
                    self.collect()
                        .check(false, format_args!("ended without having said {what}"));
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
        let until = Instant::now() + DEADLINE;
        while !self.log.lock().unwrap().contains(words) {
            if Instant::now() > until {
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

    /// Waits for the command to end, which it must do within `limit` from now.
    #[track_caller]
    pub(crate) fn finish_within(mut self, limit: Duration) -> Finished {
        let until = Instant::now() + limit;
        while !self.has_ended() {
            if Instant::now() > until {
                self.give_up("did not end");
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        self.collect()
    }

    #[track_caller]
    fn give_up(&mut self, what: &str) -> ! {
        let finished = self.collect();
        finished.check(false, format_args!("{what} in time and was killed"));
        unreachable!()
    }

    /// Kills the command if it is still running, and collects its output.
    fn collect(&mut self) -> Finished {
        let _ = self.child.kill();
        let status = self.child.wait().unwrap();
        let (stdout, stderr) = self.readers.take().unwrap();
        stderr.join().unwrap();
        Finished {
            command: self.command.clone(),
            status,
            stdout: stdout.join().unwrap(),
            stderr: self.log.lock().unwrap().clone(),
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

/// A command that has ended.
pub(crate) struct Finished {
    pub(crate) command: String,
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) directory: Arc<TempDir>,
}

impl Finished {
    /// Fails the test unless this holds, and shows everything.
    #[track_caller]
    pub(crate) fn check(&self, holds: bool, what: impl Display) -> &Self {
        assert!(holds, "{what}\n{self}");
        self
    }

    /// Asserts that the command ended with this exit code.
    #[track_caller]
    pub(crate) fn exits(&self, code: i32) -> &Self {
        self.check(
            self.status.code() == Some(code),
            format_args!("expected exit code {code}"),
        )
    }

    /// The verdict of the command's answer on one line, without the mark and in lower case.
    #[track_caller]
    pub(crate) fn verdict(&self) -> String {
        let verdict = self
            .stdout
            .split("\n\n")
            .find_map(|part| part.strip_prefix(['✓', '✗', '?', '•']));
        self.check(verdict.is_some(), "there is no verdict");
        verdict
            .unwrap()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
            .to_lowercase()
    }

    /// The command's standard output, and all that `report --markdown` says of its results, without
    /// Markdown's escapes and indentation.
    #[track_caller]
    pub(crate) fn said(&self) -> String {
        let report = self
            .stdout
            .lines()
            .find_map(|line| line.strip_prefix("Report: "));
        let results = report.and_then(|file| Path::new(file).parent());
        self.check(results.is_some(), "it names no report");
        let markdown = s3mq("report --markdown")
            .arg(results.unwrap())
            .in_directory_of(self)
            .run();
        let plain = markdown
            .exits(0)
            .stdout
            .replace("&lt;", "<")
            .replace("\n    ", "\n")
            .replace('\\', "");
        self.stdout.clone() + &plain
    }

    /// The lines of standard error, without progress and the warnings that a slow machine or build
    /// causes.
    pub(crate) fn complaints(&self) -> Vec<&str> {
        static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
            let patterns = [
                "^(producer |consumer: |preload|rate ).*[0-9] (messages|versions)$",
                "^rate .*[0-9][smh] (left|for all rates)$",
                "^rate .*: (sustained|degrading|collapsed|lossy)",
            ];
            Regex::new(&patterns.join("|")).unwrap()
        });
        let is_of_slowness = |line: &str| {
            let is_progress = PROGRESS.is_match(line);
            let has_any = |words: &[&str]| words.iter().any(|words| line.contains(words));
            let is_delay = has_any(&[
                "GETs take about 40 ms",
                "the store took longer than 2 s",
                "older than this consumer",
                SLOW_BUILD,
            ]);
            let is_stall = has_any(&[
                "(the stall timeout)",
                "the store answers again",
                "takes long to ",
            ]);
            !line.starts_with("error: ")
                && (is_progress || is_delay || is_stall && crate::MAY_BE_STARVED)
        };
        self.stderr
            .lines()
            .filter(|line| !is_of_slowness(line))
            .collect()
    }

    /// Asserts that standard error has one line, with all of these words.
    #[track_caller]
    pub(crate) fn complains(&self, words: &[&str]) -> &Self {
        let is_one_line = matches!(self.complaints()[..], [line] if line.starts_with("error: "));
        self.check(is_one_line, "expected one line on standard error");
        for word in words {
            self.check(
                self.stderr.contains(word),
                format_args!("standard error does not say `{word}`"),
            );
        }
        self
    }

    /// Asserts that the command refused its input with these words before it did anything.
    #[track_caller]
    pub(crate) fn refuses(&self, words: &[&str]) -> &Self {
        self.exits(2);
        // What clap refuses may have clap's shape: the reason, then a pointer to the help.
        let reason = match self
            .stderr
            .split_once("\n\nFor more information, try '--help'.")
        {
            Some((reason, "\n")) => reason.split("\n\nUsage: ").next().unwrap_or_default(),
            _ => {
                self.check(
                    self.stderr.lines().count() == 1,
                    "expected one line on standard error",
                );
                self.stderr.trim_end()
            }
        };
        self.check(
            reason.starts_with("error: "),
            "standard error does not begin with `error: `",
        );
        for word in words {
            self.check(
                reason.contains(word),
                format_args!("the reason does not say `{word}`"),
            );
        }
        self.check(
            self.stdout.is_empty(),
            "it said something on standard output",
        );
        self.check(self.files().is_empty(), "it left something behind")
    }

    /// The last event of this name on standard output.
    #[track_caller]
    pub(crate) fn event(&self, name: &str) -> Value {
        let found = self.stdout.lines().rev().find_map(|line| event(line, name));
        self.check(found.is_some(), format_args!("no event `{name}`"));
        found.unwrap()
    }

    /// A file in the command's directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The text of a file in the command's directory.
    #[track_caller]
    pub(crate) fn read(&self, name: &str) -> String {
        let text = fs::read_to_string(self.path(name));
        self.check(text.is_ok(), format_args!("cannot read {name}"));
        text.unwrap()
    }

    /// A JSON file in the command's directory.
    #[track_caller]
    pub(crate) fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap()
    }

    /// The result file of a bench at this rate.
    #[track_caller]
    pub(crate) fn result(&self, rate: impl Display) -> Value {
        self.json(&format!("benchmark-results/{rate}.json"))
    }

    /// The rows of a CSV file of a bench.
    #[track_caller]
    pub(crate) fn rows(&self, name: &str) -> Vec<HashMap<String, String>> {
        let text = self.read(&format!("benchmark-results/{name}"));
        csv::Reader::from_reader(text.as_bytes())
            .deserialize()
            .map(Result::unwrap)
            .collect()
    }

    /// How many messages the consumers of a bench received at this rate.
    #[track_caller]
    pub(crate) fn received(&self, rate: &str) -> Value {
        self.result(rate)["result"]["consumer"]["received"].take()
    }

    /// All files below the command's directory, sorted.
    pub(crate) fn files(&self) -> Vec<String> {
        files_below(self.directory.path())
    }
}

impl Display for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signal = self
            .status
            .signal()
            .map(|signal| format!(" by signal {signal}"))
            .unwrap_or_default();
        writeln!(f, "command: s3mq {}", self.command)?;
        writeln!(f, "ended: {}{signal}", self.status)?;
        writeln!(f, "--- standard output\n{}", shortened(&self.stdout))?;
        writeln!(f, "--- standard error\n{}", shortened(&self.stderr))?;
        writeln!(f, "--- files\n{}", self.files().join("\n"))
    }
}

/// The ends of a text that is too long to be read.
fn shortened(text: &str) -> String {
    const LINES: usize = 60;
    let lines: Vec<_> = text.lines().collect();
    match lines.len().checked_sub(2 * LINES) {
        None | Some(0) => text.to_owned(),
        Some(left_out) => {
            let (head, tail) = (
                lines[..LINES].join("\n"),
                lines[lines.len() - LINES..].join("\n"),
            );
            format!("{head}\n... {left_out} lines ...\n{tail}")
        }
    }
}

pub(crate) fn event(line: &str, name: &str) -> Option<Value> {
    serde_json::from_str::<Value>(line)
        .ok()
        .filter(|event| event["event"] == name)
}

/// All files and empty directories below a directory, sorted, as paths relative to it.
pub(crate) fn files_below(directory: &Path) -> Vec<String> {
    let mut files = Vec::new();
    let mut left = vec![directory.to_owned()];
    while let Some(next) = left.pop() {
        let entries: Vec<_> = fs::read_dir(&next)
            .into_iter()
            .flatten()
            .flatten()
            .collect();
        if entries.is_empty() && next != directory {
            files.push(next.clone());
        }
        for entry in entries {
            if entry.path().is_dir() {
                left.push(entry.path())
            } else {
                files.push(entry.path())
            }
        }
    }
    let relative = |path: &PathBuf| path.strip_prefix(directory).unwrap().display().to_string();
    let mut names: Vec<_> = files.iter().map(relative).collect();
    names.sort();
    names
}
