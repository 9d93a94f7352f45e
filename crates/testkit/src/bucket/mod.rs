//! A bucket whose objects and faults a test reads and changes at any moment. Each simulated process
//! has a [`Connection`], by which the test freezes it or cuts it off.
//!
//! The bucket has traits of older MinIO that the embedded server lacks: `If-Match` on a missing key
//! creates it, and a key that is being overwritten may seem to be missing.

#![allow(
    missing_docs,
    reason = "most fields and variants are plain from their names"
)]

mod connection;
mod notifications;

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response};
use object_store::client::HttpResponse;
use s3mq_seam::random;

pub use connection::{Connection, Frozen};
pub use notifications::{Notifications, Stream};

/// A test's own record of what happens to the objects.
pub trait Ledger: Debug + Send + 'static {
    /// Called before `key` is added to `objects`.
    fn written(&mut self, _objects: &Objects, _key: &str, _body: &[u8], _now_ms: i64) {}

    fn deleted(&mut self, _key: &str, _age_ms: i64) {}

    /// An object as the store returns it.
    fn as_read(&self, _key: &str, body: &Bytes) -> Bytes {
        body.clone()
    }

    /// The id of the table that is in the bucket.
    fn table(&self) -> Option<String> {
        None
    }

    /// Whether to refuse a request as too old. It was sent when the bucket had this table.
    fn is_too_late(&self, _objects: &Objects, _request: &Parts, _table: Option<String>) -> bool {
        false
    }
}

impl Ledger for () {}

#[derive(Clone, Debug)]
pub struct Object {
    pub body: Bytes,
    pub written_ms: i64,
    e_tag: String,
    is_overwritten: bool,
}

pub type Objects = BTreeMap<String, Object>;

