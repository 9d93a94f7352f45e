//! Writing rows, to tables of ours and of others.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::{ArrayRef, Float64Array, LargeStringArray, RecordBatch, UInt32Array};
use s3mq_queue::rows::Value as Cell;
use s3mq_queue::{ErrorKind, SubscriptionType};

use super::*;
use crate::support::send;

const NEVER: Duration = Duration::from_secs(3_600);

fn lines_and_keys(batch: &MessageBatch) -> Vec<(String, String)> {
    lines(batch)
        .into_iter()
        .zip(batch.keys())
        .map(|(line, key)| (line.to_owned(), key.unwrap().to_owned()))
        .collect()
}

#[s3mq_testkit::test]
async fn a_row_that_does_not_fit_harms_no_other() {
    let store = &TestStore::embedded().await;
    let queue = open_new_queue(store, "refused").await;
    let builder = queue
        .producer()
        .schema(schema(&orders()))
        .key("customer")
        .commit_interval(NEVER);
    let producer = builder.open().await.unwrap();
    let frame = |cents: Vec<f64>| {
        let customers: ArrayRef = Arc::new(LargeStringArray::from(vec!["c2"; cents.len()]));
        RecordBatch::try_from_iter([
            ("cents", Arc::new(Float64Array::from(cents)) as _),
            ("customer", customers),
        ])
        .unwrap()
    };
    let row = |cents| {
        Cell::Struct(vec![
            ("customer".into(), Cell::Text("c1".into())),
            ("cents".into(), cents),
        ])
    };
    producer.send(order(0)).await.unwrap();

    let lines = [order(8), r#"{"cents":1.9}"#.to_owned()];
    let messages = lines.iter().map(|line| (None, line.as_bytes()));
    let of_lines = producer.send_all(messages).await;
    let of_frame = producer.send_rows(&frame(vec![8.0, 8.0, 1.9])).await;
    let of_row = producer.send_row(&row(Cell::Double(1.9))).await;
    for (result, bad_row) in [(of_lines, Some(1)), (of_frame, Some(2)), (of_row, None)] {
        let error = result.unwrap_err();
        assert_error(&error, ErrorKind::Invalid, "`cents`");
        assert_eq!(error.row(), bad_row, "{error}");
    }
    let error = producer.send_keyed("c1", order(8)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Invalid);

    producer.send_row(&row(Cell::Integer(1))).await.unwrap();
    producer.send_rows(&frame(vec![2.0])).await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(producer.committed_messages(), 3);

    // The table names the key.
    let builder = || {
        queue
            .subscription("s")
            .subscription_type(SubscriptionType::KeyShared)
    };
    let error = builder().key("cents").open().await.unwrap_err();
    assert!(error.to_string().contains("`customer`"), "{error}");

    let batch = builder()
        .open()
        .await
        .unwrap()
        .receive_batch(10)
        .await
        .unwrap();
    assert_eq!(
        lines_and_keys(&batch),
        [0, 1, 2].map(|number| (order(number), format!("c{number}")))
    );
}

#[s3mq_testkit::test]
async fn a_subscription_that_came_before_its_table_counts_by_key() {
    let store = &TestStore::embedded().await;
    let queue = open_new_queue(store, "early").await;
    let mut subscription = queue
        .subscription("s")
        .subscription_type(SubscriptionType::KeyShared)
        .open()
        .await
        .unwrap();

    let producer = queue
        .producer()
        .schema(schema(&orders()))
        .key("customer")
        .open()
        .await
        .unwrap();
    let rows: Vec<_> = (0..10).map(order).collect();
    producer
        .send_all(rows.iter().map(|row| (None, row.as_bytes())))
        .await
        .unwrap();
    producer.close().await.unwrap();

    for _ in 0..4 {
        next(&mut subscription).await.ack();
    }
    subscription.close().await.unwrap();

    assert_eq!(queue.statistics("s").await.unwrap().backlog, 6);
}

#[s3mq_testkit::test]
async fn a_large_frame_is_sent_in_batches_of_the_usual_size() {
    const MAX_BYTES: usize = 16 << 10;
    let store = &TestStore::embedded().await;
    let queue = open_new_queue(store, "frame").await;
    let builder = queue
        .producer()
        .schema(schema(&orders()))
        .max_batch_bytes(MAX_BYTES);
    let producer = builder.commit_interval(NEVER).open().await.unwrap();
    let customers = LargeStringArray::from_iter_values(
        (0..2_000).map(|number| "x".repeat(number / 1_000 * 100)),
    );
    let columns: [(_, ArrayRef); 2] = [
        ("customer", Arc::new(customers)),
        ("cents", Arc::new(UInt32Array::from_iter_values(0..2_000))),
    ];

    let mut rest = RecordBatch::try_from_iter(columns).unwrap();
    while rest.num_rows() > 0 {
        let (count, _) = producer.send_some_rows(&rest).await.unwrap();
        rest = rest.slice(count, rest.num_rows() - count);
    }
    producer.close().await.unwrap();

    let mut consumer = queue.consumer().open().await.unwrap();
    let mut cents = Vec::new();
    while cents.len() < 2_000 {
        let batch = next_batch(&mut consumer).await;
        let bytes = s3mq_queue::rows::bytes(&batch.rows().unwrap(), 0..batch.len());
        assert!(bytes <= MAX_BYTES, "{bytes} bytes");
        for message in batch {
            let row: Value = text(&message).parse().unwrap();
            cents.push(row["cents"].as_u64().unwrap());
        }
    }
    assert_eq!(cents, (0..2_000).collect::<Vec<_>>());
}

#[s3mq_testkit::test]
async fn a_schema_or_key_that_the_table_does_not_have_is_refused() {
    let store = &TestStore::embedded().await;
    let rows = open_new_queue(store, "contract").await;
    let with = |columns: &[(&str, Value)]| rows.producer().schema(schema(&fields(columns)));
    let of_orders = || rows.producer().schema(schema(&orders()));

    for (builder, named) in [
        (with(&[("Data", json!("binary"))]), "`Data`"),
        (of_orders().key("client"), "`client`"),
        (rows.producer().key("customer"), "needs a schema"),
    ] {
        let error = builder.open().await.unwrap_err();
        assert_error(&error, ErrorKind::Invalid, named);
    }
    assert_eq!(rows.schema().await.unwrap(), None);

    of_orders()
        .key("customer")
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
    assert_eq!(rows.schema().await.unwrap(), Some(schema(&orders())));

    let of_bytes = open_new_queue(store, "bytes").await;
    send(&of_bytes, 0, 1).await;
    for (builder, named) in [
        (
            with(&[("cents", json!("integer"))]),
            "`cents` is long, not integer",
        ),
        (with(&[("note", json!("string"))]), "no column `note`"),
        (of_orders().key("cents"), "`customer`, not `cents`"),
        (rows.producer().keys(true), "key in a column"),
        (of_bytes.producer().schema(schema(&orders())), "bytes"),
    ] {
        let error = refusal(builder).await;
        assert!(error.contains(named), "{named}: {error}");
    }
}

#[s3mq_testkit::test]
async fn what_cannot_be_written_is_named_at_open_and_while_writing() {
    struct Case {
        change: Vec<Value>,
        named: &'static str,
        is_refused_at_open: bool,
    }

    let store = &TestStore::embedded().await;
    let mut nested = fields(&[
        ("cents", json!("long")),
        ("customer", json!("string")),
        ("more", orders()),
    ]);
    nested["fields"][2]["type"]["fields"][1]["metadata"] = json!({ "delta.invariants": "{}" });
    let mut required = fields(&[("cents", json!("long")), ("customer", json!("string"))]);
    required["fields"][0]["nullable"] = json!(false);
    let constraint = vec![
        json!({ "protocol": { "minReaderVersion": 1, "minWriterVersion": 3 } }),
        metadata(
            &orders(),
            &[],
            json!({ "delta.constraints.positive": "cents > 0" }),
        ),
    ];
    let cases = [
        Case {
            change: vec![metadata(&orders(), &["customer"], json!({}))],
            named: "partitioned by `customer`",
            is_refused_at_open: true,
        },
        Case {
            change: constraint,
            named: "delta.constraints.positive",
            is_refused_at_open: true,
        },
        Case {
            change: vec![plain(&nested)],
            named: "`more.cents` has an invariant",
            is_refused_at_open: true,
        },
        Case {
            change: vec![plain(&required)],
            named: "`cents` must not be null",
            is_refused_at_open: false,
        },
        Case {
            change: vec![plain(&fields(&[("customer", json!("string"))]))],
            named: "no column `cents`",
            is_refused_at_open: false,
        },
    ];

    for case in cases {
        let named = case.named;
        let mut table = Foreign::new(store, plain(&orders())).await;
        let builder = table.queue().await.producer().append_to_existing(true);
        let producer = builder.clone().open().await.unwrap();

        table.commit(&case.change).await;
        producer.send("{}").await.unwrap();
        let error = producer.close().await.unwrap_err();

        assert!(error.to_string().contains(named), "{named}: {error}");
        assert_eq!(producer.committed_messages(), 0, "{error}");

        let reopened = builder.open().await;
        let is_refused = reopened.is_err_and(|error| error.to_string().contains(named));
        assert_eq!(is_refused, case.is_refused_at_open, "{named}");
    }
}

#[s3mq_testkit::test]
async fn a_column_that_is_dropped_again_stops_only_a_producer_that_has_taken_it() {
    let store = &TestStore::embedded().await;
    let narrow = plain(&fields(&[("cents", json!("long"))]));
    for (row, is_taken) in [("{}".to_owned(), false), (order(1), true)] {
        let mut table = Foreign::new(store, narrow.clone()).await;
        let builder = table.queue().await.producer().append_to_existing(true);
        let producer = builder.commit_interval(NEVER).open().await.unwrap();
        table.commit(&[plain(&orders())]).await;
        producer.send(row).await.unwrap();
        table.commit(std::slice::from_ref(&narrow)).await;
        let error = producer.close().await.err();
        assert_eq!(
            error.map(|error| error.to_string().contains("no column `customer`")),
            is_taken.then_some(true)
        );
    }
}
