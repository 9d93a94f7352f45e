//! What producers and rounds of retention leave in a table.

use std::collections::HashMap;

use parquet::file::reader::{FileReader, SerializedFileReader};
use serde_json::json;

use super::*;
use crate::log::entry::commit_of_metadata;
use crate::log::file_names::checkpoint_name;
use crate::retention::{RetentionOptions, maintain};
use crate::table::last_checkpoint::last_checkpoint;
use crate::table::live_files::{Order, live_files};
use crate::table::open::open;

/// Options for a round of retention that compacts, and keeps messages for a day.
fn compacting(files_a_commit: usize) -> RetentionOptions {
    RetentionOptions {
        retention: 86_400 * SECOND,
        deleted_file_retention: RetentionOptions::DELETED_FILE_RETENTION,
        compact: true,
        files_a_commit,
        keep_unacknowledged: false,
        clear_append_only: false,
    }
}

/// The actions of this kind in a version.
async fn actions(lake: &Lake, version: u64, kind: &str) -> Vec<Value> {
    let entry = lake.read_entry(version).await.unwrap().unwrap();
    let lines = serde_json::Deserializer::from_slice(&entry).into_iter::<Value>();
    lines
        .filter_map(|line| line.unwrap().get(kind).cloned())
        .collect()
}

/// The lower bounds of each file that the latest version adds.
async fn latest_bounds(lake: &Lake) -> Vec<Value> {
    let latest = open(lake).await.unwrap().version;
    let mut bounds = Vec::new();
    for add in actions(lake, latest, "add").await {
        let mut stats: Value = add["stats"].as_str().unwrap().parse().unwrap();
        bounds.push(stats["minValues"].take());
    }
    bounds
}

/// Sets the table property that chooses the columns with statistics, as another client would.
async fn choose_stats_columns(lake: &Lake, names: &str) {
    let mut metadata = actions(lake, 0, "metaData").await.remove(0);
    metadata["configuration"]["delta.dataSkippingStatsColumns"] = names.into();

    let id = random::id();
    let entry = commit_of_metadata("SET TBLPROPERTIES", id, lake.store().now_ms(), &metadata);
    let version = open(lake).await.unwrap().version + 1;
    lake.write_entry(version, entry.into()).await.unwrap();
}

fn ids_and_mails() -> Schema {
    let fields = json!([{ "name": "id", "type": "long" }, { "name": "mail", "type": "string" }]);
    Schema::from_json(json!({ "type": "struct", "fields": fields }).to_string()).unwrap()
}

