//! The oracle of a simulation: a record of what has become of each message. The ledger sees every
//! write and deletion in the store, and reads the objects without the queue's code. It can do so
//! because a message is `<<<NUMBER>>>`, which appears literally in its data file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use http::Method;
use http::request::Parts;
use s3mq_testkit::bucket::{self, Objects};
use serde_json::Value;

use super::RETENTION;
use crate::measure::LostFile;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The id of the table; `None` while there is none, or `clean` has begun on it.
    pub table: Option<String>,
    /// The version that committed each message, by the message's number.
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
    /// Whether retention must keep unacknowledged messages: the current round was told to keep
    /// them, and the subscription is known to be older than the round.
    pub is_kept: bool,
    /// The violations that were found. Any of them fails the simulation.
    pub problems: Vec<String>,
    /// The data files that the table has now, by key.
    live: BTreeMap<String, AddedBy>,
    /// The data files that the remaining log entries add, each with the version that added it.
    added: BTreeMap<String, u64>,
    /// Entries that were written into a cleaned part of the log, until their writers take them
    /// back.
    pub late: BTreeSet<String>,
    /// Entries that writers of a deleted table have put into this table's log, each with the data
    /// files that it adds.
    strays: BTreeMap<String, Vec<FileAction>>,
    /// Whether there was a stray entry, so that a process may have met a gap.
    pub has_strayed: bool,
    /// Whether anything has happened after which acknowledged messages may come again.
    pub may_redeliver: bool,
    /// Whether the subscription was ever deleted. Its successor delivers all messages again.
    pub was_subscription_deleted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AddedBy {
    Producer,
    Compaction,
}

/// The end of a message after it was damaged.
const DAMAGED_END: &str = "!>>";

pub(super) fn message(number: u64) -> String {
    format!("<<<{number}>>>")
}

/// The numbers of all intact messages in these bytes.
pub(super) fn messages_in(bytes: &[u8]) -> BTreeSet<u64> {
    let text = String::from_utf8_lossy(bytes);
    text.split("<<<").filter_map(leading_number).collect()
}

/// Parses the text that follows a `<<<`. It may begin with a further `<`, if the byte before the
/// message happens to be that character.
fn leading_number(text: &str) -> Option<u64> {
    let (number, _) = text.trim_start_matches('<').split_once(">>>")?;
    number.parse().ok()
}

fn has_damaged_message(text: &str) -> bool {
    text.split("<<<").skip(1).any(|rest| {
        let after_number = rest.trim_start_matches(char::is_numeric);
        after_number.starts_with(DAMAGED_END)
    })
}

/// The parts of a log entry's key.
pub(super) struct EntryKey<'a> {
    /// The table's path.
    pub table: &'a str,
    pub version: u64,
}

impl<'a> EntryKey<'a> {
    pub(super) fn parse(key: &'a str) -> Option<Self> {
        let (table, name) = key.split_once("/_delta_log/")?;
        let version = name.strip_suffix(".json")?.parse().ok()?;
        Some(Self { table, version })
    }
}

/// An `add` or a `remove` of a log entry.
#[derive(Debug)]
struct FileAction {
    key: String,
    /// Whether the action adds or removes messages. A compaction only moves them.
    changes_data: bool,
}

impl FileAction {
    fn parse(table: &str, fields: &Value) -> Option<Self> {
        let path = fields["path"].as_str()?;
        Some(Self {
            key: format!("{table}/{path}"),
            changes_data: fields["dataChange"] == true,
        })
    }

    /// The messages in the file, or none if the file is gone.
    fn messages(&self, objects: &Objects) -> BTreeSet<u64> {
        match objects.get(&self.key) {
            Some(object) => messages_in(&object.body),
            None => BTreeSet::new(),
        }
    }
}

impl Ledger {
    /// Records a problem unless the condition holds.
    pub(super) fn require(&mut self, holds: bool, problem: impl FnOnce() -> String) {
        if !holds {
            self.problems.push(problem());
        }
    }

    /// Stops expecting anything of the current table, as when it is deleted.
    pub(super) fn forget_table(&mut self) {
        self.table = None;
        self.committed.clear();
        self.live.clear();
        self.added.clear();
        self.late.clear();
        self.is_kept = false;
        self.strays.clear();
        self.has_strayed = false;
    }

    /// Requires that an object is old enough to expire.
    fn require_old(&mut self, key: &str, age_ms: i64) {
        // The age may be short by two seconds, since the store gives both its own time and an
        // object's time in whole seconds.
        self.require(age_ms + 2_000 >= RETENTION.as_millis() as i64, || {
            format!("{key} expires after {age_ms} ms")
        });
    }

