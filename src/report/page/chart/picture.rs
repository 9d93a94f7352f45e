//! A chart as an SVG file that stands alone. It has its title, its legend and a caption that says
//! what was measured. Its background is opaque, so that it is legible on a page of any colour.

use maud::{Html, html};

use super::canvas::{Canvas, PLOT_HEIGHT};
use super::legend::{Entry, SYMBOL_WIDTH};
use super::plot::Plot;
use super::{Chart, text};
use crate::report::page::caption::Caption;
use crate::report::page::palette::{BACKGROUND, GRID, Ink, SOFT_TEXT, TEXT, dark_chart_css};
use crate::report::page::prose::plain;

const WIDTH: f64 = 800.0;
const MARGIN: f64 = 24.0;
const TEXT_WIDTH: f64 = WIDTH - 2.0 * MARGIN;
/// The room around the plot, for the labels of its axes and limits.
const LEFT_OF_PLOT: f64 = 96.0;
const ABOVE_PLOT: f64 = 36.0;
const BELOW_PLOT: f64 = 50.0;

const FONTS: &str = "'Segoe UI', Helvetica, Arial, sans-serif";
const TITLE_SIZE: f64 = 21.0;
const BODY_SIZE: f64 = 14.0;
const NOTE_SIZE: f64 = 12.0;
/// The height of a line of text, as a multiple of the font's size.
const LEADING: f64 = 1.5;

impl Chart {
    /// The text of the SVG file.
    pub(in crate::report::page) fn picture(&self, caption: &Caption) -> String {
        let mut sheet = Sheet {
            parts: Vec::new(),
            bottom: 40.0,
        };
        sheet.parts.push(html! {
            text x=(MARGIN) y=(sheet.bottom) font-size=(TITLE_SIZE) font-weight="bold"
                fill=(TEXT.light) { (self.title) }
        });
        sheet.bottom += 4.0;
        for sentences in caption.setting.iter().chain(&self.assumptions) {
            sheet.add_paragraph(sentences, BODY_SIZE);
        }
        sheet.bottom += 10.0;
        sheet.add_legend(&self.line_entries(), BODY_SIZE, TEXT);
        sheet.add_plot(self);
        sheet.add_legend(&self.symbol_entries(), NOTE_SIZE, SOFT_TEXT);
        sheet.bottom += 6.0;
        for note in &caption.notes {
            sheet.add_paragraph(note, NOTE_SIZE);
        }

        let height = (sheet.bottom + 20.0).ceil();
        // `files::ownership` recognises the file by its class.
        let svg = html! {
            svg.s3mq-chart xmlns="http://www.w3.org/2000/svg" width=(WIDTH) height=(height)
                viewBox={ "0 0 " (WIDTH) " " (height) } role="img" font-family=(FONTS)
                font-size=(BODY_SIZE) {
                title { (self.title) }
                desc { (plain(&caption.setting.join(" "))) " " (plain(&caption.notes.join(" "))) }
                style { (Html::from_already_escaped(dark_chart_css())) }
                rect x="0.5" y="0.5" width=(WIDTH - 1.0) height=(height - 1.0) rx="10"
                    fill=(BACKGROUND.light) stroke=(GRID.light) {}
                @for part in sheet.parts { (part) }
            }
        };
        svg.into_string().replace(is_unfit_for_xml, " ") + "\n"
    }
}

/// Whether a character could make the SVG file invalid XML. Untrusted names may contain such
/// characters.
fn is_unfit_for_xml(character: char) -> bool {
    character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}')
}

/// The parts of a picture, each below the previous one.
struct Sheet {
    parts: Vec<Html>,
    /// Where the last part ends, in pixels from the top. Text ends at its baseline.
    bottom: f64,
}

impl Sheet {
    fn add_paragraph(&mut self, paragraph: &str, size: f64) {
        let lines = text::wrap(&plain(paragraph), size, TEXT_WIDTH);
        self.add_lines(&lines, MARGIN, size, SOFT_TEXT);
    }

    fn add_lines(&mut self, lines: &[String], left: f64, size: f64, ink: Ink) {
        for line in lines {
            self.bottom += size * LEADING;
            self.parts.push(html! {
                text x=(left) y=(self.bottom) font-size=(size) fill=(ink.light) { (line) }
            });
        }
    }

    /// Lays out the entries in as many columns as fit.
    fn add_legend(&mut self, entries: &[Entry], size: f64, ink: Ink) {
        let indent = SYMBOL_WIDTH + 6.0;
        let mut widths: Vec<_> = entries
            .iter()
            .map(|entry| (indent + text::width(&entry.name, size) + 20.0).ceil())
            .collect();
        if widths.iter().sum::<f64>() > TEXT_WIDTH {
            // Two columns keep a side's p50 and p99 in one row.
            let fits_twice = widths.iter().all(|&width| width <= TEXT_WIDTH / 2.0);
            widths = if fits_twice {
                vec![TEXT_WIDTH / 2.0; 2]
            } else {
                vec![TEXT_WIDTH]
            };
        }

        for row in entries.chunks(widths.len().max(1)) {
            let top = self.bottom;
            let middle = (top + size * (LEADING - 0.35)).round();
            let mut left = MARGIN;
            for (entry, width) in row.iter().zip(&widths) {
                self.add_at(left + SYMBOL_WIDTH / 2.0, middle, &entry.symbol);
                self.bottom = top;
                let lines = text::wrap(&entry.name, size, width - indent);
                self.add_lines(&lines, left + indent, size, ink);
                left += width;
            }
        }
    }

    fn add_plot(&mut self, chart: &Chart) {
        let drawing = Plot::new(chart, Canvas::Picture).draw();
        self.add_at(LEFT_OF_PLOT, self.bottom + ABOVE_PLOT, &drawing);
        self.bottom += ABOVE_PLOT + PLOT_HEIGHT + BELOW_PLOT;
    }

    fn add_at(&mut self, x: f64, y: f64, drawing: &Html) {
        self.parts
            .push(html! { g transform={ "translate(" (x) " " (y) ")" } { (drawing) } });
    }
}
