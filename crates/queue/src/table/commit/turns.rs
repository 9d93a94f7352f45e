//! Keeps a producer from winning every version. The winner of a version can PUT the next one at
//! once, while a loser has to read the winner's entry first. So no way of retrying beats a producer
//! that commits without a break: it has to pause.

use std::collections::HashSet;
use std::time::Duration;

use tokio::time::Instant;

use super::MAX_PAUSE_AFTER_A_CONFLICT;
use super::waiting::Listening;
use crate::log::entry::{Entry, ProducerEpoch};
use crate::log::lake::Lake;

/// A turn lasts at least this long, and for this many commits without a break.
const MIN_TURN: Duration = Duration::from_millis(500);
const MIN_STREAK: u32 = 4;
/// A loser needs about this many round trips to read the log to its end and commit.
const ROUND_TRIPS_TO_COMMIT: u32 = 4;
const MAX_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Turns {
    /// Other producers that were seen to commit and haven't ended. A producer without rivals pauses
    /// only when it is asked to.
    rivals: HashSet<ProducerEpoch>,
    /// When a rival's commit was last seen, and how long after that the next pause is due.
    began: Instant,
    length: Duration,
    /// Rises with each commit that closely follows the last, and falls with each other one.
    streak: u32,
    /// When our last commit ended, and how long a commit usually takes.
    last: (Instant, Duration),
    /// Whether we have paused since our last commit.
    has_paused: bool,
    listening: Listening,
}

impl Turns {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            rivals: HashSet::new(),
            began: now,
            length: MIN_TURN,
            streak: 0,
            last: (now, Duration::ZERO),
            has_paused: false,
            listening: Listening::default(),
        }
    }

    /// Notes another writer's entry.
    pub(super) fn passed(&mut self, entry: &Entry) {
        self.listening.count_version();
        if let Some(end) = entry.end {
            self.rivals.remove(&end.by);
        } else if let Some(origin) = entry.adds.first().and_then(|add| add.origin) {
            self.rivals.insert(origin.by);
            // A rival that got through without a pause needs none soon.
            self.length = if self.has_paused {
                MIN_TURN
            } else {
                self.length.min(3 * MIN_TURN)
            };
            (self.began, self.streak) = (Instant::now(), 0);
        }
    }

    /// Notes that our commit has just succeeded, and how long it `took`.
    pub(super) fn committed(&mut self, took: Duration) {
        self.listening.count_version();
        let gap = self.last.0.elapsed().saturating_sub(took);
        self.streak = self
            .streak
            .saturating_add_signed(if gap < 2 * took { 1 } else { -1 })
            .min(MIN_STREAK);
        // One slow commit says little about a round trip.
        let usual = if self.last.1.is_zero() {
            took
        } else {
            took.min(self.last.1 * 5 / 4)
        };
        (self.last, self.has_paused) = ((Instant::now(), usual), false);
    }

    /// Pauses if a writer that never gets through has asked for it.
    pub(super) async fn give_way_if_asked(&mut self, lake: &Lake) {
        let leaves_gaps = self.streak == 0;
        self.listening.pause_if_asked(lake).await;
        self.listening.look_if_due(lake, leaves_gaps);
    }

    /// Pauses if our turn is over.
    pub(super) async fn give_way(&mut self) {
        if self.rivals.is_empty() || self.streak < MIN_STREAK || self.began.elapsed() < self.length
        {
            return;
        }
        let (ended, took) = self.last;
        let pause = (MAX_PAUSE_AFTER_A_CONFLICT + ROUND_TRIPS_TO_COMMIT * took).min(MAX_PAUSE);
        tokio::time::sleep_until(ended + pause).await;
        self.has_paused = true;
        // Pauses that nobody uses get rarer, since the rivals may be idle or dead.
        self.length = 2 * self.began.elapsed();
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::log::entry::EndOfStream;

    /// The pauses among a thousand commits of 10 ms, after a rival's last commit.
    async fn pauses(gap_ms: u64, has_rival_ended: bool) -> usize {
        let by = ProducerEpoch {
            producer: 1,
            epoch: uuid::Uuid::nil(),
        };
        let (mut turns, mut pauses) = (
            Turns {
                rivals: [by].into(),
                ..Turns::new()
            },
            0,
        );
        let end = has_rival_ended.then_some(EndOfStream {
            by,
            count: 0,
            committed_us: None,
            version: 0,
        });
        turns.passed(&Entry {
            end,
            ..Entry::default()
        });
        for _ in 0..1_000 {
            let ready = Instant::now();
            turns.give_way().await;
            let start = Instant::now();
            pauses += usize::from(start > ready);
            sleep(Duration::from_millis(10)).await;
            turns.committed(start.elapsed());
            sleep(Duration::from_millis(gap_ms)).await;
        }
        pauses
    }

    #[tokio::test(start_paused = true)]
    async fn one_slow_commit_hardly_lengthens_the_pause() {
        let by = ProducerEpoch {
            producer: 1,
            epoch: uuid::Uuid::nil(),
        };
        let mut turns = Turns {
            rivals: [by].into(),
            ..Turns::new()
        };
        for took_ms in [8, 8, 8, 600] {
            let start = Instant::now();
            sleep(Duration::from_millis(took_ms)).await;
            turns.committed(start.elapsed());
        }
        let ready = Instant::now();
        turns.give_way().await;
        assert_eq!(
            ready.elapsed(),
            MAX_PAUSE_AFTER_A_CONFLICT + Duration::from_millis(40)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_producer_with_a_rival_pauses_and_ever_more_rarely() {
        assert_eq!(
            [
                pauses(0, false).await,
                pauses(0, true).await,
                pauses(40, false).await
            ],
            [4, 0, 0]
        );
    }
}
