//! Latency and backlog over time.

use maud::{Html, html};

use super::axis::{Scale, number};
use super::caption::Caption;
use super::chart::{AxisUnit, Chart, Line, Mark, Place, colour};
use super::charts::{all_rates, set_name};
use super::lead::LeadKind;
use super::limits::ShownRates;
use super::palette::{CHECKPOINT, RETENTION, STALL};
use crate::console::terminal::eprint_warning;
use crate::judge::{Run, Sweep};
use crate::results::Interval;
use crate::results::result::Outcome;

const UNREADABLE: &str = "the charts over time leave it out, and need it as s3mq wrote it, with \
    commas and decimal points";

/// The approximate budget of x positions for all timelines together. It keeps a report of a hundred
/// rates small enough for e-mail.
const TOTAL_PLACES: usize = 20_000;
/// The maximum number of x positions in one timeline.
const MAX_PLACES: usize = 600;
/// Each timeline may have this many x positions, even if the report then exceeds [`TOTAL_PLACES`].
const MIN_PLACES: usize = 150;

/// The section with the latency of all runs over time, unless the page opens with it. The backlog
/// follows if any run has fallen behind.
pub(super) fn section(sweeps: &[Sweep], lead: LeadKind, caption: &Caption) -> Html {
    let timelines = Timelines::read(sweeps, ShownRates::All);
    for problem in &timelines.problems {
        eprint_warning(problem);
    }
    let mut charts = Vec::new();
    if lead != LeadKind::OverTime {
        charts.push(timelines.tail_chart());
    }
    if sweeps.iter().flat_map(Sweep::runs).any(has_fallen_behind) {
        charts.push(timelines.backlog_chart());
    }
    html! {
        @if !charts.is_empty() {
            h2 { "Was the run steady?" }
            @for chart in charts {
                (chart.draw(caption))
            }
        }
    }
}

fn has_fallen_behind(run: &Run) -> bool {
    run.outcome() != Outcome::Sustained || run.measured.consumer.pause.is_some()
}

/// The latency and the backlog of each rate. Sweeps that have the same rate share its charts.
pub(super) fn each_run(sweeps: &[Sweep], caption: &Caption) -> Html {
    let mut charts = Vec::new();
    for rate in all_rates(sweeps) {
        let timelines = Timelines::read(sweeps, ShownRates::Only(rate));
        for mut chart in [timelines.percentiles_chart(), timelines.backlog_chart()] {
            chart.title += &format!(" at {}/s", rate.grouped());
            charts.push(chart);
        }
    }
    html! {
        @for pair in charts.chunks(2) {
            div.charts {
                @for chart in pair {
                    (chart.draw(caption))
                }
            }
        }
    }
}

/// The timelines of some runs, on one axis of time.
pub(super) struct Timelines<'a> {
    sweeps: &'a [Sweep],
    timelines: Vec<Timeline<'a>>,
    /// A line for each timeline that can't be read. Such a timeline has no intervals.
    problems: Vec<String>,
    buckets: Buckets,
}

impl<'a> Timelines<'a> {
    pub(super) fn read(sweeps: &'a [Sweep], rates: ShownRates) -> Self {
        let mut timelines = Vec::new();
        let mut problems = Vec::new();
        for sweep in sweeps {
            for stored in &sweep.rates {
                if rates.include(stored.rate()) {
                    let mut intervals = stored.timeline().unwrap_or_else(|error| {
                        problems.push(format!("{error}; {UNREADABLE}"));
                        Vec::new()
                    });
                    if sweep.info().spec.timing.warmup_seconds > 0.0 {
                        drop_end_of_warmup(&mut intervals);
                    }
                    timelines.push(Timeline {
                        sweep,
                        run: stored,
                        intervals,
                    });
                }
            }
        }
        let max_places = (TOTAL_PLACES / all_rates(sweeps).len()).clamp(MIN_PLACES, MAX_PLACES);
        let buckets = Buckets::new(&timelines, max_places);
        Self {
            sweeps,
            timelines,
            problems,
            buckets,
        }
    }

