//! The timestamps at which the producer finished each stage of a batch. They are stored in the
//! commit's `commitInfo` as `SEALED QUEUED ENCODED STORED [INDEX:HANDED_OVER,…]`. `SEALED` is in
//! Unix microseconds, and the other times are in microseconds after `SEALED`.

use std::fmt::Write;
use std::time::Duration;

/// The producer's stamps of one data file, in Unix microseconds of its clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerStamps {
    /// When the messages were handed to the producer, run-length encoded. Each pair has the index
    /// of a run's first message in the file, and the time. The indexes ascend from 0.
    pub handed_over: Vec<(u64, i64)>,
    /// When the batch was closed.
    pub sealed_us: i64,
    /// When the encoding of the file began. Any wait for room, a thread or the processor lies
    /// before this.
    pub queued_us: i64,
    /// When the file was encoded.
    pub encoded_us: i64,
    /// When the store had the file.
    pub stored_us: i64,
}

/// All stamps of one data file, in Unix microseconds of the producer's clock or of the consumer's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamps {
    /// The producer's stamps.
    pub producer: ProducerStamps,
    /// When the commit's first PUT was sent.
    pub commit_sent_us: i64,
    /// When the consumer received the log entry.
    pub discovered_us: i64,
    /// When the consumer had downloaded the data file.
    pub fetched_us: i64,
    /// When the file, or this part of it, was decoded. Waiting for a thread or the processor isn't
    /// included.
    pub decoded_us: i64,
}

impl ProducerStamps {
    /// How long it took to store the file.
    pub(crate) fn put_time(&self) -> Duration {
        Duration::from_micros(self.stored_us.abs_diff(self.encoded_us))
    }

    /// The stamps of the messages from index `first` on.
    pub(crate) fn skip(mut self, first: u64) -> Self {
        let runs_before = self
            .handed_over
            .partition_point(|&(index, _)| index <= first);
        self.handed_over.drain(..runs_before.saturating_sub(1));
        for (index, _) in &mut self.handed_over {
            *index = index.saturating_sub(first);
        }
        self
    }

    pub(crate) fn to_text(&self) -> String {
        let queued = self.queued_us - self.sealed_us;
        let encoded = self.encoded_us - self.sealed_us;
        let stored = self.stored_us - self.sealed_us;
        let mut text = format!("{} {queued} {encoded} {stored}", self.sealed_us);
        if !self.handed_over.is_empty() {
            text.push(' ');
            write_runs(&self.handed_over, self.sealed_us, &mut text);
        }
        text
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(' ');
        let sealed_us: i64 = parts.next()?.parse().ok()?;
        let mut next_stamp = || sealed_us.checked_add(parts.next()?.parse().ok()?);
        let queued_us = next_stamp()?;
        let encoded_us = next_stamp()?;
        let stored_us = next_stamp()?;
        let handed_over = match parts.next() {
            None => Vec::new(),
            Some(runs) => parse_runs(runs, sealed_us)?,
        };
        Some(Self {
            handed_over,
            sealed_us,
            queued_us,
            encoded_us,
            stored_us,
        })
    }
}

/// Writes [`ProducerStamps::handed_over`] as `INDEX:HANDED_OVER,…`, the times in microseconds after
/// `sealed_us`.
pub(crate) fn write_runs(runs: &[(u64, i64)], sealed_us: i64, text: &mut String) {
    for (run, &(index, us)) in runs.iter().enumerate() {
        if run > 0 {
            text.push(',');
        }
        let _ = write!(text, "{index}:{}", us - sealed_us);
    }
}

/// Parses the output of [`write_runs`].
pub(crate) fn parse_runs(text: &str, sealed_us: i64) -> Option<Vec<(u64, i64)>> {
    let mut runs: Vec<(u64, i64)> = Vec::new();
    for run in text.split(',') {
        let (index, offset_us) = run.split_once(':')?;
        let index: u64 = index.parse().ok()?;
        let time_us = sealed_us.checked_add(offset_us.parse().ok()?)?;

        let is_in_order = match runs.last() {
            None => index == 0,
            Some(&(previous_index, _)) => index > previous_index,
        };
        if !is_in_order {
            return None;
        }
        runs.push((index, time_us));
    }
    Some(runs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn stamps_survive_their_text_form(
            sealed_us in 1_000_000_000_000_000i64..3_000_000_000_000_000,
            queued in -1_000_000i64..1_000_000,
            encoded in -1_000_000i64..1_000_000,
            stored in -1_000_000i64..1_000_000,
            runs in proptest::collection::vec((1u64..1000, -2_000_000i64..0), 0..20),
        ) {
            let mut index = 0;
            let handed_over = runs.iter().enumerate().map(|(i, &(length, us))| {
                if i > 0 { index += length; }
                (index, sealed_us + us)
            }).collect();
            let stamps = ProducerStamps { handed_over, sealed_us, queued_us: sealed_us + queued, encoded_us: sealed_us + encoded, stored_us: sealed_us + stored };
            prop_assert_eq!(ProducerStamps::parse(&stamps.to_text()), Some(stamps));
        }

        #[test]
        fn any_text_is_read_or_refused(text in "\\PC{0,60}") {
            let _ = ProducerStamps::parse(&text);
        }
    }

    #[test]
    fn later_messages_keep_their_hand_over() {
        let stamps = ProducerStamps::parse("10 1 2 3 0:0,5:1,9:2").unwrap();
        let from = |first| stamps.clone().skip(first).handed_over;
        assert_eq!(from(0), [(0, 10), (5, 11), (9, 12)]);
        assert_eq!(from(4), [(0, 10), (1, 11), (5, 12)]);
        assert_eq!(from(5), [(0, 11), (4, 12)]);
        assert_eq!(from(20), [(0, 12)]);
    }

    #[test]
    fn stamps_that_make_no_sense_are_refused() {
        for text in [
            "",
            "1",
            "1 2 3",
            "x 2 3 4",
            "1 2 3 4 5:0",
            "1 2 3 4 0:0,0:1",
            "1 2 3 4 0",
            "9223372036854775807 1 1 1",
        ] {
            assert_eq!(ProducerStamps::parse(text), None, "{text}");
        }
    }
}
