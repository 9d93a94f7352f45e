//! Text in which outcomes have a colour. The text itself holds no escape codes. They are added when
//! it is written, after its control characters have been escaped, so only s3mq's own codes reach a
//! terminal.

use std::fmt;

use anstream::stream::RawStream;
use anstream::{AutoStream, ColorChoice};
use clap::builder::styling::{AnsiColor, Color, Style};

use super::escape::escaped;

/// Whether a stream gets colours. The rules are those of the help: the stream is a terminal that
/// shows colours, unless `NO_COLOR`, `CLICOLOR` or `CLICOLOR_FORCE` says otherwise.
pub(crate) fn has_colours(stream: &impl RawStream) -> bool {
    !cfg!(test) && !s3mq_seam::is_simulated() && AutoStream::choice(stream) != ColorChoice::Never
}

/// Text whose parts may have a colour. [`fmt::Display`] gives the text alone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Styled {
    /// No span is empty, and neighbours differ in their colour.
    spans: Vec<Span>,
}

#[derive(Clone, Debug)]
struct Span {
    text: String,
    colour: Option<AnsiColor>,
}

impl Styled {
    pub(crate) fn new(text: &str, colour: Option<AnsiColor>) -> Self {
        let mut styled = Self::default();
        styled.push_coloured(text, colour);
        styled
    }

    pub(crate) fn plain(text: &str) -> Self {
        Self::new(text, None)
    }

    pub(crate) fn join(parts: &[Self], separator: &str) -> Self {
        let mut joined = Self::default();
        for (index, part) in parts.iter().enumerate() {
            if index > 0 {
                joined.push_str(separator);
            }
            joined.append(part);
        }
        joined
    }

    pub(crate) fn push_str(&mut self, text: &str) {
        self.push_coloured(text, None);
    }

    fn push_coloured(&mut self, text: &str, colour: Option<AnsiColor>) {
        if text.is_empty() {
            return;
        }
        match self.spans.last_mut() {
            Some(last) if last.colour == colour => last.text.push_str(text),
            _ => self.spans.push(Span {
                text: text.to_owned(),
                colour,
            }),
        }
    }

    pub(crate) fn append(&mut self, other: &Self) {
        for span in &other.spans {
            self.push_coloured(&span.text, span.colour);
        }
    }

    /// Removes the white space after the last word.
    pub(crate) fn trim_end(&mut self) {
        if let Some(last) = self.spans.pop() {
            self.push_coloured(last.text.trim_end(), last.colour);
        }
    }

    /// A copy in which `change` has rewritten the text between any two changes of colour.
    pub(crate) fn map(&self, change: impl Fn(&str) -> String) -> Self {
        let mut changed = Self::default();
        for span in &self.spans {
            changed.push_coloured(&change(&span.text), span.colour);
        }
        changed
    }

    /// The number of characters that a reader sees.
    pub(crate) fn width(&self) -> usize {
        let spans = self.spans.iter();
        spans.map(|span| escaped(&span.text).chars().count()).sum()
    }

    /// What to write to `stream`: the escaped text, with colours if the stream gets them.
    pub(super) fn for_stream(&self, stream: &impl RawStream) -> String {
        if has_colours(stream) {
            self.coloured()
        } else {
            escaped(&self.to_string()).into_owned()
        }
    }

    fn coloured(&self) -> String {
        let mut coloured = String::new();
        for span in &self.spans {
            let style = Style::new().fg_color(span.colour.map(Color::Ansi));
            coloured.push_str(&format!("{style}{}{style:#}", escaped(&span.text)));
        }
        coloured
    }
}

impl fmt::Display for Styled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for span in &self.spans {
            f.write_str(&span.text)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_colour_makes_an_escape_code() {
        let mut text = Styled::plain("a\x1b[2J ");
        text.push_coloured("b\x1b[0m", Some(AnsiColor::Red));

        assert_eq!(text.coloured(), "a\\u001b[2J \x1b[31mb\\u001b[0m\x1b[0m");
        assert_eq!(text.width(), r"a\u001b[2J b\u001b[0m".len());
    }
}
