//! Writes lines for people and for scripts, and shows the progress bar, which is hidden while a
//! line is written. If the reader has closed the pipe, output is dropped. Any other failure to
//! write standard output, such as a full disk, fails the command at its end ([`check_stdout`]).
//!
//! Control characters in all lines are [escaped](escape). Only [`Styled`] text has colours.

mod escape;
mod progress;
mod styled;

use std::io::{self, ErrorKind, IsTerminal, Write, stderr, stdout};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde::Serialize;

pub(crate) use self::escape::EscapedFields;
use self::escape::escaped;
pub(crate) use self::progress::{Progress, can_redraw_stderr};
use self::progress::{clear_bar, with_bar_hidden};
pub(crate) use self::styled::{Styled, has_colours};
use crate::base::units::grouped;
use crate::console::wrap::{terminal_width, wrapped};
use crate::results::events::Event;
use crate::results::result::FaultCount;

/// The first failure to write standard output.
static STDOUT_FAILURE: OnceLock<ErrorKind> = OnceLock::new();

/// Whether standard output is reserved for JSON.
static IS_STDOUT_FOR_JSON: AtomicBool = AtomicBool::new(false);

/// Whether the events of a role are left out.
static ARE_EVENTS_HIDDEN: AtomicBool = AtomicBool::new(false);

/// From now on, [`print_event`] prints nothing.
pub(crate) fn hide_events() {
    ARE_EVENTS_HIDDEN.store(true, Relaxed);
}

/// Writes an event of a role as a line of JSON to standard output.
pub(crate) fn print_event(event: &Event) {
    if !ARE_EVENTS_HIDDEN.load(Relaxed) {
        print_json(event);
    }
}

/// From now on, lines for people go to standard error, and only [`print_json`] writes to standard
/// output.
pub(crate) fn reserve_stdout_for_json() {
    IS_STDOUT_FOR_JSON.store(true, Relaxed);
}

/// Writes a line for people to standard output, or to standard error if standard output is reserved
/// for JSON.
pub fn print_verbatim(line: &str) {
    print_styled(&Styled::plain(line));
}

/// Like [`print_verbatim`], with colours if the stream gets them.
pub(crate) fn print_styled(line: &Styled) {
    if IS_STDOUT_FOR_JSON.load(Relaxed) {
        let _ = write_stderr_unescaped(&(line.for_stream(&stderr()) + "\n"));
    } else {
        write_stdout_line_unescaped(&line.for_stream(&stdout()));
    }
}

/// Writes sentences to the same stream as [`print_verbatim`]. On a terminal, they are wrapped
/// between words.
pub(crate) fn print_wrapped(text: &str) {
    if IS_STDOUT_FOR_JSON.load(Relaxed) {
        eprint_wrapped(text);
    } else {
        write_stdout_line(&wrap_if_terminal(text, stdout()));
    }
}

/// Wraps `text` for a terminal. In a file or a pipe, a message stays one line, for `grep`.
pub(crate) fn wrap_if_terminal(text: &str, stream: impl IsTerminal + AsFd) -> String {
    if is_terminal(&stream) {
        wrapped(text, terminal_width(stream))
    } else {
        text.to_owned()
    }
}

/// Whether a stream is a terminal. This is always false in a unit test or a simulated process,
/// whose streams count as pipes even if the test runs in a terminal.
pub(crate) fn is_terminal(stream: &impl IsTerminal) -> bool {
    !cfg!(test) && !s3mq_seam::is_simulated() && stream.is_terminal()
}

fn write_stderr_unescaped(text: &str) -> io::Result<()> {
    if let Some(process) = s3mq_seam::process() {
        process.write_stderr(text);
        return Ok(());
    }
    if cfg!(test) {
        // The test harness captures only what the macros print, and shows it if the test fails.
        eprint!("{text}");
        return Ok(());
    }
    with_bar_hidden(|| stderr().write_all(text.as_bytes()))
}

