//! The HTML around the drawing of a chart: its caption, its legend and the table of its values.

use maud::{Markup, html};

use super::plot::Plot;
use super::{Chart, PinKind};
use crate::output::page::axis::number;

impl Chart {
    pub(in crate::output::page) fn draw(&self) -> Markup {
        let plot = Plot::new(self);
        html! {
            figure.chart {
                figcaption { (self.title) }
                div.plot { (plot.svg()) }
                (self.legend())
                // hover.js shows the values at the pointer here.
                output.tip {}
                details {
                    summary { "Values" }
                    (self.notes())
                    (self.table(&plot))
                }
            }
        }
    }

    fn legend(&self) -> Markup {
        let mut distinct_marks: Vec<_> = self.marks.iter().collect();
        distinct_marks.dedup_by_key(|mark| mark.name);
        html! {
            ul.legend {
                @for line in self.visible_lines() {
                    @let dashed = if line.is_dashed { " dashed" } else { "" };
                    li class={ "c" (line.colour) (dashed) } style=[self.shade(line)] { (line.name) }
                }
                @if let Some(band) = self.visible_bands().next() {
                    li class={ "band c" (self.line_of(band).colour) } {
                        "95 % sure"
                        @if self.intervals().any(|interval| interval.high.is_none()) {
                            "; ↑ upper bound unknown"
                        }
                    }
                }
                @if self.pins.iter().any(|pin| pin.kind == PinKind::Failed) {
                    li.failed { "missed or undecided" }
                }
                @for mark in distinct_marks {
                    li class=(mark.classes()) { (mark.name) }
                }
            }
        }
    }

    /// The source of the values, the limits and the marks, as text.
    fn notes(&self) -> Markup {
        html! {
            p { (self.source) }
            @for limit in &self.limits {
                p { (limit.name) }
            }
            @if !self.marks.is_empty() {
                ul {
                    @for mark in &self.marks {
                        @let length = number(mark.to - mark.from);
                        li { (mark.name) " at " (number(mark.from)) " s, for " (length) " s" }
                    }
                }
            }
        }
    }

    fn table(&self, plot: &Plot) -> Markup {
        html! {
            div.scroll tabindex="0" role="region" aria-label={ "Values: " (self.title) } {
                table {
                    thead { (self.header_row()) }
                    tbody {
                        @for place_index in 0..self.places.len() {
                            (self.row(plot, place_index))
                        }
                    }
                }
            }
        }
    }

    fn header_row(&self) -> Markup {
        html! {
            tr {
                th scope="col" { (self.x_name) }
                @for line in &self.lines {
                    th scope="col" { (line.name) }
                }
                @for band in self.visible_bands() {
                    th scope="col" { (self.line_of(band).name) " low" }
                    th scope="col" { (self.line_of(band).name) " high" }
                }
            }
        }
    }

    /// The table row with the values at one place on the horizontal axis. hover.js finds the row by
    /// the position in its `data-x` attribute.
    fn row(&self, plot: &Plot, place_index: usize) -> Markup {
        let place = &self.places[place_index];
        let x = plot.x_of(place.at).unwrap_or(0.0);
        html! {
            tr data-x=(format!("{x:.2}")) {
                td { (place.name) }
                @for line in &self.lines {
                    (value_cell(line.values[place_index]))
                }
                @for band in self.visible_bands() {
                    @let interval = band.intervals[place_index];
                    (value_cell(interval.map(|interval| interval.low)))
                    (value_cell(interval.and_then(|interval| interval.high)))
                }
            }
        }
    }
}

fn value_cell(value: Option<f64>) -> Markup {
    let text = value.map(number).unwrap_or_default();
    html! { td { (text) } }
}
