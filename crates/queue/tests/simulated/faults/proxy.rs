//! A second way to a simulated store, so that faults meet only some of its clients.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{HttpError, HttpRequest, HttpResponse, HttpService};
use s3mq_queue::Queue;
use s3mq_queue::storage::{Config, Credentials};
use s3mq_server::Server;
use s3mq_testkit::S3;

use super::REQUEST_TIMEOUT;
use crate::common::connect;
use crate::support::{DEADLINE, prefix, queue_at};

/// Starts a proxy with these rules. Returns the proxy, and the same queue through it.
pub(super) async fn behind(queue: &Queue, rules: &str) -> (Server, Queue) {
    start_proxy(queue, queue.store().config().clone(), rules).await
}

/// Like [`behind`], for a queue that gives up within seconds.
pub(super) async fn behind_with_short_timeouts(queue: &Queue, rules: &str) -> (Server, Queue) {
    let retry_timeout = Duration::from_secs(5);
    let stall_timeout = Duration::from_secs(2);
    let config =
        queue
            .store()
            .config()
            .with_timeouts(REQUEST_TIMEOUT, retry_timeout, stall_timeout);
    start_proxy(queue, config, rules).await
}

async fn start_proxy(queue: &Queue, mut config: Config, rules: &str) -> (Server, Queue) {
    let mut builder = S3::default();
    for rule in rules.split("[[rule]]").skip(1) {
        builder = builder.rule(rule);
    }
    let upstream = Arc::new(Upstream(config.clone()));
    let proxy = builder.start_in_front_of(upstream).await;

    config.endpoint = Some(proxy.endpoint().parse().unwrap());
    let store = connect(config).await;
    (proxy, queue_at(&store, &prefix(queue)))
}

/// Forwards the proxy's requests to the store with this configuration.
#[derive(Debug)]
struct Upstream(Config);

#[async_trait]
impl HttpService for Upstream {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let endpoint = self.0.endpoint.as_ref().unwrap();
        let uri = format!("http://{}{}", endpoint.authority(), request.uri());
        *request.uri_mut() = uri.parse().unwrap();

        // The request needs a new signature, because the client has signed the proxy's address.
        let Credentials::Static {
            access_key,
            secret_key,
        } = self.0.credentials.clone()
        else {
            panic!("test stores have static keys")
        };
        let keys = AwsCredential {
            key_id: access_key,
            secret_key,
            token: None,
        };
        AwsAuthorizer::new(&keys, "s3", "us-east-1")
            .try_authorize(&mut request, None)
            .unwrap();
        s3mq_testkit::client(DEADLINE).execute(request).await
    }
}
