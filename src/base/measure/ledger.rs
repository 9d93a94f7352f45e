//! Counts lost, duplicated and reordered messages for each producer epoch. The messages of such a
//! stream are numbered from 0; the ledger keeps the numbers that were received.

use std::collections::BTreeMap;
use std::ops::Range;

use rangemap::RangeSet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::number_set::NumberSet;

/// The maximum number of ranges of received sequence numbers that a consumer reports for one
/// stream. It is exceeded only if a stream is divided among consumers message by message.
const MAX_REPORTED_RANGES: usize = 1_000;
/// The maximum number of ranges of lost messages that a result lists for a stream.
const MAX_LISTED_GAPS: usize = 10;

/// Tracks which sequence numbers of one producer's stream have been received.
#[derive(Clone, Debug, Default)]
struct Stream {
    /// The lowest sequence number that this consumer should receive.
    first_expected: u64,
    seen: NumberSet,
    /// The sequence numbers that this consumer should have received, but had to skip because the
    /// messages were missing.
    skipped: RangeSet<u64>,
    received: u64,
    duplicated: u64,
    out_of_order: u64,
    /// Messages below this number were committed, whether they were received or not.
    committed: u64,
    /// The total number of messages, as announced by the end of the stream; `None` until the stream
    /// has ended.
    ended_with: Option<u64>,
}

impl Stream {
    fn record(&mut self, numbers: Range<u64>) {
        self.received += numbers.end - numbers.start;
        let duplicates = self.seen.count(numbers.clone());
        self.duplicated += duplicates;
        let below_highest = numbers
            .end
            .min(self.seen.end())
            .saturating_sub(numbers.start);
        self.out_of_order += below_highest.saturating_sub(duplicates);
        self.seen.insert(numbers);
    }

    /// The ranges of numbers that were expected but not received.
    fn gaps(&self) -> Vec<Range<u64>> {
        let end = self
            .committed
            .max(self.ended_with.unwrap_or(0))
            .max(self.seen.end());
        self.seen.gaps(self.first_expected..end)
    }

    /// The ranges of sequence numbers that were skipped, and weren't received later either.
    fn still_skipped(&self) -> Vec<Range<u64>> {
        self.skipped
            .iter()
            .flat_map(|range| self.seen.gaps(range.clone()))
            .collect()
    }

    /// Counts the received messages whose sequence numbers lie past the announced end of the
    /// stream.
    fn beyond_end(&self) -> u64 {
        self.ended_with
            .map_or(0, |count| self.seen.count(count..u64::MAX))
    }
}

/// Tracks the received sequence numbers of each stream, to detect lost, duplicated and reordered
/// messages. `K` identifies a stream.
#[derive(Clone, Debug)]
pub(crate) struct Ledger<K> {
    streams: BTreeMap<K, Stream>,
    follows: Follows,
    expects_order: bool,
}

/// Which messages of a stream are expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Follows {
    /// All messages.
    All,
    /// The consumer joins mid-stream. It expects all messages, starting at the first message that
    /// it receives or knows to be lost.
    FromTheFirst,
    /// A part of the messages: other consumers get the rest, or have got it. Lost messages can only
    /// be counted over all consumers together.
    APart,
}

impl<K> Ledger<K> {
    /// Creates an empty ledger. `follows` says which messages of each stream it expects.
    pub(crate) fn new(follows: Follows) -> Self {
        Self {
            streams: BTreeMap::new(),
            follows,
            expects_order: follows != Follows::APart,
        }
    }

    /// Sets whether a message counts as out of order if it arrives after a higher-numbered message.
    pub(crate) fn expect_order(&mut self, expects_order: bool) {
        self.expects_order = expects_order;
    }
}

impl<K: Ord + Copy> Ledger<K> {
    /// Records that the messages `numbers` of a stream were received, in this order.
    pub(crate) fn record(&mut self, stream: &K, numbers: Range<u64>) {
        if !numbers.is_empty() {
            self.stream(stream, numbers.start).record(numbers);
        }
    }

    /// Records that the messages `numbers` of a stream were committed. If these or earlier ones
    /// aren't received, they count as lost, even if no later message is received.
    pub(crate) fn committed(&mut self, stream: &K, numbers: Range<u64>) {
        let stream = self.stream(stream, numbers.start);
        stream.committed = stream.committed.max(numbers.end);
    }

    /// Records that this consumer had to skip the messages `numbers`. Unlike with
    /// [`committed`](Self::committed), they count as lost even if several consumers share the
    /// stream, since no other consumer will get them.
    pub(crate) fn skipped(&mut self, stream: &K, numbers: Range<u64>) {
        if !numbers.is_empty() {
            self.committed(stream, numbers.clone());
            self.stream(stream, numbers.start).skipped.insert(numbers);
        }
    }

