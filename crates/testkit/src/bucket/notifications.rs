//! MinIO's stream of notifications.

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use http::Response;
use http_body_util::StreamBody;
use hyper::body::Frame;
use object_store::client::{HttpResponse, HttpResponseBody};
use serde_json::json;

/// What the store does with a request for notifications.
#[derive(Clone, Copy, Debug, Default)]
pub enum Stream {
    #[default]
    EndsAtOnce,
    NotOffered,
    Silent,
    Works,
}

#[derive(Debug, Default)]
pub struct Notifications {
    pub stream: Stream,
    /// The listeners, each with the prefix that it listens for.
    listeners: Vec<(String, UnboundedSender<Bytes>)>,
}

impl Notifications {
    pub(super) fn listen(&mut self, query: &str) -> http::Result<HttpResponse> {
        let (_, prefix) = url::form_urlencoded::parse(query.as_bytes())
            .find(|(name, _)| name == "prefix")
            .unwrap();
        let (listener, lines) = unbounded();
        match self.stream {
            Stream::EndsAtOnce => {}
            Stream::NotOffered => {
                return Response::builder().status(501).body(String::new().into());
            }
            Stream::Silent | Stream::Works => self.listeners.push((prefix.into(), listener)),
        }
        let body = StreamBody::new(lines.map(|line| Ok(Frame::data(line))));
        Response::builder()
            .header("content-type", "text/event-stream")
            .body(HttpResponseBody::new(body))
    }

    pub(super) fn written(&self, key: &str, size: usize) {
        for (prefix, listener) in &self.listeners {
            if matches!(self.stream, Stream::Works) && key.starts_with(prefix) {
                let event =
                    json!({ "Records": [{ "s3": { "object": { "key": key, "size": size } } }] });
                let _ = listener.unbounded_send(format!("{event}\n").into());
            }
        }
    }
}
