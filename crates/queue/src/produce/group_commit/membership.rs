//! Decides whether a producer takes part in group commit, unless its user has decided that.
//!
//! A producer is *steady* if it has closed a batch at the end of nearly every interval. A steady
//! producer that has rivals names its interval in its log entries. It joins once the log shows so
//! many steady rivals with the same interval that [`GroupRule::pays`].
//!
//! A member leaves if it is no longer steady, if its commits are shared by too few producers, if its
//! LISTs fail or are slow, or if its leaders are late although the store is quick. It then has to be
//! steady for four times as long before it joins again, up to a limit, so the choice doesn't flap.
//! All times are taken from the producer's own clock.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use s3mq_clock::{Anchor, monotonic_ns};
use s3mq_seam::random;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::data::batch::Batch;
use crate::log::entry::{Entry, ProducerEpoch};
use crate::produce::cadence::Cadence;

/// A producer may first join this many intervals after it has closed its first batch. So a short
/// job never joins.
const STEADY_INTERVALS: f64 = 2.5;
/// The factor by which that time grows whenever the producer leaves.
const BACKOFF: f64 = 4.0;
/// That time stops growing here, so that a bad hour doesn't keep a producer out for days.
const MAX_STEADY_INTERVALS: f64 = 640.0;
/// After this many commits that have paid, a member's earlier departures are forgotten.
const COMMITS_TO_FORGET: u32 = 30;
/// A rival counts for this many intervals after its entry was read.
const RIVAL_INTERVALS: f64 = 2.5;

/// An interval without a batch is a strike, and so is a batch that is flushed or full. Strikes
/// decay by this factor with each batch.
const STRIKE_DECAY: f64 = 0.9;
const MAX_STRIKES_TO_JOIN: f64 = 0.5;
const MAX_STRIKES_TO_STAY: f64 = 2.5;
/// One gap counts at most this much, since the process may only have stalled.
const MAX_STRIKES_OF_GAP: f64 = 2.0;
/// A gap of this many intervals ends a steady time at once.
const IDLE_INTERVALS: f64 = 10.0;

/// A commit that too few producers share raises a member's doubt by 1. A late leader raises it
/// by 2, and recurs if the clocks differ. A failed LIST raises it by 3. The doubt decays by this
/// factor with each commit.
const DOUBT_DECAY: f64 = 0.8;
/// This limit is passed by eight such commits in a row, or by three after a late leader.
const MAX_DOUBT: f64 = 4.0;

/// A member waits for its leader for about this many of its own PUTs, and one more for each
/// producer of the group. The more they are, the more it would lose by racing them.
const PUTS_OF_PATIENCE: u32 = 3;
/// A member waits for at least this share of its interval, which its messages hardly notice.
const MIN_PATIENCE_FRACTION: f64 = 0.05;

/// What producers choose in the long run, for those who have to predict it.
#[derive(Clone, Copy, Debug)]
pub struct GroupRule;

impl GroupRule {
    /// Whether group commit is worthwhile for this many steady producers on one table.
    ///
    /// With P producers, group commit costs P + 2 PUTs and LISTs per interval instead of 2 P, which
    /// is a quarter less for four producers. The drawback is that each producer waits for the
    /// slowest one. Two or three producers therefore gain only if the time between their separate
    /// commits would be shorter than a slow conditional PUT on S3.
    pub fn pays(producers: usize, commit_interval: Duration) -> bool {
        const SLOW_PUT: Duration = Duration::from_millis(100);
        match producers {
            0 | 1 => false,
            2 | 3 => commit_interval / (producers as u32) < SLOW_PUT,
            _ => true,
        }
    }

    /// Whether a producer is mostly steady if this share of its intervals is empty or has a full
    /// batch. Its strikes then settle nearer to the limit for joining than to that for leaving.
    pub fn is_steady(irregular_share: f64) -> bool {
        let strikes = irregular_share / (1.0 - STRIKE_DECAY);
        strikes < (MAX_STRIKES_TO_JOIN * MAX_STRIKES_TO_STAY).sqrt()
    }

    /// The time after which steady producers that began together have joined, and have committed
    /// what had piled up.
    pub fn time_to_join(commit_interval: Duration) -> Duration {
        // The first batch, the rivals' entries, and the change to the group's intervals.
        const OTHER_INTERVALS: f64 = 4.5;
        // Until they have joined, the producers race for each version.
        const RACING: Duration = Duration::from_secs(2);
        commit_interval.mul_f64(STEADY_INTERVALS + OTHER_INTERVALS) + RACING
    }
}

