//! Line charts. Each has all its values in a table, for readers who can't see the drawing.
//!
//! A colour stands for one side or set of runs throughout the page. Its lines in a chart, such as
//! percentiles or rates, go from light to dark. Green and red are kept for met and missed, and
//! limits have the colour of the text.

use std::fmt::{Display, Write};

use maud::{Markup, html};
use strum::IntoStaticStr;

use super::axis::{Axis, Scale, number};
use crate::analysis::Sweep;

/// The number of colours that sides can have.
pub(super) const COLOURS: usize = 6;
/// The colour of a line that is no latency of a side, such as a floor.
pub(super) const GREY: usize = COLOURS;
/// The opacity of the first of several lines in one colour.
const LIGHTEST: f64 = 0.35;

pub(super) fn colour(sweep: &Sweep) -> usize {
    sweep.colour % COLOURS
}

/// A chart.
#[derive(Default)]
pub(super) struct Chart {
    /// What the chart shows, and in which unit.
    pub(super) title: String,
    /// The name of the horizontal axis.
    pub(super) x_name: &'static str,
    pub(super) x: Scale,
    pub(super) y: Scale,
    /// The places on the horizontal axis at which lines have values, in ascending order.
    pub(super) places: Vec<Place>,
    pub(super) lines: Vec<Line>,
    pub(super) bands: Vec<Band>,
    /// Whether lines continue across places without a value.
    pub(super) joins_gaps: bool,
    /// Events on the horizontal axis.
    pub(super) marks: Vec<Mark>,
    /// Whether lines fall from left to right, so that labels have room on their right.
    pub(super) is_falling: bool,
    pub(super) rules: Vec<Rule>,
    pub(super) pins: Vec<Pin>,
    /// Where the values are from, and what was left out.
    pub(super) source: String,
}

/// A place on the horizontal axis.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) at: f64,
    /// The exact value, for the table; the labels of an axis may be rounded.
    pub(super) name: String,
}

impl Place {
    pub(super) fn new(at: f64, name: &dyn Display) -> Self {
        Self {
            at,
            name: name.to_string(),
        }
    }
}

/// A line of a chart.
pub(super) struct Line {
    pub(super) name: String,
    /// One value for each place of the chart.
    pub(super) values: Vec<Option<f64>>,
    /// The index of the line's colour.
    pub(super) colour: usize,
    pub(super) is_dashed: bool,
}

/// The 95 % confidence intervals of a line's values.
pub(super) struct Band {
    /// The index of the line.
    pub(super) line: usize,
    /// For each place of the chart, the lower end and the upper one, which may be unknown.
    pub(super) ends: Vec<Option<(f64, Option<f64>)>>,
}

/// An event that may affect latency, such as a checkpoint.
pub(super) struct Mark {
    pub(super) what: &'static str,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// A limit across the whole chart, such as the objective.
#[derive(PartialEq)]
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) at: f64,
    pub(super) is_vertical: bool,
}

/// A point that stands out.
pub(super) struct Pin {
    pub(super) x: f64,
    /// `None` if the value is unknown, which puts the pin at the top.
    pub(super) y: Option<f64>,
    pub(super) label: String,
    pub(super) kind: PinKind,
}

#[derive(Clone, Copy, PartialEq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(super) enum PinKind {
    Plain,
    Chosen,
    /// The point was chosen, but a longer run may miss the objective.
    Undecided,
    Failed,
}

/// The axes of a chart. Positions are in percent of the drawing, so that it fits any width while
/// its text keeps its size.
struct Frame {
    x: Axis,
    y: Axis,
}

impl Frame {
    fn x_of(&self, value: f64) -> Option<f64> {
        Some(self.x.place(value)? * 100.0)
    }

    fn y_of(&self, value: f64) -> Option<f64> {
        Some((1.0 - self.y.place(value)?) * 100.0)
    }

    fn grid(&self) -> Markup {
        html! {
            @for tick in self.y.ticks() { @if let Some(y) = self.y_of(tick).map(percent) {
                line.grid x2="100%" y1=(y) y2=(y) {}
                text x="-8" y=(y) dy="4" text-anchor="end" { (self.y.label(tick)) }
            } }
            @for tick in self.x.ticks() { @if let Some(x) = self.x_of(tick) {
                text x=(percent(x)) y="100%" dy="18" text-anchor="middle" { (self.x.label(tick)) }
            } }
        }
    }

    fn rule(&self, rule: &Rule, is_falling: bool) -> Option<Markup> {
        let at = if rule.is_vertical {
            self.x_of(rule.at)
        } else {
            self.y_of(rule.at)
        }?;
        Some(html! { g.rule {
            @if rule.is_vertical {
                line x1=(percent(at)) x2=(percent(at)) y2="100%" {}
                text x=(percent(at)) y="-5" text-anchor=(anchor(at)) { (rule.name) }
            } @else {
                line x2="100%" y1=(percent(at)) y2=(percent(at)) {}
                @let x = if is_falling { 100.0 } else { 0.5 };
                text x=(percent(x)) y=(percent(at)) dy="-6" text-anchor=(anchor(x)) { (rule.name) }
            }
        } })
    }

