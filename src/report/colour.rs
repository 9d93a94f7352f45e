//! The colour of an outcome on a terminal.

use clap::builder::styling::AnsiColor;

use crate::console::terminal::Styled;
use crate::report::answer::Tone;

/// Gives a text the colour of its tone. The colours are among the terminal's own, so that they suit
/// a light and a dark background.
pub(crate) fn with_colour(text: &str, tone: Option<Tone>) -> Styled {
    let colour = tone.map(|tone| match tone {
        Tone::Good => AnsiColor::Green,
        Tone::Bad => AnsiColor::Red,
        Tone::Undecided => AnsiColor::Yellow,
    });
    Styled::new(text, colour)
}
