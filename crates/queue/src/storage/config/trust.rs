//! Which server certificates are trusted.

use std::sync::Arc;

use reqwest::Certificate;

use crate::storage::answers::outcome::one_line;

/// Which server certificates are trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Trust {
    /// Certificates signed by a certificate authority that the system trusts.
    #[default]
    System,
    /// Also certificates signed by the given authorities. The field holds the bytes of a PEM file.
    Also(Arc<[u8]>),
    /// All certificates: nothing checks that the server is the store.
    Anyone,
}

impl Trust {
    /// The certificate authorities that are trusted besides the system's. Fails with what is wrong
    /// with the PEM file.
    pub(in crate::storage) fn authorities(&self) -> Result<Vec<Certificate>, String> {
        let Self::Also(pem) = self else {
            return Ok(Vec::new());
        };
        match Certificate::from_pem_bundle(pem) {
            Ok(found) if found.is_empty() => Err("it has no certificate in PEM form".to_owned()),
            Ok(found) => Ok(found),
            Err(error) => Err(one_line(&error)),
        }
    }
}
