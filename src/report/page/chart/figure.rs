//! The HTML around the drawing of a chart: its caption, its legend and the table of its values.

use maud::{Html, html};

use super::Chart;
use super::canvas::Canvas;
use super::legend::SYMBOL_WIDTH;
use super::plot::Plot;
use crate::report::page::axis::number;
use crate::report::page::caption::Caption;

impl Chart {
    /// The chart as a part of the page. `caption` is for the picture that a reader can save.
    pub(in crate::report::page) fn draw(&self, caption: &Caption) -> Html {
        let plot = Plot::new(self, Canvas::Page);
        html! {
            figure.chart {
                figcaption { (self.title) }
                // save.js shows the button, and saves the template's content.
                button.save type="button" hidden aria-label={ "Save SVG: " (self.title) } {
                    "Save SVG"
                }
                template { (Html::from_already_escaped(self.picture(caption))) }
                div.plot {
                    svg role="img" aria-label={ (self.title) ", as a chart; the values follow" } {
                        (plot.draw())
                        // hover.js moves this line to the pointer.
                        line.at y2="100%" {}
                    }
                }
                (self.legend())
                @if let Some(assumptions) = &self.assumptions {
                    p { (assumptions) }
                }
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

    fn legend(&self) -> Html {
        let mut entries = self.line_entries();
        entries.extend(self.symbol_entries());
        let view_box = format!("{} -10 {SYMBOL_WIDTH} 20", -SYMBOL_WIDTH / 2.0);
        html! {
            ul.legend {
                @for entry in entries {
                    li {
                        svg viewBox=(view_box) aria-hidden="true" { (entry.symbol) }
                        (entry.name)
                    }
                }
            }
        }
    }

    /// Renders the chart's data source, threshold lines and event markers as text.
    fn notes(&self) -> Html {
        html! {
            p { (self.source) " " (self.y_unit.note()) }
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

    fn table(&self, plot: &Plot) -> Html {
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

    fn header_row(&self) -> Html {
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
    fn row(&self, plot: &Plot, place_index: usize) -> Html {
        let place = &self.places[place_index];
        let x = plot.x_of(place.at).unwrap_or(0.0);
        html! {
            tr data-x=(format!("{x:.2}")) {
                td { (place.name) }
                @for line in &self.lines {
                    td {
                        (line.qualities[place_index].mark())
                        (line.values[place_index].map(number).unwrap_or_default())
                    }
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

fn value_cell(value: Option<f64>) -> Html {
    let text = value.map(number).unwrap_or_default();
    html! { td { (text) } }
}
