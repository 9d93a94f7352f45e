//! Draws a chart as SVG. Positions are in percent of the drawing, so that it fits any width while
//! its text keeps its size.

use maud::{Markup, html};

use super::{Band, Chart, Limit, Line, Mark, Pin, PinKind};
use crate::output::page::axis::Axis;

/// Beyond these positions, a label must be aligned inwards to stay within the chart.
const NEAR_LEFT_EDGE: f64 = 10.0;
const NEAR_RIGHT_EDGE: f64 = 85.0;
/// The smallest width of a mark, which keeps an event without a duration visible.
const MIN_MARK_WIDTH: f64 = 0.3;

/// A chart with axes that have room for its values and limits.
pub(super) struct Plot<'a> {
    chart: &'a Chart,
    x_axis: Axis,
    y_axis: Axis,
}

struct Point {
    x: f64,
    y: f64,
}

/// The position of a confidence interval.
struct Bar {
    x: f64,
    bottom: f64,
    top: f64,
    /// Whether the upper end is unknown. The bar then ends at the line.
    is_open: bool,
}

impl<'a> Plot<'a> {
    pub(super) fn new(chart: &'a Chart) -> Self {
        let mut x_values: Vec<f64> = chart.places.iter().map(|place| place.at).collect();
        let mut y_values: Vec<f64> = Vec::new();
        for line in &chart.lines {
            y_values.extend(line.values.iter().flatten());
        }
        for interval in chart.intervals() {
            y_values.push(interval.low);
            y_values.extend(interval.high);
        }
        for limit in &chart.limits {
            if limit.is_vertical {
                x_values.push(limit.at);
            } else {
                y_values.push(limit.at);
            }
        }
        Self {
            chart,
            x_axis: Axis::new(chart.x_scale, &x_values),
            y_axis: Axis::new(chart.y_scale, &y_values),
        }
    }

    /// The position of a value from the left.
    pub(super) fn x_of(&self, value: f64) -> Option<f64> {
        Some(self.x_axis.position(value)? * 100.0)
    }

    /// The position of a value from the top.
    fn y_of(&self, value: f64) -> Option<f64> {
        Some((1.0 - self.y_axis.position(value)?) * 100.0)
    }

    fn point(&self, x_value: f64, y_value: Option<f64>) -> Option<Point> {
        Some(Point {
            x: self.x_of(x_value)?,
            y: self.y_of(y_value?)?,
        })
    }

    /// Draws all parts from back to front. A part without a position on the axes is left out.
    pub(super) fn svg(&self) -> Markup {
        let chart = self.chart;
        html! {
            svg role="img" aria-label={ (chart.title) ", as a chart; the values follow" } {
                @for mark in &chart.marks {
                    (self.mark(mark).unwrap_or_default())
                }
                (self.axes())
                @for band in chart.visible_bands() {
                    (self.band(band))
                }
                @for line in chart.visible_lines().rev() {
                    (self.line(line))
                }
                @for limit in &chart.limits {
                    @if limit.is_vertical {
                        (self.vertical_limit(limit).unwrap_or_default())
                    } @else {
                        (self.horizontal_limit(limit).unwrap_or_default())
                    }
                }
                @for pin in &chart.pins {
                    (self.pin(pin).unwrap_or_default())
                }
                // hover.js moves this line to the pointer.
                line.at y2="100%" {}
            }
        }
    }

    fn mark(&self, mark: &Mark) -> Option<Markup> {
        let left = self.x_of(mark.from)?;
        let right = self.x_of(mark.to)?;
        let width = (right - left).max(MIN_MARK_WIDTH);
        Some(html! {
            rect class=(mark.classes()) x=(percent(left)) width=(percent(width)) height="100%" {
                title { (mark.name) }
            }
        })
    }

    /// Draws the grid and the labels of both axes.
    fn axes(&self) -> Markup {
        html! {
            @for tick in self.y_axis.ticks() {
                @if let Some(y) = self.y_of(tick).map(percent) {
                    line.grid x2="100%" y1=(y) y2=(y) {}
                    text x="-8" y=(y) dy="4" text-anchor="end" { (self.y_axis.label(tick)) }
                }
            }
            @for tick in self.x_axis.ticks() {
                @if let Some(x) = self.x_of(tick).map(percent) {
                    text x=(x) y="100%" dy="18" text-anchor="middle" { (self.x_axis.label(tick)) }
                }
            }
            text x="50%" y="100%" dy="36" text-anchor="middle" { (self.chart.x_name) }
        }
    }

    /// Draws a band as an area, with a bar for each interval. An interval without an upper end
    /// interrupts the area, and gets a short arrow.
    fn band(&self, band: &Band) -> Markup {
        let bars: Vec<_> = (0..self.chart.places.len())
            .filter_map(|place_index| self.bar(band, place_index))
            .collect();
        html! {
            g class={ "band c" (self.chart.line_of(band).colour) } {
                svg viewBox="0 0 100 100" preserveAspectRatio="none" {
                    @for closed_bars in bars.split(|bar| bar.is_open) {
                        @if closed_bars.len() > 1 {
                            polygon points=(outline(closed_bars)) {}
                        }
                    }
                }
                @for bar in &bars {
                    (bar.draw())
                }
            }
        }
    }

