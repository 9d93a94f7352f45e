//! The short answer, as the terminal shows it.

#[cfg(test)]
mod tests;

use std::path::Path;

use super::colour::with_colour;
use super::table::{Layout, TextColumn};
use crate::console::terminal::Styled;
use crate::console::wrap::{terminal_width, wrapped};
use crate::judge::{MAX_NAME_CHARS, ResultSet};
use crate::report::answer::{Answer, PlanAnswer, Table, Tone};

/// The limits of a short answer, without the rows of its table and the line on CSV files.
const MAX_LINES: usize = 12;
/// Each of several systems has a line of settings, and the choice among them takes room too.
const MAX_LINES_OF_SEVERAL_SYSTEMS: usize = 15;
const MAX_COLUMNS: usize = 100;
/// A shorter cut would make a name harder to read, and save hardly any room.
const MIN_CUT_CHARS: usize = 12;

/// The width of sentences on standard output.
pub(super) fn text_width() -> usize {
    terminal_width(std::io::stdout()).min(MAX_COLUMNS)
}

/// The verdict, the table, the caveats and remarks, and where the files are.
pub(crate) fn short_answer(answer: &Answer, results: &ResultSet, report: Option<&Path>) -> Styled {
    let mut files = Vec::from_iter(csv_line(results));
    files.extend(report.map(|file| format!("Report: {}", file.display())));
    render(answer, &files, text_width())
}

/// Names the files with the latency percentiles; `None` if no run has finished.
fn csv_line(results: &ResultSet) -> Option<String> {
    let sweeps = &results.sweeps;
    let finished: Vec<_> = sweeps.iter().flat_map(|sweep| &sweep.finished).collect();
    let shown = &sweeps[results.conclusion.lead?.sweep];
    let first = shown
        .finished
        .first()
        .or(finished.first().copied())?
        .file
        .with_extension("csv");
    let has_more = finished.len() > 1 || results.shows_worst_runs();
    let others = if has_more {
        ", and one for each other run"
    } else {
        ""
    };
    Some(format!("CSV: {}{others}", first.display()))
}

fn render(answer: &Answer, files: &[String], width: usize) -> Styled {
    let verdict = format!(
        "{} {}",
        answer.mark(),
        answer.headline().replace('\n', "\n  ")
    );
    let sentences = answer.sentences();
    let caveats = sentences.caveats;

    // Remarks are dropped from the end until the answer is short enough, which is needed when much
    // has gone wrong. The report still shows all remarks.
    let mut remarks = sentences.remarks;
    while !remarks.is_empty() && count_lines(&verdict, &caveats, &remarks) > max_lines(answer) {
        remarks.pop();
    }

    let mut closing_lines = Vec::new();
    for sentence in caveats.iter().chain(&remarks) {
        closing_lines.push(wrapped(sentence, width));
    }
    closing_lines.extend_from_slice(files);
    let headline = marked_headline(&verdict, answer.tone(), width);
    lay_out(headline, &answer.table, &closing_lines, width)
}

/// The answer of a plan. It has no report, so all of its remarks are shown.
pub(crate) fn plan_answer(answer: &PlanAnswer) -> Styled {
    let width = text_width();
    let verdict = format!("{} {}", answer.mark(), answer.headline());
    let remarks = answer.remarks();
    let lines: Vec<_> = remarks
        .iter()
        .map(|remark| wrapped(remark, width))
        .collect();
    let headline = marked_headline(&verdict, answer.tone(), width);
    lay_out(headline, &answer.table(), &lines, width)
}

/// Wraps a verdict, and gives the tone to its first character, which is the mark.
fn marked_headline(verdict: &str, tone: Option<Tone>, width: usize) -> Styled {
    let text = wrapped(verdict, width);
    let mark_bytes = text.chars().next().map_or(0, char::len_utf8);
    let (mark, words) = text.split_at(mark_bytes);
    let mut headline = with_colour(mark, tone);
    headline.push_str(words);
    headline
}

fn lay_out(headline: Styled, table: &Table, closing_lines: &[String], width: usize) -> Styled {
    let mut paragraphs = vec![headline];
    if !table.rows.is_empty() {
        paragraphs.push(Styled::join(&table_lines(table, width), "\n"));
    }
    if !closing_lines.is_empty() {
        paragraphs.push(Styled::plain(&closing_lines.join("\n")));
    }
    Styled::join(&paragraphs, "\n\n")
}

fn max_lines(answer: &Answer) -> usize {
    if answer.has_several_systems() {
        MAX_LINES_OF_SEVERAL_SYSTEMS
    } else {
        MAX_LINES
    }
}

/// The lines of these sentences in a short answer. The blank lines around the table and the line
/// with the report's path count too.
fn count_lines(verdict: &str, caveats: &[String], remarks: &[String]) -> usize {
    let mut sentences = vec![verdict.to_owned()];
    sentences.extend_from_slice(caveats);
    sentences.extend_from_slice(remarks);
    let text = wrapped(&sentences.join("\n"), MAX_COLUMNS) + "\n\n\nReport: FILE";
    text.lines().count()
}

fn table_lines(table: &Table, max_width: usize) -> Vec<Styled> {
    let mut columns = Vec::new();
    for (index, column) in table.columns.iter().enumerate() {
        let mut cells = vec![Styled::plain(&column.heading)];
        for (row, tones) in table.rows.iter().zip(&table.tones) {
            cells.push(with_colour(&row[index], tones[index]));
        }
        if index == 0 {
            let cut_chars = chars_to_cut(table);
            for name in &mut cells[1..] {
                *name = name.map(|name| shortened(name, cut_chars));
            }
        }
        columns.push(TextColumn {
            cells,
            is_left_aligned: column.is_left_aligned,
            drop_order: column.detail.map(|detail| detail as usize),
        });
    }

    let layout = Layout {
        name_columns: table.name_columns.max(1),
        max_width,
    };
    layout.render(&columns).lines
}

/// How many characters the names in the first column lose at their beginning, to become short
/// enough. They lose only what all of them share, since the rest tells them apart.
fn chars_to_cut(table: &Table) -> usize {
    let names: Vec<Vec<char>> = table
        .rows
        .iter()
        .map(|row| row[0].chars().collect())
        .collect();
    let longest = names.iter().map(Vec::len).max().unwrap_or(0);
    if longest <= MAX_NAME_CHARS {
        return 0;
    }
    let is_shared = |&index: &usize| {
        names
            .iter()
            .all(|name| name.get(index) == names[0].get(index))
    };
    // The mark of the cut takes one character.
    (0..=longest - MAX_NAME_CHARS).take_while(is_shared).count()
}

fn shortened(name: &str, cut_chars: usize) -> String {
    if cut_chars < MIN_CUT_CHARS {
        return name.to_owned();
    }
    let end: String = name.chars().skip(cut_chars).collect();
    format!("…{end}")
}
