//! Imitates the sessions and the restricted listings of S3 Express One Zone. A bucket gets them if
//! it is named like a directory bucket.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use parking_lot::Mutex;
use s3mq_seam::random;
use s3s::access::{S3Access, S3AccessContext};
use s3s::dto::{ListObjectsV2Input, SessionCredentials};
use s3s::{S3Result, s3_error};
use tokio::time::Instant;

use super::blob::now;
use super::credentials::Credentials;

const SESSION_LIFETIME: Duration = Duration::from_secs(300);
/// The operations on a directory bucket that are signed with the server's fixed credentials instead
/// of a session's.
const WITHOUT_SESSION: [&str; 5] = [
    "CreateSession",
    "CreateBucket",
    "DeleteBucket",
    "HeadBucket",
    "CopyObject",
];

/// Whether the name has the form `BASE--ZONE--x-s3`.
pub(super) fn is_directory(bucket: &str) -> bool {
    bucket
        .strip_suffix("--x-s3")
        .is_some_and(|rest| rest.contains("--"))
}

/// Refuses the listing parameters that a directory bucket doesn't support.
pub(super) fn check_listing(input: &ListObjectsV2Input) -> S3Result<()> {
    if input.start_after.is_some() {
        return Err(s3_error!(
            NotImplemented,
            "A directory bucket has no start-after."
        ));
    }
    let prefix = input.prefix.as_deref().unwrap_or_default();
    let delimiter = input.delimiter.as_deref().unwrap_or_default();
    let is_whole_directory = prefix.is_empty() || prefix.ends_with('/');
    if !is_whole_directory || !matches!(delimiter, "" | "/") {
        return Err(s3_error!(
            InvalidRequest,
            "In a directory bucket the delimiter is /, and a prefix ends with it."
        ));
    }
    Ok(())
}

/// The sessions by their access keys.
#[derive(Clone, Default)]
pub(super) struct Sessions(Arc<Mutex<HashMap<String, Session>>>);

struct Session {
    bucket: String,
    secret_key: String,
    token: String,
    ends: Instant,
}

/// Authorizes requests, by checking that each is signed with the fixed or session credentials that
/// its operation needs.
pub(super) struct SessionCheck {
    pub(super) sessions: Sessions,
    pub(super) server_access_key: String,
}

impl Session {
    /// Whether the session is for this bucket and has this token, even if it has ended.
    fn matches(&self, bucket: &str, token: Option<&HeaderValue>) -> bool {
        self.bucket == bucket && token.is_some_and(|token| *token == self.token)
    }
}

impl Sessions {
    pub(super) fn create(&self, bucket: String) -> SessionCredentials {
        let Credentials {
            access_key,
            secret_key,
        } = Credentials::random();
        let token = random::id().to_string();
        let begins = Instant::now();
        let credentials = SessionCredentials {
            access_key_id: access_key.clone(),
            secret_access_key: secret_key.clone(),
            session_token: token.clone(),
            expiration: (now() + SESSION_LIFETIME).into(),
        };
        let mut sessions = self.0.lock();
        sessions.retain(|_, session| session.ends > begins);
        sessions.insert(
            access_key,
            Session {
                bucket,
                secret_key,
                token,
                ends: begins + SESSION_LIFETIME,
            },
        );
        credentials
    }

    pub(super) fn secret_key(&self, access_key: &str) -> Option<String> {
        self.0
            .lock()
            .get(access_key)
            .map(|session| session.secret_key.clone())
    }
}

#[async_trait::async_trait]
impl S3Access for SessionCheck {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        let signer = request
            .credentials()
            .ok_or_else(|| s3_error!(AccessDenied, "Signature is required"))?;
        let bucket = request.s3_path().get_bucket_name().unwrap_or_default();
        let needs_session =
            is_directory(bucket) && !WITHOUT_SESSION.contains(&request.s3_op().name());
        if !needs_session && signer.access_key == self.server_access_key {
            return Ok(());
        }
        let token = request.headers().get("x-amz-s3session-token");
        let sessions = self.sessions.0.lock();
        let session = sessions
            .get(&signer.access_key)
            .filter(|session| needs_session && session.matches(bucket, token));
        match session {
            Some(session) if session.ends > Instant::now() => Ok(()),
            Some(_) => Err(s3_error!(ExpiredToken, "The session has ended.")),
            None => Err(s3_error!(
                AccessDenied,
                "A directory bucket needs a session, which serves no other bucket."
            )),
        }
    }
}
