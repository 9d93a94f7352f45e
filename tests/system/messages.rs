//! `s3mq send` and `s3mq receive` in the grace period after a signal.

use std::io::Write;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::messages::{ENDLESS_SEND, receive, received, send, shell, with_streams};
use crate::support::snapshots::masked;
use crate::support::store::Store;

#[test]
fn a_subscription_has_the_timing_that_is_given() {
    let store = Store::start();
    send(&store, "", "a\n").exits(0);
    let timing = "--subscription s --lease-seconds 1h --ack-interval-ms 20m";
    let mut follower = receive(&store, &format!("--follow {timing}")).spawn();
    follower.wait_for_line("the message", |line| (line == "a").then_some(()));
    let saved = store.read("cursor.json");
    assert!(saved.contains(r#""durationMs":3600000"#), "{saved}");
    // The defaults would write it twice.
    std::thread::sleep(std::time::Duration::from_millis(2_500));
    assert_eq!(store.read("cursor.json"), saved);
    follower.signal(Signal::TERM);
    follower.finish().exits(130);
    assert_eq!(received(&store, timing), "");
}

#[test]
fn a_signal_that_also_ends_the_pipe_commits_no_half_line() {
    let store = Store::start();
    let mut follower = receive(&store, "--follow").spawn();
    let rounds = ["1\n", "2\n", "3\n", "4\n", "5\n", "6\n"];

    for line in rounds {
        let mut sender = with_streams(&store, "send --lake-path t --commit-interval 10ms");
        let mut sender = sender
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut pipe = sender.stdin.take().unwrap();
        let pid = Pid::from_child(&sender);
        pipe.write_all(format!("{line}half").as_bytes()).unwrap();
        follower.wait_for_line("the message", |printed| {
            (printed == line.trim()).then_some(())
        });

        // The sender finds both the closed pipe and the signal when it goes on.
        kill_process(pid, Signal::STOP).unwrap();
        drop(pipe);
        for signal in [Signal::INT, Signal::CONT] {
            kill_process(pid, signal).unwrap();
        }

        assert_eq!(sender.wait().unwrap().code(), Some(130));
    }

    assert_eq!(received(&store, ""), rounds.concat());
}

#[test]
fn a_signal_ends_both_commands_while_the_store_is_frozen() {
    let store = Store::start();
    // Waiting for the store would outlast the test.
    let patient = "--stall-timeout-seconds 1h --request-timeout-seconds 1h";
    let mut follower = receive(&store, &format!("--follow --subscription s {patient}")).spawn();
    let script = format!(
        "mkfifo pipe; exec 0<>pipe; echo abc >&0; TMPDIR=. exec \"$0\" send --lake-path t --commit-interval 10ms {patient}"
    );
    let sender = shell(&store, &script).spawn();
    follower.wait_for_line("the message", |line| (line == "abc").then_some(()));

    store.signal(Signal::STOP);
    sender.signal(Signal::TERM);
    follower.signal(Signal::TERM);

    // The store may have frozen before it answered the commit.
    snapshot!([masked(
        &sender.finish().failure(130),
        r"committed: (1\)|at least 0, at most 1\); the uncommitted .*)",
        "committed: [ONE, OR IN DOUBT])"
    )]);
    follower.finish().exits(130);
    store.signal(Signal::CONT);
}

#[test]
fn an_interrupted_send_counts_its_whole_lines() {
    let store = Store::start();
    let mut follower = receive(&store, "--follow").spawn();
    let sender = shell(&store, ENDLESS_SEND).spawn();
    follower.wait_for_line("the message", |line| (line == "a").then_some(()));
    sender.signal(Signal::INT);
    snapshot!([sender.finish().failure(130)]);
}

#[test]
fn a_follower_ends_with_a_summary_of_its_losses() {
    let faults = "[[rule]]\nmethod = 'GET'\nkey = '*/batches/*'\naction = 'corrupt'\noffset = 30";
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("faults.toml");
    std::fs::write(&path, faults).unwrap();
    let store = Store::with(&format!("--faults {}", path.display()));
    send(&store, "--group-commit", "pay 100 to ann\npay 200 to bob\n").exits(0);
    send(&store, "", "kept\n").exits(0);
    let mut texts = Vec::new();
    for options in ["--follow", "--follow --subscription s"] {
        let mut follower = receive(&store, options).spawn();
        follower.wait_for_line("the message", |line| (line == "kept").then_some(()));
        follower.signal(Signal::TERM);
        let ended = follower.finish();
        ended
            .exits(130)
            .check(ended.stdout == "kept\n", "not only the intact message");
        texts.push(ended.errors());
    }
    texts.push(receive(&store, "").run().exits(3).errors());
    snapshot!(texts);
}
