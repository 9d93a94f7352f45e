//! The outages of the store.
//!
//! The store has an outage while a request waits ([`Availability::begin_request`]) and no answer
//! comes, or only temporary errors (5xx other than 501 and 505, 429, 408 or a code that says so). A
//! large body that is moving counts as an answer. Code that waits for something that *others* do,
//! such as a consumer waiting for messages, must not count that time ([`AvailableTime`]). The time
//! in which this process was frozen is no part of an outage.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use super::freezes::{Freezes, LOOK_INTERVAL};
use s3mq_clock::monotonic_ns;

/// Only outages that are longer than this are recorded.
const MIN_OUTAGE_NS: u64 = 1_000_000_000;
/// An outage that reaches this length is logged as a warning before it ends. It also counts as a
/// stall, however long the commit interval is.
pub(in crate::storage) const WARN_AFTER: Duration = Duration::from_secs(5);
/// The shortest sleep while waiting on an [`AvailableTime`]. That stopwatch is paused during an
/// outage, so a tiny remaining time would cause a busy loop.
pub(in crate::storage) const MIN_PAUSE: Duration = Duration::from_millis(20);

/// The outages of one [`crate::storage::Store`].
#[derive(Debug, Default)]
pub struct Availability {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    waiting_requests: u32,
    /// The start of the current period without a response, in nanoseconds of the monotonic clock.
    /// Only valid while requests are waiting.
    unanswered_since_ns: u64,
    /// Whether a warning about the current outage has been logged.
    is_warned_of: bool,
    /// How the last attempt failed; `None` if the store has answered since.
    failure: Option<Failure>,
    /// The outages that have ended and were longer than [`MIN_OUTAGE_NS`].
    ended: Vec<Outage>,
    /// The total length of the outages in `ended`.
    ended_total_ns: u64,
    /// The large uploads that are under way.
    uploads: Vec<RunningUpload>,
    /// The periods in which this process was suspended while a request waited.
    freezes: Freezes,
}

/// A large upload in progress. The wait for its response doesn't count as an outage until its grace
/// period is over.
#[derive(Debug)]
struct RunningUpload {
    began_ns: u64,
    grace: Grace,
}

/// How a retryable attempt failed.
#[derive(Debug)]
pub(in crate::storage) enum Failure {
    /// No answer came. The field is the connection's error.
    NoAnswer(String),
    /// The answer was a temporary error.
    Refused {
        status: u16,
        code_and_message: String,
    },
}

/// The parts of a message about an outage.
pub(crate) struct OutageText {
    /// The words that follow "the store", such as "has not answered".
    pub symptom: String,
    /// The last error, in brackets and after a space; empty if there is none.
    pub detail: String,
}

/// A span in which a request waited and the store did not answer, in nanoseconds of the monotonic
/// clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The start of the outage: the last response before it, or the sending of the first unanswered
    /// request.
    pub from_ns: u64,
    /// The end of the outage: the next response, or the moment when the last waiting request was
    /// abandoned.
    pub until_ns: u64,
}

impl Outage {
    fn length(self) -> Duration {
        Duration::from_nanos(self.until_ns - self.from_ns)
    }
}

/// The stalls of a store: its outages that were longer than a threshold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct StoreStalls {
    /// The number of stalls.
    pub count: u64,
    /// The longest stall, in seconds.
    pub longest_seconds: f64,
    /// The total length of all stalls, in seconds.
    pub total_seconds: f64,
}

impl StoreStalls {
    /// The length above which an outage is a stall: ten commit intervals, but at least one second
    /// and at most five.
    pub fn threshold(commit_interval: Duration) -> Duration {
        (commit_interval * 10).clamp(Duration::from_nanos(MIN_OUTAGE_NS), WARN_AFTER)
    }
}

/// While this guard lives, a request counts as waiting for an answer.
#[derive(Debug)]
pub(in crate::storage) struct PendingRequest<'a>(&'a Availability);

/// For how long an upload may show no progress, because its bytes sit unseen in buffers.
pub(in crate::storage) type Grace = Arc<Mutex<Duration>>;

/// While this guard lives, the grace of a large upload is left out of the current outage.
pub(in crate::storage) struct Excused<'a> {
    availability: &'a Availability,
    grace: Grace,
}

