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
use std::ops::RangeInclusive;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response};
use object_store::client::HttpResponse;
use s3mq_seam::random;

pub use connection::{Connection, Effect, Fault, Frozen};
pub use notifications::{Notifications, Stream};

/// Callbacks through which a test observes the bucket's writes and deletions, and alters its
/// responses.
pub trait Ledger: Debug + Send + 'static {
    /// Called before `key` is added to `objects`.
    fn written(&mut self, _objects: &Objects, _key: &str, _body: &[u8], _now_ms: i64) {}

    fn deleted(&mut self, _key: &str, _age_ms: i64) {}

    /// Returns the body that a read of `key` gets. Override it to alter the stored body.
    fn as_read(&self, _key: &str, body: &Bytes) -> Bytes {
        body.clone()
    }

    /// The id of the table that is in the bucket.
    fn table(&self) -> Option<String> {
        None
    }

    /// Whether to refuse a request as too old. `table` is the id of the table that the bucket had
    /// when the request was sent.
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
    /// The latency of a PUT, in addition to the round-trip time.
    pub put_delay: Duration,
    /// The latency of any request other than a PUT, in addition to the round-trip time.
    pub other_delay: Duration,
    /// The store's clock offset: how far its clock is ahead of the clients' clocks.
    pub ahead_ms: i64,
    /// Backdates the `Last-Modified` header of leases by this much, to imitate a clock offset
    /// between a cluster's nodes.
    pub written_behind_ms: i64,
    /// An outage: its HTTP status, its S3 error code, and the requests that it affects. An empty
    /// code gives a response without a body, as from a gateway.
    pub outage: Option<(u16, &'static str, Of)>,
    /// Whether to imitate a MinIO cluster, whose listings and GETs sometimes miss a key that was
    /// just overwritten.
    pub is_a_cluster: bool,
    /// How long a listing of a log takes. As on MinIO, it may lack the keys that are written meanwhile.
    pub log_listing_time: Duration,
    /// `(text, count)`: keys that contain `text` are omitted from the next `count` listings that
    /// should include them.
    pub unlisted: (&'static str, u32),
    /// `(text, count)`: the next `count` GETs of keys that contain `text` get a 404.
    pub not_found: (&'static str, u32),
    /// Whether the 404 for a missing key lacks its code, as behind some proxies.
    pub drops_no_such_key: bool,
    /// Whether answers name the version of their object, as in a bucket with versioning.
    pub is_versioned: bool,
    /// Whether a PUT is applied a while after its condition was checked.
    pub is_racy: bool,
    /// Requests whose address contains this text are denied.
    pub denied: Option<&'static str>,
    /// `(suffix, objects)`: the bucket's content is replaced by `objects` just before the next
    /// request for a key that ends in `suffix`.
    pub replaced: Option<(&'static str, Objects)>,
    /// A callback that rewrites the response to the next read of a log entry with an `add` action.
    /// The stored entry stays unchanged.
    pub changed_entry: Option<fn(&str) -> String>,
    /// One line for each request so far, as `TIME ms, process NUMBER: METHOD TARGET BODY`.
    pub requests: Vec<String>,
    /// The PUTs that got a 504 because their connection was cut off. A test can deliver them later
    /// with `apply_late_put`.
    pub late_puts: Vec<(Parts, Bytes)>,
    connections: usize,
    /// When a GET last got a random 404 for a key that exists.
    last_not_found_ms: i64,
    /// The store's time at the latest request.
    now_ms: i64,
    /// The number of PUTs that were applied, which is also the latest ETag.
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

/// The requests that an outage or a fault affects.
#[derive(Clone, Copy, Debug)]
pub enum Of {
    All,
    Writes,
    WritesOfDataFiles,
    Commits,
    Listings,
    /// Reads of objects. Listings still work.
    Reads,
    ReadsOfDataFiles,
    ReadsOfRanges,
    /// Reads of the keys that end in this text.
    ReadsOfKey(&'static str),
}

impl Of {
    fn includes(self, request: &Parts) -> bool {
        let key = key_of(request);
        let is_read = matches!(request.method, Method::GET | Method::HEAD);
        let is_write = request.method == Method::PUT;
        let is_in_log = key.contains("/_delta_log/");
        let is_data_file = key.ends_with(".parquet") && !is_in_log;
        match self {
            Self::All => true,
            Self::ReadsOfRanges => request.headers.contains_key("range"),
            Self::ReadsOfKey(end) => is_read && key.ends_with(end),
            Self::Writes => is_write,
            Self::WritesOfDataFiles => is_write && is_data_file,
            Self::Commits => is_write && is_in_log && key.ends_with(".json"),
            Self::Listings => is_read && key.is_empty(),
            Self::Reads => is_read && !key.is_empty(),
            Self::ReadsOfDataFiles => is_read && is_data_file,
        }
    }
}

/// An answer with an error. With an empty `code`, it has no body, like the answer of a gateway.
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

/// The first and the last byte that a request's `Range` header asks for.
fn requested_range(request: &Parts) -> Option<RangeInclusive<usize>> {
    let header = request.headers.get("range")?.to_str().unwrap();
    let (first, last) = header["bytes=".len()..].split_once('-')?;
    Some(first.parse().unwrap()..=last.parse().unwrap())
}

/// An object's element in a listing.
fn listing_entry(key: &str, object: &Object) -> String {
    let size = object.body.len();
    let written = chrono::DateTime::from_timestamp_millis(object.written_ms).unwrap();
    let time = written.to_rfc3339();
    format!(
        "<Contents><Key>{key}</Key><Size>{size}</Size>\
         <LastModified>{time}</LastModified></Contents>"
    )
}

impl<L: Ledger> Bucket<L> {
    /// Stores an object at once, without a connection.
    pub fn put(&mut self, key: &str, body: Bytes) {
        let request = http::Request::put(format!("/s3mq/{key}")).body(body);
        let (request, body) = request.unwrap().into_parts();
        self.apply_now(&request, body);
    }

    /// Lets the PUT at this index of `late_puts` reach the store now.
    pub fn apply_late_put(&mut self, index: usize) {
        let (request, body) = self.late_puts.remove(index);
        self.apply_now(&request, body);
    }

    fn apply_now(&mut self, request: &Parts, body: Bytes) {
        self.update_clock();
        self.serve(request, body);
    }

    fn update_clock(&mut self) {
        self.now_ms = s3mq_clock::wall_us() / 1_000 + self.ahead_ms;
    }

    /// Whether the condition of a PUT doesn't hold. Any condition holds for a missing key.
    fn fails_condition(&self, request: &Parts) -> bool {
        let Some(existing) = self.objects.get(key_of(request)) else {
            return false;
        };
        if request.headers.contains_key("if-none-match") {
            return true;
        }
        let expected_tag = request.headers.get("if-match");
        expected_tag.is_some_and(|tag| *tag != existing.e_tag)
    }

    /// Decides at random whether a simulated cluster overlooks an object. That happens only just
    /// after the object was overwritten.
    fn seems_missing(&self, object: &Object) -> bool {
        let was_just_overwritten = object.is_overwritten && self.now_ms - object.written_ms < 300;
        self.is_a_cluster && was_just_overwritten && random::fraction() < 0.3
    }

    fn is_too_new_to_list(&self, prefix: &str, object: &Object) -> bool {
        let age = Duration::from_millis(self.now_ms.abs_diff(object.written_ms));
        prefix.contains("_delta_log") && age < self.log_listing_time && random::fraction() < 0.5
    }

    /// Whether a GET is answered with 404 although the key exists. Random misses are more than
    /// three seconds apart, so that a prompt retry finds the key.
    fn hides(&mut self, key: &str) -> bool {
        let Some(object) = self.objects.get(key) else {
            return false;
        };

        let (text, misses_left) = &mut self.not_found;
        if *misses_left > 0 && key.contains(*text) {
            *misses_left -= 1;
            return true;
        }
        if self.now_ms - self.last_not_found_ms > 3_000 && self.seems_missing(object) {
            self.last_not_found_ms = self.now_ms;
            return true;
        }
        false
    }

    /// Answers a request, with the faults that the test has set.
    fn serve(&mut self, request: &Parts, body: Bytes) -> HttpResponse {
        let key = key_of(request);
        if let Some((_, objects)) = self.replaced.take_if(|(suffix, _)| key.ends_with(*suffix)) {
            self.objects = objects;
        }
        if let Some(text) = self.denied
            && request.uri.to_string().contains(text)
        {
            return refusal(403, "AccessDenied");
        }
        if request.method == Method::GET && self.hides(key) {
            return refusal(404, "NoSuchKey");
        }

        let query = request.uri.query().unwrap_or_default();
        let exists = self.objects.contains_key(key);
        match request.method.as_str() {
            "GET" if query.starts_with("events=") => self.notifications.listen(query).unwrap(),
            "GET" if key.is_empty() => self.list(query),
            "GET" | "HEAD" if exists => self.read(key, requested_range(request)),
            "GET" if self.drops_no_such_key => refusal(404, ""),
            "GET" => refusal(404, "NoSuchKey"),
            "HEAD" => refusal(404, ""),
            "PUT" if self.fails_condition(request) => refusal(412, "PreconditionFailed"),
            "PUT" => self.write(key, body),
            "POST" => self.delete(&body),
            _ => refusal(501, "NotImplemented"),
        }
    }

    /// Answers a GET or a HEAD of an object that exists.
    fn read(&mut self, key: &str, requested: Option<RangeInclusive<usize>>) -> HttpResponse {
        let object = &self.objects[key];
        let size = object.body.len();
        let mut answer = Response::builder().header("etag", &object.e_tag);

        if self.is_versioned {
            answer = answer.header("x-amz-version-id", &object.e_tag);
        }
        let mut range = 0..size;
        if let Some(requested) = requested {
            let (first, last) = requested.into_inner();
            range = first..last + 1;
            answer = answer
                .status(206)
                .header("content-range", format!("bytes {first}-{last}/{size}"));
        }

        let mut written_ms = object.written_ms;
        let is_lease = object.body.starts_with(b"{\"generation\"");
        if is_lease {
            written_ms -= self.written_behind_ms;
        }

        let body = self.body_as_read(key);
        answer
            .header("last-modified", date(written_ms))
            .header("content-length", range.len())
            .body(body.slice(range).into())
            .unwrap()
    }

    /// The body that a read returns, after the callback `changed_entry` or [`Ledger::as_read`] has
    /// been applied.
    fn body_as_read(&mut self, key: &str) -> Bytes {
        let body = &self.objects[key].body;
        if let Ok(text) = str::from_utf8(body)
            && text.contains("{\"add\"")
            && let Some(change) = self.changed_entry.take()
        {
            return change(text).into();
        }
        self.ledger.as_read(key, body)
    }

    /// Applies a PUT, and tells the listeners and the ledger.
    fn write(&mut self, key: &str, body: Bytes) -> HttpResponse {
        self.writes += 1;
        self.notifications.written(key, body.len());
        self.ledger.written(&self.objects, key, &body, self.now_ms);

        let object = Object {
            body,
            written_ms: self.now_ms,
            e_tag: self.writes.to_string(),
            is_overwritten: self.objects.contains_key(key),
        };
        self.objects.insert(key.to_owned(), object);

        Response::builder()
            .header("etag", self.writes)
            .body(String::new().into())
            .unwrap()
    }

    /// Deletes the keys that the body of a `DeleteObjects` request names.
    fn delete(&mut self, body: &[u8]) -> HttpResponse {
        let mut deleted = String::new();
        for rest in String::from_utf8_lossy(body).split("<Key>").skip(1) {
            let (key, _) = rest.split_once("</Key>").unwrap();
            if let Some(object) = self.objects.remove(key) {
                self.ledger.deleted(key, self.now_ms - object.written_ms);
            }
            deleted += &format!("<Deleted><Key>{key}</Key></Deleted>");
        }
        Response::new(format!("<DeleteResult>{deleted}</DeleteResult>").into())
    }

    /// Answers a listing in a single page.
    fn list(&mut self, query: &str) -> HttpResponse {
        let query: HashMap<_, _> = url::form_urlencoded::parse(query.as_bytes()).collect();
        let prefix = query.get("prefix").map_or("", AsRef::as_ref);
        let start_after = query.get("start-after").map_or("", AsRef::as_ref);
        let (unlisted_text, wrong_listings) = self.unlisted;

        let mut contents = String::new();
        let mut has_left_out = false;
        for (key, object) in &self.objects {
            if !key.starts_with(prefix) || key.as_str() <= start_after {
                continue;
            }
            if wrong_listings > 0 && key.contains(unlisted_text) {
                has_left_out = true;
            } else if !self.seems_missing(object) && !self.is_too_new_to_list(prefix, object) {
                contents += &listing_entry(key, object);
            }
        }

        if has_left_out {
            self.unlisted = (unlisted_text, wrong_listings - 1);
        }
        Response::new(format!("<ListBucketResult>{contents}</ListBucketResult>").into())
    }
}
