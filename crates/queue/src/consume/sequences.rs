//! Detects committed messages whose `add` action is missing from the log, for example because a
//! damaged entry has lost a line.
//!
//! An entry of s3mq records how many files it adds. So a lost line is found even in the first entry
//! that a consumer reads. Other holes show as gaps in a producer's sequence numbers. Those numbers
//! are checked from the first file of that producer that the consumer has seen.

use std::collections::HashMap;

use crate::log::entry::{Entry, Origin, ProducerEpoch, Txn};

/// The next sequence number of each producer epoch that hasn't ended.
#[derive(Debug, Default)]
pub(super) struct SequenceTracker(HashMap<ProducerEpoch, u64>);

impl SequenceTracker {
    /// Notes the next entry of the log, and returns the holes that it reveals. A hole is `None` if
    /// its messages are unknown.
    pub(super) fn holes(&mut self, entry: &Entry) -> Vec<Option<Origin>> {
        let mut holes = Vec::new();
        for file in entry.adds.iter().filter_map(|add| add.origin) {
            if let Some(hole) = self.pass(file) {
                holes.push(Some(hole));
            }
        }

        if entry.missing_adds > 0 {
            for txn in &entry.transactions {
                if let Some((by, count)) = Txn::committed_messages(txn)
                    && let Some(hole) = self.pass_count(by, count)
                {
                    holes.push(Some(hole));
                }
            }
            if entry.transactions.is_empty() {
                // The lost file's producer is unknown. Forget all producers, or that producer's
                // next file would report the hole again.
                self.0.clear();
            }
            if holes.is_empty() {
                holes.push(None);
            }
        }

        if let Some(end) = entry.end {
            if let Some(hole) = self.pass_count(end.by, end.count) {
                holes.push(Some(hole));
            }
            self.0.remove(&end.by);
        }
        holes
    }

    /// Records that an epoch has committed `count` messages in total. Returns the range at their
    /// end that the log hasn't added, if any.
    fn pass_count(&mut self, by: ProducerEpoch, count: u64) -> Option<Origin> {
        self.pass(Origin {
            by,
            first_seq: count,
            rows: 0,
        })
    }

    /// Advances the epoch's next sequence number past `messages`. Returns the gap before them, if
    /// any.
    fn pass(&mut self, messages: Origin) -> Option<Origin> {
        let Origin {
            by,
            first_seq,
            rows,
        } = messages;
        let next = self.0.entry(by).or_insert(first_seq);
        let hole = (*next < first_seq).then(|| Origin {
            by,
            first_seq: *next,
            rows: first_seq - *next,
        });
        *next = first_seq.saturating_add(rows).max(*next);
        hole
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use uuid::Uuid;

    use super::*;
    use crate::data::stamps::ProducerStamps;
    use crate::log::entry::{EndOfStream, StoredFile, commit_of_end, commit_of_files};

    const BY: ProducerEpoch = ProducerEpoch {
        producer: 1,
        epoch: Uuid::nil(),
    };

    /// The commit of these messages, without its last `cut` lines.
    fn commit(messages: Range<u64>, cut: usize) -> String {
        let origin = Origin {
            by: BY,
            first_seq: messages.start,
            rows: messages.end - messages.start,
        };
        let path = "part".to_owned();
        let stamps = ProducerStamps::parse("0 0 0 0").unwrap();
        let file = StoredFile {
            path,
            size: 1,
            data_bytes: 1,
            origin,
            stamps,
            upload: None,
            stats: None,
        };
        let entry = String::from_utf8(commit_of_files(Uuid::nil(), 0, &[file])).unwrap();
        entry.lines().take(3 - cut).collect::<Vec<_>>().join("\n")
    }

    fn end(count: u64) -> String {
        let end = EndOfStream {
            by: BY,
            count,
            committed_us: None,
            version: 0,
        };
        String::from_utf8(commit_of_end(Uuid::nil(), end, 0)).unwrap()
    }

    #[test]
    fn each_hole_is_found_once() {
        let other = || r#"{"commitInfo":{}}"#.to_owned();
        for (log, expected) in [
            (
                vec![commit(0..2, 0), commit(2..5, 1), commit(5..6, 0), end(6)],
                vec![Some(2..5)],
            ),
            (
                vec![commit(0..2, 0), commit(2..5, 2), commit(5..6, 0), end(6)],
                vec![None],
            ),
            (
                vec![commit(0..2, 0), other(), commit(5..6, 0), end(6)],
                vec![Some(2..5)],
            ),
            (vec![commit(0..2, 0), other(), end(5)], vec![Some(2..5)]),
            // A start at the damaged entry, and after it.
            (vec![commit(2..5, 1), commit(5..6, 0), end(6)], vec![None]),
            (vec![commit(5..6, 0), end(6)], vec![]),
            (vec![end(6)], vec![]),
            // A file that is added again is no hole.
            (
                vec![
                    commit(0..2, 0),
                    commit(2..5, 0),
                    commit(0..2, 0),
                    commit(5..6, 0),
                ],
                vec![],
            ),
        ] {
            let mut sequences = SequenceTracker::default();
            let mut holes = Vec::new();
            for entry in &log {
                let entry = Entry::parse(entry.as_bytes()).unwrap();
                holes.extend(sequences.holes(&entry));
            }

            let numbers = |hole: Origin| hole.first_seq..hole.first_seq + hole.rows;
            let missing: Vec<_> = holes.into_iter().map(|hole| hole.map(numbers)).collect();
            assert_eq!(missing, expected, "{log:#?}");
        }
    }
}
