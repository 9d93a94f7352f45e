//! The entries of a chart's legend. The page and the picture each lay them out in their own way.

use maud::{Html, html};

use super::symbols::Pen;
use super::{Chart, PinKind, Quality};
use crate::report::page::palette::{Ink, SOFT_TEXT};

/// The width of an entry's symbol, in pixels.
pub(super) const SYMBOL_WIDTH: f64 = 40.0;

const PIN_NAMES: [(PinKind, &str); 4] = [
    (PinKind::BreakEven, "break-even"),
    (PinKind::Chosen, "objective met"),
    (PinKind::Undecided, "undecided"),
    (PinKind::Failed, "objective missed"),
];

pub(super) struct Entry {
    /// The SVG of the entry's symbol, centred on (0, 0).
    pub(super) symbol: Html,
    pub(super) name: String,
}

/// Adds an entry, unless there is one of this name already.
fn add(entries: &mut Vec<Entry>, symbol: Html, name: &str) {
    if entries.iter().all(|entry| entry.name != name) {
        let name = name.to_owned();
        entries.push(Entry { symbol, name });
    }
}

impl Chart {
    /// The entries that name the lines.
    pub(super) fn line_entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for line in self.visible_lines() {
            let pen = self.pen(line);
            let symbol = html! {
                @if !self.has_only_markers { (pen.stroke("M-19 0H19")) }
                (pen.marker(Quality::Firm))
            };
            add(&mut entries, symbol, line.legend_name());
        }
        entries
    }

    /// The entries that explain the other symbols of the chart.
    pub(super) fn symbol_entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for &quality in self.lines.iter().flat_map(|line| &line.qualities) {
            if let Some(verdict) = quality.unsteady_verdict() {
                add(&mut entries, Pen::NEUTRAL.marker(quality), verdict.word());
            }
        }
        if self.has_quality(Quality::Rough) {
            let hollow = Pen::NEUTRAL.marker(Quality::Rough);
            add(&mut entries, hollow, "rough figure (~)");
        }
        if self.intervals().any(|interval| interval.high.is_none()) {
            add(
                &mut entries,
                patch(SOFT_TEXT, 0.3),
                "shaded: 95% CI; ↑ upper bound unknown",
            );
        } else if self.intervals().next().is_some() {
            add(&mut entries, patch(SOFT_TEXT, 0.3), "shaded: 95% CI");
        }
        for (kind, name) in PIN_NAMES {
            if self.pins.iter().any(|pin| pin.kind == kind) {
                add(&mut entries, kind.symbol(), name);
            }
        }
        for mark in &self.marks {
            add(&mut entries, patch(mark.ink, 1.0), mark.name);
        }
        entries
    }

    fn has_quality(&self, quality: Quality) -> bool {
        self.lines
            .iter()
            .any(|line| line.qualities.contains(&quality))
    }
}

fn patch(ink: Ink, opacity: f64) -> Html {
    html! { path d="M-12-6H12V6H-12z" fill=(ink.light) opacity=(opacity) {} }
}
