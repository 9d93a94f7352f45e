//! The credentials that sign requests. [`Keys`] gets them from the AWS SDK, and gives them to both
//! clients. Left to itself, `object_store` would search in other places, and could find another
//! identity.
//!
//! Temporary credentials are renewed in the background, so that a renewal adds to no request's
//! latency.
//!
//! The SDK fetches credentials with its own HTTP client. That client has each provider's timeouts
//! and rules for proxies, while our clients reach only the store.

mod login;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_config::default_provider::credentials::DefaultCredentialsChain;
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider, future};
use aws_sdk_s3::config::Region;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;

use self::login::{Login, RenewalLock};
use super::answers::error_text::chain;
use super::answers::outcome::one_line;
use super::config::user_text::trim_file_marks;
use super::config::variables::Variables;
use super::config::{Config, Credentials, Settings, login_command};
use super::error::{Cause, StoreError};
use super::remedy::{Remedy, Wording};

/// Credentials are renewed half way to their expiry, but at most this long before the expiry. If
/// they were asked earlier, an instance role and `aws login` would return the same credentials.
const RENEW_BEFORE_EXPIRY: Duration = Duration::from_secs(300);
/// Each connection renews up to this much later, so that the processes of a bench don't all ask at
/// one moment.
const MAX_JITTER: Duration = Duration::from_secs(120);
/// The shortest pause between two renewals.
const RENEW_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// This close to the expiry, requests wait for the renewal, because the old credentials might
/// expire before a request arrives. The margin is at most a quarter of the credentials' lifetime.
const WAIT_BEFORE_EXPIRY: Duration = Duration::from_secs(10);

/// The SDK's provider for the configured kind of credentials.
async fn provider(
    config: &Config,
    variables: &Variables,
    login: Option<&Login>,
) -> SharedCredentialsProvider {
    if let Credentials::Static {
        access_key,
        secret_key,
    } = &config.credentials
    {
        let token = session_token(access_key, variables);
        let expiry = None;
        let keys = aws_credential_types::Credentials::new(
            access_key,
            secret_key,
            token,
            expiry,
            "s3mq configuration",
        );
        return SharedCredentialsProvider::new(keys);
    }

    let login_region = login.and_then(|login| login.region.as_ref());
    let region = Region::new(login_region.unwrap_or(&config.region).clone());

    // A profile that the program has chosen is read directly, because the default chain would
    // prefer keys in the environment.
    if let Some(profile) = variables.given("AWS_PROFILE") {
        let settings = ProviderConfig::default().with_region(Some(region));
        let provider = ProfileFileCredentialsProvider::builder()
            .configure(&settings)
            .profile_name(profile)
            .build();
        return SharedCredentialsProvider::new(provider);
    }

    let chain = DefaultCredentialsChain::builder()
        .region(region)
        .build()
        .await;
    SharedCredentialsProvider::new(chain)
}

/// The session token that the environment has for this access key. The store would refuse requests
/// with another key's token.
fn session_token(access_key: &str, variables: &Variables) -> Option<String> {
    for (key_variable, token_variable) in [
        ("MINIO_S3_ACCESS_KEY", "MINIO_S3_SESSION_TOKEN"),
        ("AWS_S3_ACCESS_KEY", "AWS_S3_SESSION_TOKEN"),
        ("AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN"),
    ] {
        if variables.get(key_variable).as_deref() == Some(access_key)
            && let Some(token) = variables.get(token_variable)
        {
            return Some(token);
        }
    }
    None
}

/// The credentials of a connection. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    source: Arc<KeySource>,
    held: Arc<Mutex<HeldKeys>>,
    /// Locked during a renewal.
    renewing: Arc<tokio::sync::Mutex<()>>,
}

/// Where credentials come from.
#[derive(Debug)]
struct KeySource {
    provider: SharedCredentialsProvider,
    variables: Arc<Variables>,
    /// How long a renewal may take. The first credentials have no limit, since a person may be
    /// typing a code.
    timeout: Duration,
    jitter: Duration,
    wording: Wording,
    login: Option<Login>,
}

