//! The account of a simulation. It sees what the store sees, and reads it without the queue's code:
//! a message is `<<<NUMBER>>>`, which appears literally in its data file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use http::Method;
use http::request::Parts;
use s3mq_testkit::bucket::{self, Objects};
use serde_json::Value;

use super::RETENTION;
use crate::LostFile;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The id of the table; `None` while there is none, or `clean` has begun on it.
    pub table: Option<String>,
    /// The table's messages, with their versions.
    pub committed: BTreeMap<u64, u64>,
    /// The committed messages in the order of the log.
    pub order: Vec<u64>,
    pub acknowledged: BTreeSet<u64>,
    pub dead_letters: BTreeSet<u64>,
    /// Messages that are refused for ever.
    pub refused: BTreeSet<u64>,
    /// Data files in which a message has a changed byte, with all their messages.
    damaged: BTreeMap<String, BTreeSet<u64>>,
    /// The paths of the files that consumers have reported as lost.
    pub lost_files: BTreeSet<String>,
    /// Messages that retention took while no subscription kept them.
    pub expired: BTreeSet<u64>,
    /// Messages that have left the table. The log may still have them, but a snapshot doesn't.
    removed: BTreeSet<u64>,
    /// Whether the subscription is known to have existed since before the current round of
    /// retention.
    pub is_kept: bool,
    pub problems: Vec<String>,
    /// Data files that the table has, with whether their rows were new, and those that entries in
    /// its log add.
    live: BTreeMap<String, bool>,
    added: BTreeMap<String, u64>,
    /// Entries that were written into a cleaned part of the log, until their writers take them
    /// back.
    pub late: BTreeSet<String>,
    /// Entries that writers of a deleted table have put into this table's log.
    strays: BTreeSet<String>,
    /// Whether there was a stray entry, so that a process may have met a gap.
    pub has_strayed: bool,
    /// Whether anything has happened after which acknowledged messages may come again.
    pub may_redeliver: bool,
    /// A new subscription delivers all messages again.
    pub was_subscription_deleted: bool,
}

/// The end of a message after it was damaged.
const DAMAGED_END: &str = "!>>";

pub(super) fn message(number: u64) -> String {
    format!("<<<{number}>>>")
}

pub(super) fn messages_in(bytes: &[u8]) -> BTreeSet<u64> {
    let text = String::from_utf8_lossy(bytes);
    text.split("<<<")
        .filter_map(|rest| {
            rest.trim_start_matches('<')
                .split_once(">>>")?
                .0
                .parse()
                .ok()
        })
        .collect()
}

/// The table and the version of a log entry's key.
fn entry(key: &str) -> Option<(&str, u64)> {
    let (table, name) = key.split_once("/_delta_log/")?;
    Some((table, name.strip_suffix(".json")?.parse().ok()?))
}

impl Ledger {
    pub(super) fn require(&mut self, holds: bool, otherwise: impl FnOnce() -> String) {
        self.problems.extend((!holds).then(otherwise));
    }

    pub(super) fn forget_table(&mut self) {
        (
            self.table,
            self.committed,
            self.live,
            self.added,
            self.late,
            self.is_kept,
        ) = Default::default();
        (self.strays, self.has_strayed) = Default::default();
    }

    fn require_old(&mut self, key: &str, age_ms: i64) {
        // The store tells its own time and that of an object in whole seconds.
        self.require(age_ms + 2_000 >= RETENTION.as_millis() as i64, || {
            format!("{key} expires after {age_ms} ms")
        });
    }

    /// A new subscription has begun with a snapshot, since the table has rows that are older than
    /// its log.
    pub(super) fn began_with_a_snapshot(&mut self) {
        self.expired.extend(&self.removed);
    }

    /// Damages one of the table's data files. `choose` gets their number, and returns an index.
    pub(super) fn damage(&mut self, objects: &Objects, choose: impl FnOnce(usize) -> usize) {
        let key = (!self.live.is_empty())
            .then(|| self.live.keys().nth(choose(self.live.len())))
            .flatten();
        if let Some((key, file)) = key.and_then(|key| objects.get_key_value(key)) {
            self.damaged.insert(key.clone(), messages_in(&file.body));
        }
    }

