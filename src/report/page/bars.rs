//! Charts of stacked bars. All bars of a chart share one axis, so equal lengths are equal amounts.
//!
//! The parts of a bar have shades of their own, since the colours of lines stand for variants.

use maud::{Html, html};

use super::axis::{Axis, Scale};
use super::chart::symbols::inline_marker;
use super::chart::{AxisUnit, Limit};

/// The bar of an overloaded run is broken if it is this many times as long as every other bar.
const BROKEN_BEYOND: f64 = 2.0;

pub(super) struct BarChart {
    /// What the bars show.
    pub(super) title: String,
    /// The names of the parts that a bar may have. A part's index chooses its shade.
    pub(super) part_names: &'static [&'static str],
    /// What it means that a bar goes on beyond its parts.
    pub(super) range_name: &'static str,
    pub(super) bars: Vec<Bar>,
    pub(super) limits: Vec<Limit>,
    pub(super) unit: AxisUnit,
}

pub(super) struct Bar {
    pub(super) name: String,
    /// The colour of the variant that the bar is about.
    pub(super) colour: Option<usize>,
    pub(super) parts: Vec<Part>,
    /// The upper end, if the amount is a range. The parts add up to the lower end.
    pub(super) high: f64,
    /// The amount as text.
    pub(super) label: String,
    /// Whether the bar may be broken, so that it doesn't flatten the others.
    pub(super) is_overloaded: bool,
}

pub(super) struct Part {
    /// The index in [`BarChart::part_names`].
    pub(super) index: usize,
    pub(super) amount: f64,
}

/// Shortens a bar that is longer than the axis. Its short parts keep their true lengths, and its
/// long parts share the remaining room in their true proportions.
struct Shortening {
    /// The length of the shortest part that is shortened.
    shortened_from: f64,
    factor: f64,
    /// The length of the longest part, which shows the break.
    broken_from: f64,
}

impl Shortening {
    fn drawn_length(&self, amount: f64) -> f64 {
        if amount >= self.shortened_from {
            amount * self.factor
        } else {
            amount
        }
    }
}

impl Bar {
    fn low(&self) -> f64 {
        self.parts.iter().map(|part| part.amount).sum()
    }

    fn length(&self) -> f64 {
        self.high.max(self.low())
    }

    fn range(&self) -> f64 {
        self.length() - self.low()
    }

    /// How the bar fits an axis that ends at `end`.
    fn shortening(&self, end: f64) -> Shortening {
        let mut lengths: Vec<_> = self.parts.iter().map(|part| part.amount).collect();
        lengths.push(self.range());
        lengths.sort_by(f64::total_cmp);

        let mut room = end;
        for (index, &length) in lengths.iter().enumerate() {
            let longer = &lengths[index..];
            if self.length() > end && length > room / longer.len() as f64 {
                return Shortening {
                    shortened_from: length,
                    factor: room / longer.iter().sum::<f64>(),
                    broken_from: longer[longer.len() - 1],
                };
            }
            room -= length;
        }
        Shortening {
            shortened_from: f64::INFINITY,
            factor: 1.0,
            broken_from: f64::INFINITY,
        }
    }

    /// Whether the range is more than a rounding error.
    fn has_range(&self) -> bool {
        self.high > 1.001 * self.low()
    }
}

impl BarChart {
    pub(super) fn draw(&self) -> Html {
        let end = self.axis_end();
        html! {
            figure.bars {
                figcaption { (self.title) }
                @for bar in &self.bars {
                    (self.row(bar, end))
                }
                (self.axis(end))
                (self.legend(end))
            }
        }
    }

    /// The amount at the end of the axis. Longer bars are broken.
    fn axis_end(&self) -> f64 {
        let mut longest_healthy: f64 = 0.0;
        for bar in self.bars.iter().filter(|bar| !bar.is_overloaded) {
            longest_healthy = longest_healthy.max(bar.length());
        }
        let mut longest: f64 = 0.0;
        let mut has_broken_bar = false;
        for bar in &self.bars {
            if longest_healthy > 0.0 && bar.length() > BROKEN_BEYOND * longest_healthy {
                has_broken_bar = true;
            } else {
                longest = longest.max(bar.length());
            }
        }
        // A broken bar fills the axis, and has to look longer than every whole one.
        if has_broken_bar {
            longest *= 1.25;
        }
        let limits = self.limits.iter().map(|limit| limit.at);
        limits.fold(longest, f64::max)
    }

    fn row(&self, bar: &Bar, end: f64) -> Html {
        let shortening = bar.shortening(end);
        let width =
            |amount: f64| format!("width:{}", percent(shortening.drawn_length(amount), end));
        html! {
            div.bar {
                span.name {
                    @if let Some(colour) = bar.colour {
                        (inline_marker(colour))
                    }
                    (bar.name)
                }
                div.track {
                    @for part in bar.parts.iter().filter(|part| part.amount > 0.0) {
                        span.(format!("p{}", part.index)).broken[part.amount >= shortening.broken_from]
                            role="img" style=(width(part.amount)) title=(self.describe(part)) {}
                    }
                    @if bar.has_range() {
                        span.range.broken[bar.range() >= shortening.broken_from] style=(width(bar.range())) {}
                    }
                    @for limit in &self.limits {
                        span.limit style={ "left:" (percent(limit.at, end)) } {}
                    }
                }
                b { (bar.label) }
            }
        }
    }

    fn describe(&self, part: &Part) -> String {
        let amount = self.unit.label(part.amount);
        format!("{}: {amount}", self.part_names[part.index])
    }

    fn axis(&self, end: f64) -> Html {
        html! {
            div.bar aria-hidden="true" {
                div.ticks {
                    @for tick in Axis::new(Scale::Linear, &[end]).ticks() {
                        span style={ "left:" (percent(tick, end)) } {
                            (self.unit.label(tick))
                        }
                    }
                }
            }
        }
    }

    fn legend(&self, end: f64) -> Html {
        let parts = || self.bars.iter().flat_map(|bar| &bar.parts);
        html! {
            ul.legend {
                @for (index, name) in self.part_names.iter().enumerate() {
                    @if parts().any(|part| part.index == index && part.amount > 0.0) {
                        li { span class={ "swatch p" (index) } {} (name) }
                    }
                }
                @if self.bars.iter().any(Bar::has_range) {
                    li { span.swatch.range {} (self.range_name) }
                }
                @if self.bars.iter().any(|bar| bar.length() > end) {
                    li { span.swatch.broken.p0 {} "long stages are shortened to fit" }
                }
                @for limit in &self.limits {
                    li { span.swatch.limit {} (limit.name) }
                }
            }
        }
    }
}

fn percent(amount: f64, whole: f64) -> String {
    format!("{:.2}%", 100.0 * amount / whole.max(f64::MIN_POSITIVE))
}
