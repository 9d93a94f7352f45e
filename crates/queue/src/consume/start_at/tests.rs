use futures::{StreamExt, stream};
use object_store::ObjectStoreExt;
use s3mq_server::Server;

use super::search::counts_from_ms;
use super::*;
use crate::log::entries::ReadEntry;
use crate::log::lake::Lake;
use crate::storage::{Config, Purpose, Store};

/// 2020-01-01T00:00:00Z. Entries with this time look copied, since the store dates them much later.
const LONG_AGO_MS: i64 = 1_577_836_800_000;

fn at(ms: i64) -> StartAt {
    StartAt::Time(system_time(ms).unwrap())
}

/// A log whose entries have these times.
async fn log(times: impl IntoIterator<Item = (u64, Option<i64>)>) -> (Server, Lake) {
    let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
        .await
        .unwrap();
    let keys = server.credentials();
    let config = Config::of_server(
        &server.endpoint(),
        "s3mq",
        &keys.access_key,
        &keys.secret_key,
    )
    .unwrap();
    let store = Store::connect(config).await.unwrap().with_hedging(false);
    let lake = Lake::new(&store, "queue".parse().unwrap()).unwrap();
    let put = async |(version, ms): (u64, Option<i64>)| {
        let entry = serde_json::json!({ "commitInfo": { "timestamp": ms } }).to_string();
        store
            .objects()
            .put(&lake.entry_key(version), entry.into())
            .await
            .unwrap();
    };
    stream::iter(times).for_each_concurrent(16, &put).await;
    (server, lake)
}

async fn start(lake: &Lake, at: StartAt) -> Start {
    at.locate(lake).await.unwrap().start
}

fn each_second(versions: std::ops::Range<u64>) -> impl Iterator<Item = (u64, Option<i64>)> {
    versions.map(|version| (version, Some(LONG_AGO_MS + 1_000 * version as i64)))
}

#[s3mq_testkit::test]
async fn a_time_is_found_with_few_requests() {
    let (_server, lake) = log(each_second(7..2_000)).await;

    for (after_ms, version) in [
        (7_001, 8),
        (1_234_000, 1_234),
        (1_234_001, 1_235),
        (9_000_000, 2_000),
    ] {
        let before = lake.store().requests();
        let found = at(LONG_AGO_MS + after_ms).locate(&lake).await.unwrap();

        let expected = ResolvedStart {
            start: Start::Version(version),
            before_oldest: None,
        };
        assert_eq!(found, expected, "after {after_ms} ms");
        let sent = lake.store().requests().since(&before);
        let gets = sent.attempts(Purpose::CommitGetHit) + sent.attempts(Purpose::CommitGetMiss);
        assert!(gets < 250, "after {after_ms} ms: {sent:?}");
    }

    for early in [at(LONG_AGO_MS), StartAt::Age(Duration::MAX)] {
        let ResolvedStart {
            start,
            before_oldest,
        } = early.locate(&lake).await.unwrap();

        assert_eq!(start, Start::Earliest);
        let said = before_oldest.unwrap().to_string();
        assert!(
            said.contains("(7, committed at 2020-01-01T00:00:07Z)"),
            "{said}"
        );
    }
}

#[s3mq_testkit::test]
async fn a_writer_whose_clock_is_fast_loses_no_message() {
    let fast = |(version, ms): (u64, Option<i64>)| {
        (
            version,
            ms.map(|ms| ms + i64::from(version % 50 == 3) * 300_000),
        )
    };
    let (_server, lake) = log(each_second(0..600).map(fast)).await;
    assert_eq!(
        start(&lake, at(LONG_AGO_MS + 500_000)).await,
        Start::Version(203)
    );
}

#[s3mq_testkit::test]
async fn a_slow_clock_or_none_is_replaced_by_the_stores() {
    let slow_ms = s3mq_clock::wall_us() / 1_000 - 300_000;
    for ms in [Some(slow_ms), None] {
        let (_server, lake) = log(each_second(0..5).chain([(5, ms), (6, ms)])).await;
        assert_eq!(
            start(&lake, StartAt::Age(Duration::from_secs(240))).await,
            Start::Version(5)
        );
    }
}

#[test]
fn an_entry_counts_from_no_earlier_than_the_store_received_it() {
    // The store dates the entry by the whole second in which its PUT began. The PUT ended in the
    // next second.
    let received_ms = LONG_AGO_MS + 1_900;
    for ahead_ms in [-899_000, -1_000, -300, -50, 0, 50, 5_000] {
        let entry = serde_json::json!({ "commitInfo": { "timestamp": received_ms + ahead_ms } })
            .to_string();
        let requested_at = s3mq_clock::BootInstant::now();
        let read = ReadEntry {
            version: 1,
            bytes: Some(entry.into()),
            written_ms: LONG_AGO_MS,
            requested_at,
        };
        let too_late_ms = counts_from_ms(&read, &Default::default()) - received_ms;
        assert!(
            (0..=ahead_ms.max(999)).contains(&too_late_ms),
            "{ahead_ms}: {too_late_ms}"
        );
    }
}

#[s3mq_testkit::test]
async fn a_gap_that_may_hide_messages_is_not_passed_over() {
    let (_server, lake) =
        log(each_second(0..40).filter(|(version, _)| ![20, 21].contains(version))).await;
    assert_eq!(
        start(&lake, at(LONG_AGO_MS + 20_500)).await,
        Start::Version(20)
    );
    let (_server, empty) = log([]).await;
    assert_eq!(start(&empty, at(LONG_AGO_MS)).await, Start::Earliest);
}

#[test]
fn times_ages_and_versions_are_told_apart() {
    let age = |seconds| StartAt::Age(Duration::from_secs_f64(seconds));
    for (text, start) in [
        ("earliest", StartAt::Earliest),
        ("snapshot", StartAt::Snapshot),
        ("Latest", StartAt::Latest),
        ("20200101", StartAt::Version(20_200_101)),
        ("2020-01-01", at(LONG_AGO_MS)),
        ("2020-01-01T00:00:01.5Z", at(LONG_AGO_MS + 1_500)),
        ("2020-01-01 01:00:00+01:00", at(LONG_AGO_MS)),
        ("2019-12-31t18:30-0530", at(LONG_AGO_MS)),
        ("2h", age(7_200.0)),
        ("1h30m", age(5_400.0)),
        ("1.5 days", age(129_600.0)),
        ("500ms", age(0.5)),
        ("0s", age(0.0)),
    ] {
        assert_eq!(text.parse(), Ok(start), "{text}");
        assert_eq!(start.to_string().parse(), Ok(start), "{text}");
    }
}

#[test]
fn a_wrong_start_is_refused_with_a_hint() {
    let huge = format!("{}w", "9".repeat(30));
    for text in [
        "",
        "-1",
        "1.5",
        "-2h",
        "+2h",
        "1M",
        "h",
        "1h30",
        "2é",
        "24-12-26",
        "2026-02-30",
        &huge,
    ] {
        let error = text.parse::<StartAt>().unwrap_err().to_string();
        assert!(error.contains("an age (2h)"), "{text}: {error}");
    }

    let error = "2026-12-24T08:00:00".parse::<StartAt>().unwrap_err();
    assert!(error.to_string().contains("no time zone"), "{error}");
}
