//! Mismatches of protocol or certificate, which keep the client from talking to the endpoint.

use std::error::Error;

use rustls::{CertificateError, InvalidMessage};

use super::error_text::chain;
use crate::storage::remedy::{Remedy, Wording};

/// Phrases with which Go's server, nginx and Apache reject plain HTTP on a TLS port. These
/// responses have no error code, so only their text identifies them.
const WANTS_TLS: [&str; 3] = [
    "HTTP request to an HTTPS server",
    "HTTP request was sent to HTTPS port",
    "SSL-enabled server port",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mismatch {
    /// The endpoint's URL has `https`, but the server doesn't speak TLS.
    NoTls,
    /// The endpoint's URL has `http`, but the server doesn't speak plain HTTP.
    NoPlainHttp,
    /// No trusted authority has signed the certificate.
    UnknownIssuer,
    /// The certificate was issued for another host name.
    OtherHost,
    /// The certificate isn't valid for a server, usually because it is a CA certificate.
    NotForServers,
}

impl Mismatch {
    /// Recognizes a mismatch in a connection error.
    pub(in crate::storage) fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        chain(error).find_map(Self::of_cause)
    }

    fn of_cause(cause: &(dyn Error + 'static)) -> Option<Self> {
        if cause.downcast_ref().is_some_and(hyper::Error::is_parse) {
            return Some(Self::NoPlainHttp);
        }
        match cause.downcast_ref()? {
            rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => Some(Self::NoTls),
            rustls::Error::InvalidCertificate(problem) => match problem {
                CertificateError::UnknownIssuer => Some(Self::UnknownIssuer),
                CertificateError::NotValidForName
                | CertificateError::NotValidForNameContext { .. } => Some(Self::OtherHost),
                CertificateError::Other(_) => Some(Self::NotForServers),
                _ => None,
            },
            _ => None,
        }
    }

    /// Recognizes a mismatch in an HTTP response.
    pub(in crate::storage) fn of_answer(status: u16, body: &str) -> Option<Self> {
        let wants_tls = status == 400 && WANTS_TLS.iter().any(|words| body.contains(words));
        wants_tls.then_some(Self::NoPlainHttp)
    }

    /// Advice to the user on how to fix the mismatch.
    pub(in crate::storage) fn words(self, wording: Wording) -> &'static str {
        match self {
            Self::NoTls => "the endpoint doesn't use TLS: is it http://?",
            Self::NoPlainHttp => "the endpoint doesn't accept plain HTTP: is it https://?",
            Self::UnknownIssuer => Remedy::TrustAuthority.words(wording),
            Self::OtherHost => {
                "its certificate was issued for a different host name: is the endpoint right?"
            }
            Self::NotForServers => {
                "its certificate may be a CA certificate; give the server its own \
                 certificate, signed by that CA"
            }
        }
    }

    /// The advice to append to an error message; empty without a mismatch.
    pub(in crate::storage) fn advice(mismatch: Option<Self>, wording: Wording) -> String {
        mismatch
            .map(|mismatch| format!("; {}", mismatch.words(wording)))
            .unwrap_or_default()
    }

    pub(in crate::storage) fn remedy(self) -> Remedy {
        if self == Self::UnknownIssuer {
            Remedy::TrustAuthority
        } else {
            Remedy::Endpoint
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;

    #[test]
    fn the_type_of_an_error_decides_and_not_its_words() {
        let of = |problem| {
            Mismatch::of(&io::Error::other(io::Error::other(rustls::Error::from(
                problem,
            ))))
        };
        let other = rustls::OtherError(Arc::new(io::Error::other("CaUsedAsEndEntity")));
        assert_eq!(
            of(CertificateError::Other(other)),
            Some(Mismatch::NotForServers)
        );
        assert_eq!(
            of(CertificateError::UnknownIssuer),
            Some(Mismatch::UnknownIssuer)
        );
        assert_eq!(
            Mismatch::of(&io::Error::other("cannot reach https://host/UnknownIssuer")),
            None
        );
    }
}
