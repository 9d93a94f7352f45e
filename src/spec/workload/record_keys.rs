//! The keys that `--key` takes from a field of the user's records.

use std::cmp::Reverse;
use std::collections::HashMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::keys::producer_of;
use crate::base::units::round_to_millionths;
use s3mq_queue::rows::key_in_json;

/// Results describe this many of the most frequent keys.
const HOT_KEYS: usize = 64;

/// The key of each record of a payload file.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct RecordKeys {
    /// All keys, one after the other.
    text: String,
    /// Where each key ends in `text`.
    ends: Vec<u32>,
    /// `None` for a record without a key.
    hashes: Vec<Option<u32>>,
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
        let key = key_in_json(record, field).map_err(|error| format!("gives no --key: {error}"))?;
        self.text.push_str(key.as_deref().unwrap_or_default());
        self.ends.push(self.text.len() as u32);
        self.hashes
            .push(key.map(|key| crc32fast::hash(key.as_bytes())));
        Ok(())
    }

    /// How many records have no key.
    pub(super) fn absent(&self) -> usize {
        self.hashes.iter().filter(|hash| hash.is_none()).count()
    }

    /// The key of the schedule's message `number`. After the last record, the first comes again.
    pub(super) fn key_at(&self, number: u64) -> Option<&str> {
        let index = self.index_of(number);
        self.hashes[index]?;
        let start = match index {
            0 => 0,
            _ => self.ends[index - 1],
        };
        Some(&self.text[start as usize..self.ends[index] as usize])
    }

    /// Messages without a key get different hashes, so that they spread over the producers.
    pub(super) fn hash_at(&self, number: u64) -> u32 {
        self.hashes[self.index_of(number)].unwrap_or(number as u32)
    }

    fn index_of(&self, number: u64) -> usize {
        (number % self.ends.len() as u64) as usize
    }

    pub(crate) fn stats(&self) -> KeyStats {
        let mut counts: HashMap<&str, u32> = HashMap::new();
        for number in 0..self.ends.len() as u64 {
            if let Some(key) = self.key_at(number) {
                *counts.entry(key).or_default() += 1;
            }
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
    /// keys count as evenly spread, and so do the messages without a key.
    pub(super) fn shares_of(&self, producers: u16) -> Vec<f64> {
        let hot_share: f64 = self.hottest.iter().map(|key| key.share).sum();
        let rare_share = round_to_millionths(1.0 - hot_share);
        let mut shares = vec![rare_share / f64::from(producers); producers.into()];
        for key in &self.hottest {
            shares[producer_of(key.hash, producers.into()) as usize] += key.share;
        }
        shares
    }
}
