//! MinIO's stream of notifications (`ListenBucketNotification`): a GET of the bucket that stays
//! open, and gets a line of JSON for each new object. Events are hints. They may be lost, late or
//! duplicated, and a failure of the stream doesn't count as an outage of the store.
//!
//! Support for the stream also identifies MinIO and its forks, whatever their `Server` header says.
//! MinIO locks a key while it is written, so s3mq assumes that a store locks keys unless the store
//! says that it has no stream. Finding that out takes one request.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::StreamExt;
use http::header::CONTENT_TYPE;
use object_store::aws::AwsAuthorizer;
use object_store::client::{HttpRequest, HttpRequestBody, HttpResponse};
use object_store::path::Path;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tokio::sync::mpsc;

use super::answers::outcome::{Outcome, is_transient};
use super::client::http::stream_client;
use super::client::pool::STREAM_PERMITS;
use super::connection::Refusal;
use super::connection::purpose::{Purpose, Target};
use super::retry::Backoff;
use super::{Prefix, Store, one_line};

/// New events are dropped while this many are unread.
const MAX_UNREAD: usize = 256;
/// The longest line that is accepted. An event has about a kilobyte.
const MAX_LINE_BYTES: usize = 1 << 20;
/// The interval at which the store is asked to send an empty line as a keep-alive.
const PING_SECONDS: u64 = 10;
/// A stream that is silent for this long counts as dead.
const MAX_SILENCE: Duration = Duration::from_secs(3 * PING_SECONDS);
/// The longest pause before the first attempt to connect again.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// The cap on the backoff between attempts to reconnect.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// Servers that aren't asked for notifications, by the start of their `Server` header: they would
/// answer with a listing, and bill it. All other servers are asked, since a reverse proxy may have
/// renamed MinIO.
const WITHOUT_A_STREAM: [&str; 3] = ["AmazonS3", "SeaweedFS", "s3mq/"];

/// An object that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Created {
    pub key: Path,
    pub size: u64,
}

/// Why a stream ended.
enum Ended {
    /// The stream failed, but may work on the next attempt.
    Broken(String),
    Refused(Refusal),
}

impl Ended {
    fn broken(error: impl std::error::Error + 'static) -> Self {
        Self::Broken(one_line(&error))
    }
}

impl Store {
    /// Subscribes to notifications of new objects below `directory`, from about now until the
    /// receiver is dropped. The channel is closed if the store sends no notifications.
    pub(crate) fn listen(&self, directory: &Prefix) -> mpsc::Receiver<Created> {
        let (events, receiver) = mpsc::channel(MAX_UNREAD);
        if self.why_no_notifications().is_none() {
            self.state.has_listened.store(true, Relaxed);
            let store = self.clone();
            let directory = directory.directory();
            s3mq_seam::spawn(async move {
                tokio::select! {
                    biased;
                    () = events.closed() => {}
                    () = store.keep_listening(&directory, &events) => {}
                }
            });
        }
        receiver
    }

    /// Why this connection doesn't listen for notifications; `None` if nothing prevents it.
    pub fn why_no_notifications(&self) -> Option<String> {
        match self.refusal() {
            None | Some(Refusal::Denied(_)) if !self.listens => {
                Some("they are switched off".to_owned())
            }
            refusal => refusal.map(ToString::to_string),
        }
    }

    /// Whether a GET may block while its key is being written, as on MinIO. Such servers are
    /// recognized by their notification stream. The result is true until the store says that it has
    /// no stream, because other stores say so at once, while MinIO responds only with its first
    /// event.
    pub fn may_lock_keys(&self) -> bool {
        !matches!(self.refusal(), Some(Refusal::NotOffered))
    }

    /// Whether the store may accept a conditional PUT of an object that exists. Releases of MinIO
    /// up to October 2025 do so while too many drives are away to read the object. A GET then
    /// fails.
    pub(crate) fn may_ignore_conditions(&self) -> bool {
        self.may_lock_keys()
    }