    fn pin(&self, pin: &Pin, is_falling: bool) -> Option<Markup> {
        let (x, y) = (
            self.x_of(pin.x)?,
            percent(pin.y.map_or(Some(0.0), |y| self.y_of(y))?),
        );
        Some(
            html! { svg.pin.(<&str>::from(pin.kind)) x=(percent(x)) y=(y) {
                @match pin.kind {
                    PinKind::Plain => {}
                    PinKind::Chosen | PinKind::Undecided => { circle r="8" {} }
                    PinKind::Failed => { path d="M-6-6 6 6M-6 6 6-6" {} }
                }
                @if is_falling && x < 85.0 {
                    text x="11" y="-5" { (pin.label) }
                } @else if is_falling {
                    text y="22" text-anchor="end" { (pin.label) }
                } @else {
                    text x="-10" y="-12" text-anchor=(if x < 10.0 { "start" } else { "end" }) { (pin.label) }
                }
            } },
        )
    }
}

fn percent(position: f64) -> String {
    format!("{position:.2}%")
}

/// The alignment that keeps a label at this position within the chart.
fn anchor(x: f64) -> &'static str {
    match x {
        ..10.0 => "start",
        85.0.. => "end",
        _ => "middle",
    }
}

impl Chart {
    fn frame(&self) -> Frame {
        let rules = |is_vertical| {
            self.rules
                .iter()
                .filter(move |rule| rule.is_vertical == is_vertical)
                .map(|rule| rule.at)
        };
        let xs: Vec<_> = self
            .places
            .iter()
            .map(|place| place.at)
            .chain(rules(true))
            .collect();
        let values = self
            .lines
            .iter()
            .flat_map(|line| &line.values)
            .copied()
            .flatten();
        let ends = self
            .bands()
            .flat_map(|band| &band.ends)
            .flatten()
            .flat_map(|&(low, high)| [low, high.unwrap_or(low)]);
        Frame {
            x: Axis::new(self.x, &xs),
            y: Axis::new(
                self.y,
                &values.chain(ends).chain(rules(false)).collect::<Vec<_>>(),
            ),
        }
    }

    /// The lines that have a value.
    fn drawn(&self) -> impl DoubleEndedIterator<Item = &Line> {
        self.lines
            .iter()
            .filter(|line| line.values.iter().any(Option::is_some))
    }

    /// The style that tells a line from the others of its colour.
    fn shade(&self, line: &Line) -> Option<String> {
        let alike = self
            .drawn()
            .filter(|other| (other.colour, other.is_dashed) == (line.colour, line.is_dashed));
        let alike = Vec::from_iter(alike);
        let place = alike
            .iter()
            .position(|other| std::ptr::eq(*other, line))
            .filter(|_| alike.len() > 1)?;
        Some(format!(
            "--shade:{:.2}",
            LIGHTEST + (1.0 - LIGHTEST) * place as f64 / (alike.len() - 1) as f64
        ))
    }

    /// A line, with a dot at each value if it has few. A value between two gaps becomes a point.
    fn line(&self, frame: &Frame, line: &Line) -> Markup {
        let (mut path, mut dots, mut is_begun) = (String::new(), Vec::new(), false);
        for (place, value) in self.places.iter().zip(&line.values) {
            let Some((x, y)) = frame
                .x_of(place.at)
                .zip(value.and_then(|value| frame.y_of(value)))
            else {
                is_begun &= self.joins_gaps;
                continue;
            };
            // Writing to a string can't fail.
            let _ = match is_begun {
                true => write!(path, "L{x:.2} {y:.1}"),
                false => write!(path, "M{x:.2} {y:.1}h0"),
            };
            is_begun = true;
            dots.extend((self.joins_gaps && !line.is_dashed).then_some((x, y)));
        }
        html! { g class={ "c" (line.colour) } style=[self.shade(line)] {
            svg viewBox="0 0 100 100" preserveAspectRatio="none" { path.line.dashed[line.is_dashed] d=(path) {} }
            @for (x, y) in dots { circle.dot cx=(percent(x)) cy=(percent(y)) r="3.5" {} }
        } }
    }

    /// The bands that have an interval.
    fn bands(&self) -> impl Iterator<Item = &Band> {
        self.bands
            .iter()
            .filter(|band| band.ends.iter().any(Option::is_some))
    }

