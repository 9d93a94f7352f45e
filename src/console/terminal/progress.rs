//! Shows the progress of a command on standard error.

use std::io::stderr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle, WeakProgressBar};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use tokio::time::Instant;

use super::escape::escaped;
use super::{Styled, eprint_wrapped, is_terminal, print_event, wrap_if_terminal};
use crate::base::units::grouped;
use crate::console::metrics;
use crate::results::events::Event;

const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// The progress bar on the terminal, while there is one.
static CURRENT_BAR: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

/// Shows progress as a bar on a terminal, and otherwise as a plain line every [`LINE_INTERVAL`]. A
/// quiet `Progress` shows nothing, nor does a background job's. Only one bar is shown at a time.
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
    /// When the next plain line is due; `None` if no plain lines are written.
    next_line_at: Option<Instant>,
    label: String,
    total: Option<u64>,
    unit: &'static str,
    detail: String,
}

/// Whether lines on standard error can be overwritten. This is false in CI, because a job's log
/// would keep every overwritten line.
pub(crate) fn can_redraw_stderr() -> bool {
    let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    is_terminal(&stderr()) && !is_dumb && !is_ci && !is_in_background()
}

/// Whether another job has the terminal. Its output would be erased along with our lines.
fn is_in_background() -> bool {
    tcgetpgrp(stderr()).is_ok_and(|foreground| foreground != getpgrp())
}

impl Progress {
    /// Shows the progress of `label` on standard error. `total` is in `unit`; `None` if it is
    /// unknown.
    pub(crate) fn new(label: &str, total: Option<u64>, unit: &'static str, quiet: bool) -> Self {
        Self::with_notes(&[], label, total, unit, quiet)
    }

    /// Like `new`, but on a terminal the progress is shown below `notes`, which disappear with it.
    pub(crate) fn with_notes(
        notes: &[Styled],
        label: &str,
        total: Option<u64>,
        unit: &'static str,
        quiet: bool,
    ) -> Self {
        let mut bar = None;
        let mut next_line_at = None;
        if !quiet && !is_in_background() {
            if can_redraw_stderr() {
                bar = Some(new_bar(notes, label, total));
            } else {
                next_line_at = Some(Instant::now() + LINE_INTERVAL);
            }
        }
        set_current_bar(bar.as_ref());

        Self {
            bar,
            next_line_at,
            label: label.to_owned(),
            total,
            unit,
            detail: String::new(),
        }
    }

    /// Shows that `done` units are finished. `text` describes the state in words.
    pub(crate) fn update(&mut self, done: u64, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_position(done);
            let message = format!("{}: {text}", self.label);
            bar.set_message(escaped(&message).into_owned());
        }
        if self.next_line_at.is_some_and(|next| Instant::now() >= next) {
            self.next_line_at = Some(Instant::now() + LINE_INTERVAL);
            eprint_wrapped(&format!("{}: {text}{}", self.label, self.detail));
        }
    }

    /// Sets the text that follows the progress, such as the remaining time.
    pub(crate) fn set_detail(&mut self, text: &str) {
        self.detail = format!(", {text}");
        if let Some(bar) = &self.bar {
            bar.set_prefix(self.detail.clone());
        }
    }

    /// Reports an event from a producer or consumer: prints it as a line of JSON, and updates the
    /// metrics and the progress display.
    pub(crate) fn report(&mut self, event: &Event) {
        if let Event::Progress { messages, .. } = event {
            self.set_done(*messages);
        }
        metrics::observe(event);
        print_event(event);
    }

    /// Shows that `done` units are finished.
    pub(crate) fn set_done(&mut self, done: u64) {
        let text = match self.total {
            Some(total) => format!("{} of {} {}", grouped(done), grouped(total), self.unit),
            None => format!("{} {}", grouped(done), self.unit),
        };
        self.update(done, &text);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Makes a bar below `notes`, or a spinner if the `total` is unknown.
fn new_bar(notes: &[Styled], label: &str, total: Option<u64>) -> ProgressBar {
    let mut template = String::new();
    for note in notes {
        // Braces are removed, because the template would read them as a placeholder.
        let note = note.for_stream(&stderr()).replace(['{', '}'], "");
        template.push_str(&wrap_if_terminal(&note, stderr()));
        template.push('\n');
    }

    // The prefix holds the detail, which ends the line.
    let bar = if let Some(total) = total {
        template.push_str("{wide_msg}\n{wide_bar} {elapsed}{prefix}");
        ProgressBar::new(total)
    } else {
        template.push_str("{spinner} {elapsed} {msg}{prefix}");
        ProgressBar::new_spinner()
    };
    if let Ok(style) = ProgressStyle::with_template(&template) {
        bar.set_style(style);
    }
    bar.with_message(escaped(label).into_owned())
}

fn current_bar() -> Option<ProgressBar> {
    let current = CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner);
    current.as_ref()?.upgrade()
}

fn set_current_bar(bar: Option<&ProgressBar>) {
    let bar = bar.map(ProgressBar::downgrade);
    *CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner) = bar;
}

/// Calls `write` while the progress bar is hidden. Otherwise the output would continue the bar's
/// line.
pub(super) fn with_bar_hidden<T>(write: impl FnOnce() -> T) -> T {
    match current_bar() {
        Some(bar) => bar.suspend(write),
        None => write(),
    }
}

/// Ends the progress bar, if there is one, and removes it from the terminal.
pub(super) fn clear_bar() {
    if let Some(bar) = current_bar() {
        bar.finish_and_clear();
    }
}
