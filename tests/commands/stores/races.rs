//! Conditional PUTs that race: a store that lets two win is refused, and no other.

use super::*;

const CHECK: &str = "check --round-trips 1";

fn with_rules(options: &str, rules: &str) -> Store {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, rules).unwrap();
    Store::with(&format!("{options} --faults {}", file.path().display()))
}

#[test]
fn a_store_that_checks_a_condition_and_writes_later_is_refused() {
    let store = with_rules("", "[[rule]]\nkey = '*/race-*'\naction = 'racy-condition'\ndelay_ms = 1000");
    for command in [CHECK, BENCH, "send --lake-path t", "receive --lake-path t --subscription s"] {
        let finished = store.s3mq(command).run();
        finished.exits(1).complains(&["`If-None-Match: *`", "is not atomic", store.endpoint()]);
        leaves_nothing(&store, &finished);
    }
}

#[test]
fn a_store_that_lets_two_replace_one_object_is_refused() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |head| {
        (head.contains("/race-") && has_header(head, "if-match"))
            .then(|| answer("200 OK", "ETag: \"won\"\r\n", ""))
    });
    at(store.s3mq(CHECK), &gateway).run().exits(1).complains(&["`If-Match`", "is not atomic"]);
}

#[test]
fn conflicts_throttling_lost_answers_and_locks_are_no_reason_to_refuse_a_store() {
    for (options, rule) in [
        ("", "every = 2\naction = 'status'\nstatus = 409"),
        ("", "every = 2\naction = 'status'\nstatus = 429"),
        ("", "times = 12\naction = 'apply-then-reset'"),
        ("", "every = 2\naction = 'apply-then-status'\nstatus = 500"),
        ("--store-model minio-lan", "action = 'delay'\ndelay_ms = 1"),
    ] {
        let store = with_rules(options, &format!("[[rule]]\nmethod = 'PUT'\nkey = '*/race-*'\n{rule}"));
        let finished = store.s3mq(CHECK).run();
        finished.exits(0);
        leaves_nothing(&store, &finished);
    }
}

#[test]
fn a_store_whose_listings_omit_overwritten_keys_passes() {
    let store = with_rules("", "[[rule]]\naction = 'omit'\noverwritten = true");
    let finished = store.s3mq(CHECK).run();
    finished.exits(0);
    finished.check(finished.stdout.contains("only one wins"), "nothing raced");
    leaves_nothing(&store, &finished);
}
