//! A message that fails keeps its place among the messages of its key.

use super::*;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Each message has its first letter as its key.
async fn queue_of(store: &TestStore, texts: &[&str]) -> Queue {
    let queue = new_queue(store, "order");
    let producer = queue.producer().open().await.unwrap();
    for text in texts {
        producer.send_keyed(&text[..1], text).await.unwrap();
    }
    producer.close().await.unwrap();
    queue
}

async fn take(subscription: &mut QueueSubscription, count: usize) -> Vec<String> {
    let mut texts = Vec::new();
    for _ in 0..count {
        let message = in_time(subscription.receive()).await.unwrap();
        texts.push(utf8(message.data()));
        message.ack();
    }
    texts
}

#[s3mq_testkit::test]
async fn a_plain_nack_holds_its_key_unless_the_subscription_is_shared() {
    let store = TestStore::embedded().await;
    let queue = queue_of(&store, &["a1", "a2", "b1", "a3"]).await;
    for (kind, expected) in [
        (SubscriptionType::Exclusive, ["b1", "a1", "a2", "a3"]),
        (SubscriptionType::Failover, ["b1", "a1", "a2", "a3"]),
        (SubscriptionType::Shared, ["a2", "b1", "a3", "a1"]),
    ] {
        let builder = queue.subscription(&kind.to_string());
        let mut subscription = builder.subscription_type(kind).open().await.unwrap();

        subscription.receive().await.unwrap().nack();

        assert_eq!(take(&mut subscription, 4).await, expected, "{kind}");
    }
}

#[s3mq_testkit::test]
async fn an_ack_timeout_holds_its_key_until_the_retry_is_acknowledged() {
    let store = TestStore::embedded().await;
    let queue = queue_of(&store, &["a1", "a2", "b1"]).await;
    let builder = queue.subscription("billing").ack_timeout(RETRY_AFTER);
    let mut subscription = builder.open().await.unwrap();

    let _slow = subscription.receive().await.unwrap();
    sleep(RETRY_AFTER * 2).await;
    let mut passed = Vec::new();
    for _ in 0..2 {
        passed.push(subscription.receive().await.unwrap());
    }

    let mut texts: Vec<_> = passed.iter().map(|message| utf8(message.data())).collect();
    texts.sort();
    assert_eq!(texts, ["a1", "b1"]);
    let early = timeout(RETRY_AFTER / 2, subscription.receive()).await;
    assert!(early.is_err(), "{early:?}");
    for message in &passed {
        message.ack();
    }
    assert_eq!(take(&mut subscription, 1).await, ["a2"]);
}
