//! Following the tables of other writers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use s3mq_queue::arrow_schema::{DataType, Field};
use s3mq_queue::rows::{RowBuilder, Schema};
use s3mq_queue::{ErrorKind, StartAt, SubscriptionType};

use super::*;

#[s3mq_testkit::test]
async fn mapped_columns_are_found_by_physical_name_or_id() {
    let store = &TestStore::embedded().await;
    let mut schema = fields(&[("renamed", json!("string")), ("part", json!("integer"))]);
    for (index, name, id) in [(0, "col-a", 2), (1, "col-p", 7)] {
        schema["fields"][index]["metadata"] =
            json!({ "delta.columnMapping.physicalName": name, "delta.columnMapping.id": id });
    }

    let column = |name: &str, id: u8| {
        let field_id = ("PARQUET:field_id".to_owned(), id.to_string());
        let field = Field::new(name, DataType::Utf8, true).with_metadata([field_id]);
        let values: ArrayRef = Arc::new(StringArray::from(vec![name]));
        (Arc::new(field), values)
    };
    let rows = arrow_array::StructArray::from(vec![
        column("col-a", 1),
        column("second", 2),
        column("renamed", 3),
    ]);

    for (mode, expected) in [("name", "col-a"), ("id", "second")] {
        let properties = json!({ "delta.columnMapping.mode": mode });
        let mut table = Foreign::new(store, metadata(&schema, &["part"], properties)).await;
        let parquet = file(&(&rows).into(), WriterProperties::default());
        table.add_file(parquet, json!({ "col-p": "-5" })).await;

        let mut consumer = table.queue().await.consumer().open().await.unwrap();
        let batch = next_batch(&mut consumer).await;

        let row = format!(r#"{{"renamed":"{expected}","part":-5}}"#);
        assert_eq!(lines(&batch), [row], "{mode}");
    }
}

#[s3mq_testkit::test]
async fn a_file_of_which_no_column_is_read_still_has_its_rows() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, metadata(&orders(), &["customer"], json!({}))).await;
    let dropped: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
    let rows = RecordBatch::try_from_iter([("dropped", dropped)]).unwrap();
    table
        .add_file(
            file(&rows, WriterProperties::default()),
            json!({ "customer": "ann" }),
        )
        .await;
    let batch = next_batch(&mut table.queue().await.consumer().open().await.unwrap()).await;
    assert_eq!(lines(&batch), [r#"{"customer":"ann","cents":null}"#; 2]);
}

#[s3mq_testkit::test]
async fn no_name_of_a_column_is_special() {
    let store = &TestStore::embedded().await;
    let long = || json!("long");
    let schema = fields(&[
        ("data", long()),
        ("key", json!("string")),
        ("seq", long()),
        ("time", long()),
        ("diff", long()),
    ]);
    let row = r#"{"data":null,"key":"k","seq":5,"time":0,"diff":-1}"#;
    let mut table = Foreign::new(store, plain(&schema)).await;
    table.add(&schema, [row]).await;

    let batch = next_batch(&mut table.queue().await.consumer().open().await.unwrap()).await;

    assert_eq!(lines(&batch), [row]);
    assert_eq!(batch.keys().collect::<Vec<_>>(), [None]);
}

#[s3mq_testkit::test]
async fn a_column_that_is_added_appears_even_if_it_is_data() {
    let store = &TestStore::embedded().await;
    let queue = open_new_queue(store, "rows").await;
    let subscribe = |name| {
        let kind = if name == "early-shared" {
            SubscriptionType::Shared
        } else {
            SubscriptionType::Exclusive
        };
        queue.subscription(name).subscription_type(kind).open()
    };

    let names = ["early", "early-shared", "late"];
    let early = subscribe(names[0]).await.unwrap();
    let early_shared = subscribe(names[1]).await.unwrap();
    let mut table = Foreign::create(store, queue.clone(), plain(&orders())).await;
    table.add(&orders(), [order(0), order(1)]).await;
    let mut consumer = queue.consumer().open().await.unwrap();
    for mut subscription in [early, early_shared, subscribe(names[2]).await.unwrap()] {
        next(&mut subscription).await.ack();
        subscription.close().await.unwrap();
    }

    let wider = fields(&[
        ("customer", json!("string")),
        ("cents", json!("long")),
        ("data", json!("string")),
    ]);
    table.commit(&[plain(&wider)]).await;
    table.add(&wider, [r#"{"data":"new"}"#]).await;

    assert_eq!(
        lines(&next_batch(&mut consumer).await),
        [order(0), order(1)]
    );
    assert_eq!(
        lines(&next_batch(&mut consumer).await),
        [r#"{"customer":null,"cents":null,"data":"new"}"#]
    );

    // As bytes, the row without `data` would be skipped.
    for name in names {
        assert_eq!(queue.statistics(name).await.unwrap().backlog, 2, "{name}");
        let message = next(&mut subscribe(name).await.unwrap()).await;
        assert_eq!(
            text(&message),
            r#"{"customer":"c1","cents":1,"data":null}"#,
            "{name}"
        );
    }
}

#[s3mq_testkit::test]
async fn earlier_rows_get_the_latest_schema_only_if_it_has_evolved_from_theirs() {
    struct Case<'a> {
        before: Value,
        after: Value,
        key: &'a str,
        expected: &'a str,
    }

    let store = &TestStore::embedded().await;
    let text = || json!("string");
    let long = || json!("long");
    let as_written = &*order(1);
    let of_orders = || {
        mapped(&[
            ("customer", "customer", "string"),
            ("cents", "cents", "long"),
        ])
    };
    let cases = [
        Case {
            before: plain(&orders()),
            after: plain(&fields(&[("customer", text()), ("euros", long())])),
            key: "customer",
            expected: as_written,
        },
        Case {
            before: plain(&orders()),
            after: plain(&fields(&[("customer", long()), ("cents", long())])),
            key: "customer",
            expected: as_written,
        },
        Case {
            before: plain(&orders()),
            after: metadata(&orders(), &["customer"], json!({})),
            key: "customer",
            expected: as_written,
        },
        Case {
            before: of_orders(),
            after: mapped(&[("customer", "a", "string"), ("cents", "b", "long")]),
            key: "customer",
            expected: as_written,
        },
        Case {
            before: of_orders(),
            after: mapped(&[("who", "customer", "string"), ("cents", "cents", "double")]),
            key: "who",
            expected: as_written,
        },
        Case {
            before: of_orders(),
            after: mapped(&[("who", "customer", "string")]),
            key: "who",
            expected: r#"{"who":"c1"}"#,
        },
    ];

    for Case {
        before,
        after,
        key,
        expected,
    } in cases
    {
        let mut table = Foreign::new(store, before).await;
        table.add(&orders(), [order(1)]).await;
        table.commit(std::slice::from_ref(&after)).await;
        let queue = table.queue().await;

        // With and without the entry that has their schema.
        for start in [StartAt::Earliest, StartAt::Version(1)] {
            let builder = queue.consumer().start(start).key(key);
            let batch = next_batch(&mut builder.open().await.unwrap()).await;

            assert_eq!(lines(&batch), [expected], "{start}: {after}");
            let keys: Vec<_> = batch.keys().collect();
            assert_eq!(keys, [Some("c1")], "{start}: {after}");
        }
    }
}

#[s3mq_testkit::test]
async fn a_subscription_that_resumes_before_a_new_schema_gets_the_rows_of_each() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), [order(0), order(1)]).await;
    let queue = table.queue().await;
    let mut subscription = queue.subscription("s").open().await.unwrap();
    next(&mut subscription).await.ack();
    subscription.close().await.unwrap();

    let other = fields(&[("note", json!("string"))]);
    table.commit(&[plain(&other)]).await;
    let notes = [r#"{"note":"first"}"#, r#"{"note":"last"}"#];
    for note in notes {
        table.add(&other, [note]).await;
    }
    let mut subscription = queue.subscription("s").open().await.unwrap();
    for expected in [&order(1), notes[0], notes[1]] {
        let message = next(&mut subscription).await;
        assert_eq!(text(&message), expected);
        message.ack();
    }
}

#[s3mq_testkit::test]
async fn what_cannot_be_delivered_is_named_and_not_skipped() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    let queue = table.queue().await;
    let mut subscription = queue.subscription("s").open().await.unwrap();
    let other_type = fields(&[("cents", json!("string"))]);
    table.add(&other_type, [r#"{"cents":"many"}"#]).await;

    let error = subscription.receive().await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "`cents`");

    let mut table = Foreign::new(store, plain(&orders())).await;
    let mut consumer = table.queue().await.consumer().open().await.unwrap();
    table
        .commit(&[plain(&fields(&[("extra", json!("variant"))]))])
        .await;

    let error = consumer.receive().await.unwrap_err();
    assert!(
        error.to_string().contains("`extra` has the type `variant`"),
        "{error}"
    );
}

#[s3mq_testkit::test]
async fn each_type_of_subscription_delivers_counts_and_resumes() {
    use SubscriptionType::*;
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    for first in [0, 10, 20] {
        table.add(&orders(), (first..first + 10).map(order)).await;
    }
    let queue = table.queue().await;

    for kind in [Exclusive, Failover, Shared, KeyShared] {
        let name = kind.to_string();
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        let first = queue
            .subscription(&name)
            .subscription_type(kind)
            .key("customer");
        // The second consumer names neither the type nor the key.
        let second = queue.subscription(&name);
        for (builder, count, left) in [(first, 13, 17), (second, 17, 0)] {
            let mut subscription = builder.open().await.unwrap();
            for _ in 0..count {
                let message = next(&mut subscription).await;
                by_key
                    .entry(message.key().unwrap().to_owned())
                    .or_default()
                    .push(text(&message).to_owned());
                message.ack();
            }
            subscription.close().await.unwrap();
            let statistics = queue.statistics(&name).await.unwrap();
            assert_eq!(statistics.backlog, left, "{kind}");
        }

        let expected = |customer| {
            (
                format!("c{customer}"),
                (customer..30).step_by(7).map(order).collect(),
            )
        };
        assert_eq!(by_key, (0..7).map(expected).collect(), "{kind}");

        queue.seek(&name, StartAt::Version(3)).await.unwrap();
        let mut subscription = queue.subscription(&name).open().await.unwrap();
        assert_eq!(next(&mut subscription).await.key(), Some("c6"), "{kind}");
        subscription.close().await.unwrap();
    }

    let since = StartAt::Age(Duration::from_secs(3_600));
    let mut consumer = queue.consumer().start(since).open().await.unwrap();
    let batch = next_batch(&mut consumer).await;
    assert_eq!(lines(&batch)[0], order(0));
}

#[s3mq_testkit::test]
async fn a_key_that_would_divide_the_rows_otherwise_is_refused() {
    let store = &TestStore::embedded().await;
    let queue = Foreign::new(store, plain(&orders())).await.queue().await;
    let builder = || {
        queue
            .subscription("s")
            .subscription_type(SubscriptionType::KeyShared)
    };

    for (builder, named) in [
        (builder(), "no key column"),
        (builder().key("client"), "`client`"),
    ] {
        let error = builder.open().await.unwrap_err();
        assert!(error.to_string().contains(named), "{error}");
    }
    assert!(queue.subscriptions().await.unwrap().is_empty());

    let by_customer = builder().key("customer").open().await.unwrap();
    by_customer.close().await.unwrap();
    let error = builder().key("cents").open().await.unwrap_err();
    assert_error(&error, ErrorKind::Invalid, "`customer`");

    let keys = store.keys_below(&prefix(&queue).into()).await;
    let cursor = keys
        .iter()
        .find(|key| key.filename() == Some("cursor.json"))
        .unwrap();
    let state = &store.get_json(cursor).await["state"];
    assert_eq!(state["key"].as_str(), Some("customer"));
}

#[s3mq_testkit::test]
async fn key_shared_refuses_a_table_that_names_another_key_than_before() {
    let store = &TestStore::embedded().await;
    let keyed_by = |column: &str| metadata(&orders(), &[], json!({ "s3mq.key": column }));
    let mut table = Foreign::new(store, keyed_by("customer")).await;
    let queue = table.queue().await;
    let builder = || {
        queue
            .subscription("s")
            .subscription_type(SubscriptionType::KeyShared)
    };
    builder().open().await.unwrap().close().await.unwrap();
    table.commit(&[keyed_by("cents")]).await;
    let error = builder().open().await.unwrap_err();
    assert!(
        error.to_string().contains("`cents`, not `customer`"),
        "{error}"
    );
}

#[s3mq_testkit::test]
async fn a_standby_gets_the_key_that_the_subscription_got_meanwhile() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    let queue = table.queue().await;
    let builder = || {
        queue
            .subscription("s")
            .subscription_type(SubscriptionType::Failover)
    };
    let first = builder().open().await.unwrap();

    // The standby reads the subscription without a key, and then isn't polled until the
    // subscription has a key.
    let mut standby = std::pin::pin!(builder().open());
    let opened = tokio::time::timeout(Duration::from_millis(300), &mut standby).await;
    assert!(opened.is_err());

    first.close().await.unwrap();
    let by_customer = builder().key("customer").open().await.unwrap();
    by_customer.close().await.unwrap();
    table.add(&orders(), [order(1)]).await;

    assert_eq!(next(&mut standby.await.unwrap()).await.key(), Some("c1"));
}

