//! Writes lines for people and for scripts, and shows the progress bar, which is hidden while a
//! line is written. If the reader has closed the pipe, output is dropped. Any other failure to
//! write standard output, such as a full disk, fails the command at its end ([`check_stdout`]).

use std::io::{self, ErrorKind, IsTerminal, Write, stderr, stdout};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle, WeakProgressBar};
use serde::Serialize;
use tokio::time::Instant;

use crate::model::events::Event;
use crate::model::result::FaultCount;
use crate::model::units::grouped;
use crate::output::metrics;
use crate::output::wrap::{columns, wrapped};

/// The first failure to write standard output.
static LOST_OUTPUT: OnceLock<ErrorKind> = OnceLock::new();

/// The progress bar on the terminal, while there is one.
static BAR: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

fn bar() -> Option<ProgressBar> {
    BAR.lock()
        .unwrap_or_else(PoisonError::into_inner)
        .as_ref()?
        .upgrade()
}

/// Calls `write` while the progress bar is hidden. Otherwise the output would continue the bar's
/// line.
fn with_bar_hidden<T>(write: impl FnOnce() -> T) -> T {
    match bar() {
        Some(bar) => bar.suspend(write),
        None => write(),
    }
}

/// Whether standard output is reserved for JSON.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// From now on, lines for people go to standard error, and only [`say_json`] writes to standard
/// output.
pub(crate) fn keep_stdout_for_json() {
    IS_JSON.store(true, Relaxed);
}

/// Writes a line for people to standard output, or to standard error if standard output is reserved
/// for JSON.
pub fn say(line: &str) {
    if IS_JSON.load(Relaxed) {
        drop(write_stderr(&format!("{line}\n")))
    } else {
        write_line(line)
    }
}

/// Like [`say`], for sentences: on a terminal, they are broken between words.
pub(crate) fn tell(text: &str) {
    if IS_JSON.load(Relaxed) {
        log(text)
    } else {
        write_line(&fitted(text, stdout()))
    }
}

/// Wraps `text` for a terminal. In a file or a pipe, a message stays one line, for `grep`.
pub(super) fn fitted(text: &str, stream: impl IsTerminal + AsFd) -> String {
    if is_terminal(&stream) {
        wrapped(text, columns(stream))
    } else {
        text.to_owned()
    }
}

/// Whether a stream is a terminal. The streams of a simulated process are pipes, wherever its test
/// runs.
pub(crate) fn is_terminal(stream: &impl IsTerminal) -> bool {
    !s3mq_seam::is_simulated() && stream.is_terminal()
}

fn write_stderr(text: &str) -> io::Result<()> {
    if let Some(process) = s3mq_seam::process() {
        process.write_stderr(text);
        return Ok(());
    }
    with_bar_hidden(|| stderr().write_all(text.as_bytes()))
}

/// Writes a value as a line of JSON to standard output.
pub(crate) fn say_json(value: &impl Serialize) {
    if let Ok(line) = serde_json::to_string(value) {
        write_line(&line);
    }
}

fn write_line(line: &str) {
    if let Some(process) = s3mq_seam::process() {
        return process.write_stdout(&format!("{line}\n"));
    }
    with_bar_hidden(|| {
        let mut out = stdout().lock();
        record_write(writeln!(out, "{line}").and_then(|()| out.flush()));
    });
}

fn record_write(written: io::Result<()>) {
    if let Err(error) = written
        && error.kind() != ErrorKind::BrokenPipe
    {
        LOST_OUTPUT.get_or_init(|| error.kind());
    }
}

/// Shows the help, the version or what is wrong with the command line.
pub(crate) fn show(message: &clap::Error) {
    let shown = message.print().and_then(|()| stdout().flush());
    if !message.use_stderr() {
        record_write(shown);
    }
}

/// Returns an error if not all lines could be written to standard output.
pub(crate) fn check_stdout() -> Result<(), String> {
    LOST_OUTPUT.get().map_or(Ok(()), |error| {
        Err(format!("standard output could not be written: {error}"))
    })
}

/// A writer of whole lines to standard error. On a terminal, they are broken between words.
pub(crate) struct Log;

