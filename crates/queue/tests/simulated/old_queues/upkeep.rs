//! The checkpoints and rounds that keep an old queue in shape.

use object_store::ObjectStoreExt;
use s3mq_queue::ErrorKind;
use s3mq_queue::admin::Lease;
use s3mq_testkit::{S3, elapsed};

use super::*;
use crate::front_door::queue;

#[s3mq_testkit::test]
async fn only_a_maintained_queue_without_a_given_interval_gets_extra_checkpoints() {
    for (has_round, interval, expected) in [
        (true, None, &[400, 800][..]),
        (true, Some(1_000), &[]),
        (false, None, &[]),
    ] {
        let table = Table::with_versions(LONG).await;
        if has_round {
            table.round().await;
        }
        table.take_sent();
        let mut builder = table.queue().await.producer();
        if let Some(interval) = interval {
            builder = builder.checkpoint_interval(interval);
        }
        table.commit_each(builder, 900).await.close().await.unwrap();
        let made: Vec<u64> = (1..=900)
            .filter(|after| table.has(&checkpoint(LONG + after)))
            .collect();
        assert_eq!(made, expected);
        let sent = table.take_sent();
        sent.assert_at_most_end_listings();
    }
}

#[s3mq_testkit::test]
async fn a_round_that_is_cut_off_is_made_up_for_by_the_next_producer() {
    let table = Table::default();
    table.send("old").await;
    table.round().await;
    advance(2 * HOUR).await;

    let queue = table.queue().await;
    let options = an_hour();
    let lease = "t/_s3mq/maintainer.json";
    let released = table.get(lease);
    let is_taken = async {
        while table.get(lease) == released {
            sleep(SECOND / 1_000).await;
        }
    };
    tokio::select! {
        biased;
        () = is_taken => {}
        _ = queue.maintain(&options) => panic!("the round wasn't cut off"),
    }
    sleep(SECOND).await;

    let producer = queue.producer().retention(HOUR).open().await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(queue.summarize().await.unwrap().contents.messages, 0);
}

#[s3mq_testkit::test]
async fn the_cleaned_part_of_a_versioned_log_is_listed_once_a_day() {
    let table = Table::cleaned().await;
    table.bucket.lock().is_versioned = true;
    table.put(&entry(7), EMPTY_COMMIT);
    assert!(table.later_round().await.deleted_log_files >= LONG);
    let sent = table.take_sent();
    assert!(
        !sent
            .listings
            .iter()
            .any(|prefix| prefix.ends_with(WHOLE_LOG)),
        "{sent:?}"
    );

    advance(24 * HOUR).await;
    table.later_round().await;
    assert!(!table.has(&entry(7)));
}

#[s3mq_testkit::test]
async fn a_round_replaces_a_checkpoint_that_is_damaged_where_opening_does_not_read() {
    let table = Table::with_versions(100).await;
    table.send("second").await;
    table.round().await;
    let key = checkpoint(table.latest());
    let mut damaged = table.get(&key).to_vec();
    damaged[4..60].fill(0xff);
    table.put(&key, damaged.clone());

    assert_eq!(
        table
            .queue()
            .await
            .summarize()
            .await
            .unwrap()
            .contents
            .messages,
        2
    );
    table.round().await;
    assert_ne!(table.get(&key), damaged);
}

#[s3mq_testkit::test]
async fn a_preview_counts_merged_messages_whose_log_entries_go() {
    let table = Table::default();
    let queue = table.queue().await;
    table.send("old").await;
    table.round().await;
    advance(2 * HOUR).await;
    table.send("young").await;
    let merging = RetentionOptions {
        retention: 9 * HOUR,
        compact: true,
        ..an_hour()
    };
    queue.maintain(&merging).await.unwrap();

    let effects = queue.round_effects(&an_hour()).await.unwrap();

    assert_eq!(effects.preview.expired.messages, 0);
    assert_eq!(effects.cleaned_messages, 1);
}

