//! `Queue` and what it opens.

use std::pin::pin;
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use s3mq_queue::{
    Error, ErrorKind, Message, Queue, QueueBuilder, QueueSubscription, Remedy, StartAt,
    SubscriptionType,
};
use s3mq_server::Server;
use tokio::task::coop::unconstrained;

use crate::common::TestStore;
use crate::common::objects::{PLAIN_PROTOCOL, put, table};
use crate::common::rows::text;

/// A time that no test reaches.
const NEVER: Duration = Duration::from_secs(3_600);

async fn server() -> Server {
    TestStore::embedded().await.server.unwrap()
}

/// Starts a server with these fault rules.
async fn faulty_server(rules: &str) -> Server {
    TestStore::injecting(rules).await.server.unwrap()
}

fn builder(server: &Server, url: &str) -> QueueBuilder {
    let keys = server.credentials();
    Queue::builder(url).options([
        ("endpoint_url", server.endpoint()),
        ("AWS_ACCESS_KEY_ID", keys.access_key.clone()),
        ("AWS_SECRET_ACCESS_KEY", keys.secret_key.clone()),
    ])
}

pub(crate) async fn queue(server: &Server) -> Queue {
    builder(server, "s3://s3mq/orders").open().await.unwrap()
}

/// Commits the messages together.
async fn send(queue: &Queue, messages: &[&str]) {
    let producer = queue.producer().open().await.unwrap();
    producer
        .send_all(messages.iter().map(|text| (Some("key"), text.as_bytes())))
        .await
        .unwrap();
    producer.close().await.unwrap();
}

async fn next(subscription: &mut QueueSubscription) -> Message {
    subscription
        .receive_timeout(Duration::from_secs(120))
        .await
        .unwrap()
        .expect("a message")
}

/// The kind and the remedy of a call that must have failed.
fn described<T: std::fmt::Debug>(result: Result<T, Error>) -> (ErrorKind, Option<Remedy>) {
    let error = result.unwrap_err();
    (error.kind(), error.remedy())
}

#[s3mq_testkit::test]
async fn messages_of_one_interval_share_a_file_with_and_without_keys() {
    let server = server().await;
    let queue = queue(&server).await;
    let producer = queue
        .producer()
        .commit_interval(NEVER)
        .open()
        .await
        .unwrap();

    let first = producer.send("a").await.unwrap();
    producer.send_keyed("ann", "b").await.unwrap();
    producer.send_keyed("", b"").await.unwrap();
    producer.send("d").await.unwrap();
    assert!(!first.is_committed());
    assert_eq!(producer.pending_messages(), 4);

    producer.flush().await.unwrap();
    assert!(first.is_committed());
    assert_eq!(producer.committed_messages(), 4);

    let mut consumer = queue.consumer().open().await.unwrap();
    let batch = consumer.receive_batch(10).await.unwrap();
    let messages: Vec<_> = batch.into_iter().collect();
    let contents: Vec<_> = messages
        .iter()
        .map(|message| (message.key(), text(message)))
        .collect();
    assert_eq!(
        contents,
        [(None, "a"), (Some("ann"), "b"), (Some(""), ""), (None, "d")]
    );
    for message in &messages {
        assert!(message.commit_time().is_some(), "{message:?}");
    }
    let more = consumer.receive_timeout(Duration::from_millis(1)).await;
    assert!(more.unwrap().is_none());

    producer.close().await.unwrap();
    assert_eq!(
        described(producer.send("late").await),
        (ErrorKind::Closed, None)
    );
}

#[s3mq_testkit::test]
async fn the_interval_commits_without_a_flush() {
    let server = server().await;
    for (interval_ms, is_in_group) in [(0, false), (20, false), (1, true), (20, true)] {
        let builder = queue(&server)
            .await
            .producer()
            .commit_interval(Duration::from_millis(interval_ms));
        let producer = builder.group_commit(is_in_group).open().await.unwrap();
        for sent in 1..=3 {
            producer.send("a").await.unwrap().await.unwrap();
            assert_eq!(producer.committed_messages(), sent);
        }
        producer.close().await.unwrap();
    }
}

