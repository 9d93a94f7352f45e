//! A crash, a refusal or a hand-over costs requests for the messages concerned, and not for the backlog.

use super::*;

const TYPES: [SubscriptionType; 3] = [Failover, Shared, KeyShared];

/// So many messages with 100 keys.
fn numbered(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{}.{number}", number % 100)).collect()
}

/// How many requests had this text, since the last call.
fn requests(bucket: &Mutex<Bucket>, text: &str) -> usize {
    bucket.lock().requests.drain(..).filter(|request| request.contains(text)).count()
}

const SAVE: &str = "PUT /s3mq/t/_s3mq/subscriptions/";

#[test]
fn a_crash_does_not_cost_a_put_for_each_message_of_the_backlog() {
    for subscription_type in TYPES {
        with_queue(0, async |queue, bucket| {
            send(&queue, &["first"]).await;
            let builder = subscription(&queue, subscription_type).max_redeliveries(5);
            let mut killed = builder.clone().open().await.unwrap();
            expect(&mut killed, "first").await.ack();
            killed.flush().await.unwrap();
            drop(killed);
            let backlog = numbered(2_500);
            for file in backlog.chunks(250) {
                send(&queue, file).await;
            }
            let mut next = builder.open().await.unwrap();
            expect(&mut next, &backlog[0]).await.ack();
            requests(&bucket, SAVE);
            for wanted in &backlog[1..] {
                expect(&mut next, wanted).await.ack();
            }
            assert_eq!(requests(&bucket, SAVE), 2, "{subscription_type:?}: one for each further thousand");
        });
    }
}

#[test]
fn crashes_cost_nothing_beyond_what_a_consumer_handles_in_a_lease() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &numbered(300)).await;
        let builder = subscription(&queue, Failover).max_redeliveries(5);
        for _ in 0..2 {
            builder.clone().open().await.unwrap().receive().await.unwrap().ack();
        }
        let mut next = builder.open().await.unwrap();
        for _ in 0..4 {
            next.receive().await.unwrap().ack();
            sleep(SECOND).await;
        }
        next.receive().await.unwrap().ack();
        requests(&bucket, SAVE);
        for _ in 5..300 {
            next.receive().await.unwrap().ack();
        }
        assert_eq!(requests(&bucket, SAVE), 0);
    });
}

#[test]
fn a_message_that_crashes_each_consumer_becomes_a_dead_letter_alone() {
    for (subscription_type, limit, bad, max, expected_crashes) in [
        (Failover, 3, 1_020, 1, 4),
        (Failover, 5, 20, 7, 6),
        (KeyShared, 3, 20, 1, 4),
        (Shared, 3, 20, 1_000, 4),
        (Failover, 2, 0, 1, 3),
        // Two crashes narrow it down, the third finds it, and it has its last attempt.
        (Failover, 1, 20, 1, 4),
        (Failover, 0, 20, 1, 4),
    ] {
        with_queue(0, async |queue, _| {
            let all = numbered(bad + 10);
            send(&queue, &all).await;
            let (mut crashes, mut handled) = (0, BTreeSet::new());
            'restart: while crashes <= expected_crashes {
                let mut handler =
                    subscription(&queue, subscription_type).max_redeliveries(limit).open().await.unwrap();
                while let Ok(batch) =
                    timeout(10 * SECOND, handler.receive_batch(max)).await.map(Result::unwrap)
                {
                    if batch.data().any(|data| data == all[bad].as_bytes()) {
                        crashes += 1;
                        continue 'restart;
                    }
                    handled.extend(batch.positions());
                    batch.ack();
                }
                break;
            }
            let dead: Vec<_> = dead_letters(&queue).await.into_iter().map(|(text, _)| text).collect();
            let expected = (expected_crashes, &all[bad..=bad], all.len() - 1);
            assert_eq!(
                (crashes, &dead[..], handled.len()),
                expected,
                "{subscription_type:?}, a limit of {limit}"
            );
        });
    }
}
