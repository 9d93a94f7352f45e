//! The credentials that a server accepts: one fixed key pair, and the temporary keys of S3 Express
//! sessions.

use std::fmt;

use rand::distr::{Alphanumeric, SampleString};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Result, s3_error};

use super::directory::Sessions;

/// An access key and its secret. `Debug` does not show the secret.
#[derive(Clone)]
pub struct Credentials {
    /// The access key ID, which isn't secret.
    pub access_key: String,
    /// The secret key, which signs requests.
    pub secret_key: String,
}

impl Credentials {
    /// Generates a random pair with the thread's cryptographic generator.
    pub fn random() -> Self {
        let mut random = rand::rng();
        Self {
            access_key: Alphanumeric.sample_string(&mut random, 16),
            secret_key: Alphanumeric.sample_string(&mut random, 40),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("access_key", &self.access_key)
            .finish_non_exhaustive()
    }
}

/// Looks up secret keys for `s3s`. It replaces that crate's `SimpleAuth`, whose error for an
/// unknown access key differs from S3's.
pub(super) struct KnownKeys {
    pub(super) credentials: Credentials,
    pub(super) sessions: Sessions,
}

#[async_trait::async_trait]
impl S3Auth for KnownKeys {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        if access_key == self.credentials.access_key {
            Ok(SecretKey::from(self.credentials.secret_key.as_str()))
        } else if let Some(secret_key) = self.sessions.secret_key(access_key) {
            Ok(secret_key.into())
        } else {
            Err(s3_error!(
                InvalidAccessKeyId,
                "The access key is not this server's."
            ))
        }
    }
}
