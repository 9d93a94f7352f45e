//! Answers and their tables as Markdown, for a pull request.

use super::findings::{baseline_sections, comparison_rows, settings_lines};
use super::table::{Row, column_names, values};
use crate::judge::{Comparison, Kind, ResultSet};
use crate::report::answer::Answer;

/// GitHub refuses a comment of more than 65,536 characters. This limit leaves room for a few lines
/// around the report.
const MAX_BYTES: usize = 64_000;
const CUT_SHORT: &str = "The HTML report has further details, which don't fit into a comment.";

/// Renders the short answer, followed by a collapsed section with as many details as fit into a
/// GitHub comment.
pub(crate) fn render_results(results: &ResultSet, answer: &Answer) -> String {
    let sentences = answer.sentences();
    let mut main_points = sentences.caveats;
    main_points.extend(sentences.remarks);

    let mut further_points: Vec<_> = answer.figures.iter().map(ToString::to_string).collect();
    further_points.extend(sentences.report_only);
    further_points.push(answer.measured.clone());
    further_points.extend(settings_lines(results));

    let headline = format!("{} {}", answer.mark(), answer.heading());
    let answer_table = table(&answer.table.headings(), &answer.table.rows);
    let subheading = as_paragraph(escaped(&answer.subheading()));
    let text = document(&headline, &[subheading, answer_table, list(&main_points)]);

    let mut blocks = Vec::new();
    for section in baseline_sections(results) {
        blocks.push(document(
            &section.title,
            &[
                table_of_rows(&comparison_rows(section.figures)),
                list(&section.notes),
            ],
        ));
    }
    blocks.push(list(&further_points));
    if let Kind::Comparison(comparison) = &results.kind {
        blocks.push(table_of_rows(&comparison_rows(&comparison.figures())));
    }
    let room = MAX_BYTES.saturating_sub(text.len());
    text + &folded(&blocks, room)
}

/// A folded section with as many of the `blocks` as fit into `max_bytes`.
fn folded(blocks: &[String], max_bytes: usize) -> String {
    let mut text = "\n<details>\n<summary>In detail</summary>\n".to_owned();
    for block in blocks {
        if text.len() + block.len() > max_bytes {
            text.push_str(&format!("\n{CUT_SHORT}\n"));
            break;
        }
        text.push_str(&format!("\n{}\n", block.trim_end()));
    }
    text + "\n</details>\n"
}

/// The verdict of a comparison, its table and its notes.
pub(crate) fn render_comparison(comparison: &Comparison) -> String {
    let mut notes = Vec::new();
    for failure in &comparison.failures {
        notes.push(format!("failed: {failure}"));
    }
    notes.extend(comparison.pass_sentence());
    notes.extend_from_slice(&comparison.notes);

    let verdict = comparison.verdict("the first set", "the second");
    let table = table_of_rows(&comparison_rows(&comparison.figures()));
    document(&verdict, &[table, list(&notes)])
}

/// A bold headline, and then each block that isn't empty.
fn document(headline: &str, blocks: &[String]) -> String {
    let mut text = format!("**{}**\n", escaped(headline));
    for block in blocks {
        if !block.is_empty() {
            text.push_str(&format!("\n{}\n", block.trim_end()));
        }
    }
    text
}

fn list(items: &[String]) -> String {
    items
        .iter()
        .map(|item| format!("- {}\n", as_paragraph(escaped(item.trim_start()))))
        .collect()
}

/// Escapes a beginning that would start a heading, a quote or a list, such as `#` or `1.`.
fn as_paragraph(mut text: String) -> String {
    let first_word = text.split_whitespace().next().unwrap_or_default();
    let after_digits = first_word.trim_start_matches(|c: char| c.is_ascii_digit());
    if matches!(after_digits, "." | ")") {
        text.insert(first_word.len() - 1, '\\');
    } else if first_word.starts_with(['#', '>']) || matches!(first_word, "-" | "+") {
        text.insert(0, '\\');
    }
    text
}

fn table_of_rows(rows: &[Row]) -> String {
    let Some(first_row) = rows.first() else {
        return String::new();
    };
    let cells: Vec<_> = rows.iter().map(values).collect();
    table(&column_names(first_row), &cells)
}

fn table(head: &[String], rows: &[Vec<String>]) -> String {
    let right_alignment = vec!["--:".to_owned(); head.len()];
    let mut text = table_line(head);
    text.push_str(&table_line(&right_alignment));
    for (index, row) in rows.iter().enumerate() {
        // The other half of a comment is for its sentences.
        if text.len() > MAX_BYTES / 2 {
            text.push_str(&format!(
                "\n{} more rows don't fit into a comment.\n",
                rows.len() - index
            ));
            break;
        }
        text.push_str(&table_line(row));
    }
    text
}

fn table_line(cells: &[String]) -> String {
    let cells: Vec<_> = cells.iter().map(|cell| escaped(cell)).collect();
    format!("| {} |\n", cells.join(" | "))
}

/// Escapes Markdown and HTML syntax. Untrusted text, such as a store's `Server` header, may contain
/// either.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\n' | '\r' => escaped.push(' '),
            '&' => escaped.push_str("&amp;"),
            // A space of no width keeps GitHub from notifying a user of that name.
            '@' if chars.peek().is_some_and(|next| next.is_alphanumeric()) => {
                escaped.push_str("@&#8203;")
            }
            '<' => escaped.push_str("&lt;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '!' => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_table_fits_into_a_comment() {
        let text = table(&["rate".to_owned()], &vec![vec!["x".repeat(100)]; 1_000]);

        assert!(text.len() < MAX_BYTES);
        assert!(text.ends_with("more rows don't fit into a comment.\n"));
    }

    #[test]
    fn a_name_is_neither_a_mention_nor_an_entity() {
        assert_eq!(
            escaped("@ann &amp; @ 2 GHz"),
            "@&#8203;ann &amp;amp; @ 2 GHz"
        );
    }

    #[test]
    fn details_that_exceed_a_comment_are_left_out() {
        let blocks = ["short".to_owned(), "long".repeat(100)];
        assert!(folded(&blocks, 500).ends_with("long\n\n</details>\n"));
        let cut = format!("short\n\n{CUT_SHORT}\n\n</details>\n");
        assert!(folded(&blocks, 400).ends_with(&cut));
    }

    #[test]
    fn a_name_starts_no_list_or_heading() {
        let items = ["1. before", "# after", "- a", "    2) b", "1.5 s"].map(str::to_owned);
        assert_eq!(
            list(&items),
            "- 1\\. before\n- \\# after\n- \\- a\n- 2\\) b\n- 1.5 s\n"
        );
    }

    #[test]
    fn escapes_markdown_and_html() {
        assert_eq!(
            escaped("a|b\n<img> [x](y) `c`"),
            "a\\|b &lt;img> \\[x\\](y) \\`c\\`"
        );
    }
}
