//! Conditional PUTs that race: a store that lets two win is refused, and no other.

use super::*;
use crate::support::messages::shell;

const CHECK: &str = "check --round-trips 1";

fn with_rules(rules: &str) -> Store {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, rules).unwrap();
    Store::with(&format!("--faults {}", file.path().display()))
}

#[test]
fn a_store_that_lets_two_create_one_object_is_refused() {
    let store = Store::start();
    let gateway = Gateway::changing(store.endpoint(), |head, of_store| {
        if head.contains("/race-") && has_header(head, "if-none-match") {
            answer("200 OK", "ETag: \"won\"\r\n", "").into_bytes()
        } else {
            of_store
        }
    });

    let mut texts = Vec::new();
    for command in [
        CHECK,
        BENCH,
        "send --lake-path t",
        "receive --lake-path t --subscription s",
    ] {
        let finished = at(store.s3mq(command), &gateway).run();
        texts.push(
            finished
                .failure(1)
                .replace(&gateway.endpoint(), "[ENDPOINT]"),
        );
        leaves_nothing(&store, &finished);
    }

    snapshot!(grouped(texts));
}

#[test]
fn a_store_that_lets_two_replace_one_object_is_refused() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |head| {
        (head.contains("/race-") && has_header(head, "if-match"))
            .then(|| answer("200 OK", "ETag: \"won\"\r\n", ""))
    });
    snapshot!([at(store.s3mq(CHECK), &gateway).run().failure(1)]);
}

#[test]
fn a_store_whose_listings_omit_overwritten_keys_passes() {
    let store = with_rules("[[rule]]\naction = 'omit'\noverwritten = true");
    let finished = store.s3mq(CHECK).run();
    finished.exits(0);
    snapshot!([lines_with(&finished.stdout, "wins")]);
    leaves_nothing(&store, &finished);
}

#[test]
fn a_store_that_ignores_conditions_is_good_for_nothing() {
    let store = with_rules("[[rule]]\nmethod = 'PUT'\naction = 'ignore-condition'");
    let finished = store.s3mq(CHECK).run();
    snapshot!([lines_with(&finished.stdout, ": no"), finished.failure(1)]);
}

#[test]
fn a_refused_store_leaves_the_input_of_send_unread() {
    let store = with_rules("[[rule]]\nmethod = 'PUT'\naction = 'ignore-condition'");
    let script = "\"$0\" send --lake-path t --rejected bad || cat";
    let finished = shell(&store, script).stdin_of("a\nb\n").run();
    assert_eq!(finished.exits(0).stdout, "a\nb\n");
    assert!(!finished.path("bad").exists());
    leaves_nothing(&store, &finished);
}
