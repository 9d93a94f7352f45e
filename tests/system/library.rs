//! Retention of files that age in real time, since Python's `deltalake` is the oracle and can't
//! reach a simulated store.

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use object_store::ObjectStoreExt;
use s3mq_clock::Anchor;
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::measure::{Batch, ProducerEpoch, Received};
use s3mq_queue::storage::{Backend, Config, Overrides, Store};
use s3mq_queue::{Maintained, Queue};
use s3mq_server::{Faults, Server};

use crate::support::common::TestStore;
use crate::support::common::python::run_python;
use crate::support::common::retention::*;
use crate::support::common::streams::*;

on_every_store!(
    #[ignore = "needs Python"]
    what_is_old_leaves_the_table_then_the_log_then_the_store,
    #[ignore = "needs Python"]
    a_round_that_is_cut_off_after_any_request_leaves_a_whole_table,
);

/// Sends batches of ten messages, each a commit of its own, that are not old before an hour has
/// passed.
async fn send_fresh(lake: &Queue, batches: usize) -> ProducerEpoch {
    let now = Anchor::now().to_string();
    let (wall_us, rest) = now.split_once(':').unwrap();
    let ahead = format!("{}:{rest}", wall_us.parse::<i64>().unwrap() + 3_600_000_000)
        .parse()
        .unwrap();
    let builder = writing(lake).stamps(ahead).checkpoint_interval(0);
    let mut producer = builder.open_paced().await.unwrap();
    for batch in 0..batches {
        producer
            .append(Batch::from_iter((0..10).map(|n| format!("{batch}.{n}"))))
            .await
            .unwrap();
    }
    let by = producer.epoch;
    producer.close().await.unwrap();
    by
}

/// Sends batches of ten messages, each a commit of its own, whose files have the names of a group
/// commit.
async fn send_announced(lake: &Queue, batches: usize) -> ProducerEpoch {
    let (notices, mut told) = tokio::sync::mpsc::unbounded_channel();
    let builder = writing(lake)
        .group_commit(true)
        .commit_interval(SECOND / 50);
    let mut producer = builder.notices(notices).open_paced().await.unwrap();
    append_one_by_one(&mut producer, &mut told, batches).await;
    let by = producer.epoch;
    producer.close().await.unwrap();
    by
}

/// How many rows the table has, and how many different ones, as Python reads them.
const COUNT: &str = r#"
rows = DeltaTable(uri, storage_options=options).to_pyarrow_table().to_pylist()
print(len(rows), len({(row["data"], row["producer"], row["seq"]) for row in rows}))
"#;

async fn what_is_old_leaves_the_table_then_the_log_then_the_store(store: &TestStore) {
    let lake = unhedged(&lake(store, "retention"));
    // What is fresh must stay so for a whole round, and a store may tell times in whole seconds.
    let three_seconds = RetentionOptions {
        retention: 3 * SECOND,
        ..a_second()
    };
    let mut consumer = reading(&lake).open().await.unwrap();
    let old = send_announced(&lake, 6).await;
    let beside = format!("{}/part-of-somebody-else.parquet", prefix(&lake)).into();
    put(store, &beside, "not ours").await;
    // The data file of a producer that was killed before its commit.
    let orphan = format!(
        "{}/part-3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52.parquet",
        prefix(&lake)
    )
    .into();
    put(store, &orphan, "never committed").await;
    tokio::time::sleep(4 * SECOND).await;
    let fresh = send_fresh(&lake, 3).await;

    let first = lake.maintain(&three_seconds).await.unwrap();
    assert_eq!(first.expired_files, 6);
    assert_eq!(first.deleted_log_files, 0);
    assert_eq!(first.deleted_data_files, 0);
    assert_eq!(run_python(store, &prefix(&lake), COUNT).trim(), "30 30");
    // Nothing is gone for whoever follows the log.
    let mut late = reading(&lake).open().await.unwrap();
    assert_eq!(receive(&mut late, 2).await.0[&old].len(), 60);

    tokio::time::sleep(4 * SECOND).await;
    let second = lake.maintain(&three_seconds).await.unwrap();
    assert_eq!(second.expired_files, 0);
    assert_eq!(
        second.deleted_data_files, 7,
        "six that expired, and the orphan"
    );
    assert!(second.deleted_log_files >= 8, "{second:?}");
    assert_eq!(
        data_files(store, &lake)
            .await
            .iter()
            .filter(|file| file.as_ref().contains("/part-"))
            .count(),
        4
    );
    assert!(store.store.objects().head(&beside).await.is_ok());
    assert_eq!(run_python(store, &prefix(&lake), COUNT).trim(), "30 30");

    let third = lake.maintain(&three_seconds).await.unwrap();
    assert_eq!(
        Maintained {
            requests: Default::default(),
            ..third
        },
        Maintained::default()
    );

    // A consumer that was there all the time has everything, and goes on.
    let more = send(&lake, 7, 2).await;
    let (messages, others) = receive(&mut consumer, 3).await;
    assert!(others.is_empty(), "{others:?}");
    assert_eq!(messages[&old].len(), 60);
    assert_eq!(messages[&fresh].len(), 30);
    assert_eq!(messages[&more].len(), 20);

    // A later consumer finds a log that begins later, and gets all that the log still has.
    let mut late = reading(&lake).open().await.unwrap();
    assert!(late.first_version() > 8, "{}", late.first_version());
    loop {
        match next(&mut late).await.unwrap() {
            Received::End(end) if end.by == more => break,
            Received::Lost(lost) => panic!("{lost}"),
            Received::Batch(_) | Received::End(_) => {}
        }
    }

    let too_early = reading(&lake).start(s3mq_queue::StartAt::Version(3));
    let error = too_early.open().await.unwrap_err();
    assert_eq!(error.kind(), s3mq_queue::ErrorKind::Broken, "{error}");
    assert!(error.to_string().contains("longer retention"), "{error}");
}

