//! Latency and backlog over time.

use maud::{Markup, html};

use super::axis::{Scale, number};
use super::chart::{Chart, GREY, Line, Mark, Place, colour};
use super::charts::all_rates;
use crate::analysis::{Interval, RateResult, RunContext, Sweep};
use crate::model::units::Rate;

/// The approximate number of places in the timelines of all rates together. It keeps a page of a
/// hundred rates small enough for e-mail.
const TIMELINE_PLACES: usize = 20_000;
/// The most places in one timeline.
pub(super) const MAX_PLACES: usize = 600;

/// The timelines of each rate. Sweeps that have the same rate share its charts.
pub(super) fn timelines(sweeps: &[Sweep]) -> Result<Vec<Markup>, String> {
    let rates = all_rates(sweeps);
    let places = (TIMELINE_PLACES / rates.len()).clamp(150, MAX_PLACES);
    let is_open = rates.len() <= 4;
    let of_rate = |rate: &Rate| {
        let mut timelines = Vec::new();
        for (index, sweep) in sweeps.iter().enumerate() {
            if let Some(found) = sweep
                .rates
                .iter()
                .find(|result| result.result.rate == *rate)
            {
                timelines.push((index, found, found.timeline()?));
            }
        }
        let (latency, backlog) = over_time(sweeps, &timelines, places);
        let verdicts = Vec::from_iter(
            timelines
                .iter()
                .map(|(_, found, _)| found.result.verdict.to_string()),
        );
        let named = timelines
            .iter()
            .zip(&verdicts)
            .map(|((index, ..), verdict)| format!("{verdict} ({})", sweeps[*index].name));
        let verdicts = match verdicts.windows(2).all(|two| two[0] == two[1]) {
            true => verdicts.first().cloned().unwrap_or_default(),
            false => Vec::from_iter(named).join(", "),
        };
        Ok(html! {
            details open[is_open] {
                summary { (rate) " messages/s: " (verdicts) }
                div.charts { (latency.draw()) (backlog.draw()) }
            }
        })
    };
    rates.iter().map(of_rate).collect()
}

/// Reads a value of an interval.
type ValueOf = fn(&Interval) -> Option<f64>;

/// The charts of latency and of backlog over time.
pub(super) fn over_time(
    sweeps: &[Sweep],
    timelines: &[(usize, &RateResult, Vec<Interval>)],
    places: usize,
) -> (Chart, Chart) {
    let length =
        |intervals: &Vec<Interval>| intervals.last().map_or(0.0, |last| last.time_from_start);
    let interval = |intervals: &Vec<Interval>| length(intervals) / intervals.len().max(1) as f64;
    let seconds = timelines
        .iter()
        .map(|(_, _, intervals)| length(intervals))
        .fold(0.0, f64::max);
    let interval_seconds = timelines
        .iter()
        .map(|(_, _, intervals)| interval(intervals))
        .fold(0.0, f64::max);
    // Each place covers a whole number of intervals. Otherwise, some could have none while others
    // have one.
    let width = interval_seconds
        * (seconds / interval_seconds.max(1e-9) / places as f64)
            .ceil()
            .max(1.0);
    let spans = (seconds / width.max(1e-9) - 1e-6).ceil() as usize;
    let places: Vec<_> = (1..=spans)
        .map(|i| Place::new(i as f64 * width, &((i as f64 * width * 1e3).round() / 1e3)))
        .collect();
    let ms = |seconds: Option<f64>| seconds.map(|seconds| seconds * 1e3);
    let shown: &[(&str, ValueOf)] = match sweeps.len() {
        1 => &[
            ("p50", |i| i.p50),
            ("p99", |i| i.p99),
            ("max", |i| i.max),
            ("lag", |i| i.lag.filter(|_| i.backlog > 0)),
        ],
        _ => &[("p99", |i| i.p99)],
    };
    let mut lines = Vec::new();
    let mut backlogs = Vec::new();
    for (index, _, intervals) in timelines {
        let highest =
            |value: &dyn Fn(&Interval) -> Option<f64>| highest_of(intervals, width, spans, value);
        for &(name, value) in shown {
            let is_lag = name == "lag";
            lines.push(Line {
                name: sweeps[*index].name_of(sweeps, name),
                values: highest(&|interval| ms(value(interval))),
                colour: if is_lag {
                    GREY
                } else {
                    colour(&sweeps[*index])
                },
                is_dashed: false,
            });
        }
        backlogs.push(Line {
            name: sweeps[*index].name_of(sweeps, "backlog"),
            values: highest(&|interval| Some(interval.backlog as f64)),
            colour: colour(&sweeps[*index]),
            is_dashed: false,
        });
    }
    let marks = || match timelines {
        [(index, found, intervals)] => marks_of(found, &sweeps[*index].context, intervals),
        _ => Vec::new(),
    };
    let source = |file: &str| match width > interval_seconds * 1.5 {
        true => {
            format!(
                "Each point is the highest value within {} s. {file} has a value for every {} s.",
                number(width),
                number(interval_seconds)
            )
        }
        false => format!("From {file}."),
    };
    let file = "{rate}.intervals.csv";
    let chart = |title: &str, y: Scale, lines: Vec<Line>| Chart {
        title: title.to_owned(),
        x_name: "seconds",
        x: Scale::Linear,
        y,
        places: places.clone(),
        lines,
        joins_gaps: false,
        marks: marks(),
        source: source(file),
        ..Chart::default()
    };
    let title = |what: &str| {
        timelines.first().map_or_else(String::new, |(_, found, _)| {
            format!("{what} at {}/s", found.result.rate)
        })
    };
    (
        chart(&title("Latency, ms,"), Scale::Fitting, lines),
        chart(&title("Backlog, messages,"), Scale::Linear, backlogs),
    )
}

