//! Aged tables and checkpoints, from outside.

use crate::support::harness::s3mq;
use crate::support::store::Store;

#[test]
fn a_preload_is_whole() {
    let store = Store::start();
    let finished = store
        .s3mq("preload --lake-path aged --versions 40 --checkpoint-interval 15 --quiet")
        .run();
    finished.exits(0);
    let event = finished.event("preloaded");
    finished.check(event["last_version"] == 40, &event);
    finished.check(event["checkpoints"] == 3, &event);
}

#[test]
fn a_checkpoint_needs_an_existing_version() {
    let mut texts = Vec::new();
    let store = Store::start();
    store
        .s3mq("preload --lake-path aged --versions 20 --checkpoint-interval 0 --quiet")
        .run()
        .exits(0);
    let has_checkpoint = || {
        store
            .keys()
            .iter()
            .any(|key| key.ends_with("00012.checkpoint.parquet"))
    };

    let missing = store
        .s3mq("checkpoint --lake-path aged --at-version 99")
        .run();
    texts.push(missing.failure(1));
    let has_any_checkpoint = store.keys().iter().any(|key| key.contains(".checkpoint."));
    missing.check(!has_any_checkpoint, "there is a checkpoint");

    let no_table = store
        .s3mq("checkpoint --lake-path nowhere --at-version 3")
        .run();
    texts.push(no_table.failure(1));

    let finished = store
        .s3mq("checkpoint --lake-path aged --at-version 12")
        .run();
    finished.exits(0);
    let event = finished.event("checkpointed");
    finished.check(event["version"] == 12, &event);
    finished.check(has_checkpoint(), &event);
    let requests = event["requests"].as_array().unwrap();
    let purposes: Vec<_> = requests
        .iter()
        .map(|row| row["purpose"].as_str().unwrap())
        .collect();
    finished.check(purposes.contains(&"checkpoint"), &event);
    finished.check(purposes.contains(&"commit_get_hit"), &event);

    snapshot!(texts);
}

#[test]
fn a_preload_of_nothing_is_refused() {
    snapshot!([
        s3mq("preload --lake-path aged --versions 0")
            .run()
            .refusal(),
        s3mq("bench --range-start 1 --range-end 1 --range-step 1 --preload-versions -1")
            .run()
            .refusal()
    ]);
}
