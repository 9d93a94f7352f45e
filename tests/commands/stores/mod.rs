//! Stores that answer in unusual ways, each imitated by a gateway in front of the embedded store.
//! If the store can carry a queue, commands have to work. Otherwise they must end soon and name the
//! reason.

mod aws_settings;
mod express;
mod metrics;
mod policies;
mod races;
mod uploads;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use crate::support::answers::{
    before_an_unsorted_store, in_chunks, parts, with_body, without_header,
};
use crate::support::closed_port::closed_address;
use crate::support::excerpts::{grouped, lines_with};
use crate::support::gateway::{Gateway, answer, refusal};
use crate::support::harness::{Finished, S3mq, at_once};
use crate::support::snapshots::masked;
use crate::support::store::Store;

const BENCH: &str = "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 1 \
                     --autocommit-duration-ms 250 --checkpoint-interval 2 --quiet";

/// The roles, the producer first.
const ROLES: [&str; 2] = [
    "producer --lake-path queue --rate 1 --messages 1",
    "consumer --lake-path queue --start earliest",
];

fn at(command: S3mq, gateway: &Gateway) -> S3mq {
    command.env("MINIO_S3_ENDPOINT", &gateway.endpoint())
}

fn is_bulk_delete(head: &str) -> bool {
    head.starts_with("POST ") && head.lines().next().unwrap_or_default().contains("?delete")
}

fn has_header(head: &str, name: &str) -> bool {
    head.to_lowercase().contains(&format!("\r\n{name}:"))
}

/// Drops the expected count of the objects that are left, as a command does if their listing takes
/// long.
fn without_count(text: &str, count: &str) -> String {
    text.replace(&format!("{count} left"), "objects are left")
}

fn leaves_nothing(store: &Store, finished: &Finished) {
    let left = store.keys();
    finished.check(left.is_empty(), format_args!("left: {left:?}"));
}

/// MinIO of some ages, and others, insist on `Content-MD5` for `DeleteObjects`.
#[test]
#[ignore = "slow"]
fn a_store_that_insists_on_content_md5_is_cleaned_up() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |head| {
        (is_bulk_delete(head) && !has_header(head, "content-md5")).then(|| {
            refusal(
                "400 Bad Request",
                "MissingContentMD5",
                "Missing required header Content-Md5.",
            )
        })
    });
    for command in ["check --round-trips 3", BENCH] {
        let finished = at(store.s3mq(command), &gateway).run();
        finished.exits(0);
        leaves_nothing(&store, &finished);
    }
    assert!(
        gateway.heads().iter().any(|head| is_bulk_delete(head)),
        "nothing was deleted in bulk"
    );
}

/// A store that can't delete in bulk at all is known before anything is measured.
#[test]
fn a_store_that_deletes_nothing_in_bulk_is_refused_by_the_preflight() {
    let mut texts = Vec::new();
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |head| {
        is_bulk_delete(head).then(|| {
            refusal(
                "501 Not Implemented",
                "NotImplemented",
                "A header is not known.",
            )
        })
    });
    for command in ["check --round-trips 3", BENCH] {
        let finished = at(store.s3mq(command), &gateway).run();
        texts.push(without_count(&finished.failure(1), "8 objects are"));
        finished.check(!finished.stdout.contains("/s "), "a rate was run");
    }
    snapshot!(grouped(texts));
}

/// `DeleteObjects` answers 200 and says for each key what became of it.
#[test]
fn a_key_that_can_not_be_deleted_just_now_is_asked_for_again() {
    for code in ["InternalError", "SlowDown"] {
        let store = Store::start();
        let failures = Arc::new(AtomicUsize::new(0));
        let counted = failures.clone();
        let gateway = Gateway::changing(store.endpoint(), move |head, answer| {
            let (_, body) = parts(&answer);
            let body = String::from_utf8_lossy(body).into_owned();
            if !is_bulk_delete(head)
                || !body.contains("<Deleted>")
                || !counted.fetch_add(1, Relaxed).is_multiple_of(2)
            {
                return answer;
            }

            let failed = format!("<Code>{code}</Code><Message>Please try again.</Message></Error>");
            let body = body
                .replacen("<Deleted>", "<Error>", 1)
                .replacen("</Deleted>", &failed, 1);
            with_body(&answer, &body)
        });

        let finished = at(store.s3mq(BENCH), &gateway).run();

        finished.exits(0);
        leaves_nothing(&store, &finished);
        assert!(failures.load(Relaxed) > 1, "nothing failed");
    }
}

