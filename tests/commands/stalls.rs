//! A store that stops answering for a while, in every way: nothing is lost or doubled, nothing hangs, and the result
//! says for how long it was. If the store doesn't come back, the roles end within their timeouts.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::harness::{Finished, Running, S3mq, at_once, s3mq};
use crate::support::processes::wait_for;
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

/// Attempts are given up soon, so that more than one of a request fails in a stall of a few seconds.
const IMPATIENT: &str = "--request-timeout-seconds 1 --retry-timeout-seconds 2";
/// s3mq promises to end in time. This limit leaves room for a busy machine.
const LIMIT: Duration = Duration::from_secs(30);

/// Everything that the producer committed came, once and in order.
#[track_caller]
fn nothing_is_missing(consumer: &Finished, consumed: &Value, committed: u64) {
    consumer.check(consumed["received"] == committed, format_args!("not {committed} received"));
    for stream in consumed["integrity"]["streams"].as_array().unwrap() {
        for wrong in ["lost", "duplicated", "out_of_order", "beyond_end"] {
            consumer.check(stream[wrong] == 0, format_args!("{wrong}: {}", stream[wrong]));
        }
    }
}

/// Asserts that a role reports a stall of about this many seconds, and no other.
#[track_caller]
fn says_the_stall(of: &Finished, summary: &Value, seconds: f64) {
    let stalls = &summary["store_stalls"];
    of.check(stalls["count"] == 1, format_args!("not one stall: {stalls}"));
    let longest = stalls["longest_seconds"].as_f64().unwrap();
    of.check(longest >= seconds, format_args!("a stall of {longest} s, not {seconds} or more"));
}

/// A server on one port that can be killed and started again with the objects it had.
struct RestartableServer {
    directory: TempDir,
    address: SocketAddr,
    store: Option<Store>,
}

impl RestartableServer {
    /// A server's port is free while the server is dead, so each server needs its own address, which ends with `host`.
    fn start(host: u8) -> Self {
        let address = TcpListener::bind(format!("127.0.0.{host}:0")).unwrap().local_addr().unwrap();
        let mut phoenix = Self { directory: tempfile::tempdir().unwrap(), address, store: None };
        phoenix.restart();
        phoenix
    }

    fn restart(&mut self) {
        let server = s3mq(&format!("serve --listen {}", self.address))
            .arg("--data-dir")
            .arg(self.directory.path())
            .env("S3MQ_SERVE_ACCESS_KEY", ACCESS_KEY)
            .env("S3MQ_SERVE_SECRET_KEY", SECRET_KEY);
        self.store = Some(Store::from_server(server.spawn()));
    }

    fn s3mq(&self, arguments: &str) -> S3mq {
        self.store.as_ref().unwrap().s3mq(arguments)
    }

    /// Kills the server for a few seconds. `meanwhile` says what happens to connections in that time.
    fn stop_for(&mut self, for_seconds: u64, meanwhile: WhileDown) {
        self.store = None;
        let stand_in = Placeholder::start(self.address, meanwhile);
        std::thread::sleep(Duration::from_secs(for_seconds));
        drop(stand_in);
        self.restart();
    }
}

/// What becomes of connections while the server is dead.
#[derive(Clone, Copy, Debug, PartialEq)]
enum WhileDown {
    Refused,
    Reset,
    Answered503,
}