    pub(super) fn has_damage(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// The number of a message that a consumer got. Some histories also send messages without one.
    pub(super) fn delivered(&mut self, bytes: &[u8]) -> Option<u64> {
        let number = messages_in(bytes)
            .pop_first()
            .filter(|number| message(*number).as_bytes() == bytes);
        self.require(number.is_some() || !bytes.starts_with(b"<<<"), || {
            format!("a message arrives as {}", String::from_utf8_lossy(bytes))
        });
        number
    }

    /// Checks a report of a lost data file, made by a consumer of the table with this id.
    pub(super) fn called_file_lost(
        &mut self,
        objects: &Objects,
        table: Option<&str>,
        file: &LostFile,
    ) {
        let key = format!("t/{}", file.path);
        let is_true = !file.path.is_empty()
            && (self.damaged.contains_key(&key) || !objects.contains_key(&key));
        let is_excused = table != self.table.as_deref() || self.has_strayed;
        self.require(is_true || is_excused, || format!("a false alarm: {file:?}"));
        self.lost_files.insert(file.path.clone());
    }

    pub(super) fn acknowledge(&mut self, number: u64) {
        let is_new = self.acknowledged.insert(number);
        self.require(is_new || self.may_redeliver, || {
            format!("message {number} comes twice, and nobody has failed")
        });
    }

    /// Checks a report of lost versions, made by a consumer of the table with this id.
    pub(super) fn called_lost(&mut self, table: Option<&str>, versions: &RangeInclusive<u64>) {
        let is_true = self
            .committed
            .values()
            .any(|version| versions.contains(version));
        let is_excused = table != self.table.as_deref() || self.has_strayed;
        self.require(is_true || is_excused, || {
            format!("versions {versions:?} are called lost, and had no message")
        });
    }

    /// Whether a stray entry is beyond the end of the log, because its writer was killed.
    pub(super) fn has_gap(&self, objects: &Objects) -> bool {
        let follows = |(_, version): (_, u64)| {
            objects.contains_key(&format!("t/_delta_log/{:020}.json", version - 1))
        };
        !self.strays.iter().filter_map(|key| entry(key)).all(follows)
    }

    /// Committed messages that aren't accounted for.
    pub(super) fn missing(&self) -> Vec<u64> {
        let mut places = vec![
            &self.acknowledged,
            &self.dead_letters,
            &self.expired,
            &self.refused,
        ];
        places.extend(self.damaged.values());
        self.committed
            .keys()
            .filter(|number| places.iter().all(|place| !place.contains(number)))
            .copied()
            .collect()
    }
}

impl bucket::Ledger for Ledger {
    fn written(&mut self, objects: &Objects, key: &str, body: &[u8], now_ms: i64) {
        let text = String::from_utf8_lossy(body);
        let is_changed = |rest: &str| {
            rest.trim_start_matches(char::is_numeric)
                .starts_with(DAMAGED_END)
        };
        self.require(!text.split("<<<").skip(1).any(is_changed), || {
            format!("{key} has a changed message")
        });
        // `clean` also deletes a table that was made after it had started.
        if key == "t/_s3mq/marker.json" && text.contains("\"deleting\":true") {
            self.forget_table();
        }
        let Some((table, version)) = entry(key) else {
            return;
        };
        let actions: Vec<Value> = serde_json::Deserializer::from_slice(body)
            .into_iter()
            .map(Result::unwrap)
            .collect();
        let named = actions[0]["commitInfo"]["s3mq.tableId"].as_str();
        if table == "t"
            && named
                .zip(self.table.as_deref())
                .is_some_and(|(named, id)| named != id)
        {
            self.has_strayed |= self.strays.insert(key.to_owned());
            return;
        }
        let later = objects
            .range(key.to_owned()..)
            .filter(|(key, _)| !self.strays.contains(*key));
        let mut later = later.filter_map(|(key, _)| entry(key));
        if self.table.is_some() && later.next().is_some_and(|(same, _)| same == table) {
            self.late.insert(key.to_owned());
            return;
        }
        for action in actions {
            let file = |kind: &str| {
                Some((
                    format!("{table}/{}", action[kind]["path"].as_str()?),
                    action[kind]["dataChange"] == true,
                ))
            };
            let messages = |key: &String| objects.get(key).map(|file| messages_in(&file.body));
            if table != "t" {
                for number in file("add")
                    .and_then(|(key, _)| messages(&key))
                    .unwrap_or_default()
                {
                    let is_new = self.dead_letters.insert(number);
                    // In a deleted log, or by straying into the next, a group commit may add a file
                    // again.
                    let is_stray = self.has_strayed && !self.committed.contains_key(&number);
                    let may_repeat =
                        self.was_subscription_deleted || self.table.is_none() || is_stray;
                    self.require(is_new || may_repeat, || {
                        format!("message {number} is a dead letter twice")
                    });
                }
            } else if let Some(id) = action["metaData"]["id"].as_str() {
                self.table.get_or_insert(id.to_owned());
            } else if self.table.is_none() {
            } else if let Some((key, is_new)) = file("add") {
                self.require(objects.contains_key(&key), || {
                    format!("version {version} adds {key}, which is gone")
                });
                for number in messages(&key).filter(|_| is_new).unwrap_or_default() {
                    self.order.push(number);
                    let before = self.committed.insert(number, version);
                    self.require(before.is_none(), || {
                        format!("message {number} is committed twice")
                    });
                }
                // A compaction adds a file again that it cannot merge. No consumer fetches it for
                // that entry.
                if self.live.insert(key.clone(), is_new).is_none() {
                    self.added.insert(key, version);
                }
            } else if let Some((key, expires)) = file("remove") {
                self.removed
                    .extend(messages(&key).filter(|_| expires).unwrap_or_default());
                // A compacted file is younger than its messages.
                let is_compacted = self.live.remove(&key) == Some(false);
                if let Some(file) = objects.get(&key).filter(|_| expires && !is_compacted) {
                    self.require_old(&key, now_ms - file.written_ms);
                }
            }
        }
    }

