//! The embedded server on the simulated network.

use std::sync::Arc;

use http_body_util::BodyExt;
use object_store::client::{HttpRequest, HttpService};
use s3mq_server::{Config, Credentials, Faults, Model, Server};
use s3s::{Body, HttpError};

/// The bucket of every simulated store.
pub const BUCKET: &str = "s3mq";
/// The access key of every simulated store.
pub const ACCESS_KEY: &str = "simulated-access-key";
/// The secret key of every simulated store.
pub const SECRET_KEY: &str = "simulated-secret-key";

/// A builder for a simulated store. By default the store has no faults, and a request takes only
/// the network's round trip.
#[derive(Clone, Debug, Default)]
pub struct S3 {
    model: Option<Model>,
    rules: String,
}

impl S3 {
    /// Gives requests the latencies of a built-in store model, such as `s3-standard`.
    #[must_use]
    pub fn model(self, name: &str) -> Self {
        Self {
            model: Some(Model::built_in(name).unwrap().expect("no such store model")),
            ..self
        }
    }

    /// Adds a fault rule, written as the keys of a `[[rule]]` in crates/server/reference.md. The
    /// rule's `after` and `until` count from the start of the store.
    #[must_use]
    pub fn rule(mut self, rule: &str) -> Self {
        self.rules += &format!("[[rule]]\n{rule}\n");
        self
    }

    /// Limits the store's bandwidth in each direction. All transfers share that bandwidth.
    #[must_use]
    pub fn line(mut self, bytes_per_second: u64) -> Self {
        for methods in ["['PUT', 'POST']", "['GET', 'LIST']"] {
            self = self.rule(&format!(
                "method = {methods}\naction = 'bandwidth'\nbytes_per_second = {bytes_per_second}"
            ));
        }
        self
    }

    /// Starts the store with an empty bucket. It refuses connections once the server is dropped.
    pub async fn start(&self) -> Server {
        Server::start(self.config()).await.unwrap()
    }

    /// Like `start`, but the server forwards requests through `connection` to a
    /// [`Bucket`](crate::bucket::Bucket), instead of storing objects itself.
    pub async fn start_in_front_of(&self, connection: Arc<impl HttpService>) -> Server {
        let answer = move |request| Box::pin(forward(connection.clone(), request)) as _;
        Server::start_in_front_of(self.config(), Some(Arc::new(answer)))
            .await
            .unwrap()
    }

    /// The server's configuration. The seeds of its model and its faults follow from the world's
    /// seed.
    fn config(&self) -> Config {
        assert!(
            s3mq_seam::is_simulated(),
            "start this store within `s3mq_testkit::run`"
        );
        // The seed has 63 bits, since TOML's integers are signed.
        let seed = s3mq_seam::random::number() >> 1;
        let faults = || Faults::parse(&format!("seed = {seed}\n{}", self.rules)).unwrap();
        Config {
            credentials: Some(Credentials {
                access_key: ACCESS_KEY.into(),
                secret_key: SECRET_KEY.into(),
            }),
            model: self.model.clone().map(|model| model.with_seed(!seed)),
            faults: (!self.rules.is_empty()).then(faults),
            ..Config::in_memory(BUCKET)
        }
    }
}

/// Passes a request of the embedded server on to a bucket's connection.
async fn forward(
    connection: Arc<impl HttpService>,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, HttpError> {
    let (head, body) = request.into_parts();
    let body = BodyExt::collect(body)
        .await
        .map_err(HttpError::from_std_error)?;
    let request = HttpRequest::from_parts(head, body.to_bytes().into());
    match connection.call(request).await {
        Ok(answer) => Ok(answer.map(Body::http_body_unsync)),
        Err(error) => Err(HttpError::from_std_error(error.into())),
    }
}
