//! Draws the axes and the lines of a chart as SVG. Positions are in percent of the [`Canvas`].

use maud::{Html, html};

use super::canvas::{Canvas, Point};
use super::labels::latency_labels;
use super::symbols::with_halo;
use super::{Band, Chart, Dash, Limit, Line, Mark, Pin, Quality};
use crate::report::page::axis::{Axis, Scale};
use crate::report::page::palette::{GRID, LINES, SOFT_TEXT, TEXT};

/// Beyond these positions, a label must be aligned inwards to stay within the chart.
const NEAR_LEFT_EDGE: f64 = 10.0;
const NEAR_RIGHT_EDGE: f64 = 85.0;
/// The minimum width of an event marker, which keeps an event without a duration visible.
const MIN_MARK_WIDTH: f64 = 0.3;
/// The minimum distance between two labels on the x axis, in percent of the plot's width.
const MIN_TICK_DISTANCE: f64 = 11.0;
/// A timeline has too many values to mark each, so its lines get about this many markers.
const TIMELINE_MARKERS: usize = 5;

/// A chart with axes that have room for its values and limits.
pub(super) struct Plot<'a> {
    chart: &'a Chart,
    pub(super) canvas: Canvas,
    x_axis: Axis,
    y_axis: Axis,
}

/// The coordinates of an error bar, which shows a confidence interval.
struct Bar {
    x: f64,
    bottom: f64,
    top: f64,
    /// Whether the upper end is unknown. The bar then ends at the line.
    is_open: bool,
}

impl<'a> Plot<'a> {
    pub(super) fn new(chart: &'a Chart, canvas: Canvas) -> Self {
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
        if chart.has_latency_labels {
            // The lowest value needs room for a label below it.
            let lowest = y_values.iter().copied().reduce(f64::min);
            y_values.extend(lowest.map(|value| value / 1.2));
        }
        Self {
            chart,
            canvas,
            x_axis: Axis::new(chart.x_scale, &x_values),
            y_axis: Axis::new(chart.y_scale, &y_values),
        }
    }

    /// The position of a value from the left.
    pub(super) fn x_of(&self, value: f64) -> Option<f64> {
        Some(self.x_axis.position(value)? * 100.0)
    }

    /// The position of a value from the top.
    pub(super) fn y_of(&self, value: f64) -> Option<f64> {
        Some((1.0 - self.y_axis.position(value)?) * 100.0)
    }

    fn point(&self, x_value: f64, y_value: Option<f64>) -> Option<Point> {
        Some(Point {
            x: self.x_of(x_value)?,
            y: self.y_of(y_value?)?,
        })
    }

    /// The position of each value of a line.
    pub(super) fn points(&self, line: &Line) -> Vec<Option<Point>> {
        self.chart
            .places
            .iter()
            .zip(&line.values)
            .map(|(place, &value)| self.point(place.at, value))
            .collect()
    }

    /// Draws all parts from back to front. A part without a position on the axes is left out.
    pub(super) fn draw(&self) -> Html {
        let chart = self.chart;
        html! {
            @for mark in &chart.marks {
                (self.mark(mark).unwrap_or_default())
            }
            g fill=(SOFT_TEXT.light) { (self.vertical_axis()) (self.horizontal_axis()) }
            @for range in &chart.ranges {
                (range.draw(chart, self))
            }
            @for band in chart.visible_bands() {
                (self.band(band))
            }
            @for line in chart.visible_lines().rev() {
                (self.line(line))
            }
            @for place_index in 0..chart.places.len() {
                (self.off_the_chart(place_index).unwrap_or_default())
            }
            g font-weight="bold" {
                @for limit in &chart.limits {
                    (self.limit(limit).unwrap_or_default())
                }
                @for pin in &chart.pins {
                    (self.pin(pin).unwrap_or_default())
                }
            }
            @if chart.has_latency_labels && self.canvas == Canvas::Picture {
                (latency_labels(chart, self))
            }
        }
    }

    fn mark(&self, mark: &Mark) -> Option<Html> {
        let canvas = self.canvas;
        let left = self.x_of(mark.from)?;
        let right = self.x_of(mark.to)?;
        let width = canvas.x((right - left).max(MIN_MARK_WIDTH));
        Some(html! {
            rect x=(canvas.x(left)) width=(width) height=(canvas.y(100.0)) fill=(mark.ink.light) {
                title { (mark.name) }
            }
        })
    }

