//! Tables that vanish or have gaps, while a role is about to give up or to finish. These cases run
//! in the simulated world, and with real processes on MinIO. Each returns the errors of its roles.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::Queue;

use super::common::TestStore;
use super::common::streams::*;
use super::harness::Finished;

/// A real or a simulated process.
pub(crate) trait Role {
    fn start(store: &TestStore, arguments: &str) -> Self;
    async fn has_received(&mut self, messages: u64);
    async fn ended(self) -> Finished;
}

fn start_role<R: Role>(store: &TestStore, lake: &Queue, arguments: &str) -> R {
    R::start(store, &format!("{arguments} --lake-path {}", prefix(lake)))
}

/// Waits until a role exits with this code, and returns its errors. They must not blame a producer.
async fn errors(role: impl Role, code: i32) -> String {
    let ended = role.ended().await;
    ended
        .exits(code)
        .check(
            !ended.stderr.contains("may have died"),
            "it blames a producer",
        )
        .errors()
}

/// Consumers time out at version 3, which is missing from the log.
pub(crate) async fn consumers_at_a_gap<R: Role>(store: &TestStore) -> Vec<String> {
    let lake = lake(store, "gap-and-giving-up");
    send_each(&lake, 5).await;
    // The checkpoint lets a consumer open the table in spite of the gap.
    let (_requests, result) = lake.make_checkpoint(5, Default::default()).await;
    result.unwrap();
    clean(store, &lake, 3..4).await;

    let mut transcripts = Vec::new();
    // By itself, the consumer would list the log only after ten seconds.
    for arguments in [
        "consumer --start earliest --drain-timeout-seconds 0.5",
        "consumer --drain-timeout-seconds 0.5 --expected-messages 1000",
        // This consumer starts at the gap and receives nothing, so the wait timeout applies.
        "consumer --wait-timeout-seconds 0.5 --start 3",
    ] {
        let consumer: R = start_role(store, &lake, arguments);
        transcripts.push(errors(consumer, 3).await);
    }
    transcripts
}

/// While a consumer waits for more messages, its log is deleted and a shorter one is written.
pub(crate) async fn consumer_of_a_log_made_anew<R: Role>(store: &TestStore) -> String {
    let lake = lake(store, "anew-and-giving-up");
    send_each(&lake, 5).await;
    let mut consumer: R = start_role(
        store,
        &lake,
        "consumer --expected-messages 1000 --drain-timeout-seconds 3",
    );
    consumer.has_received(50).await;
    clean(store, &lake, 0..7).await;
    send(&lake, 2, 1).await;
    errors(consumer, 3).await
}

/// The log is deleted after a producer's first commits.
pub(crate) async fn producer_of_a_deleted_table<R: Role>(store: &TestStore) -> String {
    let lake = lake(store, "deleted-under-a-producer");
    let producer: R = start_role(
        store,
        &lake,
        "producer --rate 20 --messages 60 --autocommit-duration-ms 100",
    );
    let committed = async {
        while store.store.objects().head(&entry(&lake, 3)).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE, committed).await.unwrap();
    clean(store, &lake, 0..4).await;
    errors(producer, 1).await
}
