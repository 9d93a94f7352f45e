//! Which partition a message goes to, and which clients write and read it. A partition has one of
//! each, which keeps its order.
//!
//! Where Kafka's Java client needs one client for all partitions, librdkafka needs several to be as
//! fast.

use std::collections::BTreeMap;

/// The most clients of a producer. A client has threads of its own, and one more for each broker.
const MAX_WRITERS: usize = 24;
const MAX_CONNECTIONS: usize = 96;
/// The most clients of a consumer. Each client has a queue of its own.
const MAX_READERS: usize = 8;
const PARTITIONS_A_FETCH: usize = 24;

/// The producer's client of each partition, counted from 0, given the broker that leads it.
///
/// Java sends one request with the batches of all partitions of a broker. librdkafka sends one for
/// each partition, and five at a time on a connection, so that the others wait for round trips.
pub(super) fn writers(leaders: &[i32], brokers: usize) -> Vec<usize> {
    let clients = (MAX_CONNECTIONS / brokers.max(1)).clamp(1, MAX_WRITERS);
    places(leaders).map(|place| place % clients).collect()
}

/// Like `writers`, for a consumer outside a group.
///
/// Java's fetches name only the partitions that have changed (KIP-227). librdkafka's name all, and
/// with many of them the broker pauses often to collect garbage.
pub(super) fn readers(leaders: &[i32]) -> Vec<usize> {
    let clients = (places(leaders).max().unwrap_or(0) / PARTITIONS_A_FETCH + 1).min(MAX_READERS);
    places(leaders).map(|place| place % clients).collect()
}

/// The place of each partition among those of its leader.
fn places(leaders: &[i32]) -> impl Iterator<Item = usize> {
    let mut led = BTreeMap::<i32, usize>::new();
    leaders.iter().map(move |leader| {
        *led.entry(*leader)
            .and_modify(|place| *place += 1)
            .or_default()
    })
}

/// The hash by which Kafka's Java client chooses the partition of a key: MurmurHash2, without its
/// sign.
pub(super) fn hash(key: &str) -> usize {
    const SEED: u32 = 0x9747_b28c;
    let times = |value: u32| value.wrapping_mul(0x5bd1_e995);
    let (words, rest) = key.as_bytes().as_chunks();
    let mut hash = words.iter().fold(SEED ^ key.len() as u32, |hash, word| {
        let word = times(u32::from_le_bytes(*word));
        times(hash) ^ times(word ^ word >> 24)
    });
    if !rest.is_empty() {
        hash = times(
            hash ^ rest
                .iter()
                .rfold(0, |word, byte| word << 8 | u32::from(*byte)),
        );
    }
    hash = times(hash ^ hash >> 13);
    ((hash ^ hash >> 15) & 0x7fff_ffff) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_share_a_connection_only_if_there_are_too_many() {
        assert_eq!(writers(&[1, 1, 1], 1), [0, 1, 2]);
        assert_eq!(writers(&[1, 2, 3, 3, 1, 2], 3), [0, 0, 0, 1, 1, 1]);
        assert_eq!(
            writers(&[1; 96], 1),
            Vec::from_iter((0..24).cycle().take(96))
        );
        assert_eq!(writers(&[1, 1, 1], 40), [0, 1, 0]);
        assert_eq!(writers(&[1, 1], 200), [0, 0]);
    }

    #[test]
    fn a_fetch_has_few_partitions_unless_that_takes_too_many_clients() {
        assert_eq!(readers(&[1; 24]), [0; 24]);
        assert_eq!(readers(&[1, 2, 3].repeat(24)), [0; 72]);
        assert_eq!(readers(&[1; 96]), Vec::from_iter((0..4).cycle().take(96)));
        assert_eq!(readers(&[1; 1_000]).into_iter().max(), Some(7));
    }

    #[test]
    fn a_key_has_the_hash_that_the_java_client_gives_it() {
        // From `Utils.toPositive(Utils.murmur2(key))` of Kafka 4.1.
        assert_eq!(
            ["", "7", "42", "abc", "1234", "key-99999", "clé"].map(hash),
            [
                275646681, 186186099, 417700972, 479470107, 533297940, 133080357, 1419575574
            ]
        );
    }
}