/// One producer's choice, which its batcher and its pipeline share.
#[derive(Debug)]
pub(crate) struct Membership {
    interval: Duration,
    anchor: Anchor,
    state: Mutex<State>,
    /// Whether a batch is pending that must not wait for a leader, such as a flushed one.
    is_hurried: watch::Sender<bool>,
}

#[derive(Debug)]
struct State {
    is_member: bool,
    /// Whether the producer is closed, and commits its last files.
    is_closing: bool,
    /// `None` before the first batch.
    pace: Option<Pace>,
    /// For how many intervals the producer has to be steady before it joins.
    required_intervals: f64,
    has_rivals: bool,
    /// The steady producers with our interval, and when the last entry with their files was read.
    steady_rivals: HashMap<ProducerEpoch, Instant>,
    /// The number of producers in the group, when that was last known.
    group_size: usize,
    doubt: f64,
    paying_commits: u32,
}

/// A time in which the producer has sent in nearly every interval.
#[derive(Clone, Copy, Debug)]
struct Pace {
    since: Instant,
    until: Instant,
    strikes: f64,
}

/// How a member's files were committed.
pub(super) struct SharedCommit {
    /// The number of producers whose files the entry has.
    pub producers: usize,
    /// Whether the member has waited for its leader in vain, although the store is quick.
    pub is_leader_late: bool,
}

impl Pace {
    fn beginning_at(now: Instant) -> Self {
        Self {
            since: now,
            until: now,
            strikes: 0.0,
        }
    }
}

impl Membership {
    pub(crate) fn new(interval: Duration, anchor: Anchor) -> Self {
        let state = State {
            is_member: false,
            is_closing: false,
            pace: None,
            required_intervals: STEADY_INTERVALS,
            has_rivals: false,
            steady_rivals: HashMap::new(),
            group_size: 0,
            doubt: 0.0,
            paying_commits: 0,
        };
        Self {
            interval,
            anchor,
            state: Mutex::new(state),
            is_hurried: watch::Sender::new(false),
        }
    }

    pub(crate) fn interval(&self) -> Duration {
        self.interval
    }

    pub(crate) fn is_member(&self) -> bool {
        self.state.lock().is_member
    }

    /// Whether the producer's files should now be left to a leader.
    pub(crate) fn shares_commits(&self) -> bool {
        self.is_member() && !*self.is_hurried.borrow()
    }

    /// Whether the producer is a member that commits its last files. It waits for nobody, but it
    /// takes the others' stored files along. The members of a group are often closed together, and
    /// would otherwise race for a version each.
    pub(super) fn is_closing_member(&self) -> bool {
        let state = self.state.lock();
        state.is_member && state.is_closing
    }

    /// Whether other producers may commit the producer's next file.
    pub(crate) fn announces_files(&self) -> bool {
        self.shares_commits() || self.is_closing_member()
    }

    pub(crate) fn set_closing(&self) {
        self.state.lock().is_closing = true;
    }

    pub(crate) fn set_hurried(&self, is_hurried: bool) {
        self.is_hurried.send_replace(is_hurried);
    }

    /// Completes once the producer's files must no longer wait.
    pub(super) fn hurried(&self) -> impl Future<Output = ()> + use<> {
        let mut is_hurried = self.is_hurried.subscribe();
        async move {
            // The sender outlives the commit that waits here.
            let _ = is_hurried.wait_for(|is_hurried| *is_hurried).await;
        }
    }

    /// The intervals for a producer that has just joined or left. All members share theirs. A
    /// producer that has left gets a random phase, or it would race the group for each version.
    pub(crate) fn new_cadence(&self) -> Cadence {
        let now_ns = monotonic_ns();
        let interval_ns = self.interval.as_nanos() as u64;
        if self.is_member() {
            return Cadence::of_group(&self.anchor, now_ns, interval_ns);
        }
        let passed_ns = (interval_ns as f64 * random::fraction()) as u64;
        Cadence::new(now_ns.saturating_sub(passed_ns), interval_ns)
    }

