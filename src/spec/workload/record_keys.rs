//! The keys that `--key` takes from a field of the user's records.

use std::cmp::Reverse;
use std::collections::HashMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::keys::producer_of;

/// Results describe this many of the most frequent keys.
const HOT_KEYS: usize = 64;

/// The key of each record of a payload file.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct RecordKeys {
    /// All keys, one after the other.
    text: String,
    /// Where each key ends in `text`.
    ends: Vec<u32>,
    hashes: Vec<u32>,
}

/// The keys of a payload file, without their texts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct KeyStats {
    /// The number of different keys.
    pub(crate) count: u32,
    /// The mean size of a record's key, in bytes.
    pub(crate) mean_bytes: f64,
    /// The 64 most frequent keys.
    hottest: Vec<HotKey>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
struct HotKey {
    /// The key's CRC-32, which selects its producer with `--partition-by key`.
    hash: u32,
    /// The fraction of all records that have the key.
    share: f64,
}

impl RecordKeys {
    /// Adds the key of the next record. An error completes the sentence "line 7 ...".
    pub(super) fn push(&mut self, record: &[u8], field: &str) -> Result<(), String> {
        let key = key_of(record, field)?;
        self.text.push_str(&key);
        self.ends.push(self.text.len() as u32);
        self.hashes.push(crc32fast::hash(key.as_bytes()));
        Ok(())
    }

    /// The key of the schedule's message `number`. After the last record, the first comes again.
    pub(super) fn key_at(&self, number: u64) -> &str {
        let index = self.index_of(number);
        let start = match index {
            0 => 0,
            _ => self.ends[index - 1],
        };
        &self.text[start as usize..self.ends[index] as usize]
    }

    pub(super) fn hash_at(&self, number: u64) -> u32 {
        self.hashes[self.index_of(number)]
    }

    fn index_of(&self, number: u64) -> usize {
        (number % self.ends.len() as u64) as usize
    }

    pub(crate) fn stats(&self) -> KeyStats {
        let mut counts: HashMap<&str, u32> = HashMap::new();
        for number in 0..self.ends.len() as u64 {
            *counts.entry(self.key_at(number)).or_default() += 1;
        }
        let mut ranked = Vec::from_iter(counts);
        ranked.sort_unstable_by_key(|&(key, count)| (Reverse(count), key));

        let records = self.ends.len() as f64;
        let mut hottest = Vec::new();
        for &(key, count) in ranked.iter().take(HOT_KEYS) {
            hottest.push(HotKey {
                hash: crc32fast::hash(key.as_bytes()),
                share: f64::from(count) / records,
            });
        }
        KeyStats {
            count: ranked.len() as u32,
            mean_bytes: self.text.len() as f64 / records,
            hottest,
        }
    }
}

impl KeyStats {
    /// The fraction of all messages that each producer sends if they are divided by key. The rarer
    /// keys count as evenly spread.
    pub(super) fn shares_of(&self, producers: u16) -> Vec<f64> {
        let mut rare_share = 0.0;
        if self.count as usize > self.hottest.len() {
            let hot_share: f64 = self.hottest.iter().map(|key| key.share).sum();
            rare_share = 1.0 - hot_share;
        }
        let mut shares = vec![rare_share / f64::from(producers); producers.into()];
        for key in &self.hottest {
            shares[producer_of(key.hash, producers.into()) as usize] += key.share;
        }
        shares
    }
}

/// The text of a record's `field`. A number keeps its spelling, however many digits it has.
fn key_of(record: &[u8], field: &str) -> Result<String, String> {
    let Ok(fields) = serde_json::from_slice::<HashMap<String, &RawValue>>(record) else {
        return Err(format!(
            "is no JSON object, so --key can't take its field `{field}`"
        ));
    };
    let Some(json) = fields.get(field) else {
        return Err(format!(
            "has no field `{field}`; give --key a field that every record has"
        ));
    };
    match serde_json::from_str(json.get()) {
        Ok(Value::String(text)) => Ok(text),
        Ok(Value::Number(_) | Value::Bool(_)) => Ok(json.get().to_owned()),
        _ => Err(format!(
            "has neither a string nor a number in `{field}`; give --key another field"
        )),
    }
}
