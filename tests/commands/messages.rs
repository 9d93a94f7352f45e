//! `s3mq send` and `s3mq receive`.

use std::fs;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::support::harness::{Finished, S3mq, by};
use crate::support::store::Store;
use crate::user_files::as_saved;

fn send(store: &Store, options: &str, input: &str) -> Finished {
    store.s3mq(&format!("send --lake-path t {options}")).stdin_of(input).run()
}

fn receive(store: &Store, options: &str) -> S3mq {
    store.s3mq(&format!("receive --lake-path t {options}"))
}

#[track_caller]
fn received(store: &Store, options: &str) -> String {
    receive(store, options).run().exits(0).stdout.clone()
}

/// A shell script in which `$0` is s3mq.
fn shell(store: &Store, script: &str) -> S3mq {
    store.reached_by(by(&["/bin/sh", "-c", script, env!("CARGO_BIN_EXE_s3mq")], ""))
}

fn send_bytes(store: &Store, options: &str, input: &[u8]) {
    let command = shell(store, &format!("\"$0\" send --lake-path t {options} < input"));
    fs::write(command.path("input"), input).unwrap();
    command.run().exits(0);
}

/// s3mq, for a test that gives it its standard streams.
fn with_streams(store: &Store, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_s3mq"));
    command.args(arguments.split_whitespace()).env_clear().envs(store.variables());
    command
}

fn numbered(count: usize) -> String {
    (0..count).map(|number| format!("{number:0999}\n")).collect()
}

#[test]
fn lines_come_back_in_order_across_data_files() {
    let (store, lines) = (Store::start(), numbered(10_000));
    assert_eq!(
        send(&store, "--commit-interval 600s", &lines).exits(0).stderr,
        "messages committed: 10,000\n"
    );
    // 10 MB in files of 8 MiB, as in a bench.
    assert_eq!(store.keys().iter().filter(|key| key.ends_with(".parquet")).count(), 2);
    assert!(received(&store, "") == lines);
    assert!(received(&store, "--count 5k") == numbered(5_000));
    assert_eq!(received(&store, "--start latest"), "");
    assert!(receive(&store, "--start 999").run().exits(2).stderr.contains("beyond the latest version"));
}

#[test]
fn text_is_sent_the_same_however_it_was_saved() {
    let store = Store::start();
    as_saved("a\n\u{e9}\n").iter().for_each(|input| send_bytes(&store, "", input));
    let messages = received(&store, "--format length-prefixed");
    assert_eq!(messages.trim_end(), "\0\0\0\x01a\0\0\0\x02\u{e9}".repeat(4));
    assert_eq!(send(&store, "", "\n\n").exits(0).stderr, "messages committed: 0, blank lines skipped: 2\n");
}

#[test]
fn keys_positions_and_any_bytes_are_printed() {
    let store = Store::start();
    send(&store, "-K \\t", "k\ta\tb\n\tc\n").exits(0);
    assert_eq!(received(&store, "-K ="), "k=a\tb\n=c\n");
    send_bytes(&store, "--format length-prefixed", b"\0\0\0\x02\xff\n\0\0\0\0");
    let at = |version: u64, message: u64| json!({ "version": version, "file": 0, "message": message });
    let all = [
        json!({ "position": at(1, 0), "key": "k", "data": "a\tb" }),
        json!({ "position": at(1, 1), "key": "", "data": "c" }),
        json!({ "position": at(3, 0), "key": null, "data_base64": "/wo=" }),
        json!({ "position": at(3, 1), "key": null, "data": "" }),
    ];
    for (options, expected) in [("", &all[..]), ("--subscription s", &all), ("--start 3", &all[2..])] {
        let lines = received(&store, &format!("--format json {options}"));
        let mut printed: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        for message in &mut printed {
            assert!(message.as_object_mut().unwrap().remove("commit_time").unwrap().is_string());
        }
        assert_eq!(printed, expected, "{options}");
    }
    assert!(receive(&store, "").stdout_to("/dev/null").run().exits(0).stderr.contains("several lines"));
}

