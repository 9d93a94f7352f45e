//! Reads the user's properties: librdkafka's, and those of the Java client that say how to log in.
//!
//! No error repeats a secret.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use rdkafka::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::types::RDKafkaConfRes;

use super::settings::BOOTSTRAP;
use crate::exit::Failure;
use crate::input;
use crate::model::kafka::{Property, is_secret};

/// A property, under librdkafka's name.
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) value: String,
    /// Where the property was given.
    origin: String,
}

impl Entry {
    pub(super) fn invalid(&self, problem: impl Display) -> Failure {
        Failure::usage(format!("{}: {problem}", self.origin))
    }

    /// Lets librdkafka check the property.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let Self { key, value, .. } = self;
        if key.starts_with("ssl.truststore.") {
            return Err(self.invalid(format!(
                "{key}: s3mq reads no Java truststore; delete the line if the brokers have public certificates, as on \
                 MSK, or give their CA's PEM file as ssl.ca.location"
            )));
        }
        if value.starts_with("{{ ") && value.ends_with(" }}") {
            return Err(self.invalid(format!(
                "{key} is still the template's placeholder; fill it in"
            )));
        }
        match ClientConfig::new().set(key, value).create_native_config() {
            Ok(_) => Ok(()),
            Err(KafkaError::ClientConfig(RDKafkaConfRes::RD_KAFKA_CONF_UNKNOWN, why, ..)) => {
                Err(self.invalid(format!(
                    "{key}: {why}; give librdkafka's name, as for kcat, or leave it out"
                )))
            }
            Err(KafkaError::ClientConfig(_, why, ..))
                if !(is_secret(key) && why.contains(value)) =>
            {
                Err(self.invalid(format!("{key}: {why}")))
            }
            Err(_) => Err(self.invalid(format!("librdkafka doesn't take this {key}"))),
        }
    }
}

pub(super) fn from_flags(properties: &[Property]) -> Result<Vec<Entry>, Failure> {
    let mut entries = Vec::new();
    for property in properties {
        entries.extend(translate(property, "--kafka-config")?);
    }
    Ok(entries)
}

pub(super) fn from_file(path: &Path) -> Result<Vec<Entry>, Failure> {
    let file = format!("--kafka-properties {}", path.display());
    let text =
        input::read_text(path).map_err(|error| Failure::usage(format!("{file}: {error}")))?;
    let text = text.replace("\r\n", "\n");
    let (mut lines, mut entries) = (
        (1..).zip(text.split(['\n', '\r']).map(str::trim)),
        Vec::new(),
    );
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut line = line.to_owned();
        // Only `sasl.jaas.config` may continue on the next line. Any other line that ends in a
        // backslash could draw a password into a value that results show.
        while line.starts_with("sasl.jaas.config") && line.ends_with('\\') {
            line.pop();
            line.extend(lines.next().map(|(_, next)| next));
        }
        // Java's tools write these escapes. They write none of librdkafka's passwords, so passwords
        // stay as they are.
        if !line
            .split('=')
            .next()
            .is_some_and(|key| key.contains("password"))
        {
            line = line.replace("\\:", ":").replace("\\=", "=");
        }
        let property = line.as_str().into();
        let translated = translate(&property, &format!("{file}: line {number}"))?;
        entries.extend(
            translated
                .into_iter()
                .filter(|entry| !is_of_serialization(&entry.key)),
        );
    }
    Ok(entries)
}

/// Whether a property is about serialization. Confluent's files also say how to reach the schema
/// registry.
fn is_of_serialization(key: &str) -> bool {
    key.starts_with("schema.registry.")
        || key.starts_with("basic.auth.")
        || key.ends_with("serializer")
}