/// Stands in for a dead server.
struct Placeholder {
    done: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Placeholder {
    fn start(address: SocketAddr, meanwhile: WhileDown) -> Option<Self> {
        if meanwhile == WhileDown::Refused {
            return None;
        }
        let listener = wait_for("the port", || TcpListener::bind(address).ok());
        listener.set_nonblocking(true).unwrap();
        let done = Arc::new(AtomicBool::new(false));
        let is_done = done.clone();
        let thread = std::thread::spawn(move || {
            while !is_done.load(Relaxed) {
                let Ok((mut connection, _)) = listener.accept() else {
                    std::thread::sleep(Duration::from_millis(5));
                    continue;
                };
                // Closing a connection with its request unread resets it.
                if meanwhile == WhileDown::Answered503 {
                    let _ = connection.set_nonblocking(false);
                    let _ = connection.set_read_timeout(Some(Duration::from_millis(200)));
                    let _ = connection.read(&mut [0; 65_536]);
                    let answer = "HTTP/1.1 503 Slow Down\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
                    let _ = connection.write_all(answer.as_bytes());
                }
            }
        });
        Some(Self { done, thread: Some(thread) })
    }
}

impl Drop for Placeholder {
    fn drop(&mut self) {
        self.done.store(true, Relaxed);
        self.thread.take().unwrap().join().unwrap();
    }
}

#[test]
fn a_store_that_fails_every_request_for_a_while_is_survived() {
    at_once([WhileDown::Refused, WhileDown::Reset, WhileDown::Answered503], |meanwhile| {
        let mut store = RestartableServer::start(10 + meanwhile as u8);
        let both = format!("--lake-path queue --autocommit-duration-ms 100 {IMPATIENT}");
        let mut consumer = store.s3mq(&format!("consumer --drain-timeout-seconds 3 {both}")).spawn();
        consumer.wait_for_event("ready", |_| true);
        let producer = format!("producer --rate 100 --seconds-to-stream 10 {both}");
        let mut producer = store.s3mq(&producer).spawn();
        producer.wait_for_progress();
        store.stop_for(6, meanwhile);
        let (producer, consumer) = (producer.finish(), consumer.finish());
        for (role, name) in [(&producer, "produced"), (&consumer, "consumed")] {
            role.exits(0);
            says_the_stall(role, &role.event(name), 5.0);
        }
        let consumed = consumer.event("consumed");
        nothing_is_missing(&consumer, &consumed, 1_000);
        consumer.check(consumed["recovery_seconds"].is_number(), format_args!("{meanwhile:?}: no recovery"));
    });
}

#[test]
fn a_store_that_stalls_while_the_table_is_opened_is_waited_for() {
    let store = Store::start();
    store.signal(Signal::STOP);
    let both = format!("--lake-path queue --autocommit-duration-ms 100 --no-preflight {IMPATIENT}");
    let mut roles = ["consumer", "producer --rate 100 --messages 100"]
        .map(|role| store.s3mq(&format!("{role} {both}")).spawn());
    roles.iter_mut().for_each(|role| role.wait_for_warning("has not answered for 5 s"));
    store.signal(Signal::CONT);
    let [consumer, producer] = roles.map(Running::finish);
    for role in [&consumer, &producer] {
        role.exits(0).check(role.stderr.contains("the store answers again"), "no all-clear");
    }
    nothing_is_missing(&consumer, &consumer.event("consumed"), 100);
}

#[test]
fn a_store_that_never_answers_again_ends_the_roles_when_told() {
    let store = Store::start();
    let both = format!("--lake-path queue --stall-timeout-seconds 3 --quiet {IMPATIENT}");
    let start = |role: &str| store.s3mq(&format!("{role} {both}")).spawn();
    let mut consumer = start("consumer");
    let producer = start("producer --rate 100 --seconds-to-stream 50");
    consumer.wait_for_progress();
    store.signal(Signal::STOP);
    for role in [producer, consumer] {
        let role = role.finish_within(LIMIT);
        role.exits(1);
        // Warnings may come before the error.
        let last = role.stderr.lines().last().unwrap_or_default();
        for words in ["error: ", "has not answered for 3 s", "s3://s3mq/queue", "--stall-timeout-seconds"] {
            role.check(last.contains(words), format_args!("the last line does not say `{words}`"));
        }
        role.check(role.event("failed")["exit_code"] == 1, "the event says otherwise");
    }
}

#[test]
fn a_checkpoint_that_meets_a_stall_harms_nobody() {
    let store = Store::start();
    let both = format!("--lake-path queue --autocommit-duration-ms 20 {IMPATIENT}");
    let mut consumer = store.s3mq(&format!("consumer {both}")).spawn();
    consumer.wait_for_event("ready", |_| true);
    // A checkpoint is nearly always running.
    let producer = format!("producer --rate 500 --seconds-to-stream 50 --checkpoint-interval 2 {both}");
    let mut producer = store.s3mq(&producer).spawn();
    producer.wait_for_event("mark", |mark| mark["outcome"] == "made");
    store.signal(Signal::STOP);
    producer.wait_for_warning("has not answered for 5 s");
    store.signal(Signal::CONT);
    // Wait for the messages that became due during the stall.
    producer.wait_for_event("progress", |event| event["messages"].as_u64() > Some(2_500));
    producer.signal(Signal::TERM);
    let (producer, consumer) = (producer.finish(), consumer.finish());
    let committed = producer.exits(130).event("produced")["committed"].as_u64().unwrap();
    nothing_is_missing(consumer.exits(0), &consumer.event("consumed"), committed);
}

#[test]
fn a_dead_endpoint_is_told_of_and_ends_in_time_without_a_preflight_too() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let commands =
        ["producer --lake-path queue --rate 1 --messages 1", "consumer --lake-path queue"].map(|command| {
            let command = format!("{command} --no-preflight --quiet --stall-timeout-seconds 7");
            Store::start().s3mq(&command).env("MINIO_S3_ENDPOINT", &endpoint).spawn()
        });
    for running in commands {
        let finished = running.finish_within(LIMIT);
        finished.exits(1);
        let lines: Vec<_> = finished.stderr.lines().collect();
        finished.check(lines.len() == 2, "expected a warning and an error");
        finished.check(lines[0].contains("has not answered for 5 s: LIST"), "the warning says otherwise");
        finished.check(lines[0].contains("retrying for another 2 s"), "it does not say for how long");
        let says = lines[1].starts_with("error: the store has not answered for 7 s: LIST")
            && lines[1].contains(&endpoint);
        finished.check(says, "the error says otherwise");
    }
}