    /// Records that a stream ended after `count` messages.
    pub(crate) fn end(&mut self, stream: &K, count: u64) {
        self.stream(stream, count).ended_with = Some(count);
    }

    /// Whether a stream has ended.
    pub(crate) fn has_ended(&self, stream: &K) -> bool {
        self.streams
            .get(stream)
            .is_some_and(|stream| stream.ended_with.is_some())
    }

    /// How many streams have ended.
    pub(crate) fn ended(&self) -> usize {
        self.streams
            .values()
            .filter(|stream| stream.ended_with.is_some())
            .count()
    }

    /// Whether this consumer shares the streams with other consumers, and so expects only some of
    /// the messages.
    pub(crate) fn is_part(&self) -> bool {
        self.follows == Follows::APart
    }

    /// Counts the lost, duplicated and reordered messages of each stream so far.
    pub(crate) fn integrity(&self) -> Integrity<K> {
        let streams = self
            .streams
            .iter()
            .map(|(&key, stream)| self.stream_integrity(key, stream))
            .collect();
        Integrity { streams }
    }

    fn stream_integrity(&self, key: K, stream: &Stream) -> StreamIntegrity<K> {
        let gaps = if self.is_part() {
            stream.still_skipped()
        } else {
            stream.gaps()
        };
        let out_of_order = if self.expects_order {
            stream.out_of_order
        } else {
            0
        };
        let received_ranges = if self.is_part()
            && let Some(ranges) = stream.seen.to_ranges(MAX_REPORTED_RANGES)
        {
            Some(ranges.iter().map(inclusive).collect())
        } else {
            None
        };
        StreamIntegrity {
            stream: key,
            received: stream.received,
            ended_with: stream.ended_with,
            lost: count_messages(&gaps),
            first_lost: first_gaps(&gaps),
            duplicated: stream.duplicated,
            out_of_order,
            beyond_end: stream.beyond_end(),
            received_ranges,
        }
    }

    /// Returns a stream's entry, and creates it if needed. A new entry expects sequence numbers
    /// from `number` on, or from 0 with [`Follows::All`].
    fn stream(&mut self, key: &K, number: u64) -> &mut Stream {
        let first_expected = if self.follows == Follows::All {
            0
        } else {
            number
        };
        self.streams.entry(*key).or_insert_with(|| Stream {
            first_expected,
            ..Stream::default()
        })
    }
}

/// The account of every stream, for a result. Its sums are over all streams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Integrity<K> {
    /// One row per stream.
    pub streams: Vec<StreamIntegrity<K>>,
}

impl<K: Ord + Copy> Integrity<K> {
    /// Merges the counts of consumers that shared the streams. A message is lost if no consumer
    /// received it. If `has_drained` is false, such a message may still be waiting, so it counts as
    /// lost only if a consumer reported the loss.
    pub(crate) fn of_group(parts: Self, has_drained: bool) -> Self {
        let mut streams: BTreeMap<K, Vec<StreamIntegrity<K>>> = BTreeMap::new();
        for part in parts.streams {
            streams.entry(part.stream).or_default().push(part);
        }
        Self {
            streams: streams
                .into_iter()
                .map(|(key, parts)| merge(key, &parts, has_drained))
                .collect(),
        }
    }
}

/// Merges the counts for one stream. `parts` has an entry for each consumer that shared the stream.
fn merge<K>(key: K, parts: &[StreamIntegrity<K>], has_drained: bool) -> StreamIntegrity<K> {
    let sum = |count: fn(&StreamIntegrity<K>) -> u64| parts.iter().map(count).sum::<u64>();
    let mut whole = combine_received(parts);
    let mut merged = StreamIntegrity {
        stream: key,
        received: sum(|part| part.received),
        ended_with: whole.ended_with,
        lost: 0,
        first_lost: Vec::new(),
        duplicated: sum(|part| part.duplicated),
        out_of_order: sum(|part| part.out_of_order),
        beyond_end: sum(|part| part.beyond_end),
        received_ranges: None,
    };
    let has_all_ranges = parts.iter().all(|part| part.received_ranges.is_some());
    if has_all_ranges {
        merged.beyond_end = whole.beyond_end();
    }

    match whole.ended_with {
        Some(_) if has_drained && has_all_ranges => {
            let gaps = whole.gaps();
            merged.lost = count_messages(&gaps);
            merged.first_lost = first_gaps(&gaps);
            merged.duplicated += whole.duplicated;
        }
        // Not every consumer reported which numbers it received, so infer losses and duplicates
        // from the totals.
        Some(sent) if has_drained => {
            let distinct = merged.received - merged.duplicated;
            merged.lost = sent.saturating_sub(distinct);
            merged.duplicated += distinct.saturating_sub(sent);
        }
        // The stream hasn't been read to its end, so a missing message may still be on its way.
        // Count only the losses that a consumer reported.
        _ => {
            let listed: Vec<_> = parts
                .iter()
                .flat_map(|part| exclusive(&part.first_lost))
                .collect();
            let unlisted = sum(|part| part.lost).saturating_sub(count_messages(&listed));
            whole.skipped.extend(listed);
            let gaps = whole.still_skipped();
            merged.lost = count_messages(&gaps) + unlisted;
            merged.first_lost = first_gaps(&gaps);
            merged.duplicated += whole.duplicated;
        }
    }
    merged
}

