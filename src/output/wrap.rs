//! Breaks sentences between words, since a terminal would break them anywhere.

use std::os::fd::AsFd;

use terminal_size::{Width, terminal_size_of};

/// The width of the terminal behind `stream` or, if that is unknown, `COLUMNS`. Unlimited if
/// neither is set.
pub(super) fn columns(stream: impl AsFd) -> usize {
    let of_terminal = terminal_size_of(stream).map(|(Width(columns), _)| usize::from(columns));
    let of_variable = || {
        std::env::var("COLUMNS")
            .ok()?
            .parse()
            .ok()
            .filter(|&columns| columns > 0)
    };
    of_terminal.or_else(of_variable).unwrap_or(usize::MAX)
}

/// Breaks each line of `text` that is wider than `columns`, and indents its continuations. A path
/// or a `command` stays whole however long it is, so that it can be copied.
pub(super) fn wrapped(text: &str, columns: usize) -> String {
    Vec::from_iter(text.split('\n').flat_map(|line| broken(line, columns))).join("\n")
}

fn broken(line: &str, columns: usize) -> Vec<String> {
    let words = Vec::from_iter(line.split(' '));
    let mut is_quoted = false;
    let pieces = words.chunk_by(|word, next| {
        is_quoted ^= word.matches('`').count() % 2 == 1;
        is_quoted || belong_together(word, next)
    });
    let mut lines = Vec::<String>::new();
    for piece in pieces.map(|piece| piece.join(" ")) {
        match lines.last_mut() {
            Some(line) if line.chars().count() + piece.chars().count() < columns => {
                line.extend([" ", &piece])
            }
            Some(_) => lines.push(format!("  {}", piece.trim_start())),
            None => lines.push(piece),
        }
    }
    lines
}

/// A limit stays in one piece, a figure with its unit, and an option with its number.
fn belong_together(word: &str, next: &str) -> bool {
    let is_relation = |word: &str| word.starts_with(['<', '>', '=']);
    let is_unit = ["ms", "s", "d", "%"].contains(&next.trim_end_matches([',', '.', ':', ';', ')']));
    let is_value = word.contains("--") && next.starts_with(|c: char| c.is_ascii_digit());
    word.is_empty() || is_relation(word) || is_relation(next) || is_unit || is_value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_that_do_not_belong_together() {
        for (text, expected) in [
            ("✓ twenty characters.", "✓ twenty characters."),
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