/// The highest value within each span of `width` seconds; `None` if there is none.
fn highest_of(
    intervals: &[Interval],
    width: f64,
    spans: usize,
    value: &dyn Fn(&Interval) -> Option<f64>,
) -> Vec<Option<f64>> {
    let mut highest = vec![None; spans];
    for interval in intervals {
        // `time_from_start` is the end of the interval. If it is the end of a span, the interval
        // belongs to that span.
        let span = (interval.time_from_start / width - 1e-6).floor() as usize;
        if let (Some(highest), Some(value)) = (highest.get_mut(span), value(interval)) {
            *highest = Some(highest.map_or(value, |other: f64| other.max(value)));
        }
    }
    highest
}

/// The events of a rate: checkpoints, rounds of retention, and times in which nothing was received.
fn marks_of(rate: &RateResult, context: &RunContext, intervals: &[Interval]) -> Vec<Mark> {
    // Gaps between deliveries are normal up to this length, in seconds.
    let usual = (context.file_interval_seconds(&rate.result) * 3.0).max(1.0);
    let mut marks = Vec::new();
    let mut nothing_since = None;
    for (index, interval) in intervals.iter().enumerate() {
        let start = index
            .checked_sub(1)
            .map_or(0.0, |before| intervals[before].time_from_start);
        if interval.checkpoints > 0 {
            marks.push(Mark {
                what: "checkpoint",
                from: start,
                to: start,
            });
        }
        if interval.received == 0 && interval.backlog > 0 {
            nothing_since.get_or_insert(start);
        } else if let Some(since) = nothing_since.take().filter(|since| start - since > usual) {
            marks.push(Mark {
                what: "nothing received",
                from: since,
                to: start,
            });
        }
    }
    let end = intervals.last().map_or(0.0, |last| last.time_from_start);
    if let Some(since) = nothing_since.filter(|since| end - since > usual) {
        marks.push(Mark {
            what: "nothing received",
            from: since,
            to: end,
        });
    }
    if let Some(first_us) = rate.result.timeline_start_us {
        marks.extend(rate.result.retention.iter().map(|round| {
            let from = (round.started_us - first_us) as f64 / 1e6;
            Mark {
                what: "retention",
                from,
                to: from + round.seconds,
            }
        }));
    }
    marks.sort_by_key(|mark| mark.what);
    marks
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
    fn downsampling_keeps_spikes_and_gaps() {
        let mut intervals: Vec<_> = (1..=100)
            .map(|i| interval(f64::from(i) * 0.1, Some(1.0)))
            .collect();
        intervals[37].p99 = Some(9.0);
        intervals[50..60]
            .iter_mut()
            .for_each(|interval| interval.p99 = None);
        let thinned = highest_of(&intervals, 1.0, 10, &|interval| interval.p99);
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