    fn bar(&self, band: &Band, place_index: usize) -> Option<Bar> {
        let interval = band.intervals[place_index]?;
        let top_value = match interval.high {
            Some(high) => high,
            None => self.chart.line_of(band).values[place_index]?,
        };
        Some(Bar {
            x: self.x_of(self.chart.places[place_index].at)?,
            bottom: self.y_of(interval.low)?,
            top: self.y_of(top_value)?,
            is_open: interval.high.is_none(),
        })
    }

    /// Draws a line. In a chart that joins gaps, a solid line has a dot at each value.
    fn line(&self, line: &Line) -> Markup {
        let chart = self.chart;
        let points: Vec<_> = chart
            .places
            .iter()
            .zip(&line.values)
            .map(|(place, &value)| self.point(place.at, value))
            .collect();
        let has_dots = chart.joins_gaps && !line.is_dashed;
        html! {
            g class={ "c" (line.colour) } style=[chart.shade(line)] {
                svg viewBox="0 0 100 100" preserveAspectRatio="none" {
                    path.line.dashed[line.is_dashed] d=(self.path_through(&points)) {}
                }
                @if has_dots {
                    @for point in points.iter().flatten() {
                        circle.dot cx=(percent(point.x)) cy=(percent(point.y)) r="3.5" {}
                    }
                }
            }
        }
    }

    /// The SVG path through `points`, in which `None` is a gap.
    fn path_through(&self, points: &[Option<Point>]) -> String {
        let mut path = String::new();
        let mut is_pen_down = false;
        for point in points {
            let Some(Point { x, y }) = point else {
                if !self.chart.joins_gaps {
                    is_pen_down = false;
                }
                continue;
            };
            if is_pen_down {
                path.push_str(&format!("L{x:.2} {y:.1}"));
            } else {
                // `h0` is a stroke of no length, so that a value between two gaps shows as a point.
                path.push_str(&format!("M{x:.2} {y:.1}h0"));
                is_pen_down = true;
            }
        }
        path
    }

    fn vertical_limit(&self, limit: &Limit) -> Option<Markup> {
        let x = self.x_of(limit.at)?;
        Some(html! {
            g.rule {
                line x1=(percent(x)) x2=(percent(x)) y2="100%" {}
                text x=(percent(x)) y="-5" text-anchor=(text_anchor(x)) { (limit.name) }
            }
        })
    }

    fn horizontal_limit(&self, limit: &Limit) -> Option<Markup> {
        let y = percent(self.y_of(limit.at)?);
        let label_x = if self.chart.is_falling { 100.0 } else { 0.5 };
        Some(html! {
            g.rule {
                line x2="100%" y1=(y) y2=(y) {}
                text x=(percent(label_x)) y=(y) dy="-6" text-anchor=(text_anchor(label_x)) {
                    (limit.name)
                }
            }
        })
    }

    fn pin(&self, pin: &Pin) -> Option<Markup> {
        let x = self.x_of(pin.x)?;
        let y = match pin.y {
            Some(value) => self.y_of(value)?,
            None => 0.0,
        };
        let kind: &str = pin.kind.into();
        Some(html! {
            svg.pin.(kind) x=(percent(x)) y=(percent(y)) {
                @match pin.kind {
                    PinKind::Plain => {}
                    PinKind::Chosen | PinKind::Undecided => { circle r="8" {} }
                    PinKind::Failed => { path d="M-6-6 6 6M-6 6 6-6" {} }
                }
                (self.pin_label(&pin.label, x))
            }
        })
    }

    /// Puts the label of a pin at `x` on the side where the line leaves room.
    fn pin_label(&self, label: &str, x: f64) -> Markup {
        if !self.chart.is_falling {
            let anchor = if x < NEAR_LEFT_EDGE { "start" } else { "end" };
            html! { text x="-10" y="-12" text-anchor=(anchor) { (label) } }
        } else if x < NEAR_RIGHT_EDGE {
            html! { text x="11" y="-5" { (label) } }
        } else {
            html! { text y="22" text-anchor="end" { (label) } }
        }
    }
}

impl Bar {
    fn draw(&self) -> Markup {
        let x = percent(self.x);
        let top = percent(self.top);
        html! {
            line x1=(x) x2=(x) y1=(percent(self.bottom)) y2=(top) {}
            @if self.is_open {
                svg x=(x) y=(top) {
                    path.open d="M0 0V-20M-4-15 0-20 4-15" {}
                }
            }
        }
    }
}

/// The corners of the polygon that runs along the bottoms of `bars`, and back along their tops.
fn outline(bars: &[Bar]) -> String {
    let mut corners = String::new();
    for bar in bars {
        corners.push_str(&format!("{:.2},{:.1} ", bar.x, bar.bottom));
    }
    for bar in bars.iter().rev() {
        corners.push_str(&format!("{:.2},{:.1} ", bar.x, bar.top));
    }
    corners
}

fn percent(position: f64) -> String {
    format!("{position:.2}%")
}

/// The alignment that keeps a label at this position within the chart.
fn text_anchor(x: f64) -> &'static str {
    if x < NEAR_LEFT_EDGE {
        "start"
    } else if x >= NEAR_RIGHT_EDGE {
        "end"
    } else {
        "middle"
    }
}
