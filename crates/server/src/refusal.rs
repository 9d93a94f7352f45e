//! Error responses in S3's format, for code outside the store, such as fault rules and the proxy.

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use s3s::{Body, HttpResponse};

/// The answer to a request that is refused.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    /// The S3 error code, without characters that XML must escape.
    pub(super) code: String,
    /// A sentence without characters that XML must escape.
    pub(super) message: &'static str,
}

impl Refusal {
    /// The HTTP answer, without a body if HTTP allows none.
    pub(super) fn answer(&self, method: &Method) -> HttpResponse {
        let forbids_body = matches!(
            self.status,
            StatusCode::NO_CONTENT | StatusCode::RESET_CONTENT | StatusCode::NOT_MODIFIED
        );
        let mut answer = HttpResponse::new(Body::empty());
        *answer.status_mut() = self.status;
        if *method != Method::HEAD && !forbids_body {
            answer
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
            *answer.body_mut() = Body::from(format!(
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
                 <Error><Code>{}</Code><Message>{}</Message></Error>",
                self.code, self.message
            ));
        }
        answer
    }
}