impl Drop for Excused<'_> {
    fn drop(&mut self) {
        let mut state = self.availability.state.lock();
        state
            .uploads
            .retain(|upload| !Arc::ptr_eq(&upload.grace, &self.grace));
    }
}

impl Availability {
    /// Calls `use_it` with the state and the current time. First subtracts from the current outage
    /// any time in which this process was suspended.
    fn with_state<T>(&self, use_it: impl FnOnce(&mut State, u64) -> T) -> T {
        let mut state = self.state.lock();
        let now_ns = monotonic_ns();
        if state.waiting_requests == 0 {
            state.freezes.resume(now_ns);
        }
        state.unanswered_since_ns += state.freezes.look(now_ns);
        use_it(&mut state, now_ns)
    }

    /// Registers a request that is waiting for a response. While it waits, the caller must keep
    /// calling [`sleep`](Self::sleep), or the process will seem to have been suspended.
    pub(in crate::storage) fn begin_request(&self) -> PendingRequest<'_> {
        self.with_state(State::begin_request);
        PendingRequest(self)
    }

    /// Excludes up to `grace` of the wait for an upload's response from the current outage. If the
    /// upload fails, the excluded time counts after all.
    pub(in crate::storage) fn excuse(&self, grace: Grace) -> Excused<'_> {
        self.state.lock().uploads.push(RunningUpload {
            began_ns: monotonic_ns(),
            grace: grace.clone(),
        });
        Excused {
            availability: self,
            grace,
        }
    }

    /// Sleeps, and reads the clock often enough that the process doesn't seem to have been
    /// suspended.
    pub(in crate::storage) async fn sleep(&self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep_until(end.min(Instant::now() + LOOK_INTERVAL)).await;
            self.with_state(|_, _| ());
        }
    }

    /// Notes that the store has answered, which ends the current outage.
    pub(in crate::storage) fn answered(&self) {
        let ended = self.with_state(State::answered);
        if let Some(outage) = ended {
            tracing::warn!(
                "the store answers again, after {:.1} s",
                outage.length().as_secs_f64()
            );
        }
    }

    /// Notes that an attempt failed: no answer came, or a temporary error.
    pub(in crate::storage) fn failed(&self, how: Failure) {
        self.state.lock().failure = Some(how);
    }

    /// Describes the current outage by the last attempt that failed.
    pub(crate) fn describe_outage(&self) -> OutageText {
        let mut text = OutageText {
            symptom: "has not answered".to_owned(),
            detail: String::new(),
        };
        match &self.state.lock().failure {
            Some(Failure::Refused {
                status,
                code_and_message,
            }) => {
                text.symptom = format!("has answered nothing but status {status}");
                if !code_and_message.is_empty() {
                    text.detail = format!(" ({code_and_message})");
                }
            }
            Some(Failure::NoAnswer(error)) => text.detail = format!(" ({error})"),
            None => {}
        }
        text
    }

    /// How long the current outage has lasted; zero if no request is waiting.
    pub(crate) fn outage(&self) -> Duration {
        self.with_state(|state, now_ns| state.outage(now_ns))
    }

    /// Whether the last attempt was answered, and there is no outage of more than a second.
    pub(crate) fn is_answering(&self) -> bool {
        self.outage() <= Duration::from_nanos(MIN_OUTAGE_NS) && self.state.lock().failure.is_none()
    }

    /// Returns true once for each outage, so that only one of the waiting requests logs a warning.
    pub(in crate::storage) fn take_warning(&self) -> bool {
        !std::mem::replace(&mut self.state.lock().is_warned_of, true)
    }

    /// The cumulative outage time: all past outages of more than a second, plus the current outage
    /// of any length.
    pub fn unanswered(&self) -> Duration {
        self.with_state(|state, now_ns| state.unanswered(now_ns))
    }

    /// The outages of more than `threshold`, including the current one.
    pub fn stalls(&self, threshold: Duration) -> StoreStalls {
        self.with_state(|state, now_ns| state.stalls(threshold, now_ns))
    }

    /// Returns the total number of past outages, and the new outages that were longer than
    /// `threshold`. `seen` is the total from the previous call.
    pub fn ended_since(&self, seen: usize, threshold: Duration) -> (usize, Vec<Outage>) {
        let state = self.state.lock();
        let new = state
            .ended
            .iter()
            .skip(seen)
            .filter(|outage| outage.length() > threshold);
        (state.ended.len(), new.copied().collect())
    }
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        self.0.with_state(State::end_request);
    }
}