#[s3mq_testkit::test]
async fn a_dead_letter_has_the_json_and_the_key_of_its_row() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), (0..3).map(order)).await;
    let queue = table.queue().await;
    let builder = queue
        .subscription("s")
        .key("customer")
        .max_redeliveries(1)
        .nack_delay(Duration::ZERO);
    let mut subscription = builder.open().await.unwrap();

    let batch = subscription.receive_batch(10).await.unwrap();
    let rows = batch.rows().unwrap();
    assert_eq!(
        rows["cents"].as_primitive::<Int64Type>().values(),
        &[0, 1, 2]
    );

    batch.nack_rows([1]).unwrap();
    batch.ack();
    let again = next(&mut subscription).await;
    assert_eq!(
        again.row(),
        Some(s3mq_queue::rows::Value::from_row(&rows, 1))
    );
    assert_eq!(again.redeliveries(), 1);

    again.nack();
    let mut dead_letters = queue
        .dead_letters()
        .unwrap()
        .consumer()
        .open()
        .await
        .unwrap();
    let dead = tokio::select! {
        biased;
        dead = next_batch(&mut dead_letters) => dead,
        message = subscription.receive() => panic!("{message:?}"),
    };
    assert_eq!(lines(&dead), [&*order(1)]);
    assert_eq!(dead.keys().collect::<Vec<_>>(), [Some("c1")]);
}

