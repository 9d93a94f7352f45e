//! One identity for both clients: [`Keys`] has the credentials of the AWS SDK's chain, also for
//! `object_store`, whose own chain could find others.
//!
//! Temporary credentials are renewed in the background, so that the time it takes is in no
//! request's latency.

mod login;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider, future};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;

use self::login::{Login, RenewalLock};
use super::answers::error_text::chain;
use super::answers::outcome::one_line;
use super::config::variables::Variables;
use super::config::{Config, Credentials, Settings, login_command};
use super::error::{Cause, StoreError};
use super::remedy::{Remedy, Wording};

/// Credentials are renewed half way to their expiry, but no earlier than this long before the
/// expiry: until then, an instance role and `aws login` give the same credentials again.
const RENEW_BEFORE_EXPIRY: Duration = Duration::from_secs(300);
/// Each connection renews up to this much later, so that the processes of a bench don't all ask at
/// one moment.
const MAX_JITTER: Duration = Duration::from_secs(120);
/// The shortest pause between two renewals.
const RENEW_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// This close to the expiry, requests wait for the renewal: they might arrive too late. The margin
/// is at most a quarter of the lifetime.
const WAIT_BEFORE_EXPIRY: Duration = Duration::from_secs(10);

async fn provider(
    config: &Config,
    variables: &Variables,
    login: Option<&Login>,
) -> SharedCredentialsProvider {
    let region = login
        .and_then(|login| login.region.as_ref())
        .unwrap_or(&config.region);
    let region = aws_sdk_s3::config::Region::new(region.clone());
    match &config.credentials {
        Credentials::Static {
            access_key,
            secret_key,
        } => SharedCredentialsProvider::new(aws_credential_types::Credentials::new(
            access_key,
            secret_key,
            session_token(access_key, variables),
            None,
            "s3mq configuration",
        )),
        // The chain would prefer the keys of the environment.
        Credentials::Chain if let Some(profile) = variables.given("AWS_PROFILE") => {
            let of_profile = aws_config::profile::ProfileFileCredentialsProvider::builder();
            let settings =
                aws_config::provider_config::ProviderConfig::default().with_region(Some(region));
            SharedCredentialsProvider::new(
                of_profile
                    .configure(&settings)
                    .profile_name(profile)
                    .build(),
            )
        }
        Credentials::Chain => {
            let chain =
                aws_config::default_provider::credentials::DefaultCredentialsChain::builder()
                    .region(region)
                    .build()
                    .await;
            SharedCredentialsProvider::new(chain)
        }
    }
}

/// The token that the environment has beside this access key. Another key's token would get
/// requests refused.
fn session_token(access_key: &str, variables: &Variables) -> Option<String> {
    let pairs = [
        ("MINIO_S3_ACCESS_KEY", "MINIO_S3_SESSION_TOKEN"),
        ("AWS_S3_ACCESS_KEY", "AWS_S3_SESSION_TOKEN"),
        ("AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN"),
    ];
    let variable = |name| variables.get(name);
    pairs
        .into_iter()
        .filter(|(key, _)| variable(*key).as_deref() == Some(access_key))
        .find_map(|(_, token)| variable(token))
}

/// The credentials of a connection. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    source: Arc<Source>,
    held: Arc<Mutex<Held>>,
    /// Locked during a renewal.
    renewing: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct Source {
    provider: SharedCredentialsProvider,
    variables: Arc<Variables>,
    /// How long a renewal may take. The first credentials have no limit, since a person may be
    /// typing a code.
    timeout: Duration,
    jitter: Duration,
    wording: Wording,
    login: Option<Login>,
}