    /// Notes a batch that was closed just now.
    pub(crate) fn batch_closed(&self, batch: &Batch) {
        let now = Instant::now();
        let state = &mut *self.state.lock();
        let pace = state.pace.get_or_insert(Pace::beginning_at(now));
        let intervals = self.intervals_in(now - pace.until);
        let missed_intervals = (intervals.round() - 1.0).max(0.0);
        pace.until = now;
        pace.strikes *= STRIKE_DECAY;
        pace.strikes += missed_intervals.min(MAX_STRIKES_OF_GAP);
        if batch.is_early {
            pace.strikes += 1.0;
        }

        if pace.strikes > MAX_STRIKES_TO_STAY || missed_intervals >= IDLE_INTERVALS {
            state.start_over(now);
        }
        self.join_if_it_pays(state, now);
    }

    /// Notes that a batch is overdue, because earlier ones wait for their commit.
    pub(crate) fn batch_held_up(&self) {
        if let Some(pace) = &mut self.state.lock().pace {
            pace.until = Instant::now();
        }
    }

    /// Whether the producer's next entry should name its interval.
    pub(super) fn names_interval(&self) -> bool {
        let state = self.state.lock();
        state.is_member || (state.has_rivals && self.is_steady(&state))
    }

    /// Notes an entry of another writer. `own` is this producer's epoch.
    pub(super) fn saw(&self, entry: &Entry, own: ProducerEpoch) {
        let now = Instant::now();
        let state = &mut *self.state.lock();
        state.has_rivals = true;
        if let Some(end) = entry.end {
            state.steady_rivals.remove(&end.by);
        }
        if entry.group_interval_us == Some(self.interval.as_micros() as u64) {
            for origin in entry.origins() {
                state.steady_rivals.insert(origin.by, now);
            }
            state.steady_rivals.remove(&own);
        }
        self.join_if_it_pays(state, now);
    }

    /// Notes how a member's files were committed, and leaves if the group no longer pays.
    pub(super) fn committed(&self, commit: &SharedCommit) {
        let state = &mut *self.state.lock();
        state.doubt *= DOUBT_DECAY;
        if commit.is_leader_late {
            state.doubt += 2.0;
        } else if GroupRule::pays(commit.producers, self.interval) {
            state.group_size = commit.producers;
            state.paying_commits = state.paying_commits.saturating_add(1);
        } else {
            state.doubt += 1.0;
        }
        state.leave_if_in_doubt();
    }

    /// Notes that a LIST of the group's files has failed, or was too slow.
    pub(super) fn list_failed(&self) {
        let state = &mut *self.state.lock();
        state.doubt += 3.0;
        state.leave_if_in_doubt();
    }

    /// How long a member waits for its leader, if one of its own PUTs takes `put_time`.
    pub(super) fn patience(&self, put_time: Duration) -> Duration {
        let group_size = u32::try_from(self.state.lock().group_size).unwrap_or(u32::MAX);
        let patience = put_time.saturating_mul(PUTS_OF_PATIENCE.saturating_add(group_size));
        patience.max(self.interval.mul_f64(MIN_PATIENCE_FRACTION))
    }

    fn intervals_in(&self, time: Duration) -> f64 {
        time.div_duration_f64(self.interval)
    }

    fn is_steady(&self, state: &State) -> bool {
        state.pace.is_some_and(|pace| {
            let intervals = self.intervals_in(pace.until - pace.since);
            intervals >= state.required_intervals && pace.strikes < MAX_STRIKES_TO_JOIN
        })
    }

    fn join_if_it_pays(&self, state: &mut State, now: Instant) {
        let rivals = &mut state.steady_rivals;
        rivals.retain(|_, seen| self.intervals_in(now - *seen) < RIVAL_INTERVALS);
        let producers = rivals.len() + 1;
        if state.is_member || !self.is_steady(state) || !GroupRule::pays(producers, self.interval) {
            return;
        }
        tracing::debug!(producers, "joining group commit");
        state.is_member = true;
        state.group_size = producers;
        state.doubt = 0.0;
        state.paying_commits = 0;
    }
}

impl State {
    fn leave_if_in_doubt(&mut self) {
        if self.doubt > MAX_DOUBT {
            self.start_over(Instant::now());
        }
    }

    /// Leaves the group, if the producer is a member, and begins a new steady time.
    fn start_over(&mut self, now: Instant) {
        self.pace = Some(Pace::beginning_at(now));
        if !self.is_member {
            return;
        }
        tracing::debug!("leaving group commit");
        self.is_member = false;
        if self.paying_commits >= COMMITS_TO_FORGET {
            self.required_intervals = STEADY_INTERVALS;
        }
        self.required_intervals = MAX_STEADY_INTERVALS.min(self.required_intervals * BACKOFF);
    }
}
