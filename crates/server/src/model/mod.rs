//! A latency model: every request takes as long as it would on a store whose figures are published
//! (`reference.md`). This server's own work happens within that time, and isn't added to it.
//!
//! A write takes effect once its body has arrived and half of its latency has passed. A read looks
//! its object up after half of its latency, and responds after the full latency. The latency of a
//! GET depends on whether the object exists, which is unknown until the lookup. So one random draw
//! gives the latencies of both a hit and a miss, and the lookup happens after half of the shorter
//! latency.

mod key_lock;
mod notifications;
#[cfg(test)]
mod published;
mod times;
mod transfer;

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use http::header::{CONTENT_LENGTH, IF_MATCH, IF_NONE_MATCH};
use http::{Method, Request, StatusCode};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use s3s::{Body, HttpError, HttpResponse};
use serde::Deserialize;

use super::faults::length;
use crate::toml_file::{at_line, read_toml};
use key_lock::{Access, KeyGuard, KeyLocks};
use notifications::Notifications;
use s3mq_clock::{Timer, monotonic_ns};
use times::{Times, draw};

pub(crate) use notifications::Listen;

/// The operations that a model distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    /// GET of an object that exists.
    Get,
    /// GET of an object that doesn't exist.
    GetAbsent,
    Head,
    /// PUT without a condition, and the POSTs of a multipart upload.
    Put,
    /// PUT with `If-None-Match` or `If-Match`.
    PutConditional,
    /// A listing, and any other GET of a bucket.
    List,
    /// DELETE of one object or of many.
    Delete,
}

impl Operation {
    /// Returns `Get` for every GET of an object, since it isn't known yet whether the object
    /// exists.
    fn classify<T>(request: &Request<T>) -> Self {
        let path = request.uri().path().trim_start_matches('/');
        let has_key = path.split_once('/').is_some_and(|(_, key)| !key.is_empty());
        let query = request.uri().query().unwrap_or_default();
        match *request.method() {
            Method::GET if has_key => Self::Get,
            Method::GET => Self::List,
            Method::HEAD => Self::Head,
            Method::PUT if is_conditional(request) => Self::PutConditional,
            Method::DELETE => Self::Delete,
            Method::POST if query == "delete" || query.starts_with("delete=") => Self::Delete,
            _ => Self::Put,
        }
    }
}

/// A latency model whose file has been checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Model {
    name: String,
    seed: u64,
    key_lock_ms: u16,
    notifications: bool,
    written: BTreeMap<String, BTreeMap<String, f64>>,
    operations: Operations,
}

/// A model's TOML file. It is parsed twice, with `T` as the validated operations and as their raw
/// numbers.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File<T> {
    name: toml::Spanned<String>,
    seed: Option<u64>,
    #[serde(default)]
    key_lock_ms: u16,
    #[serde(default)]
    notifications: bool,
    operations: T,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Operations {
    get: Times,
    get_absent: Times,
    head: Times,
    put: Times,
    put_conditional: Times,
    list: Times,
    delete: Times,
}

/// What is wrong with a model's file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ModelError(String);

/// The built-in models, by name.
const BUILT_IN: [(&str, &str); 3] = [
    ("s3-standard", include_str!("s3-standard.toml")),
    ("s3-express", include_str!("s3-express.toml")),
    ("minio-lan", include_str!("minio-lan.toml")),
];

/// Where a model's file comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    BuiltIn,
    User,
}

