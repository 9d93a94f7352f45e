//! Parses the user's Kafka properties. It accepts librdkafka's properties, and the Java client's
//! properties for authentication.
//!
//! Error messages never include a secret.

use std::fmt::Display;

use rdkafka::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::types::RDKafkaConfRes;

use super::login::parse_jaas;
use super::settings::BOOTSTRAP;
use crate::base::exit::Failure;
use crate::spec::kafka::{Property, is_secret, looks_like_property_name};
use crate::spec::kafka_file::PropertyLine;

/// A property, under librdkafka's name.
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) value: String,
    /// The flag, or the file and line, that gave the property. Error messages begin with it.
    origin: String,
    /// Whether the previous line of the file has a secret. An editor may have wrapped that secret
    /// onto this line, so an unknown key must not be printed.
    follows_secret: bool,
}

impl Entry {
    fn new(key: &str, value: &str, origin: &str) -> Self {
        Self {
            key: key.to_owned(),
            value: value.to_owned(),
            origin: origin.to_owned(),
            follows_secret: false,
        }
    }

    pub(super) fn invalid(&self, problem: impl Display) -> Failure {
        Failure::usage(format!("{}: {problem}", self.origin))
    }

    /// Lets librdkafka check the property.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let Self { key, value, .. } = self;
        if key.starts_with("ssl.truststore.") {
            return Err(self.invalid(format!(
                "{key}: s3mq reads no Java truststore; delete the line if the brokers have public \
                 certificates, as on MSK, or give their CA's PEM file as ssl.ca.location"
            )));
        }
        if value.starts_with("{{ ") && value.ends_with(" }}") {
            return Err(self.invalid(format!(
                "{key} is still the template's placeholder; fill it in"
            )));
        }

        let Err(error) = ClientConfig::new().set(key, value).create_native_config() else {
            return Ok(());
        };
        let reveals_secret = |why: &str| is_secret(key) && why.contains(value);
        match error {
            KafkaError::ClientConfig(RDKafkaConfRes::RD_KAFKA_CONF_UNKNOWN, why, ..) => {
                Err(self.unknown(&why))
            }
            KafkaError::ClientConfig(_, why, ..) if !reveals_secret(&why) => {
                Err(self.invalid(format!("{key}: {}", why.trim_end())))
            }
            _ => Err(self.invalid(format!("librdkafka doesn't take this {key}"))),
        }
    }

    /// The error for a key that librdkafka doesn't know. `why` is librdkafka's message.
    fn unknown(&self, why: &str) -> Failure {
        const ADVICE: &str = "give librdkafka's name, as for kcat, or leave it out";
        let key = &self.key;
        if self.follows_secret || !looks_like_property_name(key) {
            return self.invalid(format!(
                "no such property (not shown, since it may be part of a password); {ADVICE}"
            ));
        }
        self.invalid(format!("{key}: {why}; {ADVICE}"))
    }
}

pub(super) fn from_flags(properties: &[Property]) -> Result<Vec<Entry>, Failure> {
    let mut entries = Vec::new();
    for (number, property) in (1..).zip(properties) {
        // Number the flags, because an error hides a key that might be a secret, and the user must
        // still be able to find the property.
        let origin = if properties.len() > 1 {
            format!("--kafka-config number {number}")
        } else {
            "--kafka-config".to_owned()
        };
        entries.extend(translate(property, &origin)?);
    }
    Ok(entries)
}

pub(super) fn from_file(lines: &[PropertyLine]) -> Result<Vec<Entry>, Failure> {
    let mut entries = Vec::new();
    let mut follows_secret = false;
    for PropertyLine { property, origin } in lines {
        for entry in translate(property, origin)? {
            entries.push(Entry {
                follows_secret,
                ..entry
            });
        }
        follows_secret = property.split().is_some_and(|(key, _)| is_secret(key));
    }
    Ok(entries)
}

/// Whether a property is about serializers or the schema registry. Confluent's files have such
/// properties, and s3mq ignores them.
pub(super) fn is_serialization_property(key: &str) -> bool {
    key.starts_with("schema.registry.")
        || key.starts_with("basic.auth.")
        || key.ends_with("serializer")
}

/// Converts a property, which may be the Java client's, to the properties that librdkafka takes.
fn translate(property: &Property, origin: &str) -> Result<Vec<Entry>, Failure> {
    let (key, value) = property
        .parse()
        .map_err(|error| Failure::usage(format!("{origin}: {error}")))?;
    match key {
        "sasl.jaas.config" => {
            let credentials =
                parse_jaas(value).map_err(|error| Failure::usage(format!("{origin}: {error}")))?;
            Ok(vec![
                Entry::new("sasl.username", &credentials.username, origin),
                Entry::new("sasl.password", &credentials.password, origin),
            ])
        }
        "ssl.endpoint.identification.algorithm" if value.is_empty() => {
            Ok(vec![Entry::new(key, "none", origin)])
        }
        _ => Ok(vec![Entry::new(canonical(key), value, origin)]),
    }
}

/// Maps an alias to the property's canonical name. Otherwise both names could be set, and it would
/// be arbitrary which value wins.
fn canonical(key: &str) -> &str {
    // Strip the prefix `topic.`, which kcat accepts on topic properties. Keep it in
    // `topic.metadata.*` and `topic.blacklist`, where it is part of librdkafka's name.
    let key = match key.strip_prefix("topic.") {
        Some(rest) if !rest.starts_with("metadata.") && rest != "blacklist" => rest,
        _ => key,
    };
    match key {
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
    use crate::spec::kafka::KafkaArgs;

    const HEAD: &str = "# Required\nbootstrap.servers=unused\\:9092\nsecurity.protocol=SASL_SSL\n";
    const PLAIN: &str = "sasl.mechanism=PLAIN\n\
        sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required";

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
        let scram = "sasl.mechanism=SCRAM-SHA-512\n\
            sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule";
        let cases = [
            (
                format!(
                    "{PLAIN} username='ann' \
                     password='a+b/c=';\nclient.dns.lookup=use_all_dns_ips\n{registry}"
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
        ];

        for (text, password) in cases {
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
        let cases = [
            (
                format!(
                    "{truststore}\nsasl.mechanism=AWS_MSK_IAM\n\
                     sasl.client.callback.handler.class=a.B"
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
            (
                "sasl.mechanism=PLAIN\nhunter2==".to_owned(),
                "line 5: no such property",
            ),
            (
                "sasl.mechanism=PLAIN\nsasl.password=\nmy.word=hunter2".to_owned(),
                "line 6: no such property",
            ),
            (
                "sasl.mechanism=PLAIN sasl.password=hunter2".to_owned(),
                "line 4: the value includes another property",
            ),
            (
                "sasl.mechanism=PLAIN\n\u{feff}# joined\nlinger.ms=5 hunter2".to_owned(),
                "line 6: linger.ms: librdkafka would misread",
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
        ];

        for (text, words) in cases {
            let message = read(format!("{HEAD}{text}")).err().unwrap();
            assert!(message.contains(words), "{message}");
            assert!(!message.contains("hunter2"), "{message}");
        }
    }
}
