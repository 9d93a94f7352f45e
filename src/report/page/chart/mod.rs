//! Line charts. Each has all its values in a table, for readers who can't see the drawing.
//!
//! Each side or set of runs has the same colour throughout the page. A chart of a single side uses
//! the colours for its rates or percentiles instead. Green and red are reserved for good and bad
//! news, and limits have the colour of the text.
//!
//! `plot` draws a chart. `figure` puts that drawing into the page, and `picture` into a file.

mod canvas;
mod figure;
mod labels;
mod legend;
mod picture;
mod plot;
mod range;
pub(super) mod symbols;
mod text;

use std::fmt::Display;

use strum::IntoStaticStr;

use super::axis::{Scale, number};
use super::palette::{Ink, LINES};
use crate::base::amounts::dollars;
use crate::judge::{RunVerdict, Sweep};
use range::Range;

/// The number of colours available for the stores, clusters or runs that are compared.
pub(super) const COLOURS: usize = LINES.len() - 1;
pub(super) const FIRST_COLOUR: usize = 0;
/// The colour of a reference line, such as the lower bound of the latency.
pub(super) const GREY: usize = COLOURS;

/// The index of a sweep's colour.
pub(super) fn colour(sweep: &Sweep) -> usize {
    sweep.family % COLOURS
}

/// The content of a chart. [`Chart::draw`] turns it into HTML, and [`Chart::picture`] into SVG.
#[derive(Default)]
pub(super) struct Chart {
    /// What the chart shows, and in which unit.
    pub(super) title: String,
    /// The name of the horizontal axis.
    pub(super) x_name: String,
    pub(super) x_scale: Scale,
    pub(super) y_scale: Scale,
    /// The x positions at which lines have values, in ascending order.
    pub(super) places: Vec<Place>,
    /// Whether the x axis has its ticks at `places` instead of at round numbers, if there is room.
    pub(super) has_ticks_at_places: bool,
    pub(super) lines: Vec<Line>,
    pub(super) bands: Vec<Band>,
    /// The pairs of lines between which many runs lie.
    pub(super) ranges: Vec<Range>,
    /// Whether lines are drawn across missing values.
    pub(super) joins_gaps: bool,
    /// Whether only the markers are drawn, because nothing lies between the places.
    pub(super) has_only_markers: bool,
    /// Whether the values come from a formula. Markers would look like measurements, so a line has
    /// only one, at its end, which ties it to the legend.
    pub(super) is_calculated: bool,
    /// Events on the horizontal axis.
    pub(super) marks: Vec<Mark>,
    pub(super) limits: Vec<Limit>,
    pub(super) pins: Vec<Pin>,
    /// Whether the values, which must be milliseconds, are written beside their markers in a
    /// picture. The page has a table for them.
    pub(super) has_latency_labels: bool,
    pub(super) y_unit: AxisUnit,
    /// What the values assume, beyond what the caption of every chart says.
    pub(super) assumptions: Option<String>,
    /// Where the values are from, and what was left out.
    pub(super) source: String,
}

/// The unit that the labels of an axis carry.
#[derive(Clone, Copy, Default)]
pub(super) enum AxisUnit {
    #[default]
    Milliseconds,
    Dollars,
    Count,
}

impl AxisUnit {
    /// An amount with its unit, for a tick of an axis.
    pub(super) fn label(self, amount: f64) -> String {
        match self {
            Self::Count => number(amount),
            Self::Dollars => dollars(amount),
            Self::Milliseconds if amount < 1e3 => format!("{} ms", number(amount)),
            Self::Milliseconds => format!("{} s", number(amount / 1e3)),
        }
    }

    /// Says in which unit a table has the values.
    fn note(self) -> &'static str {
        match self {
            Self::Milliseconds => "The values are milliseconds.",
            Self::Dollars => "The values are dollars.",
            Self::Count => "",
        }
    }
}

