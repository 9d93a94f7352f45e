//! Sentences as HTML. An answer writes commands between backticks, as Markdown does.

use maud::{Html, html};

/// A text in which each part between two backticks is code.
pub(super) fn prose(text: &str) -> Html {
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 {
                code { (part) }
            } @else {
                (part)
            }
        }
    }
}

/// A list of sentences; nothing if there are none.
pub(super) fn list<'a>(sentences: impl IntoIterator<Item = &'a String>) -> Html {
    let sentences: Vec<_> = sentences.into_iter().collect();
    html! {
        @if !sentences.is_empty() {
            ul {
                @for sentence in sentences {
                    li { (prose(sentence)) }
                }
            }
        }
    }
}

/// A text for a place that can't show code, such as a title or a picture.
pub(super) fn plain(text: &str) -> String {
    text.replace('`', "")
}
