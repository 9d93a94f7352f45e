//! The loop that repeats a request until it succeeds, fails for good, or the store stalls.

use std::cell::Cell;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use object_store::{Error, Result};
use s3mq_clock::monotonic_ns;
use tokio::time::Instant;

use super::backoff::{Backoff, MAX_BACKOFF};
use super::{GiveUp, RetryingStore, failure};
use crate::storage::answers::outcome::{Outcome, RequestFailed, with_outcome};
use crate::storage::connection::availability::{
    Availability, AvailableTime, MIN_PAUSE, OutageText, WARN_AFTER,
};

/// The longest pause before the first retry.
const FIRST_BACKOFF: Duration = Duration::from_millis(10);
/// How long a 404 that may come from a gateway is retried, if no request has succeeded yet.
const RETRY_FIRST_404_FOR: Duration = Duration::from_secs(3);
/// An attempt that takes this long is logged. S3 answers nearly all requests sooner, even those
/// for a full data file.
const SLOW_ATTEMPT: Duration = Duration::from_millis(500);

tokio::task_local! {
    /// How many attempts were made within [`counting_attempts`].
    static ATTEMPTS: Cell<u32>;
}

/// Runs requests and returns their result and how many attempts they took.
pub(crate) async fn counting_attempts<T>(requests: impl Future<Output = T>) -> (T, u32) {
    let counted = async {
        let done = requests.await;
        (done, ATTEMPTS.with(Cell::get))
    };
    ATTEMPTS.scope(Cell::new(0), counted).await
}

impl RetryingStore {
    /// Calls `attempt` until it succeeds or the request is given up. `key` is only for messages.
    pub(in crate::storage) async fn retry<T, F>(
        &self,
        method: &str,
        key: &str,
        attempt: impl FnMut() -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        self.retry_unless(None, method, key, attempt).await
    }

    /// Like [`Self::retry`], but `give_up` may end the retries early.
    pub(super) async fn retry_unless<T, F>(
        &self,
        give_up: Option<GiveUp>,
        method: &str,
        key: &str,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let availability = &self.state.availability;
        let _waiting = availability.begin_request();
        let mut request = Request::begin(self, method, key, give_up);
        let describe = || format!("{method} {key}");
        let stall_timeout = self.config.stall_timeout;
        let mut stall = pin!(wait_for_stall(availability, stall_timeout, describe));
        loop {
            let answer = tokio::select! {
                biased;
                answer = request.attempt_and_pause(&mut attempt) => answer?,
                outage = &mut stall => {
                    self.state.last_stall.send_replace(outage);
                    return Err(request.stalled(outage));
                }
            };
            if let Some(answer) = answer {
                availability.answered();
                self.has_succeeded.store(true, Relaxed);
                return Ok(answer);
            }
        }
    }
}

/// The state of one request across its attempts.
struct Request<'a> {
    store: &'a RetryingStore,
    method: &'a str,
    key: &'a str,
    started_ns: u64,
    /// The time since the start, without the store's outages.
    timer: AvailableTime<'a>,
    /// No retry follows once `timer` has reached this.
    retry_timeout: Duration,
    backoff: Backoff,
    attempts: u32,
    /// How many attempts in a row were [failed reads](Outcome::is_failed_read).
    failed_reads: u32,
    give_up: Option<GiveUp>,
    /// The outcome of the last attempt that failed.
    last_outcome: Outcome,
}

impl<'a> Request<'a> {
    fn begin(
        store: &'a RetryingStore,
        method: &'a str,
        key: &'a str,
        give_up: Option<GiveUp>,
    ) -> Self {
        Self {
            store,
            method,
            key,
            started_ns: monotonic_ns(),
            timer: AvailableTime::begin(&store.state.availability, store.config.stall_timeout),
            retry_timeout: store.config.retry_timeout,
            backoff: Backoff(FIRST_BACKOFF),
            attempts: 0,
            failed_reads: 0,
            give_up,
            last_outcome: Outcome::default(),
        }
    }

    /// Makes one attempt. If the request should be retried, pauses and returns `None`.
    async fn attempt_and_pause<T, F>(
        &mut self,
        attempt: &mut impl FnMut() -> F,
    ) -> Result<Option<T>>
    where
        F: Future<Output = Result<T>>,
    {
        self.attempts += 1;
        let _ = ATTEMPTS.try_with(|counted| counted.set(counted.get() + 1));
        let sent = Instant::now();
        let elapsed_before = if self.attempts == 1 {
            Duration::ZERO
        } else {
            self.timer.elapsed()
        };

        let (result, outcome) = with_outcome(attempt()).await;
        self.log_if_slow(sent.elapsed());
        // Every 503 counts as throttling, since a proxy may have dropped its code.
        if self.method == "GET" && (outcome.is_throttled() || outcome.status == Some(503)) {
            self.store.state.throttle.throttled(sent);
        }
        let error = match result {
            Ok(answer) => return Ok(Some(answer)),
            Err(error) => error,
        };

        self.last_outcome = outcome;
        self.check_retry(error, elapsed_before)?;
        self.backoff.pause(MAX_BACKOFF).await;
        Ok(None)
    }

