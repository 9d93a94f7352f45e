//! Shows the progress of a bench on standard error: a bar for the current rate, and a line for each
//! finished rate.

use std::time::Duration;

use indicatif::HumanDuration;

use super::Config;
use crate::base::amounts::{counted, latency};
use crate::base::units::grouped;
use crate::console::terminal::{
    Progress, Styled, can_redraw_stderr, eprint_styled, eprint_wrapped, print_faults, print_wrapped,
};
use crate::cost::plan::run_seconds;
use crate::judge::Run;
use crate::report::answer::{Tone, marked_latency};
use crate::report::with_colour;
use crate::results::result::FaultCount;
use crate::results::timeline::TimelineRow;
use crate::spec::info::RunInfo;

/// Shows the progress of a bench.
pub(crate) struct Console {
    progress: Option<Progress>,
    quiet: bool,
    /// The latest notes, which a terminal shows above the progress bar.
    notes: Vec<Styled>,
    remaining: Remaining,
}

/// What is left of the sweep, for estimating the remaining time.
#[derive(Default)]
struct Remaining {
    /// How many messages the current rate sends in all.
    messages: u64,
    /// How long the current rate streams, in seconds.
    current_seconds: f64,
    /// How long each of the following runs takes, in seconds.
    later_seconds: Vec<f64>,
}

impl Remaining {
    /// The remaining time of the current rate and of the sweep, as text. `elapsed_seconds` counts
    /// from the start of the current rate's schedule.
    fn time_left(&self, elapsed_seconds: f64) -> String {
        let rate_seconds = (self.current_seconds - elapsed_seconds).ceil();
        let later_seconds: f64 = self.later_seconds.iter().sum();
        let is_last = self.later_seconds.is_empty();

        // After the schedule, the run lasts until the consumers have caught up, which can't be
        // foreseen.
        if rate_seconds <= 0.0 {
            let waiting = "waiting for the last messages";
            if is_last {
                return waiting.to_owned();
            }
            return format!("{waiting}, then {} more", human_duration(later_seconds));
        }

        let for_rate = human_duration(rate_seconds);
        if is_last {
            return format!("{for_rate} left");
        }
        let for_sweep = human_duration(rate_seconds + later_seconds);
        format!("{for_rate} left, {for_sweep} for all rates")
    }
}

/// A rounded duration in its short form, such as `3m`.
fn human_duration(seconds: f64) -> String {
    format!("{:#}", HumanDuration(Duration::from_secs(seconds as u64)))
}

impl Console {
    /// `quiet` turns the progress off.
    pub(crate) fn new(quiet: bool) -> Self {
        Self {
            progress: None,
            quiet,
            notes: Vec::new(),
            remaining: Remaining::default(),
        }
    }

    /// Prints the maximum sending time of a search, if it exceeds a minute.
    pub(crate) fn announce_search(&self, seconds: f64) {
        if seconds > 60.0 && !self.quiet {
            let minutes = (seconds / 60.0).ceil();
            eprint_wrapped(&format!(
                "the runs send for at most {minutes} minutes (--max-seconds)"
            ));
        }
    }

    /// Prints how long the runs of `sweeps` take, and keeps that for estimating the remaining time.
    pub(super) fn announce_runs(&mut self, sweeps: &[Config]) {
        let mut durations = Vec::new();
        for sweep in sweeps {
            for _ in &sweep.rates {
                durations.push(sweep.info.spec.timing.duration);
                self.remaining.later_seconds.push(run_seconds(&sweep.info));
            }
        }
        let Some(longest) = durations
            .iter()
            .max_by_key(|duration| duration.as_duration())
        else {
            return;
        };
        if self.quiet {
            return;
        }

        let seconds = self.remaining.later_seconds.iter().sum();
        let total = HumanDuration(Duration::from_secs_f64(seconds));
        let runs = durations.len();
        let plural = if runs == 1 { "" } else { "s" };
        let may_be_shorter = sweeps.iter().any(|sweep| {
            sweep.info.spec.timing.until_decided || sweep.info.spec.timing.duration < *longest
        });
        let line = if may_be_shorter {
            format!("{runs} run{plural} of up to {longest} s will take up to about {total}")
        } else {
            format!(
                "{runs} run{plural} of {longest} s will take about {total}, or longer if a rate \
                 isn't sustained"
            )
        };
        eprint_wrapped(&line);
    }

    /// Shows a line about the progress. A terminal shows it only temporarily, above the progress
    /// bars that follow.
    pub(crate) fn note(&mut self, line: &str) {
        self.styled_note(Styled::plain(line));
    }

    fn styled_note(&mut self, line: Styled) {
        const MAX_NOTES: usize = 12;
        if can_redraw_stderr() {
            self.notes.push(line);
            let excess = self.notes.len().saturating_sub(MAX_NOTES);
            self.notes.drain(..excess);
        } else if !self.quiet {
            eprint_styled(&line);
        }
    }

    /// A run with the settings of `info` begins.
    pub(super) fn run_started(&mut self, info: &RunInfo) {
        let seconds = run_seconds(info);
        let later = &mut self.remaining.later_seconds;
        if let Some(index) = later.iter().position(|&other| other == seconds) {
            later.swap_remove(index);
        }
        self.remaining.current_seconds = info.spec.timing.duration.as_f64();
    }

    /// Shows a new progress bar, which counts up to `planned` messages or versions (`unit`).
    pub(super) fn start_progress(&mut self, label: &str, planned: u64, unit: &'static str) {
        self.progress = Some(Progress::with_notes(
            &self.notes,
            label,
            Some(planned),
            unit,
            self.quiet,
        ));
    }

