//! `s3mq check`.

use crate::base::units::count;
use clap::Args as ClapArgs;
use s3mq_queue::Remedy;

use crate::base::exit::{Exit, Failure, interrupted};
use crate::cli::declarations::declared;
use crate::cli::flags::transport::TransportArgs;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::storage::{BackendArg, StorageArgs, connect};
use crate::console::process::signals;
use crate::console::terminal::{print_verbatim, print_wrapped};
use crate::transport::delta::floor;
use s3mq_queue::admin::s3::{check_conditions, check_if_match, measure_round_trips};
use s3mq_queue::storage::{Conditions, Config, Prefix, RoundTrip, Trip, UploadSettings};

/// Test that a store can carry a queue, and measure its round trips
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// Where to write test objects; they are deleted afterwards
    #[arg(long, value_name = "PREFIX", default_value = "adhoc/s3-messaging")]
    prefix: Prefix,

    /// How many round trips of each kind to measure
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 100,
        value_parser = count::<u16>(1..)
    )]
    round_trips: u16,

    #[command(flatten)]
    transport: TransportArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

const TRIPS: [Trip; 7] = [
    Trip::Put,
    Trip::ConditionalPut,
    Trip::Get,
    Trip::AbsentGet,
    Trip::List,
    Trip::GetDuringPut,
    Trip::Notification,
];

pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let transport = args.transport.clone().with_implied_kafka(given)?;
    if let Some(cluster) = transport.cluster()? {
        cluster.check().await?;
    }

    // The store is skipped only for Kafka flags on the command line. If the cluster is named in an
    // environment variable or a `--config` file, the store is still checked.
    let is_only_for_kafka = given.has_flag(|flag| declared(flag).is_only_for_kafka())
        && args.storage.bucket.is_none()
        && args.storage.endpoint.is_none();
    let has_store = args.transport.has_delta()
        && !is_only_for_kafka
        && args.storage.backend() != BackendArg::Embedded;
    if transport.has_delta() || has_store {
        check_store(args).await
    } else {
        Ok(Exit::Ok)
    }
}

async fn check_store(args: Args) -> Result<Exit, Failure> {
    let config = args.storage.resolve(None)?;
    let stop = signals::stop_token()?;
    print_settings(&config)?;

    let connecting = connect(config, &args.prefix, args.storage.create_bucket, |check| {
        print_wrapped(&format!("ok  {check}"));
    });
    let Some(connected) = stop.run_until_cancelled(connecting).await else {
        return Err(interrupted());
    };
    if let Err(error) = &connected
        && error.remedy() == Some(Remedy::OtherStore)
    {
        Suitability::NONE.print();
    }
    let store = connected?;

    let conditions = check_conditions(&store, &args.prefix, stop.cancelled())
        .await?
        .ok_or_else(interrupted)?;
    if let Some(violation) = &conditions.violation {
        print_wrapped("FAILED  in many races of conditional PUTs, several sometimes win");
        Suitability::NONE.print();
        return Err(Failure::runtime(violation.clone()));
    }

    print_verbatim(&format!(
        "{:<16} {:>9} {:>9}   ({} each, one after the other, 1 KiB)",
        "round trip", "p50 ms", "p99 ms", args.round_trips
    ));
    let count = usize::from(args.round_trips);
    let trips = measure_round_trips(
        &TRIPS,
        &store,
        &args.prefix,
        count,
        floor::BODY_BYTES,
        stop.cancelled(),
    )
    .await?;
    let trips = trips.ok_or_else(interrupted)?;
    for trip in &trips {
        let p50_ms = trip.percentile_us(50.0) as f64 / 1e3;
        let p99_ms = trip.percentile_us(99.0) as f64 / 1e3;
        print_verbatim(&format!("{:<16} {p50_ms:>9.2} {p99_ms:>9.2}", trip.request));
    }
    for finding in findings(&trips, store.why_no_notifications()).unwrap_or_default() {
        print_wrapped(&finding);
    }

    let creates_missing_key =
        unless_interrupted(&stop, check_if_match(&store, &args.prefix)).await?;
    if creates_missing_key {
        print_wrapped(
            "If-Match on a missing key creates it, as on MinIO before September 2025; s3mq \
             doesn't rely on a refusal",
        );
    } else {
        print_wrapped("If-Match on a missing key is refused");
    }
    if let Some(server) = store.server() {
        print_wrapped(&format!("the store calls itself {server}"));
    }
    Suitability::of(&conditions).print();
    Ok(Exit::Ok)
}

/// Prints which store is checked, and how requests to it are made.
fn print_settings(config: &Config) -> Result<(), Failure> {
    print_wrapped(&config.describe());
    let body = if config.unsigned_payload() {
        "without their bodies, which saves CPU time"
    } else {
        "with their bodies"
    };
    print_wrapped(&format!(
        "requests are signed for region {}, {body}",
        config.region
    ));
    if let Some(uploads) = UploadSettings::from_env()
        .map_err(Failure::usage)?
        .describe()
    {
        print_wrapped(&format!("uploads use {uploads}"));
    }
    Ok(())
}

