//! The adaptive poll. A GET that misses costs as much as a GET that hits, so the GET is sent when
//! the commit has probably finished. On a store that locks keys, it is sent only when the commit
//! has almost certainly finished. If a GET and a PUT of one key overlap there, the later request
//! sleeps for up to hundreds of milliseconds.
//!
//! A hit doesn't show when the commit became readable, but the entry records when the commit was
//! sent. That timestamp is from the producer's clock, which may differ from ours. The *lag* is the
//! shortest time from such a timestamp to a GET that hit. It includes both the difference between
//! the clocks and the duration of the PUT. The first estimate assumes that the clocks agree.
//!
//! No store says at which moment of a PUT its object appears. So unless the store locks keys, each
//! hit moves the next GET a little earlier, and each miss moves it later.

use super::grid::{CommitGrid, ExpectedCommit};
use super::group::GroupActivity;
use super::poll::{CommitTiming, MIN_PAUSE, RequestTimes};

/// The longest delay that is added to a GET to make a hit more likely, as a fraction of the time
/// between two commits. On a store that locks keys, the delay may be longer.
const MAX_MARGIN_FRACTION: f64 = 0.04;
/// The longest pause between polls if commits can't be predicted. Polling at this pace costs about
/// a quarter as much as one PUT a second.
const WAIT_NS: f64 = 300e6;
/// `WAIT_NS` is clamped between these two fractions of the expected commit interval. The lower
/// bound is used until enough commits were seen to know the mean time between them.
const LEAST_WAIT: f64 = 0.1;
const MOST_WAIT: f64 = 0.4;
/// The longest pause between polls, as a multiple of the mean time between commits. Most polls hit
/// after such a pause, so a longer pause would save few requests.
const WAIT_COMMITS: f64 = 2.0;
/// After this many intervals without a commit, one GET is sent per interval.
const IDLE_INTERVALS: f64 = 10.0;
/// How long a commit may keep its key locked, as a multiple of the usual GET latency.
const LOCKED_ANSWERS: f64 = 4.0;
/// A GET that takes this many times the usual response time has probably waited for a lock. This
/// holds even if its hedge was answered first.
const SLEPT_ANSWERS: f64 = 3.0;
/// If the first GET comes too early for this many commits in a row, the lag is measured anew.
const EARLY_IN_A_ROW: usize = 3;
/// After the lowest observed lag has proved too short, it is tried again this many commits later.
/// The retry is needed because hits never show that the current lag is too long. Each further
/// failure multiplies the number of commits by four.
const RETRY_AFTER: u32 = 8;
/// How fast two clocks may drift apart. The lag shrinks at least at this rate while polls hit.
const DRIFT: f64 = 1e-4;
/// One miss makes up for the drift of this many hits.
const HITS_A_MISS: f64 = 10.0;
/// The poll is fully [eager](CommitPredictor::eagerness) if a GET takes this fraction of the time
/// between two commits.
const EAGER_FRACTION: f64 = 0.2;
/// A fully eager poll aims so early that this many first GETs miss for each that hits.
const EAGER_MISSES_PER_HIT: f64 = 0.4;
/// A fully eager poll requests an overdue commit without pauses for this many usual GET latencies.
/// Most such commits are only a little late.
const EAGER_ANSWERS: f64 = 3.0;

/// Computes the time of the next GET after each hit and each miss. The caller supplies all times.
#[derive(Debug)]
pub(super) struct CommitPredictor {
    expected_ns: f64,
    /// Whether the store may lock keys.
    pub locks: bool,
    grid: CommitGrid,
    group: GroupActivity,
    /// The estimated time from sending a commit until a GET finds it; `None` before the first
    /// commit.
    lag: Option<VisibilityLag>,
    /// A running estimate of the median GET latency; `None` before the first response.
    answer_ns: Option<f64>,
    /// Whether a GET missed although the awaited version was due.
    was_early: bool,
    /// Whether a commit was found after a miss since `lag` was first estimated. Until then, the lag
    /// may be far too long, since no GET has been too early.
    is_measured: bool,
    /// When the last commit was found. Before the first commit, it is the time of the first miss.
    found_ns: Option<f64>,
    /// The planned time of the GET for the awaited version; `None` if its commit can't be
    /// predicted.
    aim: Option<PollTarget>,
}

