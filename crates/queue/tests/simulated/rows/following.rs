//! Following the tables of other writers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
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
        let field = s3mq_queue::arrow_schema::Field::new(
            name,
            s3mq_queue::arrow_schema::DataType::Utf8,
            true,
        );
        let values: ArrayRef = Arc::new(StringArray::from(vec![name]));
        (
            Arc::new(field.with_metadata([("PARQUET:field_id".to_owned(), id.to_string())].into())),
            values,
        )
    };
    let rows = arrow_array::StructArray::from(vec![
        column("col-a", 1),
        column("second", 2),
        column("renamed", 3),
    ]);
    for (mode, expected) in [("name", "col-a"), ("id", "second")] {
        let properties = json!({ "delta.columnMapping.mode": mode });
        let mut table = Foreign::new(store, metadata(&schema, &["part"], properties)).await;
        table
            .add_file(
                file(&(&rows).into(), WriterProperties::default()),
                json!({ "col-p": "-5" }),
            )
            .await;
        let mut consumer = table.queue().await.consumer().open().await.unwrap();
        assert_eq!(
            lines(&next_batch(&mut consumer).await),
            [format!(r#"{{"renamed":"{expected}","part":-5}}"#)]
        );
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
    assert_eq!(
        (lines(&batch), batch.keys().collect()),
        (vec![row], vec![None])
    );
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
    for (before, after, key, expected) in [
        (
            plain(&orders()),
            plain(&fields(&[("customer", text()), ("euros", long())])),
            "customer",
            as_written,
        ),
        (
            plain(&orders()),
            plain(&fields(&[("customer", long()), ("cents", long())])),
            "customer",
            as_written,
        ),
        (
            plain(&orders()),
            metadata(&orders(), &["customer"], json!({})),
            "customer",
            as_written,
        ),
        (
            of_orders(),
            mapped(&[("customer", "a", "string"), ("cents", "b", "long")]),
            "customer",
            as_written,
        ),
        (
            of_orders(),
            mapped(&[("who", "customer", "string"), ("cents", "cents", "double")]),
            "who",
            as_written,
        ),
        (
            of_orders(),
            mapped(&[("who", "customer", "string")]),
            "who",
            r#"{"who":"c1"}"#,
        ),
    ] {
        let mut table = Foreign::new(store, before).await;
        table.add(&orders(), [order(1)]).await;
        table.commit(std::slice::from_ref(&after)).await;
        let queue = table.queue().await;
        // With and without the entry that has their schema.
        for start in [StartAt::Earliest, StartAt::Version(1)] {
            let batch =
                next_batch(&mut queue.consumer().start(start).key(key).open().await.unwrap()).await;
            assert_eq!(
                (lines(&batch), batch.keys().collect()),
                (vec![expected], vec![Some("c1")]),
                "{after}"
            );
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
    table
        .add(
            &fields(&[("cents", json!("string"))]),
            [r#"{"cents":"many"}"#],
        )
        .await;
    let error = subscription.receive().await.unwrap_err();
    assert!(
        error.kind() == ErrorKind::Unsupported && error.to_string().contains("`cents`"),
        "{error}"
    );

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
        // The second consumer names neither the type nor the key.
        let builders = [
            queue
                .subscription(&name)
                .subscription_type(kind)
                .key("customer"),
            queue.subscription(&name),
        ];
        for (builder, (count, left)) in builders.into_iter().zip([(13, 17), (17, 0)]) {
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
            assert_eq!(
                queue.statistics(&name).await.unwrap().backlog,
                left,
                "{kind}"
            );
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
    assert_eq!(
        lines(&next_batch(&mut queue.consumer().start(since).open().await.unwrap()).await)[0],
        order(0)
    );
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
    builder()
        .key("customer")
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
    let error = builder().key("cents").open().await.unwrap_err();
    assert!(
        error.kind() == ErrorKind::Invalid && error.to_string().contains("`customer`"),
        "{error}"
    );

    // Released builds would save the cursor without its key. They can't open a cursor that has no
    // `slots`.
    let keys = store.keys_below(&prefix(&queue).into()).await;
    let cursor = keys
        .iter()
        .find(|key| key.filename() == Some("cursor.json"))
        .unwrap();
    let state = &store.get_json(cursor).await["state"];
    assert_eq!(
        (state["key"].as_str(), state.get("slots")),
        (Some("customer"), None)
    );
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
    assert!(
        tokio::time::timeout(Duration::from_millis(300), &mut standby)
            .await
            .is_err()
    );
    first.close().await.unwrap();
    builder()
        .key("customer")
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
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
        (again.row(), again.redeliveries()),
        (Some(s3mq_queue::rows::Value::from_row(&rows, 1)), 1)
    );
    again.nack();
    let mut dead = queue
        .dead_letters()
        .unwrap()
        .consumer()
        .open()
        .await
        .unwrap();
    let dead = tokio::select! {
        dead = next_batch(&mut dead) => dead,
        message = subscription.receive() => panic!("{message:?}"),
    };
    assert_eq!(
        (lines(&dead), dead.keys().collect()),
        (vec![&*order(1)], vec![Some("c1")])
    );
}

#[s3mq_testkit::test]
async fn a_run_of_large_rows_is_buried_whole_and_in_order() {
    let store = &TestStore::embedded().await;
    let rows: Vec<_> = (0..5)
        .map(|cents| {
            format!(
                r#"{{"customer":"{}","cents":{cents}}}"#,
                "x".repeat(400_000)
            )
        })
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
    let dead = next_batch(
        &mut queue
            .dead_letters()
            .unwrap()
            .consumer()
            .open()
            .await
            .unwrap(),
    )
    .await;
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
    let without_sizes = WriterProperties::builder()
        .set_statistics_enabled(EnabledStatistics::None)
        .build();
    for (file, partition) in [
        (file(&rows, WriterProperties::default()), ""),
        (file(&rows, without_sizes), ""),
        (
            file(
                &RecordBatch::try_from_iter([("id", ids)]).unwrap(),
                WriterProperties::default(),
            ),
            &large,
        ),
    ] {
        assert!(file.len() < LIMIT / 10);
        let mut table = Foreign::new(store, metadata(&schema, &["part"], json!({}))).await;
        table.add_file(file, json!({ "part": partition })).await;
        let builder = table.queue().await.consumer().max_inflight_bytes(LIMIT);
        let mut consumer = builder.open().await.unwrap();
        let mut ids = Vec::<i64>::new();
        while ids.len() < 600 {
            let rows = next_batch(&mut consumer).await.rows().unwrap();
            assert!(
                s3mq_queue::rows::bytes(&rows, 0..rows.num_rows()) <= LIMIT,
                "{} rows",
                rows.num_rows()
            );
            ids.extend(rows["id"].as_primitive::<Int64Type>().values());
        }
        assert_eq!(ids, (0..600).collect::<Vec<_>>());
    }
}
