//! The state of a connection: request counts, and facts about the store that are inferred from its
//! responses.
//!
//! Each attempt is counted in [`requests`], and tells [`availability`] whether the store answers.
//! This module only records; `retry` and `flow` act on the records.

pub(super) mod availability;
pub(super) mod freezes;
pub(super) mod purpose;
pub(super) mod requests;
pub(super) mod store_clock;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::header::{AsHeaderName, CONTENT_LENGTH, DATE, SERVER};
use parking_lot::Mutex;

use self::availability::{Availability, Failure};
use self::purpose::{Purpose, Target};
use self::requests::{RequestBreakdown, RequestRow};
use self::store_clock::{Date, LastDate, OffsetBounds};
use super::answers::outcome::{NO_SUCH_KEY, Outcome, is_transient};
use super::config::uploads::calls_kms;
use super::flow::bandwidth::Bandwidth;
use super::flow::hedge::Hedging;
use super::flow::throttle::Throttle;

/// The lengths of an attempt's request body and response body.
#[derive(Clone, Copy, Debug)]
pub(super) struct BodyBytes {
    pub(super) sent: u64,
    pub(super) received: u64,
}

/// The observed properties and counters of a store. The clients and the clones of one
/// [`super::Store`] share them.
#[derive(Debug, Default)]
pub(super) struct ConnectionState {
    pub(super) requests: Mutex<RequestBreakdown>,
    /// The `Server` header of the first answer that had one.
    pub(super) server: OnceLock<String>,
    /// Whether each access to an object calls KMS, as inferred from the first encrypted PUT.
    pub(super) calls_kms: OnceLock<bool>,
    pub(super) clock: Mutex<OffsetBounds>,
    pub(super) date: Mutex<LastDate>,
    pub(super) availability: Availability,
    /// Whether a listing was seen that wasn't sorted by key.
    pub(super) is_unsorted: AtomicBool,
    /// Whether a listing was seen whose first two pages were sorted by key.
    pub(super) has_sorted_pages: AtomicBool,
    /// Whether the store seems not to support range GETs: they failed for a file that a plain GET
    /// then fetched.
    pub(super) lacks_ranges: AtomicBool,
    /// Whether listings can't begin after a given key.
    pub(super) lacks_start_after: AtomicBool,
    /// Whether an answer has had the code `NoSuchKey`. If so, a 404 without a code can't come from
    /// the store itself.
    pub(super) sends_no_such_key: AtomicBool,
    /// Whether `If-Match` works only without quotes.
    pub(super) takes_bare_etags: AtomicBool,
    /// Counts the running GETs of Parquet files through its reference count: each GET holds a
    /// clone.
    pub(super) downloads: Arc<()>,
    /// Notified whenever a write is refused because the store is full.
    pub(super) full: tokio::sync::watch::Sender<()>,
    /// The length of the outage after which a request was last given up.
    pub(super) last_stall: tokio::sync::watch::Sender<Duration>,
    pub(super) hedging: Hedging,
    pub(super) throttle: Throttle,
    pub(super) bandwidth: Bandwidth,
    /// Why the store refused to send notifications.
    pub(super) notifications_refused: OnceLock<Refusal>,
    /// Whether the store was asked for notifications.
    pub(super) has_listened: AtomicBool,
}

impl ConnectionState {
    /// Notes that the store lacks `start-after`. Such a store counts as unsorted too: either way,
    /// finding the end of a log takes a full listing.
    pub(super) fn note_no_start_after(&self) {
        self.lacks_start_after.store(true, Relaxed);
        self.is_unsorted.store(true, Relaxed);
    }