/// When the GET for the awaited version is due.
#[derive(Clone, Copy, Debug)]
struct PollTarget {
    at_ns: f64,
    /// The delay that `at_ns` includes to make a hit more likely.
    margin_ns: f64,
    /// For how long after `at_ns` a miss is followed by the next GET at once.
    eager_ns: f64,
}

/// By how much a hit shortens the lag, and a miss lengthens it.
struct LagSteps {
    earlier_ns: f64,
    later_ns: f64,
}

impl CommitPredictor {
    pub(super) fn new(expected_ns: f64) -> Self {
        Self {
            expected_ns: expected_ns.max(MIN_PAUSE.as_nanos() as f64),
            locks: false,
            grid: CommitGrid::default(),
            group: GroupActivity::default(),
            lag: None,
            answer_ns: None,
            was_early: false,
            is_measured: false,
            found_ns: None,
            aim: None,
        }
    }

    /// Records a hit, and returns when to request the next version. `sent` is `None` for a commit
    /// that doesn't help to predict the producers' commits.
    pub(super) fn hit(&mut self, request: RequestTimes, sent: Option<CommitTiming>) -> u64 {
        let now_ns = request.answered_ns as f64;
        let answer_ns = self.answered(request);
        // A GET that meets the commit's lock sleeps and then hits. If such a hit counted as well
        // timed, more and more GETs would meet the lock.
        let has_slept = self.locks && request.took_ns() > SLEPT_ANSWERS * answer_ns;
        let was_missed = std::mem::take(&mut self.was_early);
        let Some(sent) = sent else {
            return request.answered_ns;
        };
        self.found_ns = Some(now_ns);
        if let Some(last) = self.grid.last()
            && sent.at_ns < last.at_ns - self.expected_ns
        {
            // The producer's clock was set back, or another host commits.
            self.lag = None;
            self.is_measured = false;
        }
        self.is_measured |= was_missed;
        self.grid.push(sent, now_ns);
        // On a store that locks keys, the extra polls for a group would meet its commits' locks.
        if !self.locks {
            let max_interval_ns = IDLE_INTERVALS * self.expected_ns;
            self.group.found(sent, now_ns, max_interval_ns);
        }

        let seen_ns = request.at_ns as f64 - sent.at_ns;
        let may_predict = self.is_measured && !self.group.has_outsider(now_ns);
        let due = self.grid.due().filter(|_| may_predict);
        let period_ns = due.map_or(self.expected_ns, |due| due.period_ns);
        let steps = self.lag_steps(request, answer_ns, period_ns);
        let lag = self
            .lag
            .get_or_insert_with(|| VisibilityLag::new(sent.put_ns));
        let age_ns = seen_ns - lag.lowest_ns;
        // A miss shows that the lag is too short only if the GET was timed for this commit. The GET
        // may have been timed for an earlier interval, in which the producer had no batch.
        let was_aimed_at = self
            .aim
            .is_some_and(|aim| sent.at_ns + lag.ns < aim.at_ns + period_ns / 2.0);
        if has_slept {
            lag.slept(seen_ns, answer_ns);
        } else if was_missed && was_aimed_at {
            lag.missed(seen_ns, steps.later_ns);
        } else {
            lag.hit(seen_ns, steps.earlier_ns);
        }
        let lag_ns = lag.ns;

        self.aim = None;
        let Some(ExpectedCommit {
            at_ns, spread_ns, ..
        }) = due
        else {
            // The next commit can't be predicted. It may have come right after this commit, so the
            // pause counts from when this commit became readable. If that time is unknown, this
            // commit may be part of a backlog, and the next version is requested at once.
            let has_age = self.is_measured && age_ns >= 0.0;
            if !has_age {
                return now_ns as u64;
            }
            let wait_ns = self.longest_wait_ns(now_ns, 0.0);
            return (request.at_ns as f64 - age_ns + wait_ns).max(now_ns) as u64;
        };
        let safe_ns = 2.0 * (spread_ns + answer_ns);
        let margin_ns = if self.locks {
            safe_ns.min(period_ns / 4.0)
        } else {
            spread_ns.min(period_ns * MAX_MARGIN_FRACTION)
        };
        let aim = PollTarget {
            at_ns: at_ns + lag_ns + margin_ns,
            margin_ns,
            eager_ns: EAGER_ANSWERS * answer_ns * self.eagerness(answer_ns, period_ns),
        };
        self.aim = Some(aim);

        // If this commit was found later than planned, it was off the grid or part of a backlog.
        // The next version may then exist already.
        let may_have_more = seen_ns - lag_ns > margin_ns + safe_ns.min(period_ns / 4.0);
        if may_have_more {
            request.answered_ns
        } else {
            self.within_reach(aim.at_ns, now_ns)
        }
    }

