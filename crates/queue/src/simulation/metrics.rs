//! What producers and consumers say about themselves, on the paused clock.

use super::handlers::{expect, queue, send, with_queue};
use super::*;
use crate::{ConsumerMetrics, WaitReason, prometheus_text};

/// How long a consumer has waited for this reason, rounded to seconds.
fn seconds(metrics: &ConsumerMetrics, reason: WaitReason) -> f64 {
    metrics.waited[&reason].as_secs_f64().round()
}

/// The value of the only sample on a Prometheus page that has this name, and whose labels end in
/// `labels`.
#[track_caller]
fn value(page: &str, name: &str, labels: &str) -> f64 {
    let start = format!("{name}{{");
    let end_of_labels = format!("{labels}}} ");
    let lines: Vec<_> = page
        .lines()
        .filter(|line| line.starts_with(&start) && line.contains(&end_of_labels))
        .collect();
    let [line] = lines[..] else {
        panic!("not one {name} with {labels}:\n{page}")
    };
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

#[test]
fn a_subscription_counts_without_a_request() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &["first"]).await;
        sleep(100 * SECOND).await;
        send(&queue, &["second", "third", "fourth"]).await;
        let mut handler = queue
            .subscription("s")
            .nack_delay(20 * SECOND)
            .open()
            .await
            .unwrap();

        let first = expect(&mut handler, "first").await;
        let second = expect(&mut handler, "second").await;
        let third = expect(&mut handler, "third").await;
        expect(&mut handler, "fourth").await.ack();
        second.nack();
        third.bury("bad");
        sleep(7 * SECOND).await;

        let requests = bucket.lock().requests.len();
        let busy = handler.metrics();
        assert_eq!(bucket.lock().requests.len(), requests);
        assert_eq!(busy.delivered, 4);
        assert_eq!(busy.acknowledged, 2);
        assert_eq!(busy.refused, 1);
        assert_eq!(busy.buried, 1);
        assert_eq!(busy.unacknowledged, 2);
        assert_eq!(busy.awaiting_redelivery, 1);
        assert_eq!(busy.permits, 0);
        assert_eq!(busy.waiting_for, None);
        assert_eq!(busy.oldest_unacknowledged.unwrap().as_secs(), 107);
        assert_eq!(busy.lag.as_secs(), 7);
        assert_eq!(seconds(&busy, WaitReason::Permits), 7.0);

        first.ack();
        let control = handler.control();
        let (second, idle) = tokio::join!(
            handler.receive_batch(5),
            sleep(10 * SECOND).map(|()| control.metrics())
        );
        assert_eq!(idle.permits, 5);
        assert_eq!(idle.waiting_for, Some(WaitReason::Keys));
        assert_eq!(seconds(&idle, WaitReason::Keys), 10.0);
        assert_eq!(seconds(&idle, WaitReason::Permits), 7.0);
        assert_eq!(idle.oldest_unacknowledged.unwrap().as_secs(), 17);

        second.unwrap().ack();
        let done = handler.metrics();
        assert_eq!(done.delivered, 5);
        assert_eq!(done.redelivered, 1);
        assert_eq!(done.oldest_unacknowledged, None);
    });
}

#[test]
fn a_backoff_is_not_a_lack_of_messages() {
    for messages in [&["ann.1", "ann.2"][..], &["keyless"]] {
        with_queue(0, async |queue, _| {
            send(&queue, messages).await;
            let mut handler = queue.subscription("s").open().await.unwrap();
            expect(&mut handler, messages[0])
                .await
                .nack_after(20 * SECOND);

            let control = handler.control();
            let (again, held) = tokio::join!(
                handler.receive(),
                sleep(10 * SECOND).map(|()| control.metrics())
            );
            assert_eq!(held.waiting_for, Some(WaitReason::Keys));
            assert_eq!(held.lag.as_secs(), 10);
            assert_eq!(seconds(&held, WaitReason::Keys), 10.0);
            assert_eq!(seconds(&held, WaitReason::Data), 0.0);

            again.unwrap().ack();
            while let Some(message) = handler.receive_timeout(5 * SECOND).await.unwrap() {
                message.ack();
            }
            let idle = handler.metrics();
            assert_eq!(seconds(&idle, WaitReason::Data), 5.0);
            assert_eq!(idle.lag, Duration::ZERO);
        });
    }
}

#[test]
fn the_oldest_message_keeps_its_age_while_many_files_pass() {
    with_queue(0, async |queue, _| {
        let producer = queue
            .producer()
            .commit_interval(Duration::ZERO)
            .open()
            .await
            .unwrap();
        let mut handler = queue
            .subscription("s")
            .subscription_type(KeyShared)
            .open()
            .await
            .unwrap();
        producer.send("kept").await.unwrap().await.unwrap();
        let since = Instant::now();
        let _kept = expect(&mut handler, "kept").await;

        for number in 0..70 {
            sleep(SECOND).await;
            producer
                .send_keyed(&number.to_string(), "done")
                .await
                .unwrap();
            expect(&mut handler, "done").await.ack();
        }

        let age = handler.metrics().oldest_unacknowledged.unwrap();
        assert!(age.abs_diff(since.elapsed()) < SECOND / 2, "{age:?}");
    });
}

