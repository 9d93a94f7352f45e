//! The Kafka client's properties. The properties file overrides our defaults, and flags override
//! both.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::ClientConfig;
use s3mq_queue::DataCompression;

use super::login::check_mechanism;
use super::numbers;
use super::properties::{self, Entry};
use crate::base::amounts::listed;
use crate::base::exit::Failure;
use crate::console::terminal::eprint_warning;
use crate::spec::kafka::{
    JAVA_BATCH_SIZE, KafkaArgs, LATER_DEFAULTS, LIBRDKAFKA_BATCH_SIZE, STICKY_MS, codec_name,
    is_secret, trim_invisible,
};

type Properties = BTreeMap<String, String>;

/// The environment variable that gives a child the properties of its connection, as a JSON object.
const CONNECTION_VARIABLE: &str = "S3MQ_KAFKA_CONNECTION";
pub(super) const BOOTSTRAP: &str = "bootstrap.servers";
const CA_LOCATION: &str = "ssl.ca.location";

/// Our defaults, together with [`LATER_DEFAULTS`]. They match Kafka's Java client, except for
/// these:
///
/// - `reconnect.backoff.*`, `fetch.error.backoff.ms`: librdkafka would add up to 10 s to an outage.
///   Java begins with 50 ms.
/// - `metadata.recovery.strategy`: librdkafka would bootstrap again without a backoff, and keep the
///   machine busy in an outage.
/// - `socket.nagle.disable`, `fetch.queue.backoff.ms`: with our values, small requests and a full
///   fetch queue cause no pause.
/// - `heartbeat.interval.ms`: a short interval lets a group form quickly.
/// - `queue.buffering.max.*`, `queued.max.messages.kbytes`: these limit the memory of a producer,
///   and of each client of a consumer.
const DEFAULTS: [(&str, &str); 12] = [
    ("acks", "all"),
    ("client.id", "s3mq"),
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

/// The properties that users can't set, since counting messages depends on them. Each is paired
/// with the value that we force, or with `None` for librdkafka's default.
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
        let given = given_properties(args)?;
        let mut settings = Self(Properties::new());
        for (key, value) in DEFAULTS.iter().chain(&LATER_DEFAULTS) {
            settings.set(key, value);
        }
        for entry in &given {
            settings.set(&entry.key, &entry.value);
        }

        // Check the login mechanism first. If it is unsupported, correcting other properties
        // wouldn't help the user.
        check_mechanism(&settings.0).map_err(|error| Failure::usage(error.to_string()))?;
        settings.normalize_numbers(&given)?;
        for entry in &given {
            entry.check()?;
        }

        if let Some(brokers) = &args.kafka_bootstrap {
            settings.set(BOOTSTRAP, trim_invisible(brokers));
        }
        settings.set_unless_given("enable.idempotence", settings.waits_for_replicas());
        settings.set(STICKY_MS, settings.sticky_time().as_millis());
        check_bootstrap(settings.bootstrap())?;
        Ok(settings)
    }

    /// Rewrites the user's numeric properties as plain digits, and refuses values that librdkafka
    /// would misread. An entry that a later entry overrides is skipped, because no client gets it.
    fn normalize_numbers(&mut self, given: &[Entry]) -> Result<(), Failure> {
        let latest: BTreeMap<_, _> = given.iter().map(|entry| (&entry.key, entry)).collect();
        for (key, entry) in latest {
            let value = numbers::normalize(key, &entry.value)
                .map_err(|error| entry.invalid(format!("{key}: {error}")))?;
            self.set(key, value);
        }
        Ok(())
    }

    fn set(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), value.to_string());
    }

    fn set_unless_given(&mut self, key: &str, value: impl ToString) {
        if !self.0.contains_key(key) {
            self.set(key, value);
        }
    }

    /// Builds the settings of a child process. Connection properties come from this host's
    /// environment, and the other properties from those that the bench has `recorded`.
    pub(super) fn for_child(recorded: &Properties) -> Result<Self, Failure> {
        let connection = std::env::var(CONNECTION_VARIABLE)
            .ok()
            .and_then(|text| serde_json::from_str(&text).ok());
        let Some(connection) = connection else {
            return Err(Failure::usage(
                "this host has no address of Kafka; give it --kafka-bootstrap",
            ));
        };

        let mut settings = Self(connection);
        for (key, value) in recorded {
            if !is_connection_property(key) && !is_reserved(key) {
                settings.set(key, value);
            }
        }
        Ok(settings)
    }

    /// The name and the value of the environment variable that [`Self::for_child`] reads.
    pub(super) fn connection_variable(&self) -> (String, String) {
        let mut connection = self.0.clone();
        connection.retain(|key, _| is_connection_property(key));
        let object: serde_json::Value = connection.into_iter().collect();
        (CONNECTION_VARIABLE.to_owned(), object.to_string())
    }

    /// Returns a copy with `batch.size` set, unless the user has set it.
    ///
    /// librdkafka's large default is preferred, since librdkafka sends only one batch per request.
    /// It is used if the `configuration` of the topic or its broker is known to allow it. Otherwise
    /// the size is the Java client's default, capped at the topic's limit.
    pub(super) fn for_topic_config(&self, configuration: &Properties) -> Self {
        let limit = configuration
            .get("max.message.bytes")
            .or_else(|| configuration.get("message.max.bytes"))
            .and_then(|bytes| bytes.parse::<u32>().ok());
        let batch_size = match limit {
            Some(limit) if limit >= LIBRDKAFKA_BATCH_SIZE => LIBRDKAFKA_BATCH_SIZE,
            Some(limit) => JAVA_BATCH_SIZE.min(limit),
            None => JAVA_BATCH_SIZE,
        };

        let mut fitted = self.clone();
        fitted.set_unless_given("batch.size", batch_size);
        fitted
    }

    /// Returns a copy whose client compresses as the topic does, unless the user has chosen a codec.
    pub(super) fn with_compression(&self, compression: DataCompression) -> Self {
        let mut settings = self.clone();
        settings.set_unless_given("compression.type", codec_name(compression));
        settings
    }

    pub(super) fn compresses(&self) -> bool {
        codec(&self.0).is_some()
    }

    /// Names the setting that turns compression on, if any: the client's setting, or else the
    /// setting in the `configuration` of the topic or broker.
    pub(super) fn compression(&self, configuration: &Properties) -> Option<String> {
        let codec = codec(&self.0).or_else(|| codec(configuration))?;
        Some(format!("Kafka's compression.type={codec}"))
    }

    /// The properties that may be recorded in results. Addresses and credentials are left out.
    pub(super) fn recorded(&self) -> Properties {
        let mut shown = self.0.clone();
        shown.retain(|key, _| {
            !is_connection_property(key) || key == "security.protocol" || key == "sasl.mechanism"
        });
        shown
    }

    /// The value of a property; empty if the property isn't set.
    pub(super) fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    pub(super) fn bootstrap(&self) -> &str {
        self.get(BOOTSTRAP)
    }

    pub(super) fn waits_for_replicas(&self) -> bool {
        let acks = self.get("acks");
        acks.eq_ignore_ascii_case("all") || acks == "-1"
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

    /// The client's configuration. `has_variable` says whether an environment variable is set.
    fn config_with(&self, has_variable: impl Fn(&str) -> bool) -> ClientConfig {
        let mut config: ClientConfig = self.0.clone().into_iter().collect();
        for (key, value) in RESERVED {
            if let Some(value) = value {
                config.set(key, value);
            }
        }

        // OpenSSL looks for certificates in the paths of the machine that built it, unless
        // `SSL_CERT_FILE` or `SSL_CERT_DIR` is set. With `probe`, librdkafka searches the usual
        // paths of all systems, but ignores both variables.
        if self.get(CA_LOCATION).is_empty()
            && !has_variable("SSL_CERT_FILE")
            && !has_variable("SSL_CERT_DIR")
        {
            config.set(CA_LOCATION, "probe");
        }
        config
    }
}