/// A bench reports the objects that it can't delete, and doesn't blame the access policy.
#[test]
fn objects_that_are_left_are_said() {
    let store = Store::start();
    let gateway = Gateway::changing(store.endpoint(), move |head, answer| {
        let (_, body) = parts(&answer);
        let body = String::from_utf8_lossy(body).into_owned();
        let deletes_data =
            is_bulk_delete(head) && body.contains("<Key>") && body.contains("/100/part-");
        if !deletes_data {
            return answer;
        }
        let failed = "<Code>InvalidObjectState</Code><Message>It is held.</Message></Error>";
        let errors = body
            .replace("<Deleted>", "<Error>")
            .replace("</Deleted>", failed);
        with_body(&answer, &errors)
    });

    let finished = at(store.s3mq(BENCH), &gateway).run();

    finished.exits(1);
    let stderr = without_count(&finished.stderr, "1 object is");
    snapshot!(["left below", "InvalidObjectState"].map(|words| lines_with(&stderr, words)));
    // The store only said that it hadn't deleted the others.
    assert_eq!(store.keys(), ["adhoc/s3-messaging/100/_s3mq/marker.json"]);

    finished.check(!finished.stderr.contains("policy"), "it isn't the policy");
}

#[test]
#[ignore = "slow"]
fn a_store_that_lists_in_another_order_carries_a_queue() {
    let store = Store::start();
    let gateway = before_an_unsorted_store(&store);
    assert_eq!(
        at(store.s3mq(BENCH), &gateway)
            .run()
            .exits(0)
            .received("100"),
        100
    );
    let check = at(store.s3mq("check --round-trips 1"), &gateway).run();
    snapshot!([lines_with(&check.exits(0).stdout, "order")]);
}

/// A gap in the log of such a store is found without a listing of the whole log.
#[test]
#[ignore = "slow"]
fn a_gap_in_an_unsorted_stores_log_is_named() {
    let store = Store::start();
    let gateway = before_an_unsorted_store(&store);
    at(
        store.s3mq("preload --lake-path queue --versions 30 --quiet"),
        &gateway,
    )
    .run()
    .exits(0);
    let gateway = Gateway::before(&gateway.endpoint(), |head| {
        head.contains("00000000000000000012.json")
            .then(|| refusal("404 Not Found", "NoSuchKey", "Not here."))
    });
    let consumer = "consumer --lake-path queue --start 0";
    let finished = at(store.s3mq(consumer), &gateway).run();
    snapshot!([finished.exits(3).errors()]);
}

/// Shards that are listed one after the other: each page is in order, and the next one isn't behind
/// it.
fn before_a_store_of_two_shards(store: &Store) -> Gateway {
    let version = |key: &str| {
        key.rsplit('/')
            .next()?
            .strip_suffix(".json")?
            .parse::<u64>()
            .ok()
    };
    // Entries of odd versions come second.
    let (second, first): (Vec<_>, Vec<_>) = store
        .keys()
        .into_iter()
        .map(|key| (store.size(&key), key))
        .partition(|(_, key)| version(key).is_some_and(|version| version % 2 == 1));

    Gateway::before(store.endpoint(), move |head| {
        let line = head.lines().next().unwrap_or_default();
        if !line.contains("list-type=2") || !line.contains("_delta_log") {
            // The server still has entries in its index that were removed from its disk.
            let path = line.split(' ').nth(1).unwrap_or_default();
            let is_listed = first
                .iter()
                .chain(&second)
                .any(|(_, key)| path.ends_with(key.as_str()));
            let is_gone = !line.starts_with("PUT ") && version(path).is_some() && !is_listed;
            return is_gone
                .then(|| refusal("404 Not Found", "NoSuchKey", "The key does not exist."));
        }

        let after = line
            .split("start-after=")
            .nth(1)
            .and_then(|rest| rest.split(['&', ' ']).next());
        let after = after.map(|key| key.replace("%2F", "/")).unwrap_or_default();
        let is_second = line.contains("continuation-token=");
        let keys = (if is_second { &second } else { &first }).iter();
        let contents: String = keys
            .filter(|(_, key)| key.starts_with("queue/_delta_log/") && *key > after)
            .map(|(size, key)| {
                format!(
                    "<Contents><Key>{key}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified>\
                     <ETag>&quot;1&quot;</ETag><Size>{size}</Size><StorageClass>STANDARD</StorageClass></Contents>"
                )
            })
            .collect();

        let more = if is_second {
            "<IsTruncated>false</IsTruncated>"
        } else {
            "<IsTruncated>true</IsTruncated><NextContinuationToken>odd</NextContinuationToken>"
        };
        let body =
            format!("<?xml version=\"1.0\"?><ListBucketResult>{more}{contents}</ListBucketResult>");
        Some(answer("200 OK", "Content-Type: application/xml\r\n", &body))
    })
}

