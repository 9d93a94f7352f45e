//! Whatever is killed, stopped or interrupted: the bench ends in time, leaves no process behind and
//! keeps what was finished.

use std::fs;
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::sync::Mutex;
use std::time::Duration;

use rustix::process::{Signal, getpid, set_child_subreaper};
use tokio::signal::unix::SignalKind;

use crate::support::harness::{EARLY, Finished, Running, at_once, s3mq};
use crate::support::messages::with_streams;
use crate::support::processes::{Process, children, wait_at_most, wait_for};
use crate::support::store::Store;

/// A bench promises to notice within 5 s; a busy machine gets twice as long.
const NOTICED: Duration = Duration::from_secs(10);

/// A bench in the middle of its second rate.
struct Sweep {
    bench: Running,
    consumer: Process,
    producer: Process,
    /// The files of the first rate as they were then.
    finished: Vec<(&'static str, String)>,
}

impl Sweep {
    const FINISHED: [&str; 3] = [
        "benchmark-results/200.csv",
        "benchmark-results/200.json",
        "benchmark-results/summary.csv",
    ];

    fn in_its_second_rate() -> Self {
        let bench = s3mq(
            "bench --range-start 200 --range-end 400 --range-step 200 --seconds-to-stream 5 \
             --autocommit-duration-ms 100 --warmup-seconds 0 --quiet",
        );
        let bench = bench.leading_a_group().spawn();
        let child = |role: &str| {
            wait_for(role, || {
                children(bench.pid())
                    .into_iter()
                    .find(|child| is_role(child, role) && child.command.contains("/400 "))
            })
        };
        let consumer = child("consumer");
        let producer = child("producer");
        bench.wait_for_rows("benchmark-results/400.csv");
        let finished =
            Self::FINISHED.map(|name| (name, fs::read_to_string(bench.path(name)).unwrap()));
        Self {
            bench,
            consumer,
            producer,
            finished: finished.into(),
        }
    }

    /// Waits for the bench to end, and checks what is left.
    #[track_caller]
    fn ends_in_order(self) -> Finished {
        let finished = self.bench.finish_within(NOTICED);
        for child in [&self.consumer, &self.producer] {
            wait_at_most(NOTICED, "the end of a child", || {
                child.is_gone().then_some(())
            });
        }
        for (name, before) in &self.finished {
            finished.check(
                finished.read(name) == *before,
                format_args!("{name} was changed"),
            );
        }
        let files: Vec<_> = finished
            .files()
            .into_iter()
            .filter(|name| name.contains("/400."))
            .collect();
        finished.check(!files.is_empty(), "the second rate has no files");
        let are_partial = files.iter().all(|name| name.ends_with(".partial"));
        finished.check(are_partial, "the second rate is not only partial");
        finished
    }
}

fn is_role(child: &Process, role: &str) -> bool {
    child.command.split(' ').nth(1) == Some(role)
}

#[test]
fn a_killed_producer_ends_the_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.producer.signal(Signal::KILL);
    snapshot!([sweep.ends_in_order().failure(1)]);
}

#[test]
fn a_killed_consumer_ends_the_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.consumer.signal(Signal::KILL);
    snapshot!([sweep.ends_in_order().failure(1)]);
}

#[test]
fn a_child_that_is_asked_to_end_by_somebody_else_ends_the_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.consumer.signal(Signal::TERM);
    snapshot!([sweep.ends_in_order().failure(1)]);
}

/// Under `nohup`, the tests ignore SIGHUP, and a bench would inherit that. With a handler here, it
/// gets the default instead.
fn let_children_get_sighup() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let _handler = tokio::signal::unix::signal(SignalKind::hangup()).unwrap();
}

#[test]
fn an_interrupted_bench_ends_its_children() {
    let_children_get_sighup();
    let errors = Mutex::new(Vec::new());
    at_once([Signal::INT, Signal::TERM, Signal::HUP], |signal| {
        let sweep = Sweep::in_its_second_rate();
        sweep.bench.signal(signal);
        let finished = sweep.ends_in_order();
        errors.lock().unwrap().push(finished.failure(130));
        let has_row = finished
            .stdout
            .lines()
            .any(|line| line.trim_start().starts_with("200 "));
        finished.check(has_row, "the row of the finished rate is missing");
        finished.check(
            finished.stdout.contains("Partial"),
            "the answer is not marked",
        );
    });
    snapshot!(errors.into_inner().unwrap());
}

#[test]
fn an_interrupted_search_or_set_of_runs_ends_in_time() {
    let cases = [
        (
            "capacity --autocommit-duration-ms 50",
            "capacity-results/search.csv",
        ),
        (
            "bench --rate 1000 --commit-interval 50ms,100ms,200ms",
            "benchmark-results/interval-50ms/summary.csv",
        ),
        (
            "bench --rate 1000 --repeat 9 --autocommit-duration-ms 50",
            "benchmark-results/1/summary.csv",
        ),
    ];
    at_once(cases, |(command, first)| {
        let running = s3mq(&format!("{command} --seconds-to-stream 2 --quiet {EARLY}")).spawn();
        wait_for("a finished rate", || {
            running.path(first).exists().then_some(())
        });
        running.signal(Signal::INT);
        running.finish_within(NOTICED).exits(130);
    });
}

