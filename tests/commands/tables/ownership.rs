//! What belongs to others stays as it is: no command deletes or writes over an object that s3mq
//! didn't make.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::snapshot_of_every_store;
use crate::support::common::streams::{
    PLAIN_PROTOCOL, add, producer, put, put_marker, send, table,
};
use crate::support::common::{TestStore, fresh_path};
use crate::support::harness::S3mq;
use crate::support::tables::{objects, put_all, s3mq_on};
use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use parquet::arrow::ArrowWriter;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, TestRng, TestRunner};
use s3mq_queue::Queue;
use s3mq_queue::admin::Problem;
use s3mq_queue::measure::Batch;
use uuid::Uuid;

on_every_store!(
    a_bench_ends_before_it_touches_what_others_have_below_its_prefix,
    tables_of_older_builds_are_deleted_only_by_clean,
    what_emptying_left_half_done_is_emptied_by_the_next,
    a_marker_does_not_outlive_a_table_of_somebody_else,
    folders_of_a_console_are_no_hindrance,
    tables_within_each_other_end_a_bench_before_it_starts,
    a_foreign_table_is_written_to_only_by_its_owners_leave,
    no_table_is_created_among_files_of_others,
    a_check_leaves_what_others_have,
    whoever_takes_a_lock_over_asks_the_same,
    what_is_no_lock_is_not_taken_over,
    nothing_foreign_is_emptied_whatever_lies_together,
    #[ignore = "slow"]
    no_command_removes_anything_foreign,
    clean_deletes_tables_of_ours_and_leaves_the_rest,
    files_of_delta_rs_are_deleted_only_with_a_table_that_was_made_for_it,
    what_another_program_adds_to_a_table_of_the_deltalake_client_stays,
    the_files_of_the_deltalake_client_are_deleted_even_if_the_log_lacks_them,
);

/// A bench of one rate.
fn bench(store: &TestStore, prefix: &str, rate: &str) -> S3mq {
    let rates = format!("--range-start {rate} --range-end {rate} --range-step 1");
    let run = "--seconds-to-stream 1 --autocommit-duration-ms 100 --quiet";
    s3mq_on(store, &format!("bench {rates} {run} --prefix {prefix}"))
}

/// Runs the command to its end, and returns its warnings and errors.
#[track_caller]
fn run(command: S3mq, expected: i32) -> String {
    command.run().exits(expected).errors()
}

/// The objects below a prefix, without the lock. A bench that is held up at its end doesn't wait to
/// release its lock, so a simulated test checks the release.
async fn left_by_a_bench(store: &TestStore, prefix: &str) -> BTreeMap<String, Option<String>> {
    let mut left = objects(store, prefix).await;
    left.remove(&format!("{prefix}/.s3mq-bench.lock"));
    left
}

fn lake(store: &TestStore, prefix: &str) -> Queue {
    Queue::at(&store.store, prefix.parse().unwrap()).unwrap()
}

/// Creates another writer's table with s3mq's columns and one data file, and returns its keys.
async fn foreign_table(store: &TestStore, prefix: &str) -> Vec<String> {
    let columns = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    let file = format!("part-{}.parquet", Uuid::new_v4());
    let entries = [table(PLAIN_PROTOCOL, &columns, "[]", "{}"), add(&file, 1)];
    for (version, entry) in entries.iter().enumerate() {
        put(
            store,
            &Path::from(format!("{prefix}/_delta_log/{version:020}.json")),
            entry,
        )
        .await;
    }
    put(store, &Path::from(format!("{prefix}/{file}")), "PAR1").await;
    objects(store, prefix).await.into_keys().collect()
}

