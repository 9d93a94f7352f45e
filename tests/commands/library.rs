//! The tests of the library that need real threads, a real socket or Python, but don't depend on
//! time.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::{ErrorKind, Remedy};

use crate::support::common::TestStore;
use crate::support::common::python::run_python;
use crate::support::common::retention::*;
use crate::support::common::rows::{queue, queue_builder};
use crate::support::common::streams::*;

on_every_store!(
    #[ignore = "needs Python"]
    compaction_beside_producers_loses_and_doubles_nothing,
);

async fn compaction_beside_producers_loses_and_doubles_nothing(store: &TestStore) {
    const PRODUCERS: i32 = 4;
    const BATCHES: usize = 150;
    let lake = lake(store, "compacted");
    send(&lake, -1, 1).await;
    let options_of_round = RetentionOptions {
        retention: 3600 * SECOND,
        compact: true,
        ..a_second()
    };

    let producers = (0..PRODUCERS).map(|id| {
        let lake = lake.clone();
        tokio::spawn(async move { send(&lake, id, BATCHES).await })
    });
    let sending = futures::future::join_all(producers);
    let mut consumer = reading(&lake).open().await.unwrap();
    let receiving = receive(&mut consumer, PRODUCERS as usize + 1);
    let compacting = async {
        loop {
            lake.maintain(&options_of_round).await.unwrap();
        }
    };
    let (sent, (messages, others)) = tokio::select! {
        biased;
        done = async { tokio::join!(sending, receiving) } => done,
        () = compacting => unreachable!(),
    };

    assert!(others.is_empty(), "{others:?}");
    for by in sent {
        let messages = &messages[&by.unwrap()];
        assert_eq!(messages.len(), BATCHES * 10);
        assert_in_order(messages);
    }

    // The round that was cancelled midway still holds the lease.
    free_the_lease(store, &prefix(&lake)).await;
    lake.maintain(&options_of_round).await.unwrap();

    // From the log, since the round that was given up has reported nothing.
    let mut compacted = 0;
    for version in 0.. {
        let Ok(entry) = store.store.objects().get(&entry(&lake, version)).await else {
            break;
        };
        compacted += String::from_utf8_lossy(&entry.bytes().await.unwrap())
            .matches("\"remove\"")
            .count();
    }
    assert!(compacted >= 500, "{compacted} of 601 files");

    let script = r#"
files = [file.to_table() for file in DeltaTable(uri, storage_options=options).to_pyarrow_dataset().get_fragments()]
sent = {}
for file in files:
    of_file = {}
    for row in file.to_pylist():
        of_file.setdefault(row["producer"], []).append(row["seq"])
    assert all(numbers == sorted(numbers) for numbers in of_file.values()), "out of order"
    for producer, numbers in of_file.items():
        sent.setdefault(producer, []).extend(numbers)
print(len(files) < 300, {producer: sorted(numbers) == list(range(len(numbers))) and len(numbers) for producer, numbers in sorted(sent.items())})
"#;
    let printed = run_python(store, &prefix(&lake), script);
    assert_eq!(
        printed.trim(),
        "True {-1: 10, 0: 1500, 1: 1500, 2: 1500, 3: 1500}"
    );
}

#[tokio::test]
async fn a_sender_that_never_waits_lets_its_only_thread_commit() {
    let store = TestStore::embedded().await;
    let producer = queue(&store, &lake(&store, "orders"))
        .await
        .producer()
        .commit_interval(Duration::ZERO)
        .open()
        .await
        .unwrap();
    let first = producer.send("").await.unwrap();
    while !first.is_committed() {
        std::thread::sleep(Duration::from_millis(2));
        let other = tokio::spawn(async {});
        producer.send("").await.unwrap();
        assert!(other.is_finished());
    }
}

#[test]
fn a_producer_whose_runtime_has_ended_takes_no_message() {
    let first = tokio::runtime::Runtime::new().unwrap();
    let second = tokio::runtime::Runtime::new().unwrap();
    let store = second.block_on(TestStore::embedded());
    let producer = first.block_on(async {
        queue(&store, &lake(&store, "orders"))
            .await
            .producer()
            .open()
            .await
            .unwrap()
    });

    drop(first);
    let error = second.block_on(producer.send("a")).unwrap_err();

    assert_eq!(error.kind(), ErrorKind::Closed);
    assert_eq!(error.remedy(), None);

    second.block_on(store.server.unwrap().shutdown());
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_to_a_store_without_it_is_blamed_on_the_endpoint() {
    let store = TestStore::embedded().await;
    let server = store.server.as_ref().unwrap();
    let with_tls = server.endpoint().replace("http:", "https:");
    let builder = queue_builder(&store, &lake(&store, "tls")).option("endpoint_url", with_tls);

    let error = builder.open().await.unwrap_err();

    assert_eq!(error.kind(), ErrorKind::Invalid);
    assert_eq!(error.remedy(), Some(Remedy::Endpoint));
}
