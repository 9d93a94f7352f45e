//! Directory buckets (S3 Express One Zone): requests are signed with the keys of a session from
//! CreateSession.
//!
//! `object_store` has sessions too, but always asks AWS's public endpoint for them, whichever
//! endpoint is configured.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use http::HeaderValue;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use parking_lot::Mutex;
use s3mq_clock::BootInstant;
use serde::Deserialize;

use super::payload_hash::cannot_sign;
use crate::storage::answers::outcome::{Outcome, note};
use crate::storage::answers::xml::ErrorBody;
use crate::storage::config::Config;

/// A session lasts five minutes. From this age on, it is renewed in the background.
const RENEW_AFTER: Duration = Duration::from_secs(240);
/// A session isn't used beyond this age, so that it doesn't end during a request.
const USE_FOR: Duration = Duration::from_secs(290);
/// The pause after a renewal has failed.
const RENEW_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// The error codes for a session that the store no longer knows.
const SESSION_ENDED_CODES: [&str; 3] = ["ExpiredToken", "InvalidToken", "InvalidAccessKeyId"];

/// Signs the requests of a client that doesn't sign them itself.
#[derive(Clone, Debug)]
pub(in crate::storage) struct SessionSigner {
    inner: HttpClient,
    config: Arc<Config>,
    credentials: AwsCredentialProvider,
    current: Arc<Mutex<Option<Arc<Session>>>>,
    /// Locked while a session is created.
    renewing: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct Session {
    keys: AwsCredential,
    token: HeaderValue,
    created: BootInstant,
}

impl Session {
    /// Reads the answer to a CreateSession request that was sent at the time `created`.
    fn parse(body: &[u8], created: BootInstant) -> Result<Self, NoSession> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Answer {
            credentials: Keys,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Keys {
            access_key_id: String,
            secret_access_key: String,
            session_token: String,
        }

        let Ok(Answer { credentials }) = quick_xml::de::from_reader(body) else {
            // The status "not implemented" keeps the request from being retried.
            note(Outcome {
                status: Some(501),
                ..Default::default()
            });
            let problem = "the answer to CreateSession has no keys; only a directory \
                bucket's name may end in --x-s3";
            return Err(failed(std::io::Error::other(problem)));
        };
        // Check now that the key's id is a valid header value, since signing puts it into a header.
        HeaderValue::try_from(&credentials.access_key_id).map_err(failed)?;
        let mut token = HeaderValue::try_from(credentials.session_token).map_err(failed)?;
        token.set_sensitive(true);
        let keys = AwsCredential {
            key_id: credentials.access_key_id,
            secret_key: credentials.secret_access_key,
            token: None,
        };
        Ok(Session {
            keys,
            token,
            created,
        })
    }
}

/// The answer to a request that needed a session.
enum Reply {
    /// A response that is returned to the caller as it is.
    Final(HttpResponse),
    /// The answer says that the session has ended.
    SessionEnded(HttpResponse),
}

/// A failed CreateSession. The failure is passed on as the answer to the request that needed the
/// session, so it is retried or reported like any other answer.
enum NoSession {
    Refused(Box<HttpResponse>),
    Failed(HttpError),
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> NoSession {
    NoSession::Failed(HttpError::new(HttpErrorKind::Unknown, error))
}

impl SessionSigner {
    pub(in crate::storage) fn around(
        inner: HttpClient,
        config: Config,
        credentials: AwsCredentialProvider,
    ) -> HttpClient {
        HttpClient::new(Self {
            inner,
            config: Arc::new(config),
            credentials,
            current: Arc::default(),
            renewing: Arc::default(),
        })
    }

    /// The current session, if it is younger than `age`.
    fn younger_than(&self, age: Duration) -> Option<Arc<Session>> {
        self.current
            .lock()
            .clone()
            .filter(|session| session.created.elapsed() < age)
    }

    /// A session to sign with. Waits for a new session only if the current one is unusable.
    async fn session(&self) -> Result<Arc<Session>, NoSession> {
        let Some(usable) = self.younger_than(USE_FOR) else {
            let _renewing = self.renewing.lock().await;
            return self.renew().await;
        };
        if usable.created.elapsed() >= RENEW_AFTER
            && let Ok(renewing) = self.renewing.clone().try_lock_owned()
        {
            let signer = self.clone();
            s3mq_seam::spawn(async move {
                let _renewing = renewing;
                if signer.renew().await.is_err() {
                    tokio::time::sleep(RENEW_AGAIN_AFTER).await;
                }
            });
        }
        Ok(usable)
    }

    /// Creates a session, unless another task has just renewed it.
    async fn renew(&self) -> Result<Arc<Session>, NoSession> {
        if let Some(fresh) = self.younger_than(RENEW_AFTER) {
            return Ok(fresh);
        }
        let session = Arc::new(self.create().await?);
        *self.current.lock() = Some(session.clone());
        Ok(session)
    }

