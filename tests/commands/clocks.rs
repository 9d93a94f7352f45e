//! Clocks that disagree: what they make impossible is counted, never hidden.

use serde_json::Value;

use crate::support::store::Store;

/// Sends 300 test messages that are due this many microseconds from now, and consumes them.
fn consume_messages_due_in(us: i64) -> Value {
    let store = Store::start();
    let due_us = s3mq_clock::wall_us() + us;
    let message = format!("{}.{:06}", due_us / 1_000_000, due_us % 1_000_000).into_bytes();

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let queue = store.queue("clocks").await;
        let producer = queue.producer().id(0).open().await.unwrap();
        for _ in 0..300 {
            producer.send(&message).await.unwrap();
        }
        producer.close().await.unwrap();
    });

    let consumer = store
        .s3mq("consumer --start earliest --lake-path clocks")
        .run();
    consumer.exits(0).event("consumed")
}

#[test]
fn messages_that_seem_to_come_before_they_were_due_are_counted_apart() {
    // If the producer's clock is an hour ahead, every message seems to arrive before it was due.
    let consumed = consume_messages_due_in(3_600_000_000);
    assert_eq!(consumed["received"], 300);
    assert_eq!(consumed["negative_latencies"], 300);
    assert_eq!(consumed["latency"], Value::Null);

    // With a correct clock, no message arrives early.
    let consumed = consume_messages_due_in(0);
    assert_eq!(consumed["negative_latencies"], 0);
    assert_eq!(consumed["latency"]["count"], 300);
}

#[test]
fn a_log_in_a_file_has_no_colours() {
    let store = Store::start();
    let producer = store
        .s3mq("producer --lake-path plain --rate max --messages 1")
        .env("RUST_LOG", "debug")
        .run();
    producer.exits(0);
    producer.check(producer.stderr.contains(" DEBUG "), "it has a log");
    producer.check(!producer.stderr.contains('\x1b'), "it is coloured");
}
