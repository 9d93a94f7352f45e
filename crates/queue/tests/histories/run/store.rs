//! Records what is written to the store and deleted from it, without the queue's own code.

use std::time::Duration;

use arrow_array::cast::AsArray;
use bytes::Bytes;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use s3mq_testkit::bucket::{Ledger, Objects};
use serde_json::{Deserializer, Value};

use crate::record::{Commit, DataFile, Id, NEVER, Record};

impl Ledger for Record {
    fn written(&mut self, objects: &Objects, key: &str, body: &[u8], now_ms: i64) {
        if let Some(version) = version_of("t", key) {
            // An entry in a cleaned part of the log isn't part of the table.
            if version > self.latest_version {
                self.apply_entry(objects, version, body, now_ms);
            }
        } else if version_of("t-dead-letter", key).is_some() {
            self.add_dead_letters(objects, body);
        } else if key.starts_with("t/part-") || key.starts_with("t/batches/") {
            let now = self.now();
            self.stored_files.insert(key.to_owned(), now);
        }
    }

    fn deleted(&mut self, key: &str, _age_ms: i64) {
        if let Some(version) = version_of("t", key) {
            self.clean_entry(version);
        } else if let Some(stored_at) = self.stored_files.remove(key) {
            let now = self.note(format!("{key} is deleted"));
            self.file_lifetimes.push(now - stored_at);
        }
    }
}

impl Record {
    fn apply_entry(&mut self, objects: &Objects, version: u64, entry: &[u8], now_ms: i64) {
        self.latest_version = version;
        let info = actions(entry, "commitInfo").remove(0);
        let operation = info["operation"].as_str().unwrap();
        let mut changed = Vec::new();

        for remove in actions(entry, "remove") {
            let file = self.live_files.remove(path_of(&remove));
            let file = file.expect("a removed file was in the table");
            if remove["dataChange"] == false {
                continue;
            }
            for &id in &file.messages {
                let now = self.now();
                self.message(id).absences.push(now..NEVER);
                if info["s3mq.expired"] == true {
                    self.message(id).expired_at = Some(now);
                }
            }
            changed.push(file.messages);
        }

        for add in actions(entry, "add") {
            let path = path_of(&add).to_owned();
            let file = objects.get(&format!("t/{path}"));
            let stored_ms = file.map_or(now_ms, |file| file.written_ms);
            let messages = match file {
                Some(object) => messages_in(&object.body),
                None => self.messages_of_lost_file(),
            };
            for &id in &messages {
                let at = self.now();
                let message = self.message(id);
                if add["dataChange"] == false {
                    message.merged_at = Some(at);
                } else if operation == "RESTORE" {
                    message.absences.last_mut().unwrap().end = at;
                } else {
                    message.commits.push(Commit { version, at });
                    message.commit_delay = Duration::from_millis(now_ms.abs_diff(stored_ms));
                }
            }
            changed.push(messages.clone());
            self.live_files.insert(path, DataFile { add, messages });
        }
        let now = self.note(format!("version {version}: {operation} {changed:?}"));
        self.commit_times.push(now);
        if !["WRITE", "END OF STREAM"].contains(&operation) {
            self.last_change_at = now;
        }
    }

    fn messages_of_lost_file(&self) -> Vec<Id> {
        let lost = self.messages.iter().filter(|(_, one)| one.is_in_lost_file);
        lost.map(|(id, _)| *id).collect()
    }

    fn add_dead_letters(&mut self, objects: &Objects, entry: &[u8]) {
        for add in actions(entry, "add") {
            let file = &objects[&format!("t-dead-letter/{}", path_of(&add))];
            for id in messages_in(&file.body) {
                let now = self.note(format!("{id:?} is a dead letter"));
                self.message(id).dead_lettered_at.push(now);
            }
        }
    }

    /// Records that a log entry is deleted. Returns the messages that it had added.
    pub(super) fn clean_entry(&mut self, version: u64) -> Vec<Id> {
        let now = self.note(format!("the entry of version {version} is deleted"));
        self.cleaned_entries.entry(version).or_insert(now);
        let mut cleaned = Vec::new();
        for (id, message) in &mut self.messages {
            let is_added = message.commits.iter().any(|one| one.version == version);
            if is_added && message.cleaned_at.is_none() {
                message.cleaned_at = Some(now);
                cleaned.push(*id);
            }
        }
        cleaned
    }
}

/// The version of a log entry of this table; `None` for any other key.
pub(super) fn version_of(table: &str, key: &str) -> Option<u64> {
    let name = key.strip_prefix(table)?.strip_prefix("/_delta_log/")?;
    name.strip_suffix(".json")?.parse().ok()
}

pub(super) fn actions(entry: &[u8], kind: &str) -> Vec<Value> {
    let lines = Deserializer::from_slice(entry).into_iter::<Value>();
    lines
        .filter_map(|line| line.unwrap().get(kind).cloned())
        .collect()
}

fn path_of(action: &Value) -> &str {
    action["path"].as_str().unwrap()
}

pub(super) fn messages_in(file: &Bytes) -> Vec<Id> {
    let reader = ParquetRecordBatchReaderBuilder::try_new(file.clone()).unwrap();
    let mut messages = Vec::new();
    for rows in reader.build().unwrap() {
        let rows = rows.unwrap();
        let contents = rows["data"].as_binary::<i32>();
        messages.extend(contents.iter().flatten().map(Id::of));
    }
    messages
}