    /// How far the GET that has found a commit may move the lag.
    fn lag_steps(&self, request: RequestTimes, answer_ns: f64, period_ns: f64) -> LagSteps {
        let drift_ns = DRIFT * period_ns;
        let step_ns = if self.locks {
            answer_ns / 2.0
        } else {
            answer_ns / 4.0
        };
        let mut steps = LagSteps {
            earlier_ns: drift_ns,
            later_ns: step_ns + HITS_A_MISS * drift_ns,
        };

        // A GET that was sent late doesn't show whether its aim was early enough.
        let was_punctual = self
            .aim
            .is_some_and(|aim| (request.at_ns as f64) < aim.at_ns + answer_ns);
        if was_punctual {
            // The ratio of the two steps decides how many GETs miss.
            steps.earlier_ns +=
                step_ns * EAGER_MISSES_PER_HIT * self.eagerness(answer_ns, period_ns);
        }
        steps
    }

    /// How readily the poll risks a miss, from 0 to 1. A miss is worth its price only where a GET's
    /// latency matters beside the wait for the next commit, and where it can't meet a lock.
    fn eagerness(&self, answer_ns: f64, period_ns: f64) -> f64 {
        if self.locks {
            return 0.0;
        }
        (answer_ns / period_ns / EAGER_FRACTION).min(1.0)
    }

    /// Notes a miss. Returns when to request the version again.
    pub(super) fn miss(&mut self, request: RequestTimes) -> u64 {
        let now_ns = request.answered_ns as f64;
        let answer_ns = self.answered(request);
        // A GET is planned in whole nanoseconds, so the fraction must not make it count as early.
        if let Some(aim) = self.aim
            && aim.at_ns as u64 > request.at_ns
        {
            return self.within_reach(aim.at_ns, now_ns);
        }

        self.was_early = true;
        let silent_ns = now_ns - *self.found_ns.get_or_insert(now_ns);
        // The pause doubles while a commit is overdue.
        let overdue_ns = match self.aim {
            Some(aim) => (now_ns - aim.at_ns).max(aim.margin_ns) - aim.eager_ns,
            None => f64::INFINITY,
        };
        let least_ns = if self.locks {
            LOCKED_ANSWERS * answer_ns
        } else {
            MIN_PAUSE.as_nanos() as f64
        };
        let pause_ns = overdue_ns
            .min(self.longest_wait_ns(now_ns, silent_ns))
            .max(least_ns)
            .min(self.expected_ns);
        (now_ns + pause_ns) as u64
    }

    /// The longest pause between polls for an unpredictable commit, if no commit has come for
    /// `silent_ns`.
    fn longest_wait_ns(&self, now_ns: f64, silent_ns: f64) -> f64 {
        let usual_ns = self.usual_wait_ns(silent_ns);
        match self.group.longest_wait_ns(now_ns) {
            Some(group_ns) if self.aim.is_none() => usual_ns.min(group_ns),
            _ => usual_ns,
        }
    }

    /// That pause if no group commits.
    fn usual_wait_ns(&self, silent_ns: f64) -> f64 {
        if silent_ns > IDLE_INTERVALS * self.expected_ns {
            return self.expected_ns;
        }
        let Some(gap_ns) = self.grid.mean_gap_ns() else {
            return LEAST_WAIT * self.expected_ns;
        };
        let wait_ns = WAIT_NS.clamp(LEAST_WAIT * self.expected_ns, MOST_WAIT * self.expected_ns);
        (WAIT_COMMITS * gap_ns).max(silent_ns).min(wait_ns)
    }