/// Combines the ranges that all consumers received into one [`Stream`]. Its `duplicated` counts the
/// messages that more than one consumer received.
fn combine_received<K>(parts: &[StreamIntegrity<K>]) -> Stream {
    let mut whole = Stream {
        ended_with: parts.iter().filter_map(|part| part.ended_with).max(),
        ..Stream::default()
    };
    for part in parts {
        let ranges = part.received_ranges.as_deref().unwrap_or_default();
        for range in exclusive(ranges) {
            whole.record(range);
        }
    }
    whole
}

fn count_messages(gaps: &[Range<u64>]) -> u64 {
    gaps.iter().map(|gap| gap.end - gap.start).sum()
}

fn first_gaps(gaps: &[Range<u64>]) -> Vec<(u64, u64)> {
    gaps.iter().take(MAX_LISTED_GAPS).map(inclusive).collect()
}

/// Converts the inclusive ranges that a result stores into half-open ranges.
fn exclusive(ranges: &[(u64, u64)]) -> impl Iterator<Item = Range<u64>> {
    ranges
        .iter()
        .map(|&(first, last)| first..last.saturating_add(1))
        .filter(|range| !range.is_empty())
}

/// Converts a half-open range into the inclusive pair that a result stores.
fn inclusive(range: &Range<u64>) -> (u64, u64) {
    (range.start, range.end - 1)
}

impl<K> Integrity<K> {
    /// Messages that were expected but not received.
    pub(crate) fn lost(&self) -> u64 {
        self.streams.iter().map(|stream| stream.lost).sum()
    }

    /// The number of duplicate deliveries.
    pub(crate) fn duplicated(&self) -> u64 {
        self.streams.iter().map(|stream| stream.duplicated).sum()
    }

    /// Messages that were received after a later one of their stream.
    pub(crate) fn out_of_order(&self) -> u64 {
        self.streams.iter().map(|stream| stream.out_of_order).sum()
    }

    /// The number of messages whose sequence numbers lie past the announced end of their stream.
    pub(crate) fn beyond_end(&self) -> u64 {
        self.streams.iter().map(|stream| stream.beyond_end).sum()
    }
}

