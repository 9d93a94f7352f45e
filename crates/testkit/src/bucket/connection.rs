//! One simulated process's connection to a bucket.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::Method;
use http::request::Parts;
use http_body_util::BodyExt;
use object_store::client::{HttpError, HttpRequest, HttpResponse, HttpService};
use parking_lot::Mutex;
use tokio::sync::Notify;
use twox_hash::XxHash64;

use super::{Bucket, Ledger, Of, date, refusal};
use crate::network;

/// The point at which a simulated process freezes. Its requests then hang until the test calls
/// `freeze(Frozen::No)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frozen {
    No,
    /// Before the process's next PUT, which reaches the store only when the process goes on.
    BeforeAPut,
    /// Before the process's next PUT of a log entry.
    BeforeACommit,
    /// Before the process gets the answer to its next PUT.
    AfterAPut,
    Now,
}

/// What goes wrong with one kind of a process's requests.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    pub requests: Of,
    pub effect: Effect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Unavailable,
    Denied,
    /// The request takes this much longer to reach the store.
    Delayed(Duration),
}

/// One simulated process's connection to a bucket. A test can slow it down, freeze it or cut it
/// off.
#[derive(Debug)]
pub struct Connection<L = ()> {
    /// The number of the process in [`Bucket::requests`].
    number: usize,
    /// The network's round-trip time, which is added to each request.
    round_trip: Mutex<Duration>,
    frozen: Mutex<Frozen>,
    fault: Mutex<Option<Fault>>,
    /// How many more requests reach the store; `None` means no limit. Further requests get a 504,
    /// as if from a gateway.
    requests_left: Mutex<Option<u32>>,
    /// How many requests have reached the store.
    requests_sent: Mutex<usize>,
    frozen_changed: Notify,
    bucket: Arc<Mutex<Bucket<L>>>,
}

#[async_trait]
impl<L: Ledger> HttpService for Connection<L> {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut request, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let is_put = request.method == Method::PUT;
        let table_when_sent = self.bucket.lock().ledger.table();

        let mut delay = if is_put {
            self.bucket.lock().put_delay
        } else {
            self.bucket.lock().other_delay
        };
        if request
            .uri
            .query()
            .is_some_and(|query| query.contains("_delta_log"))
        {
            delay += self.bucket.lock().log_listing_time;
        }
        let one_way = *self.round_trip.lock() / 2;
        tokio::time::sleep(one_way + delay).await;

        match self.effect_on(&request) {
            Some(Effect::Unavailable) => return Ok(refusal(503, "ServiceUnavailable")),
            Some(Effect::Denied) => return Ok(refusal(403, "AccessDenied")),
            Some(Effect::Delayed(time)) => tokio::time::sleep(time).await,
            None => {}
        }

        if is_put {
            self.reach(Frozen::BeforeAPut);
        }
        self.wait_while_frozen().await;
        if is_put && request.uri.path().contains("/_delta_log/") {
            self.reach(Frozen::BeforeACommit);
        }
        self.wait_while_frozen().await;

        if !self.admit_request() {
            if is_put {
                self.bucket.lock().late_puts.push((request, body));
            }
            return Ok(refusal(504, ""));
        }

        // A racy store checks the condition now, and applies the PUT later without a condition.
        let is_racy = self.bucket.lock().is_racy;
        if is_put && is_racy && !self.bucket.lock().fails_condition(&request) {
            tokio::time::sleep(Duration::from_millis(20)).await;
            request.headers.clear();
        }

        let mut answer = self.answer(&request, body, table_when_sent);
        let now = date(self.bucket.lock().now_ms);
        answer.headers_mut().insert("date", now.parse().unwrap());

        if !one_way.is_zero() {
            tokio::time::sleep(one_way).await;
        }
        if is_put {
            self.reach(Frozen::AfterAPut);
        }
        self.wait_while_frozen().await;
        Ok(answer)
    }
}

impl<L: Ledger> Connection<L> {
    pub fn open(bucket: &Arc<Mutex<Bucket<L>>>) -> Arc<Self> {
        bucket.lock().connections += 1;
        Arc::new(Self {
            number: bucket.lock().connections,
            round_trip: Mutex::default(),
            frozen: Mutex::new(Frozen::No),
            fault: Mutex::default(),
            requests_left: Mutex::default(),
            requests_sent: Mutex::default(),
            frozen_changed: Notify::new(),
            bucket: bucket.clone(),
        })
    }

    /// Returns the URL of an S3 endpoint that sends its requests through this connection. The
    /// endpoint accepts any credentials.
    pub fn serve(self: &Arc<Self>) -> String {
        format!("http://{}", network::serve(self.clone()))
    }

    /// Sets the round-trip time. Half of it passes before the store sees a request, and half
    /// afterwards.
    pub fn set_round_trip(&self, time: Duration) {
        *self.round_trip.lock() = time;
    }

    pub fn freeze(&self, how: Frozen) {
        *self.frozen.lock() = how;
        self.frozen_changed.notify_waiters();
    }

    pub fn set_fault(&self, fault: Option<Fault>) {
        *self.fault.lock() = fault;
    }

    /// Lets this many more requests through. Later requests get a 504, until `reconnect`.
    pub fn cut_off_after(&self, requests: u32) {
        *self.requests_left.lock() = Some(requests);
    }

    pub fn requests_sent(&self) -> usize {
        *self.requests_sent.lock()
    }

    pub fn reconnect(&self) {
        *self.requests_left.lock() = None;
    }

    fn effect_on(&self, request: &Parts) -> Option<Effect> {
        let fault = (*self.fault.lock())?;
        fault.requests.includes(request).then_some(fault.effect)
    }

    /// Counts a request, and returns whether it gets through to the store.
    fn admit_request(&self) -> bool {
        match &mut *self.requests_left.lock() {
            None => true,
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
        }
    }

    /// Freezes the process if the test has asked it to freeze at this point.
    fn reach(&self, point: Frozen) {
        if *self.frozen.lock() == point {
            self.freeze(Frozen::Now);
        }
    }

    async fn wait_while_frozen(&self) {
        while *self.frozen.lock() == Frozen::Now {
            self.frozen_changed.notified().await;
        }
    }

    /// Records a request that has reached the store, and answers it.
    fn answer(
        &self,
        request: &Parts,
        body: Bytes,
        table_when_sent: Option<String>,
    ) -> HttpResponse {
        let mut bucket = self.bucket.lock();
        bucket.update_clock();
        let line = self.describe(request, &body, bucket.now_ms);
        bucket.requests.push(line);
        *self.requests_sent.lock() += 1;

        if bucket
            .ledger
            .is_too_late(&bucket.objects, request, table_when_sent)
        {
            return refusal(403, "RequestTimeTooSkewed");
        }
        if let Some((status, code, affected)) = bucket.outage
            && affected.includes(request)
        {
            return refusal(status, code);
        }
        bucket.serve(request, body)
    }

    /// A request's line in [`Bucket::requests`]. A binary body appears as its hash.
    fn describe(&self, request: &Parts, body: &[u8], now_ms: i64) -> String {
        let content = match str::from_utf8(body) {
            Ok(text) => text.to_owned(),
            Err(_) => format!("{:x}", XxHash64::oneshot(0, body)),
        };
        let target = request.uri.path_and_query().unwrap();
        format!(
            "{now_ms} ms, process {}: {} {target} {content}",
            self.number, request.method
        )
    }
}
