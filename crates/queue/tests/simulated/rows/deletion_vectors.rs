//! Tables in which deletion vectors mark rows as deleted.

use s3mq_queue::{ErrorKind, Position, StartAt};

use super::*;
use crate::common::deletion_vectors::*;

#[s3mq_testkit::test]
async fn each_kind_of_vector_is_applied_to_each_part_of_its_file() {
    let store = &TestStore::embedded().await;
    let kinds: [fn(&str) -> Value; 3] = [
        |_| vector("i", INLINE),
        |_| vector("u", RELATIVE),
        |url| vector("p", &format!("{url}/{FILE}")),
    ];
    for kind in kinds {
        let table = table(store, true, |location| kind(&location.url())).await;
        let queue = table.queue().await;

        // With room for one byte, a file is decoded row by row.
        for (start, room) in [
            (StartAt::Snapshot, 1),
            (StartAt::Earliest, 1 << 20),
            (StartAt::Version(2), 60),
        ] {
            let builder = queue
                .consumer()
                .start(start)
                .ignore_removes(true)
                .max_inflight_bytes(room);
            let mut consumer = builder.open().await.unwrap();
            consumer.end_after(2);

            for (index, number) in (0..).zip(LEFT) {
                let message = consumer.receive().await.unwrap();
                assert_eq!(text(&message), order(number), "{start}");
                assert_eq!(message.position().message, index, "{start}");
            }
            let end = consumer.receive().await.unwrap_err();
            assert_eq!(end.kind(), ErrorKind::Closed, "{start}");
        }
    }
}

#[s3mq_testkit::test]
async fn cursors_and_backlogs_count_only_the_rows_that_are_left() {
    let store = &TestStore::embedded().await;
    for (kind, has_stats) in TYPES.into_iter().zip([true, false, true]) {
        let mut table = table(store, has_stats, |_| vector("u", RELATIVE)).await;
        let queue = table.queue().await;
        let consume = async |count| {
            let builder = queue
                .subscription("s")
                .subscription_type(kind)
                .key("customer")
                .max_inflight_bytes(1);
            let mut subscription = builder
                .start(StartAt::Snapshot)
                .skip_change_commits(true)
                .open()
                .await
                .unwrap();
            let taken = take(&mut subscription, count).await;
            subscription.close().await.unwrap();
            taken
        };
        let backlog = async || queue.statistics("s").await.unwrap().backlog;

        assert_eq!(consume(2).await, [2, 3].map(order), "{kind}");
        assert_eq!(backlog().await, 4, "{kind}");

        // The saved position stays in the snapshot of version 2, whatever happens to the file
        // later.
        let remove = json!({
            "path": "1.parquet",
            "dataChange": true,
            "deletionVector": vector("u", RELATIVE),
        });
        table.commit(&[json!({ "remove": remove })]).await;
        table.add(&orders(), [order(10)]).await;
        assert_eq!(consume(5).await, [4, 6, 7, 8, 10].map(order), "{kind}");
        assert_eq!(backlog().await, 0, "{kind}");

        let at = |message| Position {
            version: 2,
            file: 1 << 30,
            message,
        };
        let beyond_the_end = queue.seek_position("s", at(7)).await;
        assert_eq!(beyond_the_end.is_err(), has_stats, "{kind}");
        queue.seek_position("s", at(4)).await.unwrap();
        assert_eq!(consume(1).await, [order(7)], "{kind}");
        assert_eq!(backlog().await, 2, "{kind}");
    }
}

#[s3mq_testkit::test]
async fn a_bad_vector_stops_the_consumer_before_any_row_of_its_file() {
    let store = &TestStore::embedded().await;
    let with = |mut vector: Value, field: &str, value: i32| {
        vector[field] = json!(value);
        vector
    };
    let cases = [
        (vector("i", ""), "at least 4 bytes"),
        (vector("x", INLINE), "Unsupported"),
        (
            with(vector("i", INLINE), "cardinality", 3),
            "4 rows instead of 3",
        ),
        (
            vector("i", &INLINE.replace("1PO&e", "1PP&e")),
            "beyond the end",
        ),
        (with(vector("u", RELATIVE), "offset", 5), "size mismatch"),
        (with(vector("u", RELATIVE), "sizeInBytes", -1), "negative"),
        (vector("u", &RELATIVE[2..]), "is not there"),
        (vector("p", "s3://other/vector.bin"), "outside the bucket"),
    ];

    let check = async |(vector, reason): (Value, &str)| {
        let queue = table(store, true, |_| vector.clone()).await.queue().await;
        let mut consumer = queue.consumer().open().await.unwrap();

        let error = consumer.receive().await.unwrap_err();

        assert_eq!(error.kind(), ErrorKind::Unsupported, "{reason}: {error}");
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    };
    futures::future::join_all(cases.map(check)).await;
}
