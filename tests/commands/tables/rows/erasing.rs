//! Rows that another client deletes from a queue.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::rows::Schema;
use s3mq_queue::{RetentionOptions, StartAt, SubscriptionType, maintain};

use super::following::{Foreign, plain};
use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::lake;
use crate::tables::snippets::for_table;

on_every_store!(
    #[ignore = "needs Python"]
    the_procedure_of_the_manual_leaves_no_copy,
);

pub(super) const TYPES: [SubscriptionType; 3] =
    [SubscriptionType::Exclusive, SubscriptionType::Shared, SubscriptionType::KeyShared];

/// Acknowledges so many messages and returns them.
pub(super) async fn take(subscription: &mut QueueSubscription, count: usize) -> Vec<String> {
    let mut taken = Vec::new();
    for _ in 0..count {
        let message = next(subscription).await;
        taken.push(text(&message).to_owned());
        message.ack();
    }
    taken
}

/// Version 1 has the orders 0 to 2, version 2 deletes order 1 by rewriting the file, and version 3 adds order 3.
async fn rewritten(store: &TestStore) -> Foreign<'_> {
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), (0..3).map(order)).await;
    let add = table.store_rows(&orders(), [0, 2].map(order)).await;
    table.commit(&[json!({ "remove": { "path": "1.parquet", "dataChange": true } }), add]).await;
    table.add(&orders(), [order(3)]).await;
    table
}

