//! Calls for a single message take fast paths, which must change nothing that a program can see.

use super::*;

/// Acknowledges a message after a short wait, and returns the time of the acknowledgement. The wait
/// ends before a waiting consumer would wake up by itself.
async fn ack_soon(message: Message) -> Instant {
    sleep(SECOND / 20).await;
    message.ack();
    Instant::now()
}

#[test]
fn an_acknowledgement_wakes_a_consumer_that_waits_for_its_key() {
    with_queue(0, async |queue, _| {
        send(&queue, &["ann.1", "ann.2"]).await;
        let mut handler = subscription(&queue, Exclusive).open().await.unwrap();
        expect(&mut handler, "ann.1").await.nack_after(SECOND);
        let acknowledged = tokio::spawn(ack_soon(expect(&mut handler, "ann.1").await));
        expect(&mut handler, "ann.2").await.ack();
        assert_eq!(Instant::now(), acknowledged.await.unwrap());
    });
}

#[test]
fn an_acknowledgement_wakes_a_consumer_that_waits_for_it() {
    with_queue(0, async |queue, _| {
        send(&queue, &["dropped", "slow"]).await;
        let builder = subscription(&queue, Exclusive)
            .max_redeliveries(1)
            .nack_delay(Duration::ZERO);
        let mut handler = builder.open().await.unwrap();
        let dropped = expect(&mut handler, "dropped").await;
        let slow = expect(&mut handler, "slow").await;

        drop(dropped);
        let acknowledged = tokio::spawn(ack_soon(slow));

        // A last attempt is made alone.
        expect(&mut handler, "dropped").await.ack();
        assert_eq!(Instant::now(), acknowledged.await.unwrap());
    });
}

#[test]
fn single_calls_and_batches_of_a_consumer_follow_one_another() {
    with_queue(0, async |queue, _| {
        send(&queue, &["ann.0", "bob.1", "2", "3", "4"]).await;
        let mut consumer = queue.consumer().open().await.unwrap();

        assert_eq!(text(&consumer.receive().await.unwrap()), "ann.0");
        let second = consumer.receive().await.unwrap();
        assert_eq!(text(&second), "bob.1");
        assert_eq!(second.key(), Some("bob"));
        assert_eq!(second.position().message, 1);

        assert!(
            consumer
                .receive_batch(2)
                .await
                .unwrap()
                .data()
                .eq([b"2", b"3"])
        );

        let last = consumer
            .receive_timeout(Duration::ZERO)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(text(&last), "4");
        assert_eq!(last.key(), None);
        assert_eq!(last.position().message, 4);

        assert!(consumer.receive_timeout(SECOND).await.unwrap().is_none());
        assert_eq!(consumer.metrics().delivered, 5);
    });
}