    /// Counts an attempt with this outcome, and notes whether the store is available.
    pub(super) fn record(
        &self,
        method: &str,
        uri: &http::Uri,
        outcome: &Outcome,
        bytes: BodyBytes,
    ) {
        self.note_availability(method, outcome);
        if outcome.is_full() {
            self.full.send_replace(());
        }

        // An absent object and a condition that does not hold are answers, not failures.
        let has_failed = !matches!(outcome.status, Some(200..=399 | 404 | 412));
        let is_throttled = outcome.is_throttled();
        if has_failed || is_throttled {
            self.hedging.failed();
        }

        let row = RequestRow {
            purpose: Purpose::of(method, uri.path(), uri.query(), outcome.status),
            attempts: 1,
            failed: u64::from(has_failed),
            throttled: u64::from(is_throttled),
            bytes_sent: bytes.sent,
            bytes_received: bytes.received,
        };
        let target = Target::new(uri.path(), uri.query());
        self.requests.lock().add_row(target, row);
    }

    /// Notes whether an answer shows that the store works.
    fn note_availability(&self, method: &str, outcome: &Outcome) {
        if outcome.code.as_deref() == Some(NO_SUCH_KEY) {
            self.sends_no_such_key.store(true, Relaxed);
        }
        let Some(status) = outcome.status else {
            return;
        };
        let is_foreign = outcome.is_foreign_404() && self.sends_no_such_key.load(Relaxed);
        if is_foreign && method == "HEAD" {
            // The GET that follows the HEAD shows whether the 404 came from the store.
            return;
        }
        if is_foreign || outcome.is_temporary() || is_transient(status) {
            self.availability.failed(Failure::Refused {
                status,
                code_and_message: outcome.code_and_message(),
            });
        } else {
            self.availability.answered();
        }
    }

    /// Counts an attempt whose answer isn't waited for.
    pub(super) fn count_unanswered(&self, purpose: Purpose, target: Target, bytes_sent: u64) {
        let row = RequestRow {
            purpose,
            attempts: 1,
            failed: 0,
            throttled: 0,
            bytes_sent,
            bytes_received: 0,
        };
        self.requests.lock().add_row(target, row);
    }

    /// Reads the store's name and clock from the headers of an answer.
    pub(super) fn inspect_headers(&self, headers: &http::HeaderMap, asked_us: i64) {
        let server = header_text(headers, SERVER);
        if let Some(server) = server {
            self.server.get_or_init(|| server.to_owned());
        }
        if let Some(date) = header_text(headers, DATE)
            && let Some(date) = Date::parse(date, server)
        {
            self.date.lock().observe(date);
            self.clock
                .lock()
                .observe(date, asked_us, s3mq_clock::wall_us());
        }
    }

    /// Reads from the answer to a PUT how the store encrypts.
    pub(super) fn note_encryption(&self, headers: &http::HeaderMap) {
        if let Some(encryption) = header_text(headers, "x-amz-server-side-encryption") {
            let bucket_key =
                header_text(headers, "x-amz-server-side-encryption-bucket-key-enabled");
            self.calls_kms
                .get_or_init(|| calls_kms(encryption, bucket_key));
        }
    }
}

pub(super) fn content_length(headers: &http::HeaderMap) -> Option<u64> {
    header_text(headers, CONTENT_LENGTH)?.parse().ok()
}

fn header_text(headers: &http::HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}

/// Why a store sends no notifications.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the store offers none")]
    NotOffered,
    /// The store denied the request, with this error code. The denial shows that the store supports
    /// notifications: a store without them would have treated the request as a listing, which the
    /// credentials allow.
    #[error("the store refuses them ({0}); allow s3:ListenBucketNotification")]
    Denied(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_answers_and_none_at_all_is_a_failure() {
        let state = ConnectionState::default();

        for status in [Some(200), Some(412), Some(404), Some(503), None] {
            let outcome = Outcome {
                status,
                ..Outcome::default()
            };
            state.record(
                "PUT",
                &http::Uri::from_static("/b/q/_delta_log/1.json"),
                &outcome,
                BodyBytes {
                    sent: 10,
                    received: 0,
                },
            );
        }

        let requests = state.requests.lock().all.clone();
        assert_eq!(requests.total(), 5);
        assert_eq!(requests.rows[0].failed, 2);
        assert_eq!(requests.attempts(Purpose::CommitPut), 5);
        assert_eq!(requests.rows[0].bytes_sent, 50);
    }
}