impl State {
    fn begin_request(&mut self, now_ns: u64) {
        if self.waiting_requests == 0 {
            self.unanswered_since_ns = now_ns;
            self.is_warned_of = false;
        }
        self.waiting_requests += 1;
    }

    fn end_request(&mut self, now_ns: u64) {
        self.waiting_requests -= 1;
        if self.waiting_requests == 0 {
            // If the request was given up without an answer, that was an outage too.
            self.end_outage(now_ns);
        }
    }

    /// Notes an answer. Returns the outage that it ends, if a warning about it was logged.
    fn answered(&mut self, now_ns: u64) -> Option<Outage> {
        let was_warned_of = std::mem::take(&mut self.is_warned_of);
        self.failure = None;
        if self.waiting_requests == 0 {
            return None;
        }
        let outage = self.end_outage(now_ns);
        self.unanswered_since_ns = now_ns;
        was_warned_of.then_some(outage)
    }

    /// The time since the last response, minus the longest grace period that any running upload has
    /// used so far.
    fn silence_ns(&self, now_ns: u64) -> u64 {
        let excused = self.uploads.iter().map(|upload| {
            let running_ns = now_ns.saturating_sub(upload.began_ns);
            running_ns.min(upload.grace.lock().as_nanos() as u64)
        });
        now_ns
            .saturating_sub(self.unanswered_since_ns)
            .saturating_sub(excused.max().unwrap_or(0))
    }

    /// Ends the current outage, and records it if it is long enough to count.
    fn end_outage(&mut self, now_ns: u64) -> Outage {
        let length_ns = self.silence_ns(now_ns);
        let outage = Outage {
            from_ns: now_ns - length_ns,
            until_ns: now_ns,
        };
        if length_ns > MIN_OUTAGE_NS {
            self.ended.push(outage);
            self.ended_total_ns += length_ns;
        }
        outage
    }

    fn outage(&self, now_ns: u64) -> Duration {
        if self.waiting_requests == 0 {
            return Duration::ZERO;
        }
        Duration::from_nanos(self.silence_ns(now_ns))
    }

    fn unanswered(&self, now_ns: u64) -> Duration {
        Duration::from_nanos(self.ended_total_ns) + self.outage(now_ns)
    }

    fn reading(&mut self, now_ns: u64) -> Reading {
        Reading {
            running_ns: now_ns.saturating_sub(self.freezes.total_ns()),
            unanswered: self.unanswered(now_ns),
        }
    }

    fn stalls(&self, threshold: Duration, now_ns: u64) -> StoreStalls {
        let ended = self.ended.iter().map(|outage| outage.length());
        let current = self.outage(now_ns);
        let mut stalls = StoreStalls::default();
        for length in ended.chain([current]) {
            if length > threshold {
                let seconds = length.as_secs_f64();
                stalls.count += 1;
                stalls.longest_seconds = stalls.longest_seconds.max(seconds);
                stalls.total_seconds += seconds;
            }
        }
        stalls
    }
}

/// A reading of the two counters from which an [`AvailableTime`] is computed.
#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    /// The monotonic clock, minus the time in which this process was suspended.
    running_ns: u64,
    /// The total length of the outages so far.
    unanswered: Duration,
}

/// A stopwatch that is paused during outages of the store. The total pause is capped, so that every
/// wait ends eventually. The stopwatch also excludes the time in which this process was suspended
/// during requests.
#[derive(Clone, Copy, Debug)]
pub struct AvailableTime<'a> {
    availability: &'a Availability,
    max_left_out: Duration,
    start: Reading,
}

impl<'a> AvailableTime<'a> {
    pub(in crate::storage) fn begin(
        availability: &'a Availability,
        max_left_out: Duration,
    ) -> Self {
        Self {
            availability,
            max_left_out,
            start: availability.with_state(State::reading),
        }
    }

    /// The time since the start, without outages.
    pub fn elapsed(&self) -> Duration {
        let now = self.availability.with_state(State::reading);
        let passed = Duration::from_nanos(now.running_ns.saturating_sub(self.start.running_ns));
        let outages = now.unanswered.saturating_sub(self.start.unanswered);
        passed.saturating_sub(outages.min(self.max_left_out))
    }