/// An x position at which a chart has data points.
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
    /// The legend entry that this line shares with the lines of other repetitions of the benchmark.
    pub(super) shared_name: Option<String>,
    /// The name of the lines that one range may stand for. It may be empty.
    pub(super) set: String,
    /// One y value for each x position in `Chart::places`.
    pub(super) values: Vec<Option<f64>>,
    /// The quality of each value.
    pub(super) qualities: Vec<Quality>,
    /// The palette index for the store, cluster or run that the line shows.
    pub(super) colour: usize,
    /// The colour of each marker, if the line runs through several variants. Otherwise it is empty.
    pub(super) marker_colours: Vec<usize>,
    pub(super) dash: Dash,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Dash {
    Solid,
    Dashed,
    LongAndShort,
    Dotted,
}

/// How far a value can be trusted.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Quality {
    #[default]
    Firm,
    /// The value is imprecise, and is printed with a `~` prefix.
    Rough,
    /// The run fell behind or lost messages, and has this verdict. It has no value if a consumer
    /// never caught up.
    Unsteady(RunVerdict),
}

impl Quality {
    pub(super) fn unsteady_verdict(self) -> Option<RunVerdict> {
        match self {
            Self::Unsteady(verdict) => Some(verdict),
            Self::Firm | Self::Rough => None,
        }
    }

    fn is_unsteady(self) -> bool {
        self.unsteady_verdict().is_some()
    }

    /// The prefix to print before a value of this quality.
    pub(super) fn mark(self) -> &'static str {
        if self == Self::Rough { "~" } else { "" }
    }
}

impl Dash {
    /// The dash that tells a percentile from the others of the same colour.
    pub(super) fn of_percentile(percentile: f64) -> Self {
        match percentile {
            50.0 => Self::Dashed,
            99.0 => Self::Solid,
            _ => Self::LongAndShort,
        }
    }
}

impl Line {
    pub(super) fn solid(name: String, colour: usize, values: Vec<Option<f64>>) -> Self {
        Self {
            name,
            shared_name: None,
            set: String::new(),
            qualities: vec![Quality::Firm; values.len()],
            values,
            colour,
            marker_colours: Vec::new(),
            dash: Dash::Solid,
        }
    }

    pub(super) fn dotted(name: String, colour: usize, values: Vec<Option<f64>>) -> Self {
        Self {
            dash: Dash::Dotted,
            ..Self::solid(name, colour, values)
        }
    }

    fn legend_name(&self) -> &str {
        self.shared_name.as_ref().unwrap_or(&self.name)
    }

    /// Whether the rate at this place was not sustained, and has no value.
    fn is_off_the_chart(&self, place_index: usize) -> bool {
        self.values[place_index].is_none() && self.qualities[place_index].is_unsteady()
    }

    fn is_visible(&self) -> bool {
        self.values.iter().any(Option::is_some)
            || self.qualities.iter().any(|quality| quality.is_unsteady())
    }
}

/// The 95 % confidence intervals of a line's values.
pub(super) struct Band {
    line_index: usize,
    /// One confidence interval for each x position in `Chart::places`.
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
    pub(super) ink: Ink,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// A threshold line across the whole chart, such as the latency objective.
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
    /// The run, or its objective, is undecided.
    Undecided,
    Failed,
    BreakEven,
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

    /// Turns on the labels that show each value beside its marker. It also removes the arrows for
    /// unknown upper bounds, because the `~` in a label already shows that uncertainty.
    pub(super) fn label_latencies(&mut self) {
        self.has_latency_labels = true;
        for band in &mut self.bands {
            for interval in &mut band.intervals {
                interval.take_if(|interval| interval.high.is_none());
            }
        }
    }

    /// The lines that have something to draw.
    fn visible_lines(&self) -> impl DoubleEndedIterator<Item = &Line> {
        self.lines.iter().filter(|line| line.is_visible())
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
}