/// The same store by way of a proxy that loses the answer of this request, and refuses all that
/// come after it.
async fn cut_off_after(store: &TestStore, request: u64) -> (Server, Store) {
    let later: Vec<_> = (request + 1..request + 1000)
        .map(|number| number.to_string())
        .collect();
    let rules = format!(
        "[[rule]]\nnth = {request}\naction = 'apply-then-reset'\n\
         [[rule]]\nnth = [{}]\naction = 'status'\nstatus = 403",
        later.join(",")
    );
    let variables = store.environment();
    let variable = |name: &str| {
        variables
            .iter()
            .find(|(is, _)| *is == name)
            .map(|(_, value)| value.clone())
    };
    let behind = variable("MINIO_S3_ENDPOINT").unwrap().parse().unwrap();
    let config = s3mq_server::Config {
        faults: Some(Faults::parse(&rules).unwrap()),
        ..s3mq_server::Config::proxy(behind)
    };
    let proxy = Server::start(config).await.unwrap();
    let config = Config::resolve(Backend::Minio, &Overrides::default(), |name| match name {
        "MINIO_S3_ENDPOINT" => Some(proxy.endpoint()),
        name => variable(name),
    });
    let store = crate::support::common::connect(config.unwrap()).await;
    (proxy, store)
}

/// Prepares tables on which a round has work of every kind.
async fn prepare(lakes: &[Queue]) {
    let each = |work: fn(Queue) -> BoxFuture<'static, ()>| async move {
        stream::iter(lakes.iter().cloned().map(work).collect::<Vec<_>>())
            .buffer_unordered(8)
            .collect::<()>()
            .await;
        tokio::time::sleep(2 * SECOND).await;
    };
    each(|lake| {
        Box::pin(async move {
            send_each(&lake, 2).await;
        })
    })
    .await;
    each(|lake| {
        Box::pin(async move {
            send_fresh(&lake, 4).await;
        })
    })
    .await;
    each(|lake| {
        Box::pin(async move {
            lake.maintain(&a_second()).await.unwrap();
        })
    })
    .await;
    each(|lake| {
        Box::pin(async move {
            send_each(&lake, 2).await;
        })
    })
    .await;
}

async fn a_round_that_is_cut_off_after_any_request_leaves_a_whole_table(store: &TestStore) {
    let place = prefix(&lake(store, "cut-off"));
    let lake =
        |name: u64| Queue::at(&store.store, format!("{place}/{name}").parse().unwrap()).unwrap();
    let round = RetentionOptions {
        compact: true,
        ..a_second()
    };
    prepare(&[lake(0)]).await;

    let whole = unhedged(&lake(0)).maintain(&round).await.unwrap();
    assert_eq!(whole.expired_files, 2, "{whole:?}");
    assert_eq!(whole.compacted_files, 3, "{whole:?}");
    assert_eq!(whole.deleted_data_files, 2, "{whole:?}");
    assert!(whole.deleted_log_files > 3, "{whole:?}");

    // The lease, and what comes before it, are requests too.
    let requests = whole.requests.total() + 10;
    let lakes: Vec<_> = (1..=requests).map(lake).collect();
    prepare(&lakes).await;
    let cut = async |(request, lake): (u64, &Queue)| {
        let (_proxy, cut_off) = cut_off_after(store, request).await;
        let through = Queue::at(&cut_off, prefix(lake).parse().unwrap()).unwrap();
        let failed = u64::from(through.maintain(&round).await.is_err());
        free_the_lease(store, &prefix(lake)).await;
        failed
    };
    let failed: Vec<_> = stream::iter((1..).zip(&lakes))
        .map(cut)
        .buffer_unordered(4)
        .collect()
        .await;
    let failed: u64 = failed.iter().sum();
    assert!(
        failed + 15 > requests,
        "{failed} of {requests} were cut off"
    );
    // The old messages expire in a single commit.
    let script = format!(
        r#"
counts = set()
for number in range(1, {requests} + 1):
    rows = DeltaTable(f"{{uri}}/{{number}}", storage_options=options).to_pyarrow_table().to_pylist()
    fresh = sorted(row["seq"] for row in rows)
    assert fresh in (list(range(40)), sorted([*range(40), *range(20)])), (number, fresh)
    counts.add(len(rows))
print(sorted(counts))
"#
    );
    assert_eq!(run_python(store, &place, &script).trim(), "[40, 60]");
    let follow = async |lake: &Queue| {
        // Whoever follows the log finds all that is left of it, before the next round and after it.
        for _ in 0..2 {
            let mut consumer = reading(lake).open().await.unwrap();
            consumer.check_log();
            while let Some(received) = consumer.receive_stamped().await.unwrap() {
                assert!(
                    !matches!(received, Received::Lost(_)),
                    "{}: {received:?}",
                    lake.url()
                );
            }
            lake.maintain(&round).await.unwrap();
        }
    };
    stream::iter(&lakes).for_each_concurrent(4, follow).await;
    assert_eq!(run_python(store, &place, &script).trim(), "[40]");
}