#[derive(Debug, Default)]
pub struct Bucket<L = ()> {
    pub objects: Objects,
    pub ledger: L,
    pub notifications: Notifications,
    /// How much longer than a round trip a PUT takes, and any other request.
    pub put_delay: Duration,
    pub other_delay: Duration,
    /// How far the store's clock is ahead of the hosts'.
    pub ahead_ms: i64,
    /// How far the clock of the node that dates leases is behind the clock of the node that
    /// answers.
    pub written_behind_ms: i64,
    /// The status and code of an outage, and the requests that it affects. Without a code, a
    /// gateway answers in the store's place.
    pub outage: Option<(u16, &'static str, Of)>,
    /// Whether keys that were just overwritten are left out of some listings, and now and then not
    /// found.
    pub is_a_cluster: bool,
    /// This many listings lack the keys that contain this text.
    pub unlisted: (&'static str, u32),
    /// This many GETs don't find the keys that contain this text.
    pub not_found: (&'static str, u32),
    /// Whether a PUT is applied a while after its condition was checked.
    pub is_racy: bool,
    /// Requests whose address contains this text are denied.
    pub denied: Option<&'static str>,
    /// With the next request for a key that ends in this text, the bucket has these objects
    /// instead.
    pub replaced: Option<(&'static str, Objects)>,
    /// Changes the next log entry that the store returns and that adds a file.
    pub changed_entry: Option<fn(&str) -> String>,
    /// The requests so far.
    pub requests: Vec<String>,
    /// The PUTs of processes that were cut off. They may still be applied.
    pub late_puts: Vec<(Parts, Bytes)>,
    connections: usize,
    last_not_found_ms: i64,
    now_ms: i64,
    writes: u64,
}

/// How many requests there were of each kind that S3 bills.
#[derive(Debug, Default)]
pub struct Counts {
    pub puts: usize,
    pub gets: usize,
    pub lists: usize,
}

impl Counts {
    /// Counts lines of [`Bucket::requests`].
    pub fn add(&mut self, requests: &[String]) {
        for (_, request) in requests.iter().filter_map(|line| line.split_once(": ")) {
            match request.split_once(' ') {
                Some(("PUT", _)) => self.puts += 1,
                Some(("GET", target)) if target.contains("list-type=") => self.lists += 1,
                Some(("GET" | "HEAD", _)) => self.gets += 1,
                _ => {}
            }
        }
    }
}

/// The requests that an outage affects.
#[derive(Clone, Copy, Debug)]
pub enum Of {
    All,
    Writes,
    /// Reads of objects. Listings still work.
    Reads,
    ReadsOfDataFiles,
    ReadsOfRanges,
    /// Reads of the keys that end in this text.
    ReadsOfKey(&'static str),
}

impl Of {
    fn includes(self, request: &Parts) -> bool {
        let (key, is_read) = (
            key_of(request),
            matches!(request.method, Method::GET | Method::HEAD),
        );
        match self {
            Self::All => true,
            Self::ReadsOfRanges => request.headers.contains_key("range"),
            Self::ReadsOfKey(end) => is_read && key.ends_with(end),
            Self::Writes => request.method == Method::PUT,
            Self::Reads => is_read && !key.is_empty(),
            Self::ReadsOfDataFiles => {
                is_read && key.ends_with(".parquet") && !key.contains("/_delta_log/")
            }
        }
    }
}

fn refusal(status: u16, code: &str) -> HttpResponse {
    let body = if code.is_empty() {
        String::new()
    } else {
        format!("<Error><Code>{code}</Code></Error>")
    };
    Response::builder()
        .status(status)
        .body(body.into())
        .unwrap()
}

fn date(ms: i64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(ms as u64))
}

fn key_of(request: &Parts) -> &str {
    request
        .uri
        .path()
        .trim_start_matches("/s3mq")
        .trim_start_matches('/')
}

impl<L: Ledger> Bucket<L> {
    /// Stores an object at once, without a connection.
    pub fn put(&mut self, key: &str, body: Bytes) {
        let request = http::Request::put(format!("/s3mq/{key}")).body(body);
        let (request, body) = request.unwrap().into_parts();
        self.apply_now(&request, body);
    }

    pub fn apply_late_put(&mut self, index: usize) {
        let (request, body) = self.late_puts.remove(index);
        self.apply_now(&request, body);
    }

    fn apply_now(&mut self, request: &Parts, body: Bytes) {
        self.now_ms = s3mq_clock::wall_us() / 1_000 + self.ahead_ms;
        self.serve(request, body);
    }

    /// Whether the condition of a PUT doesn't hold.
    fn refuses(&self, request: &Parts) -> bool {
        self.objects.get(key_of(request)).is_some_and(|old| {
            request.headers.contains_key("if-none-match")
                || request
                    .headers
                    .get("if-match")
                    .is_some_and(|tag| *tag != old.e_tag)
        })
    }

    fn seems_missing(&self, object: &Object, probability: f64) -> bool {
        self.is_a_cluster
            && object.is_overwritten
            && self.now_ms - object.written_ms < 300
            && random::fraction() < probability
    }

    /// Whether a GET is answered with 404 although the key exists. Random misses never come twice
    /// in a row.
    fn hides(&mut self, key: &str) -> bool {
        let Some(object) = self.objects.get(key) else {
            return false;
        };
        if self.not_found.1 > 0 && key.contains(self.not_found.0) {
            self.not_found.1 -= 1;
        } else if self.now_ms - self.last_not_found_ms > 3_000 && self.seems_missing(object, 0.3) {
            self.last_not_found_ms = self.now_ms;
        } else {
            return false;
        }
        true
    }

    fn serve(&mut self, request: &Parts, body: Bytes) -> HttpResponse {
        let key = key_of(request);
        if let Some((_, objects)) = self.replaced.take_if(|(end, _)| key.ends_with(*end)) {
            self.objects = objects;
        }
        if self
            .denied
            .is_some_and(|text| request.uri.to_string().contains(text))
        {
            return refusal(403, "AccessDenied");
        }
        if request.method == Method::GET && self.hides(key) {
            return refusal(404, "NoSuchKey");
        }
        let header = |name| {
            request
                .headers
                .get(name)
                .map(|value| value.to_str().unwrap())
        };
        let answer = Response::builder();
        let answer = match (request.method.as_str(), self.objects.get(key)) {
            ("GET", _)
                if request
                    .uri
                    .query()
                    .is_some_and(|query| query.starts_with("events=")) =>
            {
                self.notifications.listen(request.uri.query().unwrap())
            }
            ("GET", _) if key.is_empty() => {
                answer.body(self.list(request.uri.query().unwrap()).into())
            }
            ("GET", None) => return refusal(404, "NoSuchKey"),
            ("HEAD", None) => return refusal(404, ""),
            (
                "GET" | "HEAD",
                Some(Object {
                    body,
                    written_ms,
                    e_tag,
                    ..
                }),
            ) => {
                let (mut answer, mut range) = (answer.header("etag", e_tag), 0..body.len());
                if let Some((first, last)) =
                    header("range").and_then(|range| range["bytes=".len()..].split_once('-'))
                {
                    range = first.parse().unwrap()..last.parse::<usize>().unwrap() + 1;
                    answer = answer.status(206).header(
                        "content-range",
                        format!("bytes {first}-{last}/{}", body.len()),
                    );
                }
                let is_lease = body.starts_with(b"{\"generation\"");
                let written_ms = written_ms - if is_lease { self.written_behind_ms } else { 0 };
                let answer = answer
                    .header("last-modified", date(written_ms))
                    .header("content-length", range.len());
                let entry = str::from_utf8(body)
                    .ok()
                    .filter(|text| text.contains("{\"add\""));
                let body = match entry.and_then(|entry| Some(self.changed_entry.take()?(entry))) {
                    Some(changed) => changed.into(),
                    None => self.ledger.as_read(key, body),
                };
                answer.body(body.slice(range).into())
            }
            ("PUT", _) if self.refuses(request) => return refusal(412, "PreconditionFailed"),
            ("PUT", old) => {
                let is_overwritten = old.is_some();
                self.writes += 1;
                self.notifications.written(key, body.len());
                self.ledger.written(&self.objects, key, &body, self.now_ms);
                let object = Object {
                    body,
                    written_ms: self.now_ms,
                    e_tag: self.writes.to_string(),
                    is_overwritten,
                };
                self.objects.insert(key.to_owned(), object);
                answer
                    .header("etag", self.writes)
                    .body(String::new().into())
            }
            ("POST", _) => {
                let mut deleted = String::new();
                for rest in String::from_utf8_lossy(&body).split("<Key>").skip(1) {
                    let key = rest.split_once("</Key>").unwrap().0;
                    if let Some(object) = self.objects.remove(key) {
                        self.ledger.deleted(key, self.now_ms - object.written_ms);
                    }
                    deleted += &format!("<Deleted><Key>{key}</Key></Deleted>");
                }
                answer.body(format!("<DeleteResult>{deleted}</DeleteResult>").into())
            }
            _ => return refusal(501, "NotImplemented"),
        };
        answer.unwrap()
    }

    fn list(&mut self, query: &str) -> String {
        let query: HashMap<_, _> = url::form_urlencoded::parse(query.as_bytes()).collect();
        let [prefix, after] =
            ["prefix", "start-after"].map(|name| query.get(name).map_or("", AsRef::as_ref));
        let objects = self
            .objects
            .iter()
            .filter(|(key, _)| key.starts_with(prefix) && key.as_str() > after);
        let mut objects: Vec<_> = objects.collect();
        let (all, (text, times)) = (objects.len(), self.unlisted);
        objects.retain(|(key, _)| times == 0 || !key.contains(text));
        self.unlisted.1 -= u32::from(objects.len() < all);
        objects.retain(|(_, object)| !self.seems_missing(object, 0.3));
        let contents = objects.into_iter().map(|(key, Object { body, written_ms, .. })| {
            let (size, time) =
                (body.len(), chrono::DateTime::from_timestamp_millis(*written_ms).unwrap().to_rfc3339());
            format!(
                "<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>{time}</LastModified></Contents>"
            )
        });
        format!(
            "<ListBucketResult>{}</ListBucketResult>",
            contents.collect::<String>()
        )
    }
}