    /// The p50, the p99 and the maximum of a single run, or else the slow end of each run.
    pub(super) fn percentiles_chart(&self) -> Chart {
        let [only] = self.timelines.as_slice() else {
            return self.tail_chart();
        };
        let figures: [(&str, Figure); 3] = [("p50", p50_ms), ("p99", p99_ms), ("max", max_ms)];
        let mut lines = Vec::new();
        for (name, figure) in figures {
            lines.push(Line {
                name: name.to_owned(),
                ..self.latency_line(only, figure)
            });
        }
        self.chart("Latency over time", Scale::Auto, lines)
    }

    /// The p99 of each run. The maximum stands in for it if `--percentiles` left it out.
    fn tail_chart(&self) -> Chart {
        let mut intervals = self.timelines.iter().flat_map(|run| &run.intervals);
        if intervals.any(|interval| interval.p99.is_some()) {
            self.chart("p99 over time", Scale::Auto, self.lines(p99_ms))
        } else {
            self.chart("Highest latency over time", Scale::Auto, self.lines(max_ms))
        }
    }

    /// The backlog rises and falls with each commit, so the chart has its mean.
    fn backlog_chart(&self) -> Chart {
        let mut lines = Vec::new();
        for run in &self.timelines {
            let values = self.buckets.merge(&run.intervals, backlog, mean);
            lines.push(self.line(run, values));
        }
        let mut intervals = self.timelines.iter().flat_map(|run| &run.intervals);
        let title = if intervals.all(|interval| interval.overdue.is_some()) {
            "Backlog of due messages"
        } else {
            "Backlog of sent messages"
        };
        Chart {
            y_unit: AxisUnit::Count,
            source: self.buckets.source("mean"),
            ..self.chart(title, Scale::Linear, lines)
        }
    }

    fn lines(&self, figure: Figure) -> Vec<Line> {
        let timelines = self.timelines.iter();
        timelines
            .map(|run| self.latency_line(run, figure))
            .collect()
    }

    fn latency_line(&self, run: &Timeline, figure: Figure) -> Line {
        self.line(run, self.buckets.merge(&run.intervals, figure, highest))
    }

    fn line(&self, timeline: &Timeline, values: Vec<Option<f64>>) -> Line {
        let Timeline { sweep, run, .. } = timeline;
        let is_only_rate = self
            .timelines
            .iter()
            .all(|other| other.run.rate() == run.rate());
        let name = if is_only_rate && self.sweeps.len() > 1 {
            sweep.full_name()
        } else {
            sweep.name_of_run(self.sweeps, run.rate())
        };
        Line {
            set: set_name(self.sweeps, sweep, run.rate()),
            ..Line::solid(name, colour(sweep), values)
        }
    }

    fn chart(&self, title: &str, y_scale: Scale, lines: Vec<Line>) -> Chart {
        let marks = match self.timelines.as_slice() {
            [only] => only.marks(),
            _ => Vec::new(),
        };
        let mut chart = Chart {
            title: title.to_owned(),
            x_name: "seconds".to_owned(),
            x_scale: Scale::Linear,
            y_scale,
            places: self.buckets.places(),
            lines,
            joins_gaps: false,
            marks,
            assumptions: self.problems.first().cloned(),
            source: self.buckets.source("highest"),
            ..Chart::default()
        };
        chart.summarize_if_crowded();
        chart
    }
}

/// Removes the latencies of the interval in which the warm-up ended, if they are lower than the
/// next ones. That interval may have only the last messages of a batch, which waited least. A
/// steady run would then seem to begin with a steep rise.
fn drop_end_of_warmup(intervals: &mut [Interval]) {
    let mut measured = intervals.iter_mut().filter(|row| row.max.is_some());
    if let Some(first) = measured.next()
        && let Some(second) = measured.next()
        && first.max < second.max
    {
        first.p50 = None;
        first.p99 = None;
        first.max = None;
    }
}

/// The value that a line has for an interval.
type Figure = fn(&Interval) -> Option<f64>;

fn p50_ms(interval: &Interval) -> Option<f64> {
    Some(interval.p50? * 1e3)
}

fn p99_ms(interval: &Interval) -> Option<f64> {
    Some(interval.p99? * 1e3)
}

fn max_ms(interval: &Interval) -> Option<f64> {
    Some(interval.max? * 1e3)
}

