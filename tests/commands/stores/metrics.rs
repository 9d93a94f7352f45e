//! What roles, `send` and `receive` serve to Prometheus.

use std::io::{Read, Seek, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::{ROLES, at};
use crate::support::excerpts::grouped;
use crate::support::gateway::{Gateway, refusal};
use crate::support::harness::{Running, S3mq, s3mq};
use crate::support::processes::wait_for;
use crate::support::store::Store;

fn free_address() -> SocketAddr {
    // Not the address of the other tests' servers, which might take the port meanwhile.
    TcpListener::bind("127.0.0.4:0")
        .unwrap()
        .local_addr()
        .unwrap()
}

fn serving(role: S3mq) -> (Running, SocketAddr) {
    let address = free_address();
    (
        role.arg(format!("--metrics-listen={address}")).spawn(),
        address,
    )
}

/// Waits until a series has a wanted value, and returns all metrics.
fn scrape_until(address: SocketAddr, series: &str, is_wanted: fn(f64) -> bool) -> String {
    wait_for(series, || {
        let mut connection = TcpStream::connect(address).ok()?;
        let mut answer = String::new();
        connection
            .write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
            .unwrap();
        connection.read_to_string(&mut answer).unwrap();

        let (_, metrics) = answer.split_once("\r\n\r\n")?;
        let value = metrics
            .lines()
            .find_map(|line| line.strip_prefix(series)?.trim().parse().ok())?;
        is_wanted(value).then(|| metrics.to_owned())
    })
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_metrics_of_both_roles() {
    let store = Store::start();
    let producer = serving(store.s3mq(
        "producer --lake-path queue --rate 100 --seconds-to-stream 1h --autocommit-duration-ms 100",
    ));
    let consumer = serving(store.s3mq(
        "consumer --lake-path queue --subscription one --lease-seconds 60 --warmup-seconds 0",
    ));
    scrape_until(
        consumer.1,
        "s3mq_subscription_acknowledged_total",
        |count| count > 0.0,
    );
    for ((_, address), name) in [
        (&producer, "s3mq_commit_seconds"),
        (&consumer, "s3mq_latency_seconds"),
    ] {
        let metrics = scrape_until(
            *address,
            &format!("{name}{{quantile=\"0.99\"}}"),
            |seconds| seconds > 0.0,
        );
        check_by_promtool(&metrics);
    }
}

fn check_by_promtool(metrics: &str) {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(metrics.as_bytes())
        .and_then(|()| file.rewind())
        .unwrap();
    let output = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}\n{metrics}");
}

/// The pages of two `receive`s that have waited for their table, and of the `send` that made it.
fn pages_of_send_and_receive() -> [String; 3] {
    let store = Store::start();
    let table = "table=\"s3://s3mq/t\"";
    let mut followers = ["", "--subscription s --lease-seconds 60"]
        .map(|options| serving(store.s3mq(&format!("receive --lake-path t --follow {options}"))));
    for (follower, _) in &mut followers {
        follower.wait_for_warning("there is no table at s3://s3mq/t yet");
    }

    let mut sender = Command::new(env!("CARGO_BIN_EXE_s3mq"));
    let address = free_address();
    sender.args([
        "send",
        "--lake-path=t",
        "--quiet",
        &format!("--metrics-listen={address}"),
    ]);
    let mut sender = sender
        .env_clear()
        .envs(store.variables())
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    sender
        .stdin
        .as_ref()
        .unwrap()
        .write_all(b"first message\nsecond message\n")
        .unwrap();

    let messages = |role| format!("s3mq_messages_total{{{table},role=\"{role}\"}}");
    let of_subscription = |name| format!("s3mq_subscription_{name}{{{table},subscription=\"s\"}}");
    let [(_, consumer_address), (_, subscriber_address)] = &followers;
    scrape_until(
        *subscriber_address,
        &of_subscription("acknowledged_total"),
        |count| count == 2.0,
    );
    let pages = [
        scrape_until(address, &messages("producer"), |count| count == 2.0),
        scrape_until(*consumer_address, &messages("consumer"), |count| {
            count == 2.0
        }),
        scrape_until(*subscriber_address, &of_subscription("backlog"), |count| {
            count == 0.0
        }),
    ];

    assert!(sender.wait().unwrap().success());
    pages
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_metrics_of_send_and_receive() {
    for page in &pages_of_send_and_receive() {
        check_by_promtool(page);
    }
}

#[test]
fn stats_serves_the_backlog_of_a_subscription_without_consumers() {
    let store = Store::start();
    let send = || store.s3mq("send --lake-path t").stdin_of("a\nb\nc\n").run();
    send().exits(0);
    let receive = "receive --lake-path t --subscription s --count 1";
    store.s3mq(receive).run().exits(0);
    let series =
        |name| format!("s3mq_subscription_{name}{{table=\"s3://s3mq/t\",subscription=\"s\"}}");

    let (_stats, address) = serving(store.s3mq("stats --lake-path t --watch"));

    let page = scrape_until(address, &series("backlog"), |count| count == 2.0);
    assert!(
        page.contains(&format!("{} 0\n", series("consumers"))),
        "{page}"
    );
    assert!(
        page.contains(&series("oldest_unacknowledged_seconds")),
        "{page}"
    );
    send().exits(0);
    scrape_until(address, &series("backlog"), |count| count == 5.0);
}

#[test]
fn send_has_the_series_of_a_producer_before_its_first_message() {
    let store = Store::start();
    let address = free_address();
    let mut sender = Command::new(env!("CARGO_BIN_EXE_s3mq"));
    sender.args([
        "send",
        "--lake-path=t",
        "--quiet",
        &format!("--metrics-listen={address}"),
    ]);
    let mut sender = sender
        .env_clear()
        .envs(store.variables())
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();

    let page = scrape_until(
        address,
        "s3mq_producer_pending{table=\"s3://s3mq/t\"}",
        |count| count == 0.0,
    );
    assert!(sender.wait().unwrap().success());

    assert!(
        page.contains("s3mq_producer_failed_total{table=\"s3://s3mq/t\"} 0\n"),
        "{page}"
    );
}

#[test]
fn send_and_receive_refuse_an_address_in_use_unless_it_is_a_roles_variable() {
    let mut texts = Vec::new();
    let store = Store::start();
    let taken = TcpListener::bind("127.0.0.4:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();

    for command in ["send --lake-path t", "receive --lake-path t"] {
        let command = || store.s3mq(command).stdin_of("");
        command()
            .env("S3MQ_METRICS_LISTEN", &address)
            .run()
            .exits(0);

        let with_flag = command().args(["--metrics-listen", &address]).run();
        texts.push(with_flag.failure(2));
    }

    snapshot!(grouped(texts));
}

#[test]
fn a_name_in_place_of_an_address_is_refused_with_an_example() {
    let mut texts = Vec::new();
    for option in [
        "send --metrics-listen",
        "consumer --metrics-listen",
        "serve --listen",
    ] {
        texts.push(s3mq(option).arg("localhost:9100").run().refusal());
    }
    snapshot!(grouped(texts));
}

#[test]
fn lag_is_zero_while_nothing_waits_and_grows_while_a_download_fails() {
    let store = Store::start();
    let fails = Arc::new(AtomicBool::new(false));
    let gateway = Gateway::before(store.endpoint(), {
        let fails = fails.clone();
        move |head| {
            (fails.load(Relaxed) && head.contains(".parquet"))
                .then(|| refusal("503 Slow Down", "SlowDown", "Later."))
        }
    });

    store.s3mq(ROLES[0]).run().exits(0);
    let (_consumer, address) = serving(at(store.s3mq(ROLES[1]), &gateway).arg("--producers=3"));
    scrape_until(address, "s3mq_lag_seconds", |lag| lag == 0.0);

    fails.store(true, Relaxed);
    store.s3mq(ROLES[0]).run().exits(0);
    scrape_until(address, "s3mq_lag_seconds", |lag| lag >= 2.0);
}
