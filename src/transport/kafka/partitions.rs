//! Maps messages to partitions, and partitions to clients. A producer or a consumer always uses the
//! same client for a partition, so that the messages stay in order.
//!
//! Several librdkafka clients are needed to match the speed of a single Java client.

use std::collections::BTreeMap;

/// The maximum number of clients per producer. Each client costs a few threads, plus one for each
/// broker.
const MAX_WRITERS: usize = 24;
/// The maximum number of connections per producer. It is exceeded only if a single client needs
/// more to reach every broker.
const MAX_CONNECTIONS: usize = 96;
/// The maximum number of clients per consumer. Each client costs a separate prefetch queue.
const MAX_READERS: usize = 8;
/// A consumer gets another client if a fetch from one broker would name more partitions than this.
const PARTITIONS_PER_FETCH: usize = 24;

/// For each partition, the index of the producer's client that writes to it. `leaders` has the
/// broker that leads each partition.
///
/// The Java client sends the batches for all partitions of a broker in one request. librdkafka
/// sends a request for each partition, and at most five at a time on a connection. With a single
/// client, the remaining partitions would wait for round trips.
pub(super) fn writers(leaders: &[i32], brokers: usize) -> Vec<usize> {
    let clients = (MAX_CONNECTIONS / brokers.max(1)).clamp(1, MAX_WRITERS);
    ranks_by_leader(leaders)
        .map(|rank| rank % clients)
        .collect()
}

/// For each partition, the index of the consumer's client that reads it. This applies only to
/// consumers outside a group.
///
/// The Java client's fetch requests list only the partitions that have changed (KIP-227).
/// librdkafka's requests list all partitions, and long lists make the broker pause often to collect
/// garbage.
pub(super) fn readers(leaders: &[i32]) -> Vec<usize> {
    let highest_rank = ranks_by_leader(leaders).max().unwrap_or(0);
    let clients = (highest_rank / PARTITIONS_PER_FETCH + 1).min(MAX_READERS);
    ranks_by_leader(leaders)
        .map(|rank| rank % clients)
        .collect()
}

/// For each partition, the number of earlier partitions that have the same leader.
fn ranks_by_leader(leaders: &[i32]) -> impl Iterator<Item = usize> {
    let mut counts = BTreeMap::<i32, usize>::new();
    leaders.iter().map(move |leader| {
        let count = counts.entry(*leader).or_default();
        let rank = *count;
        *count += 1;
        rank
    })
}

/// The hash by which Kafka's Java client chooses the partition of a key: MurmurHash2, with the sign
/// bit cleared.
pub(super) fn hash(key: &str) -> usize {
    const SEED: u32 = 0x9747_b28c;
    const MULTIPLIER: u32 = 0x5bd1_e995;

    let mut hash = SEED ^ key.len() as u32;
    let (words, tail) = key.as_bytes().as_chunks();
    for bytes in words {
        let mut word = u32::from_le_bytes(*bytes).wrapping_mul(MULTIPLIER);
        word ^= word >> 24;
        hash = hash.wrapping_mul(MULTIPLIER) ^ word.wrapping_mul(MULTIPLIER);
    }

    if !tail.is_empty() {
        for (index, byte) in tail.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * index);
        }
        hash = hash.wrapping_mul(MULTIPLIER);
    }

    hash ^= hash >> 13;
    hash = hash.wrapping_mul(MULTIPLIER);
    hash ^= hash >> 15;
    (hash & 0x7fff_ffff) as usize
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