#[test]
fn a_consumer_says_that_it_waits_for_its_table() {
    with_queue(0, async |queue, _| {
        let mut consumer = queue.consumer().open().await.unwrap();
        let control = consumer.control();

        let watching = async {
            sleep(9 * SECOND).await;
            let waiting = control.metrics();
            send(&queue, &["a", "b"]).await;
            waiting
        };
        let (received, waiting) = tokio::join!(consumer.receive(), watching);

        assert!(!waiting.has_table);
        assert_eq!(waiting.permits, 1);
        assert_eq!(waiting.waiting_for, Some(WaitReason::Data));
        assert_eq!(seconds(&waiting, WaitReason::Data), 9.0);
        assert_eq!(received.unwrap().data(), &b"a"[..]);

        sleep(30 * SECOND).await;
        let busy = consumer.metrics();
        assert!(busy.has_table);
        assert_eq!(busy.delivered, 1);
        assert_eq!(busy.permits, 0);
        assert_eq!(seconds(&busy, WaitReason::Permits), 30.0, "{busy:?}");
        assert!(busy.lag >= 30 * SECOND, "{busy:?}");
    });
}

#[test]
fn a_consumer_lags_until_it_has_seen_the_end_of_the_log() {
    with_queue(0, async |queue, bucket| {
        let mut consumer = queue
            .consumer()
            .poll_interval(5 * SECOND)
            .open()
            .await
            .unwrap();
        let mut handler = queue
            .subscription("s")
            .poll_interval(5 * SECOND)
            .open()
            .await
            .unwrap();
        sleep(SECOND).await;
        send(&queue, &["a"]).await;
        send(&queue, &["b"]).await;
        bucket.lock().outage = Some((503, "ServiceUnavailable", Of::ReadsOfKey("00002.json")));

        for (wanted, is_behind) in [("a", true), ("b", false)] {
            assert_eq!(consumer.receive().await.unwrap().data(), wanted.as_bytes());
            expect(&mut handler, wanted).await.ack();
            let (plain, subscribed) = tokio::join!(
                consumer.receive_timeout(10 * SECOND),
                handler.receive_timeout(10 * SECOND)
            );
            assert!(plain.unwrap().is_none());
            assert!(subscribed.unwrap().is_none());

            for lag in [consumer.metrics().lag, handler.metrics().lag] {
                if is_behind {
                    assert!(lag >= 10 * SECOND, "{lag:?} after {wanted}");
                } else {
                    assert!(lag.is_zero(), "{lag:?} after {wanted}");
                }
            }

            bucket.lock().outage = None;
        }
    });
}

#[test]
fn totals_on_a_page_outlive_their_producers() {
    with_queue(0, async |orders, bucket| {
        send(&orders, &["a", "b"]).await;
        let other = queue(&bucket).await;
        let producers = [
            orders.producer().open().await.unwrap(),
            other.producer().open().await.unwrap(),
        ];
        for producer in &producers {
            producer.send("c").await.unwrap();
        }

        let page = prometheus_text([&orders, &other, &orders.dead_letters().unwrap()]);
        assert_eq!(
            value(&page, "s3mq_messages_total", "role=\"producer\""),
            4.0
        );
        assert_eq!(value(&page, "s3mq_producer_pending", ""), 2.0);

        bucket.lock().denied = Some("t/");
        producers[0].close().await.unwrap_err();
        let failed = producers[0].metrics();
        assert_eq!(failed.sent, 1);
        assert_eq!(failed.pending, 0);
        assert_eq!(failed.failed, 1);

        drop(producers);
        let page = prometheus_text([&orders]);
        assert_eq!(value(&page, "s3mq_producer_failed_total", ""), 1.0);
    });
}

#[test]
fn the_alerts_of_the_manual_work_on_a_page() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &["a", "b", "c"]).await;
        let mut billing = queue.subscription("billing").open().await.unwrap();
        let _idle = queue.subscription("idle").open().await.unwrap();
        let of_billing = |name| value(&prometheus_text([&queue]), name, "subscription=\"billing\"");
        assert!(!prometheus_text([&queue]).contains("s3mq_subscription_backlog"));

        expect(&mut billing, "a").await.bury("bad");
        sleep(6 * SECOND).await;
        assert_eq!(of_billing("s3mq_subscription_dead_lettered_total"), 1.0);
        assert_eq!(of_billing("s3mq_subscription_backlog"), 2.0);
        let page = prometheus_text([&queue]);
        let idle_backlog = value(&page, "s3mq_subscription_backlog", "subscription=\"idle\"");
        assert_eq!(idle_backlog, 3.0);
        let page = prometheus_text([&queue]);
        assert_eq!(value(&page, "s3mq_store_answering", ""), 1.0);

        bucket.lock().outage = Some((503, "ServiceUnavailable", Of::All));
        sleep(5 * SECOND).await;
        let received = billing.receive_timeout(20 * SECOND).await.unwrap();
        assert!(received.is_none());

        let page = prometheus_text([&queue]);
        let lease = value(
            &page,
            "s3mq_subscription_waited_seconds_total",
            "subscription=\"billing\",reason=\"lease\"",
        );
        assert_eq!(lease.round(), 20.0);
        assert_eq!(value(&page, "s3mq_store_answering", ""), 0.0);
        assert!(
            value(&page, "s3mq_store_unanswered_seconds_total", "") > 20.0,
            "{page}"
        );
    });
}

#[test]
fn counting_the_backlog_lists_no_members() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &["first", "second"]).await;
        let builder = queue
            .subscription("s")
            .subscription_type(Shared)
            .lease(600 * SECOND);
        let _member = builder.clone().open().await.unwrap();
        sleep(5 * SECOND).await;

        bucket.lock().requests.clear();
        assert!(!prometheus_text([&queue]).contains("s3mq_subscription_backlog"));
        sleep(30 * SECOND).await;

        let page = prometheus_text([&queue]);
        assert_eq!(value(&page, "s3mq_subscription_backlog", ""), 2.0);
        let lists_members = |request: &&String| request.contains("%2Fmembers%2F");
        assert_eq!(bucket.lock().requests.iter().find(lists_members), None);

        let _without_slots = builder.open().await.unwrap();
        assert_eq!(queue.statistics("s").await.unwrap().consumers, 2);
    });
}