    /// Records that a new subscription has begun with a snapshot, as it does if the table has rows
    /// that are older than its log. The subscription will never get the messages that were removed
    /// before.
    pub(super) fn began_with_a_snapshot(&mut self) {
        self.expired.extend(&self.removed);
    }

    /// Damages one of the table's data files. `choose` gets their number, and returns an index.
    pub(super) fn damage(&mut self, objects: &Objects, choose: impl FnOnce(usize) -> usize) {
        if self.live.is_empty() {
            return;
        }
        let index = choose(self.live.len());
        let key = self.live.keys().nth(index).unwrap();
        if let Some(file) = objects.get(key) {
            self.damaged.insert(key.clone(), messages_in(&file.body));
        }
    }

    /// Whether a data file is damaged, or a stray entry adds one that was deleted with its table.
    pub(super) fn has_lost_file(&self, objects: &Objects) -> bool {
        let mut stray_files = self.strays.values().flatten();
        !self.damaged.is_empty() || stray_files.any(|file| !objects.contains_key(&file.key))
    }

    /// Checks that a delivered message is intact, and returns its number. Some histories also send
    /// messages without a number.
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
    pub(super) fn check_lost_file(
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
    pub(super) fn check_lost_versions(
        &mut self,
        table: Option<&str>,
        versions: &RangeInclusive<u64>,
    ) {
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
        let mut strays = self.strays.keys().filter_map(|key| EntryKey::parse(key));
        strays.any(|stray| {
            let previous_key = format!("t/_delta_log/{:020}.json", stray.version - 1);
            !objects.contains_key(&previous_key)
        })
    }

    /// Committed messages that aren't accounted for.
    pub(super) fn missing(&self) -> Vec<u64> {
        let committed = self.committed.keys().copied();
        committed
            .filter(|number| !self.is_accounted_for(*number))
            .collect()
    }

    fn is_accounted_for(&self, number: u64) -> bool {
        self.acknowledged.contains(&number)
            || self.dead_letters.contains(&number)
            || self.expired.contains(&number)
            || self.refused.contains(&number)
            || self.damaged.values().any(|file| file.contains(&number))
    }

    /// Whether the first action of an entry says that it was written for another table.
    fn names_another_table(&self, action: &Value) -> bool {
        let named = action["commitInfo"]["s3mq.tableId"].as_str();
        match (named, &self.table) {
            (Some(named), Some(current)) => named != current,
            _ => false,
        }
    }

    /// Whether a table's log already has an entry at this key or after it. Stray entries don't
    /// count.
    fn log_reaches(&self, objects: &Objects, table: &str, key: &str) -> bool {
        let next_entry = objects
            .range(key.to_owned()..)
            .filter(|(key, _)| !self.strays.contains_key(*key))
            .find_map(|(key, _)| EntryKey::parse(key));
        next_entry.is_some_and(|entry| entry.table == table)
    }

    /// Records an action that was committed to the queue's own table.
    fn record_action(&mut self, objects: &Objects, action: &Value, version: u64, now_ms: i64) {
        if self.table.is_none() {
            // Nothing counts until a `metaData` action begins the next table.
            self.table = action["metaData"]["id"].as_str().map(str::to_owned);
        } else if let Some(file) = FileAction::parse("t", &action["add"]) {
            self.record_add(objects, &file, version);
        } else if let Some(file) = FileAction::parse("t", &action["remove"]) {
            self.record_remove(objects, &file, now_ms);
        }
    }

    /// Records an added file. The file must exist, and no message may be committed twice.
    fn record_add(&mut self, objects: &Objects, file: &FileAction, version: u64) {
        let key = &file.key;
        self.require(objects.contains_key(key), || {
            format!("version {version} adds {key}, which is gone")
        });

        if file.changes_data {
            for number in file.messages(objects) {
                self.order.push(number);
                let earlier_version = self.committed.insert(number, version);
                self.require(earlier_version.is_none(), || {
                    format!("message {number} is committed twice")
                });
            }
        }

        let added_by = if file.changes_data {
            AddedBy::Producer
        } else {
            AddedBy::Compaction
        };
        let was_live = self.live.insert(key.clone(), added_by).is_some();
        // If a compaction can't merge a file, it adds the file again. That entry doesn't need the
        // file, since no consumer fetches the files of a compaction.
        if !was_live {
            self.added.insert(key.clone(), version);
        }
    }

    /// Records a removed file. If its messages leave the table, they must be old enough to expire.
    fn record_remove(&mut self, objects: &Objects, file: &FileAction, now_ms: i64) {
        let added_by = self.live.remove(&file.key);
        if !file.changes_data {
            return;
        }
        self.removed.extend(file.messages(objects));

        // A compacted file is younger than its messages, so its age proves nothing.
        if added_by != Some(AddedBy::Compaction)
            && let Some(object) = objects.get(&file.key)
        {
            self.require_old(&file.key, now_ms - object.written_ms);
        }
    }

    /// Records a file of the dead-letter table. No message may become a dead letter twice.
    fn record_dead_letters(&mut self, objects: &Objects, file: &FileAction) {
        for number in file.messages(objects) {
            let is_new = self.dead_letters.insert(number);
            // A group commit may add a file again if its log was deleted, or if it strays into the
            // log of the next table.
            let is_stray = self.has_strayed && !self.committed.contains_key(&number);
            let may_repeat = self.was_subscription_deleted || self.table.is_none() || is_stray;
            self.require(is_new || may_repeat, || {
                format!("message {number} is a dead letter twice")
            });
        }
    }

    /// Records that the entry of a version has left the log. Its messages count as expired, unless
    /// retention had to keep them.
    fn record_cleaned_version(&mut self, version: u64) {
        self.added.retain(|_, added_in| *added_in != version);
        if self.is_kept {
            return;
        }
        for (&number, &committed_in) in &self.committed {
            if committed_in == version {
                self.expired.insert(number);
            }
        }
    }
}

impl bucket::Ledger for Ledger {
    fn written(&mut self, objects: &Objects, key: &str, body: &[u8], now_ms: i64) {
        let text = String::from_utf8_lossy(body);
        self.require(!has_damaged_message(&text), || {
            format!("{key} has a changed message")
        });

        // `clean` also deletes a table that was made after it had started.
        if key == "t/_s3mq/marker.json" && text.contains("\"deleting\":true") {
            self.forget_table();
        }

        let Some(EntryKey { table, version }) = EntryKey::parse(key) else {
            return;
        };
        let actions: Vec<Value> = serde_json::Deserializer::from_slice(body)
            .into_iter()
            .map(Result::unwrap)
            .collect();
        if table == "t" && self.names_another_table(&actions[0]) {
            let files = actions
                .iter()
                .filter_map(|action| FileAction::parse(table, &action["add"]));
            self.strays.insert(key.to_owned(), files.collect());
            self.has_strayed = true;
            return;
        }
        if self.table.is_some() && self.log_reaches(objects, table, key) {
            self.late.insert(key.to_owned());
            return;
        }

        for action in &actions {
            if table == "t" {
                self.record_action(objects, action, version, now_ms);
            } else if let Some(file) = FileAction::parse(table, &action["add"]) {
                self.record_dead_letters(objects, &file);
            }
        }
    }