#[derive(Clone, Debug)]
struct Held {
    credential: Arc<AwsCredential>,
    /// `None` if the credentials never expire.
    times: Option<Times>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Times {
    renew_at: SystemTime,
    /// From then on, requests wait for a renewal that is due.
    wait_from: SystemTime,
    expiry: SystemTime,
}

impl Times {
    fn new(expiry: SystemTime, now: SystemTime, jitter: Duration) -> Self {
        let left = expiry.duration_since(now).unwrap_or_default();
        let renewal_margin = (RENEW_BEFORE_EXPIRY - jitter).min(left / 2);
        Self {
            renew_at: now + (left - renewal_margin).max(RENEW_AGAIN_AFTER),
            wait_from: now + (left - WAIT_BEFORE_EXPIRY.min(left / 4)),
            expiry,
        }
    }
}

fn now() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_micros(s3mq_clock::wall_us().max(0) as u64)
}

/// Rejects control characters, on which the signer panics.
fn fits_headers(texts: &[&str]) -> Result<(), StoreError> {
    let problem = "the access key, session token or region contains a line break or control \
        character; remove it";
    if texts.iter().any(|text| text.contains(char::is_control)) {
        Err(StoreError::new(Cause::Credentials, problem.to_owned()))
    } else {
        Ok(())
    }
}

impl Source {
    async fn turn(&self) -> Option<RenewalLock> {
        self.login.as_ref()?.turn().await
    }

    async fn fetch(&self, turn: Option<RenewalLock>) -> Result<Held, StoreError> {
        let given = match self.login {
            Some(_) => login::fetch(self.provider.clone(), turn).await,
            None => self.provider.provide_credentials().await,
        };
        let given = given.map_err(|error| self.explain(&error))?;
        fits_headers(&[
            given.access_key_id(),
            given.session_token().unwrap_or_default(),
        ])?;
        let credential = Arc::new(AwsCredential {
            key_id: given.access_key_id().to_owned(),
            secret_key: given.secret_access_key().to_owned(),
            token: given.session_token().map(str::to_owned),
        });
        Ok(Held {
            credential,
            times: given
                .expiry()
                .map(|expiry| Times::new(expiry, now(), self.jitter)),
        })
    }

    fn explain(&self, error: &CredentialsError) -> StoreError {
        let cause = match (error, login_command(|name| self.variables.get(name))) {
            (CredentialsError::CredentialsNotLoaded(_), _) => {
                "no variable, profile or role has any".to_owned()
            }
            (_, None) => one_line(error),
            (_, Some(login)) => {
                // The outer errors only say that a provider failed.
                let cause = chain(error).find(|cause| !cause.is::<CredentialsError>());
                let cause = one_line(cause.unwrap_or(error));
                return StoreError::new(
                    Cause::Credentials,
                    format!("the AWS login gives no credentials ({cause}); run `{login}`"),
                );
            }
        };
        StoreError::other(format!(
            "no AWS credentials found ({cause}); set AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
        ))
    }
}

impl Keys {
    /// Fetches the credentials at once, so that missing credentials are reported before anything is
    /// started.
    pub(super) async fn find(
        config: &Settings,
        variables: Arc<Variables>,
    ) -> Result<Self, StoreError> {
        fits_headers(&[&config.region])?;
        let login = match config.credentials {
            Credentials::Chain => Login::find(&variables).await,
            Credentials::Static { .. } => None,
        };
        let provider = provider(config, &variables, login.as_ref()).await;
        let jitter = MAX_JITTER.mul_f64(s3mq_seam::random::fraction());
        Self::new(Source {
            provider,
            variables,
            timeout: config.request_timeout,
            jitter,
            wording: config.wording,
            login,
        })
        .await
    }

    async fn new(source: Source) -> Result<Self, StoreError> {
        let held = Arc::new(Mutex::new(source.fetch(source.turn().await).await?));
        Ok(Self {
            source: Arc::new(source),
            held,
            renewing: Arc::default(),
        })
    }

    fn due(&self) -> Option<Times> {
        self.held
            .lock()
            .times
            .filter(|times| times.renew_at <= now())
    }

    async fn current(&self) -> Result<Arc<AwsCredential>, StoreError> {
        match self.due() {
            Some(times) if times.wait_from <= now() => {
                let _renewing = self.renewing.lock().await;
                self.renew().await?;
            }
            Some(_) if let Ok(renewing) = self.renewing.clone().try_lock_owned() => {
                let keys = self.clone();
                tokio::spawn(async move {
                    let _renewing = renewing;
                    // If the credentials have expired meanwhile, the next request asks again and
                    // gets the error.
                    let _ = keys.renew().await;
                });
            }
            _ => {}
        }
        Ok(self.held.lock().credential.clone())
    }