fn translate(property: &Property, origin: &str) -> Result<Vec<Entry>, Failure> {
    let wrong = |problem: &str| Failure::usage(format!("{origin}: {problem}"));
    let entry = |key: &str, value: &str| Entry {
        key: key.to_owned(),
        value: value.to_owned(),
        origin: origin.to_owned(),
    };
    Ok(
        match property
            .split()
            .ok_or_else(|| wrong("expected KEY=VALUE"))?
        {
            ("sasl.jaas.config", value) => {
                let [user, password] = login(value).map_err(|problem| wrong(&problem))?;
                vec![
                    entry("sasl.username", &user),
                    entry("sasl.password", &password),
                ]
            }
            (key @ "ssl.endpoint.identification.algorithm", "") => vec![entry(key, "none")],
            (key, value) => vec![entry(canonical(key), value)],
        },
    )
}

/// The mechanisms that this client lacks: `sasl.mechanism`, its class in `sasl.jaas.config`, and
/// what people call it.
const LACKING: [(&str, &str, &str); 3] = [
    ("AWS_MSK_IAM", "IAMLoginModule", "IAM"),
    ("OAUTHBEARER", "OAuthBearerLoginModule", "OIDC or IAM"),
    ("GSSAPI", "Krb5LoginModule", "Kerberos"),
];

fn lacks((mechanism, _, name): (&str, &str, &str)) -> String {
    format!(
        "s3mq can't log in with {name} ({mechanism}); use sasl.mechanism PLAIN or SCRAM-SHA-512, or a TLS certificate"
    )
}

/// Refuses a way of logging in that this client lacks.
pub(super) fn check_mechanism(all: &BTreeMap<String, String>) -> Result<(), Failure> {
    let get = |key| all.get(key).map(|value: &String| value.to_uppercase());
    // In this build, librdkafka can only make its own unsecured tokens for tests.
    let has_token =
        get("enable.sasl.oauthbearer.unsecure.jwt").is_some_and(|value| value == "TRUE");
    if has_token || !get("security.protocol").is_some_and(|protocol| protocol.starts_with("SASL")) {
        return Ok(());
    }
    let mechanism = get("sasl.mechanism").unwrap_or("GSSAPI".to_owned());
    let lacking = LACKING.into_iter().find(|(name, ..)| *name == mechanism);
    lacking.map_or(Ok(()), |lacking| Err(Failure::usage(lacks(lacking))))
}

/// The user and the password in `CLASS required username="…" password="…";`.
fn login(jaas: &str) -> Result<[String; 2], String> {
    let words = jaas_words(jaas).unwrap_or_default();
    let is = |class| words.first().is_some_and(|first| first.ends_with(class));
    if let Some(lacking) = LACKING.into_iter().find(|(_, class, _)| is(*class)) {
        return Err(lacks(lacking));
    }
    let options = words.get(2..).unwrap_or_default().as_chunks::<2>();
    match options {
        ([[a, user], [b, password]] | [[b, password], [a, user]], [])
            if a == "username" && b == "password" =>
        {
            Some([user.clone(), password.clone()])
        }
        _ => None,
    }
    .filter(|_| is("PlainLoginModule") || is("ScramLoginModule"))
    .ok_or_else(|| {
        "sasl.jaas.config must be a PlainLoginModule or ScramLoginModule with just a username and a password"
            .to_owned()
    })
}

/// The class, the flag, and the name and value of each option. `None` if a quote isn't closed.
fn jaas_words(jaas: &str) -> Option<Vec<String>> {
    let is_separator = |c: &char| c.is_whitespace() || "=;".contains(*c);
    let (mut rest, mut words) = (jaas.chars().peekable(), Vec::new());
    while let Some(first) = rest.find(|c| !is_separator(c)) {
        let mut word = String::new();
        if "\"'".contains(first) {
            while let Some(c) = Some(rest.next()?).filter(|c| *c != first) {
                word.push(if c == '\\' { rest.next()? } else { c });
            }
        } else {
            word.push(first);
            word.extend(std::iter::from_fn(|| rest.next_if(|c| !is_separator(c))));
        }
        words.push(word);
    }
    Some(words)
}