    /// Asks the store for a notification stream in the background, since its response decides
    /// [`Store::may_lock_keys`]. Does nothing if the store was already asked. The credentials must
    /// allow listing `directory`.
    pub fn probe_key_lock(&self, directory: &Prefix) {
        if self.refusal().is_some() {
            return;
        }
        let was_asked = self.state.has_listened.swap(true, Relaxed);
        if !was_asked {
            let store = self.clone();
            let directory = directory.directory();
            s3mq_seam::spawn(async move { store.probe_stream(&directory).await });
        }
    }

    /// Requests the notification stream until the store accepts or refuses it, or the backoff
    /// reaches `MAX_PAUSE`.
    async fn probe_stream(&self, directory: &str) {
        let mut backoff = Backoff(FIRST_PAUSE);
        loop {
            match self.open_stream(directory).await {
                Ok(_) => return,
                Err(Ended::Refused(why)) => {
                    let _ = self.state.notifications_refused.set(why);
                    return;
                }
                Err(Ended::Broken(_)) if backoff.0 >= MAX_PAUSE => return,
                Err(Ended::Broken(_)) => backoff.pause(MAX_PAUSE).await,
            }
        }
    }

    /// Why the store sends no notifications; `None` if it does, or if that isn't known yet.
    fn refusal(&self) -> Option<&Refusal> {
        // The embedded server has no stream, unless it models a store that has one.
        let lacks_stream = self.state.server.get().is_some_and(|server| {
            WITHOUT_A_STREAM.iter().any(|name| server.starts_with(name))
                && !server.contains("modelled")
        });
        if lacks_stream || self.config.is_aws() || self.config.is_directory_bucket() {
            Some(&Refusal::NotOffered)
        } else {
            self.state.notifications_refused.get()
        }
    }

    /// Forwards events, and connects again whenever the stream breaks. Returns only if the store
    /// refuses the stream before it has ever worked.
    async fn keep_listening(&self, directory: &str, events: &mpsc::Sender<Created>) {
        let _permit = STREAM_PERMITS.acquire().await;
        let mut backoff = Backoff(FIRST_PAUSE);
        let mut has_worked = false;
        loop {
            let ended = match self.open_stream(directory).await {
                Ok(stream) => {
                    has_worked = true;
                    let forward = |created| {
                        backoff = Backoff(FIRST_PAUSE);
                        let _ = events.try_send(created);
                    };
                    read_events(stream, directory, forward).await
                }
                // This refusal may be temporary: a token may have expired, or a proxy may answer
                // for a store that restarts.
                Err(Ended::Refused(why)) if has_worked => Ended::Broken(why.to_string()),
                Err(ended) => ended,
            };
            match ended {
                Ended::Broken(why) => {
                    tracing::info!("notifications stopped, connecting again: {why}")
                }
                Ended::Refused(why) => {
                    tracing::info!("polling without notifications: {why}");
                    let _ = self.state.notifications_refused.set(why);
                    return;
                }
            }
            backoff.pause(MAX_PAUSE).await;
        }
    }

    /// Builds and signs the request for the events below `directory`.
    async fn stream_request(&self, directory: &str) -> Result<HttpRequest, Ended> {
        let config = &self.config;
        // `max-keys` keeps the answer short if a store takes this request for a listing.
        let url = format!(
            "{}?events=s3%3AObjectCreated%3A%2A&max-keys=1&ping={PING_SECONDS}&prefix={}",
            config.bucket_url(),
            utf8_percent_encode(directory, NON_ALPHANUMERIC)
        );
        let mut request = http::Request::get(url)
            .body(HttpRequestBody::empty())
            .map_err(Ended::broken)?;
        let credentials = self.retrying.pages.credentials();
        let keys = credentials.get_credential().await.map_err(Ended::broken)?;
        AwsAuthorizer::new(&keys, "s3", &config.region)
            .try_authorize(&mut request, None)
            .map_err(Ended::broken)?;
        Ok(request)
    }