#[test]
fn running_producers_their_leader_and_compaction_obey_the_choice_of_statistics() {
    for count in [1, 2] {
        run_seeded(0, async {
            let (_connection, lake) = table(&Arc::default()).await;
            let mut producers = Vec::new();
            for _ in 0..count {
                let builder = Queue::from_checked(lake.clone())
                    .producer()
                    .schema(ids_and_mails());
                producers.push(builder.group_commit(count > 1).open().await.unwrap());
            }

            let send = async |times| {
                for _ in 0..times {
                    let sent = producers.iter().enumerate().map(async |(id, producer)| {
                        let row = json!({ "id": id, "mail": "ann" }).to_string();
                        let confirmation = producer.send(row).await.unwrap();
                        confirmation.await.unwrap()
                    });
                    futures::future::join_all(sent).await;
                }
                let mut bounds = latest_bounds(&lake).await;
                bounds.sort_by_key(|bounds| bounds["id"].as_u64());
                bounds
            };
            let of_each = |bounds: fn(usize) -> Value| Vec::from_iter((0..count).map(bounds));

            assert_eq!(send(5).await, of_each(|id| json!({ "id": id })));
            choose_stats_columns(&lake, "id,mail").await;
            assert_eq!(
                send(5).await,
                of_each(|id| json!({ "id": id, "mail": "ann" }))
            );

            // The producers learn of this only after they have stored their next files.
            choose_stats_columns(&lake, "id").await;
            assert_eq!(send(1).await, of_each(|id| json!({ "id": id })));

            maintain(&lake, &compacting(11 * count)).await.unwrap();
            assert_eq!(latest_bounds(&lake).await, [json!({ "id": 0 })]);

            choose_stats_columns(&lake, "mail").await;
            assert_eq!(send(5).await, vec![json!({ "mail": "ann" }); count]);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_producer_compacts_long_before_anything_expires() {
    run_seeded(0, async {
        let (_connection, lake) = table(&Arc::default()).await;
        let schema =
            Schema::from_json(r#"{"type":"struct","fields":[{"name":"id","type":"long"}]}"#)
                .unwrap();
        let builder = Queue::from_checked(lake.clone())
            .producer()
            .schema(schema)
            .checkpoint_interval(0)
            .compact(true);

        let without_retention = builder.clone().open().await.unwrap_err();
        assert_eq!(without_retention.kind(), ErrorKind::Invalid);

        let producer = builder
            .retention(86_400 * SECOND)
            .commit_interval(SECOND / 50)
            .open()
            .await
            .unwrap();
        for id in 0..=RetentionOptions::FILES_A_COMMIT {
            let confirmation = producer.send(format!(r#"{{"id":{id}}}"#)).await.unwrap();
            confirmation.await.unwrap();
        }
        sleep(60 * SECOND).await;

        let version = open(&lake).await.unwrap().version;
        let files = live_files(&lake, version, Order::ByTime).await.unwrap();
        let rows: Vec<_> = files.iter().map(|file| file.rows).collect();
        assert_eq!(rows, [Some(1_000), Some(1)]);
        let latest = open(&lake).await.unwrap().version;
        assert_eq!(
            last_checkpoint(&lake).await.unwrap(),
            Some(latest),
            "readers replay the merged files"
        );

        // Two more merged files are too few for a new checkpoint, among the thousand that it names.
        producer.send(r#"{"id":0}"#).await.unwrap().await.unwrap();
        let round = maintain(&lake, &compacting(2)).await.unwrap();
        assert_eq!(round.compacted_files, 2);
        assert_eq!(
            last_checkpoint(&lake).await.unwrap(),
            Some(latest + 1),
            "not that of the compaction"
        );
    });
}

/// Deletes the data files that have left the table, as another client's VACUUM does.
async fn vacuum(bucket: &Mutex<Bucket>, lake: &Lake) {
    let live = live_files(lake, open(lake).await.unwrap().version, Order::ByTime)
        .await
        .unwrap();
    let is_kept =
        |key: &str| key.starts_with("t/_") || live.iter().any(|file| key.ends_with(&file.path));
    bucket.lock().objects.retain(|key, _| is_kept(key));
}

/// A data file as release 0.1.4 sorts it. The fields are compared in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReleasedFile {
    has_sequence: bool,
    modified_ms: i64,
    first_seq: Option<u64>,
    path: String,
}

/// The files of a version in the order in which release 0.1.4 counts them. This function describes
/// that release, so it must stay as it is when the product changes.
async fn released_snapshot(lake: &Lake, version: u64) -> Vec<String> {
    let mut files: Vec<ReleasedFile> = Vec::new();
    let mut latest_ms_by_epoch = HashMap::new();
    for version in 0..=version {
        let adds = actions(lake, version, "add").await;
        let removes = actions(lake, version, "remove").await;
        for action in adds.iter().chain(&removes) {
            files.retain(|file| action["path"] != file.path);
        }

        for add in adds {
            let first_seq = add["tags"]["s3mq.firstSeq"]
                .as_str()
                .map(|seq| seq.parse().unwrap());

            // Within an epoch, the time never goes back.
            let mut modified_ms = add["modificationTime"].as_i64().unwrap();
            if let Some(epoch) = add["tags"]["s3mq.epoch"].as_str() {
                if let Some(&latest_ms) = latest_ms_by_epoch.get(epoch) {
                    modified_ms = modified_ms.max(latest_ms);
                }
                latest_ms_by_epoch.insert(epoch.to_owned(), modified_ms);
            }

            files.push(ReleasedFile {
                has_sequence: first_seq.is_some(),
                modified_ms,
                first_seq,
                path: add["path"].as_str().unwrap().to_owned(),
            });
        }
    }
    files.sort();
    files.into_iter().map(|file| file.path).collect()
}

/// Asserts that this build orders the files of a snapshot as the release does. A saved position has
/// the index of a file, so only then can either of them resume the other's snapshot.
async fn assert_snapshot_is_as_released(lake: &Lake) {
    let version = open(lake).await.unwrap().version;
    let paths: Vec<_> = live_files(lake, version, Order::ByTime)
        .await
        .unwrap()
        .into_iter()
        .map(|file| file.path)
        .collect();
    assert_eq!(paths, released_snapshot(lake, version).await);
}

#[test]
fn seeds_a_snapshot_of_compacted_files_has_the_order_of_the_commits() {
    for seed in seeds(0..2) {
        let history = async |world: &mut World| {
            // Producers overlap and follow each other. Their clocks disagree, and some commit as a
            // group.
            for _round in 0..2 {
                for _ in 0..4 {
                    world.produce_batches(Frozen::No, 3, SECOND).await;
                    sleep(world.random.random_range(0..4) * SECOND).await;
                }
                sleep(10 * SECOND).await;
                assert_snapshot_is_as_released(&world.lake).await;

                let round = maintain(&world.lake, &compacting(4)).await.unwrap();
                assert_eq!(round.compacted_files, 12);
                assert_snapshot_is_as_released(&world.lake).await;
            }

            vacuum(&world.bucket, &world.lake).await;
            let consumer = Queue::from_checked(world.lake.clone())
                .consumer()
                .start(StartAt::Earliest);
            let mut consumer = consumer.open().await.unwrap();

            let order = world.bucket.lock().ledger.order.clone();
            assert_eq!(order.len(), 72);
            for number in order {
                let message = consumer.receive().await.unwrap();
                assert!(message.position().is_in_snapshot());
                assert_eq!(
                    str::from_utf8(message.data()).unwrap(),
                    ledger::message(number),
                    "seed {seed}"
                );
            }

            world.bucket.lock().ledger.forget_table();
        };
        simulate(seed, history).unwrap_or_else(|problem| panic!("{problem}"));
    }
}

#[test]
fn files_that_are_large_or_unreadable_keep_their_place_among_the_merged_ones() {
    run_seeded(0, async {
        let bucket = Arc::default();
        let (_connection, lake) = table(&bucket).await;
        let queue = Queue::from_checked(lake.clone());
        let producer = queue
            .producer()
            .schema(ids_and_mails())
            .open()
            .await
            .unwrap();
        for id in 0..8 {
            let mail = "a".repeat(if id == 2 { 4 << 20 } else { 1 });
            let row = format!(r#"{{"id":{id},"mail":"{mail}"}}"#);
            let confirmation = producer.send(row).await.unwrap();
            confirmation.await.unwrap();
        }
        let before = live_files(&lake, 8, Order::ByTime).await.unwrap();
        choose_stats_columns(&lake, "id").await;

        bucket.lock().denied = Some(before[4].path.clone().leak());
        let round = maintain(&lake, &compacting(6)).await.unwrap();
        assert_eq!(round.compacted_files, 5);
        bucket.lock().denied = None;

        let from = |id| json!({ "id": id });
        assert_eq!(
            latest_bounds(&lake).await,
            [from(0), from(2), from(3), Value::Null, from(5)]
        );
        let after = live_files(&lake, 10, Order::ByTime).await.unwrap();
        assert_eq!(after[1].path, before[2].path, "it isn't copied");

        let operations = [9, 10].map(|version| lake.read_entry(version));
        let entries = futures::future::try_join_all(operations).await.unwrap();
        assert!(
            format!("{entries:?}").contains("COMPACT AND REORDER"),
            "checksums would count it twice"
        );

        assert_eq!(
            live_files(&lake, 8, Order::ByTime).await.unwrap(),
            before,
            "a snapshot that was begun stays as it is"
        );
        assert_snapshot_is_as_released(&lake).await;

        vacuum(&bucket, &lake).await;
        let mut consumer = queue
            .consumer()
            .start(StartAt::Earliest)
            .open()
            .await
            .unwrap();
        for id in 0..8 {
            let rows = consumer.receive_batch(1).await.unwrap().rows().unwrap();
            assert_eq!(
                s3mq_rows::Value::from_array(rows.column(0), 0),
                s3mq_rows::Value::Integer(id)
            );
        }
        assert!(consumer.receive_timeout(SECOND).await.unwrap().is_none());
    });
}

/// The content of the file with this name in the table's log.
fn log_file(bucket: &Mutex<Bucket>, name: &str) -> bytes::Bytes {
    let key = format!("t/_delta_log/{name}");
    bucket.lock().objects[&key].body.clone()
}

struct CheckpointSize {
    actions: i64,
    bytes: usize,
}

/// The size of the last checkpoint. Asserts that `_last_checkpoint` gives the same size.
fn checkpoint_size(bucket: &Mutex<Bucket>) -> CheckpointSize {
    let hint: Value = serde_json::from_slice(&log_file(bucket, "_last_checkpoint")).unwrap();
    let file = log_file(bucket, &checkpoint_name(hint["version"].as_u64().unwrap()));
    let actions = SerializedFileReader::new(file.clone())
        .unwrap()
        .metadata()
        .file_metadata()
        .num_rows();
    let bytes = file.len();
    assert_eq!(hint["size"], json!(actions));
    assert_eq!(hint["sizeInBytes"], json!(bytes));
    CheckpointSize { actions, bytes }
}

async fn commit_batches(producer: &mut Producer, batches: usize) {
    for _ in 0..batches {
        producer.append(Batch::from_iter(["x"])).await.unwrap();
        sleep(SECOND / 10).await;
    }
}

/// With `--nocapture`, this prints its figures.
#[test]
#[ignore = "slow"]
fn a_queue_of_a_week_is_as_cheap_as_one_of_two_days() {
    run_seeded(0, async {
        let bucket = Arc::default();
        let (_connection, lake) = table(&bucket).await;
        let options = RetentionOptions {
            retention: 30 * SECOND,
            compact: false,
            ..compacting(1_000)
        };
        let mut producer = Producer::open(&lake, ProducerOptions::default())
            .await
            .unwrap();

        let mut actions_by_day = Vec::new();
        for round in 1..=7 * 4 {
            commit_batches(&mut producer, 20).await;
            advance(6 * 3_600 * SECOND).await;
            let requests = maintain(&lake, &options).await.unwrap().requests.total();
            let CheckpointSize { actions, bytes } = checkpoint_size(&bucket);
            if round % 4 == 0 {
                println!(
                    "day {}: {actions} actions, {bytes} bytes, {requests} requests",
                    round / 4
                );
                actions_by_day.push(actions);
            }
        }

        // The protocol, the metadata, the producer's transaction, its latest files, and those that
        // the four rounds of a day removed.
        assert_eq!(actions_by_day[1..], [3 + 20 + 4 * 20; 6]);
    });
}

#[test]
fn a_checkpoint_names_a_removed_file_that_is_stored_or_may_only_be_unlisted() {
    run_seeded(0, async {
        let bucket = Arc::<Mutex<Bucket>>::default();
        let (_connection, lake) = table(&bucket).await;
        let options = RetentionOptions {
            retention: 30 * 86_400 * SECOND,
            ..compacting(5)
        };
        let mut producer = Producer::open(&lake, ProducerOptions::default())
            .await
            .unwrap();
        commit_batches(&mut producer, 5).await;
        assert_eq!(maintain(&lake, &options).await.unwrap().compacted_files, 5);
        // After two days, the log still needs the merged files.
        for (live, hours, wrong_listings) in [(2, 1, 1), (3, 48, 0)] {
            advance(hours * 3_600 * SECOND).await;
            commit_batches(&mut producer, 1).await;
            bucket.lock().unlisted = ("part-", wrong_listings);
            maintain(&lake, &options).await.unwrap();
            assert_eq!(checkpoint_size(&bucket).actions, 3 + live + 5);
        }
    });
}