    /// Fails with the request's final error, unless the attempt that ended in `error` should be
    /// retried. `elapsed_before` is what the timer showed when that attempt began.
    fn check_retry(&mut self, error: Error, elapsed_before: Duration) -> Result<()> {
        let config = &self.store.config;
        let outcome = &self.last_outcome;
        let is_doubtful_404 = failure::is_doubtful_404(self.method, &error, outcome);
        let is_retryable = failure::is_retryable(self.method, &error, outcome)
            || (is_doubtful_404 && self.retries_doubtful_404());

        // Charge each attempt at most one request timeout. Otherwise a long transfer that fails
        // near its end would use up the retry timeout, and never be retried.
        let took = self.timer.elapsed().saturating_sub(elapsed_before);
        let overtime = took.saturating_sub(config.request_timeout);
        self.retry_timeout = self.retry_timeout.saturating_add(overtime);
        let is_failed_read = outcome.is_failed_read() && !failure::is_timeout(&error);
        self.failed_reads = if is_failed_read {
            self.failed_reads + 1
        } else {
            0
        };
        if is_retryable && !self.gives_up_early() && self.timer.elapsed() < self.retry_timeout {
            self.log_retry(&error, took);
            return Ok(());
        }

        // These failures may look like "not found" or "already exists" without meaning that. They
        // become generic errors, so that no caller acts on the status. The status of a LIST is about
        // the bucket, and never about an object.
        let may_mislead =
            is_retryable || outcome.is_kms_failure() || is_doubtful_404 || self.method == "LIST";
        let failed = |error: &Error| RequestFailed {
            text: self.with_attempts(failure::describe(config, self.method, error, outcome)),
            attempts: self.attempts,
            outcome: outcome.clone(),
            outage: None,
            is_retryable,
            is_timed_out: failure::is_timeout(error),
        };
        if may_mislead {
            Err(failure::generic_error(&error, failed(&error)))
        } else {
            Err(failure::with_source(error, failed))
        }
    }

    fn gives_up_early(&self) -> bool {
        match self.give_up {
            Some(GiveUp::AfterFailedReads(limit)) => self.failed_reads >= limit,
            Some(GiveUp::OnConflict) => self.last_outcome.status == Some(409),
            None => false,
        }
    }

    /// Whether to retry a 404 that may come from a gateway. Until a request has succeeded, retries
    /// are brief: the endpoint may be wrong, and the user should learn that soon.
    fn retries_doubtful_404(&self) -> bool {
        self.store.has_succeeded.load(Relaxed) || self.timer.elapsed() < RETRY_FIRST_404_FOR
    }

    fn log_if_slow(&self, took: Duration) {
        if took >= SLOW_ATTEMPT {
            tracing::debug!(
                method = self.method,
                key = self.key,
                took_ms = took.as_millis(),
                "a request was slow"
            );
        }
    }

    fn log_retry(&self, error: &Error, took: Duration) {
        tracing::debug!(
            method = self.method,
            key = self.key,
            attempts = self.attempts,
            status = self.last_outcome.status,
            code = self.last_outcome.code.as_deref(),
            network_error = failure::network_error(error).map(tracing::field::debug),
            took_ms = took.as_millis(),
            max_pause_ms = self.backoff.0.as_millis(),
            "retrying a request"
        );
    }

    /// The error of a request that is given up because of an outage of this length.
    fn stalled(&self, outage: Duration) -> Error {
        let OutageText { symptom, detail } = self.store.state.availability.describe_outage();
        let text = format!(
            "the store {symptom} for {:.0} s{detail}",
            outage.as_secs_f64()
        );
        let source = Box::new(RequestFailed {
            text: self.with_attempts(text),
            attempts: self.attempts,
            outcome: self.last_outcome.clone(),
            outage: Some(outage),
            is_retryable: true,
            is_timed_out: false,
        });
        Error::Generic {
            store: "S3",
            source,
        }
    }

    /// Adds the request and its attempts to an error's text, if there was more than one attempt.
    fn with_attempts(&self, detail: String) -> String {
        if self.attempts <= 1 {
            return detail;
        }
        let seconds = (monotonic_ns() - self.started_ns) as f64 / 1e9;
        format!(
            "{detail} ({} {}, {} attempts in {seconds:.1} s)",
            self.method, self.key, self.attempts
        )
    }
}

/// Waits until the store has answered nothing for `timeout`, and returns how long that outage has
/// lasted. Logs a warning after [`WARN_AFTER`].
async fn wait_for_stall(
    availability: &Availability,
    timeout: Duration,
    request: impl Fn() -> String,
) -> Duration {
    let mut time_left = WARN_AFTER.min(timeout);
    loop {
        // The minimum avoids a busy loop during an upload's grace period, when the outage doesn't
        // grow. The maximum is needed because the outage jumps ahead if that upload fails.
        let pause = time_left.clamp(MIN_PAUSE, WARN_AFTER);
        availability.sleep(pause).await;
        let outage = availability.outage();
        if outage >= timeout {
            return outage;
        }

        let next_limit = if outage < WARN_AFTER {
            WARN_AFTER.min(timeout)
        } else {
            timeout
        };
        time_left = next_limit - outage;
        if outage >= WARN_AFTER && availability.take_warning() {
            let OutageText { symptom, detail } = availability.describe_outage();
            tracing::warn!(
                "the store {symptom} for {:.0} s: {}{detail}; retrying for another {:.0} s \
                 (the stall timeout)",
                outage.as_secs_f64(),
                request(),
                time_left.as_secs_f64()
            );
        }
    }
}
