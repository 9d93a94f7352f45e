//! Tables of other writers, and other writers' changes to a table while it is read.

use s3mq_queue::{Error, ErrorKind, Queue};

use crate::common::TestStore;
use crate::support::*;

on_every_store!(
    simulated:
    columns_may_be_added_while_reading,
    a_log_of_only_a_checkpoint_is_named_and_left_alone,
    a_change_that_takes_data_away_is_named,
    features_that_we_lack_are_named_at_open_and_while_reading,
    a_deletion_vector_of_null_is_none,
    a_feature_that_is_not_in_use_is_no_hindrance,
    partitions_that_take_a_column_out_of_the_files_are_refused,
);

const DATA: (&str, &str) = ("data", "binary");

async fn columns_may_be_added_while_reading(store: &TestStore) {
    let queue = new_queue(store, "columns-added");
    send_each(&queue, 2).await;
    let mut early = open_consumer(&queue).await;
    receive(&mut early, 1).await;

    // Add a column before `data` and a column after it, and two properties. The protocol doesn't
    // support the second property.
    let properties = r#"{"delta.appendOnly":"true","delta.columnMapping.mode":"name"}"#;
    let wider = [
        ("day", "date"),
        DATA,
        ("producer", "integer"),
        ("seq", "long"),
        ("extra", "string"),
    ];
    let change = metadata_line(&wider, "[]", properties);
    put(store, &entry(&queue, 4), &change).await;
    send(&queue, 1, 2).await;

    assert_eq!(receive(&mut early, 1).await.of(1), whole_stream(2));

    let mut late = open_consumer(&queue).await;
    let streams = receive(&mut late, 2).await;
    assert_eq!(streams.of(0), whole_stream(2));
    assert_eq!(streams.of(1), whole_stream(2));
}

/// Commits `change` as version 3 of a new table. Returns the queue, and the error of a consumer
/// that was reading it.
async fn change_while_reading(store: &TestStore, change: &str) -> (Queue, Error) {
    let queue = new_queue(store, "changed");
    send(&queue, 0, 1).await;
    let mut early = open_consumer(&queue).await;
    put(store, &entry(&queue, 3), change).await;
    let error = error_of(&mut early).await;
    (queue, error)
}

async fn opening_error(queue: &Queue) -> Error {
    consumer_builder(queue).open().await.unwrap_err()
}

async fn a_change_that_takes_data_away_is_named(store: &TestStore) {
    let other = [("producer", "integer"), ("seq", "long")];
    let without_data = metadata_line(&other, "[]", "{}");
    let retyped = metadata_line(&[("data", "long"), other[0], other[1]], "[]", "{}");
    let renamed = metadata_line(&[("payload", "binary"), other[0], other[1]], "[]", "{}");
    let partitioned = metadata_line(&[DATA, other[0], other[1]], r#"["data"]"#, "{}");

    for (change, named) in [
        (without_data, "no column `data`"),
        (retyped, "`data` is long"),
        (renamed, "no column `data`"),
        (partitioned, "partitioned by `data`"),
    ] {
        let (queue, while_reading) = change_while_reading(store, &change).await;
        // Other producers and new consumers would take a table without `data` for one of rows.
        let producer = writing(&queue).open_paced().await;

        for error in [while_reading, producer.unwrap_err()] {
            assert_error(&error, ErrorKind::Unsupported, named);
        }
    }
}

async fn features_that_we_lack_are_named_at_open_and_while_reading(store: &TestStore) {
    let far = r#"{"minReaderVersion":9,"minWriterVersion":9}"#;
    for (protocol, named) in [
        (protocol_with("catalogManaged"), "catalogManaged"),
        (protocol_with("madeUp"), "madeUp"),
        (far.to_owned(), "version 9"),
    ] {
        let change = format!(r#"{{"protocol":{protocol}}}"#);
        let (queue, while_reading) = change_while_reading(store, &change).await;
        let of_consumer = opening_error(&queue).await;
        let of_producer = queue.producer().open().await.unwrap_err();
        for error in [while_reading, of_consumer, of_producer] {
            assert_error(&error, ErrorKind::Unsupported, named);
        }
    }

    // The schema doesn't say which names the columns have in the files.
    let mapped = [
        r#"{"protocol":{"minReaderVersion":2,"minWriterVersion":5}}"#,
        &metadata_line(
            &[DATA, ("producer", "integer"), ("seq", "long")],
            "[]",
            r#"{"delta.columnMapping.mode":"name"}"#,
        ),
    ];
    let (queue, while_reading) = change_while_reading(store, &mapped.join("\n")).await;
    for error in [while_reading, opening_error(&queue).await] {
        assert_error(&error, ErrorKind::Unsupported, "columnMapping");
    }
    let error = queue.producer().open().await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "writer version 5");
}

async fn a_deletion_vector_of_null_is_none(store: &TestStore) {
    let queue = new_queue(store, "no-deletion-vectors");
    send(&queue, 0, 1).await;
    put(
        store,
        &entry(&queue, 3),
        &add("part.parquet", 10).replace(r#""size""#, r#""deletionVector":null,"size""#),
    )
    .await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 1).await.of(0), whole_stream(1));
    // The file is fetched like any other, and is lost because it doesn't exist.
    assert_eq!(next_lost(&mut consumer).await.path, "part.parquet");
}

