//! `s3mq maintain`.

use rustix::process::Signal;

use crate::support::harness::s3mq;
use crate::support::store::Store;

#[test]
fn rounds_keep_young_messages_and_go_on_until_a_signal() {
    let store = Store::start();
    store
        .s3mq("producer --lake-path kept --rate max --messages 5")
        .run()
        .exits(0);
    let mut maintain = store
        .s3mq("maintain --lake-path kept --retention 1d --every 100ms")
        .spawn();
    for _ in 0..2 {
        assert_eq!(
            maintain.wait_for_event("maintained", |_| true)["expired_files"],
            0
        );
    }
    maintain.signal(Signal::INT);
    maintain.finish().exits(130);
}

#[test]
fn what_cannot_be_maintained_is_refused() {
    let store = Store::start();
    snapshot!([
        s3mq("maintain --lake-path x --retention 1d --deleted-file-retention 1m")
            .run()
            .refusal(),
        s3mq("maintain --lake-path x --retention 1s")
            .run()
            .refusal(),
        store
            .s3mq("maintain --lake-path nothing --retention 1d")
            .run()
            .failure(1),
    ]);
    assert!(store.keys().is_empty(), "{:?}", store.keys());
}
