//! Tables that vanish or have gaps, while a role is about to give up or to finish, and what a bench
//! leaves behind.

use crate::support::common::TestStore;
use crate::support::common::streams::put;
use crate::support::harness::Finished;
use crate::support::tables::objects;
use crate::support::vanishing::*;
use crate::world::Running;

impl Role for Running {
    fn start(store: &TestStore, arguments: &str) -> Self {
        store.spawn(arguments)
    }

    async fn has_received(&mut self, messages: u64) {
        self.wait_for_event("progress", |event| event["messages"] == messages)
            .await;
    }

    async fn ended(self) -> Finished {
        self.finish().await
    }
}

#[s3mq_testkit::test]
async fn a_gap_is_told_before_a_consumer_gives_up() {
    snapshot!(consumers_at_a_gap::<Running>(&TestStore::embedded().await).await);
}

#[s3mq_testkit::test]
async fn a_log_made_anew_is_told_before_a_consumer_gives_up() {
    snapshot!([consumer_of_a_log_made_anew::<Running>(&TestStore::embedded().await).await]);
}

#[s3mq_testkit::test]
async fn a_producer_whose_table_was_deleted_exits_with_1() {
    snapshot!([producer_of_a_deleted_table::<Running>(&TestStore::embedded().await).await]);
}

#[s3mq_testkit::test]
async fn a_bench_releases_a_new_lock_and_one_that_it_took_over() {
    let store = TestStore::embedded().await;
    let abandoned = r#"{"generation":7,"holder":"another","id":"3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52","renewal":3,"durationMs":1000}"#;
    put(&store, &"abandoned/.s3mq-bench.lock".into(), abandoned).await;
    for prefix in ["new", "abandoned"] {
        let results = tempfile::tempdir().unwrap();
        let places = format!(
            "--prefix {prefix} --output-dir {}",
            results.path().display()
        );
        store
            .run(&format!("bench --rate 100 --duration 1s {places}"))
            .await
            .exits(0);
        assert_eq!(objects(&store, prefix).await, [].into());
    }
}
