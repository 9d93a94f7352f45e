//! Writes latencies beside their markers. A label that would cover a marker or other text is left
//! out.

use maud::{Html, html};

use super::canvas::{PLOT_HEIGHT, Point};
use super::plot::Plot;
use super::symbols::with_halo;
use super::{Chart, Dash, Line, text};
use crate::base::amounts::latency;

const FONT_SIZE: f64 = 13.0;
const LABEL_HEIGHT: f64 = 16.0;
const MARKER_SIZE: f64 = 10.0;
/// The distance between the centres of a marker and its label.
const DISTANCE: f64 = 18.0;

/// A rectangle in pixels.
struct Area {
    centre: Point,
    width: f64,
    height: f64,
}

impl Area {
    fn overlaps(&self, other: &Self) -> bool {
        (self.centre.x - other.centre.x).abs() < (self.width + other.width) / 2.0
            && (self.centre.y - other.centre.y).abs() < (self.height + other.height) / 2.0
    }
}

/// The labels of a chart whose values are milliseconds.
pub(super) fn latency_labels(chart: &Chart, plot: &Plot) -> Html {
    let mut taken = taken_areas(chart, plot);
    // Place the labels of solid lines first, because they show the p99, which matters most.
    let mut lines: Vec<_> = chart.lines.iter().collect();
    lines.sort_by_key(|line| line.dash != Dash::Solid);

    let mut labels = Vec::new();
    for line in lines {
        for (index, point) in plot.points(line).into_iter().enumerate().rev() {
            if let Some(point) = point
                && let Some(label) = label(chart, line, index)
                && let Some(area) = free_area(&label, point.in_pixels(), line.dash, &taken)
            {
                let offset = area.centre.y - point.in_pixels().y + FONT_SIZE / 3.0;
                let element = html! { text y=(format!("{offset:.1}")) { (label) } };
                labels.push(
                    plot.canvas
                        .at(point, with_halo(chart.pen(line).ink, &element)),
                );
                taken.push(area);
            }
        }
    }
    html! {
        g.values font-size=(FONT_SIZE) text-anchor="middle" {
            @for label in labels { (label) }
        }
    }
}

/// The label of a line at one place. Of repeated runs, only the slowest has a label. A rate that is
/// not sustained has none, because its latency depends on the length of the run.
fn label(chart: &Chart, line: &Line, index: usize) -> Option<String> {
    let ms = line.values[index]?;
    for run in &chart.lines {
        let is_worse = run.values[index] > Some(ms) || run.qualities[index].is_unsteady();
        if run.legend_name() == line.legend_name() && is_worse {
            return None;
        }
    }
    Some(format!(
        "{}{}",
        line.qualities[index].mark(),
        latency(ms / 1e3)
    ))
}

/// The rectangles that labels must avoid: the markers, and the names of threshold lines.
fn taken_areas(chart: &Chart, plot: &Plot) -> Vec<Area> {
    let mut areas = Vec::new();
    for line in &chart.lines {
        for point in plot.points(line).into_iter().flatten() {
            areas.push(Area {
                centre: point.in_pixels(),
                width: MARKER_SIZE,
                height: MARKER_SIZE,
            });
        }
    }
    for limit in &chart.limits {
        let Some(y) = plot.y_of(limit.at) else {
            continue;
        };
        // The name is bold, and stands above the left end of its line.
        let width = text::width(&limit.name, 1.25 * FONT_SIZE);
        let centre = Point {
            x: width / 2.0,
            y: y * PLOT_HEIGHT / 100.0 - 11.0,
        };
        areas.push(Area {
            centre,
            width,
            height: LABEL_HEIGHT,
        });
    }
    areas
}

/// Finds room for a label above or below its marker. A solid line prefers the room above, and the
/// other lines prefer the room below.
fn free_area(label: &str, marker: Point, dash: Dash, taken: &[Area]) -> Option<Area> {
    let preferred = if dash == Dash::Solid {
        -DISTANCE
    } else {
        DISTANCE
    };
    for offset in [preferred, -preferred] {
        let area = Area {
            centre: Point {
                x: marker.x,
                y: marker.y + offset,
            },
            width: text::width(label, FONT_SIZE) + 6.0,
            height: LABEL_HEIGHT,
        };
        let covers_axis = area.centre.y > PLOT_HEIGHT || area.centre.x + 8.0 < area.width / 2.0;
        if !covers_axis && !taken.iter().any(|other| other.overlaps(&area)) {
            return Some(area);
        }
    }
    None
}
