//! Warns of values that the other options leave without an effect. They aren't refused, because a
//! file may keep such a value for the benches that also set the other option.

use std::time::Duration;

use clap::ArgMatches;

use super::given_options::GivenOptions;
use super::transports::TransportChoice;
use crate::base::units::Seconds;
use crate::console::terminal::eprint_warning;
use crate::spec::kafka::Property;
use crate::spec::setting::Setting;
use s3mq_queue::{DataCompression, SubscriptionType};

pub(super) fn warn(given: &GivenOptions) {
    let all: Vec<_> = given
        .combinations
        .iter()
        .map(|combination| &combination.matches)
        .collect();
    let transports = TransportChoice::new(given.command.get_name(), &given.entries);

    let has_codec = |matches: &&ArgMatches| {
        has_codec(matches) || (transports.has_kafka && has_codec_of_kafka(matches))
    };
    if let Some(ratio) = given.entry(Setting::CompressionRatio.flag())
        && !all.iter().any(has_codec)
    {
        eprint_warning(&format!(
            "{} has no effect on the bytes, since nothing compresses the messages; give \
             --data-compression zstd or lz4",
            ratio.place()
        ));
    }

    if transports.has_delta
        && let Some(interval) = given.entry(Setting::AckIntervalMs.flag())
        && let Some(lease) = all.iter().find_map(|matches| lacking_lease(matches))
    {
        eprint_warning(&format!(
            "{} doesn't take effect, since a consumer saves three times within its lease; give \
             --lease-seconds {}",
            interval.place(),
            lease.as_secs_f64().ceil()
        ));
    }
}

/// The value of the field `id`; `None` if it has none, or if the command lacks it.
fn value<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, id: &str) -> Option<T> {
    matches.try_get_one(id).ok()?.cloned()
}

fn has_codec(matches: &ArgMatches) -> bool {
    let codec = value::<DataCompression>(matches, "data_compression");
    codec.is_some_and(|codec| codec != DataCompression::None)
}

/// A file of properties counts too, since it isn't read yet.
fn has_codec_of_kafka(matches: &ArgMatches) -> bool {
    let properties = matches.get_many::<Property>("kafka_config");
    let mut properties = properties.into_iter().flatten();
    properties.any(Property::sets_codec) || matches.contains_id("kafka_properties")
}

/// The lease that `--ack-interval-ms` needs, if the lease in force is shorter.
fn lacking_lease(matches: &ArgMatches) -> Option<Duration> {
    let needed = 3 * Duration::from_millis(value(matches, "ack_interval_ms")?);
    let lease = match value::<Seconds>(matches, "lease_seconds") {
        Some(given) => given.as_duration(),
        None => SubscriptionType::default_lease(Duration::ZERO),
    };
    (lease < needed).then_some(needed)
}