/// The user's properties: first those of the file, and then those of the flags.
fn given_properties(args: &KafkaArgs) -> Result<Vec<Entry>, Failure> {
    let mut given = properties::from_file(&args.file_properties()?)?;
    given.retain(|entry| !is_ignored_in_file(&entry.key));

    for entry in properties::from_flags(&args.kafka_config)? {
        if is_reserved(&entry.key) {
            return Err(entry.invalid(format!("s3mq decides {} itself; leave it out", entry.key)));
        }
        given.push(entry);
    }
    Ok(given)
}

/// Whether s3mq goes on without a property of the file. Users give us the files of their services,
/// so such a property is no mistake there.
fn is_ignored_in_file(key: &str) -> bool {
    is_reserved(key) || properties::is_serialization_property(key)
}

/// Names the properties of the file that no client gets.
pub(super) fn warn_of_ignored(args: &KafkaArgs) -> Result<(), Failure> {
    let mut keys = Vec::new();
    for entry in properties::from_file(&args.file_properties()?)? {
        if is_ignored_in_file(&entry.key) && !keys.contains(&entry.key) {
            keys.push(entry.key);
        }
    }
    if !keys.is_empty() {
        eprint_warning(&format!(
            "s3mq doesn't use these properties of --kafka-properties: {}",
            listed(&keys)
        ));
    }
    Ok(())
}

/// Refuses a list of brokers that is empty, or has credentials or a URL.
fn check_bootstrap(brokers: &str) -> Result<(), Failure> {
    let brokers = brokers.trim().to_lowercase();
    if brokers.is_empty() {
        return Err(Failure::usage(
            "Kafka needs an address: give --kafka-bootstrap HOST:PORT",
        ));
    }
    if brokers.contains('@') {
        return Err(Failure::usage(
            "--kafka-bootstrap takes HOST:PORT; put sasl.username and sasl.password into \
             --kafka-properties",
        ));
    }
    if brokers.contains("http://") || brokers.contains("https://") {
        return Err(Failure::usage(
            "--kafka-bootstrap takes HOST:PORT, not a URL; for TLS, add --kafka-config \
             security.protocol=ssl",
        ));
    }
    Ok(())
}

/// The compression codec in the properties of a client, a topic or a broker; `None` if they select
/// no codec.
fn codec(properties: &Properties) -> Option<String> {
    let name = properties.get("compression.type")?.to_lowercase();
    match name.as_str() {
        "none" | "inherit" | "producer" | "uncompressed" => None,
        _ => Some(name),
    }
}

fn is_reserved(key: &str) -> bool {
    RESERVED.iter().any(|(reserved, _)| key == *reserved)
}

/// Whether a property is specific to a host, such as an address, a credential, or the path of a
/// file or a program. Other properties are the same on all hosts of a run.
pub(super) fn is_connection_property(key: &str) -> bool {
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
    fn the_client_takes_the_topics_codec_unless_the_user_chooses_one() {
        for (flags, expected) in [
            ("", "zstd"),
            ("compression.type=none", "none"),
            ("compression.codec=gzip", "gzip"),
        ] {
            let client = settings(flags).with_compression(DataCompression::Zstd);

            assert_eq!(client.get("compression.type"), expected);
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
            ("linger.ms=5ms", 10),
            ("linger.ms=1s linger.ms=1000", 2000),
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