#[s3mq_testkit::test]
async fn a_run_of_large_rows_is_buried_whole_and_in_order() {
    let store = &TestStore::embedded().await;
    let customer = "x".repeat(400_000);
    let rows: Vec<_> = (0..5)
        .map(|cents| format!(r#"{{"customer":"{customer}","cents":{cents}}}"#))
        .collect();
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), &rows).await;
    let queue = table.queue().await;

    let mut subscription = queue.subscription("s").open().await.unwrap();
    subscription
        .receive_batch(10)
        .await
        .unwrap()
        .bury("too large");
    subscription.close().await.unwrap();

    let dead_letters = queue.dead_letters().unwrap();
    let mut consumer = dead_letters.consumer().open().await.unwrap();
    let dead = next_batch(&mut consumer).await;
    // `assert_eq!` would print megabytes.
    assert!(lines(&dead) == rows, "{} dead letters", dead.len());
}

#[s3mq_testkit::test]
async fn small_files_of_large_rows_come_in_parts() {
    const LIMIT: usize = 1 << 20;
    let store = &TestStore::embedded().await;
    let large = "x".repeat(10_000);
    let texts = json!({ "type": "array", "elementType": "string", "containsNull": true });
    let schema = fields(&[
        ("id", json!("long")),
        ("texts", texts),
        ("part", json!("string")),
    ]);
    let mut rows = RowBuilder::new(&Schema::from_json(schema.to_string()).unwrap());
    for id in 0..600 {
        let row = json!({ "id": id, "texts": [large] });
        rows.push_json(row.to_string().as_bytes()).unwrap();
    }
    let rows = rows.finish().project(&[0, 1]).unwrap();
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..600));
    let only_ids = RecordBatch::try_from_iter([("id", ids)]).unwrap();
    let without_sizes = WriterProperties::builder()
        .set_statistics_enabled(EnabledStatistics::None)
        .build();

    for (case, file, partition) in [
        ("with sizes", file(&rows, WriterProperties::default()), ""),
        ("without sizes", file(&rows, without_sizes), ""),
        (
            "large partition value",
            file(&only_ids, WriterProperties::default()),
            &large,
        ),
    ] {
        assert!(file.len() < LIMIT / 10, "{case}");
        let mut table = Foreign::new(store, metadata(&schema, &["part"], json!({}))).await;
        table.add_file(file, json!({ "part": partition })).await;
        let builder = table.queue().await.consumer().max_inflight_bytes(LIMIT);
        let mut consumer = builder.open().await.unwrap();

        let mut ids = Vec::<i64>::new();
        while ids.len() < 600 {
            let rows = next_batch(&mut consumer).await.rows().unwrap();
            let bytes = s3mq_queue::rows::bytes(&rows, 0..rows.num_rows());
            assert!(bytes <= LIMIT, "{case}: {} rows", rows.num_rows());
            ids.extend(rows["id"].as_primitive::<Int64Type>().values());
        }
        assert_eq!(ids, (0..600).collect::<Vec<_>>(), "{case}");
    }
}

