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

/// Describes a store. By default it has no faults, and a request takes only the network's round
/// trip.
#[derive(Clone, Debug, Default)]
pub struct S3 {
    model: Option<Model>,
    rules: String,
}

impl S3 {
    /// Gives requests the times of a built-in store model, such as `s3-standard`.
    #[must_use]
    pub fn model(self, name: &str) -> Self {
        Self {
            model: Some(Model::built_in(name).unwrap().expect("no such store model")),
            ..self
        }
    }

    /// Adds a fault rule, written as the keys of a `[[rule]]` in crates/server/reference.md. Its
    /// times count from the start of the store.
    #[must_use]
    pub fn rule(mut self, rule: &str) -> Self {
        self.rules += &format!("[[rule]]\n{rule}\n");
        self
    }

    /// Puts the store behind a line that carries this much in each direction. All transfers share
    /// the line.
    #[must_use]
    pub fn line(self, bytes_per_second: u64) -> Self {
        ["['PUT', 'POST']", "['GET', 'LIST']"]
            .iter()
            .fold(self, |store, methods| {
                store.rule(&format!(
                "method = {methods}\naction = 'bandwidth'\nbytes_per_second = {bytes_per_second}"
            ))
            })
    }

    /// Starts the store with an empty bucket. It refuses connections once the server is dropped.
    pub async fn start(&self) -> Server {
        Server::start(self.config()).await.unwrap()
    }

    /// Like `start`, but the objects are those of a [`Bucket`](crate::bucket::Bucket), reached
    /// through this connection.
    pub async fn start_in_front_of(&self, connection: Arc<impl HttpService>) -> Server {
        let answer = move |request: http::Request<Body>| {
            let (connection, (head, body)) = (connection.clone(), request.into_parts());
            Box::pin(async move {
                let body = BodyExt::collect(body)
                    .await
                    .map_err(HttpError::new)?
                    .to_bytes();
                let answer = connection
                    .call(HttpRequest::from_parts(head, body.into()))
                    .await;
                Ok(answer
                    .map_err(|error| HttpError::new(error.into()))?
                    .map(Body::http_body_unsync))
            }) as _
        };
        Server::start_in_front_of(self.config(), Some(Arc::new(answer)))
            .await
            .unwrap()
    }

    /// The draws of the model and of the faults follow from the world's seed.
    fn config(&self) -> Config {
        assert!(
            s3mq_seam::is_simulated(),
            "start this store within `s3mq_testkit::run`"
        );
        // TOML's integers have a sign.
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
