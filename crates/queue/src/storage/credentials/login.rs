//! Renews a session of `aws login`. The SDK sends the request, but leaves two things to its caller:
//!
//! - The request must go to the region in which the session began.
//! - Each renewal replaces the refresh token in a file that all processes share, so the processes
//!   must take turns. The first process renews, and the others then read the new keys from the file.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use arrow_cast::base64::{BASE64_URL_SAFE_NO_PAD, Engine};
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{self, ProvideCredentials, SharedCredentialsProvider};
use chrono::DateTime;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use super::now;
use crate::storage::config::variables::Variables;
use crate::storage::config::{profiles, source_profiles};

/// The longest wait for another process's renewal. A process whose turn takes longer may be frozen.
pub(super) const LONGEST_TURN: Duration = Duration::from_secs(20);
/// The timeout of a renewal. Without it, a renewal that hangs would block all later renewals.
const LONGEST_RENEWAL: Duration = Duration::from_secs(120);
/// The SDK renews a token in its last five minutes. The extra seconds are there because the SDK
/// checks a little later than we do.
const RENEWAL_WINDOW: Duration = Duration::from_secs(5 * 60 + 10);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A session of `aws login`.
#[derive(Debug)]
pub(super) struct Login {
    /// The directory with the tokens of all sessions.
    cache: PathBuf,
    session: String,
    /// The region of the session's token, or else of its profile.
    pub(super) region: Option<String>,
}

impl Login {
    /// The session of the selected profile, or of the profile that it takes a role from.
    pub(super) async fn find(variables: &Variables) -> Option<Self> {
        let profiles = profiles(|name| variables.get(name)).ok()?;
        let profile =
            source_profiles(&profiles).find(|profile| profile.get("login_session").is_some())?;
        let session = profile.get("login_session")?;
        let cache = match variables.get("AWS_LOGIN_CACHE_DIRECTORY") {
            Some(directory) => directory.into(),
            None => Path::new(&variables.get("HOME")?).join(".aws/login/cache"),
        };

        let mut login = Self::in_cache(cache, session);
        let mut token = login.token();
        if token.is_none() {
            // Another process may be writing the token.
            let _turn = login.wait_for_turn().await;
            token = login.token();
        }

        let token_region = token.and_then(|token| token.region);
        login.region = token_region
            .or_else(|| profile.get("region").map(str::to_owned))
            .filter(|name| is_region(name));
        Some(login)
    }

    pub(super) fn in_cache(cache: PathBuf, session: &str) -> Self {
        Self {
            cache,
            session: session.to_owned(),
            region: None,
        }
    }

    /// Reads this session's token from the cache.
    fn token(&self) -> Option<Token> {
        for file in fs::read_dir(&self.cache).ok()?.flatten() {
            if let Ok(content) = fs::read(file.path())
                && let Some(token) = Token::parse(&content, &self.session)
            {
                return Some(token);
            }
        }
        None
    }

    /// Whether the SDK may renew the token if it is asked now.
    fn is_due(&self) -> bool {
        self.token()
            .and_then(|token| token.expiry)
            .is_none_or(|expiry| expiry <= now() + RENEWAL_WINDOW)
    }

    /// Waits until no other process renews the token, and returns a lock that keeps the others
    /// waiting. The caller goes ahead without a lock if the token isn't due, if the file system has
    /// no locks, or after [`LONGEST_TURN`].
    pub(super) async fn wait_for_turn(&self) -> Option<RenewalLock> {
        let directory = File::open(&self.cache).ok()?;
        let deadline = Instant::now() + LONGEST_TURN;
        while self.is_due() {
            match directory.try_lock() {
                Ok(()) => return Some(RenewalLock(directory)),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    sleep(LOCK_POLL_INTERVAL).await
                }
                Err(_) => break,
            }
        }
        None
    }
}

/// Fetches credentials in a task that finishes even if the caller gives up. Otherwise AWS could
/// replace the refresh token, and the new token would never be saved.
pub(super) async fn fetch(
    provider: SharedCredentialsProvider,
    turn: Option<RenewalLock>,
) -> provider::Result {
    let asking = s3mq_seam::spawn(async move {
        let _turn = turn;
        let given = timeout(LONGEST_RENEWAL, provider.provide_credentials()).await;
        given.map_err(|_| CredentialsError::provider_timed_out(LONGEST_RENEWAL))?
    });
    asking.await.map_err(CredentialsError::provider_error)?
}

/// A lock on the cache's directory, which is held during a renewal.
pub(super) struct RenewalLock(File);

impl Drop for RenewalLock {
    /// Unlocks explicitly, because closing the file keeps the lock if a forked child has it open.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

/// What the cache says of a session.
struct Token {
    /// The region in the issuer of the identity token, `https://REGION.signin.aws.amazon.com/…`.
    region: Option<String>,
    expiry: Option<SystemTime>,
}

impl Token {
    /// Parses a cached token; `None` unless it belongs to `session`.
    fn parse(cached: &[u8], session: &str) -> Option<Self> {
        let cached: Value = serde_json::from_slice(cached).ok()?;
        // The identity token is a JWT, which has the form `HEADER.CLAIMS.SIGNATURE`.
        let encoded_claims = cached["idToken"].as_str()?.split('.').nth(1)?;
        let claims = BASE64_URL_SAFE_NO_PAD.decode(encoded_claims).ok()?;
        let claims: Value = serde_json::from_slice(&claims).ok()?;
        if claims["sub"] != session {
            return None;
        }
        Some(Self {
            region: Self::issuing_region(&claims),
            expiry: Self::expiry(&cached),
        })
    }

    fn issuing_region(claims: &Value) -> Option<String> {
        let issuer = claims["iss"].as_str()?.strip_prefix("https://")?;
        let (region, _) = issuer.split_once(".signin.")?;
        Some(region.to_owned())
    }

    fn expiry(cached: &Value) -> Option<SystemTime> {
        let text = cached["accessToken"]["expiresAt"].as_str()?;
        Some(DateTime::parse_from_rfc3339(text).ok()?.into())
    }
}

/// Whether a region's name is safe to use as part of a host name.
fn is_region(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn processes_take_turns_only_while_the_token_is_due() {
        let cache = tempfile::tempdir().unwrap();
        let save = |session: &str, year: u32| {
            let claims =
                BASE64_URL_SAFE_NO_PAD.encode(serde_json::json!({ "sub": session }).to_string());
            let keys = serde_json::json!({ "expiresAt": format!("{year}-01-01T00:00:00Z") });
            let token =
                serde_json::json!({ "accessToken": keys, "idToken": format!("e30.{claims}.") });
            fs::write(cache.path().join(session), token.to_string()).unwrap();
        };
        let login = Login::in_cache(cache.path().into(), "own");

        save("other", 2020);
        save("own", 2020);
        let _frozen = login.wait_for_turn().await.unwrap();
        let mut waiting = Box::pin(login.wait_for_turn());
        assert!(waiting.as_mut().now_or_never().is_none());

        save("own", 2999);
        let began = Instant::now();
        assert!(login.wait_for_turn().await.is_none());
        assert!(waiting.await.is_none());
        assert!(began.elapsed() < LONGEST_TURN / 2);
    }
}
