//! Injects failures of a store or the network, as the rules in a fault file say
//! (`reference.md`). [`Faults`] is the parsed file, which is validated before the server
//! starts. [`Plan`] decides which rules fire on a request, counts them, and applies them before and
//! after the request is served.
//!
//! Delays and bandwidth limits of several rules combine. Among the rules with other actions, only
//! the first that fires is applied. A rule that finds nothing to change in a response doesn't count
//! as fired. Two faults are carried out elsewhere: the service weakens preconditions, and the
//! socket resets the connection. This module only sets a flag on the request or its [`Link`].

mod bodies;
mod file;
mod listings;
mod pattern;
mod plan;
mod rules;
#[cfg(test)]
mod tests;

pub use file::{Faults, FaultsError};
pub use plan::FaultCount;
pub(super) use plan::Plan;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::{Method, Request, StatusCode};
use http_body_util::BodyExt;
use percent_encoding::percent_decode_str;
use s3s::{Body, HttpError, HttpResponse};
use tokio::sync::Notify;

use super::refusal::Refusal;
pub(super) use bodies::length;
use bodies::{Bandwidth, corrupted, cut, paced, replace_body};
use listings::Writes;
use plan::{Hit, RequestSummary};
use rules::Action;
use s3mq_clock::{Timer, monotonic_ns};

/// A request extension that makes the store ignore `If-Match` and `If-None-Match`.
#[derive(Clone, Copy, Debug)]
pub(super) struct IgnoreCondition;

/// A request extension that makes a conditional PUT non-atomic. The store checks the precondition,
/// waits this long, and then writes without checking again.
#[derive(Clone, Copy, Debug)]
pub(super) struct RacyCondition(pub(super) Duration);

/// State shared with a connection's socket, through which a fault rule resets the connection or
/// waits for a flush.
#[derive(Debug, Default)]
pub(super) struct Link {
    reset: AtomicBool,
    flushed: Notify,
}

impl Link {
    pub(super) fn is_reset(&self) -> bool {
        self.reset.load(Ordering::Relaxed)
    }

    /// Wakes the tasks that wait for the socket to be flushed.
    pub(super) fn note_flushed(&self) {
        self.flushed.notify_waiters();
    }

    fn reset(&self) -> HttpError {
        self.reset.store(true, Ordering::Relaxed);
        HttpError::from_std_error("a fault rule resets the connection".into())
    }
}

impl Plan {
    /// Serves a request with the handler `work`, and applies the fault rules that fire on it.
    pub(super) async fn intercept<F>(
        &self,
        mut request: Request<Body>,
        link: Arc<Link>,
        work: impl FnOnce(Request<Body>) -> F,
    ) -> Result<HttpResponse, HttpError>
    where
        F: Future<Output = Result<HttpResponse, HttpError>>,
    {
        let summary = RequestSummary::new(&request);
        let decision = self.decide(&summary);
        // Imitate a slow network: delay a write before it takes effect, but delay a read after it
        // has been served, so that its response may be stale.
        let is_write = [Method::PUT, Method::POST, Method::DELETE].contains(request.method());
        if is_write {
            pause(decision.delay).await;
        }
        for bandwidth in &decision.bandwidths {
            request = request.map(|body| paced(body, bandwidth.clone()));
        }

        let work = |request| self.noting_writes(&summary.key, request, work);
        let answer = match decision.hit {
            None => work(request).await,
            Some(hit) => self.inject(hit, &summary, request, link, work).await,
        };
        if !is_write {
            pause(decision.delay).await;
        }

        let mut answer = answer?;
        for bandwidth in decision.bandwidths {
            answer = replace_body(answer, |body| paced(body, bandwidth));
        }
        Ok(answer)
    }

    /// Serves a request with the handler `work`. Records a successful PUT if an `omit` rule needs
    /// to know how or when keys were written.
    async fn noting_writes<F>(
        &self,
        key: &str,
        request: Request<Body>,
        work: impl FnOnce(Request<Body>) -> F,
    ) -> Result<HttpResponse, HttpError>
    where
        F: Future<Output = Result<HttpResponse, HttpError>>,
    {
        let is_put = request.method() == Method::PUT;
        let replaces = Writes::replaces(request.headers());
        let answer = work(request).await?;
        if let Some(writes) = &self.writes
            && is_put
            && answer.status().is_success()
        {
            writes.note(key, replaces);
        }
        Ok(answer)
    }

