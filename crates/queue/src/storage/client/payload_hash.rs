//! Puts the SHA-256 of an upload into its signature or its checksum header.
//!
//! `object_store` would hash the body in the task that sends the request, and again for each
//! attempt. A large file would then hold up that task's commits. So `object_store` is told not to
//! hash, and each PUT brings a [`PayloadHash`] in its extensions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use aws_lc_rs::digest::{Context, Digest, SHA256};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::HeaderValue;
use object_store::PutPayload;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use s3mq_clock::thread_cpu_us;

use crate::storage::config::Config;

#[derive(Clone, Copy, Debug)]
pub(crate) struct PayloadHash(Digest);

/// Hashes the uploads of one connection, and counts the processor time for that.
#[derive(Clone, Debug, Default)]
pub(crate) struct PayloadHasher {
    spent_us: Arc<AtomicU64>,
}

impl PayloadHasher {
    /// Blocks the thread for several milliseconds a megabyte.
    pub(crate) fn hash(&self, payload: &PutPayload) -> PayloadHash {
        let begun_us = thread_cpu_us();
        let mut context = Context::new(&SHA256);
        for part in payload {
            context.update(part);
        }
        self.spent_us
            .fetch_add(thread_cpu_us().abs_diff(begun_us), Relaxed);
        PayloadHash(context.finish())
    }

    pub(crate) fn spent(&self) -> Duration {
        Duration::from_micros(self.spent_us.load(Relaxed))
    }
}

/// Adds the hash to a request's headers, and replaces the signature, which has to cover them.
#[derive(Debug)]
pub(in crate::storage) struct PayloadSigner {
    pub(in crate::storage) inner: HttpClient,
    pub(in crate::storage) config: Config,
    pub(in crate::storage) credentials: AwsCredentialProvider,
    pub(in crate::storage) sends_checksum: bool,
}

#[async_trait]
impl HttpService for PayloadSigner {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let hash = request.extensions_mut().remove::<PayloadHash>();
        let digest = hash.as_ref().map(|hash| hash.0.as_ref());
        if self.sends_checksum
            && let Some(digest) = digest
        {
            let checksum = HeaderValue::try_from(BASE64_STANDARD.encode(digest)).map_err(failed)?;
            request
                .headers_mut()
                .insert("x-amz-checksum-sha256", checksum);
        }

        // A request to a directory bucket is signed further down, with the keys of a session.
        if !self.config.is_directory_bucket() {
            let keys = self.credentials.get_credential().await.map_err(failed)?;
            // Without a digest, this hashes the small body of a request other than a PUT.
            AwsAuthorizer::new(&keys, "s3", &self.config.region)
                .with_sign_payload(!self.config.unsigned_payload())
                .try_authorize(&mut request, digest)
                .map_err(cannot_sign)?;
        }
        self.inner.execute(request).await
    }
}

/// The error of a request that can't be signed. Another attempt would fail in the same way.
pub(super) fn cannot_sign(error: object_store::Error) -> HttpError {
    HttpError::new(HttpErrorKind::InvalidRequest, error)
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}
