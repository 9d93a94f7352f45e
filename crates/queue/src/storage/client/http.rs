//! Builds the HTTP clients for `object_store` and for the AWS SDK. Both connect to the endpoint
//! directly, without the environment's proxies, and trust the same certificates.
//!
//! The SDK uses its own HTTP client where it can, because `just layers` measures that client. But
//! that client can't skip the check of a certificate, so it is used only with the system's
//! certificate authorities. Otherwise the SDK sends through the same kind of HTTP client as
//! `object_store` ([`SdkAdapter`]).

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_s3::primitives::SdkBody;
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use aws_smithy_http_client::{Builder, Connector};
use aws_smithy_runtime_api::client::http::{
    HttpClient as SdkHttpClient, HttpConnector as SdkHttpConnector, HttpConnectorFuture,
    HttpConnectorSettings, SharedHttpClient, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::client::runtime_components::RuntimeComponents;
use aws_smithy_runtime_api::shared::IntoShared;
use bytes::Bytes;
use object_store::client::{HttpClient, HttpErrorKind};

use super::http_settings::build;
use super::pool::Pool;
use super::transfer::timed;
use crate::storage::config::{Config, Settings, Trust};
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
        if let Some(simulated) = simulated(Duration::MAX) {
            let simulated = timed(simulated, config.request_timeout);
            return Ok(Self {
                for_queue: simulated.clone(),
                for_sdk: SdkAdapter(simulated).into_shared(),
            });
        }
        let pool = Pool::shared(config)?;
        let for_sdk = match config.trust {
            Trust::System => pool.sdk_client.get_or_init(|| sdk_client(config)).clone(),
            Trust::Also(_) | Trust::Anyone => SdkAdapter(pool.clone().client()).into_shared(),
        };
        Ok(Self {
            for_queue: pool.client(),
            for_sdk,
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

/// The SDK's own HTTP client, without proxies.
fn sdk_client(config: &Config) -> SharedHttpClient {
    // Only TLS needs the system's certificates. Reading them takes much of a short command's time.
    let trusted = TrustStore::empty().with_native_roots(!config.plain_http());
    let tls = TlsContext::builder()
        .with_trust_store(trusted)
        .build()
        .unwrap_or_default();
    Builder::new().build_with_connector_fn(move |settings, components| {
        let mut connector = Connector::builder()
            .tls_provider(Provider::Rustls(CryptoMode::AwsLc))
            .tls_context(tls.clone());
        connector.set_connector_settings(settings.cloned());
        connector.set_sleep_impl(components.and_then(RuntimeComponents::sleep_impl));
        connector.set_proxy_config(Some(ProxyConfig::disabled()));
        connector.build()
    })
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
    let Some(body) = body.bytes() else {
        return Err(ConnectorError::user("a body that is not in memory".into()));
    };
    let request = http::Request::from_parts(parts, Bytes::copy_from_slice(body).into());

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