impl Model {
    /// The names of the built-in models.
    pub fn built_in_names() -> impl Iterator<Item = &'static str> {
        BUILT_IN.into_iter().map(|(name, _)| name)
    }

    /// The built-in model of this name; `None` if there is none.
    pub fn built_in(name: &str) -> Result<Option<Self>, ModelError> {
        let known = BUILT_IN.into_iter().find(|(known, _)| *known == name);
        known
            .map(|(_, text)| Self::read(text, Origin::BuiltIn))
            .transpose()
    }

    /// Parses a custom model's file. `crates/server/reference.md` describes the format.
    ///
    /// # Errors
    /// Says on one line what is wrong and with which key.
    pub fn parse(text: &str) -> Result<Self, ModelError> {
        Self::read(text, Origin::User)
    }

    fn read(text: &str, origin: Origin) -> Result<Self, ModelError> {
        let File {
            name,
            seed,
            key_lock_ms,
            notifications,
            operations,
        } = read_toml(text).map_err(ModelError)?;
        let written = read_toml::<File<_>>(text).map_err(ModelError)?.operations;
        let start = name.span().start;
        let name = name.into_inner();
        if origin == Origin::User && Self::built_in_names().any(|built_in| built_in == name) {
            let problem = format!(
                "`name` must not be the name of a built-in model, `{name}`: \
                 results would not tell them apart; rename it"
            );
            return Err(ModelError(at_line(&problem, text, start)));
        }
        if !is_valid_name(&name) {
            let problem = "`name` must be up to 64 letters, digits, hyphens, underscores and dots";
            return Err(ModelError(at_line(problem, text, start)));
        }
        Ok(Self {
            name,
            seed: seed.unwrap_or(1),
            key_lock_ms,
            notifications,
            written,
            operations,
        })
    }

    /// The name of the model.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The seed of the random draws.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The same model with another seed, for the test kit.
    #[doc(hidden)]
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// The longest sleep of a request that finds its key locked, in milliseconds; 0 if keys aren't
    /// locked.
    pub fn key_lock_ms(&self) -> u16 {
        self.key_lock_ms
    }

    /// Whether the store offers MinIO's stream of notifications.
    pub fn has_notifications(&self) -> bool {
        self.notifications
    }

    /// The figures as written in the file, by operation: percentiles in milliseconds, and the
    /// speeds of bodies.
    pub fn operations(&self) -> &BTreeMap<String, BTreeMap<String, f64>> {
        &self.written
    }

    fn times(&self, operation: Operation) -> &Times {
        match operation {
            Operation::Get => &self.operations.get,
            Operation::GetAbsent => &self.operations.get_absent,
            Operation::Head => &self.operations.head,
            Operation::Put => &self.operations.put,
            Operation::PutConditional => &self.operations.put_conditional,
            Operation::List => &self.operations.list,
            Operation::Delete => &self.operations.delete,
        }
    }
}

fn is_valid_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=64).contains(&name.len()) && name.chars().all(is_plain)
}

/// Delays each request by a latency that is drawn from a [`Model`].
#[derive(Debug)]
pub(super) struct LatencyModel {
    model: Model,
    random: Mutex<SmallRng>,
    locks: KeyLocks,
    notifications: Notifications,
}

impl LatencyModel {
    pub(super) fn new(model: Model) -> Self {
        let random = Mutex::new(SmallRng::seed_from_u64(model.seed));
        Self {
            model,
            random,
            locks: KeyLocks::default(),
            notifications: Notifications::new(),
        }
    }

    pub(super) fn lock_collisions(&self) -> u64 {
        self.locks
            .collisions
            .load(std::sync::atomic::Ordering::Relaxed)
    }

    pub(super) fn name(&self) -> &str {
        &self.model.name
    }

    /// Serves a request with the handler `work`, and adds the modelled store's key locks, latency
    /// and notifications.
    pub(super) async fn intercept<F>(
        &self,
        request: Request<Body>,
        work: impl FnOnce(Request<Body>) -> F,
    ) -> Result<HttpResponse, HttpError>
    where
        F: Future<Output = Result<HttpResponse, HttpError>>,
    {
        let uri = request.uri().clone();
        let bytes = sent_bytes(&request);
        let is_put = request.method() == Method::PUT;
        let concerns_bucket = Operation::classify(&request) == Operation::List;
        let lock = if self.model.key_lock_ms == 0 || concerns_bucket {
            None
        } else {
            let access = if is_put { Access::Write } else { Access::Read };
            Some(self.lock_key(uri.path(), access).await)
        };
        let answer = self.paced(request, work).await?;
        drop(lock);

        if self.model.notifications {
            if is_put && answer.status().is_success() {
                self.notifications.written(&uri, bytes);
            } else if answer.status() == StatusCode::NOT_IMPLEMENTED {
                // The route `Listen` answers 501 once it has authenticated a request for
                // notifications. Replace that placeholder with the event stream.
                return Ok(self.notifications.stream(&uri).unwrap_or(answer));
            }
        }
        Ok(answer)
    }