/// The credentials that sign requests at present.
#[derive(Clone, Debug)]
struct HeldKeys {
    credential: Arc<AwsCredential>,
    /// `None` if the credentials never expire.
    times: Option<RenewalTimes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RenewalTimes {
    renew_at: SystemTime,
    /// From this time on, requests wait for a renewal that is due.
    wait_from: SystemTime,
    expiry: SystemTime,
}

impl RenewalTimes {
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

/// Refuses values of headers that have control characters, because no request could be signed with them.
fn check_header_values(texts: &[&str]) -> Result<(), StoreError> {
    let problem = "the access key, session token or region contains a line break or control \
        character; remove it";
    if texts.iter().any(|text| text.contains(char::is_control)) {
        Err(StoreError::new(Cause::Credentials, problem.to_owned()))
    } else {
        Ok(())
    }
}

impl KeySource {
    /// Waits until no other process renews the session of `aws login`, if there is such a session.
    async fn wait_for_turn(&self) -> Option<RenewalLock> {
        self.login.as_ref()?.wait_for_turn().await
    }

    async fn fetch(&self, turn: Option<RenewalLock>) -> Result<HeldKeys, StoreError> {
        let given = match self.login {
            Some(_) => login::fetch(self.provider.clone(), turn).await,
            None => self.provider.provide_credentials().await,
        };
        let given = given.map_err(|error| self.explain(&error))?;

        // The SDK reads its variables itself, and keeps their line endings.
        let key_id = trim_file_marks(given.access_key_id());
        let secret_key = trim_file_marks(given.secret_access_key());
        let token = given.session_token().map(trim_file_marks);
        check_header_values(&[key_id, token.unwrap_or_default()])?;

        let credential = Arc::new(AwsCredential {
            key_id: key_id.to_owned(),
            secret_key: secret_key.to_owned(),
            token: token.map(str::to_owned),
        });
        Ok(HeldKeys {
            credential,
            times: given
                .expiry()
                .map(|expiry| RenewalTimes::new(expiry, now(), self.jitter)),
        })
    }

    /// Fetches new credentials within the timeout. Waiting for another process doesn't count.
    async fn fetch_again(&self) -> Result<HeldKeys, StoreError> {
        let turn = self.wait_for_turn().await;
        let timeout = self.timeout;
        match tokio::time::timeout(timeout, self.fetch(turn)).await {
            Ok(fetched) => fetched,
            Err(_) => Err(StoreError::other(format!(
                "the credential provider did not answer in {timeout:?} {}",
                Remedy::RequestTimeout.words(self.wording)
            ))),
        }
    }

    /// Turns an error of the provider into one that says what to do.
    fn explain(&self, error: &CredentialsError) -> StoreError {
        if matches!(error, CredentialsError::CredentialsNotLoaded(_)) {
            return no_credentials("no variable, profile or role has any");
        }
        let Some(login) = login_command(|name| self.variables.get(name)) else {
            return no_credentials(&one_line(error));
        };

        // The outer errors are skipped, because they only say that a provider failed.
        let cause = chain(error).find(|cause| !cause.is::<CredentialsError>());
        let cause = one_line(cause.unwrap_or(error));
        StoreError::new(
            Cause::Credentials,
            format!("the AWS login gives no credentials ({cause}); run `{login}`"),
        )
    }
}

fn no_credentials(cause: &str) -> StoreError {
    StoreError::other(format!(
        "no AWS credentials found ({cause}); set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
         AWS_PROFILE"
    ))
}

impl Keys {
    /// Fetches the credentials at once, so that missing credentials are reported before anything is
    /// started.
    pub(super) async fn find(
        config: &Settings,
        variables: Arc<Variables>,
    ) -> Result<Self, StoreError> {
        check_header_values(&[&config.region])?;
        let login = match config.credentials {
            Credentials::Chain => Login::find(&variables).await,
            Credentials::Static { .. } => None,
        };
        let provider = provider(config, &variables, login.as_ref()).await;
        let jitter = MAX_JITTER.mul_f64(s3mq_seam::random::fraction());
        Self::new(KeySource {
            provider,
            variables,
            timeout: config.request_timeout,
            jitter,
            wording: config.wording,
            login,
        })
        .await
    }

