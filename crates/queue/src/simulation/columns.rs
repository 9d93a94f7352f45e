//! Columns that are added beside running producers, on the paused clock.

use futures::future::join_all;
use serde_json::{Value, json};

use super::handlers::with_queue;
use super::*;
use crate::{ProducerBuilder, Queue, Schema};

/// The JSON of a schema with one nullable column of this name.
fn column(name: &str) -> String {
    let field = json!({ "name": name, "type": "long", "nullable": true, "metadata": {} });
    json!({ "type": "struct", "fields": [field] }).to_string()
}

/// A producer that adds the column of this name to the table.
fn adding(queue: &Queue, name: &str) -> ProducerBuilder {
    queue
        .producer()
        .schema(Schema::from_json(column(name)).unwrap())
        .add_columns(true)
}

/// The names of the fields that aren't null in the first rows.
async fn filled(queue: &Queue, rows: usize) -> Vec<String> {
    let mut consumer = queue.consumer().open().await.unwrap();
    let mut names = Vec::new();
    for _ in 0..rows {
        let message = timeout(60 * SECOND, consumer.receive())
            .await
            .unwrap()
            .unwrap();
        let row: serde_json::Map<String, Value> = serde_json::from_slice(message.data()).unwrap();
        for (name, value) in row {
            if !value.is_null() {
                names.push(name);
            }
        }
    }
    names
}

#[test]
fn no_column_is_lost_when_producers_add_theirs_at_once() {
    for seed in 0..4 {
        with_queue(seed, async |queue, _| {
            let names = ["a", "b", "b", "c", "d"];
            let produce = async |name: &str| {
                let producer = adding(&queue, name)
                    .group_commit(seed % 2 == 1)
                    .open()
                    .await
                    .unwrap();
                producer.send(json!({ name: 1 }).to_string()).await.unwrap();
                producer.close().await.unwrap();
            };
            join_all(names.map(produce)).await;
            let mut found = filled(&queue, names.len()).await;
            found.sort();
            assert_eq!(found, names);
        });
    }
}

#[test]
fn a_running_producer_takes_added_columns_and_keeps_its_order() {
    for is_in_group in [false, true] {
        with_queue(0, async |queue, _| {
            let producer = adding(&queue, "a")
                .group_commit(is_in_group)
                .open()
                .await
                .unwrap();

            for name in ["b", "c"] {
                let row = json!({ name: 1 }).to_string();
                producer.send(&row).await.unwrap_err();

                adding(&queue, name)
                    .open()
                    .await
                    .unwrap()
                    .close()
                    .await
                    .unwrap();

                producer.send(r#"{"a":1}"#).await.unwrap();
                producer
                    .send_all([(None, &br#"{"a":1}"#[..]), (None, row.as_bytes())])
                    .await
                    .unwrap();
                sleep(100 * SECOND).await;
            }
            producer.close().await.unwrap();

            assert_eq!(filled(&queue, 6).await, ["a", "a", "b", "a", "a", "c"]);
        });
    }
}

#[test]
fn a_stream_of_bad_rows_is_no_stream_of_requests_or_of_waits() {
    with_queue(0, async |queue, bucket| {
        let producer = adding(&queue, "a").open().await.unwrap();
        // Meanwhile the producer asks whether the store is MinIO.
        sleep(SECOND).await;
        for (row, expected) in [(r#"{"a":1.5}"#, 0..=0), (r#"{"b":1}"#, 10..=22)] {
            bucket.lock().requests.clear();
            for _ in 0..1_000 {
                producer.send(row).await.unwrap_err();
                sleep(SECOND / 200).await;
            }
            let requests = bucket.lock().requests.clone();
            assert!(expected.contains(&requests.len()), "{requests:#?}");
        }
        sleep(60 * SECOND).await;
        bucket.lock().outage = Some((503, "ServiceUnavailable", Of::All));
        let since = Instant::now();
        for _ in 0..100 {
            assert_eq!(
                producer.send(r#"{"b":1}"#).await.unwrap_err().row(),
                Some(0)
            );
        }
        assert_eq!(since.elapsed().as_secs(), 5);
    });
}
