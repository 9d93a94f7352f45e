//! Which messages of a schedule a producer sends.

use std::fmt;
use std::str::FromStr;

use super::PartitionBy;
use super::keys::MessageKeys;

/// The part of a schedule that one producer sends. It is either every `of`-th message, starting
/// with the `number`-th, or all messages of some of the keys. Together, the `of` producers send
/// exactly what a single producer would send.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Share {
    /// The producer's number, counted from 1.
    number: u64,
    /// The number of producers.
    of: u64,
    /// The keys if messages are partitioned by key; `None` for round-robin.
    keys: Option<MessageKeys>,
}

impl PartitionBy {
    /// Applies this partitioning to a producer's `share`. Messages without keys are always assigned
    /// round-robin.
    pub(crate) fn apply_to(self, share: Share, keys: Option<MessageKeys>) -> Share {
        match keys {
            Some(keys) if self == Self::Key => share.by_key(keys),
            _ => share,
        }
    }
}

impl Share {
    /// The whole schedule.
    pub(crate) const WHOLE: Self = Self {
        number: 1,
        of: 1,
        keys: None,
    };
    /// The largest number of producers of one schedule; more are unlikely.
    const MAX_PRODUCERS: u64 = 10_000;

    /// The share of producer `number` of `of`, counted from 1.
    pub(crate) fn new(number: u16, of: u16) -> Self {
        Self {
            number: number.into(),
            of: of.into(),
            keys: None,
        }
    }

    /// The same share, but with the schedule divided by key: all messages of a key are sent by one
    /// producer.
    pub(crate) fn by_key(self, keys: MessageKeys) -> Self {
        // A single producer sends the messages of all keys anyway.
        let keys = if self.of > 1 { Some(keys) } else { None };
        Self { keys, ..self }
    }

    /// How many of a schedule's `messages` are in this share. Returns `None` if the schedule is
    /// divided by key, because counting would then need the key of every message.
    pub(crate) fn messages_of(&self, messages: u64) -> Option<u64> {
        if self.keys.is_some() {
            return None;
        }
        let full_rounds = messages / self.of;
        let is_in_partial_round = messages % self.of >= self.number;
        Some(full_rounds + u64::from(is_in_partial_round))
    }

    /// Like `messages_of`, but also counts a share that is partitioned by key, by computing every
    /// message's key. This takes 5 ns a message, or 25 ns with Zipf's distribution.
    pub(crate) fn count_messages_of(&self, messages: u64) -> u64 {
        if let Some(count) = self.messages_of(messages) {
            return count;
        }
        let own_messages = (0..messages).filter(|number| self.owns_candidate(*number));
        own_messages.count() as u64
    }

    /// How long before the schedule's start this producer's first commit interval begins, in
    /// nanoseconds. The offsets of all producers are spread evenly over `interval_ns`, so that few
    /// commit at the same time.
    pub(crate) fn commit_offset_ns(&self, interval_ns: u64) -> u64 {
        (u128::from(interval_ns) * u128::from(self.number - 1) / u128::from(self.of)) as u64
    }

    /// The number of the first candidate. A candidate is a message that may be in this share. If
    /// the schedule is divided by key, every message is a candidate.
    pub(super) fn first_candidate(&self) -> u64 {
        if self.keys.is_some() {
            0
        } else {
            self.number - 1
        }
    }

    /// The stride between the numbers of the messages that may belong to this producer.
    pub(super) fn candidate_step(&self) -> u64 {
        if self.keys.is_some() { 1 } else { self.of }
    }

    /// Whether this producer sends the message. `message_number` must have been reached with
    /// `first_candidate` and `candidate_step`, which already handle round-robin.
    #[inline]
    pub(super) fn owns_candidate(&self, message_number: u64) -> bool {
        let Some(keys) = &self.keys else {
            return true;
        };
        keys.producer_at(message_number, self.of) == self.number - 1
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some((number, of)) = text.split_once('/')
            && let Ok(number) = number.parse::<u64>()
            && let Ok(of) = of.parse::<u64>()
            && of <= Self::MAX_PRODUCERS
            && (1..=of).contains(&number)
        {
            return Ok(Self {
                number,
                of,
                keys: None,
            });
        }
        Err(format!(
            "must be I/P, I from 1 to P and P at most {}, such as 2/3",
            Self::MAX_PRODUCERS
        ))
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_take_turns_to_commit() {
        assert_eq!(
            [1, 2, 3, 4].map(|number| Share::new(number, 4).commit_offset_ns(1_000)),
            [0, 250, 500, 750]
        );

        let last = Share {
            number: 3,
            of: 3,
            keys: None,
        };
        assert_eq!(last.messages_of(u64::MAX), Some(u64::MAX / 3));
    }

    #[test]
    fn an_out_of_range_share_is_refused() {
        for text in [
            "", "1", "0/1", "2/1", "1/0", "-1/2", "1/2/3", "1/10001", "a/b", "1.5/2",
        ] {
            assert!(text.parse::<Share>().is_err(), "{text}");
        }
        assert_eq!("2/3".parse::<Share>().unwrap().to_string(), "2/3");
    }
}
