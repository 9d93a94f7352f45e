//! The roles of a bench work with whole batches, which must fit their table.

use s3mq_queue::command::{Batch, ProducerOptions};

use crate::common::TestStore;
use crate::common::rows::{order, orders, schema};
use crate::common::streams::{lake, open_with, send};

fn for_orders(key: Option<&str>) -> ProducerOptions {
    let mut options = ProducerOptions::default();
    options.schema = Some(schema(&orders()));
    options.key = key.map(str::to_owned);
    options
}

#[s3mq_testkit::test]
async fn a_producer_takes_only_rows_of_its_schema() {
    let store = &TestStore::embedded().await;
    let of_rows = lake(store, "rows");
    let open = || open_with(&of_rows, for_orders(Some("customer")));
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

/// The releases that know only bytes make the same checks, so they can't damage a table of rows.
#[s3mq_testkit::test]
async fn a_table_of_another_kind_is_refused() {
    let store = &TestStore::embedded().await;
    let of_bytes = lake(store, "bytes");
    send(&of_bytes, 0, 1).await;
    let of_rows = lake(store, "rows");
    let options = for_orders(Some("customer"));
    open_with(&of_rows, options).await.unwrap();

    for (table, options, reason) in [
        (&of_bytes, for_orders(None), "are the bytes"),
        (&of_rows, for_orders(Some("cents")), "key column is"),
        (&of_rows, ProducerOptions::default(), "no column `data`"),
    ] {
        let error = open_with(table, options).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }
    let reading = of_rows.consumer_with(Default::default()).await.unwrap_err();
    assert!(
        reading.to_string().contains("no column `data`"),
        "{reading}"
    );
}
