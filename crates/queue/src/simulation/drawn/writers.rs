//! Writers that live for a moment, or come to a table whose producer never rests.

use super::*;

#[test]
fn seeds_every_writer_commits_beside_a_busy_producer() {
    for_seeds(200, async |random, bucket| {
        let builder = queue(bucket)
            .await
            .producer()
            .commit_interval(SECOND / pick(random, &[20, 100]));
        let busy = builder
            .group_commit(random.random_bool(0.2))
            .open()
            .await
            .unwrap();
        tokio::spawn(async move {
            loop {
                busy.send("busy").await.unwrap();
                sleep(SECOND / 50).await;
            }
        });
        sleep(12 * SECOND).await;
        let (_, lake) = table(bucket).await;
        if random.random() {
            let sent = timeout(60 * SECOND, send(&Queue::from_checked(lake), &["new"])).await;
            return require(sent.is_ok(), "a new producer starves".to_owned());
        }
        let options = RetentionOptions {
            retention: RetentionOptions::MIN_RETENTION,
            deleted_file_retention: RetentionOptions::DELETED_FILE_RETENTION,
            compact: false,
            files_a_commit: RetentionOptions::FILES_A_COMMIT,
            keep_unacknowledged: false,
            clear_append_only: false,
        };
        timeout(60 * SECOND, maintain(&lake, &options))
            .await
            .map_err(|_| "maintenance starves")?
            .unwrap();
        Ok(())
    });
}

#[test]
fn seeds_short_producers_keep_their_table_cheap_to_open_and_expire_its_messages() {
    for_seeds(400, async |random, bucket| {
        let (interval, expires) = (random.random_range(4..9), random.random_bool(0.3));
        for number in 0..if expires { 5 } else { 12 } {
            let (connection, lake) = table(bucket).await;
            let builder = Queue::from_checked(lake)
                .producer()
                .checkpoint_interval(interval);
            let producer = if expires {
                builder.retention(RETENTION)
            } else {
                builder
            }
            .open()
            .await
            .unwrap();
            producer.send(format!("m{number}")).await.unwrap();
            let is_killed = !expires && random.random_bool(0.3);
            if is_killed {
                producer.flush().await
            } else {
                producer.close().await
            }
            .unwrap();
            connection.freeze(Frozen::Now);
            let entries = consumers::files_to_open(&bucket.lock().objects) as u64;
            require(
                is_killed || entries <= interval + 2,
                format!("opening reads {entries} entries, with an interval of {interval}"),
            )?;
            sleep(if expires { RETENTION / 2 } else { SECOND }).await;
        }
        let left = read_all(queue(bucket).await.consumer().start(StartAt::Snapshot)).await;
        require(
            (left[0] != "m0") == expires,
            format!("the table has {left:?}"),
        )
    });
}