    /// Returns `aim_ns`, or one expected interval from now if `aim_ns` is much further away.
    fn within_reach(&self, aim_ns: f64, now_ns: f64) -> u64 {
        let is_far = aim_ns - now_ns > 1.25 * self.expected_ns;
        if is_far {
            (now_ns + self.expected_ns) as u64
        } else {
            aim_ns.max(now_ns) as u64
        }
    }

    /// Notes a response time, and returns the usual response time. Each answer moves the estimate
    /// by at most a tenth, so that a GET which waited for a lock has little effect.
    fn answered(&mut self, request: RequestTimes) -> f64 {
        let usual_ns = self.answer_ns.unwrap_or(request.took_ns()).max(1.0);
        let answer_ns = request.took_ns().clamp(usual_ns / 1.1, usual_ns * 1.1);
        self.answer_ns = Some(answer_ns);
        answer_ns
    }
}

/// The least time from sending a commit to sending a GET that finds it. In the methods, `seen_ns`
/// is that time as observed for the last commit.
#[derive(Debug)]
struct VisibilityLag {
    ns: f64,
    /// The value of `ns` at its last reset, before the small adjustments by hits and misses.
    set_ns: f64,
    lowest_ns: f64,
    /// How often in a row the lowest lag has proved too short.
    failures: u32,
    /// The number of commits since the last failure.
    since_failure: u32,
    /// The observed lags of the latest consecutive commits for which a GET was too early.
    early_ns: Vec<f64>,
}

impl VisibilityLag {
    fn new(ns: f64) -> Self {
        Self {
            ns,
            set_ns: ns,
            lowest_ns: ns,
            failures: 0,
            since_failure: 0,
            early_ns: Vec::new(),
        }
    }

    /// Records that the first GET for a commit hit, and shortens the lag by `step_ns`.
    fn hit(&mut self, seen_ns: f64, step_ns: f64) {
        self.early_ns.clear();
        self.step_to(self.ns - step_ns, seen_ns);
    }

    /// Records that a GET hit after an earlier GET had missed, and lengthens the lag by `step_ns`.
    fn missed(&mut self, seen_ns: f64, step_ns: f64) {
        self.early_ns.push(seen_ns);
        self.step_to(self.ns + step_ns, seen_ns);
    }

    /// Records a slow hit, whose GET probably waited for the commit's lock. The GET may also have
    /// been slow for another reason, so repeated calls raise the lag only once.
    fn slept(&mut self, seen_ns: f64, answer_ns: f64) {
        let unlocked_ns = seen_ns + LOCKED_ANSWERS * answer_ns;
        self.early_ns.push(unlocked_ns);
        self.step_to(self.ns.max(self.set_ns + answer_ns), unlocked_ns);
    }

    /// Adjusts the lag to `ns`, but not beyond what was just observed. Then resets the lag if it
    /// has been too short several times, or if the lowest lag is due for another try.
    fn step_to(&mut self, ns: f64, seen_ns: f64) {
        self.ns = ns.min(seen_ns);
        self.set_ns = self.set_ns.min(seen_ns);
        self.lowest_ns = self.lowest_ns.min(seen_ns);

        self.since_failure = self.since_failure.saturating_add(1);
        // The wait for a retry quadruples with each failure, up to the fifth.
        let retry_at = RETRY_AFTER << (2 * self.failures.clamp(1, 5) - 2);
        if self.early_ns.len() == EARLY_IN_A_ROW {
            self.ns = self.early_ns.drain(..).fold(f64::INFINITY, f64::min);
            self.set_ns = self.ns;
            self.failures = self.failures.saturating_add(1);
            self.since_failure = 0;
        } else if self.failures > 0 && self.since_failure == retry_at {
            self.ns = self.lowest_ns;
            self.set_ns = self.lowest_ns;
        } else if self.since_failure == retry_at + RETRY_AFTER {
            self.failures = 0;
        }
    }
}

#[cfg(test)]
mod tests;
