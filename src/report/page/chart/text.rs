//! Measures and wraps the text of a picture, since SVG does neither.

/// Estimates the width of `text` in pixels. The reader's font is unknown, so the estimate is for
/// DejaVu Sans, which is among the widest.
pub(super) fn width(text: &str, font_size: f64) -> f64 {
    text.chars().map(width_in_ems).sum::<f64>() * font_size
}

fn width_in_ems(character: char) -> f64 {
    match character {
        ' ' | '.' | ',' | ':' | ';' | '\'' | '/' | 'i' | 'j' | 'l' | 'I' => 0.33,
        'f' | 'r' | 't' | '-' | '(' | ')' => 0.41,
        'c' | 's' | 'z' => 0.55,
        'm' | 'w' | 'M' | 'W' => 1.0,
        'a'..='z' | '0'..='9' => 0.64,
        'A'..='Z' => 0.78,
        _ => 1.0,
    }
}

/// Breaks `text` into lines of at most `max_width` pixels. A word that is wider than a line, such
/// as a path, is broken too.
pub(super) fn wrap(text: &str, font_size: f64, max_width: f64) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for character in text.chars() {
        line.push(character);
        if width(&line, font_size) <= max_width {
            continue;
        }
        let end = match line.rfind(' ') {
            Some(space) => space + 1,
            None => line.len() - character.len_utf8(),
        };
        let rest = line.split_off(end);
        lines.push(line.trim_end().to_owned());
        line = rest;
    }
    if !line.is_empty() {
        lines.push(line);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_breaks_at_a_space_if_it_has_one() {
        assert_eq!(wrap("aa bb dd", 10.0, 30.0), ["aa bb", "dd"]);
        assert_eq!(wrap("a ééééé", 10.0, 30.0), ["a", "ééé", "éé"]);
        assert!(wrap("", 10.0, 30.0).is_empty());
    }
}
