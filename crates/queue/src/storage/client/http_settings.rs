//! The settings that all our HTTP clients have in common.

use std::sync::Arc;

use http_body_util::BodyExt;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};

use super::dns::Resolver;
use super::transfer::WatchBody;
use crate::storage::config::{Config, Trust};
use crate::storage::error::StoreError;

/// Adds the common settings to `builder`, and builds the client.
pub(in crate::storage) fn build(
    config: &Config,
    builder: reqwest::ClientBuilder,
) -> Result<HttpClient, StoreError> {
    // Reading the system's certificates would take much of a short command's time.
    let authorities = if config.plain_http() {
        Vec::new()
    } else {
        config.trust.all_authorities()
    };
    let client = builder
        .user_agent(concat!("s3mq/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(config.connect_timeout())
        .http1_only()
        // No compression: the `Content-Length` must be the length of the object.
        .no_gzip()
        .no_brotli()
        .no_zstd()
        .no_deflate()
        .no_proxy()
        // A signed request must not be sent to another host than the endpoint.
        .redirect(reqwest::redirect::Policy::none())
        .dns_resolver(Arc::new(Resolver::default()))
        // reqwest's own verifier fails on a system without authorities, and its errors on macOS
        // don't name their cause.
        .tls_certs_only(authorities)
        .tls_danger_accept_invalid_certs(config.trust == Trust::Anyone)
        .build()
        .map_err(|error| StoreError::other(crate::storage::one_line(&error)))?;
    Ok(HttpClient::new(Client(client)))
}

/// Sends requests as `object_store` does, but applies a request's [`WatchBody`] to its body.
#[derive(Debug)]
struct Client(reqwest::Client);

#[async_trait::async_trait]
impl HttpService for Client {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let Some(watch) = request.extensions_mut().remove::<WatchBody>() else {
            return self.0.call(request).await;
        };
        let request = request.map(|body| reqwest::Body::wrap(watch(body)));
        let request = request.try_into().map_err(http_error)?;
        let answer = self.0.execute(request).await.map_err(http_error)?;
        let answer = http::Response::from(answer);
        Ok(answer.map(|body| HttpResponseBody::new(body.map_err(http_error))))
    }
}

fn http_error(error: reqwest::Error) -> HttpError {
    let kind = if error.is_builder() {
        HttpErrorKind::InvalidRequest
    } else if error.is_timeout() {
        HttpErrorKind::Timeout
    } else {
        HttpErrorKind::Request
    };
    HttpError::new(kind, error.without_url())
}
