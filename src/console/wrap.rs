//! Wraps text at word boundaries, because a terminal would break lines in the middle of a word.

use std::os::fd::AsFd;

use terminal_size::{Width, terminal_size_of};
use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter};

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
    let options = Options::new(columns)
        .subsequent_indent("  ")
        .break_words(false)
        .word_separator(WordSeparator::Custom(unbreakable_pieces))
        .word_splitter(WordSplitter::NoHyphenation);
    let lines = text.split('\n').map(|line| textwrap::fill(line, &options));
    lines.collect::<Vec<_>>().join("\n")
}

/// Splits a line after the spaces where it may be broken.
fn unbreakable_pieces(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let mut pieces = Vec::new();
    let mut start = 0;
    for (space, _) in line.match_indices(' ') {
        let before = &line[start..space];
        let word = before.rsplit(' ').next().unwrap_or_default();
        let next = line[space + 1..].split(' ').next().unwrap_or_default();
        let is_in_backticks = before.matches('`').count() % 2 == 1;
        if !is_in_backticks && !belong_together(word, next) {
            pieces.push(Word::from(&line[start..=space]));
            start = space + 1;
        }
    }
    pieces.push(Word::from(&line[start..]));
    Box::new(pieces.into_iter())
}

/// Whether two words must stay on one line, as in `p99 < 800`, `800 ms` and `--duration 5m`. An
/// empty word comes from repeated spaces, which align the words around them.
fn belong_together(word: &str, next: &str) -> bool {
    let is_relation = |word: &str| word.starts_with(['<', '>', '=']);
    let next_without_punctuation = next.trim_end_matches([',', '.', ':', ';', ')']);
    let is_unit = ["ms", "s", "d", "%"].contains(&next_without_punctuation);
    let is_option_value = word.contains("--") && next.starts_with(|c: char| c.is_ascii_digit());
    let is_aligned = word.is_empty() || next.is_empty();
    is_aligned || is_relation(word) || is_relation(next) || is_unit || is_option_value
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
