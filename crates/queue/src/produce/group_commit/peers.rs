//! Decides which producers a leader waits for. A file that misses the commit is delayed by a whole
//! interval, so the leader waits for each *regular* producer, which has had a file in the last
//! intervals. It waits only briefly for *irregular* producers, which often have no file.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::log::entry::ProducerEpoch;

/// The threshold of penalty points ("strikes") above which a producer counts as irregular. One
/// missed interval gives two strikes: the first when the leader's wait times out, and the second
/// when the producer's next file shows the gap.
const MAX_STRIKES: f64 = 2.5;
/// The decay factor of a producer's strikes. It is applied whenever the producer has files in two
/// consecutive intervals.
const STRIKE_DECAY: f64 = 0.9;
/// A producer is forgotten after this many intervals without a file.
const FORGOTTEN_AFTER: f64 = 100.0;

#[derive(Debug)]
pub(super) struct PeerProducers {
    interval_us: f64,
    peers: BTreeMap<ProducerEpoch, PeerProducer>,
    /// When the leader's own latest batch was sealed, in intervals since 1970.
    round: f64,
}

#[derive(Debug)]
struct PeerProducer {
    /// When the producer's latest batch was sealed, in intervals since 1970.
    round: f64,
    strikes: f64,
    has_ended: bool,
}

/// The kind of producer whose file hasn't arrived yet. The leader waits longer for later variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AwaitedPeer {
    Nobody,
    Irregular,
    Regular,
}

impl PeerProducer {
    fn missing(&self, round: f64) -> AwaitedPeer {
        if self.has_ended {
            return AwaitedPeer::Nobody;
        }
        // A regular producer has had a file within the last two intervals. The extra half interval
        // in each bound allows for jitter and clock offsets.
        match round - self.round {
            ..0.5 => AwaitedPeer::Nobody,
            ..2.5 if self.strikes <= MAX_STRIKES => AwaitedPeer::Regular,
            _ => AwaitedPeer::Irregular,
        }
    }
}

impl PeerProducers {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval_us: interval.as_micros().max(1) as f64,
            peers: BTreeMap::new(),
            round: 0.0,
        }
    }

    /// Begins a round of gathering for the leader's batch that was sealed at `sealed_us`.
    pub(super) fn begin_round(&mut self, sealed_us: i64) {
        self.round = sealed_us as f64 / self.interval_us;
    }

    /// Forgets the producers that have had no file for long, when our batch was sealed.
    pub(super) fn forget_silent(&mut self, sealed_us: i64) {
        let round = sealed_us as f64 / self.interval_us;
        self.peers
            .retain(|_, peer| round - peer.round < FORGOTTEN_AFTER);
    }

    /// Records a file of another producer. Recording the same file again has no effect.
    pub(super) fn saw(&mut self, by: ProducerEpoch, sealed_us: i64) {
        let round = sealed_us as f64 / self.interval_us;
        let peer = self.peers.entry(by).or_insert(PeerProducer {
            round,
            strikes: 0.0,
            has_ended: false,
        });
        // A gap of 1.5 intervals or more means that the producer has skipped an interval.
        match round - peer.round {
            ..=0.0 => return,
            ..1.5 => peer.strikes *= STRIKE_DECAY,
            _ => peer.strikes = (peer.strikes + 1.0).min(4.0 * MAX_STRIKES),
        }
        peer.round = round;
    }

    pub(super) fn ended(&mut self, by: ProducerEpoch) {
        if let Some(peer) = self.peers.get_mut(&by) {
            peer.has_ended = true;
        }
    }

    pub(super) fn missing(&self) -> AwaitedPeer {
        self.peers
            .values()
            .map(|peer| peer.missing(self.round))
            .max()
            .unwrap_or(AwaitedPeer::Nobody)
    }

    pub(super) fn has_irregular(&self) -> bool {
        self.peers
            .values()
            .any(|peer| peer.missing(self.round) == AwaitedPeer::Irregular)
    }

    /// Ends the round. Each regular producer whose file didn't arrive gets a strike.
    pub(super) fn end_round(&mut self) {
        for (by, peer) in &mut self.peers {
            if peer.missing(self.round) == AwaitedPeer::Regular {
                peer.strikes += 1.0;
                tracing::debug!(
                    producer = by.producer,
                    "the group commit waited in vain for a file"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long a producer is waited for in each round (`R`egular, `i`rregular), if it has files
    /// where `sends` has an `x`.
    fn waits(sends: &str) -> String {
        let mut peers = PeerProducers::new(Duration::from_micros(100));
        let round = |(round, sends): (i64, char)| {
            peers.begin_round(round * 100);
            let missing = peers.missing();
            if sends == 'x' {
                peers.saw(
                    ProducerEpoch {
                        producer: 2,
                        epoch: uuid::Uuid::nil(),
                    },
                    round * 100 + 1,
                );
                assert_eq!(peers.missing(), AwaitedPeer::Nobody);
            }
            peers.end_round();
            ['-', 'i', 'R'][missing as usize]
        };
        (0..).zip(sends.chars()).map(round).collect()
    }

    #[test]
    fn a_silent_producer_is_forgotten_without_a_round_of_gathering() {
        let mut peers = PeerProducers::new(Duration::from_micros(100));
        let epoch = uuid::Uuid::nil();
        peers.saw(ProducerEpoch { producer: 2, epoch }, 0);

        peers.forget_silent(9_000);
        assert_eq!(peers.peers.len(), 1);
        peers.forget_silent(11_000);
        assert!(peers.peers.is_empty());
    }

    #[test]
    fn a_producer_is_waited_for_from_its_second_file_on_while_it_sends_regularly() {
        assert_eq!(waits("xxxx xxxx"), "-RRRRRRRR");
        assert_eq!(waits("xxx      "), "-RRRRiiii");
        assert_eq!(waits("x x x x x"), "-RRRiiiii");
    }
}
