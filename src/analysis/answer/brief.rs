//! Chooses the findings of a short answer, which can be read in ten seconds.

use super::Answer;
use super::finding::{Finding, Topic, Weight};

/// The limits of a short answer, without the rows of its table.
const MAX_LINES: usize = 12;
const MAX_WORDS: usize = 120;
pub(crate) const MAX_COLUMNS: usize = 100;
const MAX_REMARKS: usize = 3;
/// The blank lines around the table, and the report's path.
const OTHER_LINES: usize = 3;
const OTHER_WORDS: usize = 2;

/// The findings of an answer, a sentence each.
#[derive(Debug)]
pub(crate) struct Sentences {
    /// Always said.
    pub(crate) caveats: Vec<String>,
    /// What else changes most for the reader.
    pub(crate) remarks: Vec<String>,
    /// All the rest.
    pub(crate) further: Vec<String>,
}

impl Answer {
    pub(crate) fn sentences(&self) -> Sentences {
        let findings = self.merged_findings();
        // Of several on one topic, the first is about what the verdict is about. But each side's limit is said.
        let topic = |finding: &Finding| match finding.topic() {
            Topic::KafkaDelay => Topic::KafkaLimit,
            topic => topic,
        };
        let leading = |weight| {
            let mut leading = Vec::from_iter(findings.iter().filter(|finding| finding.weight == weight));
            leading.dedup_by(|a, b| {
                topic(a) == topic(b) && (topic(a) != Topic::Harness || a.subjects == b.subjects)
            });
            leading
        };
        let (caveats, mut candidates) = (leading(Weight::Caveat), leading(Weight::Remark));
        // The saving has its place first, if need be beside the gist of the caveats.
        candidates.sort_by_key(|finding| finding.topic() != Topic::Saving);
        let saving =
            Vec::from_iter(candidates.first().copied().filter(|first| first.topic() == Topic::Saving));
        let in_full = (0..=caveats.len()).rfind(|&full| self.fits(&caveats, full, &saving)).unwrap_or(0);
        let mut remarks = Vec::new();
        for candidate in candidates {
            remarks.push(candidate);
            if remarks.len() > MAX_REMARKS || !self.fits(&caveats, in_full, &remarks) {
                remarks.pop();
            }
        }
        remarks.sort_by_key(|finding| finding.topic());
        let is_said = |finding: &&Finding| caveats[..in_full].contains(finding) || remarks.contains(finding);
        Sentences {
            caveats: render_caveats(&caveats, in_full).collect(),
            remarks: remarks.iter().map(ToString::to_string).collect(),
            further: findings.iter().filter(|finding| !is_said(finding)).map(ToString::to_string).collect(),
        }
    }

    /// By topic. What was found of several subjects is there once.
    fn merged_findings(&self) -> Vec<Finding> {
        let mut merged = Vec::<Finding>::new();
        for finding in &self.findings {
            match merged.iter_mut().find(|earlier| earlier.kind == finding.kind) {
                None => merged.push(finding.clone()),
                Some(earlier) if earlier.subjects.is_empty() => {}
                Some(earlier) => earlier.subjects.extend(finding.subjects.iter().cloned()),
            }
        }
        merged.sort_by_key(Finding::topic);
        merged
    }

    fn fits(&self, caveats: &[&Finding], in_full: usize, remarks: &[&Finding]) -> bool {
        let verdict = format!("{} {}", self.mark(), self.headline);
        let sentences =
            render_caveats(caveats, in_full).chain(remarks.iter().map(ToString::to_string)).chain([verdict]);
        let lines = Vec::from_iter(sentences.flat_map(|sentence| wrapped(&sentence)));
        let words: usize = lines.iter().map(|line| line.split_whitespace().count()).sum();
        lines.len() + OTHER_LINES <= MAX_LINES && words + OTHER_WORDS <= MAX_WORDS
    }
}

/// The first caveats `in_full`, and the gist of the others.
fn render_caveats(caveats: &[&Finding], in_full: usize) -> impl Iterator<Item = String> {
    let (full, cut) = caveats.split_at(in_full);
    full.iter().map(ToString::to_string).chain(cut.iter().map(|caveat| format!("{caveat:#}")))
}

pub(super) fn is_relation(word: &str) -> bool {
    word.starts_with(['<', '>', '='])
}

/// The lines of a sentence. All but the first are indented.
pub(crate) fn wrapped(sentence: &str) -> Vec<String> {
    // A limit stays in one piece, and a figure with its unit.
    let is_unit = |word: &str| ["ms", "s", "%"].contains(&word.trim_end_matches([',', '.', ':', ';', ')']));
    let words = Vec::from_iter(sentence.split_whitespace());
    let mut lines = Vec::<String>::new();
    for piece in words.chunk_by(|word, next| is_relation(word) || is_relation(next) || is_unit(next)) {
        let piece = piece.join(" ");
        match lines.last_mut() {
            Some(line) if line.chars().count() + piece.chars().count() < MAX_COLUMNS => {
                line.extend([" ", &piece])
            }
            Some(_) => lines.push(format!("  {piece}")),
            None => lines.push(piece),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::super::finding::Kind;
    use super::*;
    use crate::analysis::plan::Plan;
    use crate::model::config::defaults;
    use crate::model::tests::info_of;

    #[test]
    fn the_saving_keeps_its_place_and_nothing_is_lost() {
        let plan = Plan::new(&info_of("--producers 3"), None, &["6k".parse().unwrap()], 1, &defaults(), true);
        let mut answer = plan.unwrap().answer(&[]).unwrap();
        let long = |word: &str| format!("{word} ").repeat(30);
        answer.add([
            Kind::Harness(long("busy")),
            Kind::Failure(long("late")),
            Kind::Obstacle(long("stalled")),
        ]);
        answer.add([Kind::TryTune, Kind::TestServer, Kind::Failure("too slow".to_owned())]);
        let Sentences { caveats, remarks, further } = answer.sentences();
        assert!(caveats.len() == 3 && remarks.concat().contains("would save"), "{caveats:?} {remarks:?}");
        let all = [caveats, remarks, further].concat();
        assert!(answer.findings.iter().all(|finding| all.contains(&finding.to_string())), "{all:?}");
    }

    #[test]
    fn wrapping_keeps_a_limit_on_one_line() {
        let start = "x".repeat(MAX_COLUMNS - 10);
        assert_eq!(wrapped(&format!("{start} p99 < 800 ms.")), [&start, "  p99 < 800 ms."]);
    }
}
