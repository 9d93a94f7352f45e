//! Wraps text at word boundaries, because a terminal would break lines in the middle of a word.

use std::os::fd::AsFd;

use anstream::adapter::strip_str;
use terminal_size::{Width, terminal_size_of};

/// The width of the terminal behind `stream` or, if that is unknown, `COLUMNS`. Unlimited if
/// neither is set.
pub(crate) fn terminal_width(stream: impl AsFd) -> usize {
    if let Some((Width(columns), _)) = terminal_size_of(stream) {
        return usize::from(columns);
    }
    let variable = std::env::var("COLUMNS").unwrap_or_default();
    match variable.parse() {
        Ok(0) | Err(_) => usize::MAX,
        Ok(columns) => columns,
    }
}

/// Breaks each line of `text` that is wider than `columns`, and indents its continuations. A path
/// or a `command` stays whole however long it is, so that it can be copied.
pub(crate) fn wrapped(text: &str, columns: usize) -> String {
    let lines: Vec<_> = text
        .split('\n')
        .flat_map(|line| wrap_line(line, columns))
        .collect();
    lines.join("\n")
}

fn wrap_line(text: &str, columns: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for piece in unbreakable_pieces(text) {
        let Some(line) = lines.last_mut() else {
            lines.push(piece);
            continue;
        };
        let width_with_piece = visible_width(line) + 1 + visible_width(&piece);
        if width_with_piece <= columns {
            line.push(' ');
            line.push_str(&piece);
        } else {
            lines.push(format!("  {}", piece.trim_start()));
        }
    }
    lines
}

/// The number of characters without the codes of colours, which take no room on a terminal.
fn visible_width(text: &str) -> usize {
    strip_str(text).map(|part| part.chars().count()).sum()
}

/// Splits a line at the spaces where it may be broken.
fn unbreakable_pieces(line: &str) -> Vec<String> {
    let mut pieces = Vec::new();
    let mut piece = String::new();
    let mut is_in_backticks = false;
    let mut words = line.split(' ').peekable();
    while let Some(word) = words.next() {
        piece.push_str(word);
        if word.matches('`').count() % 2 == 1 {
            is_in_backticks = !is_in_backticks;
        }
        match words.peek() {
            Some(next) if is_in_backticks || belong_together(word, next) => piece.push(' '),
            _ => pieces.push(std::mem::take(&mut piece)),
        }
    }
    pieces
}

/// Whether two words must stay on one line, as in `p99 < 800`, `800 ms` and `--duration 5m`. An
/// empty word comes from repeated spaces, which stay with the next word.
fn belong_together(word: &str, next: &str) -> bool {
    let is_relation = |word: &str| word.starts_with(['<', '>', '=']);
    let next_without_punctuation = next.trim_end_matches([',', '.', ':', ';', ')']);
    let is_unit = ["ms", "s", "d", "%"].contains(&next_without_punctuation);
    let is_option_value = word.contains("--") && next.starts_with(|c: char| c.is_ascii_digit());
    word.is_empty() || is_relation(word) || is_relation(next) || is_unit || is_option_value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_that_do_not_belong_together() {
        for (text, expected) in [
            ("✓ twenty characters.", "✓ twenty characters."),
            (
                "\x1b[32m✓\x1b[0m twenty characters.",
                "\x1b[32m✓\x1b[0m twenty characters.",
            ),
            ("one more than twenty.", "one more than\n  twenty."),
            ("it misses p99 < 800 ms.", "it misses\n  p99 < 800 ms."),
            ("then try --duration 5m", "then try\n  --duration 5m"),
            (
                "run `s3mq clean --prefix a/b` first",
                "run\n  `s3mq clean --prefix a/b`\n  first",
            ),
            (
                "  p50   p99\n\n 1 ms  2 ms\n",
                "  p50   p99\n\n 1 ms  2 ms\n",
            ),
        ] {
            assert_eq!(wrapped(text, 20), expected);
        }
    }
}