    async fn create(&self) -> Result<Session, NoSession> {
        let url = format!("{}?session", self.config.bucket_url());
        let created = BootInstant::now();
        let mut request = http::Request::get(url)
            .body(HttpRequestBody::empty())
            .map_err(failed)?;
        let own_keys = self.credentials.get_credential().await.map_err(|error| {
            // The credentials have expired. Status 400 makes the request fail at once, as requests
            // to ordinary buckets do.
            note(Outcome {
                status: Some(400),
                ..Default::default()
            });
            failed(error)
        })?;
        self.sign(&mut request, &own_keys)
            .map_err(NoSession::Failed)?;
        let answer = self
            .inner
            .execute(request)
            .await
            .map_err(NoSession::Failed)?;
        if !answer.status().is_success() {
            return Err(NoSession::Refused(Box::new(answer)));
        }

        // Reset the outcome, so that the success of CreateSession isn't attributed to the request
        // that needs the session. If the body is cut off, that request then counts as unanswered,
        // and is retried.
        note(Outcome::default());
        let body = answer
            .into_body()
            .bytes()
            .await
            .map_err(NoSession::Failed)?;
        Session::parse(&body, created)
    }

    /// Signs for the service `s3`, as `object_store` does for directory buckets.
    fn sign(&self, request: &mut HttpRequest, keys: &AwsCredential) -> Result<(), HttpError> {
        AwsAuthorizer::new(keys, "s3", &self.config.region)
            .with_sign_payload(false)
            .try_authorize(request, None)
            .map_err(cannot_sign)
    }

    /// Signs and sends a request. Forgets the session if the store says that it has ended.
    async fn send(&self, mut request: HttpRequest) -> Result<Reply, HttpError> {
        let session = match self.session().await {
            Ok(session) => session,
            Err(NoSession::Refused(answer)) => return Ok(Reply::Final(*answer)),
            Err(NoSession::Failed(error)) => return Err(error),
        };
        request
            .headers_mut()
            .insert("x-amz-s3session-token", session.token.clone());
        self.sign(&mut request, &session.keys)?;
        let answer = self.inner.execute(request).await?;
        if !matches!(answer.status().as_u16(), 400 | 403) {
            return Ok(Reply::Final(answer));
        }

        let (parts, body) = answer.into_parts();
        let body = body.bytes().await?;
        let code = ErrorBody::of(&String::from_utf8_lossy(&body)).code;
        let answer = HttpResponse::from_parts(parts, body.into());
        let has_ended = code.is_some_and(|code| SESSION_ENDED_CODES.contains(&code.as_str()));
        if !has_ended {
            return Ok(Reply::Final(answer));
        }
        // Another request may have replaced the session already.
        self.current
            .lock()
            .take_if(|current| Arc::ptr_eq(current, &session));
        Ok(Reply::SessionEnded(answer))
    }
}

#[async_trait]
impl HttpService for SessionSigner {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Reply::Final(answer) = self.send(request.clone()).await? {
            return Ok(answer);
        }
        // Retry once with a new session. A session can expire unnoticed, since our clock may stand
        // still while the host is suspended.
        match self.send(request).await? {
            Reply::Final(answer) | Reply::SessionEnded(answer) => Ok(answer),
        }
    }
}

#[cfg(test)]
mod tests {
    use object_store::StaticCredentialProvider;
    use tokio::time::sleep;

    use super::*;

    const CREATION: Duration = Duration::from_secs(3);

    /// A store that is slow to create sessions, which it numbers. It answers other requests at
    /// once, with their session.
    #[derive(Debug, Default)]
    struct SlowSessions(Mutex<u32>);

    #[async_trait]
    impl HttpService for SlowSessions {
        async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
            if let Some(token) = request.headers().get("x-amz-s3session-token") {
                return Ok(HttpResponse::new(token.as_bytes().to_vec().into()));
            }
            sleep(CREATION).await;
            *self.0.lock() += 1;
            let keys = "<AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey>";
            let token = format!("<SessionToken>{}</SessionToken>", self.0.lock());
            Ok(HttpResponse::new(
                format!("<R><Credentials>{keys}{token}</Credentials></R>").into(),
            ))
        }
    }

    #[s3mq_testkit::test]
    async fn requests_share_a_session_and_wait_for_the_next_only_when_it_has_ended() {
        let config = Config::of_server(
            "http://127.0.0.1:1",
            "queue--use1-az4--x-s3",
            "key",
            "secret",
        )
        .unwrap();
        let keys = AwsCredential {
            key_id: "key".to_owned(),
            secret_key: "secret".to_owned(),
            token: None,
        };
        let keys = Arc::new(StaticCredentialProvider::new(keys));
        let client = SessionSigner::around(HttpClient::new(SlowSessions::default()), config, keys);
        let get = async |_| {
            let request = http::Request::get("http://127.0.0.1:1/")
                .body(HttpRequestBody::empty())
                .unwrap();
            let response = client.execute(request).await.unwrap();
            response.into_body().bytes().await.unwrap()
        };

        let zero = Duration::ZERO;
        for (pause, session, waited) in [
            (zero, "1", CREATION),
            (RENEW_AFTER, "1", zero),
            (2 * CREATION, "2", zero),
            (USE_FOR, "3", CREATION),
        ] {
            sleep(pause).await;
            let began = BootInstant::now();
            let sessions = futures::future::join_all((0..4).map(get)).await;

            assert_eq!(sessions, [session; 4], "after {pause:?}");
            assert_eq!(began.elapsed(), waited, "after {pause:?}");
        }
    }
}