#[s3mq_testkit::test]
async fn a_subscription_without_a_backlog_holds_no_message_back() {
    let table = Table::default();
    let queue = table.queue().await;
    let producer = table.commit_each(queue.producer(), 1).await;
    let mut subscription = queue.subscription("billing").open().await.unwrap();
    subscription
        .receive_timeout(SECOND)
        .await
        .unwrap()
        .unwrap()
        .ack();
    subscription.close().await.unwrap();
    // The end of the stream is all that the subscription hasn't read.
    producer.close().await.unwrap();
    advance(2 * HOUR).await;
    let options = RetentionOptions {
        keep_unacknowledged: true,
        ..an_hour()
    };

    let preview = queue.round_effects(&options).await.unwrap().preview;
    let round = queue.maintain(&options).await.unwrap();

    let stats = queue.monitor("billing").unwrap().stats().await.unwrap();
    assert_eq!(stats.backlog, 0);
    assert_eq!(preview.subscriptions_behind, []);
    assert_eq!(round.expired_files, 1);
}

/// The end of a stream needs a commit of its own for this (`docs/decisions/0019`).
#[s3mq_testkit::test]
async fn a_consumer_that_closes_after_the_last_message_reports_no_loss_when_it_expires() {
    let table = Table::default();
    let queue = table.queue().await;
    let producer = queue.producer().open().await.unwrap();
    producer.send("first").await.unwrap();
    producer.close().await.unwrap();
    let mut subscription = queue.subscription("s").open().await.unwrap();
    subscription.receive().await.unwrap().ack();
    subscription.close().await.unwrap();

    for _ in 0..3 {
        advance(2 * HOUR).await;
        table.round().await;
    }
    assert!(!table.has(&entry(1)));

    let producer = queue.producer().open().await.unwrap();
    producer.send("second").await.unwrap();
    producer.close().await.unwrap();
    let mut subscription = queue.subscription("s").open().await.unwrap();
    assert_eq!(subscription.receive().await.unwrap().data(), b"second");
}

/// Plans and benches advise rarer rounds if checkpoints are a large part of the bill.
#[s3mq_testkit::test]
async fn daily_rounds_keep_a_24th_of_the_checkpoints_of_hourly_rounds() {
    let options = RetentionOptions {
        retention: 365 * 24 * HOUR,
        ..an_hour()
    };
    for (hours_between_rounds, expected) in [(1, 48), (24, 2)] {
        let table = Table::default();
        for hour in 1..=48 {
            table.send("one").await;
            advance(HOUR).await;
            if hour % hours_between_rounds == 0 {
                table.queue().await.maintain(&options).await.unwrap();
            }
        }
        let versions = 0..=table.latest();
        let checkpoints = versions.filter(|version| table.has(&checkpoint(*version)));
        assert_eq!(checkpoints.count(), expected);
    }
}

#[s3mq_testkit::test]
async fn a_round_waits_for_an_outage_only_once() {
    // The round takes its lease with one PUT. All later PUTs fail, from its checkpoint on.
    let later_puts: Vec<_> = (2..1_000).collect();
    let lease = format!("method = 'PUT'\nkey = '*/maintainer.json'\nnth = {later_puts:?}");
    let checkpoint = "method = 'PUT'\nkey = '*.checkpoint.parquet'";
    let refuse = |requests: &str| format!("{requests}\naction = 'status'\nstatus = 503");
    let rules = S3::default()
        .rule(&refuse(&lease))
        .rule(&refuse(checkpoint));
    let server = rules.start().await;
    let queue = queue(&server).await;
    let producer = queue.producer().open().await.unwrap();
    producer.close().await.unwrap();

    let began = elapsed();
    let error = queue.maintain(&an_hour()).await.unwrap_err();

    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
    let stall_timeout = queue.store().config().stall_timeout;
    assert_eq!((elapsed() - began).as_secs(), stall_timeout.as_secs());
}

#[s3mq_testkit::test]
async fn a_round_that_fails_on_one_object_releases_its_lease() {
    let rule = "method = 'PUT'\nkey = '*.checkpoint.parquet'\naction = 'status'\nstatus = 503";
    let server = S3::default().rule(rule).start().await;
    let queue = queue(&server).await;
    let producer = queue.producer().open().await.unwrap();
    producer.close().await.unwrap();

    let error = queue.maintain(&an_hour()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
    Lease::all_released().await;

    let key = "orders/_s3mq/maintainer.json".into();
    let lease = queue.store().objects().get(&key).await.unwrap();
    let lease: Value = serde_json::from_slice(&lease.bytes().await.unwrap()).unwrap();
    assert_eq!(lease["holder"], Value::Null);
}