    /// Fails only if the old credentials have expired.
    async fn renew(&self) -> Result<(), StoreError> {
        let Some(times) = self.due() else {
            return Ok(());
        };
        let timeout = self.source.timeout;
        let silent = |_| {
            StoreError::other(format!(
                "the credential provider did not answer in {timeout:?} {}",
                Remedy::RequestTimeout.words(self.source.wording)
            ))
        };
        let turn = self.source.turn().await;
        match tokio::time::timeout(timeout, self.source.fetch(turn))
            .await
            .map_err(silent)
            .flatten()
        {
            Ok(held) => *self.held.lock() = held,
            Err(error) if now() < times.expiry => {
                tracing::warn!("the credentials could not be renewed yet: {error}");
                let renew_at = Times::new(times.expiry, now(), self.source.jitter)
                    .renew_at
                    .min(times.expiry);
                self.held.lock().times = Some(Times { renew_at, ..times });
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

#[async_trait]
impl CredentialProvider for Keys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.current().await.map_err(|error| {
            let path = "any request, as the credentials could not be renewed".to_owned();
            object_store::Error::Unauthenticated {
                path,
                source: Box::new(error),
            }
        })
    }
}

impl ProvideCredentials for Keys {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async {
            let held = self
                .current()
                .await
                .map_err(CredentialsError::provider_error)?;
            let AwsCredential {
                key_id,
                secret_key,
                token,
            } = &*held;
            Ok(aws_credential_types::Credentials::new(
                key_id,
                secret_key,
                token.clone(),
                None,
                "s3mq",
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::sync::mpsc;

    use super::*;
    use crate::storage::Store;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Waits for the name of each key, which is good for an hour. `None` is a failure.
    #[derive(Debug)]
    struct Slow(tokio::sync::Mutex<mpsc::UnboundedReceiver<Option<&'static str>>>);

    impl ProvideCredentials for Slow {
        fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
        where
            Self: 'a,
        {
            future::ProvideCredentials::new(async {
                let key = self.0.lock().await.recv().await.flatten();
                let key = key.ok_or_else(|| CredentialsError::provider_error("none today"))?;
                Ok(aws_credential_types::Credentials::new(
                    key,
                    "secret",
                    None,
                    Some(now() + HOUR),
                    "test",
                ))
            })
        }
    }

    async fn keys_of(provider: impl ProvideCredentials + 'static) -> Keys {
        let provider = SharedCredentialsProvider::new(provider);
        Keys::new(Source {
            provider,
            variables: Arc::default(),
            timeout: HOUR,
            jitter: Duration::ZERO,
            wording: |_| None,
            login: None,
        })
        .await
        .unwrap()
    }

    /// The key `old`, with `left` seconds left of its hour.
    async fn aged(left: u64) -> (Keys, mpsc::UnboundedSender<Option<&'static str>>) {
        let (give, given) = mpsc::unbounded_channel();
        give.send(Some("old")).unwrap();
        let keys = keys_of(Slow(given.into())).await;
        let expiry = now() + Duration::from_secs(left);
        keys.held.lock().times = Some(Times::new(expiry, expiry - HOUR, Duration::ZERO));
        (keys, give)
    }

    /// The key that each client gets without waiting.
    fn at_once(keys: &Keys) -> [Option<String>; 2] {
        [
            keys.get_credential()
                .now_or_never()
                .map(|got| got.unwrap().key_id.clone()),
            keys.provide_credentials()
                .now_or_never()
                .map(|got| got.unwrap().access_key_id().to_owned()),
        ]
    }

    fn both(key: &str) -> [Option<String>; 2] {
        [Some(key.to_owned()), Some(key.to_owned())]
    }

    #[s3mq_testkit::test]
    async fn no_request_waits_for_a_renewal_while_the_old_keys_are_good() {
        for (answer, then) in [(Some("new"), "new"), (None, "old")] {
            let (keys, give) = aged(290).await;
            for _ in 0..3 {
                assert_eq!(at_once(&keys), both("old"));
                tokio::task::yield_now().await;
            }
            give.send(answer).unwrap();
            drop(keys.renewing.lock().await);
            assert_eq!(at_once(&keys), both(then));
            assert!(keys.renewing.try_lock().is_ok(), "it asks again at once");
        }
    }

    #[s3mq_testkit::test]
    async fn at_their_end_requests_wait_and_fail_only_with_expired_keys() {
        let (keys, give) = aged(5).await;
        assert_eq!(at_once(&keys), [None, None]);
        give.send(Some("new")).unwrap();
        assert_eq!(keys.current().await.unwrap().key_id, "new");

        let (keys, give) = aged(0).await;
        give.send(None).unwrap();
        assert!(
            keys.current()
                .await
                .unwrap_err()
                .to_string()
                .contains("none today")
        );
    }

    #[s3mq_testkit::test]
    async fn a_renewal_that_hangs_is_given_up() {
        let (keys, _silent) = aged(0).await;
        let failed = tokio::time::timeout(2 * HOUR, keys.current())
            .await
            .unwrap();
        assert!(
            failed
                .unwrap_err()
                .to_string()
                .contains("did not answer in 3600s")
        );
    }

    #[s3mq_testkit::test]
    async fn a_login_waits_outside_the_timeout_and_ends_its_renewal_after_it() {
        let (cache, timeout) = (tempfile::tempdir().unwrap(), Duration::from_secs(5));
        let (mut keys, give) = aged(0).await;
        let login = Login::in_cache(cache.path().into(), "session");
        let _frozen = login.turn().await.unwrap();
        let source = Arc::get_mut(&mut keys.source).unwrap();
        (source.login, source.timeout) = (Some(login), timeout);

        let began = tokio::time::Instant::now();
        assert!(
            keys.current()
                .await
                .unwrap_err()
                .to_string()
                .contains("did not answer in 5s")
        );
        assert!(began.elapsed() >= login::LONGEST_TURN + timeout);
        // The renewal that was given up is still there to take the first answer.
        give.send(Some("late")).unwrap();
        give.send(Some("new")).unwrap();
        assert_eq!(keys.current().await.unwrap().key_id, "new");
    }

    #[test]
    fn renewal_begins_well_before_requests_would_wait() {
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        for (expiry, jitter, renew_at, wait_from) in [
            (3_600_000, Duration::ZERO, 3_300_000, 3_590_000),
            (3_600_000, MAX_JITTER, 3_420_000, 3_590_000),
            (16_000, MAX_JITTER, 8_000, 12_000),
            (0, MAX_JITTER, 1_000, 0),
        ] {
            let expected = Times {
                renew_at: at(renew_at),
                wait_from: at(wait_from),
                expiry: at(expiry),
            };
            assert_eq!(Times::new(at(expiry), at(0), jitter), expected);
        }
    }

    /// A panic would print the whole value.
    #[s3mq_testkit::test]
    async fn neither_a_secret_nor_a_token_is_shown() {
        let (secret, token) = ("a-very-secret-key", "a-very-secret-token");
        let config = Config::of_server("http://127.0.0.1:1", "s3mq", "key", secret).unwrap();
        let store = Store::connect(config.clone()).await.unwrap();
        let given = aws_credential_types::Credentials::new(
            "key",
            secret,
            Some(token.to_owned()),
            None,
            "test",
        );
        let keys = keys_of(given).await;
        let credential = keys.get_credential().await.unwrap();
        assert_eq!(credential.token.as_deref(), Some(token));
        for shown in [
            format!("{config:?}"),
            format!("{store:?}"),
            format!("{keys:?}"),
            format!("{credential:?}"),
        ] {
            assert!(!shown.contains(secret) && !shown.contains(token), "{shown}");
        }
    }
}
