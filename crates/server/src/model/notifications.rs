//! MinIO's stream of notifications, with the key and the size of each object that a PUT writes.

use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Extensions, HeaderMap, HeaderValue, Method, StatusCode, Uri};
use http_body_util::StreamBody;
use hyper::body::Frame;
use percent_encoding::percent_decode_str;
use s3s::{Body, HttpResponse, S3Request, S3Response, S3Result};
use serde_json::json;
use tokio::sync::broadcast;
use tokio::time::{Instant, timeout_at};

/// A subscriber is disconnected if it falls this many events behind.
const MAX_UNSENT: usize = 1024;
/// An empty line is sent as a keep-alive after this long without an event.
const PING: Duration = Duration::from_secs(10);

/// An object that a PUT has written.
#[derive(Clone, Debug)]
struct Written {
    /// The path has the form `/BUCKET/KEY`.
    path: String,
    size: u64,
}

/// A client that listens for the objects below a prefix.
struct Subscriber {
    events: broadcast::Receiver<Written>,
    bucket_path: String,
    prefix: String,
}

/// Tells all subscribers of each new object.
#[derive(Debug)]
pub(super) struct Notifications(broadcast::Sender<Written>);

fn parameter(uri: &Uri, name: &str) -> Option<String> {
    let mut parameters = url::form_urlencoded::parse(uri.query()?.as_bytes());
    parameters
        .find(|(given, _)| given == name)
        .map(|(_, value)| value.into_owned())
}

/// A route that authenticates a request for notifications, and answers 501 (Not Implemented). If
/// the latency model offers notifications, it replaces that response with the event stream.
pub(crate) struct Listen;

#[async_trait::async_trait]
impl s3s::route::S3Route for Listen {
    fn is_match(&self, method: &Method, uri: &Uri, _: &HeaderMap, _: &mut Extensions) -> bool {
        method == Method::GET && parameter(uri, "events").is_some()
    }

    async fn call(&self, _: S3Request<Body>) -> S3Result<S3Response<Body>> {
        Ok(S3Response::with_status(
            Body::empty(),
            StatusCode::NOT_IMPLEMENTED,
        ))
    }
}

impl Notifications {
    pub(super) fn new() -> Self {
        Self(broadcast::Sender::new(MAX_UNSENT))
    }

    pub(super) fn written(&self, uri: &Uri, size: u64) {
        let path = percent_decode_str(uri.path())
            .decode_utf8_lossy()
            .into_owned();
        // Sending fails only if nobody listens.
        let _ = self.0.send(Written { path, size });
    }

    /// Subscribes to a bucket's events, and returns the streaming response; `None` if `uri` doesn't
    /// ask for events.
    pub(super) fn stream(&self, uri: &Uri) -> Option<HttpResponse> {
        parameter(uri, "events")?;
        let subscriber = Subscriber {
            bucket_path: format!("{}/", uri.path().trim_end_matches('/')),
            prefix: parameter(uri, "prefix").unwrap_or_default(),
            events: self.0.subscribe(),
        };
        let lines = futures::stream::unfold(subscriber, |mut subscriber| async move {
            let line = subscriber.next_line().await? + "\n";
            let frame = Frame::data(Bytes::from(line));
            Some((Ok::<_, !>(frame), subscriber))
        });
        let mut answer = HttpResponse::new(Body::http_body_unsync(StreamBody::new(lines)));
        answer
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        Some(answer)
    }
}

impl Subscriber {
    /// The next event, or an empty line after [`PING`]; `None` if the stream ends.
    async fn next_line(&mut self) -> Option<String> {
        let ping_at = Instant::now() + PING;
        while let Ok(event) = timeout_at(ping_at, self.events.recv()).await {
            let Written { path, size } = event.ok()?;
            if let Some(key) = path.strip_prefix(&self.bucket_path)
                && key.starts_with(&self.prefix)
            {
                let s3 = json!({ "object": { "key": key, "size": size } });
                let event = json!({ "eventName": "s3:ObjectCreated:Put", "s3": s3 });
                return Some(json!({ "Records": [event] }).to_string());
            }
        }
        Some(String::new())
    }
}