#[test]
#[ignore = "slow"]
fn a_store_whose_pages_are_out_of_order_carries_a_queue() {
    let store = Store::start();
    store
        .s3mq("preload --lake-path queue --versions 120 --checkpoint-interval 0 --quiet")
        .run()
        .exits(0);
    let gateway = before_a_store_of_two_shards(&store);

    for start in ["earliest", "0"] {
        let consumer = format!(
            "consumer --lake-path queue --start {start} --expected-messages 120 --no-preflight"
        );
        let consumed = at(store.s3mq(&consumer), &gateway).run();
        let summary = consumed.event("consumed");
        consumed.check(summary["received"] == 120, &summary);
        consumed.check(summary["lost_files"] == 0, &summary);
        consumed.exits(0);
    }

    for version in [119, 120] {
        let checkpoint = format!("checkpoint --lake-path queue --at-version {version}");
        at(store.s3mq(&checkpoint), &gateway).run().exits(0);
    }

    // Another client has cleaned the log, so the rows come from a snapshot.
    let name = |version: u64| format!("queue/_delta_log/{version:020}.json");
    let removed = store.remove(|key| (0..=30).any(|version| key == name(version)));
    assert_eq!(removed, 31);

    let gateway = before_a_store_of_two_shards(&store);
    let consumer =
        "consumer --lake-path queue --start earliest --expected-messages 120 --no-preflight";
    let consumed = at(store.s3mq(consumer), &gateway).run();
    let summary = consumed.event("consumed");
    consumed.check(summary["received"] == 120, &summary);
    consumed.check(summary["first_version"] == 120, &summary);
    consumed.exits(0);
}

/// A redirect that leads nowhere, or within the same host, doesn't come from AWS.
#[test]
#[ignore = "slow"]
fn a_redirect_without_another_host_is_named() {
    let mut texts = Vec::new();
    let store = Store::start();
    let without_scheme = format!("Location: //localhost:{}/b\r\n", closed_address().port());

    for status in [
        "301 Moved Permanently",
        "302 Found",
        "307 Temporary Redirect",
        "308 Permanent Redirect",
    ] {
        let gateways = [
            ("", ""),
            ("", "<html>moved</html>"),
            ("Location: \r\n", ""),
            ("Location: /login\r\n", ""),
            ("Location: /login\r\n", "<html>moved</html>"),
            (&without_scheme, ""),
        ]
        .map(|(headers, body)| {
            let redirect = answer(status, headers, body);
            Gateway::alone(move |_| redirect.clone())
        });

        let [producer, consumer] = ROLES.map(|role| format!("{role} --no-preflight"));
        for command in ["check", &producer, &consumer] {
            for gateway in &gateways {
                texts.push(at(store.s3mq(command), gateway).run().failure(1));
            }
        }
    }

    snapshot!(grouped(texts));
}