#[s3mq_testkit::test]
async fn tasks_that_share_a_producer_keep_their_order_through_full_batches() {
    let server = server().await;
    let queue = queue(&server).await;
    let producer = queue
        .producer()
        .commit_interval(NEVER)
        .max_batch_bytes(20)
        .open()
        .await
        .unwrap();
    let producer = std::sync::Arc::new(producer);

    let tasks = ["0", "1", "2"].map(|key| {
        let producer = producer.clone();
        tokio::spawn(async move {
            for number in 0..100u8 {
                producer.send_keyed(key, [number]).await.unwrap();
            }
        })
    });
    futures::future::try_join_all(tasks).await.unwrap();
    producer.close().await.unwrap();

    // Messages that are kept take no room from later ones.
    let mut consumer = queue.consumer().max_inflight_bytes(1).open().await.unwrap();
    let mut kept = Vec::new();
    while kept.len() < 300 {
        kept.push(consumer.receive().await.unwrap());
    }

    for key in ["0", "1", "2"] {
        let numbers = kept
            .iter()
            .filter(|message| message.key() == Some(key))
            .map(|message| message.data()[0]);
        assert!(numbers.eq(0..100), "{key}");
    }
}

#[s3mq_testkit::test]
async fn a_store_that_commits_nothing_holds_the_sender_up() {
    let server = faulty_server(
        "[[rule]]\nmethod = 'PUT'\nkey = '*/_delta_log/*01.json'\naction = 'status'\nstatus = 503",
    )
    .await;
    let producer = queue(&server)
        .await
        .producer()
        .max_batch_bytes(1)
        .open()
        .await
        .unwrap();

    // The producer takes seven batches: four are in flight, two wait to enter the pipeline, and one
    // is open.
    for _ in 0..7 {
        producer.send("a").await.unwrap();
    }
    let eighth = tokio::time::timeout(Duration::from_millis(200), producer.send("b")).await;

    assert!(eighth.is_err());
    assert_eq!(producer.committed_messages(), 0);
    assert_eq!(producer.pending_messages(), 7);
}

#[s3mq_testkit::test]
async fn a_refused_commit_fails_its_confirmation_and_no_earlier_one() {
    let server = faulty_server(
        "[[rule]]\nmethod = 'PUT'\nkey = '*/_delta_log/*02.json'\naction = 'status'\nstatus = 403",
    )
    .await;
    let producer = queue(&server)
        .await
        .producer()
        .commit_interval(Duration::ZERO)
        .open()
        .await
        .unwrap();
    let first = producer.send("a").await.unwrap();
    first.clone().await.unwrap();

    let error = producer.send("b").await.unwrap().await.unwrap_err();
    assert!(error.to_string().contains("status 403"), "{error}");
    assert!(std::error::Error::source(&error).is_some(), "{error}");

    first.await.unwrap();
    for later in [
        producer.send("c").await.map(drop),
        producer.flush().await,
        producer.close().await,
    ] {
        assert_eq!(later.unwrap_err().to_string(), error.to_string());
    }
    assert_eq!(producer.committed_messages(), 1);
}

#[s3mq_testkit::test]
async fn a_table_without_keys_takes_only_messages_without() {
    let server = server().await;
    let queue = queue(&server).await;
    queue
        .producer()
        .keys(false)
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();

    let refusal = (ErrorKind::Unsupported, Some(Remedy::NoKeys));
    assert_eq!(described(queue.producer().keys(true).open().await), refusal);
    let producer = queue.producer().open().await.unwrap();
    assert_eq!(described(producer.send_keyed("ann", "a").await), refusal);

    // No runtime is needed while there is room.
    producer.send("b").now_or_never().unwrap().unwrap();
    producer.close().await.unwrap();

    let mut consumer = queue.consumer().open().await.unwrap();
    let message = consumer.receive().await.unwrap();
    assert_eq!(text(&message), "b");
}

