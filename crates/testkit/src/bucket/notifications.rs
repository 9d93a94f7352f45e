//! MinIO's stream of notifications.

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use http::Response;
use http_body_util::StreamBody;
use hyper::body::Frame;
use object_store::client::{HttpResponse, HttpResponseBody};
use serde_json::json;

/// How the store responds to a request for notifications.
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
    listeners: Vec<Listener>,
}

/// A client that listens for the writes below a prefix.
#[derive(Debug)]
struct Listener {
    prefix: String,
    sender: UnboundedSender<Bytes>,
}

impl Notifications {
    /// Answers a request for notifications with a stream that has one line for each event.
    pub(super) fn listen(&mut self, query: &str) -> http::Result<HttpResponse> {
        let (_, prefix) = url::form_urlencoded::parse(query.as_bytes())
            .find(|(name, _)| name == "prefix")
            .unwrap();
        let (sender, lines) = unbounded();
        match self.stream {
            Stream::EndsAtOnce => {}
            Stream::NotOffered => {
                return Response::builder().status(501).body(String::new().into());
            }
            Stream::Silent | Stream::Works => {
                let prefix = prefix.into_owned();
                self.listeners.push(Listener { prefix, sender });
            }
        }

        let body = StreamBody::new(lines.map(|line| Ok(Frame::data(line))));
        Response::builder()
            .header("content-type", "text/event-stream")
            .body(HttpResponseBody::new(body))
    }

    /// Tells the listeners that an object was written.
    pub(super) fn written(&self, key: &str, size: usize) {
        if !matches!(self.stream, Stream::Works) {
            return;
        }
        let object = json!({ "key": key, "size": size });
        let event = json!({ "Records": [{ "s3": { "object": object } }] });
        for listener in &self.listeners {
            if key.starts_with(&listener.prefix) {
                // The client may have stopped listening.
                let _ = listener.sender.unbounded_send(format!("{event}\n").into());
            }
        }
    }
}