/// Never follow with credentials: another host would get signed requests.
#[test]
fn a_redirect_is_not_followed_and_its_target_is_named() {
    let mut texts = Vec::new();
    let elsewhere = Gateway::alone(|_| answer("200 OK", "", ""));
    let store = Store::start();

    for status in [
        "301 Moved Permanently",
        "302 Found",
        "303 See Other",
        "307 Temporary Redirect",
        "308 Permanent Redirect",
    ] {
        let target = format!("{}/s3mq/somewhere", elsewhere.endpoint());
        let gateway = Gateway::alone(move |_| {
            answer(
                status,
                &format!("Location: {target}\r\n"),
                "<html>moved</html>",
            )
        });

        let [producer, consumer] = ROLES.map(|role| format!("{role} --no-preflight"));
        for command in ["check", BENCH, &producer, &consumer] {
            let error = at(store.s3mq(command), &gateway).run().failure(1);
            texts.push(error.replace(&elsewhere.endpoint(), "[TARGET]"));
        }
    }

    assert!(
        elsewhere.heads().is_empty(),
        "followed: {:?}",
        elsewhere.heads()
    );
    snapshot!(grouped(texts));
}

/// A missing header is permanent, so the request isn't retried for a minute. The error names the
/// header.
#[test]
fn an_answer_without_its_length_or_its_etag_is_refused_soon_and_named() {
    let mut texts = Vec::new();
    let store = Store::start();
    at(
        store.s3mq("preload --lake-path queue --versions 3 --quiet"),
        &Gateway::before(store.endpoint(), |_| None),
    )
    .run()
    .exits(0);

    let chunked = Gateway::changing(store.endpoint(), |head, answer| {
        if head.starts_with("GET ") && !head.contains("list-type=2") {
            in_chunks(&answer)
        } else {
            answer
        }
    });
    let no_etag = Gateway::changing(store.endpoint(), |head, answer| {
        if head.starts_with("PUT ") {
            without_header(&answer, "etag")
        } else {
            answer
        }
    });

    let producer =
        "producer --lake-path queue --rate 1 --messages 1 --append-to-existing --no-preflight";
    for (gateway, header, command) in [
        (&chunked, "content-length", "check"),
        (&chunked, "content-length", BENCH),
        (
            &chunked,
            "content-length",
            "consumer --lake-path queue --no-preflight",
        ),
        (&no_etag, "etag", "check"),
        (&no_etag, "etag", BENCH),
        (&no_etag, "etag", producer),
    ] {
        let before = gateway.heads().len();

        let finished = at(store.s3mq(command), gateway).run();

        finished.exits(1);
        finished.check(
            finished.stderr.to_lowercase().contains(header),
            "the header's name",
        );
        texts.push(finished.errors());
        let sent = gateway.heads().len() - before;
        finished.check(sent < 30, format_args!("{sent} requests"));
    }

    snapshot!(grouped(texts));
}

/// The lock is taken with the care of a commit: a request that breaks off, or an answer that is
/// lost, is neither an error nor another bench.
#[test]
#[ignore = "slow"]
fn a_lock_survives_resets_and_lost_answers() {
    for (is_applied, first) in [(false, 1), (true, 1)] {
        let store = Store::start();
        let puts = Arc::new(AtomicUsize::new(0));
        let is_lock_put =
            |head: &str| head.starts_with("PUT ") && head.contains("/.s3mq-bench.lock");
        let gateway = if is_applied {
            Gateway::changing(store.endpoint(), move |head, answer| {
                if is_lock_put(head) && puts.fetch_add(1, Relaxed) < first {
                    Vec::new()
                } else {
                    answer
                }
            })
        } else {
            Gateway::before(store.endpoint(), move |head| {
                (is_lock_put(head) && puts.fetch_add(1, Relaxed) < first).then(String::new)
            })
        };
        for _ in 0..2 {
            at(store.s3mq(BENCH), &gateway).run().exits(0);
        }
    }
}

