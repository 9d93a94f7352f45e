//! The tests that depend on time. They run without sockets on the test kit's paused clock, so their
//! times are exact.

mod delays;
mod faults;
mod lifecycle;
mod limits;
mod model;

use std::time::Duration;

use aws_sdk_s3::config::Builder;
use aws_sdk_s3::config::http::{HttpRequest, HttpResponse};
use aws_sdk_s3::error::ConnectorError;
use aws_sdk_s3::primitives::{ByteStream, SdkBody};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn,
};
use object_store::client::HttpError;
use tokio::io::DuplexStream;
use tokio::time::Instant;

use super::TestServer;

const HOUR: Duration = Duration::from_secs(3600);

/// Makes the SDK use the simulated network, and makes that network instant. A test then measures
/// only the server's time.
pub(super) fn on_the_network(config: Builder) -> Builder {
    s3mq_testkit::set_round_trip(Duration::ZERO);
    // The SDK would sign with the simulated date of the answers, and `s3s` checks signatures by the
    // real clock.
    config
        .disable_clock_skew_correction(true)
        .http_client(http_client_fn(|_, _| SharedHttpConnector::new(Connector)))
}

#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        HttpConnectorFuture::new(async {
            let broken = |error: HttpError| ConnectorError::io(error.into());
            let (head, body) = request.try_into_http1x().unwrap().into_parts();
            let body = ByteStream::new(body).collect().await.unwrap().into_bytes();
            let request = http::Request::from_parts(head, body.into());
            let answer = s3mq_testkit::client(24 * HOUR).execute(request).await;
            let (head, body) = answer.map_err(broken)?.into_parts();
            let body = SdkBody::from(body.bytes().await.map_err(broken)?);
            Ok(HttpResponse::try_from(http::Response::from_parts(head, body)).unwrap())
        })
    }
}

fn connect(s: &TestServer) -> DuplexStream {
    s3mq_testkit::connect(s.server.address).unwrap()
}

/// Returns a function that gives the milliseconds since its previous call, or since its creation.
fn stopwatch() -> impl FnMut() -> u128 {
    let mut begun = Instant::now();
    move || {
        std::mem::replace(&mut begun, Instant::now())
            .elapsed()
            .as_millis()
    }
}