    fn deleted(&mut self, key: &str, age_ms: i64) {
        let is_needed = self.live.contains_key(key) || self.added.contains_key(key);
        self.require(!is_needed, || {
            format!("{key} is deleted while the table or its log has it")
        });

        if self.table.is_none() {
            return;
        }
        // A late or stray entry was never part of the log, so it may be deleted at any age.
        if self.late.remove(key) || self.strays.remove(key).is_some() {
            return;
        }
        if let Some(entry) = EntryKey::parse(key)
            && entry.table == "t"
        {
            self.require_old(key, age_ms);
            self.record_cleaned_version(entry.version);
        }
    }

    /// Changes the first message of a damaged file whenever the file is read. The stored object
    /// stays intact, so that the ledger can still read it.
    fn as_read(&self, key: &str, body: &Bytes) -> Bytes {
        if !self.damaged.contains_key(key) {
            return body.clone();
        }
        let Some(end) = body.windows(3).position(|bytes| bytes == b">>>") else {
            return body.clone();
        };
        [&body[..end], DAMAGED_END.as_bytes(), &body[end + 3..]]
            .concat()
            .into()
    }

    fn table(&self) -> Option<String> {
        self.table.clone()
    }

    /// Refuses the two kinds of late request that the queue can't guard against with a condition
    /// (crates/queue/rare-cases.md): a first entry that lands among the remains of the previous
    /// table, and a deletion that reaches the next table.
    fn is_too_late(&self, objects: &Objects, request: &Parts, table: Option<String>) -> bool {
        let entry = EntryKey::parse(request.uri.path());
        let is_first_entry = entry.is_some_and(|key| key.table == "/s3mq/t" && key.version == 0);
        if request.method == Method::PUT && is_first_entry {
            let has_log = objects.keys().any(|key| key.starts_with("t/_delta_log/"));
            return self.table.is_none() && has_log;
        }

        let is_deletion = request.method == Method::POST;
        is_deletion && self.table.is_some() && table != self.table
    }
}