/// A lock whose holder is gone is taken over with the same care.
#[test]
fn a_stale_lock_is_taken_over_though_the_answer_is_lost() {
    let store = Store::start();
    at(
        store.s3mq(BENCH),
        &Gateway::before(store.endpoint(), |_| None),
    )
    .run()
    .exits(0);

    let puts = AtomicUsize::new(0);
    let is_lock = |head: &str| head.contains("/.s3mq-bench.lock");
    let gateway = Gateway::changing(store.endpoint(), move |head, answer| {
        let is_first = || puts.fetch_add(1, Relaxed) == 0;
        if head.starts_with("PUT ")
            && is_lock(head)
            && answer.starts_with(b"HTTP/1.1 200")
            && is_first()
        {
            return Vec::new();
        }
        // Make the lock look as if its holder were gone.
        if head.starts_with("GET ") && is_lock(head) && puts.load(Relaxed) == 0 {
            let lease = String::from_utf8_lossy(parts(&answer).1).into_owned();
            let held = lease.replace("\"holder\":null", "\"holder\":\"mine\"");
            return with_body(
                &answer,
                &held.replace("\"durationMs\":30000", "\"durationMs\":500"),
            );
        }
        answer
    });

    let finished = at(store.s3mq(BENCH), &gateway).run();

    snapshot!([lines_with(&finished.exits(0).stderr, "taking over")]);
}

/// Ceph's gateway of some versions answers 412 to each If-Match.
#[test]
fn a_store_that_refuses_each_condition_ends_the_second_bench_and_says_what_to_do() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |head| {
        let is_refused = head.starts_with("PUT ") && has_header(head, "if-match");
        is_refused.then(|| {
            refusal(
                "412 Precondition Failed",
                "PreconditionFailed",
                "It doesn't hold.",
            )
        })
    });
    at(
        store.s3mq(BENCH),
        &Gateway::before(store.endpoint(), |_| None),
    )
    .run()
    .exits(0);
    let finished = at(store.s3mq(BENCH), &gateway).run();
    snapshot!([finished.failure(1)]);
}

/// A DELETE without a condition could take the lock of whoever took it over meanwhile away.
#[test]
fn a_lock_is_released_conditionally() {
    let store = Store::start();
    let gateway = Gateway::before(store.endpoint(), |_| None);
    at(store.s3mq(BENCH), &gateway).run().exits(0);
    let heads = gateway.heads();
    let deletes = |head: &String| head.starts_with("DELETE ") && head.contains("/.s3mq-bench.lock");
    assert!(!heads.iter().any(deletes), "{heads:?}");
    let puts: Vec<_> = heads
        .iter()
        .filter(|head| head.starts_with("PUT ") && head.contains("/.s3mq-bench.lock"))
        .collect();
    assert!(puts.len() >= 2, "{puts:?}");
    assert!(
        puts[1..]
            .iter()
            .all(|head| has_header(head, "if-match") || has_header(head, "if-none-match")),
        "{puts:?}"
    );
}

/// Signatures carry a time: a clock that is off is no matter of the policy.
#[test]
fn clock_skew_is_reported_with_its_size() {
    let mut texts = Vec::new();
    let store = Store::start();
    let later_seconds = s3mq_clock::wall_us() as u64 / 1_000_000 + 3600;
    let date = httpdate::fmt_http_date(std::time::UNIX_EPOCH + Duration::from_secs(later_seconds));
    let headers = format!("Date: {date}\r\nContent-Type: application/xml\r\n");
    let body = "<?xml version=\"1.0\"?><Error><Code>RequestTimeTooSkewed</Code><Message>The difference between the \
                request time and the server's time is too large.</Message></Error>";
    let refused = answer("403 Forbidden", &headers, body);
    let gateway = Gateway::alone(move |_| refused.clone());
    let mask_skew = |text: &str| masked(text, r"3\d{3} s behind", "[AN HOUR] behind");

    for command in ["check", BENCH] {
        let finished = at(store.s3mq(command), &gateway).run();
        texts.push(mask_skew(&finished.failure(1)));
        finished.check(finished.stderr.len() < 300, "it is a short line");
        finished.check(!finished.stderr.contains("policy"), "it isn't the policy");
    }

    for role in ROLES {
        let finished = at(store.s3mq(&format!("{role} --no-preflight")), &gateway).run();
        texts.push(mask_skew(&finished.failure(1)));
    }

    snapshot!(grouped(texts));
}

/// A store that takes only names of the form BUCKET.HOST says so, and how to give them.
#[test]
fn a_need_for_virtual_hosted_addressing_is_diagnosed() {
    let mut texts = Vec::new();
    let store = Store::start();
    let sentence = "Please use virtual hosted style to access.";
    let gateway =
        Gateway::alone(move |_| refusal("403 Forbidden", "SecondLevelDomainForbidden", sentence));
    for command in ["check", BENCH] {
        texts.push(at(store.s3mq(command), &gateway).run().failure(1));
    }
    snapshot!(grouped(texts));
}