/// The canonical name of a property. If two aliases were both set, chance would decide which value
/// holds.
fn canonical(key: &str) -> &str {
    // kcat takes the properties of topics with a prefix too.
    let of_topic = key
        .strip_prefix("topic.")
        .filter(|key| !key.starts_with("metadata.") && *key != "blacklist");
    match of_topic.unwrap_or(key) {
        "compression.codec" => "compression.type",
        "fetch.message.max.bytes" => "max.partition.fetch.bytes",
        "max.in.flight" => "max.in.flight.requests.per.connection",
        "message.send.max.retries" => "retries",
        "message.timeout.ms" => "delivery.timeout.ms",
        "metadata.broker.list" => BOOTSTRAP,
        "queue.buffering.max.ms" => "linger.ms",
        "request.required.acks" => "acks",
        "sasl.mechanisms" => "sasl.mechanism",
        key => key,
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::Settings;
    use crate::model::kafka::KafkaArgs;

    const HEAD: &str = "# Required\nbootstrap.servers=unused\\:9092\nsecurity.protocol=SASL_SSL\n";
    const PLAIN: &str = "sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required";

    fn read(bytes: impl AsRef<[u8]>) -> Result<Settings, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let args = KafkaArgs {
            kafka_properties: Some(file.path().into()),
            ..KafkaArgs::default()
        };
        Settings::new(&args).map_err(|failure| failure.message)
    }

    #[test]
    fn files_for_the_java_client_give_the_login() {
        let registry =
            "schema.registry.url={{ URL }}\nbasic.auth.user.info=a:b\nvalue.serializer=Avro";
        let scram = "sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule";
        for (text, password) in [
            (
                format!(
                    "{PLAIN} username='ann' password='a+b/c=';\nclient.dns.lookup=use_all_dns_ips\n{registry}"
                ),
                "a+b/c=",
            ),
            (
                format!("{scram} required \\\n  password = \"a\\\"; b\" \\\n  username=ann;"),
                "a\"; b",
            ),
            (
                format!("! comment\n{PLAIN} username\\=\"ann\" password\\=\"username\";"),
                "username",
            ),
            (
                "sasl.mechanisms=PLAIN\nsasl.password=a\\:b\\\nsasl.username=ann".to_owned(),
                "a\\:b\\",
            ),
        ] {
            let text = format!("{HEAD}{text}\nssl.endpoint.identification.algorithm=\n");
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for settings in [read(&text).unwrap(), read(utf16).unwrap()] {
                let keys = [
                    "bootstrap.servers",
                    "sasl.username",
                    "sasl.password",
                    "ssl.endpoint.identification.algorithm",
                ];
                assert_eq!(
                    keys.map(|key| settings.get(key)),
                    ["unused:9092", "ann", password, "none"]
                );
            }
        }
    }

    #[test]
    fn unsupported_properties_are_refused_without_leaking_the_password() {
        let truststore = "ssl.truststore.location=/tmp/kafka.client.truststore.jks";
        for (text, words) in [
            (
                format!(
                    "{truststore}\nsasl.mechanism=AWS_MSK_IAM\nsasl.client.callback.handler.class=a.B"
                ),
                "IAM (AWS_MSK_IAM)",
            ),
            (
                "sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;".to_owned(),
                "IAM (AWS_MSK_IAM)",
            ),
            (
                "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.method=oidc".to_owned(),
                "OIDC",
            ),
            ("sasl.kerberos.service.name=kafka".to_owned(), "Kerberos"),
            (
                format!("sasl.mechanism=PLAIN\n{truststore}"),
                "line 5: ssl.truststore.location: s3mq reads no Java truststore",
            ),
            (
                format!("{PLAIN} username='{{{{ KEY }}}}' password='hunter2';"),
                "placeholder",
            ),
            (
                format!("{PLAIN} username='ann' password='hunter2;"),
                "line 5: sasl.jaas.config must be",
            ),
            (
                format!("{PLAIN} password='hunter2';"),
                "a username and a password",
            ),
        ] {
            let message = read(format!("{HEAD}{text}")).err().unwrap();
            assert!(
                message.contains(words) && !message.contains("hunter2"),
                "{message}"
            );
        }
    }
}