/// One stream's account, for a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct StreamIntegrity<K> {
    /// Which stream.
    pub stream: K,
    /// Messages received, duplicates included.
    pub received: u64,
    /// The number of messages that the end of the stream gives; `None` if the stream hasn't ended.
    pub ended_with: Option<u64>,
    /// Messages that were not received.
    pub lost: u64,
    /// The first ten ranges of lost messages, both ends included.
    pub first_lost: Vec<(u64, u64)>,
    /// How often messages were received again.
    pub duplicated: u64,
    /// Messages that were received after a later one.
    pub out_of_order: u64,
    /// Messages numbered beyond the stream's end.
    pub beyond_end: u64,
    /// The numbers that one consumer of a subscription received, both ends included. Left out if
    /// they are more than 1,000 ranges; the consumers' accounts are then merged by their counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received_ranges: Option<Vec<(u64, u64)>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn account(ranges: &[Range<u64>], end: Option<u64>) -> StreamIntegrity<u8> {
        let mut ledger = Ledger::new(Follows::All);
        for range in ranges {
            ledger.record(&0u8, range.clone());
        }
        if let Some(count) = end {
            ledger.end(&0, count);
        }
        ledger.integrity().streams.remove(0)
    }

    #[test]
    fn in_order_is_one_range() {
        let mut stream = Stream::default();
        for i in 0..10_000 {
            stream.record(i * 3..i * 3 + 3);
        }

        assert_eq!(stream.seen.to_ranges(1).unwrap()[0], 0..30_000);
        assert_eq!(stream.received, 30_000);
        assert_eq!(stream.duplicated, 0);
        assert_eq!(stream.out_of_order, 0);
    }

    #[test]
    fn distinguishes_loss_duplication_and_reordering() {
        let lost = account(&[0..10, 15..20], Some(25));
        assert_eq!(lost.lost, 10);
        assert_eq!(lost.first_lost, [(10, 14), (20, 24)]);
        assert_eq!(lost.duplicated, 0);
        assert_eq!(lost.out_of_order, 0);

        let doubled = account(&[0..10, 5..10], Some(10));
        assert_eq!(doubled.lost, 0);
        assert_eq!(doubled.duplicated, 5);
        assert_eq!(doubled.out_of_order, 0);

        let swapped = account(&[0..5, 10..15, 5..10], Some(15));
        assert_eq!(swapped.lost, 0);
        assert_eq!(swapped.duplicated, 0);
        assert_eq!(swapped.out_of_order, 5);

        let longer = account(&[0..5, 5..10], Some(8));
        assert_eq!(longer.lost, 0);
        assert_eq!(longer.beyond_end, 2);

        let never_came = account(&[], Some(8));
        assert_eq!(never_came.lost, 8);
    }

    #[test]
    fn messages_before_the_start_are_not_lost() {
        let mut ledger = Ledger::new(Follows::FromTheFirst);
        ledger.record(&0u8, 100..110);
        ledger.record(&0, 115..120);
        ledger.end(&0, 125);
        // Stream 1 begins with a file that can't be read. Stream 2 shows nothing but its end.
        ledger.committed(&1, 50..60);
        ledger.record(&1, 60..70);
        ledger.end(&2, 1000);
        ledger.record(&3, 0..10);
        let lost: Vec<_> = ledger
            .integrity()
            .streams
            .into_iter()
            .map(|one| (one.lost, one.first_lost))
            .collect();
        let expected = [
            (10, vec![(110, 114), (120, 124)]),
            (10, vec![(50, 59)]),
            (0, Vec::new()),
            (0, Vec::new()),
        ];
        assert_eq!(lost, expected);
    }

    #[test]
    fn shares_of_a_stream_merge_without_gaps() {
        let part = |ranges: &[Range<u64>]| {
            let mut ledger = Ledger::new(Follows::APart);
            for range in ranges {
                ledger.record(&0u8, range.clone());
            }
            ledger.end(&0, 20);
            ledger.integrity().streams.remove(0)
        };
        let whole = |parts: &[&[Range<u64>]]| {
            let streams = parts.iter().map(|ranges| part(ranges)).collect();
            let has_drained = true;
            let whole = Integrity::of_group(Integrity { streams }, has_drained);
            (whole.lost(), whole.duplicated(), whole.out_of_order())
        };
        assert_eq!(whole(&[&[10..15, 0..5], &[5..10, 15..20]]), (0, 0, 0));
        assert_eq!(whole(&[&[10..15, 0..5], &[5..8, 8..10]]), (5, 0, 0));
        assert_eq!(whole(&[&[0..5, 5..15], &[5..8, 8..20]]), (0, 10, 0));
        assert_eq!(whole(&[&[0..20, 3..5]]), (0, 2, 0));
        assert_eq!(
            whole(&[&[0..5, 5..10], &[5..10, 15..20]]),
            (5, 5, 0),
            "a duplicate makes up for no loss"
        );
    }

    #[test]
    fn an_ordered_share_distinguishes_late_from_lost() {
        let mut ledger = Ledger::new(Follows::APart);
        ledger.expect_order(true);

        ledger.record(&0u8, 100..110);
        ledger.skipped(&0, 110..120);
        ledger.record(&0, 120..130);
        ledger.record(&0, 110..113);

        let has_drained = true;
        let merged = Integrity::of_group(ledger.integrity(), has_drained);
        for account in [ledger.integrity(), merged] {
            assert_eq!(account.lost(), 7);
            assert_eq!(account.duplicated(), 0);
            assert_eq!(account.out_of_order(), 3);
        }
    }

    proptest! {
        #[test]
        fn agrees_with_a_plain_set(
            ranges in proptest::collection::vec((0u64..200, 1u64..30), 0..40),
            end in 0u64..260,
        ) {
            let ranges: Vec<_> = ranges.into_iter().map(|(start, length)| start..start + length).collect();
            let mut seen = BTreeSet::new();
            let mut duplicated = 0;
            let mut out_of_order = 0;
            for range in &ranges {
                let highest = seen.last().map_or(0, |last| last + 1);
                for number in range.clone() {
                    if !seen.insert(number) {
                        duplicated += 1;
                    } else if number < highest {
                        out_of_order += 1;
                    }
                }
            }
            let upto = end.max(seen.last().map_or(0, |last| last + 1));
            let lost = (0..upto).filter(|number| !seen.contains(number)).count() as u64;
            let beyond = seen.iter().filter(|&&number| number >= end).count() as u64;

            let got = account(&ranges, Some(end));

            prop_assert_eq!(got.lost, lost);
            prop_assert_eq!(got.duplicated, duplicated);
            prop_assert_eq!(got.out_of_order, out_of_order);
            prop_assert_eq!(got.beyond_end, beyond);
        }
    }
}
