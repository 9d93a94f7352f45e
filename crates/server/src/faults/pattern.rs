//! The patterns with which a rule selects keys.

use serde::Deserialize;

/// A pattern in which `*` stands for any number of characters, including none.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "String")]
pub(super) struct Pattern {
    /// The literal texts before, between and after the stars.
    pieces: Vec<String>,
}

impl From<String> for Pattern {
    fn from(text: String) -> Self {
        Self {
            pieces: text.split('*').map(str::to_owned).collect(),
        }
    }
}

impl Pattern {
    /// Whether the pattern matches the whole text.
    pub(super) fn matches(&self, text: &str) -> bool {
        let Some((first, rest)) = self.pieces.split_first() else {
            return false;
        };
        let Some(mut text) = text.strip_prefix(first.as_str()) else {
            return false;
        };
        let Some((last, middle)) = rest.split_last() else {
            return text.is_empty();
        };
        // Matching each piece as early as possible leaves the most text for the next one.
        for piece in middle {
            let Some((_, after)) = text.split_once(piece.as_str()) else {
                return false;
            };
            text = after;
        }
        text.ends_with(last.as_str())
    }
}