#[s3mq_testkit::test]
async fn each_type_resumes_after_what_was_acknowledged_and_seeks() {
    use SubscriptionType::*;
    let server = server().await;
    let queue = &queue(&server).await;
    send(queue, &["a", "b", "c"]).await;

    let of_type = |kind: SubscriptionType| async move {
        let name = &kind.to_string();
        let mut subscription = queue
            .subscription(name)
            .subscription_type(kind)
            .open()
            .await
            .unwrap();
        let first = next(&mut subscription).await;
        assert_eq!(first.key(), Some("key"));
        assert_eq!(text(&first), "a");
        assert_eq!(subscription.statistics().await.unwrap().backlog, 3);

        first.ack();
        subscription.flush().await.unwrap();
        assert_eq!(subscription.statistics().await.unwrap().backlog, 2);

        subscription.close().await.unwrap();
        let statistics = queue.statistics(name).await.unwrap();
        assert_eq!(statistics.subscription_type, kind);
        assert_eq!(statistics.backlog, 2);

        let mut subscription = queue.subscription(name).open().await.unwrap();
        assert_eq!(text(&next(&mut subscription).await), "b");
        subscription.close().await.unwrap();

        for (to, backlog) in [
            (StartAt::Latest, 0),
            (StartAt::Time(SystemTime::UNIX_EPOCH), 3),
        ] {
            queue.seek(name, to).await.unwrap();
            let statistics = queue.statistics(name).await.unwrap();
            assert_eq!(statistics.backlog, backlog, "{kind}, {to}");
        }
    };

    futures::future::join_all([Exclusive, Failover, Shared, KeyShared].map(of_type)).await;

    queue.delete_subscription("shared").await.unwrap();
    assert_eq!(
        queue.subscriptions().await.unwrap(),
        ["exclusive", "failover", "key_shared"]
    );
    assert_eq!(
        described(queue.statistics("shared").await),
        (ErrorKind::NotFound, None)
    );
}

#[s3mq_testkit::test]
async fn a_message_that_is_refused_too_often_becomes_a_dead_letter() {
    let server = server().await;
    let queue = queue(&server).await;
    send(&queue, &["good", "bad"]).await;
    let builder = queue
        .subscription("billing")
        .nack_delay(Duration::ZERO)
        .max_redeliveries(1);
    let mut subscription = builder.open().await.unwrap();

    let mut seen = Vec::new();
    while seen.len() < 3 {
        for message in subscription.receive_batch(10).await.unwrap() {
            seen.push(format!("{} {}", text(&message), message.redeliveries()));
            if text(&message) == "good" {
                message.ack()
            } else {
                message.nack()
            }
        }
    }
    assert_eq!(seen, ["good 0", "bad 0", "bad 1"]);

    let mut dead_letters = queue
        .dead_letters()
        .unwrap()
        .consumer()
        .open()
        .await
        .unwrap();
    tokio::select! {
        biased;
        more = subscription.receive() => panic!("{more:?}"),
        dead = dead_letters.receive() => assert_eq!(text(&dead.unwrap()), "bad"),
    }
    subscription.close().await.unwrap();
    assert_eq!(queue.statistics("billing").await.unwrap().backlog, 0);
}

#[s3mq_testkit::test]
async fn a_start_in_the_future_skips_what_is_there() {
    let server = server().await;
    let queue = queue(&server).await;
    send(&queue, &["old"]).await;
    let start = "2999-01-01".parse().unwrap();
    let mut consumer = queue.consumer().start(start).open().await.unwrap();
    let mut subscription = queue
        .subscription("billing")
        .start(start)
        .open()
        .await
        .unwrap();
    send(&queue, &["new"]).await;
    assert_eq!(text(&consumer.receive().await.unwrap()), "new");
    assert_eq!(text(&next(&mut subscription).await), "new");
}