    /// Takes the lock of a key, with a random sleep after each collision.
    async fn lock_key(&self, path: &str, access: Access) -> KeyGuard<'_> {
        let longest = Duration::from_millis(self.model.key_lock_ms.into());
        let pause = || longest.mul_f64(self.random.lock().random());
        self.locks.take(path.to_owned(), access, pause).await
    }

    /// Serves a request with the handler `work`, and waits before and after it so that the request
    /// has the modelled latency.
    async fn paced<F>(
        &self,
        request: Request<Body>,
        work: impl FnOnce(Request<Body>) -> F,
    ) -> Result<HttpResponse, HttpError>
    where
        F: Future<Output = Result<HttpResponse, HttpError>>,
    {
        let mut timer = Timer::new();
        let begun_ns = monotonic_ns();
        let operation = Operation::classify(&request);
        let z_score = draw(&mut *self.random.lock());
        let times = self.model.times(operation);
        let time_ns = times.at_ns(z_score);
        if matches!(
            operation,
            Operation::Put | Operation::PutConditional | Operation::Delete
        ) {
            let arrived_ns = begun_ns + times.transfer_ns(sent_bytes(&request), z_score);
            timer.until_ns(arrived_ns + time_ns / 2).await;
            let answer = work(request).await?;
            timer.until_ns(arrived_ns + time_ns).await;
            return Ok(answer);
        }

        let absent = self.model.times(Operation::GetAbsent);
        let absent_ns = if operation == Operation::Get {
            absent.at_ns(z_score)
        } else {
            time_ns
        };
        timer.until_ns(begun_ns + time_ns.min(absent_ns) / 2).await;
        let answer = work(request).await?;

        // The response to a HEAD has a `Content-Length`, but transfers no body.
        let received = if operation == Operation::Head {
            0
        } else {
            length(&answer).unwrap_or(0)
        };
        let is_absent = operation == Operation::Get && answer.status() == StatusCode::NOT_FOUND;
        let total_ns = if is_absent {
            absent_ns + absent.transfer_ns(received, z_score)
        } else {
            time_ns + times.transfer_ns(received, z_score)
        };
        timer.until_ns(begun_ns + total_ns).await;
        Ok(answer)
    }
}

fn is_conditional<T>(request: &Request<T>) -> bool {
    let headers = request.headers();
    headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH)
}

