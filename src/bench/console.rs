//! The progress of a bench, on standard error: that of the current rate, and a line for each
//! finished one.

use std::time::Duration;

use indicatif::HumanDuration;
use tokio::time::Instant;

use crate::analysis::marked_latency;
use crate::analysis::timeline::TimelineRow;
use crate::model::result::{FaultCount, StepReport, TransportKind};
use crate::model::units::{Rate, grouped};
use crate::output::console::{Progress, has_terminal, log, say_faults, tell};

/// Shows the progress of a bench.
pub(crate) struct Console {
    progress: Option<Progress>,
    /// The transport of the current rate, if there are several.
    pub(super) transport: Option<TransportKind>,
    quiet: bool,
    /// The latest notes, which a terminal shows above the progress bar.
    notes: Vec<String>,
    remaining: Remaining,
}

/// What is left of the sweep, for estimating the remaining time.
#[derive(Default)]
struct Remaining {
    messages: u64,
    /// How long each rate streams, in seconds.
    seconds_a_rate: f64,
    /// Rates after the current one.
    rates: usize,
    /// When the current rate began.
    began: Option<Instant>,
}

impl Remaining {
    /// The remaining time of the current rate and of the sweep, as text.
    fn time_left(&self) -> String {
        let passed = self
            .began
            .map_or(0.0, |began| began.elapsed().as_secs_f64());
        let left = (self.seconds_a_rate - passed).max(0.0);
        let whole = left + self.rates as f64 * self.seconds_a_rate;
        let words =
            |seconds: f64| format!("{:#}", HumanDuration(Duration::from_secs(seconds as u64)));
        match self.rates {
            0 => format!("{} left", words(left)),
            _ => format!("{} left, {} for all rates", words(left), words(whole)),
        }
    }
}

impl Console {
    /// `quiet` turns the progress off.
    pub(crate) fn new(quiet: bool) -> Self {
        Self {
            progress: None,
            transport: None,
            quiet,
            notes: Vec::new(),
            remaining: Remaining::default(),
        }
    }

    /// Says for how long a command sends at most, if that is minutes. `how` may complete the
    /// sentence.
    pub(crate) fn announce(&self, seconds: f64, how: &str) {
        if seconds > 60.0 && !self.quiet {
            log(&format!(
                "the runs send for at most {} minutes{how}",
                (seconds / 60.0).ceil()
            ));
        }
    }

    /// Notes a step of the progress. On a terminal, it is gone when the answer comes.
    pub(crate) fn note(&mut self, line: &str) {
        const SHOWN: usize = 12;
        if has_terminal() {
            self.notes.push(line.to_owned());
            self.notes.drain(..self.notes.len().saturating_sub(SHOWN));
        } else if !self.quiet {
            log(line);
        }
    }

    /// A sweep of `rates` rates begins, each of which streams for `seconds_a_rate`.
    pub(super) fn sweep_started(&mut self, rates: usize, seconds_a_rate: f64) {
        self.remaining = Remaining {
            rates,
            seconds_a_rate,
            ..Remaining::default()
        };
    }

    /// Roles are started for `label`. They will handle `planned` messages or versions (`unit`).
    pub(super) fn started(&mut self, label: &str, planned: u64, unit: &'static str) {
        self.progress = Some(Progress::below(
            &self.notes,
            label,
            Some(planned),
            unit,
            self.quiet,
        ));
    }

    /// The roles of a rate are started. They will send `messages` messages.
    pub(super) fn step_started(&mut self, rate: Rate, messages: u64) {
        self.remaining.rates = self.remaining.rates.saturating_sub(1);
        self.remaining.messages = messages;
        self.remaining.began = Some(Instant::now());
        self.started(&format!("rate {rate}"), messages, "messages");
    }

    pub(super) fn preload_progress(&mut self, versions: u64) {
        if let Some(progress) = &mut self.progress {
            progress.count(versions);
        }
    }

    pub(super) fn preload_ended(&mut self, last_version: u64, checkpoints: u64, seconds: f64) {
        self.progress = None;
        tell(&format!(
            "preloaded to version {} with {} checkpoint{} in {seconds:.1} s",
            grouped(last_version),
            grouped(checkpoints),
            if checkpoints == 1 { "" } else { "s" }
        ));
    }

    /// Updates the progress: `received` messages so far, and the figures of `last`, the last closed
    /// interval of the timeline.
    pub(super) fn step_progress(
        &mut self,
        received: u64,
        last: Option<&TimelineRow>,
        interval_seconds: f64,
    ) {
        let Some(progress) = &mut self.progress else {
            return;
        };
        progress.set_time_left(&self.remaining.time_left());
        let text = match last {
            Some(row) => pace(row, interval_seconds),
            None => format!(
                "{} of {} messages",
                grouped(received),
                grouped(self.remaining.messages)
            ),
        };
        progress.update(received, &text);
    }

    /// Notes the result of a finished rate, with a sparkline of its `timeline`.
    pub(super) fn step_ended(&mut self, step: &StepReport, timeline: &[TimelineRow]) {
        self.progress = None;
        let transport = self
            .transport
            .map(|transport| format!(" on {transport}"))
            .unwrap_or_default();
        let latencies = step.consumer.latency.as_ref().map(|all| {
            let p50 = marked_latency(step, 50.0, all.p50_us as f64 / 1e6);
            let p99 = marked_latency(step, 99.0, all.p99_us as f64 / 1e6);
            format!(", p50 {p50}, p99 {p99} {}", sparkline(timeline))
        });
        let line = format!(
            "rate {}{transport}: {}{}",
            step.rate,
            step.verdict,
            latencies.unwrap_or_default()
        );
        self.note(line.trim_end());
        say_faults(&format!("rate {}: ", step.rate), &step.faults);
    }

    pub(super) fn step_failed(&mut self, rate: Rate, faults: &[FaultCount]) {
        self.progress = None;
        say_faults(&format!("rate {rate}: "), faults);
    }
}

/// The send rate, latency and lag of an interval, as text.
fn pace(row: &TimelineRow, interval_seconds: f64) -> String {
    let sent = grouped((row.sent as f64 / interval_seconds) as u64);
    let latency = row.latency.as_ref().map_or_else(String::new, |latency| {
        format!(
            ", p50 {:.1} ms, p99 {:.1} ms",
            latency.p50_us as f64 / 1e3,
            latency.p99_us as f64 / 1e3
        )
    });
    let lag = row
        .lag_us
        .map_or_else(String::new, |us| format!(", lag {:.2} s", us as f64 / 1e6));
    format!("{sent}/s{latency}{lag}")
}

/// The maximum length of a sparkline, in characters.
const SPARKS: usize = 10;

/// The p99 latency over time, scaled from 0 to its maximum. It is blank where nothing was measured.
fn sparkline(timeline: &[TimelineRow]) -> String {
    const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let p99_us = |row: &TimelineRow| row.latency.as_ref().map_or(0, |latency| latency.p99_us);
    let measured = timeline
        .iter()
        .position(|row| row.latency.is_some())
        .map_or(&[][..], |first| &timeline[first..]);
    let highest = measured.iter().map(p99_us).max().unwrap_or(0).max(1);
    let spans = measured.chunks(measured.len().div_ceil(SPARKS).max(1));
    let spark = |span: &[TimelineRow]| match span.iter().map(p99_us).max().unwrap_or(0) {
        0 => ' ',
        us => BLOCKS[((us * BLOCKS.len() as u64).div_ceil(highest) - 1) as usize],
    };
    spans.map(spark).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::Latencies;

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