    async fn open_stream(&self, directory: &str) -> Result<HttpResponse, Ended> {
        let request = self.stream_request(directory).await?;
        let client = stream_client(self.config.clone(), MAX_SILENCE)
            .await
            .map_err(Ended::broken)?;
        self.state
            .count_unanswered(Purpose::Listen, Target::Other, 0);
        let answer = client.execute(request).await.map_err(Ended::broken)?;

        let is_stream = answer
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|content_type| content_type.as_bytes().starts_with(b"text/event-stream"));
        match answer.status().as_u16() {
            200 if is_stream => Ok(answer),
            status if is_transient(status) => Err(Ended::Broken(format!("status {status}"))),
            status @ (401 | 403) => {
                let body = answer.into_body().bytes().await.unwrap_or_default();
                let code = Outcome::of(status, |_| None, &body)
                    .code
                    .unwrap_or_else(|| status.to_string());
                Err(Ended::Refused(Refusal::Denied(code)))
            }
            _ => Err(Ended::Refused(Refusal::NotOffered)),
        }
    }
}

/// Calls `forward` with each event until the stream ends.
async fn read_events(
    stream: HttpResponse,
    directory: &str,
    mut forward: impl FnMut(Created),
) -> Ended {
    let mut chunks = stream.into_body().bytes_stream();
    let mut unread = Vec::new();
    while unread.len() <= MAX_LINE_BYTES {
        match chunks.next().await {
            Some(Ok(chunk)) => unread.extend_from_slice(&chunk),
            Some(Err(error)) => return Ended::broken(error),
            None => return Ended::Broken("the store closed the stream".to_owned()),
        }
        let Some(last_newline) = unread.iter().rposition(|byte| *byte == b'\n') else {
            continue;
        };
        for line in unread[..=last_newline].split_inclusive(|byte| *byte == b'\n') {
            for created in parse(line, directory) {
                forward(created);
            }
        }
        unread.drain(..=last_newline);
    }
    Ended::Broken("a line has no end".to_owned())
}

/// The events of a line; none for a ping or anything unknown.
fn parse(line: &[u8], directory: &str) -> impl Iterator<Item = Created> {
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Line {
        records: Vec<Record>,
    }
    #[derive(Deserialize)]
    struct Record {
        s3: Subject,
    }
    #[derive(Deserialize)]
    struct Subject {
        object: Object,
    }
    #[derive(Deserialize)]
    struct Object {
        key: String,
        #[serde(default)]
        size: u64,
    }
    let Line { records } = serde_json::from_slice(line).unwrap_or_default();
    let objects = records.into_iter().map(|record| record.s3.object);
    objects.filter_map(|Object { key, size }| {
        Some(Created {
            key: decode_key(&key, directory)?,
            size,
        })
    })
}

/// The key of an event below `directory`. MinIO sends it as it is, and RustFS encodes it like a
/// value in a URL's query. A plain key isn't decoded, since its directory may contain `%` or `+`.
fn decode_key(key: &str, directory: &str) -> Option<Path> {
    if key.contains('/') && key.starts_with(directory) {
        return Path::parse(key).ok();
    }
    Path::from_url_path(key.replace('+', " ")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_decoded_only_if_it_is_encoded() {
        for key in ["a b+%41/x", "a+b%2B%2541%2Fx", "a%20b%2B%2541/x"] {
            assert_eq!(decode_key(key, "a b+%41/").unwrap().as_ref(), "a b+%41/x");
        }
        assert_eq!(decode_key("log%2Fx", "").unwrap().as_ref(), "log/x");
    }

    #[test]
    fn events_are_read_and_anything_else_is_passed_over() {
        let event =
            br#"  {"Records":[{"eventName":"x","s3":{"object":{"key":"a b/%41.json","size":7}}}]}"#;
        let created = Created {
            key: Path::parse("a b/%41.json").unwrap(),
            size: 7,
        };
        assert_eq!(parse(event, "a b/").collect::<Vec<_>>(), [created]);
        for other in [
            &br#"{"Records":null}"#[..],
            b" \n",
            b"<Error/>",
            b"\xff",
            &event[..40],
        ] {
            assert_eq!(parse(other, "").count(), 0);
        }
    }
}
