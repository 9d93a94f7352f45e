//! One simulated process's connection to a bucket.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use http::Method;
use http_body_util::BodyExt;
use object_store::client::{HttpError, HttpRequest, HttpResponse, HttpService};
use parking_lot::Mutex;
use tokio::sync::Notify;
use twox_hash::XxHash64;

use super::{Bucket, Ledger, date, refusal};
use crate::network;

/// Where a process stands still.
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

#[derive(Debug)]
pub struct Connection<L = ()> {
    number: usize,
    /// What this process's distance from the store adds to each request.
    round_trip: Mutex<Duration>,
    frozen: Mutex<Frozen>,
    /// How many more requests get through; `None` for all. A gateway answers the others with 504.
    requests_left: Mutex<Option<u32>>,
    changed: Notify,
    bucket: Arc<Mutex<Bucket<L>>>,
}

#[async_trait]
impl<L: Ledger> HttpService for Connection<L> {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut request, body) = request.into_parts();
        let (body, bucket) = (body.collect().await?.to_bytes(), &self.bucket);
        let (is_put, table) = (request.method == Method::PUT, bucket.lock().ledger.table());
        let delay = if is_put {
            bucket.lock().put_delay
        } else {
            bucket.lock().other_delay
        };
        let one_way = *self.round_trip.lock() / 2;
        tokio::time::sleep(one_way + delay).await;
        let is_commit = is_put && request.uri.path().contains("/_delta_log/");
        self.pass(is_put.then_some(Frozen::BeforeAPut)).await;
        self.pass(is_commit.then_some(Frozen::BeforeACommit)).await;
        if self.is_cut_off() {
            bucket
                .lock()
                .late_puts
                .extend(is_put.then_some((request, body)));
            return Ok(refusal(504, ""));
        }
        if is_put && bucket.lock().is_racy && !bucket.lock().refuses(&request) {
            tokio::time::sleep(Duration::from_millis(20)).await;
            request.headers.clear();
        }
        let mut answer = {
            let mut bucket = bucket.lock();
            bucket.now_ms = s3mq_clock::wall_us() / 1_000 + bucket.ahead_ms;
            let hash = || format!("{:x}", XxHash64::oneshot(0, &body));
            let (number, content) = (
                self.number,
                str::from_utf8(&body).map_or_else(|_| hash(), Into::into),
            );
            let target = request.uri.path_and_query().unwrap();
            let line = format!(
                "{} ms, process {number}: {} {target} {content}",
                bucket.now_ms, request.method
            );
            bucket.requests.push(line);
            let is_late = bucket.ledger.is_too_late(&bucket.objects, &request, table);
            match bucket.outage {
                _ if is_late => refusal(403, "RequestTimeTooSkewed"),
                Some((status, code, of)) if of.includes(&request) => refusal(status, code),
                _ => bucket.serve(&request, body),
            }
        };
        answer
            .headers_mut()
            .insert("date", date(bucket.lock().now_ms).parse().unwrap());
        if !one_way.is_zero() {
            tokio::time::sleep(one_way).await;
        }
        self.pass(is_put.then_some(Frozen::AfterAPut)).await;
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
            requests_left: Mutex::default(),
            changed: Notify::new(),
            bucket: bucket.clone(),
        })
    }

    /// Returns an endpoint whose requests take this connection. It accepts any keys.
    pub fn serve(self: &Arc<Self>) -> String {
        format!("http://{}", network::serve(self.clone()))
    }

    /// Adds this time to each request: half before the store sees it, and half afterwards.
    pub fn set_round_trip(&self, time: Duration) {
        *self.round_trip.lock() = time;
    }

    pub fn freeze(&self, how: Frozen) {
        *self.frozen.lock() = how;
        self.changed.notify_waiters();
    }

    pub fn cut_off_after(&self, requests: u32) {
        *self.requests_left.lock() = Some(requests);
    }

    pub fn reconnect(&self) {
        *self.requests_left.lock() = None;
    }

    /// Counts a request, and returns whether the connection is cut off.
    fn is_cut_off(&self) -> bool {
        let mut left = self.requests_left.lock();
        let is_cut_off = *left == Some(0);
        *left = left.map(|left| left.saturating_sub(1));
        is_cut_off
    }

    async fn pass(&self, point: Option<Frozen>) {
        if Some(*self.frozen.lock()) == point {
            self.freeze(Frozen::Now);
        }
        while *self.frozen.lock() == Frozen::Now {
            self.changed.notified().await;
        }
    }
}