#[tokio::test(flavor = "multi_thread")]
async fn receive_stops_at_a_deletion_or_skips_it_or_starts_after_it() {
    let store = &TestStore::embedded().await;
    let lake = &rewritten(store).await.lake;
    for (more, other) in [(&[][..], &[][..]), (&["--subscription", "one"], &["--subscription", "other"])] {
        let (code, _, errors) = s3mq(store, lake, &[&["receive", "--start", "2"], more].concat(), b"");
        let names_both = errors.contains("--skip-change-commits") && errors.contains("--ignore-removes");
        assert!(code == 1 && names_both, "{errors}");
        assert!(errors.contains("--start snapshot") && errors.contains("seek --to snapshot"), "{errors}");

        let skipping = [&["receive", "--start", "2", "--skip-change-commits"], more].concat();
        let (code, output, errors) = s3mq(store, lake, &skipping, b"");
        assert_eq!((code, output), (0, order(3) + "\n"), "{errors}");
        assert_eq!(errors.matches("skipped version 2 ").count(), 1, "{errors}");

        assert_eq!(receive(store, lake, &[&["--start", "snapshot"], other].concat()), [0, 2, 3].map(order));
    }
    assert_eq!(
        s3mq(store, lake, &["subscription", "seek", "--subscription", "one", "--to", "snapshot"], b"").0,
        0
    );
    assert_eq!(receive(store, lake, &["--subscription", "one"]), [0, 2, 3].map(order));
    assert_eq!(receive(store, lake, &["--ignore-removes", "--skip-change-commits"]), [0, 1, 2, 3].map(order));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_skipped_version_is_no_backlog_even_if_an_earlier_consumer_began_it() {
    let store = &TestStore::embedded().await;
    let queue = queue(store, &rewritten(store).await.lake).await;
    for kind in TYPES {
        let name = &kind.to_string();
        let builder = queue.subscription(name).subscription_type(kind).key("customer");
        let backlog = async || queue.statistics(name).await.unwrap().backlog;

        let mut skipping = builder.clone().skip_change_commits(true).open().await.unwrap();
        assert_eq!(take(&mut skipping, 1).await, [order(0)]);
        skipping.close().await.unwrap();
        assert_eq!(backlog().await, 3, "{kind}");

        let mut repeating = builder.clone().ignore_removes(true).open().await.unwrap();
        assert_eq!(take(&mut repeating, 2).await, [1, 2].map(order));
        assert_eq!(next(&mut repeating).await.position().version, 2);
        repeating.close().await.unwrap();
        assert_eq!(backlog().await, 3, "{kind}");

        let mut skipping = builder.skip_change_commits(true).open().await.unwrap();
        assert_eq!(take(&mut skipping, 1).await, [order(3)]);
        skipping.close().await.unwrap();
        let statistics = queue.statistics(name).await.unwrap();
        assert!(statistics.backlog == 0 && statistics.acknowledged_until.version >= 3, "{statistics:?}");

        queue.seek(name, StartAt::Earliest).await.unwrap();
        assert_eq!(backlog().await, 4, "{kind}");
        queue.seek(name, StartAt::Snapshot).await.unwrap();
        assert_eq!(backlog().await, 3, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_of_no_table_waits_for_the_first_rows() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "later");
    let queue = queue(store, &lake).await;
    let mut subscription = queue.subscription("early").start(StartAt::Snapshot).open().await.unwrap();
    assert_eq!(s3mq(store, &lake, &["send"], b"first\n").0, 0);
    assert_eq!(take(&mut subscription, 1).await, ["first"]);
    assert!(StartAt::Snapshot.resolve(&lake).await.is_err(), "the low level has no such start");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_has_no_lag_after_it_skipped_the_last_version() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), [order(0)]).await;
    table.commit(&[json!({ "remove": { "path": "1.parquet", "dataChange": true } })]).await;
    let queue = queue(store, &table.lake).await;
    let mut consumer = queue.consumer().skip_change_commits(true).open().await.unwrap();
    assert_eq!(next_batch(&mut consumer).await.len(), 1);
    let control = consumer.control();
    let caught_up = async {
        while control.metrics().waiting_for.is_none() || !control.metrics().lag.is_zero() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        received = consumer.receive() => panic!("{received:?}"),
        waited = tokio::time::timeout(DEADLINE, caught_up) => waited.expect("the lag ends"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_rows_of_a_vacuumed_file_are_not_lost() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    let mut add = table.store_rows(&orders(), (0..3).map(order)).await;
    add["add"]["stats"] = json!(r#"{"numRecords":3}"#);
    table.commit(&[add]).await;
    let queue = queue(store, &table.lake).await;
    let mut billing = queue.subscription("billing").open().await.unwrap();
    take(&mut billing, 2).await;
    billing.close().await.unwrap();
    store.store.objects().delete(&format!("{}/1.parquet", prefix(&table.lake)).into()).await.unwrap();
    let mut billing = queue.subscription("billing").open().await.unwrap();
    let error = tokio::time::timeout(DEADLINE, billing.receive()).await.unwrap().unwrap_err();
    assert!(matches!(error.loss(), Some(s3mq_queue::Loss::File { messages: Some(1) })), "{error}");
}

const PERSON: &str = "erased-person";

/// Prints where the two tables have a copy: in `data` files, in the `log`, or nowhere.
const COPIES: &str = r#"
import io, pyarrow.fs, pyarrow.parquet
from deltalake.fs import DeltaStorageHandler
places = set()
for table in (uri, uri + "-dead-letter"):
    files = DeltaStorageHandler(table, options)
    for file in files.get_file_info_selector(pyarrow.fs.FileSelector("", recursive=True)):
        if file.is_file:
            body = files.open_input_file(file.path).read()
            if file.path.endswith(".parquet"):
                body += repr(pyarrow.parquet.ParquetFile(io.BytesIO(body)).read().to_pylist()).encode()
            if b"erased-person" in body:
                places.add("log" if "_delta_log" in file.path else "data")
print(*sorted(places))
"#;

/// A deletion that has read the table before its compaction must fail, or the merged file would keep the rows.
const OVERTAKEN: &str = r#"
import unittest
from deltalake.exceptions import CommitFailedError
earlier = DeltaTable(uri, DeltaTable(uri, storage_options=options).version() - 1, options)
unittest.TestCase().assertRaises(CommitFailedError, earlier.delete, "customer = 'erased-person'")
"#;

async fn the_procedure_of_the_manual_leaves_no_copy(store: &TestStore) {
    let lake = &lake(store, "erasing");
    let page = for_table(include_str!("../../../../docs/operating.md"), store, lake).replace("c17", PERSON);
    let blocks: Vec<_> = page.split("```").filter_map(|block| block.strip_prefix("python")).collect();
    let [prepare, delete, by_key, by_content, vacuum] = blocks[..] else { panic!("{blocks:?}") };
    let python = |script: &[&str]| run_python(store, &prefix(lake), &script.concat());
    let round = |retention| RetentionOptions {
        retention,
        deleted_file_retention: Duration::from_secs(86_400),
        compact: true,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    };
    let compact = async || maintain(lake, &round(Duration::from_secs(86_400))).await.unwrap().compacted_files;

    // The person is in two compacted files, their merged file, a producer's file, statistics and dead letters.
    let queue = queue(store, lake).await;
    let producer = queue.producer().schema(Schema::from_json(orders().to_string()).unwrap()).key("customer");
    let producer = producer.commit_interval(Duration::from_secs(3_600)).open().await.unwrap();
    let mut billing =
        queue.subscription("billing").skip_change_commits(true).lease(DEADLINE).open().await.unwrap();
    for number in 0..3 {
        producer.send(order(number)).await.unwrap();
        producer.send(json!({ "customer": PERSON, "cents": 0 }).to_string()).await.unwrap();
        producer.flush().await.unwrap();
        for _ in 0..2 {
            next(&mut billing).await.bury("refused");
        }
    }
    billing.flush().await.unwrap();
    let letters = Lake::new(&store.store, format!("{}-dead-letter", prefix(lake)).parse().unwrap()).unwrap();
    let without_key = json!({ "customer": PERSON }).to_string();
    assert_eq!(s3mq(store, &letters, &["send"], without_key.as_bytes()).0, 0);
    python(&[prepare]);
    assert_eq!(compact().await, 2);

    // A producer commits between the deletion's reading and its commit.
    let send = format!(
        "import subprocess\nsubprocess.run([{:?}, 'send', '--lake-path', uri], input=b'{}', check=True)\norders.delete",
        env!("CARGO_BIN_EXE_s3mq"),
        order(3)
    );
    let count = "print(letters.to_pyarrow_table().num_rows)\n";
    let (delete, vacuum) = (delete.replace("orders.delete", &send), vacuum.replace("hours=1", "hours=0"));
    let printed = python(&[OVERTAKEN, &delete, by_key, count, by_content, count, COPIES, &vacuum, COPIES]);
    assert!(printed.ends_with("\n4\n3\ndata log\nlog\n"), "{printed}");

    producer.send(order(4)).await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(take(&mut billing, 2).await, [3, 4].map(order));
    billing.close().await.unwrap();
    assert_eq!(compact().await, 2);
    let mut rows = receive(store, lake, &["--start", "snapshot"]);
    rows.sort();
    assert_eq!(rows, [0, 1, 2, 3, 4].map(order));

    let expire = async {
        loop {
            for table in [lake, &letters] {
                maintain(table, &round(Duration::ZERO)).await.unwrap();
            }
            if python(&[COPIES]) == "\n" {
                break;
            }
        }
    };
    tokio::time::timeout(DEADLINE, expire).await.expect("the copies in the log expire");
}