#[test]
fn a_start_may_be_a_time_a_date_or_an_age() {
    let store = Store::start();
    ["a\n", "b\n"].iter().for_each(|line| _ = send(&store, "", line).exits(0));
    let json: Value = serde_json::from_str(&received(&store, "--start 3 --format json")).unwrap();
    let from_b = received(&store, &format!("--start {}", json["commit_time"].as_str().unwrap()));
    // The store's clock has whole seconds, so a start may be that much too early.
    assert!(from_b.ends_with("b\n"), "{from_b}");
    for options in ["--start 2999-01-01", "--start 2999-01-01T00:00:00+01:00 --subscription late"] {
        assert_eq!(received(&store, options), "");
    }
    for options in ["--start 2001-01-01", "--start 2h", "--start 2h --subscription early"] {
        let finished = receive(&store, options).run();
        finished.exits(0).check(finished.stdout == "a\nb\n" && finished.stderr.contains("oldest"), options);
    }
    let consumed = store.s3mq("consumer --lake-path t --start 2h").run();
    consumed.exits(0).check(consumed.stderr.contains("oldest"), "no warning");
    receive(&store, "--start 24.12.2026").run().refuses(&["--start"]);
}

#[test]
fn bad_input_is_named_and_what_precedes_it_is_committed() {
    let store = Store::start();
    send(&store, "-K :", "a:1\n\nb:2\nc\nd:4\n").exits(2).complains(&["line 4", "messages committed: 2"]);
    assert_eq!(received(&store, ""), "1\n2\n");
}

#[test]
fn a_refused_commit_fails_the_send() {
    let mut faults = tempfile::NamedTempFile::new().unwrap();
    write!(
        faults,
        "[[rule]]\nmethod = 'PUT'\nkey = '*/_delta_log/*01.json'\naction = 'status'\nstatus = 403"
    )
    .unwrap();
    let store = Store::with(&format!("--faults {}", faults.path().display()));
    let failed = send(&store, "--retry-timeout-seconds 1 --stall-timeout-seconds 2", "a\n");
    failed.exits(1).check(failed.stderr.contains("messages committed: at least 0"), "no count");
}

#[test]
fn a_subscription_resumes_after_what_was_written() {
    let store = Store::start();
    send(&store, "-K :", "k:a\nk:b\nk:c\n").exits(0);
    std::thread::scope(|scope| {
        for kind in ["exclusive", "failover", "shared", "key_shared"] {
            let [first, rest, none] = [&format!("--count 1 --subscription-type {kind}"), "", ""]
                .map(|options| receive(&store, &format!("--subscription {kind} {options}")));
            scope.spawn(move || {
                for (command, expected) in [(first, "a\n"), (rest, "b\nc\n"), (none, "")] {
                    assert_eq!(command.run().exits(0).stdout, expected, "{kind}");
                }
            });
        }
    });
}