#[test]
fn a_stopped_child_does_not_keep_an_interrupted_bench() {
    let sweep = Sweep::in_its_second_rate();
    sweep.producer.signal(Signal::STOP);
    sweep.bench.signal(Signal::INT);
    snapshot!([sweep.ends_in_order().failure(130)]);
}

#[test]
fn ctrl_c_on_a_terminal_reaches_the_whole_group_and_ends_the_bench_the_same() {
    let sweep = Sweep::in_its_second_rate();
    sweep.bench.signal_group(Signal::INT);
    snapshot!([sweep.ends_in_order().failure(130)]);
}

/// A service manager signals all processes of its service.
#[test]
fn a_signal_to_the_bench_and_its_roles_keeps_the_figures_so_far() {
    let sweep = Sweep::in_its_second_rate();
    sweep.bench.signal(Signal::TERM);
    sweep.consumer.signal(Signal::TERM);
    sweep.producer.signal(Signal::TERM);

    let finished = sweep.ends_in_order();

    let partial = finished
        .exits(130)
        .json("benchmark-results/400.json.partial");
    let result = &partial["result"];
    assert_eq!(result["consumer"]["ended"], "end_of_stream");
    assert_eq!(
        result["consumer"]["received"],
        result["producer"]["committed"]
    );
}

#[test]
fn a_killed_bench_leaves_no_child_and_keeps_what_was_finished() {
    let sweep = Sweep::in_its_second_rate();
    sweep.bench.signal(Signal::KILL);
    // The children notice the bench's end on their standard input.
    sweep.ends_in_order();
}

#[test]
fn a_consumer_waits_for_a_frozen_producer_beyond_its_drain_timeout() {
    let bench = s3mq(
        "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 5 \
         --autocommit-duration-ms 50 --drain-timeout-seconds 3",
    );
    let bench = bench.spawn();
    let child = |role: &'static str| {
        wait_for(role, || {
            children(bench.pid())
                .into_iter()
                .find(|child| is_role(child, role))
        })
    };
    let consumer = child("consumer");
    let producer = child("producer");
    bench.wait_for_rows("benchmark-results/100.csv");

    producer.signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(4));
    let has_given_up = consumer.is_gone();
    producer.signal(Signal::CONT);
    let finished = bench.finish();

    finished.exits(0);
    let result = finished.result(100);
    finished.check(!has_given_up, "the consumer gave up");
    finished.check(
        result["result"]["consumer"]["received"] == 500,
        "the consumer gave up",
    );
}

#[test]
fn a_second_interruption_ends_at_once() {
    let store = Store::start();
    let command =
        "producer --lake-path stuck --rate 100 --seconds-to-stream 50 --autocommit-duration-ms 100";
    let mut producer = store.s3mq(command).spawn();
    producer.wait_for_progress();
    // From now on nothing can be committed, and a single interruption would wait for a while.
    store.signal(Signal::STOP);
    while !producer.has_ended() {
        producer.signal(Signal::INT);
        std::thread::sleep(Duration::from_millis(20));
    }
    // The message differs from the message of a producer that gave up waiting.
    snapshot!([producer.finish().failure(130)]);
}

#[test]
fn a_second_interruption_ends_a_bench_at_once_and_its_children_with_it() {
    let store = Store::start();
    let command =
        "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 50 --quiet";
    let mut bench = store.s3mq(command).spawn();
    wait_for("data", || {
        store
            .keys()
            .iter()
            .any(|key| key.ends_with(".parquet"))
            .then_some(())
    });
    let roles = children(bench.pid());

    // From now on nothing can be brought to its end, and a single interruption would wait for a
    // while.
    store.signal(Signal::STOP);
    while !bench.has_ended() {
        bench.signal(Signal::INT);
        std::thread::sleep(Duration::from_millis(20));
    }

    snapshot!([bench.finish().failure(130)]);
    assert_eq!(roles.len(), 2);
    wait_at_most(NOTICED, "the end of the roles", || {
        roles.iter().all(Process::is_gone).then_some(())
    });
}

#[test]
fn a_killed_bench_leaves_no_stopped_child_either() {
    // The kernel continues stopped processes that are orphaned, but not under a supervisor that
    // adopts them and is of their session, as we are now.
    set_child_subreaper(Some(getpid())).unwrap();
    let sweep = Sweep::in_its_second_rate();
    sweep.consumer.signal(Signal::STOP);
    sweep.producer.signal(Signal::STOP);
    sweep.bench.signal(Signal::KILL);
    sweep.ends_in_order();
}

#[test]
fn an_orphan_that_is_stuck_says_that_its_input_was_closed() {
    // The server can't end in order, because its standard output is full.
    let (mut full, _unread) = UnixStream::pair().unwrap();
    full.set_nonblocking(true).unwrap();
    while full.write(&[0; 4096]).is_ok() {}
    full.set_nonblocking(false).unwrap();

    let store = Store::start();
    let output = with_streams(&store, "serve --listen 127.0.0.1:0 --exit-on-stdin-eof")
        .stdin(Stdio::null())
        .stdout(OwnedFd::from(full))
        .stderr(Stdio::piped())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(130));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        stderr.contains("error: standard input was closed"),
        "{stderr}"
    );
}
