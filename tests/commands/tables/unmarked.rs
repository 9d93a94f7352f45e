//! What a bench does with a table that lacks its mark, as those of releases before 0.1.5 do.

use s3mq_queue::Queue;
use s3mq_queue::measure::Batch;

use crate::support::common::TestStore;
use crate::support::common::streams::{data_files, producer};
use crate::support::tables::s3mq_on;

#[tokio::test(flavor = "multi_thread")]
async fn a_bench_empties_it_only_if_each_message_is_a_test_message() {
    struct Case<'a> {
        last_message: &'a str,
        exit_code: i32,
        files_left: usize,
    }
    let now = format!("{}.000000 abc", s3mq_clock::wall_us() / 1_000_000);
    let cases = [
        Case {
            last_message: &now,
            exit_code: 0,
            files_left: 0,
        },
        Case {
            last_message: "an order",
            exit_code: 2,
            files_left: 1,
        },
        Case {
            last_message: "1000000000.000000 long ago",
            exit_code: 2,
            files_left: 1,
        },
    ];

    for case in cases {
        let store = TestStore::embedded().await;
        let lake = Queue::at(
            &store.store.clone().with_hedging(false),
            "runs/100".parse().unwrap(),
        )
        .unwrap();
        let mut producer = producer(&lake, 0).await;
        producer
            .append(Batch::from_iter([&*now, case.last_message]))
            .await
            .unwrap();
        producer.close().await.unwrap();

        let bench = s3mq_on(
            &store,
            "bench --prefix runs --rate 100 --duration 1s --commit-interval 100ms",
        )
        .run();

        bench.exits(case.exit_code);
        let files = data_files(&store, &lake).await;
        assert_eq!(
            files.len(),
            case.files_left,
            "{}: {bench}",
            case.last_message
        );
    }
}