    /// Draws the grid and its labels. Only a picture has room to say that the scale is logarithmic.
    fn vertical_axis(&self) -> Html {
        let canvas = self.canvas;
        html! {
            @for tick in self.y_axis.ticks() {
                @if let Some(y) = self.y_of(tick).map(|y| canvas.y(y)) {
                    line x2=(canvas.x(100.0)) y1=(y) y2=(y) stroke=(GRID.light) {}
                    text x="-8" y=(y) dy="4" text-anchor="end" { (self.chart.y_unit.label(tick)) }
                }
            }
            @if canvas == Canvas::Picture && self.y_axis.is_logarithmic() {
                text x="-8" y="-13" text-anchor="end" font-size="12" { "log scale" }
            }
        }
    }

    fn horizontal_axis(&self) -> Html {
        let canvas = self.canvas;
        let bottom = canvas.y(100.0);
        html! {
            g text-anchor="middle" {
                @for tick in self.x_ticks() {
                    @if let Some(x) = self.x_of(tick) {
                        text x=(canvas.x(x)) y=(bottom) dy="21" { (self.x_label(tick)) }
                    }
                }
                text x=(canvas.x(50.0)) y=(bottom) dy="40" {
                    (self.chart.x_name)
                    @if self.x_axis.is_logarithmic() { ", log scale" }
                }
            }
        }
    }

    fn x_label(&self, tick: f64) -> String {
        if self.chart.x_scale == Scale::Named
            && let Some(place) = self.chart.places.iter().find(|place| place.at == tick)
        {
            return place.name.clone();
        }
        self.x_axis.label(tick)
    }

    fn x_ticks(&self) -> Vec<f64> {
        let places: Vec<_> = self.chart.places.iter().map(|place| place.at).collect();
        let positions: Vec<_> = places.iter().filter_map(|&at| self.x_of(at)).collect();
        let has_room = positions
            .windows(2)
            .all(|pair| pair[1] - pair[0] >= MIN_TICK_DISTANCE);
        if self.chart.has_ticks_at_places && has_room {
            places
        } else {
            self.x_axis.ticks()
        }
    }