fn with_data(other_columns: &[&str]) -> Value {
    let mut columns = vec![("data", json!("string"))];
    for name in other_columns {
        columns.push((name, json!("long")));
    }
    fields(&columns)
}

#[s3mq_testkit::test]
async fn a_table_with_the_users_columns_beside_data_delivers_rows() {
    let store = &TestStore::embedded().await;
    let row = r#"{"data":"paid","id":7}"#;
    let mut table = Foreign::new(store, plain(&with_data(&["id"]))).await;
    table.add(&with_data(&["id"]), [row]).await;
    let queue = table.queue().await;

    let mut consumer = queue.consumer().open().await.unwrap();
    assert_eq!(lines(&next_batch(&mut consumer).await), [row]);
    let mut of_bytes = queue.consumer().rows(false).open().await.unwrap();
    assert_eq!(lines(&next_batch(&mut of_bytes).await), ["paid"]);

    // A subscription keeps the reading that it began with.
    for (name, rows, expected) in [("whole", None, row), ("bytes", Some(false), "paid")] {
        let mut builder = queue.subscription(name);
        if let Some(rows) = rows {
            builder = builder.rows(rows);
        }
        builder.open().await.unwrap().close().await.unwrap();
        let mut subscription = queue.subscription(name).open().await.unwrap();
        assert_eq!(take(&mut subscription, 1).await, [expected]);
    }
}