fn sent_bytes(request: &Request<Body>) -> u64 {
    let announced = request
        .headers()
        .get(CONTENT_LENGTH)
        .and_then(|length| length.to_str().ok()?.parse().ok());
    announced.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_requests_by_method_key_and_condition() {
        let cases = [
            ("GET", "/bucket/q/_delta_log/0.json", None, Operation::Get),
            ("GET", "/bucket/key", Some("if-none-match"), Operation::Get),
            (
                "GET",
                "/bucket?list-type=2&prefix=q%2F",
                None,
                Operation::List,
            ),
            ("GET", "/bucket/?location", None, Operation::List),
            ("GET", "/", None, Operation::List),
            ("HEAD", "/bucket/key", None, Operation::Head),
            ("HEAD", "/bucket", None, Operation::Head),
            ("PUT", "/bucket/key", None, Operation::Put),
            (
                "PUT",
                "/bucket/key",
                Some("if-none-match"),
                Operation::PutConditional,
            ),
            (
                "PUT",
                "/bucket/key",
                Some("if-match"),
                Operation::PutConditional,
            ),
            (
                "PUT",
                "/bucket/key?partNumber=1&uploadId=x",
                None,
                Operation::Put,
            ),
            ("POST", "/bucket/key?uploads", None, Operation::Put),
            ("POST", "/bucket?delete", None, Operation::Delete),
            ("POST", "/bucket?delete=", None, Operation::Delete),
            ("DELETE", "/bucket/key", Some("if-match"), Operation::Delete),
        ];

        for (method, uri, condition, operation) in cases {
            let mut request = Request::builder().method(method).uri(uri);
            if let Some(name) = condition {
                request = request.header(name, "*");
            }

            assert_eq!(
                Operation::classify(&request.body(()).unwrap()),
                operation,
                "{method} {uri} {condition:?}"
            );
        }
    }

    #[test]
    fn every_built_in_model_loads_under_its_name() {
        for name in Model::built_in_names() {
            let model = Model::built_in(name).unwrap().unwrap();
            assert_eq!(model.name(), name);
            assert_eq!(model.seed(), 1);
        }
        assert_eq!(Model::built_in("s3"), Ok(None));
    }

    const TIMES: &str = "p50_ms = 1\np99_ms = 2.5\n";

    const OPERATIONS: [&str; 7] = [
        "get",
        "get-absent",
        "head",
        "put",
        "put-conditional",
        "list",
        "delete",
    ];

    /// A model's file, in which `times` gives the table of each operation.
    fn file(head: &str, times: impl Fn(&str) -> String) -> String {
        let tables = OPERATIONS.map(|name| format!("[operations.{name}]\n{}\n", times(name)));
        format!("{head}\n{}", tables.concat())
    }

    #[test]
    fn parses_a_model_file() {
        let model = Model::parse(&file("name = 'mine'\nseed = 7", |_| TIMES.to_owned())).unwrap();
        assert_eq!(model.name(), "mine");
        assert_eq!(model.seed(), 7);
        assert_eq!(model.operations().len(), OPERATIONS.len());
        assert_eq!(
            model.operations()["list"],
            [("p50_ms".into(), 1.0), ("p99_ms".into(), 2.5)].into()
        );

        let unseeded = Model::parse(&file("name = 'mine'", |_| TIMES.to_owned())).unwrap();
        assert_eq!(unseeded.seed(), 1);
    }

    #[test]
    fn errors_name_the_key() {
        let in_list = |times: &str| {
            file("name = 'mine'", |name| {
                if name == "list" {
                    times.to_owned()
                } else {
                    TIMES.to_owned()
                }
            })
        };
        let cases = [
            (String::new(), &["`name`"][..]),
            ("name = 'mine'".to_owned(), &["`operations`"]),
            ("not TOML".to_owned(), &["line 1"]),
            (file("name = ''", |_| TIMES.to_owned()), &["`name`"]),
            (file("name = \"a\\nb\"", |_| TIMES.to_owned()), &["`name`"]),
            (
                file("name = 's3-express'", |_| TIMES.to_owned()),
                &["`name`", "built-in"],
            ),
            (
                file("name = 'mine'\nseed = -1", |_| TIMES.to_owned()),
                &["seed"],
            ),
            (
                file("name = 'mine'\nsede = 1", |_| TIMES.to_owned()),
                &["`sede`"],
            ),
            (
                in_list("p50_ms = 1\np99_ms = 2\np98_ms = 2"),
                &["operations.list", "`p98_ms`", "p99_ms"],
            ),
            (
                in_list("p50_ms = 1\n\"p99\\nms\" = 2"),
                &["operations.list", r"`p99\nms`"],
            ),
            (
                in_list("p50_ms = 1\np99_ms = 'two'"),
                &["operations.list.p99_ms"],
            ),
            (
                in_list("p50_ms = 1\np99_ms = nan"),
                &["operations.list", "`p99_ms`"],
            ),
            (
                in_list("p50_ms = 0\np99_ms = 1"),
                &["operations.list", "`p50_ms`"],
            ),
            (
                in_list("p50_ms = 1\np99_ms = 60001"),
                &["operations.list", "`p99_ms`", "60000"],
            ),
            (
                in_list("p50_ms = 3\np99_ms = 2"),
                &["operations.list", "`p99_ms`", "`p50_ms`"],
            ),
            (in_list("p50_ms = 3"), &["operations.list", "another"]),
            (
                in_list("p90_ms = 3\np99_ms = 4"),
                &["operations.list", "`p50_ms`"],
            ),
            (
                in_list(&format!("{TIMES}bytes_per_second = 0")),
                &["operations.list", "`bytes_per_second`"],
            ),
            (
                in_list(&format!("{TIMES}bytes_per_second = 9\nfirst_bytes = 9")),
                &["operations.list", "`first_bytes_per_second`"],
            ),
            (
                in_list(&format!("{TIMES}transfer_p99_factor = 2")),
                &["operations.list", "`bytes_per_second`"],
            ),
            (
                file("name = 'mine'", |_| TIMES.to_owned()).replace("list", "lists"),
                &["`lists`", "`list`"],
            ),
            (
                file("name = 'mine'", |_| TIMES.to_owned())
                    .replace("operations.list", r#"operations."li\nst""#),
                &["`li st`", "operations"],
            ),
            (
                file("name = 'mine'", |_| TIMES.to_owned())
                    .replace("[operations.head]", "[other]\n[operations.head]"),
                &["`other`"],
            ),
            (
                format!("name = 'mine'\n[operations.get]\n{TIMES}"),
                &["missing", "`get-absent`", "`operations`"],
            ),
        ];

        for (text, said) in cases {
            let error = Model::parse(&text).expect_err(&text).to_string();
            assert!(
                said.iter().all(|said| error.contains(said)),
                "{error:?} lacks one of {said:?}"
            );
            assert!(!error.contains('\n'), "{error}");
        }
    }

    #[test]
    fn latencies_are_determined_by_the_seed() {
        let draws = |seed: u64| {
            let model = Model::parse(&file(&format!("name = 'mine'\nseed = {seed}"), |_| {
                TIMES.to_owned()
            }));
            let latency_model = LatencyModel::new(model.unwrap());
            (0..50)
                .map(|_| {
                    latency_model
                        .model
                        .times(Operation::Put)
                        .at_ns(draw(&mut *latency_model.random.lock()))
                })
                .collect::<Vec<_>>()
        };
        assert_eq!(draws(3), draws(3));
        assert_ne!(draws(3), draws(4));
    }
}