/// The messages that were due and not yet received. Older results lack the unsent ones, and the
/// oldest have only the backlog at the end of each interval.
fn backlog(interval: &Interval) -> Option<f64> {
    let sent = interval.mean_backlog.unwrap_or(interval.backlog as f64);
    Some(sent + interval.overdue.unwrap_or(0) as f64)
}

fn highest(values: &[f64]) -> Option<f64> {
    values.iter().copied().reduce(f64::max)
}

fn mean(values: &[f64]) -> Option<f64> {
    let sum: f64 = values.iter().sum();
    (!values.is_empty()).then(|| sum / values.len() as f64)
}

/// Downsamples a timeline into buckets of equal duration. Each bucket is one x position of a chart.
struct Buckets {
    count: usize,
    bucket_seconds: f64,
    /// The length of the intervals that were recorded.
    interval_seconds: f64,
}

impl Buckets {
    /// A duration is raised to this minimum before it is used as a divisor. An empty timeline would
    /// otherwise cause a division by zero.
    const MIN_SECONDS: f64 = 1e-9;
    /// An epsilon, as a fraction of a bucket. Subtracting it puts a timestamp that lies exactly on
    /// a boundary into the earlier bucket.
    const TOLERANCE: f64 = 1e-6;

    fn new(timelines: &[Timeline], max_count: usize) -> Self {
        let mut total_seconds: f64 = 0.0;
        let mut interval_seconds: f64 = 0.0;
        let mut intervals_per_commit: f64 = 1.0;
        for timeline in timelines {
            total_seconds = total_seconds.max(timeline.seconds());
            interval_seconds = interval_seconds.max(timeline.interval_seconds());
            intervals_per_commit = intervals_per_commit.max(timeline.intervals_per_commit());
        }

        // Each bucket covers a whole number of intervals. Otherwise, some buckets could stay empty.
        // It also covers a commit interval, within which the values rise and fall.
        let intervals = total_seconds / interval_seconds.max(Self::MIN_SECONDS);
        let intervals_per_bucket = (intervals / max_count as f64)
            .ceil()
            .max(intervals_per_commit);
        let bucket_seconds = interval_seconds * intervals_per_bucket;
        let buckets = total_seconds / bucket_seconds.max(Self::MIN_SECONDS);
        Self {
            count: (buckets - Self::TOLERANCE).ceil() as usize,
            bucket_seconds,
            interval_seconds,
        }
    }

    /// A place at the end of each bucket.
    fn places(&self) -> Vec<Place> {
        let mut places = Vec::new();
        for bucket in 1..=self.count {
            let end = bucket as f64 * self.bucket_seconds;
            let rounded_end = (end * 1e3).round() / 1e3;
            places.push(Place::new(end, &rounded_end));
        }
        places
    }

    /// Merges the values within each bucket; `None` for a bucket without a value.
    fn merge(
        &self,
        intervals: &[Interval],
        value_of: Figure,
        merge: fn(&[f64]) -> Option<f64>,
    ) -> Vec<Option<f64>> {
        let mut buckets = vec![Vec::new(); self.count];
        for interval in intervals {
            let end = interval.time_from_start;
            let index = (end / self.bucket_seconds - Self::TOLERANCE).floor() as usize;
            if let Some(values) = buckets.get_mut(index) {
                values.extend(value_of(interval));
            }
        }
        buckets.iter().map(|values| merge(values)).collect()
    }

    /// Says where the values are from, and whether a bucket has several intervals.
    fn source(&self, merged_as: &str) -> String {
        let file = "{rate}.intervals.csv";
        let merges_intervals = self.bucket_seconds > self.interval_seconds * 1.5;
        if !merges_intervals {
            return format!("From {file}.");
        }
        format!(
            "Each point is the {merged_as} value within {} s. {file} has a value for every {} s.",
            number(self.bucket_seconds),
            number(self.interval_seconds)
        )
    }
}

/// The intervals of one rate in one sweep.
struct Timeline<'a> {
    sweep: &'a Sweep,
    run: &'a Run,
    intervals: Vec<Interval>,
}