async fn a_bench_ends_before_it_touches_what_others_have_below_its_prefix(store: &TestStore) {
    let partition = "part-00000-3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52-c000.snappy.parquet";
    let partitions = vec![format!("2024/{partition}"), format!("2023/{partition}")];
    let in_a_table = vec!["500/report.txt".to_owned()];
    let beside_the_tables = vec![
        "notes.txt".to_owned(),
        "600/a/b.csv".to_owned(),
        "700/c".to_owned(),
    ];
    // A file that is named like s3mq's, in a directory that s3mq didn't make.
    let lookalike = vec![format!("500/part-{}.parquet", Uuid::new_v4())];

    let mut said = Vec::new();
    for (rate, keys) in [
        ("2024", partitions),
        ("500", in_a_table),
        ("500", beside_the_tables),
        ("500", lookalike),
    ] {
        let prefix = fresh_path("bench");
        put_all(store, keys.iter().map(|key| format!("{prefix}/{key}"))).await;
        let before = objects(store, &prefix).await;

        said.push(run(bench(store, &prefix, rate), 2));
        assert_eq!(objects(store, &prefix).await, before, "{keys:?}");
    }

    let prefix = fresh_path("bench");
    foreign_table(store, &format!("{prefix}/1000")).await;
    // A table of s3mq beside it stays too: the bench ends before its first rate.
    send(&lake(store, &format!("{prefix}/500")), 0, 2).await;
    let before = objects(store, &prefix).await;

    let sweep = s3mq_on(
        store,
        "bench --range-start 500 --range-end 1000 --range-step 500",
    );
    said.push(run(
        sweep.args(["--seconds-to-stream", "1", "--quiet", "--prefix", &prefix]),
        2,
    ));

    assert_eq!(objects(store, &prefix).await, before);
    snapshot_of_every_store!(said);
}

