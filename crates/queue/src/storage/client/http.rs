//! Builds the HTTP clients for `object_store` and for the AWS SDK. Both send through the same pool
//! of connections, so they trust the same certificates, and neither uses the environment's proxies.

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_s3::primitives::SdkBody;
use aws_smithy_runtime_api::client::http::{
    HttpClient as SdkHttpClient, HttpConnector as SdkHttpConnector, HttpConnectorFuture,
    HttpConnectorSettings, SharedHttpClient, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::client::runtime_components::RuntimeComponents;
use aws_smithy_runtime_api::shared::IntoShared;
use http_body_util::BodyExt;
use object_store::client::{HttpClient, HttpErrorKind};

use super::http_settings::build;
use super::pool::Pool;
use super::transfer::timed;
use crate::storage::config::{Config, Settings};
use crate::storage::error::StoreError;

/// The simulation's HTTP client; `None` outside a simulation.
fn simulated(read_timeout: Duration) -> Option<HttpClient> {
    let client = s3mq_seam::world()?.http_client(read_timeout);
    Some(*client.downcast().ok()?)
}

/// The HTTP clients of one connection.
pub(in crate::storage) struct HttpClients {
    pub(in crate::storage) for_queue: HttpClient,
    pub(in crate::storage) for_sdk: SharedHttpClient,
}

impl HttpClients {
    pub(in crate::storage) fn new(config: &Config) -> Result<Self, StoreError> {
        let client = match simulated(Duration::MAX) {
            Some(simulated) => timed(simulated, config.request_timeout),
            None => Pool::shared(config)?.client(),
        };
        Ok(Self {
            for_queue: client.clone(),
            for_sdk: SdkAdapter(client).into_shared(),
        })
    }
}

/// Builds the HTTP client for notification streams, whose responses stay open indefinitely.
pub(in crate::storage) async fn stream_client(
    config: Arc<Settings>,
    read_timeout: Duration,
) -> Result<HttpClient, StoreError> {
    if let Some(simulated) = simulated(read_timeout) {
        return Ok(simulated);
    }
    let builder = reqwest::Client::builder().read_timeout(read_timeout);
    // Reading the system's certificates takes many milliseconds, which must not delay messages.
    let built = tokio::task::spawn_blocking(move || build(&config, builder)).await;
    built.map_err(|error| StoreError::other(error.to_string()))?
}

/// Lets the SDK send through an HTTP client of `object_store`.
#[derive(Clone, Debug)]
struct SdkAdapter(HttpClient);

impl SdkHttpClient for SdkAdapter {
    fn http_connector(
        &self,
        _: &HttpConnectorSettings,
        _: &RuntimeComponents,
    ) -> SharedHttpConnector {
        SharedHttpConnector::new(self.clone())
    }
}

impl SdkHttpConnector for SdkAdapter {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        HttpConnectorFuture::new(send_for_sdk(self.0.clone(), request))
    }
}

/// Sends a request of the SDK through `client`, and reads the whole answer.
async fn send_for_sdk(
    client: HttpClient,
    request: HttpRequest,
) -> Result<HttpResponse, ConnectorError> {
    let (parts, body) = request
        .try_into_http1x()
        .map_err(|error| ConnectorError::user(error.to_string().into()))?
        .into_parts();
    let body = body.collect().await.map_err(ConnectorError::user)?;
    let request = http::Request::from_parts(parts, body.to_bytes().into());

    let answer = client
        .execute(request)
        .await
        .map_err(|error| match error.kind() {
            HttpErrorKind::Timeout => ConnectorError::timeout(error.into()),
            _ => ConnectorError::io(error.into()),
        })?;
    let (parts, body) = answer.into_parts();
    let body = body
        .bytes()
        .await
        .map_err(|error| ConnectorError::io(error.into()))?;
    HttpResponse::try_from(http::Response::from_parts(parts, SdkBody::from(body)))
        .map_err(|error| ConnectorError::other(error.into(), None))
}
