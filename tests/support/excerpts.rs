//! Ways to keep a snapshot short.

use super::snapshots::redacted;

/// Joins neighbouring transcripts that differ only in their command, so that their output appears
/// once.
pub(crate) fn grouped(transcripts: impl IntoIterator<Item = String>) -> Vec<String> {
    let transcripts: Vec<_> = transcripts
        .into_iter()
        .map(|text| Transcript::parse(&redacted(&text)))
        .collect();

    let mut texts = Vec::new();
    for group in transcripts.chunk_by(|one, next| one.output == next.output) {
        let mut text = String::new();
        for transcript in group {
            text.push_str(&transcript.command);
            text.push('\n');
        }
        text.push_str(&group[0].output);
        texts.push(text);
    }
    texts
}

/// A transcript, split after its first line.
struct Transcript {
    command: String,
    output: String,
}

impl Transcript {
    fn parse(text: &str) -> Self {
        let (command, output) = text.split_once('\n').unwrap_or((text, ""));
        Self {
            command: command.to_owned(),
            output: output.to_owned(),
        }
    }
}

/// The whole lines that have a keyword. There must be at least one.
#[track_caller]
pub(crate) fn lines_with(text: &str, keyword: &str) -> String {
    let lines: Vec<_> = text.lines().filter(|line| line.contains(keyword)).collect();
    assert!(!lines.is_empty(), "no line has `{keyword}`:\n{text}");
    lines.join("\n")
}
