//! Keeps one producer from starving the others. The winner of a version can PUT the next version at
//! once, while a loser has to read the winner's entry first. No retry strategy overcomes that lead,
//! so a producer that commits back to back has to pause.

use std::collections::HashSet;
use std::time::Duration;

use tokio::time::Instant;

use super::MAX_PAUSE_AFTER_A_CONFLICT;
use super::waiting::PauseListener;
use crate::log::entry::{Entry, ProducerEpoch};
use crate::log::lake::Lake;

/// The shortest *turn*: the time for which a producer may commit without pausing for others.
const MIN_TURN: Duration = Duration::from_millis(500);
/// A producer pauses for others only after this many back-to-back commits.
const MIN_STREAK: u32 = 4;
/// A loser needs about this many round trips to read the log to its end and commit.
const ROUND_TRIPS_TO_COMMIT: u32 = 4;
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Decides when a producer pauses for other writers.
#[derive(Debug)]
pub(super) struct Turns {
    /// Other producers that were seen to commit and haven't ended. A producer without rivals pauses
    /// only when it is asked to.
    rivals: HashSet<ProducerEpoch>,
    /// When our turn began, which is when a rival's commit was last seen.
    turn_began: Instant,
    /// How long after `turn_began` the next pause is due.
    turn_length: Duration,
    /// A score of back-to-back commits. It rises with each commit that closely follows the previous
    /// one, and falls after each idle gap.
    streak: u32,
    last_commit_ended: Instant,
    /// How long a commit usually takes; zero before the first commit.
    usual_commit_time: Duration,
    /// Whether we have paused since our last commit.
    has_paused: bool,
    listener: PauseListener,
}

impl Turns {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            rivals: HashSet::new(),
            turn_began: now,
            turn_length: MIN_TURN,
            streak: 0,
            last_commit_ended: now,
            usual_commit_time: Duration::ZERO,
            has_paused: false,
            listener: PauseListener::default(),
        }
    }

    /// Notes another writer's entry.
    pub(super) fn passed(&mut self, entry: &Entry) {
        self.listener.count_version();
        if let Some(end) = entry.end {
            self.rivals.remove(&end.by);
        } else if let Some(origin) = entry.adds.first().and_then(|add| add.origin) {
            self.rivals.insert(origin.by);
            // A rival that won without a pause from us needs pauses less, so our turn may stay up
            // to three times the minimum.
            self.turn_length = if self.has_paused {
                MIN_TURN
            } else {
                self.turn_length.min(3 * MIN_TURN)
            };
            self.turn_began = Instant::now();
            self.streak = 0;
        }
    }

    /// Notes that our commit has just succeeded, and how long it `took`.
    pub(super) fn committed(&mut self, took: Duration) {
        self.listener.count_version();
        let gap = self.last_commit_ended.elapsed().saturating_sub(took);
        if gap < 2 * took {
            self.streak = (self.streak + 1).min(MIN_STREAK);
        } else {
            self.streak = self.streak.saturating_sub(1);
        }

        // The estimate rises by at most a quarter, since one slow commit may be an exception.
        self.usual_commit_time = if self.usual_commit_time.is_zero() {
            took
        } else {
            took.min(self.usual_commit_time * 5 / 4)
        };
        self.last_commit_ended = Instant::now();
        self.has_paused = false;
    }

    /// Pauses if a writer that keeps losing has asked for it.
    pub(super) async fn give_way_if_asked(&mut self, lake: &Lake) {
        let leaves_gaps = self.streak == 0;
        self.listener.pause_if_asked(lake).await;
        self.listener.look_if_due(lake, leaves_gaps);
    }

    /// Whether we have committed without a break for a whole turn, while a rival may be waiting.
    fn is_turn_over(&self) -> bool {
        !self.rivals.is_empty()
            && self.streak >= MIN_STREAK
            && self.turn_began.elapsed() >= self.turn_length
    }

    /// Pauses if our turn is over.
    pub(super) async fn give_way(&mut self) {
        if !self.is_turn_over() {
            return;
        }

        let time_to_commit = ROUND_TRIPS_TO_COMMIT * self.usual_commit_time;
        let pause = (MAX_PAUSE_AFTER_A_CONFLICT + time_to_commit).min(MAX_PAUSE);
        tracing::debug!(
            ?pause,
            rivals = self.rivals.len(),
            "pausing so that other producers can commit"
        );
        tokio::time::sleep_until(self.last_commit_ended + pause).await;
        self.has_paused = true;
        // Pause exponentially less often until a rival commits, since the rivals may be idle or
        // dead.
        self.turn_length = 2 * self.turn_began.elapsed();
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
        let mut turns = Turns {
            rivals: [by].into(),
            ..Turns::new()
        };
        let mut pauses = 0;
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
