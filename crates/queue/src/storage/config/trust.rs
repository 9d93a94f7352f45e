//! Which server certificates are trusted.

use std::sync::Arc;

use reqwest::Certificate;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use url::Url;

use super::ConfigError;
use super::aws::AwsSettings;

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
    /// The given certificate authorities, and those of the system that can be read.
    pub(in crate::storage) fn all_authorities(&self) -> Vec<Certificate> {
        // `Config::resolve` has already checked that the given authorities can be read.
        let mut all = self.given_authorities().unwrap_or_default();
        let of_system = rustls_native_certs::load_native_certs().certs;
        all.extend(of_system.into_iter().filter_map(readable));
        all
    }

    /// The certificate authorities that are trusted besides the system's. Fails with what is wrong
    /// with the PEM file.
    fn given_authorities(&self) -> Result<Vec<Certificate>, String> {
        let Self::Also(pem) = self else {
            return Ok(Vec::new());
        };
        let mut found = Vec::new();
        for der in CertificateDer::pem_slice_iter(pem) {
            let certificate = der.ok().and_then(readable);
            found.push(certificate.ok_or("it has a damaged certificate")?);
        }
        if found.is_empty() {
            return Err("it has no certificate in PEM form".to_owned());
        }
        Ok(found)
    }
}

/// The certificate, unless rustls can't read it. reqwest would then refuse to build a client.
fn readable(der: CertificateDer<'_>) -> Option<Certificate> {
    RootCertStore::empty().add(der.clone()).ok()?;
    Certificate::from_der(&der).ok()
}

/// Checks the `chosen` trust. AWS's CA bundle applies only if the user has kept the default.
pub(super) fn resolve_trust(
    endpoint: Option<&Url>,
    chosen: &Trust,
    aws: &AwsSettings,
) -> Result<Trust, ConfigError> {
    if let Some(url) = endpoint
        && url.scheme() == "http"
        && *chosen != Trust::System
    {
        return Err(ConfigError::NoCertificates(url.clone()));
    }
    chosen
        .given_authorities()
        .map_err(ConfigError::Authorities)?;

    let has_tls = endpoint.is_none_or(|url| url.scheme() == "https");
    match &aws.ca_bundle {
        Some(path) if has_tls && *chosen == Trust::System => read_bundle(path).map_err(|problem| {
            ConfigError::Authorities(format!("AWS CA bundle {path}: {problem}"))
        }),
        _ => Ok(chosen.clone()),
    }
}

fn read_bundle(path: &str) -> Result<Trust, String> {
    let pem = std::fs::read(path).map_err(|error| error.to_string())?;
    let trust = Trust::Also(pem.into());
    trust.given_authorities()?;
    Ok(trust)
}
