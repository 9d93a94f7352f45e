//! The client's properties: our defaults, then the file, then the flags.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::ClientConfig;

use super::properties::{self, Entry};
use crate::exit::Failure;
use crate::model::kafka::{BATCH_SIZES, KafkaArgs, LATER_DEFAULTS, STICKY_MS, is_secret};

type Properties = BTreeMap<String, String>;

/// Gives a child the properties of its connection, as a JSON object.
const VARIABLE: &str = "S3MQ_KAFKA_CONNECTION";
pub(super) const BOOTSTRAP: &str = "bootstrap.servers";
const CA_LOCATION: &str = "ssl.ca.location";

/// Our defaults, together with [`LATER_DEFAULTS`]. They match Kafka's Java client, except for
/// these:
///
/// | property | why |
/// |---|---|
/// | `reconnect.backoff.*`, `fetch.error.backoff.ms` | librdkafka would add up to 10 s to an outage; Java begins with 50 ms |
/// | `metadata.recovery.strategy` | librdkafka would bootstrap again without a backoff, and keep the machine busy in an outage |
/// | `socket.nagle.disable`, `fetch.queue.backoff.ms` | small requests and a full fetch queue cause no pause |
/// | `heartbeat.interval.ms` | a group forms quickly |
/// | `queue.buffering.max.*`, `queued.max.messages.kbytes` | limit the memory of a producer, and of each client of a consumer |
const DEFAULTS: [(&str, &str); 13] = [
    ("acks", "all"),
    ("client.id", "s3mq"),
    ("compression.type", "none"),
    ("delivery.timeout.ms", "120000"),
    ("fetch.error.backoff.ms", "100"),
    ("fetch.queue.backoff.ms", "1"),
    ("heartbeat.interval.ms", "500"),
    ("linger.ms", "5"),
    ("queue.buffering.max.kbytes", "65536"),
    ("queued.max.messages.kbytes", "8192"),
    ("reconnect.backoff.max.ms", "1000"),
    ("security.protocol", "plaintext"),
    ("socket.nagle.disable", "true"),
];

/// The properties that users can't set, since counting messages depends on them. Each comes with
/// our value if that differs from librdkafka's default.
const RESERVED: [(&str, Option<&str>); 13] = [
    ("allow.auto.create.topics", Some("false")),
    ("auto.offset.reset", Some("earliest")),
    ("delivery.report.only.error", None),
    ("enable.auto.commit", Some("false")),
    ("enable.auto.offset.store", Some("false")),
    ("enable.partition.eof", None),
    ("group.id", None),
    ("group.instance.id", None),
    ("group.protocol", Some("classic")),
    ("partition.assignment.strategy", Some("roundrobin")),
    ("partitioner", None),
    (STICKY_MS, None),
    ("transactional.id", None),
];

/// The properties of a client. This type isn't `Debug`, since it holds secrets.
#[derive(Clone)]
pub(super) struct Settings(Properties);

