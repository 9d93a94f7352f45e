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
        expect(&mut handler, "second").await.nack();
        expect(&mut handler, "third").await.bury("bad");
        expect(&mut handler, "fourth").await.ack();
        sleep(7 * SECOND).await;
        let requests = bucket.lock().requests.len();
        let busy = handler.metrics();
        assert_eq!(bucket.lock().requests.len(), requests);
        assert_eq!(
            [busy.delivered, busy.acknowledged, busy.refused, busy.buried],
            [4, 2, 1, 1]
        );
        assert_eq!(
            (
                busy.unacknowledged,
                busy.awaiting_redelivery,
                busy.permits,
                busy.waiting_for
            ),
            (2, 1, 0, None)
        );
        assert_eq!(
            (
                busy.oldest_unacknowledged.unwrap().as_secs(),
                busy.lag.as_secs()
            ),
            (107, 7)
        );
        assert_eq!(seconds(&busy, WaitReason::Permits), 7.0);

        first.ack();
        let control = handler.control();
        let (second, idle) = tokio::join!(
            handler.receive_batch(5),
            sleep(10 * SECOND).map(|()| control.metrics())
        );
        assert_eq!(
            (idle.permits, idle.waiting_for, idle.lag),
            (5, Some(WaitReason::Data), Duration::ZERO)
        );
        assert_eq!(
            (
                seconds(&idle, WaitReason::Data),
                seconds(&idle, WaitReason::Permits)
            ),
            (10.0, 7.0)
        );
        assert_eq!(idle.oldest_unacknowledged.unwrap().as_secs(), 17);
        second.unwrap().ack();
        let done = handler.metrics();
        assert_eq!(
            (done.delivered, done.redelivered, done.oldest_unacknowledged),
            (5, 1, None)
        );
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
            assert_eq!(
                (held.waiting_for, held.lag.as_secs()),
                (Some(WaitReason::Keys), 10)
            );
            assert_eq!(
                (
                    seconds(&held, WaitReason::Keys),
                    seconds(&held, WaitReason::Data)
                ),
                (10.0, 0.0)
            );
            again.unwrap().ack();
            while let Some(message) = handler.receive_timeout(5 * SECOND).await.unwrap() {
                message.ack();
            }
            let idle = handler.metrics();
            assert_eq!(
                (seconds(&idle, WaitReason::Data), idle.lag),
                (5.0, Duration::ZERO)
            );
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
        let (since, _kept) = (Instant::now(), expect(&mut handler, "kept").await);
        for number in 0..70 {
            sleep(SECOND).await;
            producer
                .send_keyed(&number.to_string(), "done")
                .await
                .unwrap();
            expect(&mut handler, "done").await.ack();
        }
        assert!(
            handler
                .metrics()
                .oldest_unacknowledged
                .unwrap()
                .abs_diff(since.elapsed())
                < SECOND / 2
        );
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
        assert_eq!(
            (waiting.has_table, waiting.permits, waiting.waiting_for),
            (false, 1, Some(WaitReason::Data))
        );
        assert_eq!(
            (
                seconds(&waiting, WaitReason::Data),
                received.unwrap().data()
            ),
            (9.0, &b"a"[..])
        );
        sleep(30 * SECOND).await;
        let busy = consumer.metrics();
        assert_eq!((busy.has_table, busy.delivered, busy.permits), (true, 1, 0));
        assert!(
            seconds(&busy, WaitReason::Permits) == 30.0 && busy.lag >= 30 * SECOND,
            "{busy:?}"
        );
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
            assert!(plain.unwrap().is_none() && subscribed.unwrap().is_none());
            for lag in [consumer.metrics().lag, handler.metrics().lag] {
                assert!(
                    if is_behind {
                        lag >= 10 * SECOND
                    } else {
                        lag.is_zero()
                    },
                    "{lag:?} after {wanted}"
                );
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
        assert_eq!((failed.sent, failed.pending, failed.failed), (1, 0, 1));
        drop(producers);
        assert_eq!(
            value(
                &prometheus_text([&orders]),
                "s3mq_producer_failed_total",
                ""
            ),
            1.0
        );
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
        assert_eq!(
            value(
                &prometheus_text([&queue]),
                "s3mq_subscription_backlog",
                "subscription=\"idle\""
            ),
            3.0
        );
        assert_eq!(
            value(&prometheus_text([&queue]), "s3mq_store_answering", ""),
            1.0
        );

        bucket.lock().outage = Some((503, "ServiceUnavailable", Of::All));
        sleep(5 * SECOND).await;
        assert!(
            billing
                .receive_timeout(20 * SECOND)
                .await
                .unwrap()
                .is_none()
        );
        let page = prometheus_text([&queue]);
        let lease = value(
            &page,
            "s3mq_subscription_waited_seconds",
            "subscription=\"billing\",reason=\"lease\"",
        );
        assert_eq!(
            (lease.round(), value(&page, "s3mq_store_answering", "")),
            (20.0, 0.0)
        );
        assert!(
            value(&page, "s3mq_store_unanswered_seconds", "") > 20.0,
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
        assert_eq!(
            value(&prometheus_text([&queue]), "s3mq_subscription_backlog", ""),
            2.0
        );
        assert_eq!(
            bucket
                .lock()
                .requests
                .iter()
                .find(|request| request.contains("%2Fmembers%2F")),
            None
        );

        let _without_slots = builder.open().await.unwrap();
        assert_eq!(queue.statistics("s").await.unwrap().consumers, 2);
    });
}
