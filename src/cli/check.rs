//! `s3mq check`.

use clap::Args as ClapArgs;
use s3mq_queue::Remedy;

use super::config_file::is_from_file;
use super::failure::Failure;
use super::storage::{BackendArg, StorageArgs, connect};
use super::transport::{TransportArgs, is_typed};
use crate::exit::{Exit, interrupted};
use crate::output::console::{say, tell};
use crate::system::signals;
use crate::transport::delta::floor;
use s3mq_queue::command::{check_conditions, check_if_match, measure_round_trips};
use s3mq_queue::storage::Conditions;
use s3mq_queue::storage::{Prefix, RoundTrip, Trip, UploadSettings};

/// Test that a store can carry a queue, and measure its round trips
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    /// Where to write test objects; they are deleted afterwards
    #[arg(long, value_name = "PREFIX", default_value = "adhoc/s3-messaging")]
    prefix: Prefix,

    /// How many round trips of each kind to measure
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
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

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let transport = args.transport.clone().or_implied();
    if let Some(cluster) = transport.cluster()? {
        cluster.check().await?;
    }
    // A variable or a file that names a cluster must not keep the store from being checked.
    let is_for_kafka = is_typed(|flag| flag.starts_with("kafka-") && !is_from_file(flag))
        && args.storage.bucket.is_none()
        && args.storage.endpoint.is_none();
    let has_store = args.transport.has_delta()
        && !is_for_kafka
        && args.storage.backend() != BackendArg::Embedded;
    if transport.has_delta() || has_store {
        check_store(args).await
    } else {
        Ok(Exit::Ok)
    }
}

async fn check_store(args: Args) -> Result<Exit, Failure> {
    let config = args.storage.resolve(None)?;
    let stop = signals::watch(false)?;
    tell(&config.describe());
    let body = if config.unsigned_payload() {
        "without their bodies, which saves CPU time"
    } else {
        "with their bodies"
    };
    tell(&format!(
        "requests are signed for region {}, {body}",
        config.region
    ));
    if let Some(uploads) = UploadSettings::from_env()
        .map_err(Failure::usage)?
        .describe()
    {
        tell(&format!("uploads use {uploads}"));
    }
    let connecting = connect(config, &args.prefix, args.storage.create_bucket, |check| {
        tell(&format!("ok  {check}"));
    });
    let store = stop
        .run_until_cancelled(connecting)
        .await
        .ok_or_else(interrupted)?
        .inspect_err(|error| {
            if error.remedy() == Some(Remedy::OtherStore) {
                tell_uses(["no"; 3]);
            }
        })?;
    let conditions = check_conditions(&store, &args.prefix, stop.cancelled())
        .await?
        .ok_or_else(interrupted)?;
    if let Some(violation) = &conditions.violation {
        tell("FAILED  in many races of conditional PUTs, several sometimes win");
        tell_uses(["no"; 3]);
        return Err(Failure::runtime(violation.clone()));
    }
    say(&format!(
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
        let ms = |percentile| trip.percentile_us(percentile) as f64 / 1e3;
        say(&format!(
            "{:<16} {:>9.2} {:>9.2}",
            trip.request,
            ms(50.0),
            ms(99.0)
        ));
    }
    findings(&trips, store.why_no_notifications())
        .into_iter()
        .flatten()
        .for_each(|finding| tell(&finding));
    let creates = stop
        .run_until_cancelled(check_if_match(&store, &args.prefix))
        .await
        .ok_or_else(interrupted)??;
    tell(match creates {
        true => {
            "If-Match on a missing key creates it, as on MinIO before September 2025; s3mq doesn't rely on a refusal"
        }
        false => "If-Match on a missing key is refused",
    });
    if let Some(server) = store.server() {
        tell(&format!("the store calls itself {server}"));
    }
    tell_uses(uses(&conditions));
    Ok(Exit::Ok)
}

fn uses(conditions: &Conditions) -> [&'static str; 3] {
    let together = if conditions.are_decided {
        "yes"
    } else {
        "unknown, since most races of PUTs had no winner"
    };
    [
        "yes",
        together,
        if conditions.has_if_match {
            together
        } else {
            "no, since If-Match doesn't work"
        },
    ]
}

/// Says what the store can be used for.
fn tell_uses([alone, together, leases]: [&str; 3]) {
    tell(&format!("one producer: {alone}"));
    tell(&format!("several producers: {together}"));
    tell(&format!("subscriptions and maintenance: {leases}"));
}

/// The conclusions from the round trips, as lines for the user.
fn findings(trips: &[RoundTrip], why_no_notifications: Option<String>) -> Option<Vec<String>> {
    let us = |trip: Trip, percentile| Some(trip.among(trips)?.percentile_us(percentile));
    let floor_ms = floor::floor_us(trips)? as f64 / 1e3;
    let floor = format!(
        "floor: a message waits for its commit, then {floor_ms:.2} ms for two PUTs and two GETs, or half if they overlap"
    );
    // Not every GET meets the lock, so the median may hide it.
    let in_turn_us = us(Trip::ConditionalPut, 90.0)? + us(Trip::Get, 90.0)?;
    let lock = match us(Trip::GetDuringPut, 90.0)? > 2 * in_turn_us + 5_000 {
        true => {
            "writes delay reads of the same object (`colliding GET`); consumers avoid the delay by polling just after each commit"
        }
        false => {
            "writes don't noticeably delay reads of the same object (`colliding GET`), which is good for latency"
        }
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
    let advice = floor::advice(trips).map(str::to_owned);
    Some(
        [floor, lock.to_owned(), notifications]
            .into_iter()
            .chain(advice)
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use s3mq_queue::storage::Config;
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
                let (store, prefix) = (
                    connect_store(config.unwrap()).await.unwrap(),
                    "t".parse().unwrap(),
                );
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