/// A preflight has deadlines of its own, and keeps to shorter ones.
#[test]
fn a_preflight_takes_no_longer_than_a_request_may() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    at_once([IMPATIENT, "--stall-timeout-seconds 600"], |deadlines| {
        let check =
            Store::start().s3mq(&format!("check {deadlines}")).env("MINIO_S3_ENDPOINT", &endpoint).spawn();
        let limit = if deadlines == IMPATIENT { Duration::from_secs(10) } else { LIMIT };
        check.finish_within(limit).exits(1).complains(&["the store does not answer", &endpoint]);
    });
}

#[test]
fn permanent_errors_fail_fast_without_a_preflight() {
    let store = Store::start();
    for (variable, value, word) in [
        ("MINIO_S3_SECRET_ACCESS_KEY", "wrong", "SignatureDoesNotMatch"),
        ("MINIO_S3_ACCESS_KEY", "nobody", "InvalidAccessKeyId"),
        ("MINIO_S3_BUCKET", "no-such-bucket", "no bucket `no-such-bucket`"),
    ] {
        for command in ["producer --lake-path queue --rate 1 --messages 1", "consumer --lake-path queue"] {
            let running = store.s3mq(&format!("{command} --no-preflight")).env(variable, value).spawn();
            running.finish_within(LIMIT).exits(1).complains(&[word]);
        }
    }
}

#[test]
fn the_first_message_is_waited_for_as_long_as_told() {
    let store = Store::start();
    let consumer = store.s3mq("consumer --lake-path empty --wait-timeout-seconds 1").run();
    consumer.exits(1).complains(&["no message came to `empty` in 1 s", "--wait-timeout-seconds"]);
    consumer.check(consumer.event("consumed")["ended"] == "wait_timeout", "it ended for another reason");
}

#[test]
fn a_version_that_is_not_there_yet_is_said() {
    let store = Store::start();
    store.s3mq("producer --lake-path short --rate max --messages 5").run().exits(0);
    let consumer = store.s3mq("consumer --lake-path short --start 50 --wait-timeout-seconds 1 --quiet").run();
    consumer.exits(1);
    let said = consumer.stderr.contains("version 50 of s3://s3mq/short isn't there yet, the latest is 2");
    consumer.check(said, "it does not say what it waits for");
}
