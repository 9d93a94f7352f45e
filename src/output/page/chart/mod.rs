//! Line charts. Each has all its values in a table, for readers who can't see the drawing.
//!
//! Each side or set of runs has the same colour throughout the page. If a side has several lines in
//! a chart, such as percentiles or rates, they go from light to dark. Green and red are reserved
//! for a met and a missed objective. Limits have the colour of the text.

mod figure;
mod plot;

use std::fmt::Display;

use strum::IntoStaticStr;

use super::axis::Scale;
use crate::analysis::Sweep;

/// The number of colours that sides can have.
pub(super) const COLOURS: usize = 6;
pub(super) const FIRST_COLOUR: usize = 0;
/// The colour of a line that doesn't show a side's latency, such as a floor.
pub(super) const GREY: usize = COLOURS;
/// The opacity of the first of several lines in one colour.
const LIGHTEST: f64 = 0.35;

/// The index of a sweep's colour.
pub(super) fn colour(sweep: &Sweep) -> usize {
    sweep.colour % COLOURS
}

/// The content of a chart. [`Chart::draw`] turns it into HTML.
#[derive(Default)]
pub(super) struct Chart {
    /// What the chart shows, and in which unit.
    pub(super) title: String,
    /// The name of the horizontal axis.
    pub(super) x_name: &'static str,
    pub(super) x_scale: Scale,
    pub(super) y_scale: Scale,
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
    pub(super) limits: Vec<Limit>,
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

pub(super) struct Line {
    pub(super) name: String,
    /// One value for each place of the chart.
    pub(super) values: Vec<Option<f64>>,
    /// The index of the line's colour.
    pub(super) colour: usize,
    pub(super) is_dashed: bool,
}

impl Line {
    pub(super) fn solid(name: String, colour: usize, values: Vec<Option<f64>>) -> Self {
        Self {
            name,
            values,
            colour,
            is_dashed: false,
        }
    }

    pub(super) fn dashed(name: String, colour: usize, values: Vec<Option<f64>>) -> Self {
        Self {
            name,
            values,
            colour,
            is_dashed: true,
        }
    }
}

/// The 95 % confidence intervals of a line's values.
pub(super) struct Band {
    line_index: usize,
    /// One interval for each place of the chart.
    intervals: Vec<Option<ConfidenceInterval>>,
}

#[derive(Clone, Copy)]
pub(super) struct ConfidenceInterval {
    pub(super) low: f64,
    /// `None` if the upper end is unknown.
    pub(super) high: Option<f64>,
}

/// An event that may affect latency, such as a checkpoint.
pub(super) struct Mark {
    pub(super) name: &'static str,
    pub(super) from: f64,
    pub(super) to: f64,
}

impl Mark {
    /// The CSS classes of the mark, in the drawing and in the legend.
    fn classes(&self) -> String {
        format!("mark {}", self.name.replace(' ', "-"))
    }
}

/// A limit across the whole chart, such as the objective.
#[derive(PartialEq)]
pub(super) struct Limit {
    pub(super) name: String,
    pub(super) at: f64,
    pub(super) is_vertical: bool,
}

/// A highlighted point in a chart.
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

impl Chart {
    /// Adds a line, with a band for the confidence intervals of its values.
    pub(super) fn add_line_with_band(
        &mut self,
        line: Line,
        intervals: Vec<Option<ConfidenceInterval>>,
    ) {
        self.bands.push(Band {
            line_index: self.lines.len(),
            intervals,
        });
        self.lines.push(line);
    }

    /// The lines that have a value.
    fn visible_lines(&self) -> impl DoubleEndedIterator<Item = &Line> {
        self.lines
            .iter()
            .filter(|line| line.values.iter().any(Option::is_some))
    }

    /// The bands that have an interval.
    fn visible_bands(&self) -> impl Iterator<Item = &Band> {
        self.bands
            .iter()
            .filter(|band| band.intervals.iter().any(Option::is_some))
    }

    /// The confidence intervals of all bands.
    fn intervals(&self) -> impl Iterator<Item = &ConfidenceInterval> {
        self.bands.iter().flat_map(|band| &band.intervals).flatten()
    }

    fn line_of(&self, band: &Band) -> &Line {
        &self.lines[band.line_index]
    }

    /// The CSS style that distinguishes `line` from other lines with the same colour and dashing.
    /// Returns `None` if there are no such lines.
    fn shade(&self, line: &Line) -> Option<String> {
        let alike: Vec<_> = self
            .visible_lines()
            .filter(|other| other.colour == line.colour && other.is_dashed == line.is_dashed)
            .collect();
        if alike.len() <= 1 {
            return None;
        }
        let index = alike.iter().position(|&other| std::ptr::eq(other, line))?;
        let opacity = LIGHTEST + (1.0 - LIGHTEST) * index as f64 / (alike.len() - 1) as f64;
        Some(format!("--shade:{opacity:.2}"))
    }
}