impl Settings {
    pub(super) fn new(args: &KafkaArgs) -> Result<Self, Failure> {
        let mut given = Vec::new();
        if let Some(path) = &args.kafka_properties {
            // The file may serve other programs too.
            given.extend(
                properties::from_file(path)?
                    .into_iter()
                    .filter(|entry| !is_reserved(&entry.key)),
            );
        }
        for entry in properties::from_flags(&args.kafka_config)? {
            if is_reserved(&entry.key) {
                return Err(
                    entry.invalid(format!("s3mq decides {} itself; leave it out", entry.key))
                );
            }
            given.push(entry);
        }
        let defaults = DEFAULTS.iter().chain(&LATER_DEFAULTS);
        let mut all: Properties = defaults
            .map(|&(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        all.extend(
            given
                .iter()
                .map(|entry| (entry.key.clone(), entry.value.clone())),
        );
        // Check the mechanism first, since correcting anything else would be in vain.
        properties::check_mechanism(&all)?;
        given.iter().try_for_each(Entry::check)?;
        all.extend(
            args.kafka_bootstrap
                .clone()
                .map(|brokers| (BOOTSTRAP.to_owned(), brokers)),
        );
        let mut settings = Self(all);
        let is_idempotent = settings.waits_for_replicas().to_string();
        settings
            .0
            .entry("enable.idempotence".to_owned())
            .or_insert(is_idempotent);
        settings.0.insert(
            STICKY_MS.to_owned(),
            settings.sticky_time().as_millis().to_string(),
        );
        match settings.bootstrap().trim() {
            "" => Err(Failure::usage(
                "Kafka needs an address: give --kafka-bootstrap HOST:PORT",
            )),
            brokers if brokers.contains('@') => Err(Failure::usage(
                "--kafka-bootstrap takes HOST:PORT; put sasl.username and sasl.password into --kafka-properties",
            )),
            brokers
                if ["http://", "https://"]
                    .iter()
                    .any(|web| brokers.to_lowercase().contains(web)) =>
            {
                Err(Failure::usage(
                    "--kafka-bootstrap takes HOST:PORT, not a URL; for TLS, add --kafka-config security.protocol=ssl",
                ))
            }
            _ => Ok(settings),
        }
    }

    /// The settings of a child process. The connection's properties come from this host, whatever
    /// was `recorded`.
    pub(super) fn for_child(recorded: &Properties) -> Result<Self, Failure> {
        let connection = std::env::var(VARIABLE)
            .ok()
            .and_then(|text| serde_json::from_str(&text).ok());
        let mut all: Properties = connection.ok_or_else(|| {
            Failure::usage("this host has no address of Kafka; give it --kafka-bootstrap")
        })?;
        all.extend(
            recorded
                .clone()
                .into_iter()
                .filter(|(key, _)| !is_of_connection(key) && !is_reserved(key)),
        );
        Ok(Self(all))
    }

    pub(super) fn connection_variable(&self) -> (String, String) {
        let connection = self
            .0
            .clone()
            .into_iter()
            .filter(|(key, _)| is_of_connection(key));
        (
            VARIABLE.to_owned(),
            connection.collect::<serde_json::Value>().to_string(),
        )
    }

    /// Adds a batch size, unless the user gave one. It is librdkafka's default if the
    /// `configuration` of the topic or its broker is known to allow that, and otherwise the Java
    /// client's default. librdkafka needs larger batches, since a request has only one.
    pub(super) fn for_topic_config(&self, configuration: &Properties) -> Self {
        let limit = ["max.message.bytes", "message.max.bytes"]
            .iter()
            .find_map(|key| configuration.get(*key));
        let limit = limit.and_then(|bytes| bytes.parse().ok());
        let [of_librdkafka, of_java] = BATCH_SIZES;
        let bytes = limit.map_or(of_java, |limit| {
            if limit >= of_librdkafka {
                of_librdkafka
            } else {
                of_java.min(limit)
            }
        });
        let mut fitted = self.clone();
        fitted
            .0
            .entry("batch.size".to_owned())
            .or_insert(bytes.to_string());
        fitted
    }

    /// The setting by which the client or the broker with this `configuration` compresses messages.
    pub(super) fn compression(&self, configuration: &Properties) -> Option<String> {
        let codecs = [&self.0, configuration]
            .into_iter()
            .filter_map(|one| one.get("compression.type"));
        let mut codecs = codecs.map(|codec| codec.to_lowercase());
        let codec = codecs.find(|codec| {
            !["none", "inherit", "producer", "uncompressed"].contains(&codec.as_str())
        })?;
        Some(format!("Kafka's compression.type={codec}"))
    }

    /// The properties that results may show.
    pub(super) fn recorded(&self) -> Properties {
        let is_shown = |key: &str| {
            !is_of_connection(key) || ["security.protocol", "sasl.mechanism"].contains(&key)
        };
        self.0
            .clone()
            .into_iter()
            .filter(|(key, _)| is_shown(key))
            .collect()
    }

    pub(super) fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    pub(super) fn bootstrap(&self) -> &str {
        self.get(BOOTSTRAP)
    }

    pub(super) fn waits_for_replicas(&self) -> bool {
        ["all", "-1"]
            .iter()
            .any(|all| self.get("acks").eq_ignore_ascii_case(all))
    }

    /// How long messages without a key go to one partition: twice the linger, as with librdkafka's
    /// partitioner.
    pub(super) fn sticky_time(&self) -> Duration {
        let linger_ms: f64 = self.get("linger.ms").parse().unwrap_or(0.0);
        Duration::from_millis(((2.0 * linger_ms) as u64).min(900_000))
    }

    pub(super) fn config(&self) -> ClientConfig {
        self.config_with(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
    }

    fn config_with(&self, has_variable: impl Fn(&str) -> bool) -> ClientConfig {
        let ours = RESERVED
            .iter()
            .filter_map(|&(key, value)| Some((key.to_owned(), value?.to_owned())));
        let mut config: ClientConfig = self.0.clone().into_iter().chain(ours).collect();
        // OpenSSL looks for certificates where the machine that built it has them, unless its
        // variables say where. librdkafka can search the places of all systems, but then ignores
        // those variables.
        if self.get(CA_LOCATION).is_empty()
            && !["SSL_CERT_FILE", "SSL_CERT_DIR"]
                .into_iter()
                .any(has_variable)
        {
            config.set(CA_LOCATION, "probe");
        }
        config
    }
}

fn is_reserved(key: &str) -> bool {
    RESERVED.iter().any(|(reserved, _)| key == *reserved)
}

/// Whether a property belongs to a host and not to a run: an address, a credential, a file or a
/// program.
pub(super) fn is_of_connection(key: &str) -> bool {
    let words = [
        BOOTSTRAP,
        "broker.list",
        "client.rack",
        "https",
        "path",
        "sasl",
        "security",
        "ssl",
    ];
    is_secret(key) || words.iter().any(|word| key.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(flags: &str) -> Settings {
        let kafka_config = flags.split_whitespace().map(Into::into).collect();
        Settings::new(&KafkaArgs {
            kafka_config,
            kafka_bootstrap: Some("unused".into()),
            ..KafkaArgs::default()
        })
        .unwrap()
    }

    fn with(key: &str, value: &str) -> Properties {
        [(key.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn a_batch_fits_the_topic_unless_its_size_is_given() {
        for (flags, (key, limit), bytes) in [
            ("", ("message.max.bytes", "1048588"), "1000000"),
            ("", ("max.message.bytes", "65536"), "16384"),
            ("", ("max.message.bytes", "9000"), "9000"),
            ("", ("", ""), "16384"),
            ("batch.size=70000", ("max.message.bytes", "65536"), "70000"),
        ] {
            assert_eq!(
                settings(flags)
                    .for_topic_config(&with(key, limit))
                    .recorded()["batch.size"],
                bytes
            );
        }
    }

    #[test]
    fn the_client_or_the_topic_may_compress() {
        let by = |flags, of_topic| settings(flags).compression(&with("compression.type", of_topic));
        assert_eq!(by("", "producer"), None);
        assert_eq!(
            by("compression.codec=lz4", "producer").unwrap(),
            "Kafka's compression.type=lz4"
        );
        assert_eq!(by("", "zstd").unwrap(), "Kafka's compression.type=zstd");
    }

    #[test]
    fn results_say_how_partitions_are_chosen() {
        let recorded = settings("").recorded();
        assert_eq!(recorded["partitioner"], "murmur2_random");
        assert_eq!(recorded[STICKY_MS], "10");
    }

    #[test]
    fn the_time_on_a_partition_follows_the_linger() {
        for (flags, ms) in [
            ("linger.ms=100", 200),
            ("queue.buffering.max.ms=2.5", 5),
            ("linger.ms=0", 0),
        ] {
            assert_eq!(settings(flags).sticky_time(), Duration::from_millis(ms));
            assert_eq!(settings(flags).recorded()[STICKY_MS], ms.to_string());
        }
    }

    #[test]
    fn the_certificates_of_the_system_are_sought_unless_the_user_names_some() {
        for (flags, variable, location) in [
            ("", "", Some("probe")),
            ("ssl.ca.location=own.pem", "", Some("own.pem")),
            ("", "SSL_CERT_FILE", None),
            ("", "SSL_CERT_DIR", None),
        ] {
            assert_eq!(
                settings(flags)
                    .config_with(|name| name == variable)
                    .get(CA_LOCATION),
                location
            );
        }
    }
}