#[test]
fn a_subscription_has_the_timing_that_is_given() {
    let store = Store::start();
    send(&store, "", "a\n").exits(0);
    receive(&store, "--lease-seconds 45").run().exits(2);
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
fn what_could_not_be_written_is_not_acknowledged() {
    // One delivery, and far more than a pipe holds.
    let (store, lines) = (Store::start(), numbered(1_000));
    send(&store, "--commit-interval 1m", &lines).exits(0);
    receive(&store, "--subscription s").stdout_to("/dev/full").run().exits(1).complains(&["standard output"]);
    assert_eq!(receive(&store, "--subscription s").read_one_line_only().run().exits(0).stderr, "");
    assert!(received(&store, "--subscription s") == lines);
}

#[test]
fn a_closed_output_is_refused_and_dev_null_is_not() {
    let store = Store::start();
    send(&store, "", "a\nb\nc\n").exits(0);
    let to =
        |output: &str| shell(&store, &format!("\"$0\" receive --lake-path t --subscription s -c 1 {output}"));
    to(">&-").run().exits(1).complains(&["standard output", "closed"]);
    to(">/dev/null").run().exits(0);
    // As Python's subprocess opens it, and Rust's runtime in place of a closed descriptor.
    to("1<>/dev/null").run().exits(0);
    assert_eq!(received(&store, "--subscription s"), "c\n");
}

#[test]
fn a_full_disk_leaves_no_torn_message() {
    let (store, lines) = (Store::start(), numbered(5));
    send(&store, "", &lines).exits(0);
    for format in ["lines", "length-prefixed"] {
        let run = format!("\"$0\" receive --lake-path t --subscription {format} --format {format}");
        let script =
            format!("{run} -c 1 >> out; (ulimit -f 4; exec {run} >> out); [ $? = 1 ] && {run} >> out");
        let finished = shell(&store, &script).run();
        let written = fs::read(finished.exits(0).path("out")).unwrap();
        let record = |line: &str| [&999u32.to_be_bytes(), line.as_bytes()].concat();
        let expected = if format == "lines" {
            lines.clone().into_bytes()
        } else {
            lines.lines().flat_map(record).collect()
        };
        assert!(written == expected, "{format}");
    }
}

#[test]
fn no_message_is_joined_to_one_that_a_crash_has_torn() {
    let store = Store::start();
    send(&store, "", "whole\n").exits(0);
    let after = |torn: &str, options: &str| {
        let script =
            format!("printf '{torn}' > out; \"$0\" receive --lake-path t --subscription s {options} >> out");
        shell(&store, &script).run()
    };
    after("\\0\\0\\0\\1a\\0\\0\\0\\5wh", "--format length-prefixed").exits(1).complains(&["truncate -s 5"]);
    after("a line of text", "--format length-prefixed").exits(1).complains(&["record; use another file"]);
    assert_eq!(after("a\\nwh", "").exits(0).read("out"), "a\nwh\nwhole\n");
}

#[test]
fn a_non_blocking_socket_is_waited_for_and_its_reader_may_leave() {
    let (store, lines) = (Store::start(), numbered(3_000));
    send(&store, "", &lines).exits(0);
    let start = || {
        let (ours, theirs) = UnixStream::pair().unwrap();
        theirs.set_nonblocking(true).unwrap();
        (ours, with_streams(&store, "receive --lake-path t").stdout(OwnedFd::from(theirs)).spawn().unwrap())
    };
    let ((mut socket, mut child), mut read, mut piece) = (start(), Vec::<u8>::new(), [0; 16]);
    // In small pieces, so that the socket fills.
    while let count @ 1.. = socket.read(&mut piece).unwrap() {
        read.extend(&piece[..count]);
    }
    assert!(child.wait().unwrap().success() && read == lines.as_bytes());
    let (mut socket, mut child) = start();
    socket.read_exact(&mut piece).unwrap();
    drop(socket);
    assert!(child.wait().unwrap().success());
}

#[test]
fn messages_flow_while_the_input_is_open() {
    let store = Store::start();
    receive(&store, "").run().exits(1).complains(&["no table", "--follow"]);
    let mut follower = receive(&store, "--follow").spawn();
    // The sender holds the pipe's writing end itself, so its input never ends.
    let script = "mkfifo pipe; exec 0<>pipe; printf 'a\\nhalf' >&0; exec \"$0\" send --lake-path t --commit-interval 10ms";
    let sender = shell(&store, script).spawn();
    follower.wait_for_line("the message", |line| (line == "a").then_some(()));
    sender.signal(Signal::INT);
    sender.finish().exits(130).complains(&["messages committed: 1"]);
    follower.signal(Signal::TERM);
    assert_eq!(follower.finish().exits(130).stdout, "a\n");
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
    let summary = "committed messages are lost (data files: 1, their messages: 2)";
    for options in ["--follow", "--follow --subscription s"] {
        let mut follower = receive(&store, options).spawn();
        follower.wait_for_line("the message", |line| (line == "kept").then_some(()));
        follower.signal(Signal::TERM);
        let ended = follower.finish();
        ended.exits(130).check(ended.stdout == "kept\n" && ended.stderr.contains(summary), "the summary");
    }
    let ended = receive(&store, "").run();
    ended.exits(3).check(ended.stderr.contains(summary) && ended.stderr.contains("checksum"), "the reason");
}

#[test]
fn a_signal_that_also_ends_the_pipe_commits_no_half_line() {
    let store = Store::start();
    let mut follower = receive(&store, "--follow").spawn();
    let rounds = ["1\n", "2\n", "3\n", "4\n", "5\n", "6\n"];
    for line in rounds {
        let mut sender = with_streams(&store, "send --lake-path t --commit-interval 10ms");
        let mut sender = sender.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (mut pipe, pid) = (sender.stdin.take().unwrap(), Pid::from_child(&sender));
        pipe.write_all(format!("{line}half").as_bytes()).unwrap();
        follower.wait_for_line("the message", |printed| (printed == line.trim()).then_some(()));
        // It finds both when it goes on.
        kill_process(pid, Signal::STOP).unwrap();
        drop(pipe);
        [Signal::INT, Signal::CONT].into_iter().for_each(|signal| kill_process(pid, signal).unwrap());
        assert_eq!(sender.wait().unwrap().code(), Some(130));
    }
    assert_eq!(received(&store, ""), rounds.concat());
}

#[test]
fn refused_input_leaves_no_table_and_empty_input_does() {
    let store = Store::start();
    send(&store, "", "[{\"id\": 1},\n{\"id\": 2}]\n")
        .exits(2)
        .complains(&["JSON array", "messages committed: 0"]);
    send(&store, "-K :", "no key\n").exits(2);
    shell(&store, "\"$0\" send --lake-path t <&-").run().exits(2).complains(&["standard input", "closed"]);
    assert_eq!(store.keys(), [""; 0]);
    send(&store, "", "").exits(0);
    assert_eq!(received(&store, ""), "");
}

#[test]
fn a_signal_ends_both_commands_while_the_store_is_frozen() {
    // Waiting for the store would outlast the test.
    let (store, patient) = (Store::start(), "--stall-timeout-seconds 1h --request-timeout-seconds 1h");
    let mut follower = receive(&store, &format!("--follow --subscription s {patient}")).spawn();
    let script = format!(
        "mkfifo pipe; exec 0<>pipe; echo a >&0; exec \"$0\" send --lake-path t --commit-interval 10ms {patient}"
    );
    let sender = shell(&store, &script).spawn();
    follower.wait_for_line("the message", |line| (line == "a").then_some(()));
    store.signal(Signal::STOP);
    sender.signal(Signal::TERM);
    follower.signal(Signal::TERM);
    sender.finish().exits(130).complains(&["messages committed: at least"]);
    follower.finish().exits(130);
    store.signal(Signal::CONT);
}

#[test]
fn send_commits_in_a_group_and_takes_neither_that_nor_retention_from_a_bench() {
    let store = Store::start();
    store
        .s3mq("send --lake-path t --group-commit")
        .env("S3MQ_RETENTION", "wrong")
        .stdin_of("a\n")
        .run()
        .exits(0);
    // Files that another producer may commit are announced there.
    let files: Vec<_> = store.keys().into_iter().filter(|key| key.ends_with(".parquet")).collect();
    assert!(files.len() == 1 && files[0].contains("/batches/"), "{files:?}");
    assert_eq!(received(&store, ""), "a\n");
    send(&store, "--retention 10s", "").refuses(&["--retention"]);
    send(&store, "--group-commit --commit-interval auto", "").refuses(&["--group-commit"]);
    let alone = store.s3mq("send --lake-path t --commit-interval auto").env("S3MQ_GROUP_COMMIT", "true");
    alone.stdin_of("b\n").run().exits(0);
}

#[test]
fn a_lost_file_is_reported_and_the_rest_is_printed() {
    let store = Store::start();
    send(&store, "", "a\n").exits(0);
    assert_eq!(store.spoil(".parquet"), 1);
    send(&store, "", "b\n").exits(0);
    for options in ["", "--subscription s"] {
        let finished = receive(&store, options).run();
        finished
            .exits(3)
            .check(finished.stdout == "b\n" && finished.stderr.contains("version 1 is lost"), options);
    }
}

#[test]
fn the_example_in_the_readme_sends_receives_and_acknowledges() {
    let code = include_str!("../../examples/quickstart.rs").split_once("\n\n").unwrap().1;
    assert!(include_str!("../../README.md").contains(&format!("```rust\n{code}```")));
    let example = std::path::Path::new(env!("CARGO_BIN_EXE_s3mq")).with_file_name("examples/quickstart");
    assert!(example.exists(), "`cargo test` builds it, or cargo build --release --examples");
    let store = Store::start();
    assert_eq!(store.reached_by(by(&[example.to_str().unwrap()], "")).run().exits(0).stdout, "paid\n");
    let left = |options: &str| store.s3mq(&format!("receive --lake-path orders -K : {options}")).run();
    assert_eq!(left("").exits(0).stdout, "ann:paid\n");
    assert_eq!(left("--subscription billing").exits(0).stdout, "");
}

#[test]
fn a_consumer_takes_sent_messages_for_no_loss() {
    let store = Store::start();
    send(&store, "", "a\nb\n").exits(0);
    let consumed = store.s3mq("consumer --lake-path t").run();
    assert!(consumed.exits(0).stderr.contains("2 messages or rows of other writers have no stamp"));
}

#[test]
fn lines_with_keys_are_not_taken_for_csv() {
    let store = Store::start();
    send(&store, "-K ,", "ann,paid\nbob,\"oops\n").exits(0);
}
