//! Requests of a deleted table's writers that reach the next table.

use std::assert_matches;

use super::*;
use crate::log::lake::Creator;
use crate::table::live_files::{Order, live_files};

#[test]
fn a_commit_that_strays_into_the_next_table_leaves_it_whole() {
    each(async |world| {
        world.produce_batches(Frozen::No, 7, SECOND).await;
        sleep(5 * SECOND).await;
        world.freeze(Role::Producer, Frozen::BeforeACommit, 1);
        sleep(3 * SECOND).await;

        world.clean().await;
        world.produce_batches(Frozen::No, 1, SECOND).await;
        sleep(5 * SECOND).await;
        world.thaw().await;

        let versions = world.versions();
        assert!(world.bucket.lock().ledger.has_strayed, "{versions:?}");
        assert!(versions.len() > 5, "{versions:?}");
        assert_eq!(versions, Vec::from_iter(0..versions.len() as u64));

        let mut consumer = Consumer::open(&world.lake, ConsumerOptions::default())
            .await
            .unwrap();
        consumer.ask();
        while let Some(received) = consumer.next_or_nothing().await.unwrap() {
            assert!(!matches!(received, Received::Lost(_)), "{received:?}");
        }

        world.produce(Frozen::No).await;
    });
}

#[test]
fn a_commit_that_strays_far_beyond_the_end_of_the_next_table_is_taken_back() {
    simulate(0, async |world| {
        let (connection, frozen) = table(&world.bucket).await;
        let frozen = frozen.bound_to_one_table();
        frozen
            .found_table("of a deleted table", Creator::S3mq, 0)
            .unwrap();
        let mut old = Committer::after(frozen, 5_000, s3mq_clock::BootInstant::now());
        connection.freeze(Frozen::BeforeACommit);
        let id = random::id();
        let commit =
            tokio::spawn(async move { old.commit(commit_of_nothing(id, 0).into(), id).await });
        world.produce_batches(Frozen::No, 1, SECOND).await;
        sleep(5 * SECOND).await;
        connection.freeze(Frozen::No);
        assert_matches!(commit.await.unwrap(), Err(CoreError::MadeAnew { .. }));
        assert!(world.bucket.lock().ledger.has_strayed);
        assert_eq!(world.versions(), [0, 1, 2]);
    })
    .unwrap();
}

impl World {
    /// Writes a table with four batches.
    async fn fill(&mut self) {
        self.produce_batches(Frozen::No, 4, SECOND).await;
        sleep(8 * SECOND).await;
        self.collect();
    }

    /// Takes all objects out of the bucket.
    fn take_table(&mut self) -> Objects {
        self.bucket.lock().ledger.forget_table();
        std::mem::take(&mut self.bucket.lock().objects)
    }
}

#[test]
fn a_checkpoint_that_strays_into_the_next_table_is_taken_back() {
    simulate(0, async |world| {
        world.fill().await;
        let mut next = world.take_table();
        next.retain(|key, _| !key.contains("checkpoint"));
        world.fill().await;
        world.bucket.lock().replaced = Some(("3.checkpoint.parquet", next.clone()));
        make_checkpoint(&world.lake, 3, CheckpointOptions::default())
            .await
            .1
            .unwrap_err();
        assert!(world.take_table().keys().eq(next.keys()));
    })
    .unwrap();
}

#[test]
fn log_cleanup_deletes_nothing_of_the_next_table() {
    simulate(0, async |world| {
        world.fill().await;
        make_checkpoint(&world.lake, 5, CheckpointOptions::default())
            .await
            .1
            .unwrap();
        let old = world.take_table();
        advance(20 * RETENTION).await;
        world.fill().await;
        let next = world.take_table();
        // Retention reads this entry after it has listed the log.
        world.bucket.lock().objects = old;
        world.bucket.lock().replaced = Some(("04.json", next.clone()));
        world.round(Unacknowledged::Expire).await;
        assert!(world.bucket.lock().replaced.is_none());
        let left = world.take_table();
        assert!(
            next.keys().all(|key| left.contains_key(key)),
            "{:?}",
            left.keys()
        );
    })
    .unwrap();
}

async fn open_writer(lake: &Lake, options: ProducerOptions) -> TransactionWriter {
    let lake = lake.bound_to_one_table();
    let opened = options.open_table(&lake).await.unwrap();
    TransactionWriter::new(lake, options, &opened)
}