/// Whatever a store says for its refusal is shown.
#[test]
fn the_stores_error_message_is_shown() {
    let mut texts = Vec::new();
    let store = Store::start();
    let sentence = "Access denied by bucket quota of tenant 7";
    let gateway = Gateway::alone(move |_| refusal("403 Forbidden", "AccessDenied", sentence));

    for command in ["check", BENCH] {
        texts.push(at(store.s3mq(command), &gateway).run().failure(1));
    }

    // The error blames the access policy only if the policy is the cause. The store's message is
    // shown even beside our own advice.
    for code in [
        "QuotaExceeded",
        "AccountProblem",
        "InvalidAccessKeyId",
        "ExpiredToken",
    ] {
        let gateway =
            Gateway::alone(move |_| refusal("403 Forbidden", code, "The store's own sentence"));
        let [producer, consumer] = ROLES.map(|role| format!("{role} --no-preflight"));
        for command in ["check", BENCH, &producer, &consumer] {
            let finished = at(store.s3mq(command), &gateway).run();
            texts.push(finished.failure(1));
            finished.check(!finished.stderr.contains("policy"), "it isn't the policy");
        }
    }

    snapshot!(grouped(texts));
}

/// Harmless deviations from the protocol, as old or unusual gateways have them, are tolerated.
#[test]
#[ignore = "slow"]
fn unusual_responses_are_tolerated() {
    let http_1_0 = |_: &str, answer: Vec<u8>| {
        let text = answer
            .strip_prefix(b"HTTP/1.1")
            .map(|rest| [b"HTTP/1.0", rest].concat());
        text.unwrap_or(answer)
    };
    let no_date = |_: &str, answer: Vec<u8>| without_header(&answer, "date");
    let no_server = |_: &str, answer: Vec<u8>| without_header(&answer, "server");
    let no_content_type = |_: &str, answer: Vec<u8>| without_header(&answer, "content-type");
    // 100 Continue before the answer, asked for or not.
    let continued =
        |_: &str, answer: Vec<u8>| [b"HTTP/1.1 100 Continue\r\n\r\n", answer.as_slice()].concat();
    let calls = Arc::new(AtomicUsize::new(0));
    let retry_after = move |_: &str, whole: Vec<u8>| {
        if calls.fetch_add(1, Relaxed).is_multiple_of(7) {
            answer("503 Slow Down", "Retry-After: 1\r\n", "").into_bytes()
        } else {
            whole
        }
    };

    type Change = Box<dyn Fn(&str, Vec<u8>) -> Vec<u8> + Send + Sync>;
    let changes: [(&str, Change); 6] = [
        ("HTTP/1.0", Box::new(http_1_0)),
        ("no Date", Box::new(no_date)),
        ("no Server", Box::new(no_server)),
        ("no Content-Type", Box::new(no_content_type)),
        ("100 Continue", Box::new(continued)),
        ("Retry-After", Box::new(retry_after)),
    ];

    at_once(changes, |(name, change)| {
        let store = Store::start();
        let gateway = Gateway::changing(store.endpoint(), change);

        let finished = at(store.s3mq(BENCH), &gateway).run();

        finished
            .exits(0)
            .check(finished.received("100") == 100, name);
        leaves_nothing(&store, &finished);
    });
}

/// S3 may answer a request 200 and say in the body that it failed.
#[test]
fn an_error_in_the_body_of_a_200_is_no_listing() {
    let store = Store::start();
    let calls = AtomicUsize::new(0);
    let gateway = Gateway::changing(store.endpoint(), move |head, whole| {
        let is_some = head.contains("list-type=2") && calls.fetch_add(1, Relaxed) % 3 == 1;
        let body = "<?xml version=\"1.0\"?><Error><Code>InternalError</Code><Message>Try again.</Message></Error>";
        if is_some {
            with_body(&whole, body)
        } else {
            whole
        }
    });
    let finished = at(store.s3mq(BENCH), &gateway).run();
    finished.exits(0);
    leaves_nothing(&store, &finished);
}
