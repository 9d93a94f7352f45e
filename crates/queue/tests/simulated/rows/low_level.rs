//! The low level, when it is asked for rows.

use s3mq_queue::{Batch, Consumer, Producer, Received, TransactionalProducer};

use super::*;
use crate::common::streams::lake;

#[s3mq_testkit::test]
async fn a_producer_takes_only_rows_of_its_schema() {
    let store = &TestStore::embedded().await;
    let (of_rows, of_bytes, columns) =
        (lake(store, "rows"), lake(store, "bytes"), schema(&orders()));
    let open = |lake, key| Producer::open_with_schema(lake, Default::default(), &columns, key);
    let mut producer = open(&of_rows, Some("customer")).await.unwrap();
    let mut rows = Batch::with_schema(&columns);
    rows.try_push(order(1).as_bytes()).unwrap();
    assert_eq!(
        rows.try_push(br#"{"cents":1.5}"#).unwrap_err().field(),
        "cents"
    );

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
        assert!(error.to_string().contains(reason), "{error}");
    }
    let mut bytes = TransactionalProducer::open(&of_bytes, Default::default())
        .await
        .unwrap();
    assert!(
        bytes
            .append(rows.clone(), &[])
            .await
            .unwrap_err()
            .to_string()
            .contains("another schema")
    );
    for (lake, key, reason) in [
        (&of_bytes, None, "are the bytes"),
        (&of_rows, Some("cents"), "key column is"),
    ] {
        let error = open(lake, key).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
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
