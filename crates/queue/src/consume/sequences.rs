//! Detects committed messages whose `add` action is missing from the log. A damaged entry may have
//! lost a line, or a writer may have overwritten another's commit. There are three signs:
//!
//! - An entry of s3mq records how many files it adds. So a lost line is found even in the first
//!   entry that a consumer reads.
//! - A producer's sequence numbers have a gap. A consumer that has read the whole log expects them
//!   from 0, and any other from the first file of that producer that it has seen.
//! - An entry names the version in which its writer last added messages, and the consumer has read
//!   another writer's entry there. This finds an overwritten first commit after a late start too.
//!   If an earlier consumer of the subscription has read that version, it is read once more.

use std::collections::HashMap;
use std::ops::Range;

use uuid::Uuid;

use crate::error::CoreError;
use crate::log::entry::{Entry, Origin, ProducerEpoch, Txn};
use crate::log::lake::Lake;

/// Committed messages that the log doesn't add.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hole {
    Messages(Origin),
    /// The messages of an unknown producer, whose line the entry has lost.
    LostLine,
    /// The messages that this version had before it was overwritten.
    Overwritten(u64),
}

#[derive(Debug, Default)]
pub(super) struct SequenceTracker {
    /// The next sequence number of each producer epoch that hasn't ended.
    next_numbers: HashMap<ProducerEpoch, u64>,
    /// The version of the last append of each writer that hasn't ended.
    last_appends: HashMap<Uuid, u64>,
    /// The latest consecutive versions that were read.
    versions: Range<u64>,
    /// Whether an epoch that seems new may have messages that this tracker can't know of.
    has_forgotten: bool,
    /// The table that the first entry with a table id has named.
    table_id: Option<String>,
    /// The version at which the consumer's subscription has begun.
    owed_from: Option<u64>,
}

/// The hole that is left if another writer's entry has replaced the version `appended`, in which
/// the writer of `later` has added messages. An entry that retention has deleted shows nothing.
pub(super) async fn overwritten(
    lake: &Lake,
    appended: u64,
    later: &Entry,
) -> Result<Option<Hole>, CoreError> {
    let Some(entry) = lake.read_backlog_entry(appended).await?.parse()? else {
        return Ok(None);
    };
    let writer_of = |entry: &Entry| entry.writer.map(|writer| writer.id);
    let is_same_table = entry.table_id.is_none() || entry.table_id == later.table_id;
    let is_replaced = is_same_table && writer_of(&entry) != writer_of(later);
    Ok(is_replaced.then_some(Hole::Overwritten(appended)))
}

impl SequenceTracker {
    pub(super) fn new(owed_from: Option<u64>) -> Self {
        Self {
            owed_from,
            ..Self::default()
        }
    }

    /// The last append of the next entry's writer, if only an earlier consumer of the subscription
    /// has read that version.
    pub(super) fn unread_append(&self, version: u64, entry: &Entry) -> Option<u64> {
        let writer = entry.writer?;
        let appended = writer.last_append?;
        let is_unread = (self.owed_from?..version).contains(&appended)
            && !self.versions.contains(&appended)
            && !self.last_appends.contains_key(&writer.id);
        is_unread.then_some(appended)
    }

    /// Notes the next entry of the log, and returns the holes that it reveals.
    pub(super) fn holes(&mut self, version: u64, entry: &Entry) -> Vec<Hole> {
        if version != self.versions.end {
            self.versions.start = version;
        }
        self.versions.end = version + 1;
        // A stray entry continues the numbers and the versions of a deleted table.
        let is_stray = self.names_other_table(entry);
        self.has_forgotten |= is_stray;

        let mut holes = Vec::new();
        for file in entry.origins() {
            holes.extend(self.pass(file));
        }

        if entry.missing_adds > 0 {
            for txn in &entry.transactions {
                if let Some((by, count)) = Txn::committed_messages(txn) {
                    holes.extend(self.pass_count(by, count));
                }
            }
            if entry.transactions.is_empty() {
                // The lost file's producer is unknown. Forget all producers, or that producer's
                // next file would report the hole again.
                self.next_numbers.clear();
                self.has_forgotten = true;
            }
            if holes.is_empty() {
                holes.push(Hole::LostLine);
            }
        }

        if let Some(end) = entry.end {
            holes.extend(self.pass_count(end.by, end.count));
            self.next_numbers.remove(&end.by);
        }

        let overwritten = self.pass_writer(version, entry);
        // Sequence numbers describe the same loss more exactly.
        if holes.is_empty() && !is_stray {
            holes.extend(overwritten);
        }
        holes
    }

    fn names_other_table(&mut self, entry: &Entry) -> bool {
        let Some(id) = &entry.table_id else {
            return false;
        };
        self.table_id.get_or_insert_with(|| id.clone()) != id
    }

    /// Notes an entry's writer. Returns that writer's last append, if another entry has replaced
    /// it.
    fn pass_writer(&mut self, version: u64, entry: &Entry) -> Option<Hole> {
        let writer = entry.writer?;
        let seen = self.last_appends.remove(&writer.id);

        let is_append = !entry.adds.is_empty() || entry.missing_adds > 0;
        if is_append {
            self.last_appends.insert(writer.id, version);
        } else if let Some(last_append) = writer.last_append
            && entry.end.is_none()
        {
            self.last_appends.insert(writer.id, last_append);
        }

        let claimed = writer.last_append?;
        let is_replaced = self.versions.contains(&claimed) && seen != Some(claimed);
        is_replaced.then_some(Hole::Overwritten(claimed))
    }

    /// Records that an epoch has committed `count` messages in total. Returns the range at their
    /// end that the log hasn't added, if any.
    fn pass_count(&mut self, by: ProducerEpoch, count: u64) -> Option<Hole> {
        self.pass(Origin {
            by,
            first_seq: count,
            rows: 0,
        })
    }

    /// Advances the epoch's next sequence number past `messages`. Returns the gap before them, if
    /// any.
    fn pass(&mut self, messages: Origin) -> Option<Hole> {
        let Origin {
            by,
            first_seq,
            rows,
        } = messages;
        // Version 0 has no messages of a producer.
        let knows_all_epochs = self.versions.start <= 1 && !self.has_forgotten;
        let first_expected = if knows_all_epochs { 0 } else { first_seq };
        let next = self.next_numbers.entry(by).or_insert(first_expected);
        let hole = (*next < first_seq).then(|| Origin {
            by,
            first_seq: *next,
            rows: first_seq - *next,
        });
        *next = first_seq.saturating_add(rows).max(*next);
        hole.map(Hole::Messages)
    }
}

#[cfg(test)]
mod tests {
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
            for (version, entry) in (10..).zip(&log) {
                let entry = Entry::parse(entry.as_bytes()).unwrap();
                holes.extend(sequences.holes(version, &entry));
            }

            let numbers = |hole| match hole {
                Hole::Messages(origin) => Some(origin.first_seq..origin.first_seq + origin.rows),
                _ => None,
            };
            let missing: Vec<_> = holes.into_iter().map(numbers).collect();
            assert_eq!(missing, expected, "{log:#?}");
        }
    }
}
