//! A second way to a simulated store, so that faults meet only some of its clients.

use std::sync::Arc;

use async_trait::async_trait;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{HttpError, HttpRequest, HttpResponse, HttpService};
use s3mq_queue::Lake;
use s3mq_queue::storage::{Config, Credentials, Store};
use s3mq_server::Server;
use s3mq_testkit::S3;

use crate::common::streams::{DEADLINE, prefix};

/// The same table through a proxy with these rules. The new client has the timeouts of `config`.
pub(super) async fn through(lake: &Lake, config: Config, rules: &str) -> (Server, Lake) {
    let proxy = rules
        .split("[[rule]]")
        .skip(1)
        .fold(S3::default(), S3::rule);
    let proxy = proxy
        .start_in_front_of(Arc::new(Upstream(config.clone())))
        .await;
    let store = Store::connect(Config {
        endpoint: Some(proxy.endpoint().parse().unwrap()),
        ..config
    })
    .await
    .unwrap();
    (
        proxy,
        Lake::new(&store, prefix(lake).parse().unwrap()).unwrap(),
    )
}

#[derive(Debug)]
struct Upstream(Config);

#[async_trait]
impl HttpService for Upstream {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let Config {
            endpoint: Some(endpoint),
            credentials:
                Credentials::Static {
                    access_key,
                    secret_key,
                },
            ..
        } = self.0.clone()
        else {
            panic!("test stores have an endpoint and static keys")
        };
        *request.uri_mut() = format!("http://{}{}", endpoint.authority(), request.uri())
            .parse()
            .unwrap();
        // The client has signed the address of the proxy.
        let keys = AwsCredential {
            key_id: access_key,
            secret_key,
            token: None,
        };
        AwsAuthorizer::new(&keys, "s3", "us-east-1").authorize(&mut request, None);
        s3mq_testkit::client(DEADLINE).execute(request).await
    }
}
