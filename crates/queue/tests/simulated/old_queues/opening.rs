//! Opening skips plain appends, and still sees all that it has to.

use super::*;

impl Table {
    /// Appends without a checkpoint, and leaves the producer open.
    async fn append(&self, count: usize) -> QueueProducer {
        let builder = self.queue().await.producer().checkpoint_interval(0);
        self.commit_each(builder, count).await
    }

    /// Has another client commit the table's metadata, with a part of its text replaced.
    fn change_metadata(&self, old: &str, new: &str) {
        let first = self.get(&entry(0));
        let metadata = str::from_utf8(&first).unwrap().lines().last().unwrap();
        assert!(metadata.contains(old), "{metadata}");
        self.put(&entry(self.latest() + 1), metadata.replace(old, new));
    }
}

#[s3mq_testkit::test]
async fn openings_and_hand_overs_skip_what_short_and_long_lives_have_appended() {
    let table = Table::default();
    for _ in 0..40 {
        table.send("short").await;
    }
    let producer = table.append(500).await;
    table.take_sent();

    assert_eq!(table.found_latest().await, table.latest());
    let sent = table.take_sent();
    assert!(sent.counts.gets < 50, "{sent:?}");

    let queue = table.queue().await;
    let join = || {
        let builder = queue.subscription("s").start(StartAt::Latest);
        builder
            .subscription_type(SubscriptionType::KeyShared)
            .open()
    };
    let mut stays = join().await.unwrap();
    let leaves = join().await.unwrap();
    stays.receive_timeout(5 * SECOND).await.unwrap();
    table.take_sent();

    let began = Instant::now();
    leaves.close().await.unwrap();
    for key in 0..64 {
        producer
            .send_all([(Some(&*key.to_string()), &b"new"[..])])
            .await
            .unwrap();
    }
    producer.flush().await.unwrap();
    for _ in 0..64 {
        stays.receive().await.unwrap().ack();
    }

    assert!(began.elapsed() < 3 * SECOND);
    let sent = table.take_sent();
    assert!(sent.counts.gets < 150, "{sent:?}");
}

#[s3mq_testkit::test]
async fn a_change_among_the_appends_is_seen() {
    let table = Table::default();
    let _first = table.append(100).await;
    table.change_metadata(r#"\"key\""#, r#"\"other\""#);
    let _second = table.append(200).await;

    let producer = table.queue().await.producer().open().await.unwrap();
    let keyed = producer.send_all([(Some("a"), &b"keyed"[..])]).await;
    assert!(keyed.unwrap_err().to_string().contains("key"));
}

#[s3mq_testkit::test]
async fn neither_a_stray_entry_nor_a_long_silence_hides_a_change() {
    let table = Table::default();
    let quiet = table.append(1).await;
    let _busy = table.append(200).await;
    table.change_metadata(
        r#""partitionColumns":[]"#,
        r#""partitionColumns":["producer"]"#,
    );
    let stray = json!({ "commitInfo": { "s3mq.tableId": "deleted", "s3mq.appendsSince": 1 } });
    table.put(&entry(table.latest() + 1), stray.to_string());

    let error = table.queue().await.producer().open().await.unwrap_err();
    assert!(error.to_string().contains("partition"), "{error}");
    quiet.send("late").await.unwrap();
    let error = quiet.flush().await.unwrap_err();
    assert!(error.to_string().contains("partition"), "{error}");
}

#[s3mq_testkit::test]
async fn a_gap_among_the_appends_is_never_filled_and_stops_consumers_and_rounds() {
    let table = Table::with_versions(LONG).await;
    let _producer = table.append(300).await;
    let missing = LONG + 101;
    table.delete(&entry(missing));

    table.send("after").await;
    assert!(!table.has(&entry(missing)));

    let queue = table.queue().await;
    let builder = queue.consumer().start(StartAt::Version(missing));
    let of_consumer = builder.open().await.unwrap().receive().await.unwrap_err();
    let of_round = queue.maintain(&an_hour()).await.unwrap_err();

    for error in [of_consumer, of_round] {
        let text = error.to_string();
        assert!(text.contains("gap"), "{text}");
        assert!(text.contains(&missing.to_string()), "{text}");
    }
}

#[s3mq_testkit::test]
async fn a_checkpoint_from_cached_entries_reports_a_gap() {
    let table = Table::with_versions(LONG).await;
    let _producer = table.append(50).await;
    let mut options = CheckpointOptions::default();
    for version in LONG + 1..=LONG + 50 {
        options.entries.insert(version, table.get(&entry(version)));
    }
    table.delete(&entry(LONG + 20));

    let (_, made) = table
        .queue()
        .await
        .make_checkpoint(LONG + 50, options)
        .await;

    let error = made.unwrap_err().to_string();
    assert!(error.contains("gap"), "{error}");
    assert!(error.contains("12020"), "{error}");
}