#[s3mq_testkit::test]
async fn a_lost_file_is_an_error_after_which_the_rest_comes() {
    let server = faulty_server(
        "[[rule]]\nmethod = 'GET'\nkey = '*/batches/*'\naction = 'status'\nstatus = 404",
    )
    .await;
    let queue = queue(&server).await;
    let producer = queue.producer().group_commit(true).open().await.unwrap();
    producer.send("lost").await.unwrap();
    producer.close().await.unwrap();
    send(&queue, &["kept"]).await;
    let mut consumer = queue.consumer().open().await.unwrap();
    assert_eq!(described(consumer.receive().await), (ErrorKind::Lost, None));
    assert_eq!(text(&consumer.receive().await.unwrap()), "kept");
    let mut subscription = queue.subscription("billing").open().await.unwrap();
    assert_eq!(
        described(subscription.receive().await),
        (ErrorKind::Lost, None)
    );
    assert_eq!(text(&next(&mut subscription).await), "kept");
}

#[s3mq_testkit::test]
async fn retention_expires_what_is_old() {
    let server = server().await;
    let queue = queue(&server).await;
    let producer = queue
        .producer()
        .retention(Duration::from_secs(10))
        .open()
        .await
        .unwrap();
    producer.send("old").await.unwrap().await.unwrap();

    // A consumer from version 0 fails once the log is cleaned.
    let from_version_0 = || queue.consumer().start(StartAt::Version(0));
    let expired = async {
        while from_version_0().open().await.is_ok() {
            producer.send("new").await.unwrap().await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(120), expired)
        .await
        .unwrap();

    let cleaned = from_version_0().open().await;
    assert_eq!(
        described(cleaned),
        (ErrorKind::Broken, Some(Remedy::LongerRetention))
    );
    assert_eq!(
        described(queue.seek("billing", StartAt::Version(0)).await),
        (ErrorKind::Invalid, None)
    );
}

#[s3mq_testkit::test]
async fn a_subscriber_needs_no_permission_to_write_beside_the_table() {
    let server = faulty_server(
        "[[rule]]\nmethod = 'PUT'\nkey = '*preflight*'\naction = 'status'\nstatus = 403",
    )
    .await;
    let queue = queue(&server).await;
    queue
        .subscription("billing")
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
    assert!(
        queue
            .producer()
            .open()
            .await
            .unwrap_err()
            .to_string()
            .contains("status 403")
    );
}

#[s3mq_testkit::test]
async fn errors_have_kinds_and_remedies() {
    let server = server().await;
    let invalid = (ErrorKind::Invalid, None);

    let other_scheme = builder(&server, "gs://s3mq/orders");
    assert_eq!(described(other_scheme.open().await), invalid);
    for url in ["s3:/s3mq/orders", "/a/local/table"] {
        let with_bucket = builder(&server, url).option("bucket", "s3mq");
        assert_eq!(described(with_bucket.open().await), invalid, "{url}");
    }

    let no_bucket = builder(&server, "s3://another/orders").open().await;
    assert_eq!(
        described(no_bucket),
        (ErrorKind::Invalid, Some(Remedy::CreateBucket))
    );

    let wrong_key = builder(&server, "s3://s3mq/orders")
        .option("secret_access_key", "wrong")
        .open()
        .await;
    assert_eq!(described(wrong_key), (ErrorKind::Credentials, None));

    let queue = queue(&server).await;
    assert_eq!(
        described(queue.subscriptions().await),
        (ErrorKind::NotFound, None)
    );

    let beyond = || queue.subscription("a").start(StartAt::Version(9)).open();
    assert_eq!(described(beyond().await), invalid);
    send(&queue, &["a"]).await;
    assert_eq!(described(beyond().await), invalid);
    assert_eq!(
        described(queue.seek("a", StartAt::Version(9)).await),
        invalid
    );

    let short_retention = queue.producer().retention(Duration::from_secs(1));
    assert_eq!(described(short_retention.open().await), invalid);
    let endless_interval = queue.producer().commit_interval(Duration::MAX);
    assert_eq!(described(endless_interval.open().await), invalid);
    let group_without_interval = queue
        .producer()
        .commit_interval(Duration::ZERO)
        .group_commit(true);
    assert_eq!(described(group_without_interval.open().await), invalid);

    assert_eq!(described(queue.subscription("a/b").open().await), invalid);
    let short_lease = queue.subscription("a").lease(Duration::from_millis(5));
    assert_eq!(described(short_lease.open().await), invalid);

    let _first = queue.subscription("a").open().await.unwrap();
    assert_eq!(
        described(queue.subscription("a").open().await),
        (ErrorKind::InUse, None)
    );

    let unreachable = builder(&server, "s3://s3mq/orders");
    server.shutdown().await;
    assert_eq!(
        described(unreachable.open().await),
        (ErrorKind::Unavailable, None)
    );
}

#[s3mq_testkit::test]
async fn retention_is_refused_where_no_round_could_succeed() {
    let store = TestStore::embedded().await;
    let server = store.server.as_ref().unwrap();
    let fields = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    let of_older_build = r#"{"delta.appendOnly":"true","delta.enableExpiredLogCleanup":"false"}"#;

    for (name, properties, reason) in [
        ("old", of_older_build, "append-only"),
        ("foreign", "{}", "not created"),
    ] {
        let key = format!("{name}/_delta_log/{:020}.json", 0).into();
        let first_entry = table(PLAIN_PROTOCOL, &fields, "[]", properties);
        put(&store, &key, &first_entry).await;
        let queue = builder(server, &format!("s3://s3mq/{name}"))
            .open()
            .await
            .unwrap();
        let producer = queue.producer().append_to_existing(true);

        let error = producer.clone().retention(NEVER).open().await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
        assert!(error.to_string().contains(reason), "{error}");

        producer.open().await.unwrap().close().await.unwrap();
    }
}

#[s3mq_testkit::test]
async fn a_dropped_message_comes_again_unless_it_was_acknowledged() {
    let server = server().await;
    let queue = queue(&server).await;
    send(&queue, &["done", "dropped"]).await;
    let mut subscription = queue
        .subscription("billing")
        .nack_delay(Duration::ZERO)
        .open()
        .await
        .unwrap();

    next(&mut subscription).await.ack();
    drop(next(&mut subscription).await);
    send(&queue, &["later"]).await;

    let again = next(&mut subscription).await;
    assert_eq!(text(&again), "dropped");
    assert_eq!(again.redeliveries(), 1);
}

#[s3mq_testkit::test]
async fn what_is_dispatched_ahead_comes_after_redeliveries_and_is_not_counted() {
    let server = server().await;
    let queue = queue(&server).await;
    send(&queue, &["a", "b", "c"]).await;

    for kind in [SubscriptionType::Exclusive, SubscriptionType::KeyShared] {
        let builder = queue
            .subscription(&kind.to_string())
            .subscription_type(kind)
            .nack_delay(Duration::ZERO);
        let mut subscription = builder.clone().open().await.unwrap();

        next(&mut subscription).await.nack();
        for (expected, redeliveries) in [("a", 1), ("b", 0)] {
            let message = next(&mut subscription).await;
            assert_eq!(text(&message), expected, "{kind}");
            assert_eq!(message.redeliveries(), redeliveries, "{kind}");
            message.ack();
        }

        subscription.close().await.unwrap();
        let last = next(&mut builder.open().await.unwrap()).await;
        assert_eq!(text(&last), "c", "{kind}");
        assert_eq!(last.redeliveries(), 0, "{kind}");
    }
}

#[s3mq_testkit::test]
async fn a_batch_is_settled_as_a_whole() {
    let server = server().await;
    let queue = queue(&server).await;
    send(&queue, &["a", "b", "c"]).await;
    let mut subscription = queue
        .subscription("billing")
        .nack_delay(Duration::ZERO)
        .open()
        .await
        .unwrap();
    let control = subscription.control();

    drop(subscription.receive_batch(2).await.unwrap());
    let again = subscription.receive_batch(10).await.unwrap();
    assert!(again.data().eq([b"a", b"b"]));
    assert!(again.keys().eq([Some("key"); 2]));
    assert_eq!(again.redeliveries(), 1);

    let receipt = again.into_receipt();
    control.flush().await.unwrap();
    assert_eq!(control.statistics().await.unwrap().backlog, 3);

    receipt.ack();
    let last = subscription.receive_batch(10).await.unwrap();
    assert_eq!(last.len(), 1);
    assert_eq!(last.position().message, 2);
    assert!(!receipt.is_open());
    control.flush().await.unwrap();
    assert_eq!(control.statistics().await.unwrap().backlog, 1);
}

#[s3mq_testkit::test]
async fn only_the_contents_of_messages_fill_a_batch() {
    let server = server().await;
    let queue = queue(&server).await;
    let producer = queue
        .producer()
        .commit_interval(NEVER)
        .max_batch_bytes(30)
        .open()
        .await
        .unwrap();
    for _ in 0..4 {
        producer.send_keyed("a long key", [0; 10]).await.unwrap();
    }
    producer.close().await.unwrap();
    let mut consumer = queue.consumer().open().await.unwrap();
    for in_file in [3, 1] {
        assert_eq!(consumer.receive_batch(10).await.unwrap().len(), in_file);
    }
}

#[s3mq_testkit::test]
async fn many_messages_are_sent_in_parts_that_keep_to_the_size_of_a_batch() {
    let server = server().await;
    let queue = queue(&server).await;
    let producer = queue
        .producer()
        .commit_interval(NEVER)
        .max_batch_bytes(32)
        .open()
        .await
        .unwrap();
    let mut rest = [&[[0; 1].as_slice(); 40][..], &[&[0; 99]]].concat();
    while !rest.is_empty() {
        let (count, _) = producer
            .send_some(rest.iter().map(|data| (None, *data)))
            .await
            .unwrap();
        rest.drain(..count);
    }
    producer.close().await.unwrap();
    let mut consumer = queue.consumer().open().await.unwrap();
    for in_file in [32, 8, 1] {
        assert_eq!(consumer.receive_batch(100).await.unwrap().len(), in_file);
    }
}

#[s3mq_testkit::test]
async fn small_messages_do_not_pass_a_large_one_that_waits() {
    let server = server().await;
    let queue = queue(&server).await;
    let producer = queue
        .producer()
        .commit_interval(NEVER)
        .max_batch_bytes(5)
        .open()
        .await
        .unwrap();
    producer.send("a").await.unwrap();
    let mut large = pin!(unconstrained(producer.send("large")));
    let was_taken = large.as_mut().now_or_never().is_some();
    let (small, ()) = futures::join!(unconstrained(producer.send("b")), async {
        if !was_taken {
            large.await.unwrap();
        }
    });
    small.unwrap();
    producer.close().await.unwrap();
    let mut consumer = queue.consumer().open().await.unwrap();
    for expected in ["a", "large", "b"] {
        assert_eq!(text(&consumer.receive().await.unwrap()), expected);
    }
}

#[s3mq_testkit::test]
async fn a_refused_lease_is_not_an_unavailable_store() {
    for (code, kind) in [
        ("AccessDenied", ErrorKind::Other),
        ("ExpiredToken", ErrorKind::Credentials),
    ] {
        let rule =
            "[[rule]]\nmethod = 'PUT'\nkey = '*/cursor.json'\naction = 'status'\nstatus = 403";
        let server = faulty_server(&format!("{rule}\ncode = '{code}'")).await;
        assert_eq!(
            described(queue(&server).await.subscription("billing").open().await),
            (kind, None)
        );
    }
}

/// A language binding runs these futures on a runtime of its own.
#[expect(dead_code, reason = "it only has to compile")]
fn futures_can_be_sent_to_other_threads(queue: Queue) {
    tokio::spawn(async move {
        Queue::open("").await?.seek("", StartAt::Latest).await?;
        queue.statistics("").await?;
        queue
            .producer()
            .open()
            .await?
            .send(String::new())
            .await?
            .await?;
        queue.consumer().open().await?.receive().await?;
        let mut subscription = queue.subscription("").open().await?;
        subscription.receive().await?.ack();
        subscription.close().await
    });
}