    /// The roles of a rate are started. They will send `messages` messages.
    pub(super) fn step_started(&mut self, name: &str, messages: u64) {
        self.remaining.messages = messages;
        self.start_progress(name, messages, "messages");
    }

    pub(super) fn preload_progress(&mut self, versions: u64) {
        if let Some(progress) = &mut self.progress {
            progress.set_done(versions);
        }
    }

    pub(super) fn preload_ended(&mut self, last_version: u64, checkpoints: u64, seconds: f64) {
        self.progress = None;
        print_wrapped(&format!(
            "preloaded to version {} with {} in {seconds:.1} s",
            grouped(last_version),
            counted(checkpoints, "checkpoint")
        ));
    }

    /// Updates the progress: `received` messages so far, and the figures of `last`, the last closed
    /// interval of the timeline. `elapsed_seconds` is `None` until the schedule starts.
    pub(super) fn step_progress(
        &mut self,
        received: u64,
        last: Option<&TimelineRow>,
        interval_seconds: f64,
        elapsed_seconds: Option<f64>,
    ) {
        let Some(progress) = &mut self.progress else {
            return;
        };
        progress.set_detail(&self.remaining.time_left(elapsed_seconds.unwrap_or(0.0)));
        let text = match last {
            Some(row) => describe_interval(row, interval_seconds),
            None => format!(
                "{} of {} messages",
                grouped(received),
                grouped(self.remaining.messages)
            ),
        };
        progress.update(received, &text);
    }

    /// Notes the result of a finished rate, with a sparkline of its `timeline`.
    pub(super) fn step_ended(&mut self, name: &str, run: &Run, timeline: &[TimelineRow]) {
        self.progress = None;

        let mut line = Styled::plain(&format!("{name}: "));
        let tone = Tone::of_verdict(run.verdict);
        line.append(&with_colour(&run.verdict_in_words(), Some(tone)));
        if let Some(p50) = marked_latency(run, 50.0)
            && let Some(p99) = marked_latency(run, 99.0)
        {
            line.push_str(&format!(", p50 {p50}, p99 {p99} {}", sparkline(timeline)));
        }
        line.trim_end();
        self.styled_note(line);
        print_faults(&format!("{name}: "), &run.measured.faults);
    }

    pub(super) fn step_failed(&mut self, name: &str, faults: &[FaultCount]) {
        self.progress = None;
        print_faults(&format!("{name}: "), faults);
    }
}

/// The send rate, latency and lag of an interval, as text.
fn describe_interval(row: &TimelineRow, interval_seconds: f64) -> String {
    let sent_per_second = grouped((row.sent as f64 / interval_seconds) as u64);
    let mut text = format!("{sent_per_second}/s");
    if let Some(summary) = &row.latency {
        let p50 = latency(summary.p50_us as f64 / 1e6);
        let p99 = latency(summary.p99_us as f64 / 1e6);
        text += &format!(", p50 {p50}, p99 {p99}");
    }
    if let Some(lag_us) = row.lag_us {
        text += &format!(", lag {}", latency(lag_us as f64 / 1e6));
    }
    text
}

/// The maximum length of a sparkline, in characters.
const MAX_SPARKLINE_WIDTH: usize = 10;

/// The p99 latency over time, scaled from 0 to its maximum. It is blank where nothing was measured.
fn sparkline(timeline: &[TimelineRow]) -> String {
    let Some(first_measured) = timeline.iter().position(|row| row.latency.is_some()) else {
        return String::new();
    };
    let measured = &timeline[first_measured..];
    let highest_us = highest_p99_us(measured);
    let rows_per_bar = measured.len().div_ceil(MAX_SPARKLINE_WIDTH);
    measured
        .chunks(rows_per_bar)
        .map(|rows| bar(highest_p99_us(rows), highest_us))
        .collect()
}

/// The highest p99 latency of these rows, or 0 if they measured nothing.
fn highest_p99_us(rows: &[TimelineRow]) -> u64 {
    let latencies = rows.iter().filter_map(|row| row.latency.as_ref());
    latencies.map(|latency| latency.p99_us).max().unwrap_or(0)
}

/// The character of a sparkline for `value`, on a scale that ends at `highest`.
fn bar(value: u64, highest: u64) -> char {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    if value == 0 {
        return ' ';
    }
    let height = (value * BARS.len() as u64).div_ceil(highest);
    BARS[height as usize - 1]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::measure::Latencies;

    #[test]
    fn a_run_that_drains_names_no_time_of_its_own() {
        let mut remaining = Remaining {
            current_seconds: 30.0,
            ..Remaining::default()
        };
        assert_eq!(remaining.time_left(29.5), "1s left");
        assert_eq!(remaining.time_left(30.0), "waiting for the last messages");

        remaining.later_seconds = vec![31.0];
        assert_eq!(remaining.time_left(20.0), "10s left, 41s for all rates");
        assert_eq!(
            remaining.time_left(45.0),
            "waiting for the last messages, then 31s more"
        );
    }

    fn interval(p99_us: i64) -> TimelineRow {
        let mut latencies = Latencies::default();
        if p99_us > 0 {
            latencies.record(p99_us, 1);
        }
        TimelineRow {
            latency: latencies.summary(),
            ..TimelineRow::default()
        }
    }

    #[test]
    fn a_sparkline_shows_a_spike_and_a_gap() {
        let line =
            |p99_us: &[i64]| sparkline(&p99_us.iter().copied().map(interval).collect::<Vec<_>>());
        assert_eq!(line(&[0, 0, 100, 100, 800, 0, 100]), "▁▁█ ▁");
        assert_eq!(line(&[500; 3]), "███");
        let mut long = [100; 200];
        long[57] = 800;
        assert_eq!(line(&long), "▁▁█▁▁▁▁▁▁▁");
        assert_eq!(line(&[]), "");
    }
}