impl Write for Log {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        write_stderr(&fitted(&String::from_utf8_lossy(lines), stderr())).map(|()| lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a line to standard error.
pub(crate) fn log(line: &str) {
    let _ = Log.write_all(format!("{line}\n").as_bytes());
}

/// Writes a warning to standard error.
pub(crate) fn warn(message: &str) {
    log(&format!("warning: {message}"));
}

/// Writes to standard error why a command failed. This is the command's last line.
pub(crate) fn complain(message: &str) {
    if let Some(bar) = bar() {
        bar.finish_and_clear();
    }
    log(&format!("error: {message}"));
}

/// Shows progress: as a bar on a terminal, otherwise as a plain line every [`LINE_EVERY`], or not
/// at all. Only one is shown at a time.
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
    /// When the next plain line is due; `None` if no plain lines are written.
    next_line: Option<Instant>,
    label: String,
    total: Option<u64>,
    unit: &'static str,
    time_left: String,
}

const LINE_EVERY: Duration = Duration::from_secs(10);

/// Whether lines on standard error can be overwritten. The log of a CI job would keep every
/// overwritten line.
pub(crate) fn has_terminal() -> bool {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    is_terminal(&stderr())
        && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
        && !is_set("CI")
}

impl Progress {
    /// Shows the progress of `label` on standard error. `total` is in `unit`; `None` if it is
    /// unknown.
    pub(crate) fn new(label: &str, total: Option<u64>, unit: &'static str, quiet: bool) -> Self {
        Self::below(&[], label, total, unit, quiet)
    }

    /// Like `new`, but on a terminal the progress is shown below `notes`, which disappear with it.
    pub(crate) fn below(
        notes: &[String],
        label: &str,
        total: Option<u64>,
        unit: &'static str,
        quiet: bool,
    ) -> Self {
        let is_terminal = has_terminal();
        let bar = (!quiet && is_terminal).then(|| {
            // The prefix is the remaining time, shown after the elapsed time.
            let (bar, template) = match total {
                Some(total) => (
                    ProgressBar::new(total),
                    "{wide_msg}\n{wide_bar} {elapsed}{prefix}",
                ),
                None => (ProgressBar::new_spinner(), "{spinner} {elapsed} {wide_msg}"),
            };
            let notes = String::from_iter(
                notes
                    .iter()
                    .map(|note| fitted(&note.replace(['{', '}'], ""), stderr()) + "\n"),
            );
            if let Ok(style) = ProgressStyle::with_template(&(notes + template)) {
                bar.set_style(style);
            }
            bar.with_message(label.to_owned())
        });
        *BAR.lock().unwrap_or_else(PoisonError::into_inner) =
            bar.as_ref().map(ProgressBar::downgrade);
        let next_line = (!quiet && !is_terminal).then(|| Instant::now() + LINE_EVERY);
        Self {
            bar,
            next_line,
            label: label.to_owned(),
            total,
            unit,
            time_left: String::new(),
        }
    }

    /// Shows that `done` units are finished. `text` describes the state in words.
    pub(crate) fn update(&mut self, done: u64, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_position(done);
            bar.set_message(format!("{}: {text}", self.label));
        }
        if self.next_line.is_some_and(|next| Instant::now() >= next) {
            self.next_line = Some(Instant::now() + LINE_EVERY);
            log(&format!("{}: {text}{}", self.label, self.time_left));
        }
    }

    /// Sets the remaining time, in words.
    pub(crate) fn set_time_left(&mut self, text: &str) {
        self.time_left = format!(", {text}");
        if let Some(bar) = &self.bar {
            bar.set_prefix(self.time_left.clone());
        }
    }

    /// Reports an event of a role as a line of JSON, in the metrics, and as progress.
    pub(crate) fn report(&mut self, event: &Event) {
        if let Event::Progress { messages, .. } = event {
            self.count(*messages);
        }
        metrics::observe(event);
        say_json(event);
    }

    /// Shows that `done` units are finished.
    pub(crate) fn count(&mut self, done: u64) {
        let total = self
            .total
            .map_or_else(String::new, |total| format!(" of {}", grouped(total)));
        self.update(done, &format!("{}{total} {}", grouped(done), self.unit));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Writes how often each fault rule fired, one line per rule.
pub(crate) fn say_faults(before: &str, counts: &[FaultCount]) {
    for FaultCount {
        position,
        rule,
        matcher,
        action,
        matched,
        fired,
    } in counts
    {
        let name = if *rule == format!("rule {position}") {
            String::new()
        } else {
            format!(" {rule:?}")
        };
        let (matched, fired) = (grouped(*matched), grouped(*fired));
        tell(&format!(
            "{before}fault rule {position}{name} ({action}; {matcher}): fired {fired} of {matched} times"
        ));
    }
}
