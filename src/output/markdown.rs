//! Answers and their tables as Markdown, for a pull request.

use super::findings::{comparison_rows, details, made_with, rate_rows};
use super::table::Row;
use crate::analysis::{Answer, Comparison, Kind, Production, ResultSet, Sentences, Table};

/// The short answer, and then all that it leaves out.
pub(crate) fn render_results(study: &ResultSet, answer: &Answer) -> String {
    let rows = match &study.kind {
        Kind::Comparison(comparison) => comparison_rows(comparison),
        _ => rate_rows(&study.sweeps),
    };
    let Sentences {
        caveats,
        remarks,
        further,
    } = answer.sentences();
    let Table { head, rows: cells } = &answer.table;
    let figures = answer.figures.iter().map(ToString::to_string).collect();
    let more = [
        figures,
        further,
        vec![answer.measured.clone()],
        made_with(study),
    ];
    let blocks = [
        grid(head, cells),
        list(&[caveats, remarks].concat()),
        "### In detail".to_owned(),
        list(&more.concat()),
        table(&rows),
        indented(&details(study)),
        answer
            .production
            .as_ref()
            .map(in_production)
            .unwrap_or_default(),
    ];
    document(&format!("{} {}", answer.mark(), answer.headline), &blocks)
}

fn in_production(production: &Production) -> String {
    let programs = production
        .programs()
        .map(|(language, program)| format!("{language}:\n\n{}", indented(program)));
    format!(
        "### In production\n\n{}\n\n{}",
        production.introduction(),
        programs.join("\n")
    )
}

/// Makes an indented code block. Text from outside could end a fenced block, but not an indented
/// block.
fn indented(text: &str) -> String {
    text.split(['\n', '\r'])
        .map(|line| format!("    {line}").trim_end().to_owned() + "\n")
        .collect()
}

pub(crate) fn render_comparison(comparison: &Comparison) -> String {
    let failures = comparison
        .failures
        .iter()
        .map(|failure| format!("failed: {failure}"));
    let notes: Vec<_> = failures
        .chain(comparison.pass())
        .chain(comparison.notes.iter().cloned())
        .collect();
    document(
        &comparison.verdict("the first set", "the second"),
        &[table(&comparison_rows(comparison)), list(&notes)],
    )
}

fn document(headline: &str, blocks: &[String]) -> String {
    let mut text = format!("**{}**\n", escaped(headline));
    text.extend(
        blocks
            .iter()
            .filter(|block| !block.is_empty())
            .map(|block| format!("\n{}\n", block.trim_end())),
    );
    text
}

fn list(items: &[impl ToString]) -> String {
    items
        .iter()
        .map(|item| format!("- {}\n", escaped(&item.to_string())))
        .collect()
}

fn table(rows: &[Row]) -> String {
    let Some(first) = rows.first() else {
        return String::new();
    };
    let cells = rows
        .iter()
        .map(|row| row.iter().map(|(_, cell)| cell.clone()).collect());
    grid(
        &Vec::from_iter(first.iter().map(|(name, _)| (*name).to_owned())),
        &Vec::from_iter(cells),
    )
}

fn grid(head: &[String], rows: &[Vec<String>]) -> String {
    let mut text = line(head.iter().map(String::as_str)) + &line(head.iter().map(|_| "--:"));
    text.extend(rows.iter().map(|row| line(row.iter().map(String::as_str))));
    text
}

fn line<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    format!(
        "| {} |\n",
        cells.map(escaped).collect::<Vec<_>>().join(" | ")
    )
}

/// Escapes Markdown and HTML, which text from outside, such as a store's `Server` header, may
/// contain.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        match c {
            '\n' | '\r' => escaped.push(' '),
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
    fn escapes_markdown_and_html() {
        assert_eq!(
            escaped("a|b\n<img> [x](y) `c`"),
            "a\\|b &lt;img> \\[x\\](y) \\`c\\`"
        );
    }
}