async fn a_feature_that_is_not_in_use_is_no_hindrance(store: &TestStore) {
    let several = serde_json::json!({
        "minReaderVersion": 3,
        "minWriterVersion": 7,
        "readerFeatures": ["timestampNtz", "vacuumProtocolCheck"],
        "writerFeatures": [
            "timestampNtz", "vacuumProtocolCheck", "inCommitTimestamp", "changeDataFeed",
        ],
    });

    for protocol in [
        r#"{"minReaderVersion":2,"minWriterVersion":5}"#,
        &protocol_with("columnMapping"),
        &several.to_string(),
        r#"{"minReaderVersion":1,"minWriterVersion":4}"#,
    ] {
        let queue = new_queue(store, "unused-features");
        send_each(&queue, 2).await;
        let change = format!(r#"{{"protocol":{protocol}}}"#);
        put(store, &entry(&queue, 4), &change).await;

        let consumer = consumer_builder(&queue).open().await;
        let mut consumer = consumer.unwrap_or_else(|error| panic!("{protocol}: {error}"));
        assert_eq!(receive(&mut consumer, 1).await.of(0), whole_stream(2));
    }
}

async fn partitions_that_take_a_column_out_of_the_files_are_refused(store: &TestStore) {
    let fields = [DATA, ("day", "string"), ("time", "long"), ("diff", "long")];
    for (partitions, named) in [
        (r#"["data"]"#, "`data`"),
        (r#"["DATA"]"#, "`DATA`"),
        (r#"["day","diff"]"#, "`diff`"),
    ] {
        let queue = new_queue(store, "partitioned");
        let version_0 = table(PLAIN_PROTOCOL, &fields, partitions, "{}");
        put(store, &entry(&queue, 0), &version_0).await;

        let error = opening_error(&queue).await;
        let expected = format!("partitioned by {named}");
        assert!(error.to_string().contains(&expected), "{error}");
    }

    let queue = new_queue(store, "partitioned-otherwise");
    let version_0 = table(PLAIN_PROTOCOL, &fields, r#"["day"]"#, "{}");
    put(store, &entry(&queue, 0), &version_0).await;

    assert!(consumer_builder(&queue).open().await.is_ok());
}

async fn a_log_of_only_a_checkpoint_is_named_and_left_alone(store: &TestStore) {
    let queue = new_queue(store, "lone-checkpoint");
    send_each(&queue, 1).await;
    checkpoint(&queue, 2).await;
    clean(store, &queue, 0..3).await;
    let of_producer = queue.producer().open().await.unwrap_err();
    for error in [of_producer, opening_error(&queue).await] {
        assert!(
            error
                .to_string()
                .contains("a checkpoint of version 2 but no entry"),
            "{error}"
        );
    }
    // The error's advice works.
    put(store, &entry(&queue, 3), r#"{"commitInfo":{}}"#).await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(next_batch(&mut consumer).await.unwrap().len(), 10);
}