    /// Applies the action of the rule that fired. The action decides whether and when the request
    /// reaches the handler `work`.
    async fn inject<F>(
        &self,
        hit: Hit<'_>,
        summary: &RequestSummary,
        mut request: Request<Body>,
        link: Arc<Link>,
        work: impl FnOnce(Request<Body>) -> F,
    ) -> Result<HttpResponse, HttpError>
    where
        F: Future<Output = Result<HttpResponse, HttpError>>,
    {
        let method = request.method().clone();
        match &hit.rule.action {
            // These two actions never get here, because `intercept` applies them itself.
            Action::Delay { .. } | Action::Bandwidth { .. } => work(request).await,
            Action::Status(refusal) => {
                // Closing a connection with an unread body would reset it before the client has
                // read the answer.
                drain(request.into_body()).await;
                Ok(refusal.answer(&method))
            }
            Action::Reset {} => Err(link.reset()),
            Action::ApplyThenReset {} => {
                drop(work(request).await);
                Err(link.reset())
            }
            Action::ApplyThenStatus(refusal) => {
                drop(work(request).await?);
                Ok(refusal.answer(&method))
            }
            Action::Stall { seconds: None } if hit.rule.until == Duration::MAX => {
                // Read the body before stalling for ever. Otherwise the server would never notice
                // that the client has disconnected.
                drain(request.into_body()).await;
                std::future::pending().await
            }
            Action::Stall { seconds } => {
                let stall = match seconds {
                    Some(seconds) => Duration::from_secs_f64(*seconds),
                    None => hit.rule.until.saturating_sub(self.since_start()),
                };
                tokio::time::sleep(stall).await;
                work(request).await
            }
            Action::IgnoreCondition {} => {
                request.extensions_mut().insert(IgnoreCondition);
                work(request).await
            }
            Action::RacyCondition { delay_ms } => {
                let gap = Duration::from_millis(delay_ms.0);
                request.extensions_mut().insert(RacyCondition(gap));
                work(request).await
            }
            Action::Omit(omission) => {
                listings::ask_for_plain_xml(request.headers_mut());
                let began = tokio::time::Instant::now();
                if let Some(delay_ms) = omission.delay_ms {
                    tokio::time::sleep(Duration::from_millis(delay_ms.0)).await;
                }
                let answer = work(request).await?;
                let (answer, has_omitted) = omission
                    .apply(answer, hit.nth, began, self.writes.as_ref())
                    .await?;
                if has_omitted {
                    self.log(hit, summary);
                } else {
                    self.undo_hit(hit, summary);
                }
                Ok(answer)
            }
            action @ (Action::Truncate { .. }
            | Action::Corrupt { .. }
            | Action::SlowBody { .. }
            | Action::Hide { .. }) => {
                let answer = work(request).await?;
                if ends_before_fault(&answer, action) || !answer.status().is_success() {
                    self.undo_hit(hit, summary);
                    return Ok(answer);
                }
                self.log(hit, summary);
                Ok(spoil(answer, action, &method, link))
            }
        }
    }
}

/// Applies an action that damages, slows down or hides a successful answer.
fn spoil(answer: HttpResponse, action: &Action, method: &Method, link: Arc<Link>) -> HttpResponse {
    match action {
        Action::Truncate { bytes } => replace_body(answer, |body| cut(body, bytes.0, link)),
        Action::Corrupt { offset } => replace_body(answer, |body| corrupted(body, offset.0)),
        Action::SlowBody { bytes_per_second } => {
            let bandwidth = Arc::new(Bandwidth::new(bytes_per_second.0));
            replace_body(answer, |body| paced(body, bandwidth))
        }
        Action::Hide { .. } => no_such_key().answer(method),
        _ => answer,
    }
}

/// Whether the body is known to end before the byte at which `action` would cut or corrupt it.
fn ends_before_fault(answer: &HttpResponse, action: &Action) -> bool {
    let offset = match action {
        Action::Truncate { bytes } => bytes.0,
        Action::Corrupt { offset } => offset.0,
        _ => return false,
    };
    length(answer).is_some_and(|length| length <= offset)
}

/// The answer for an object that a rule hides.
fn no_such_key() -> Refusal {
    Refusal {
        status: StatusCode::NOT_FOUND,
        code: "NoSuchKey".to_owned(),
        message: rules::MESSAGE,
    }
}

impl RequestSummary {
    /// Extracts the method and the key from a path-style request (`/BUCKET/KEY`).
    fn new(request: &Request<Body>) -> Self {
        let path = request.uri().path();
        let path = path.trim_prefix('/');
        let key = path.split_once('/').map_or("", |(_, key)| key);
        let is_listing = request.method() == Method::GET && key.is_empty();
        if is_listing {
            return Self {
                method: "LIST".to_owned(),
                key: listed_prefix(request),
            };
        }
        Self {
            method: request.method().as_str().to_owned(),
            key: percent_decode_str(key).decode_utf8_lossy().into_owned(),
        }
    }
}

/// The prefix that a listing asks for; empty if it has none.
fn listed_prefix(request: &Request<Body>) -> String {
    let query = request.uri().query().unwrap_or_default();
    for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
        if name == "prefix" {
            return value.into_owned();
        }
    }
    String::new()
}

/// Waits with a precision of some tens of microseconds. Tokio's timer rounds up to whole
/// milliseconds.
async fn pause(delay: Duration) {
    if !delay.is_zero() {
        Timer::new()
            .until_ns(monotonic_ns() + delay.as_nanos() as u64)
            .await;
    }
}

/// Reads a body to its end and discards it.
async fn drain(mut body: Body) {
    while let Some(Ok(_)) = body.frame().await {}
}