impl Timeline<'_> {
    fn seconds(&self) -> f64 {
        self.intervals
            .last()
            .map_or(0.0, |last| last.time_from_start)
    }

    fn interval_seconds(&self) -> f64 {
        self.seconds() / self.intervals.len().max(1) as f64
    }

    /// The number of intervals between two data files of a producer, rounded to a whole number.
    /// Kafka has no data files.
    fn intervals_per_commit(&self) -> f64 {
        if !self.run.measured.has_store() {
            return 1.0;
        }
        let seconds = self.run.file_interval_seconds();
        let intervals = seconds / self.interval_seconds().max(Buckets::MIN_SECONDS);
        intervals.round().min(self.intervals.len() as f64)
    }

    /// The events that may have affected the latency.
    fn marks(&self) -> Vec<Mark> {
        let mut marks = self.checkpoint_marks();
        marks.extend(self.stall_marks());
        marks.extend(self.retention_marks());
        marks
    }

    /// Marks the start of each interval in which a checkpoint began.
    fn checkpoint_marks(&self) -> Vec<Mark> {
        let mut marks = Vec::new();
        let mut start = 0.0;
        for interval in &self.intervals {
            if interval.checkpoints > 0 {
                marks.push(Mark {
                    name: "checkpoint",
                    ink: CHECKPOINT,
                    from: start,
                    to: start,
                });
            }
            start = interval.time_from_start;
        }
        marks
    }

    /// Marks the unusually long times in which messages were waiting, but none was received.
    fn stall_marks(&self) -> Vec<Mark> {
        let file_interval_seconds = self.run.file_interval_seconds();
        let longest_usual_gap = (file_interval_seconds * 3.0).max(1.0);
        let is_stalled = |interval: &Interval| interval.received == 0 && interval.backlog > 0;
        let stretches = self
            .intervals
            .chunk_by(|a, b| is_stalled(a) == is_stalled(b));

        let mut marks = Vec::new();
        let mut start = 0.0;
        for stretch in stretches {
            let last = &stretch[stretch.len() - 1];
            let end = last.time_from_start;
            if is_stalled(last) && end - start > longest_usual_gap {
                marks.push(Mark {
                    name: "nothing received",
                    ink: STALL,
                    from: start,
                    to: end,
                });
            }
            start = end;
        }
        marks
    }

    fn retention_marks(&self) -> Vec<Mark> {
        let Some(timeline_start_us) = self.run.measured.timeline_start_us else {
            return Vec::new();
        };
        let mut marks = Vec::new();
        for round in &self.run.measured.retention {
            let start = (round.started_us - timeline_start_us) as f64 / 1e6;
            marks.push(Mark {
                name: "retention",
                ink: RETENTION,
                from: start,
                to: start + round.seconds,
            });
        }
        marks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interval(end: f64, p99: Option<f64>) -> Interval {
        Interval {
            time_from_start: end,
            p99,
            ..Interval::default()
        }
    }

    #[test]
    fn the_end_of_the_warmup_is_drawn_only_if_it_is_no_dip() {
        for (first_max, kept) in [(0.05, None), (9.0, Some(9.0))] {
            let mut intervals = [None, Some(first_max), Some(1.0)].map(|max| Interval {
                max,
                ..Interval::default()
            });
            drop_end_of_warmup(&mut intervals);
            assert_eq!(intervals.map(|row| row.max), [None, kept, Some(1.0)]);
        }
    }

    #[test]
    fn downsampling_keeps_spikes_and_gaps() {
        let mut intervals: Vec<_> = (1..=100)
            .map(|i| interval(f64::from(i) * 0.1, Some(1.0)))
            .collect();
        intervals[37].p99 = Some(9.0);
        for interval in &mut intervals[50..60] {
            interval.p99 = None;
        }
        let buckets = Buckets {
            count: 10,
            bucket_seconds: 1.0,
            interval_seconds: 0.1,
        };
        let thinned = buckets.merge(&intervals, |interval| interval.p99, highest);
        assert_eq!(
            thinned.iter().filter(|value| **value == Some(9.0)).count(),
            1
        );
        assert_eq!(
            thinned.iter().position(|value| *value == Some(9.0)),
            Some(3)
        );
        assert_eq!(thinned.iter().position(Option::is_none), Some(5));
        assert_eq!(thinned.iter().flatten().count(), 9);
    }
}
