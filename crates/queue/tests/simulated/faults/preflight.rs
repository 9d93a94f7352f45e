//! The preflight's verdict on `If-Match` when its requests fail.

use std::ops::RangeInclusive;
use std::time::Duration;

use s3mq_queue::admin::s3::check_store;
use s3mq_queue::storage::Needs;

use super::{Faulty, rule};

/// The numbers of the test object's PUTs with `If-Match`. Two with `If-None-Match` come first.
const CURRENT_ETAG: u32 = 3;
const STALE_ETAG: u32 = 4;
/// More PUTs than fit into the retry timeout.
const LAST_RETRY: u32 = 100;

/// Runs a preflight in which these PUTs of the test object fail. Returns its lines on `If-Match`.
async fn verdict(puts: RangeInclusive<u32>, action: &str, status: u16) -> String {
    let nth: Vec<_> = puts.collect();
    let fault = format!("nth = {nth:?}\naction = '{action}'\nstatus = {status}");
    let faulty = Faulty::new(&rule("PUT", "*/object-0", &fault), Duration::from_secs(2)).await;

    let prefix = "checked".parse().unwrap();
    let mut lines = Vec::new();
    let report = |line: &'static str| lines.push(line);
    check_store(Needs::Delete, faulty.queue.store(), &prefix, report)
        .await
        .unwrap();
    faulty.assert_all_fired();

    lines.retain(|line| line.contains("If-Match"));
    lines.join("\n")
}

#[s3mq_testkit::test]
async fn an_unrelated_error_does_not_show_that_if_match_works() {
    for status in [403, 503] {
        let said = verdict(STALE_ETAG..=LAST_RETRY, "status", status).await;
        assert_eq!(said, "", "status {status}");
    }
}

#[s3mq_testkit::test]
async fn a_temporary_error_does_not_show_that_if_match_is_refused() {
    assert_eq!(verdict(CURRENT_ETAG..=LAST_RETRY, "status", 503).await, "");
}

#[s3mq_testkit::test]
async fn if_match_works_although_a_response_is_lost() {
    let said = verdict(CURRENT_ETAG..=CURRENT_ETAG, "apply-then-status", 503).await;
    assert_eq!(said, "PUT with If-Match replaces that object, and no other");
}

#[s3mq_testkit::test]
async fn a_refusal_of_the_current_etag_is_reported() {
    let said = verdict(CURRENT_ETAG..=LAST_RETRY, "status", 412).await;
    assert!(said.starts_with("PUT with If-Match is refused"), "{said}");
}

#[s3mq_testkit::test]
async fn a_denied_put_says_nothing_about_if_match() {
    let rule = "method = 'PUT'\nkey = '*/object'\nnth = [2]\naction = 'status'\nstatus = 403";
    let server = s3mq_testkit::S3::default().rule(rule).start().await;
    let store = crate::common::TestStore::of_server(server).await;
    let prefix = "denied".parse().unwrap();
    let never = Box::pin(std::future::pending());
    let checked = s3mq_queue::admin::s3::check_conditions(&store.store, &prefix, never).await;
    let error = checked.unwrap_err().to_string();
    assert!(error.contains("403"), "{error}");
}