    /// Waits until [`AvailableTime::elapsed`] has reached `limit`.
    pub async fn until(&self, limit: Duration) {
        loop {
            let left = limit.saturating_sub(self.elapsed());
            if left.is_zero() {
                return;
            }
            // During an outage the time that is left doesn't shrink, and it may be tiny: avoid a
            // busy loop.
            self.availability.sleep(left.max(MIN_PAUSE)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn only_time_in_which_somebody_waits_is_an_outage() {
        let mut state = State::default();
        assert_eq!(state.outage(100 * SECOND), Duration::ZERO);
        state.begin_request(100 * SECOND);
        assert_eq!(state.outage(103 * SECOND), seconds(3));
        assert_eq!(
            state.answered(103 * SECOND),
            None,
            "nobody was warned of it"
        );
        state.end_request(103 * SECOND);
        // An hour in which nothing is asked.
        state.begin_request(3_703 * SECOND);
        assert_eq!(state.unanswered(3_703 * SECOND), seconds(3));
        assert_eq!(
            state.ended,
            [Outage {
                from_ns: 100 * SECOND,
                until_ns: 103 * SECOND
            }]
        );
    }

    #[test]
    fn any_answer_ends_the_outage_of_all_who_wait() {
        let mut state = State::default();
        state.begin_request(0);
        state.begin_request(5 * SECOND);

        state.answered(6 * SECOND);
        state.end_request(6 * SECOND);
        assert_eq!(
            state.outage(8 * SECOND),
            seconds(2),
            "the other one still waits"
        );
        assert_eq!(
            state.unanswered(8 * SECOND),
            seconds(8),
            "the one that is going on counts"
        );

        state.answered(8 * SECOND + SECOND / 2);
        let stalls = state.stalls(seconds(4), 9 * SECOND);
        assert_eq!(
            stalls,
            StoreStalls {
                count: 1,
                longest_seconds: 6.0,
                total_seconds: 6.0
            }
        );
        assert_eq!(state.stalls(seconds(1), 9 * SECOND).count, 2);
    }

    #[test]
    fn short_waits_are_not_kept() {
        let mut state = State::default();
        for second in 0..1_000 {
            state.begin_request(second * SECOND);
            state.answered(second * SECOND + SECOND / 2);
            state.end_request(second * SECOND + SECOND / 2);
        }

        assert!(state.ended.is_empty());
        assert!(state.unanswered(2_000 * SECOND).is_zero());
    }

    #[test]
    fn whoever_gives_up_leaves_the_outage_behind() {
        let mut state = State::default();
        state.begin_request(0);
        state.end_request(7 * SECOND);
        assert_eq!(state.unanswered(7 * SECOND), seconds(7));
        assert_eq!(state.outage(9 * SECOND), Duration::ZERO);
    }

    #[test]
    fn a_stall_is_ten_intervals_and_whatever_is_warned_of_is_one() {
        assert_eq!(
            StoreStalls::threshold(Duration::from_millis(10)),
            seconds(1)
        );
        assert_eq!(
            StoreStalls::threshold(Duration::from_millis(300)),
            seconds(3)
        );
        assert_eq!(StoreStalls::threshold(seconds(1)), WARN_AFTER);
        assert_eq!(StoreStalls::threshold(seconds(60)), WARN_AFTER);
    }

    #[s3mq_testkit::test]
    async fn time_without_answers_does_not_count_up_to_a_limit() {
        let availability = Availability::default();
        let clock = |max_left_out| AvailableTime {
            availability: &availability,
            max_left_out,
            start: Reading::default(),
        };
        let passed = Duration::from_nanos(monotonic_ns());
        availability.state.lock().ended_total_ns = 20 * SECOND;
        let all = clock(seconds(60)).elapsed();
        let some = clock(seconds(5)).elapsed();
        assert!(
            (passed - seconds(20)..passed - seconds(19)).contains(&all),
            "{all:?} of {passed:?}"
        );
        assert!(
            (passed - seconds(5)..passed - seconds(4)).contains(&some),
            "{some:?} of {passed:?}"
        );
    }
}
