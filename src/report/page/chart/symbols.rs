//! The strokes and symbols that a chart and its legend share. Each symbol is drawn around the
//! origin. No two differ in colour alone, so that a chart can be read in grey.

use std::collections::BTreeSet;

use maud::{Html, html};

use super::{COLOURS, Chart, Dash, GREY, Line, PinKind, Quality};
use crate::judge::RunVerdict;
use crate::report::page::palette::{BACKGROUND, BAD, GOOD, Ink, LINES, SOFT_TEXT};

/// The outlines of markers: a circle, a triangle, a square, a diamond, an inverted triangle, a
/// star, an hourglass and a bar.
const MARKERS: [&str; 8] = [
    "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0z",
    "M0-5.5 5.2 3.8H-5.2z",
    "M-4-4H4V4H-4z",
    "M0-6 4.5 0 0 6-4.5 0z",
    "M0 5.5 5.2-3.8H-5.2z",
    "M0-6 1.6-2.2 5.7-1.9 2.6.8 3.5 4.9 0 2.7-3.5 4.9-2.6.8-5.7-1.9-1.6-2.2z",
    "M-4-5H4L-4 5H4z",
    "M-2-6H2V6H-2z",
];

/// How a line is drawn.
#[derive(Clone, Copy)]
pub(super) struct Pen {
    pub(super) ink: Ink,
    dash: Dash,
    width: f64,
    /// The line's index among the lines with the same dash pattern.
    pub(super) number: usize,
    /// The index of the marker's shape.
    shape: usize,
}

impl Chart {
    /// Chooses the style of a line. Lines with the same dash pattern get different markers, unless
    /// they share a legend entry. If they all show the same store, cluster or run, they also get
    /// different colours. If each has a colour of its own, the marker goes by that colour, so a
    /// candidate has the same one in every chart.
    pub(super) fn pen(&self, line: &Line) -> Pen {
        let mut names = Vec::new();
        let mut colours = BTreeSet::new();
        for other in &self.lines {
            let looks_alike = self.has_only_markers || other.dash == line.dash;
            if looks_alike && !names.contains(&other.legend_name()) {
                names.push(other.legend_name());
                colours.insert(other.colour);
            }
        }
        let number = names
            .iter()
            .take_while(|&&name| name != line.legend_name())
            .count();

        let is_only_side = self
            .lines
            .iter()
            .all(|other| other.colour == line.colour || other.colour == GREY);
        let colour = if is_only_side && line.colour != GREY {
            (line.colour + number) % COLOURS
        } else {
            line.colour
        };
        let has_own_colour = colours.len() == names.len() && line.colour != GREY;
        let is_bold = self.joins_gaps && line.dash == Dash::Solid;
        Pen {
            ink: LINES[colour],
            dash: line.dash,
            width: if is_bold { 2.5 } else { 1.8 },
            number,
            shape: if has_own_colour { line.colour } else { number },
        }
    }
}

impl Pen {
    /// The style of legend symbols that apply to all lines.
    pub(super) const NEUTRAL: Self = Self {
        ink: SOFT_TEXT,
        dash: Dash::Solid,
        width: 1.8,
        number: 0,
        shape: 0,
    };

    /// Draws a line along an SVG path.
    pub(super) fn stroke(self, path: &str) -> Html {
        let dashes = match self.dash {
            Dash::Solid => None,
            Dash::Dashed => Some("5 6"),
            Dash::LongAndShort => Some("9 5 1 5"),
            Dash::Dotted => Some("1 5"),
        };
        html! {
            path.line d=(path) fill="none" stroke=(self.ink.light) stroke-width=(self.width)
                stroke-dasharray=[dashes] stroke-linecap="round" stroke-linejoin="round" {}
        }
    }

    /// Draws the marker of a value. A dotted line is only a reference, so its markers are small.
    pub(super) fn marker(self, quality: Quality) -> Html {
        let fill = match quality {
            Quality::Firm => self.ink,
            Quality::Rough => BACKGROUND,
            Quality::Unsteady(RunVerdict::Undecided(_)) => return PinKind::Undecided.symbol(),
            Quality::Unsteady(_) => return cross(),
        };
        let shrunk = (self.dash == Dash::Dotted).then_some("scale(.55)");
        html! {
            path.marker d=(MARKERS[self.shape % MARKERS.len()]) fill=(fill.light)
                stroke=(self.ink.light) stroke-width="1.6" transform=[shrunk] {}
        }
    }
}

/// The marker of the sweep that has this colour, for a label in the page's text.
pub(in crate::report::page) fn inline_marker(colour: usize) -> Html {
    html! {
        svg class={ "dot c" (colour) } viewBox="-6 -6 12 12" aria-hidden="true" {
            path d=(MARKERS[colour % MARKERS.len()]) {}
        }
    }
}

/// The symbol of a rate that was not sustained.
fn cross() -> Html {
    html! { path.cross d="M-6-6 6 6M-6 6 6-6" fill="none" stroke=(BAD.light) stroke-width="3" {} }
}

impl PinKind {
    pub(super) fn ink(self) -> Ink {
        match self {
            Self::Plain | Self::Undecided | Self::BreakEven => SOFT_TEXT,
            Self::Chosen => GOOD,
            Self::Failed => BAD,
        }
    }

    pub(super) fn symbol(self) -> Html {
        html! {
            g fill="none" stroke=(self.ink().light) stroke-width="2" {
                @match self {
                    Self::Plain => {}
                    Self::Chosen | Self::BreakEven => { circle r="9" {} }
                    Self::Undecided => { circle r="9" stroke-dasharray="4 3" {} }
                    Self::Failed => { path d="M-9-9H9V9H-9z" {} }
                }
            }
        }
    }
}

/// Draws a `text` element on an outline in the background's colour, which hides the lines behind
/// it. The text is drawn twice, because not every program knows `paint-order`.
pub(super) fn with_halo(ink: Ink, text: &Html) -> Html {
    html! {
        g.halo fill=(BACKGROUND.light) stroke=(BACKGROUND.light) stroke-width="4"
            stroke-linejoin="round" { (text) }
        g fill=(ink.light) { (text) }
    }
}
