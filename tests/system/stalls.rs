//! A server that is killed and started again, while its port refuses, resets or throttles. Nothing
//! is lost or doubled, and the roles say how long the outage was.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::harness::{Finished, S3mq, at_once, s3mq};
use crate::support::processes::wait_for;
use crate::support::stalls::{IMPATIENT, nothing_is_missing};
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

/// Asserts that a role reports a stall of about this many seconds, and no other.
#[track_caller]
fn says_the_stall(of: &Finished, summary: &Value, seconds: f64) {
    let stalls = &summary["store_stalls"];
    of.check(
        stalls["count"] == 1,
        format_args!("not one stall: {stalls}"),
    );
    let longest = stalls["longest_seconds"].as_f64().unwrap();
    of.check(
        longest >= seconds,
        format_args!("a stall of {longest} s, not {seconds} or more"),
    );
}

/// A server on one port that can be killed and started again with the objects it had.
struct RestartableServer {
    directory: TempDir,
    address: SocketAddr,
    store: Option<Store>,
}

impl RestartableServer {
    /// A server's port is free while the server is dead, so each server needs its own address,
    /// which ends with `host`.
    fn start(host: u8) -> Self {
        let address = TcpListener::bind(format!("127.0.0.{host}:0"))
            .unwrap()
            .local_addr()
            .unwrap();
        let mut phoenix = Self {
            directory: tempfile::tempdir().unwrap(),
            address,
            store: None,
        };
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

    /// Kills the server for a few seconds. `meanwhile` says what happens to connections in that
    /// time.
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
                    let answer =
                        "HTTP/1.1 503 Slow Down\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
                    let _ = connection.write_all(answer.as_bytes());
                }
            }
        });
        Some(Self {
            done,
            thread: Some(thread),
        })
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
    at_once(
        [WhileDown::Refused, WhileDown::Reset, WhileDown::Answered503],
        |meanwhile| {
            let mut store = RestartableServer::start(10 + meanwhile as u8);
            let both = format!("--lake-path queue --autocommit-duration-ms 100 {IMPATIENT}");
            let mut consumer = store
                .s3mq(&format!("consumer --drain-timeout-seconds 3 {both}"))
                .spawn();
            consumer.wait_for_event("ready", |_| true);
            let producer = format!("producer --rate 100 --seconds-to-stream 10 {both}");
            let mut producer = store.s3mq(&producer).spawn();
            producer.wait_for_progress();

            store.stop_for(6, meanwhile);
            let producer = producer.finish();
            let consumer = consumer.finish();

            for (role, name) in [(&producer, "produced"), (&consumer, "consumed")] {
                role.exits(0);
                says_the_stall(role, &role.event(name), 5.0);
            }
            let consumed = consumer.event("consumed");
            nothing_is_missing(&consumer, &consumed, 1_000);
            consumer.check(
                consumed["recovery_seconds"].is_number(),
                format_args!("{meanwhile:?}: no recovery"),
            );
        },
    );
}
