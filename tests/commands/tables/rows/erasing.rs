//! Rows that another client deletes from a queue.

use std::time::Duration;

use s3mq_queue::StartAt;
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::rows::Schema;

use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::lake;
use crate::tables::snippets::for_table;

on_every_store!(
    #[ignore = "needs Python"]
    the_procedure_of_the_manual_leaves_no_copy,
);

#[tokio::test(flavor = "multi_thread")]
async fn receive_stops_at_a_deletion_or_skips_it_or_starts_after_it() {
    let store = &TestStore::embedded().await;
    let lake = &rewritten(store).await.lake;

    let mut said = Vec::new();
    for (subscription, other_subscription) in [
        (&[][..], &[][..]),
        (&["--subscription", "one"], &["--subscription", "other"]),
    ] {
        let stopping = [&["receive", "--start", "2"], subscription].concat();
        said.push(s3mq(store, lake, &stopping, "").exits(1).errors());

        let skipping = [
            &["receive", "--start", "2", "--skip-change-commits"],
            subscription,
        ]
        .concat();
        let skipped = s3mq(store, lake, &skipping, "");
        assert_eq!(skipped.exits(0).stdout, order(3) + "\n");
        said.push(skipped.errors());

        let from_snapshot = [&["--start", "snapshot"], other_subscription].concat();
        assert_eq!(
            receive(store, lake, &from_snapshot),
            [0, 2, 3].map(order),
            "{from_snapshot:?}"
        );
    }

    let seek = [
        "subscription",
        "seek",
        "--subscription",
        "one",
        "--to",
        "snapshot",
    ];
    s3mq(store, lake, &seek, "").exits(0);
    assert_eq!(
        receive(store, lake, &["--subscription", "one"]),
        [0, 2, 3].map(order)
    );

    assert_eq!(
        receive(store, lake, &["--ignore-removes", "--skip-change-commits"]),
        [0, 1, 2, 3].map(order)
    );

    snapshot!(said);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_of_no_table_waits_for_the_first_rows() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "later");
    let queue = queue(store, &lake).await;
    let mut subscription = queue
        .subscription("early")
        .lease(DEADLINE)
        .start(StartAt::Snapshot)
        .open()
        .await
        .unwrap();
    s3mq(store, &lake, &["send"], "first\n").exits(0);
    assert_eq!(take(&mut subscription, 1).await, ["first"]);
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

/// A deletion that has read the table before its compaction must fail, or the merged file would
/// keep the rows.
const OVERTAKEN: &str = r#"
import unittest
from deltalake.exceptions import CommitFailedError
earlier = DeltaTable(uri, DeltaTable(uri, storage_options=options).version() - 1, options)
unittest.TestCase().assertRaises(CommitFailedError, earlier.delete, "customer = 'erased-person'")
"#;

async fn the_procedure_of_the_manual_leaves_no_copy(store: &TestStore) {
    let lake = &lake(store, "erasing");
    // The person is replaced first, since the table's random name may contain "c17" too.
    let page = include_str!("../../../../examples/erasing.md").replace("c17", PERSON);
    let page = for_table(&page, store, lake);
    let blocks: Vec<_> = page
        .split("```")
        .filter_map(|block| block.strip_prefix("python"))
        .collect();
    let [prepare, delete, by_key, by_content, vacuum] = blocks[..] else {
        panic!("{blocks:?}")
    };

    let python = |script: &[&str]| run_python(store, &prefix(lake), &script.concat());
    let round = |retention| RetentionOptions {
        retention,
        deleted_file_retention: Duration::from_secs(86_400),
        compact: true,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    };
    let compact = async || {
        lake.maintain(&round(Duration::from_secs(86_400)))
            .await
            .unwrap()
            .compacted_files
    };

    // The person is in two compacted files, their merged file, a producer's file, statistics and
    // dead letters.
    let queue = queue(store, lake).await;
    let producer = queue
        .producer()
        .schema(Schema::from_json(orders().to_string()).unwrap())
        .key("customer");
    let producer = producer
        .commit_interval(Duration::from_secs(3_600))
        .open()
        .await
        .unwrap();
    let mut billing = queue
        .subscription("billing")
        .skip_change_commits(true)
        .lease(DEADLINE)
        .open()
        .await
        .unwrap();

    for number in 0..3 {
        producer.send(order(number)).await.unwrap();
        producer
            .send(json!({ "customer": PERSON, "cents": 0 }).to_string())
            .await
            .unwrap();
        producer.flush().await.unwrap();
        for _ in 0..2 {
            next(&mut billing).await.bury("refused");
        }
    }
    billing.flush().await.unwrap();

    let letters = Queue::at(
        &store.store,
        format!("{}-dead-letter", prefix(lake)).parse().unwrap(),
    )
    .unwrap();
    let without_key = json!({ "customer": PERSON }).to_string();
    s3mq(store, &letters, &["send"], &without_key).exits(0);

    python(&[prepare]);
    assert_eq!(compact().await, 2);

    // A producer commits between the deletion's reading and its commit.
    let send = format!(
        "import subprocess\nsubprocess.run([{:?}, 'send', '--lake-path', uri], input=b'{}', check=True)\norders.delete",
        env!("CARGO_BIN_EXE_s3mq"),
        order(3)
    );
    let count = "print(letters.to_pyarrow_table().num_rows)\n";
    let delete = delete.replace("orders.delete", &send);
    let vacuum = vacuum.replace("hours=1", "hours=0");
    let printed = python(&[
        OVERTAKEN, &delete, by_key, count, by_content, count, COPIES, &vacuum, COPIES,
    ]);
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
                table.maintain(&round(Duration::ZERO)).await.unwrap();
            }
            if python(&[COPIES]) == "\n" {
                break;
            }
        }
    };
    tokio::time::timeout(DEADLINE, expire)
        .await
        .expect("the copies in the log expire");
}
