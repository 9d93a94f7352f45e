//! Validates the user's SASL settings, and parses the Java client's `sasl.jaas.config`.
//!
//! Error messages never include a secret.

use std::collections::BTreeMap;

#[derive(Debug, thiserror::Error)]
pub(super) enum LoginError {
    #[error(
        "s3mq can't log in with {} ({}); use sasl.mechanism PLAIN or SCRAM-SHA-512, or a TLS \
         certificate",
        .0.common_name,
        .0.name
    )]
    Unsupported(Mechanism),
    #[error(
        "sasl.jaas.config must be a PlainLoginModule or ScramLoginModule with just a username and \
         a password"
    )]
    InvalidJaas,
}

#[derive(Debug)]
pub(super) struct Mechanism {
    /// The value of `sasl.mechanism`.
    name: &'static str,
    /// The class in `sasl.jaas.config`, without its package.
    jaas_class: &'static str,
    common_name: &'static str,
}

const UNSUPPORTED_MECHANISMS: [Mechanism; 3] = [
    Mechanism {
        name: "AWS_MSK_IAM",
        jaas_class: "IAMLoginModule",
        common_name: "IAM",
    },
    Mechanism {
        name: "OAUTHBEARER",
        jaas_class: "OAuthBearerLoginModule",
        common_name: "OIDC or IAM",
    },
    Mechanism {
        name: "GSSAPI",
        jaas_class: "Krb5LoginModule",
        common_name: "Kerberos",
    },
];

/// Fails if the configured SASL mechanism isn't supported by this build of librdkafka.
pub(super) fn check_mechanism(properties: &BTreeMap<String, String>) -> Result<(), LoginError> {
    let uppercase = |key: &str| properties.get(key).map(|value| value.to_uppercase());
    let uses_sasl = uppercase("security.protocol").is_some_and(|name| name.starts_with("SASL"));
    // This build of librdkafka supports OAUTHBEARER only with the unsecured tokens that it makes
    // for tests.
    let uses_test_token =
        uppercase("enable.sasl.oauthbearer.unsecure.jwt").is_some_and(|value| value == "TRUE");
    if !uses_sasl || uses_test_token {
        return Ok(());
    }

    let name = uppercase("sasl.mechanism").unwrap_or("GSSAPI".to_owned());
    for mechanism in UNSUPPORTED_MECHANISMS {
        if mechanism.name == name {
            return Err(LoginError::Unsupported(mechanism));
        }
    }
    Ok(())
}

/// A SASL username and password. `Debug` isn't derived, so that the password can't be logged.
pub(super) struct Credentials {
    pub(super) username: String,
    pub(super) password: String,
}

/// Parses `CLASS required username="…" password="…";`. The two options may come in either order.
pub(super) fn parse_jaas(jaas: &str) -> Result<Credentials, LoginError> {
    let words = jaas_words(jaas).ok_or(LoginError::InvalidJaas)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();

    let class = words.first().ok_or(LoginError::InvalidJaas)?;
    for mechanism in UNSUPPORTED_MECHANISMS {
        if class.ends_with(mechanism.jaas_class) {
            return Err(LoginError::Unsupported(mechanism));
        }
    }
    if !class.ends_with("PlainLoginModule") && !class.ends_with("ScramLoginModule") {
        return Err(LoginError::InvalidJaas);
    }

    match words[..] {
        [_class, _flag, "username", username, "password", password]
        | [_class, _flag, "password", password, "username", username] => Ok(Credentials {
            username: username.to_owned(),
            password: password.to_owned(),
        }),
        _ => Err(LoginError::InvalidJaas),
    }
}

/// Splits `jaas` into the class, the flag, and the name and value of each option. Returns `None` if
/// a quote isn't closed.
fn jaas_words(jaas: &str) -> Option<Vec<String>> {
    let is_separator = |c: &char| c.is_whitespace() || "=;".contains(*c);
    let mut rest = jaas.chars().peekable();
    let mut words = Vec::new();
    while let Some(first) = rest.find(|c| !is_separator(c)) {
        if matches!(first, '"' | '\'') {
            words.push(read_quoted(&mut rest, first)?);
        } else {
            let mut word = String::from(first);
            while let Some(c) = rest.next_if(|c| !is_separator(c)) {
                word.push(c);
            }
            words.push(word);
        }
    }
    Some(words)
}

/// Reads a word up to its closing `quote`. Returns `None` if the text ends before that quote.
fn read_quoted(rest: &mut impl Iterator<Item = char>, quote: char) -> Option<String> {
    let mut word = String::new();
    loop {
        match rest.next()? {
            c if c == quote => return Some(word),
            '\\' => word.push(rest.next()?),
            c => word.push(c),
        }
    }
}
