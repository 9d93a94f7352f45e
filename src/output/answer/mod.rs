//! The short answer, as the terminal shows it.

#[cfg(test)]
mod tests;

use std::path::Path;

use super::table::grid;
use super::wrap::{columns, wrapped};
use crate::analysis::{Answer, Sentences, Table};

/// The limits of a short answer, without the rows of its table.
const MAX_LINES: usize = 12;
const MAX_WORDS: usize = 120;
const MAX_COLUMNS: usize = 100;

/// The columns that a table can do without if it is too wide, in this order.
const DISPENSABLE: [&str; 6] = [
    "95 % sure",
    "p50",
    "clocks",
    "catching up",
    "objects",
    "requests/s",
];
/// Longer names, such as paths, lose their beginning.
const MAX_NAME: usize = 26;

/// The width of sentences on standard output.
pub(super) fn text_columns() -> usize {
    columns(std::io::stdout()).min(MAX_COLUMNS)
}

/// The verdict, the table, the caveats and remarks, and where the `report` is.
pub(crate) fn short_answer(answer: &Answer, report: Option<&Path>) -> String {
    render(answer, report, text_columns())
}

fn render(answer: &Answer, report: Option<&Path>, columns: usize) -> String {
    let Sentences {
        caveats,
        mut remarks,
        ..
    } = answer.sentences();
    let verdict = format!("{} {}", answer.mark(), answer.headline);
    // When much has gone wrong, the last remarks are left to the report.
    while !remarks.is_empty()
        && !is_short(&[std::slice::from_ref(&verdict), &caveats, &remarks].concat())
    {
        remarks.pop();
    }
    // Kafka's estimate is never shown without its assumptions.
    let mut table = answer.table.clone();
    if remarks.is_empty() || !answer.explains_estimate() {
        table.hide_estimates();
    }
    let mut last = Vec::from_iter(
        caveats
            .iter()
            .chain(&remarks)
            .map(|sentence| wrapped(sentence, columns)),
    );
    last.extend(report.map(|file| format!("Report: {}", file.display())));
    let parts = [
        vec![wrapped(&verdict, columns)],
        lines(&table, columns),
        last,
    ];
    Vec::from_iter(
        parts
            .iter()
            .filter(|part| !part.is_empty())
            .map(|part| part.join("\n")),
    )
    .join("\n\n")
}

/// Whether these paragraphs leave room for the blank lines around the table, and for the report's
/// path.
fn is_short(paragraphs: &[String]) -> bool {
    let text = wrapped(&paragraphs.join("\n"), MAX_COLUMNS) + "\n\n\nReport: FILE";
    text.lines().count() <= MAX_LINES && text.split_whitespace().count() <= MAX_WORDS
}

/// Figures are aligned right, and words left.
fn lines(table: &Table, max_width: usize) -> Vec<String> {
    let mut rows = [std::slice::from_ref(&table.head), &table.rows].concat();
    for name in rows.iter_mut().filter_map(|row| row.first_mut()) {
        if let Some(excess @ 1..) = name.chars().count().checked_sub(MAX_NAME) {
            *name = std::iter::once('…')
                .chain(name.chars().skip(excess + 1))
                .collect();
        }
    }
    grid(
        &rows,
        &DISPENSABLE,
        &["", "verdict", "a month", "on Kafka"],
        max_width,
    )
    .0
}
