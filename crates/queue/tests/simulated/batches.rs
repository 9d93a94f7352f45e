//! The roles of a bench work with whole batches, which must fit their table.

use s3mq_queue::measure::Batch;
use s3mq_queue::{ProducerBuilder, Queue};

use crate::common::TestStore;
use crate::common::rows::{order, orders, schema};
use crate::common::streams::{lake, send, writing};

fn for_orders(queue: &Queue, key: &str) -> ProducerBuilder {
    queue.producer().schema(schema(&orders())).key(key)
}

#[s3mq_testkit::test]
async fn a_producer_takes_only_rows_of_its_schema() {
    let store = &TestStore::embedded().await;
    let of_rows = lake(store, "rows");
    let open = || for_orders(&of_rows, "customer").open_paced();
    let columns = schema(&orders());

    let mut rows = Batch::with_schema(&columns);
    rows.try_push(order(1).as_bytes()).unwrap();
    let error = rows.try_push(br#"{"cents":1.5}"#).unwrap_err();
    assert_eq!(error.field(), "cents");

    let mut mixed = Batch::with_schema(&columns);
    mixed.push(b"bytes");
    let error = open().await.unwrap().append(mixed).await.unwrap_err();
    assert!(error.to_string().contains("has bytes"), "{error}");

    let mut producer = open().await.unwrap();
    producer.append(rows).await.unwrap();
    producer.close().await.unwrap();
    let mut consumer = of_rows.consumer().open().await.unwrap();
    let message = consumer.receive().await.unwrap();
    assert_eq!(message.data(), order(1).as_bytes());
}

#[s3mq_testkit::test]
async fn a_table_of_another_kind_is_refused() {
    let store = &TestStore::embedded().await;
    let of_bytes = lake(store, "bytes");
    send(&of_bytes, 0, 1).await;
    let of_rows = lake(store, "rows");
    for_orders(&of_rows, "customer").open_paced().await.unwrap();

    for (builder, reason) in [
        (for_orders(&of_bytes, "customer"), "are the bytes"),
        (for_orders(&of_rows, "cents"), "key column is"),
        (writing(&of_rows), "no column `data`"),
    ] {
        let error = builder.open_paced().await.unwrap_err();
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }
}