#[s3mq_testkit::test]
async fn a_subscription_that_is_older_than_its_table_delivers_rows_too() {
    let store = &TestStore::embedded().await;
    let queue = open_new_queue(store, "later").await;
    let early = queue.subscription("billing").open().await.unwrap();
    early.close().await.unwrap();

    let row = r#"{"data":"paid","id":7}"#;
    let mut table = Foreign::create(store, queue.clone(), plain(&with_data(&["id"]))).await;
    table.add(&with_data(&["id"]), [row]).await;

    let mut subscription = queue.subscription("billing").open().await.unwrap();
    assert_eq!(take(&mut subscription, 1).await, [row]);
}

#[s3mq_testkit::test]
async fn a_table_of_pathway_delivers_bytes() {
    let store = &TestStore::embedded().await;
    let schema = with_data(&["time", "diff"]);
    let mut table = Foreign::new(store, plain(&schema)).await;
    let row = r#"{"data":"paid","time":1,"diff":1}"#;
    table.add(&schema, [row]).await;

    let mut consumer = table.queue().await.consumer().open().await.unwrap();

    assert_eq!(lines(&next_batch(&mut consumer).await), ["paid"]);
}

#[s3mq_testkit::test]
async fn invalid_text_in_a_column_of_json_is_delivered_as_a_string() {
    let store = &TestStore::embedded().await;
    let text = fields(&[("details", json!("string"))]);
    let mut of_json = text.clone();
    of_json["fields"][0]["metadata"] = json!({ "s3mq.json": "true" });
    let mut table = Foreign::new(store, plain(&of_json)).await;
    let stored = [r#"{"details":"[1,\n 2]"}"#, r#"{"details":"[1,"}"#];
    table.add(&text, stored).await;

    let mut consumer = table.queue().await.consumer().open().await.unwrap();

    let expected = [r#"{"details":[1, 2]}"#, r#"{"details":"[1,"}"#];
    assert_eq!(lines(&next_batch(&mut consumer).await), expected);
}