/// Whether the store suits each use, in words for the user.
struct Suitability {
    one_producer: &'static str,
    several_producers: &'static str,
    subscriptions: &'static str,
}

impl Suitability {
    const NONE: Self = Self {
        one_producer: "no",
        several_producers: "no",
        subscriptions: "no",
    };

    fn of(conditions: &Conditions) -> Self {
        let several_producers = if conditions.are_decided {
            "yes"
        } else {
            "unknown, since most races of PUTs had no winner"
        };
        let subscriptions = if conditions.has_if_match {
            several_producers
        } else {
            "no, since If-Match doesn't work"
        };
        Self {
            one_producer: "yes",
            several_producers,
            subscriptions,
        }
    }

    fn print(&self) {
        print_wrapped(&format!("one producer: {}", self.one_producer));
        print_wrapped(&format!("several producers: {}", self.several_producers));
        print_wrapped(&format!(
            "subscriptions and maintenance: {}",
            self.subscriptions
        ));
    }
}

/// Explains the measured round-trip times in lines to print.
fn findings(trips: &[RoundTrip], why_no_notifications: Option<String>) -> Option<Vec<String>> {
    let floor_ms = floor::floor_us(trips)? as f64 / 1e3;
    let floor = format!(
        "best case: a message waits for its commit, then {floor_ms:.2} ms for two PUTs and two \
         GETs, or half if they overlap"
    );
    let lock = if writes_delay_reads(trips)? {
        "writes delay reads of the same object (`colliding GET`); consumers avoid the delay by \
         polling just after each commit"
    } else {
        "writes don't noticeably delay reads of the same object (`colliding GET`), which is good \
         for latency"
    };
    let notifications = match (Trip::Notification.among(trips), why_no_notifications) {
        (Some(_), _) => {
            "notifications work: consumers use them, with about one GET of the log a commit"
                .to_owned()
        }
        (None, Some(why)) => format!("consumers poll, without notifications: {why}"),
        (None, None) => {
            "consumers poll: no notifications came in time; does a proxy buffer answers?".to_owned()
        }
    };

    let mut lines = vec![floor, lock.to_owned(), notifications];
    if let Some(advice) = floor::advice(trips) {
        lines.push(advice.to_owned());
    }
    Some(lines)
}

/// Whether a GET during a PUT of the same object takes much longer than a PUT followed by a GET.
/// Such a delay means that the store locks the key while writing.
fn writes_delay_reads(trips: &[RoundTrip]) -> Option<bool> {
    // The p90 is compared, because only some GETs wait for the lock, and the median could miss
    // them.
    let p90_us = |trip: Trip| Some(trip.among(trips)?.percentile_us(90.0));
    let in_turn_us = p90_us(Trip::ConditionalPut)? + p90_us(Trip::Get)?;
    Some(p90_us(Trip::GetDuringPut)? > 2 * in_turn_us + 5_000)
}

#[cfg(test)]
mod tests {
    use s3mq_server::{Model, Server};

    use super::*;
    use crate::transport::delta::connect_store;

    #[test]
    fn a_lock_of_keys_shows_only_where_there_is_one() {
        let operations = [
            "get",
            "get-absent",
            "head",
            "put",
            "put-conditional",
            "list",
            "delete",
        ];
        let times = operations
            .map(|name| format!("[operations.{name}]\np50_ms = 20\np99_ms = 20\n"))
            .concat();

        for (lock_ms, words) in [(1_000, "writes delay reads"), (0, "don't noticeably delay")] {
            let model = Some(
                Model::parse(&format!("name = 'even'\nkey_lock_ms = {lock_ms}\n{times}")).unwrap(),
            );
            let trips = s3mq_testkit::run(async {
                let server = s3mq_server::Config {
                    model,
                    ..s3mq_server::Config::in_memory("s3mq")
                };
                let server = Server::start(server).await.unwrap();
                let keys = server.credentials();
                let config = Config::of_server(
                    &server.endpoint(),
                    "s3mq",
                    &keys.access_key,
                    &keys.secret_key,
                );
                let store = connect_store(config.unwrap()).await.unwrap();
                let prefix = "t".parse().unwrap();

                let trips = measure_round_trips(
                    &TRIPS,
                    &store,
                    &prefix,
                    6,
                    floor::BODY_BYTES,
                    std::future::pending(),
                );
                trips.await.unwrap().unwrap()
            });

            assert!(
                findings(&trips, None).unwrap().concat().contains(words),
                "{trips:?}"
            );
        }
    }

    #[test]
    fn slow_gets_get_advice_unless_everything_is_slow() {
        for (others_us, is_advised) in [(1_000, true), (41_000, false)] {
            let trips = TRIPS.map(|trip| RoundTrip {
                request: trip.name(),
                sorted_us: vec![if trip == Trip::Get { 41_000 } else { others_us }],
            });
            assert_eq!(
                findings(&trips, None)
                    .unwrap()
                    .concat()
                    .contains("TCP_NODELAY"),
                is_advised
            );
        }
    }
}
