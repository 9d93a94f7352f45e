//! Ways to keep a snapshot short.

use super::snapshots::redacted;

/// Joins neighbouring transcripts that differ only in their command, so that their output appears
/// once.
pub(crate) fn grouped(transcripts: impl IntoIterator<Item = String>) -> Vec<String> {
    let transcripts = Vec::from_iter(transcripts.into_iter().map(|text| redacted(&text)));
    let parts = Vec::from_iter(
        transcripts
            .iter()
            .map(|text| text.split_once('\n').unwrap_or((text, ""))),
    );
    let join = |group: &[(&str, &str)]| {
        String::from_iter(group.iter().flat_map(|(command, _)| [*command, "\n"])) + group[0].1
    };
    parts
        .chunk_by(|one, next| one.1 == next.1)
        .map(join)
        .collect()
}

/// The whole lines that have a keyword. There must be at least one.
#[track_caller]
pub(crate) fn lines_with(text: &str, keyword: &str) -> String {
    let lines = Vec::from_iter(text.lines().filter(|line| line.contains(keyword)));
    assert!(!lines.is_empty(), "no line has `{keyword}`:\n{text}");
    lines.join("\n")
}