    /// Draws a confidence band as a shaded area with error bars. An interval without an upper bound
    /// leaves a gap in the area, and is drawn as a short arrow.
    fn band(&self, band: &Band) -> Html {
        let line = self.chart.line_of(band);
        let colour = self.chart.pen(line).ink.light;
        // `None` stands for a rate that is rough or not sustained, and has no interval.
        let mut bars = Vec::new();
        for (place_index, &quality) in line.qualities.iter().enumerate() {
            let bar = self.bar(band, place_index);
            if bar.is_some() || quality != Quality::Firm {
                bars.push(bar);
            }
        }
        let is_gap = |bar: &Option<Bar>| bar.as_ref().is_none_or(|bar| bar.is_open);
        let areas = html! {
            @for closed_bars in bars.split(is_gap) {
                @if closed_bars.len() > 1 && !self.chart.has_only_markers {
                    polygon points=(outline(closed_bars, self.canvas)) {}
                }
            }
        };
        html! {
            g fill=(colour) opacity="0.14" { (self.canvas.stretched(areas)) }
            g fill="none" stroke=(colour) {
                @for bar in bars.iter().flatten() {
                    (bar.draw(self.canvas))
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

    fn line(&self, line: &Line) -> Html {
        let pen = self.chart.pen(line);
        let points = self.points(line);
        let mut markers = Vec::new();
        for (index, point) in points.iter().enumerate() {
            let Some(point) = point else {
                continue;
            };
            let mut marker_pen = pen;
            if let Some(&colour) = line.marker_colours.get(index) {
                marker_pen.ink = LINES[colour];
            }
            let marker = marker_pen.marker(line.qualities[index]);
            markers.push(self.canvas.at(*point, marker));
        }
        if self.chart.is_calculated {
            markers = Vec::from_iter(markers.pop());
        }
        let mut stride = 1;
        if !self.chart.joins_gaps {
            stride = (markers.len() / TIMELINE_MARKERS).max(1);
        }
        // Stagger the markers, so that overlapping lines don't hide each other's markers.
        let first = pen.number * stride.div_ceil(self.chart.lines.len()) % stride;
        html! {
            g.series data-name=(line.legend_name()) {
                @if !self.chart.has_only_markers {
                    (self.canvas.stretched(pen.stroke(&self.path_through(line, &points))))
                }
                @for marker in markers.into_iter().skip(first).step_by(stride) {
                    (marker)
                }
            }
        }
    }

    /// The SVG path through the `points` of a line, in which `None` is a gap.
    fn path_through(&self, line: &Line, points: &[Option<Point>]) -> String {
        let mut path = String::new();
        let mut is_pen_down = false;
        for (place_index, point) in points.iter().enumerate() {
            let Some(point) = point else {
                if !self.chart.joins_gaps || line.is_off_the_chart(place_index) {
                    is_pen_down = false;
                }
                continue;
            };
            let corner = self.canvas.corner(*point);
            if is_pen_down {
                path.push_str(&format!("L{corner}"));
            } else {
                // `h0` is a stroke of no length, so that a value between two gaps shows as a point.
                path.push_str(&format!("M{corner}h0"));
                is_pen_down = true;
            }
        }
        path
    }

    /// Draws the symbol of a verdict above the chart if a run fell behind and has no value. The
    /// symbol is preceded by the marker of each affected line.
    fn off_the_chart(&self, place_index: usize) -> Option<Html> {
        let chart = self.chart;
        let mut lines: Vec<_> = chart.lines.iter().collect();
        lines.retain(|line| line.dash == Dash::Solid && line.is_off_the_chart(place_index));
        lines.dedup_by_key(|line| line.legend_name().to_owned());
        let first = lines.first()?;
        let symbols = html! {
            g.off-the-chart transform="translate(0 -14)" {
                (chart.pen(first).marker(first.qualities[place_index]))
                @for (index, line) in lines.iter().enumerate() {
                    g transform={ "translate(-" (16 + 13 * index) ")" } {
                        (chart.pen(line).marker(Quality::Firm))
                    }
                }
            }
        };
        let x = self.x_of(chart.places[place_index].at)?;
        Some(self.canvas.at(Point { x, y: 0.0 }, symbols))
    }

    /// Draws a line across the chart, with the limit's name at its start.
    fn limit(&self, limit: &Limit) -> Option<Html> {
        let (start, end) = if limit.is_vertical {
            let x = self.x_of(limit.at)?;
            (Point { x, y: 0.0 }, Point { x, y: 100.0 })
        } else {
            let y = self.y_of(limit.at)?;
            (Point { x: 0.0, y }, Point { x: 100.0, y })
        };
        let canvas = self.canvas;
        let name = html! { text y="-6" text-anchor=(text_anchor(start.x)) { (limit.name) } };
        Some(html! {
            line x1=(canvas.x(start.x)) y1=(canvas.y(start.y))
                x2=(canvas.x(end.x)) y2=(canvas.y(end.y))
                stroke=(TEXT.light) stroke-width="1.2" stroke-dasharray="14 4" {}
            (canvas.at(start, with_halo(TEXT, &name)))
        })
    }

    fn pin(&self, pin: &Pin) -> Option<Html> {
        let x = self.x_of(pin.x)?;
        let y = match pin.y {
            Some(value) => self.y_of(value)?,
            None => 0.0,
        };
        let kind: &str = pin.kind.into();
        let drawing = html! {
            g.pin.(kind) {
                (pin.kind.symbol())
                @if !pin.label.is_empty() {
                    (with_halo(pin.kind.ink(), &pin_label(&pin.label, x)))
                }
            }
        };
        Some(self.canvas.at(Point { x, y }, drawing))
    }
}

impl Bar {
    fn draw(&self, canvas: Canvas) -> Html {
        let x = canvas.x(self.x);
        let top = Point {
            x: self.x,
            y: self.top,
        };
        let arrow = html! {
            path.open d="M0 0V-20M-4-15 0-20 4-15" stroke-width="1.5" opacity="0.6" {}
        };
        html! {
            line x1=(x) x2=(x) y1=(canvas.y(self.bottom)) y2=(canvas.y(self.top))
                stroke-width="5" opacity="0.3" {}
            @if self.is_open { (canvas.at(top, arrow)) }
        }
    }
}

/// The corners of the polygon that runs along the bottoms of `bars`, and back along their tops.
fn outline(bars: &[Option<Bar>], canvas: Canvas) -> String {
    let mut corners = Vec::new();
    for &Bar { x, bottom, .. } in bars.iter().flatten() {
        corners.push(canvas.corner(Point { x, y: bottom }));
    }
    for &Bar { x, top, .. } in bars.iter().flatten().rev() {
        corners.push(canvas.corner(Point { x, y: top }));
    }
    corners.join(" ")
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

/// Draws the label of a highlighted point at `x`, offset so that it doesn't cover the line.
fn pin_label(label: &str, x: f64) -> Html {
    let anchor = if x < NEAR_LEFT_EDGE { "start" } else { "end" };
    html! { text x="-10" y="-12" text-anchor=(anchor) { (label) } }
}