    async fn new(source: KeySource) -> Result<Self, StoreError> {
        let turn = source.wait_for_turn().await;
        let first = source.fetch(turn).await?;
        Ok(Self {
            source: Arc::new(source),
            held: Arc::new(Mutex::new(first)),
            renewing: Arc::default(),
        })
    }

    /// Returns the renewal and expiry times of the current credentials, if a renewal is due.
    fn due_renewal(&self) -> Option<RenewalTimes> {
        self.held
            .lock()
            .times
            .filter(|times| times.renew_at <= now())
    }

    /// The credentials for a request. Starts a renewal if one is due.
    async fn current(&self) -> Result<Arc<AwsCredential>, StoreError> {
        if let Some(times) = self.due_renewal() {
            if times.wait_from <= now() {
                let _renewing = self.renewing.lock().await;
                self.renew().await?;
            } else {
                self.renew_in_background();
            }
        }
        Ok(self.held.lock().credential.clone())
    }

    /// Starts a task that renews the credentials, unless a renewal is under way.
    fn renew_in_background(&self) {
        let Ok(renewing) = self.renewing.clone().try_lock_owned() else {
            return;
        };
        let keys = self.clone();
        s3mq_seam::spawn(async move {
            let _renewing = renewing;
            // An error means that the credentials have expired meanwhile. The next request then
            // tries again, and gets the error itself.
            let _ = keys.renew().await;
        });
    }

    /// Renews the credentials if that is still due. Fails only if the old credentials have expired.
    async fn renew(&self) -> Result<(), StoreError> {
        let Some(times) = self.due_renewal() else {
            return Ok(());
        };
        match self.source.fetch_again().await {
            Ok(held) => *self.held.lock() = held,
            Err(error) if now() < times.expiry => {
                tracing::warn!("the credentials could not be renewed yet: {error}");
                let next_attempt = RenewalTimes::new(times.expiry, now(), self.source.jitter);
                let renew_at = next_attempt.renew_at.min(times.expiry);
                self.held.lock().times = Some(RenewalTimes { renew_at, ..times });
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
    struct ScriptedProvider(tokio::sync::Mutex<mpsc::UnboundedReceiver<Option<&'static str>>>);

    impl ProvideCredentials for ScriptedProvider {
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
        Keys::new(KeySource {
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
        let keys = keys_of(ScriptedProvider(given.into())).await;
        let expiry = now() + Duration::from_secs(left);
        keys.held.lock().times = Some(RenewalTimes::new(expiry, expiry - HOUR, Duration::ZERO));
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
        let cache = tempfile::tempdir().unwrap();
        let timeout = Duration::from_secs(5);
        let (mut keys, give) = aged(0).await;
        let login = Login::in_cache(cache.path().into(), "session");
        let _frozen = login.wait_for_turn().await.unwrap();
        let source = Arc::get_mut(&mut keys.source).unwrap();
        source.login = Some(login);
        source.timeout = timeout;

        let began = tokio::time::Instant::now();
        let error = keys.current().await.unwrap_err().to_string();
        assert!(error.contains("did not answer in 5s"), "{error}");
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
            let expected = RenewalTimes {
                renew_at: at(renew_at),
                wait_from: at(wait_from),
                expiry: at(expiry),
            };
            assert_eq!(RenewalTimes::new(at(expiry), at(0), jitter), expected);
        }
    }

    /// A panic would print the whole value.
    #[s3mq_testkit::test]
    async fn neither_a_secret_nor_a_token_is_shown() {
        let secret = "a-very-secret-key";
        let token = "a-very-secret-token";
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
            assert!(!shown.contains(secret), "{shown}");
            assert!(!shown.contains(token), "{shown}");
        }
    }
}