#[test]
fn a_transaction_that_strays_into_the_next_table_is_set_back() {
    simulate(0, async |world| {
        let (connection, lake) = table(&world.bucket).await;
        let options = || ProducerOptions {
            columns: vec![OptionalColumn::Key],
            ..ProducerOptions::default()
        };
        let mut old = open_writer(&lake, options()).await;
        old.read_progress(&["copy".to_owned()]).await.unwrap();
        let from = |done: i64| {
            [Transaction {
                app_id: "copy",
                expected: (done > 0).then_some(done),
                next: done + 1,
            }]
        };
        for done in 0..4 {
            old.append(Batch::default(), &from(done)).await.unwrap();
        }

        connection.freeze(Frozen::BeforeACommit);
        let stray = tokio::spawn(async move { old.append(Batch::default(), &from(4)).await });
        sleep(SECOND).await;
        world.clean().await;
        world.produce_batches(Frozen::No, 1, SECOND).await;
        sleep(5 * SECOND).await;
        connection.freeze(Frozen::No);

        assert_matches!(stray.await.unwrap(), Err(CoreError::MadeAnew { .. }));
        for _ in 0..2 {
            let mut new = open_writer(&world.lake, options()).await;
            let found = new.read_progress(&["copy".to_owned()]).await;
            assert_eq!(found.unwrap()["copy"], None);
            // Beyond the newest entries, it is the kernel that finds them.
            world.produce_batches(Frozen::No, 30, SECOND / 100).await;
            sleep(5 * SECOND).await;
        }
    })
    .unwrap();
}

#[test]
fn rows_that_stray_into_the_next_table_stay_only_if_it_has_their_columns() {
    let columns = |kind| {
        Schema::from_json(format!(
            r#"{{"type":"struct","fields":[{{"name":"id","type":"{kind}"}}]}}"#
        ))
        .ok()
    };
    for (next_schema, expected_files) in [(columns("long"), 1), (columns("string"), 0), (None, 0)] {
        run_seeded(0, async {
            let bucket = Arc::default();
            let (connection, lake) = table(&bucket).await;
            let options = |schema| ProducerOptions {
                schema,
                ..ProducerOptions::default()
            };
            let mut old = open_writer(&lake, options(columns("long"))).await;
            let mut rows = Batch::new(columns("long").as_ref());
            rows.try_push(br#"{"id":1}"#).unwrap();

            connection.freeze(Frozen::BeforeACommit);
            let stray = tokio::spawn(async move { old.append(rows, &[]).await });
            sleep(SECOND).await;

            let (_connection, lake) = table(&bucket).await;
            delete_tables(std::slice::from_ref(&lake)).await.unwrap();
            open_writer(&lake, options(next_schema)).await;
            sleep(5 * SECOND).await;
            connection.freeze(Frozen::No);

            assert_matches!(stray.await.unwrap(), Err(CoreError::MadeAnew { .. }));
            let files = live_files(&lake, 2, Order::ByTime).await.unwrap();
            assert_eq!(files.len(), expected_files);
        });
    }
}

#[test]
fn a_commit_that_strays_into_a_cleaned_log_leaves_no_gap() {
    simulate(0, async |world| {
        world.produce_batches(Frozen::No, 40, SECOND / 10).await;
        sleep(3 * SECOND).await;
        world.freeze(Role::Producer, Frozen::BeforeACommit, 1);
        sleep(SECOND).await;

        world.clean().await;
        world.fill().await;
        for _ in 0..2 {
            world.round(Unacknowledged::Expire).await;
            advance(8 * RETENTION).await;
        }

        world.thaw().await;
        sleep(SECOND).await;

        let versions = world.versions();
        assert!(versions[0] > 0, "{versions:?}");
        assert!(versions.len() > 15, "{versions:?}");
        assert!(versions.is_sorted_by(|a, b| a + 1 == *b), "{versions:?}");
    })
    .unwrap();
}

#[test]
fn a_commit_that_strays_into_an_empty_place_is_not_taken_for_a_cleaned_log() {
    each(async |world| {
        world.produce_batches(Frozen::No, 40, SECOND / 10).await;
        sleep(3 * SECOND).await;
        world.freeze(Role::Producer, Frozen::BeforeACommit, 1);
        sleep(SECOND).await;
        world.clean().await;
        world.consume().await;
        sleep(5 * SECOND).await;
        world.thaw().await;
        sleep(15 * SECOND).await;
        world.collect();
        world.clean().await;
    });
}
