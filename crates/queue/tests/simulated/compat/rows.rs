//! The frozen API takes a table of rows only when it is asked to.

use s3mq_queue::{Batch, Consumer, Producer, Received, TransactionalProducer};
use serde_json::json;

use crate::common::TestStore;
use crate::common::rows::{fields, order, orders, queue, schema};
use crate::common::streams::lake;

#[s3mq_testkit::test]
async fn a_producer_takes_only_rows_of_its_schema() {
    let store = &TestStore::embedded().await;
    let of_rows = lake(store, "rows");
    let of_bytes = lake(store, "bytes");
    let columns = schema(&orders());
    let open = |lake, key| Producer::open_with_schema(lake, Default::default(), &columns, key);
    let mut producer = open(&of_rows, Some("customer")).await.unwrap();

    let mut rows = Batch::with_schema(&columns);
    rows.try_push(order(1).as_bytes()).unwrap();
    let error = rows.try_push(br#"{"cents":1.5}"#).unwrap_err();
    assert_eq!(error.field(), "cents");

    let mut mixed = Batch::with_schema(&columns);
    mixed.push(b"bytes");
    let mut other = Batch::with_schema(&schema(&fields(&[("cents", json!("long"))])));
    other.try_push(b"{}").unwrap();
    for (batch, reason) in [
        (mixed, "has bytes"),
        (other, "another schema"),
        (Batch::from_iter(["{}"]), "another schema"),
    ] {
        let error = producer.append(batch).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }

    let mut bytes = TransactionalProducer::open(&of_bytes, Default::default())
        .await
        .unwrap();
    let error = bytes.append(rows.clone(), &[]).await.unwrap_err();
    assert!(error.to_string().contains("another schema"), "{error}");

    for (lake, key, reason) in [
        (&of_bytes, None, "are the bytes"),
        (&of_rows, Some("cents"), "key column is"),
    ] {
        let error = open(lake, key).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }

    producer.append(rows).await.unwrap();
    assert_eq!(producer.finish().await.unwrap().messages, 1);

    let mut consumer = Consumer::open(&of_rows.with_rows(), Default::default())
        .await
        .unwrap();
    let Received::Batch(batch) = consumer.next().await.unwrap() else {
        panic!("no batch")
    };
    let mut json = Vec::new();
    s3mq_queue::rows::write_json(&batch.part(0..1).record_batch().unwrap(), 0, &mut json);
    assert_eq!(json, order(1).as_bytes());
}

/// Released builds make the same checks as the low level.
#[s3mq_testkit::test]
async fn the_low_level_refuses_a_table_of_rows() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "low-level");
    queue(store, &lake)
        .await
        .producer()
        .schema(schema(&orders()))
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
    let reading = Consumer::open(&lake, Default::default()).await.unwrap_err();
    let writing = Producer::open(&lake, Default::default()).await.unwrap_err();
    for error in [reading, writing] {
        assert!(error.to_string().contains("no column `data`"), "{error}");
    }
}

#[s3mq_testkit::test]
async fn a_transactional_producer_appends_rows() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "rows");
    let columns = schema(&orders());
    let key = Some("customer");
    let mut producer =
        TransactionalProducer::open_with_schema(&lake, Default::default(), &columns, key)
            .await
            .unwrap();
    let mut rows = Batch::with_schema(&columns);
    rows.try_push(order(1).as_bytes()).unwrap();
    assert_eq!(producer.append(rows, &[]).await.unwrap(), 1);

    let mut consumer = queue(store, &lake).await.consumer().open().await.unwrap();
    let message = consumer.receive().await.unwrap();
    assert_eq!(message.data(), order(1).as_bytes());
    assert_eq!(message.key(), Some("c1"));
}
