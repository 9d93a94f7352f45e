//! Which partition a message goes to, and which client writes to it.
//!
//! Kafka's Java client sends one request with the batches of all partitions of a broker. librdkafka sends one for each
//! partition, and five at a time on a connection, so that the others wait for round trips. More clients have more
//! connections. A partition has one client, which keeps its order.

use std::collections::BTreeMap;

/// A client has threads of its own, and one more for each broker.
const MAX_CLIENTS: usize = 24;
const MAX_CONNECTIONS: usize = 96;

/// The client of each partition, counted from 0, given the broker that leads it.
pub(super) fn clients(leaders: &[i32], brokers: usize) -> Vec<usize> {
    let clients = (MAX_CONNECTIONS / brokers.max(1)).clamp(1, MAX_CLIENTS);
    let mut led = BTreeMap::<i32, usize>::new();
    let client = |leader: &i32| {
        let count = led.entry(*leader).or_default();
        *count += 1;
        (*count - 1) % clients
    };
    leaders.iter().map(client).collect()
}

/// The hash by which Kafka's Java client chooses the partition of a key: MurmurHash2, without its sign.
pub(super) fn hash(key: &str) -> usize {
    const SEED: u32 = 0x9747_b28c;
    let times = |value: u32| value.wrapping_mul(0x5bd1_e995);
    let (words, rest) = key.as_bytes().as_chunks();
    let mut hash = words.iter().fold(SEED ^ key.len() as u32, |hash, word| {
        let word = times(u32::from_le_bytes(*word));
        times(hash) ^ times(word ^ word >> 24)
    });
    if !rest.is_empty() {
        hash = times(hash ^ rest.iter().rfold(0, |word, byte| word << 8 | u32::from(*byte)));
    }
    hash = times(hash ^ hash >> 13);
    ((hash ^ hash >> 15) & 0x7fff_ffff) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_share_a_connection_only_if_there_are_too_many() {
        assert_eq!(clients(&[1, 1, 1], 1), [0, 1, 2]);
        assert_eq!(clients(&[1, 2, 3, 3, 1, 2], 3), [0, 0, 0, 1, 1, 1]);
        assert_eq!(clients(&[1; 96], 1), Vec::from_iter((0..24).cycle().take(96)));
        assert_eq!(clients(&[1, 1, 1], 40), [0, 1, 0]);
        assert_eq!(clients(&[1, 1], 200), [0, 0]);
    }

    #[test]
    fn a_key_has_the_hash_that_the_java_client_gives_it() {
        // From `Utils.toPositive(Utils.murmur2(key))` of Kafka 4.1.
        assert_eq!(
            ["", "7", "42", "abc", "1234", "key-99999", "clé"].map(hash),
            [275646681, 186186099, 417700972, 479470107, 533297940, 133080357, 1419575574]
        );
    }
}