    fn deleted(&mut self, key: &str, age_ms: i64) {
        let is_needed = self.live.contains_key(key) || self.added.contains_key(key);
        self.require(!is_needed, || {
            format!("{key} is deleted while the table or its log has it")
        });
        let is_of_the_table =
            self.table.is_some() && !self.late.remove(key) && !self.strays.remove(key);
        if let Some(("t", version)) = entry(key).filter(|_| is_of_the_table) {
            self.require_old(key, age_ms);
            self.added.retain(|_, added| *added != version);
            let messages = self
                .committed
                .iter()
                .filter(|(_, added)| **added == version && !self.is_kept);
            self.expired.extend(messages.map(|(number, _)| number));
        }
    }

    /// An object as the store returns it. The ledger itself reads what was written.
    fn as_read(&self, key: &str, body: &Bytes) -> Bytes {
        let end = self
            .damaged
            .contains_key(key)
            .then(|| body.windows(3).position(|bytes| bytes == b">>>"));
        let Some(end) = end.flatten() else {
            return body.clone();
        };
        [&body[..end], DAMAGED_END.as_bytes(), &body[end + 3..]]
            .concat()
            .into()
    }

    fn table(&self) -> Option<String> {
        self.table.clone()
    }

    /// No condition can keep a late deletion from reaching the next table, nor a first entry from
    /// landing among the remains of the previous table (crates/queue/rare-cases.md).
    fn is_too_late(&self, objects: &Objects, request: &Parts, table: Option<String>) -> bool {
        match request.method == Method::PUT && entry(request.uri.path()) == Some(("/s3mq/t", 0)) {
            true => {
                self.table.is_none() && objects.keys().any(|key| key.starts_with("t/_delta_log/"))
            }
            false => request.method == Method::POST && self.table.is_some() && table != self.table,
        }
    }
}
