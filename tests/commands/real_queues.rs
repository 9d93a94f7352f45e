//! Commands leave a user's messages alone, unless their command line says otherwise.

use crate::support::messages::{LONG_LEASE, received, send};
use crate::support::store::Store;

#[test]
fn a_measuring_consumer_leaves_real_messages_in_their_subscription() {
    let store = Store::start();
    let produce = "producer --lake-path t --rate max --messages 5";
    store.s3mq(produce).run().exits(0);
    // The first message looks like a test message, but comes from `send`.
    let lines = "1798761600.250000 paid\nshipped\n";
    send(&store, "", lines).exits(0);

    for kind in ["exclusive", "key_shared"] {
        let subscription = format!("--subscription {kind} --subscription-type {kind}");
        let consume = format!("consumer --lake-path t {subscription} {LONG_LEASE} --producers 2");
        let refused = store.s3mq(&consume).run();

        assert!(refused.exits(2).stderr.contains("is no test message"));
        assert_eq!(received(&store, &subscription), lines);
    }
}

#[test]
fn test_messages_go_to_a_real_queue_only_on_request() {
    let store = Store::start();
    send(&store, "", "paid\n").exits(0);
    let produce = "producer --lake-path t --rate max --messages 5";

    let producer = store.s3mq(produce).run();
    let preload = store.s3mq("preload --lake-path t --versions 2").run();

    snapshot!([producer.exits(2).errors(), preload.exits(2).errors()]);
    assert_eq!(received(&store, ""), "paid\n");
    store
        .s3mq(produce)
        .arg("--append-to-existing")
        .run()
        .exits(0);
    assert_eq!(received(&store, "").lines().count(), 6);
}

#[test]
fn no_variable_names_what_clean_deletes() {
    let store = Store::start();
    send(&store, "", "paid\n").exits(0);

    for variable in ["S3MQ_LAKE_PATH", "S3MQ_PREFIX"] {
        let of_a_run = store.s3mq("clean --run s3://s3mq/run --yes");
        of_a_run.env(variable, "t").run().exits(0);
        store.s3mq("clean --yes").env(variable, "t").run().exits(2);

        assert_eq!(received(&store, ""), "paid\n", "{variable}");
    }
}

#[test]
fn a_short_retention_needs_a_unit() {
    let store = Store::start();
    send(&store, "", "paid\n").exits(0);
    let maintain = |options| {
        store
            .s3mq(&format!("maintain --lake-path t {options}"))
            .run()
    };

    let messages = maintain("--retention 14");
    let files = maintain("--retention 14s --deleted-file-retention 720");

    snapshot!([messages.exits(2).errors(), files.exits(2).errors()]);
    maintain("--retention 3600 --deleted-file-retention 720s").exits(0);
}

#[test]
fn nothing_is_created_inside_another_table() {
    let store = Store::start();
    send(&store, "", "paid\n").exits(0);
    let before = store.keys();

    let mut errors = Vec::new();
    for command in [
        "send --lake-path t/events",
        "send --lake-path t/queues/new/events --append-to-existing",
        "bench --rate 10 --prefix t/bench",
    ] {
        let refused = store.s3mq(command).stdin_of("shipped\n").run();
        errors.push(refused.exits(2).errors());
    }

    snapshot!(errors);
    assert_eq!(store.keys(), before);
    let beside = store.s3mq("send --lake-path t-events");
    beside.stdin_of("shipped\n").run().exits(0);
}

#[test]
fn a_queue_that_send_has_created_takes_keys_later() {
    let store = Store::start();
    send(&store, "", "paid\n").exits(0);

    send(&store, "-K :", "ann:shipped\n").exits(0);

    assert_eq!(received(&store, ""), "paid\nshipped\n");
}