async fn tables_of_older_builds_are_deleted_only_by_clean(store: &TestStore) {
    let prefix = fresh_path("older");
    let table_prefix = format!("{prefix}/200");
    let columns = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    let properties = r#"{"delta.appendOnly":"true","delta.enableExpiredLogCleanup":"false"}"#;
    let first = Path::from(format!(
        "{table_prefix}/_delta_log/00000000000000000000.json"
    ));
    let created = format!(
        r#""createdTime":{},"format""#,
        s3mq_clock::wall_us() / 1_000
    );
    let version_0 =
        table(PLAIN_PROTOCOL, &columns, "[]", properties).replace(r#""format""#, &created);
    put(store, &first, &version_0).await;

    let mut producer = producer(&lake(store, &table_prefix), 0).await;
    let test_message = format!("{}.000000", s3mq_clock::wall_us() / 1_000_000);
    producer
        .append(Batch::from_iter([test_message]))
        .await
        .unwrap();
    producer.close().await.unwrap();

    run(bench(store, &prefix, "200"), 2);
    let clean = format!("clean --yes --lake-path {table_prefix}");
    run(s3mq_on(store, &clean), 0);
    run(bench(store, &prefix, "200"), 0);
    assert_eq!(left_by_a_bench(store, &prefix).await, BTreeMap::new());
}

async fn what_emptying_left_half_done_is_emptied_by_the_next(store: &TestStore) {
    let prefix = fresh_path("half");
    let place = lake(store, &prefix);
    send(&place, 0, 3).await;
    // A deletion writes its marker first and removes it last, so the deletion may have stopped at
    // any key.
    put_marker(store, &place).await;
    let keys: Vec<_> = objects(store, &prefix)
        .await
        .into_keys()
        .filter(|key| !key.contains("_s3mq/"))
        .collect();
    for key in &keys[..keys.len() - 1] {
        store
            .store
            .objects()
            .delete(&Path::from(key.as_str()))
            .await
            .unwrap();
    }

    assert_eq!(place.empty_directory().await.unwrap(), None);
    assert_eq!(objects(store, &prefix).await, BTreeMap::new());
}

/// The marker of a run that was killed says nothing of a table that somebody made there since, even
/// if its log was cleaned.
async fn a_marker_does_not_outlive_a_table_of_somebody_else(store: &TestStore) {
    let prefix = fresh_path("marker");
    let place = lake(store, &prefix);
    put_marker(store, &place).await;
    foreign_table(store, &prefix).await;
    let checkpoint = format!("checkpoint --at-version 1 --append-to-existing --lake-path {prefix}");
    run(s3mq_on(store, &checkpoint), 0);
    store
        .store
        .objects()
        .delete(&Path::from(format!("{prefix}/_delta_log/{:020}.json", 0)))
        .await
        .unwrap();
    let before = objects(store, &prefix).await;
    let refused = place.empty_directory().await.unwrap_err();
    assert_eq!(refused.problem(), Problem::ForeignObjects);
    assert_eq!(objects(store, &prefix).await, before);
}

/// What a console or another client makes for a folder is an empty object with a slash at its end.
async fn folders_of_a_console_are_no_hindrance(store: &TestStore) {
    let prefix = fresh_path("folders");
    let client = store.store.admin().client();
    let bucket = &store.store.config().bucket;
    for folder in ["", "200/"] {
        client
            .put_object()
            .bucket(bucket)
            .key(format!("{prefix}/{folder}"))
            .send()
            .await
            .unwrap();
    }

    run(bench(store, &prefix, "200"), 0);
    let producer = format!("producer --rate max --messages 5 --quiet --lake-path {prefix}");
    run(s3mq_on(store, &producer), 0);
}

/// Other clients' VACUUM deletes the files of a table that is within another one's directory.
async fn tables_within_each_other_end_a_bench_before_it_starts(store: &TestStore) {
    let prefix = fresh_path("nested");
    for path in ["500/1000", "500"] {
        let producer =
            format!("producer --rate max --messages 5 --quiet --lake-path {prefix}/{path}");
        run(
            s3mq_on(store, &format!("{producer} --append-to-existing")),
            0,
        );
    }
    let before = objects(store, &prefix).await;
    snapshot_of_every_store!([run(bench(store, &prefix, "500"), 2)]);
    assert_eq!(objects(store, &prefix).await, before);
}

async fn a_foreign_table_is_written_to_only_by_its_owners_leave(store: &TestStore) {
    let path = fresh_path("foreign");
    foreign_table(store, &path).await;
    let before = objects(store, &path).await;
    let producer = format!("producer --rate max --messages 5 --quiet --lake-path {path}");
    let preload = format!("preload --versions 2 --quiet --lake-path {path}");
    let checkpoint = format!("checkpoint --at-version 1 --lake-path {path}");
    let maintain = format!("maintain --retention 7d --lake-path {path}");

    snapshot_of_every_store!(
        [&producer, &preload, &checkpoint, &maintain]
            .map(|command| run(s3mq_on(store, command), 2))
    );
    assert_eq!(objects(store, &path).await, before);

    for command in [&producer, &preload, &checkpoint] {
        run(
            s3mq_on(store, &format!("{command} --append-to-existing")),
            0,
        );
    }

    let after = objects(store, &path).await;
    for (key, e_tag) in &before {
        assert_eq!(after.get(key), Some(e_tag), "{key}: {after:?}");
    }
    let has_checkpoint = after
        .keys()
        .any(|key| key.ends_with("1.checkpoint.parquet"));
    assert!(has_checkpoint, "{after:?}");
}

async fn no_table_is_created_among_files_of_others(store: &TestStore) {
    let path = fresh_path("among");
    put_all(
        store,
        [
            format!("{path}/part-00000.parquet"),
            format!("{path}/sub/x.csv"),
        ],
    )
    .await;
    let before = objects(store, &path).await;
    let producer = format!("producer --rate max --messages 5 --quiet --lake-path {path}");
    snapshot_of_every_store!([run(s3mq_on(store, &producer), 2)]);
    assert_eq!(objects(store, &path).await, before);
    run(
        s3mq_on(store, &format!("{producer} --append-to-existing")),
        0,
    );
}

async fn a_check_leaves_what_others_have(store: &TestStore) {
    let prefix = fresh_path("check");
    put_all(
        store,
        [
            format!("{prefix}/raw/data-0"),
            format!("{prefix}/queue/x.parquet"),
        ],
    )
    .await;
    let before = objects(store, &prefix).await;
    run(
        s3mq_on(store, &format!("check --round-trips 2 --prefix {prefix}")),
        0,
    );
    assert_eq!(objects(store, &prefix).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs MinIO"]
async fn what_stays_behind_in_a_versioned_bucket_is_said() {
    use aws_sdk_s3::types::{BucketVersioningStatus, VersioningConfiguration};

    let store = TestStore::of_minio().await;
    let client = store.store.admin().client();
    let bucket = format!("versioned-{}", Uuid::new_v4());
    client.create_bucket().bucket(&bucket).send().await.unwrap();
    let said = |store: &TestStore| {
        run(
            bench(store, "orders", "200").env("MINIO_S3_BUCKET", &bucket),
            0,
        )
    };
    assert!(!said(&store).contains("is versioned"));

    let versioning = VersioningConfiguration::builder()
        .status(BucketVersioningStatus::Enabled)
        .build();
    client
        .put_bucket_versioning()
        .bucket(&bucket)
        .versioning_configuration(versioning)
        .send()
        .await
        .unwrap();
    snapshot!(
        said(&store)
            .lines()
            .filter(|line| line.contains("is versioned"))
    );

    // The bucket really has the old versions.
    let versions = client
        .list_object_versions()
        .bucket(&bucket)
        .send()
        .await
        .unwrap();
    assert!(!versions.delete_markers().is_empty());
    assert!(!versions.versions().is_empty());

    let in_bucket = |arguments: &str| {
        run(
            s3mq_on(&store, arguments).env("MINIO_S3_BUCKET", &bucket),
            0,
        )
    };
    in_bucket("producer --lake-path finance/queue --rate 10 --messages 1");
    for (prefix, has_rule) in [("finance", false), ("finance/queue", true)] {
        let warning = in_bucket(&format!("check --round-trips 1 --prefix {prefix}"));
        assert_eq!(warning.contains("ilm rule add"), has_rule, "{warning}");
    }
}

/// A lease that is held for a second at a time.
fn lease(holder: &str) -> String {
    let id = Uuid::new_v4();
    format!(r#"{{"generation":7,"holder":"{holder}","id":"{id}","renewal":3,"durationMs":1000}}"#)
}

async fn whoever_takes_a_lock_over_asks_the_same(store: &TestStore) {
    let prefix = fresh_path("lock");
    put(
        store,
        &Path::from(format!("{prefix}/.s3mq-bench.lock")),
        &lease("process 1 since 1 s Unix time"),
    )
    .await;
    put_all(store, [format!("{prefix}/500/report.txt")]).await;
    let before = objects(store, &prefix).await;
    let refused = run(bench(store, &prefix, "500"), 2);
    assert_eq!(objects(store, &prefix).await, before);
    store
        .store
        .objects()
        .delete(&Path::from(format!("{prefix}/500/report.txt")))
        .await
        .unwrap();
    let taken = run(bench(store, &prefix, "500"), 0);
    // On a busy machine, the bench has other warnings too.
    snapshot_of_every_store!(
        std::iter::once(&*refused).chain(taken.lines().filter(|line| line.contains("taking over")))
    );
    assert_eq!(left_by_a_bench(store, &prefix).await, BTreeMap::new());
}

async fn what_is_no_lock_is_not_taken_over(store: &TestStore) {
    let prefix = fresh_path("lock");
    put_all(store, [format!("{prefix}/.s3mq-bench.lock")]).await;
    let before = objects(store, &prefix).await;
    snapshot_of_every_store!([run(bench(store, &prefix, "500"), 1)]);
    assert_eq!(objects(store, &prefix).await, before);
}

/// A key of somebody else, many of them close to one of ours.
fn foreign_key() -> impl Strategy<Value = String> {
    let id = || any::<u128>().prop_map(|id| Uuid::from_u128(id).to_string());
    let directory = prop_oneof![
        Just(String::new()),
        Just("500/".to_owned()),
        Just("500/sub/".to_owned()),
        Just("1000/".to_owned()),
        "[a-z]{1,8}/".prop_map(|name| name),
    ];
    let name = prop_oneof![
        "[a-z]{1,8}(\\.txt|\\.csv|\\.parquet)".prop_map(|name| name),
        id().prop_map(|id| format!("part-00000-{id}-c000.snappy.parquet")),
        id().prop_map(|id| format!("part-{id}.parquet.crc")),
        id().prop_map(|id| format!("part-{}.parquet", id.replace('-', ""))),
        (0u64..30).prop_map(|version| format!("_delta_log/{version:020}.json.bak")),
        (0u64..30).prop_map(|version| format!("_delta_log/{version}.json")),
        "[a-z]{1,8}".prop_map(|name| format!("_delta_log/{name}/00000000000000000001.json")),
        "[a-z]{1,8}".prop_map(|name| format!("{name}_s3mq/marker.json")),
        "[a-z]{1,8}".prop_map(|name| format!(".s3mq-preflight/{name}")),
        "[a-z]{1,8}".prop_map(|name| format!(".s3mq-clock-{name}")),
    ];
    (directory, name).prop_map(|(directory, name)| directory + &name)
}

/// What a prefix has: keys of others, whether somebody's table is at 1000, whether one of ours is
/// at 500.
fn contents() -> impl Strategy<Value = (Vec<String>, bool, bool)> {
    (
        prop::collection::vec(foreign_key(), 0..6),
        any::<bool>(),
        any::<bool>(),
    )
}

fn samples(count: usize, seed: u8) -> Vec<(Vec<String>, bool, bool)> {
    let rng = TestRng::from_seed(proptest::test_runner::RngAlgorithm::ChaCha, &[seed; 32]);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    (0..count)
        .map(|_| contents().new_tree(&mut runner).unwrap().current())
        .collect()
}

/// Stores the sample's objects, and returns the keys that aren't s3mq's.
async fn lay_out(
    store: &TestStore,
    prefix: &str,
    sample: &(Vec<String>, bool, bool),
) -> Vec<String> {
    let (keys, theirs, ours) = sample;
    let mut foreign: Vec<_> = keys.iter().map(|key| format!("{prefix}/{key}")).collect();
    if *ours {
        send(&lake(store, &format!("{prefix}/500")), 0, 2).await;
    }
    if *theirs {
        foreign.extend(foreign_table(store, &format!("{prefix}/1000")).await);
    }
    put_all(store, keys.iter().map(|key| format!("{prefix}/{key}"))).await;
    foreign.sort();
    foreign.dedup();
    foreign
}

async fn nothing_foreign_is_emptied_whatever_lies_together(store: &TestStore) {
    for sample in samples(24, 1) {
        let prefix = fresh_path("random");
        let foreign = lay_out(store, &prefix, &sample).await;

        let outcome = lake(store, &prefix).refuse_foreign(&[]).await;
        match (outcome, foreign.first()) {
            (Ok(()), None) => {}
            (Err(error), Some(first)) if error.problem() == Problem::ForeignObjects => {
                let (_, found) = lake(store, &prefix).find_owned(true).await.unwrap();
                let found = found.unwrap();
                assert!(error.to_string().contains(&found.to_string()), "{error}");
                assert_eq!(&found.first, first, "{sample:?}");
                assert_eq!(found.count, foreign.len() as u64, "{sample:?}");
            }
            (refused, _) => panic!("{refused:?} {sample:?}"),
        }

        for directory in ["500", "1000", "500/sub"] {
            match lake(store, &format!("{prefix}/{directory}"))
                .empty_directory()
                .await
            {
                Ok(_) => {}
                Err(error) if error.problem() == Problem::ForeignObjects => {}
                Err(error) => panic!("{error} {sample:?}"),
            }
        }

        let left: Vec<_> = objects(store, &prefix).await.into_keys().collect();
        assert_eq!(left, foreign, "{sample:?}");
    }
}

async fn no_command_removes_anything_foreign(store: &TestStore) {
    for sample in samples(4, 2) {
        let prefix = fresh_path("commands");
        let foreign = lay_out(store, &prefix, &sample).await;
        let before = objects(store, &prefix).await;

        let refused = if foreign.is_empty() { 0 } else { 2 };
        run(bench(store, &prefix, "500"), refused);
        for (command, may_exit) in [
            (format!("check --round-trips 2 --prefix {prefix}"), [0, 0]),
            (
                format!("check --round-trips 2 --prefix {prefix}/500"),
                [0, 0],
            ),
            (
                format!("preload --versions 2 --quiet --lake-path {prefix}/1000"),
                [0, 2],
            ),
            (
                format!("producer --rate max --messages 5 --quiet --lake-path {prefix}/500"),
                [0, 2],
            ),
            (
                format!("checkpoint --at-version 1 --lake-path {prefix}/1000"),
                [1, 2],
            ),
            (format!("clean --yes --lake-path {prefix}/500"), [0, 2]),
            (format!("clean --yes --prefix {prefix}"), [0, 2]),
        ] {
            let ended = s3mq_on(store, &command).run();
            ended.check(
                may_exit.contains(&ended.status.code().unwrap()),
                format_args!("{sample:?}"),
            );
        }

        let after = objects(store, &prefix).await;
        for key in &foreign {
            assert_eq!(after.get(key), before.get(key), "{key} {sample:?}");
        }
    }
}

async fn clean_deletes_tables_of_ours_and_leaves_the_rest(store: &TestStore) {
    let prefix = fresh_path("clean");
    let beside = fresh_path("beside");
    for path in [format!("{prefix}/a"), format!("{prefix}/b"), beside.clone()] {
        run(
            s3mq_on(
                store,
                &format!("producer --rate max --messages 5 --quiet --lake-path {path}"),
            ),
            0,
        );
    }
    let mut foreign = foreign_table(store, &format!("{prefix}/theirs")).await;
    put_all(store, [format!("{prefix}/a/report.txt")]).await;
    foreign.push(format!("{prefix}/a/report.txt"));
    foreign.sort();
    let neighbours = objects(store, &beside).await;

    run(
        s3mq_on(store, &format!("clean --yes --lake-path {prefix}/b")),
        0,
    );
    assert!(objects(store, &format!("{prefix}/b")).await.is_empty());
    let left = run(s3mq_on(store, &format!("clean --yes --prefix {prefix}")), 0);
    snapshot_of_every_store!([left]);
    assert_eq!(
        objects(store, &prefix)
            .await
            .into_keys()
            .collect::<Vec<_>>(),
        foreign
    );
    run(
        s3mq_on(store, &format!("clean --yes --lake-path {prefix}/theirs")),
        2,
    );
    assert_eq!(objects(store, &beside).await, neighbours);
}

async fn files_of_delta_rs_are_deleted_only_with_a_table_that_was_made_for_it(store: &TestStore) {
    let prefix = fresh_path("deltalake");
    for client in ["deltalake", "s3mq"] {
        let place = format!("--client {client} --lake-path {prefix}/{client}");
        let producer = format!("producer --rate max --messages 5 --checkpoint-interval 2 {place}");
        run(s3mq_on(store, &producer), 0);
    }
    let mut foreign = foreign_table(store, &format!("{prefix}/theirs")).await;
    // Every program on delta-rs gives its files such names.
    let name = format!("part-00000-{}-c000.parquet", Uuid::new_v4());
    for directory in ["deltalake/day=1", "no-table", "s3mq", "theirs"] {
        let key = format!("{prefix}/{directory}/{name}");
        put_all(store, [key.clone()]).await;
        foreign.push(key);
    }
    foreign.sort();

    run(s3mq_on(store, &format!("clean --yes --prefix {prefix}")), 0);

    let left: Vec<_> = objects(store, &prefix).await.into_keys().collect();
    assert_eq!(left, foreign);
}

async fn what_another_program_adds_to_a_table_of_the_deltalake_client_stays(store: &TestStore) {
    let name = format!("part-00000-{}-c000.zstd.parquet", Uuid::new_v4());
    let remove = format!(r#"{{"remove":{{"path":"{name}","dataChange":true}}}}"#);
    // The producer commits its message and the end of its stream, so the next version is 3.
    let in_the_table = vec![(3, add(&name, 1))];
    let removed_again = vec![(3, add(&name, 1)), (4, remove)];
    let behind_a_gap = vec![(4, add(&name, 1))];
    let forgotten = Vec::new();

    for entries in [in_the_table, removed_again, behind_a_gap, forgotten] {
        let prefix = fresh_path("deltalake");
        let table = format!("{prefix}/500");
        let producer = "producer --client deltalake --rate 5 --messages 1 --lake-path";
        run(s3mq_on(store, producer).arg(&table), 0);
        let file = format!("{table}/{name}");
        put_parquet(store, &file).await;
        for (version, entry) in &entries {
            let key = Path::from(format!("{table}/_delta_log/{version:020}.json"));
            put(store, &key, entry).await;
        }
        let before = objects(store, &prefix).await;

        run(bench(store, &prefix, "500"), 2);
        assert_eq!(objects(store, &prefix).await, before, "{entries:?}");

        run(s3mq_on(store, &format!("clean --yes --prefix {prefix}")), 0);
        let left = objects(store, &prefix).await;
        assert!(left.contains_key(&file), "{entries:?}");
    }
}

/// Writes a Parquet file without rows, as another program would.
async fn put_parquet(store: &TestStore, key: &str) {
    let column: ArrayRef = Arc::new(Int64Array::from(vec![1]));
    let schema = RecordBatch::try_from_iter([("id", column)])
        .unwrap()
        .schema();
    let writer = ArrowWriter::try_new(Vec::new(), schema, None).unwrap();
    let file = writer.into_inner().unwrap();
    let objects = store.store.objects();
    objects.put(&Path::from(key), file.into()).await.unwrap();
}

async fn the_files_of_the_deltalake_client_are_deleted_even_if_the_log_lacks_them(
    store: &TestStore,
) {
    // Without version 1, the log has a gap. Without both, the data file was never committed.
    for missing in [1..=1, 1..=2] {
        let table = fresh_path("deltalake");
        let producer = "producer --client deltalake --rate 5 --messages 1 --lake-path";
        run(s3mq_on(store, producer).arg(&table), 0);
        for version in missing {
            let key = Path::from(format!("{table}/_delta_log/{version:020}.json"));
            store.store.objects().delete(&key).await.unwrap();
        }

        run(s3mq_on(store, "clean --yes --lake-path").arg(&table), 0);

        assert_eq!(objects(store, &table).await, BTreeMap::new());
    }
}
