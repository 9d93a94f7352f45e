//! S3 Express One Zone, as the embedded server imitates it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::{BENCH, ROLES, at, has_header};
use crate::support::excerpts::grouped;
use crate::support::gateway::{Gateway, answer, refusal};
use crate::support::store::Store;

const DIRECTORY_BUCKET: &str = "--bucket queue--use1-az4--x-s3";

fn carries_a_queue(store: &Store, gateway: &Gateway) {
    let run = |command: &str| at(store.s3mq(command), gateway).run();
    run("check --round-trips 1").exits(0);
    run("producer --lake-path queue --rate 100 --messages 30 --autocommit-duration-ms 50 --checkpoint-interval 2 --group-commit").exits(0);
    assert_eq!(run(ROLES[1]).exits(0).event("consumed")["received"], 30);
    assert_eq!(
        run("consumer --lake-path queue --subscription one --lease-seconds 60")
            .exits(0)
            .event("consumed")["received"],
        30
    );
    run("maintain --lake-path queue --retention 1d").exits(0);
    assert_eq!(
        run(&format!("{BENCH} --producers 2"))
            .exits(0)
            .received("100"),
        100
    );
}

#[test]
#[ignore = "slow"]
fn a_directory_bucket_carries_a_queue() {
    let store = Store::with(DIRECTORY_BUCKET);
    let gateway = Gateway::before(store.endpoint(), |_| None);
    carries_a_queue(&store, &gateway);
    for head in gateway.heads() {
        assert_ne!(
            head.contains("?session "),
            has_header(&head, "x-amz-s3session-token"),
            "{head}"
        );
        assert!(!head.contains("start-after"), "{head}");
    }
}

#[test]
#[ignore = "slow"]
fn any_store_may_lack_start_after() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |head| {
        head.contains("start-after=")
            .then(|| refusal("501 Not Implemented", "NotImplemented", "No."))
    });
    carries_a_queue(&store, &gateway);
}

#[test]
fn a_session_that_is_throttled_or_ends_early_is_created_again() {
    let store = Store::with(DIRECTORY_BUCKET);
    let requests = AtomicUsize::new(0);
    let gateway = Gateway::before(store.endpoint(), move |_| {
        match requests.fetch_add(1, Relaxed) {
            0 => Some(refusal("503 Slow Down", "SlowDown", "Later.")),
            3 => Some(refusal("400 Bad Request", "ExpiredToken", "Ended.")),
            _ => None,
        }
    });
    at(store.s3mq(ROLES[0]), &gateway).run().exits(0);
    let creates: Vec<_> = gateway
        .heads()
        .iter()
        .map(|head| head.contains("?session "))
        .collect();
    assert_eq!(creates[..4], [true, true, false, false]);
    // One replaces the preflight's session, and one is for the producer's own connection.
    assert_eq!(creates[4..].iter().filter(|creates| **creates).count(), 2);
}

#[test]
fn the_reason_for_getting_no_session_is_named() {
    let mut texts = Vec::new();
    let store = Store::with(DIRECTORY_BUCKET);
    for answer in [
        refusal("403 Forbidden", "AccessDenied", "Not you."),
        answer("200 OK", "", "<ListBucketResult/>"),
    ] {
        let gateway = Gateway::alone(move |_| answer.clone());
        texts.push(at(store.s3mq("check"), &gateway).run().failure(1));
    }
    snapshot!(grouped(texts));
}