    /// Draws a band, with a bar for each interval. An interval without an upper end gets a short
    /// arrow instead of an area.
    fn band(&self, frame: &Frame, band: &Band) -> Markup {
        let line = &self.lines[band.line];
        let bar = |place: usize| {
            let (low, high) = band.ends[place]?;
            let top = frame.y_of(high.or(line.values[place])?)?;
            Some((
                frame.x_of(self.places[place].at)?,
                frame.y_of(low)?,
                top,
                high.is_none(),
            ))
        };
        let bars: Vec<_> = (0..self.places.len()).filter_map(bar).collect();
        let areas = bars
            .split(|&(.., is_open)| is_open)
            .filter(|closed| closed.len() > 1)
            .map(|closed| {
                let around = closed
                    .iter()
                    .map(|bar| (bar.0, bar.1))
                    .chain(closed.iter().rev().map(|bar| (bar.0, bar.2)));
                around
                    .map(|(x, y)| format!("{x:.2},{y:.1} "))
                    .collect::<String>()
            });
        html! { g class={ "band c" (line.colour) } {
            svg viewBox="0 0 100 100" preserveAspectRatio="none" { @for points in areas { polygon points=(points) {} } }
            @for &(x, low, top, is_open) in &bars {
                line x1=(percent(x)) x2=(percent(x)) y1=(percent(low)) y2=(percent(top)) {}
                @if is_open { svg x=(percent(x)) y=(percent(top)) { path.open d="M0 0V-20M-4-15 0-20 4-15" {} } }
            }
        } }
    }

    pub(super) fn draw(&self) -> Markup {
        let frame = self.frame();
        let mut marked: Vec<_> = self.marks.iter().map(|mark| mark.what).collect();
        marked.dedup();
        html! {
            figure.chart {
                figcaption { (self.title) }
                div.plot { svg role="img" aria-label={ (self.title) ", as a chart; the values follow" } {
                    @for mark in &self.marks {
                        @if let Some((from, to)) = frame.x_of(mark.from).zip(frame.x_of(mark.to)) {
                            rect class={ "mark " (mark.what.replace(' ', "-")) } x=(percent(from))
                                width=(percent((to - from).max(0.3))) height="100%" { title { (mark.what) } }
                        }
                    }
                    (frame.grid())
                    text x="50%" y="100%" dy="36" text-anchor="middle" { (self.x_name) }
                    @for band in self.bands() { (self.band(&frame, band)) }
                    @for line in self.drawn().rev() { (self.line(&frame, line)) }
                    @for rule in self.rules.iter().filter_map(|rule| frame.rule(rule, self.is_falling)) { (rule) }
                    @for pin in self.pins.iter().filter_map(|pin| frame.pin(pin, self.is_falling)) { (pin) }
                    line.at y2="100%" {}
                } }
                ul.legend {
                    @for line in self.drawn() {
                        li class={ "c" (line.colour) @if line.is_dashed { " dashed" } } style=[self.shade(line)] { (line.name) }
                    }
                    @if let Some(band) = self.bands().next() {
                        li class={ "band c" (self.lines[band.line].colour) } {
                            "95 % sure"
                            @if self.bands().flat_map(|band| &band.ends).flatten().any(|ends| ends.1.is_none()) { "; ↑ upper bound unknown" }
                        }
                    }
                    @if self.pins.iter().any(|pin| pin.kind == PinKind::Failed) { li.failed { "missed or undecided" } }
                    @for what in marked { li class={ "mark " (what.replace(' ', "-")) } { (what) } }
                }
                output.tip {}
                details {
                    summary { "Values" }
                    p { (self.source) }
                    @for rule in &self.rules { p { (rule.name) } }
                    @if !self.marks.is_empty() {
                        ul { @for mark in &self.marks { li { (mark.what) " at " (number(mark.from)) " s, for " (number(mark.to - mark.from)) " s" } } }
                    }
                    (self.table(&frame))
                }
            }
        }
    }

    fn table(&self, frame: &Frame) -> Markup {
        html! {
            div.scroll tabindex="0" role="region" aria-label={ "Values: " (self.title) } {
                table {
                    thead { tr { th scope="col" { (self.x_name) } @for line in &self.lines { th scope="col" { (line.name) } }
                        @for band in self.bands() { @for end in ["low", "high"] { th scope="col" { (self.lines[band.line].name) " " (end) } } }
                    } }
                    tbody {
                        @for (index, place) in self.places.iter().enumerate() {
                            tr data-x=(format!("{:.2}", frame.x_of(place.at).unwrap_or(0.0))) {
                                td { (place.name) }
                                @for line in &self.lines { td { (line.values[index].map_or_else(String::new, number)) } }
                                @for (low, high) in self.bands().map(|band| band.ends[index].unzip()) {
                                    @for end in [low, high.flatten()] { td { (end.map_or_else(String::new, number)) } }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