/// Writes a value as a line of JSON to standard output.
pub(crate) fn print_json(value: &impl Serialize) {
    if let Ok(line) = serde_json::to_string(value) {
        write_stdout_line(&line);
    }
}

fn write_stdout_line(line: &str) {
    write_stdout_line_unescaped(&escaped(line));
}

fn write_stdout_line_unescaped(line: &str) {
    if let Some(process) = s3mq_seam::process() {
        process.write_stdout(&format!("{line}\n"));
        return;
    }
    if cfg!(test) {
        println!("{line}");
        return;
    }
    with_bar_hidden(|| {
        let mut out = stdout().lock();
        let written = writeln!(out, "{line}").and_then(|()| out.flush());
        record_stdout_failure(written);
    });
}

/// Keeps the first failure for [`check_stdout`]. A closed pipe is no failure, because a reader such
/// as `head` may leave early.
fn record_stdout_failure(written: io::Result<()>) {
    if let Err(error) = written
        && error.kind() != ErrorKind::BrokenPipe
    {
        STDOUT_FAILURE.get_or_init(|| error.kind());
    }
}

/// Shows the help, the version or what is wrong with the command line.
pub(crate) fn print_clap_message(message: &clap::Error) {
    let shown = message.print().and_then(|()| stdout().flush());
    if !message.use_stderr() {
        record_stdout_failure(shown);
    }
}

/// Some lines did not reach standard output.
#[derive(Debug, thiserror::Error)]
#[error("standard output could not be written: {0}")]
pub(crate) struct StdoutError(ErrorKind);

/// Returns an error if not all lines could be written to standard output.
pub(crate) fn check_stdout() -> Result<(), StdoutError> {
    match STDOUT_FAILURE.get() {
        Some(&kind) => Err(StdoutError(kind)),
        None => Ok(()),
    }
}

/// Writes the lines of the log to standard error. On a terminal, they are broken between words.
/// This writer lets colours through, so the log must be formatted with [`EscapedFields`].
pub(crate) struct WrappedStderr;

impl Write for WrappedStderr {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(lines);
        write_stderr_unescaped(&wrap_if_terminal(&text, stderr()))?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a line to standard error. On a terminal, the line is wrapped between words.
pub(crate) fn eprint_wrapped(line: &str) {
    eprint_styled(&Styled::plain(line));
}

/// Like [`eprint_wrapped`], with colours if standard error gets them.
pub(crate) fn eprint_styled(line: &Styled) {
    let text = line.for_stream(&stderr()) + "\n";
    let _ = write_stderr_unescaped(&wrap_if_terminal(&text, stderr()));
}

/// Writes a warning to standard error.
pub(crate) fn eprint_warning(message: &str) {
    eprint_wrapped(&format!("warning: {message}"));
}

/// Writes to standard error how the input was understood.
pub(crate) fn eprint_note(message: &str) {
    eprint_wrapped(&format!("note: {message}"));
}

/// Writes to standard error why a command failed. This is the command's last line.
pub(crate) fn eprint_error(message: &str) {
    clear_bar();
    eprint_wrapped(&format!("error: {message}"));
}

/// Writes how often each fault rule fired. Each rule has a line that starts with `prefix`.
pub(crate) fn print_faults(prefix: &str, counts: &[FaultCount]) {
    for count in counts {
        print_wrapped(&format!("{prefix}{}", describe_fault(count)));
    }
}

fn describe_fault(count: &FaultCount) -> String {
    let has_default_name = count.rule == format!("rule {}", count.position);
    let name = if has_default_name {
        String::new()
    } else {
        format!(" {:?}", count.rule)
    };
    format!(
        "fault rule {}{name} ({}; {}): fired {} of {} times",
        count.position,
        count.action,
        count.matcher,
        grouped(count.fired),
        grouped(count.matched)
    )
}
