//! What `s3mq receive --subscription` acknowledges if another program reads its output.

use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::messages::{LONG_LEASE, received, send, with_streams};
use crate::support::store::Store;

const LINE_BYTES: usize = 10;

#[derive(Clone, Copy, Debug)]
enum Channel {
    Pipe,
    Socket,
}

fn channels() -> Vec<Channel> {
    if s3mq_system::IS_PORTABLE {
        vec![Channel::Pipe]
    } else {
        vec![Channel::Pipe, Channel::Socket]
    }
}

fn lines(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("{number:09}\n")).collect()
}

fn queue_of(count: usize) -> Store {
    let store = Store::start();
    send(&store, "--commit-interval 1m", &lines(0..count)).exits(0);
    store
}

/// Starts `receive` on the subscription `s`, and returns the reading end of its output.
fn start(store: &Store, channel: Channel, options: &str) -> (Child, Box<dyn Read>) {
    let (reader, writer): (Box<dyn Read>, OwnedFd) = match channel {
        Channel::Pipe => {
            let (reader, writer) = io::pipe().unwrap();
            (Box::new(reader), writer.into())
        }
        Channel::Socket => {
            let (reader, writer) = UnixStream::pair().unwrap();
            (Box::new(reader), writer.into())
        }
    };
    let arguments = format!("receive --lake-path t --subscription s {LONG_LEASE} {options}");
    let mut command = with_streams(store, &arguments);
    let child = command.stdout(writer).stderr(Stdio::piped()).spawn();
    (child.unwrap(), reader)
}

fn take_lines(reader: &mut impl Read, count: usize) {
    reader.read_exact(&mut vec![0; count * LINE_BYTES]).unwrap();
}

/// Receives the rest of the subscription, and returns how many messages were acknowledged before.
fn acknowledged(store: &Store, total: usize) -> usize {
    let rest = received(store, "--subscription s");
    let first = total - rest.len() / LINE_BYTES;
    assert!(rest == lines(first..total), "the rest has gaps");
    first
}

/// How many of 50,000 messages the running subscription has saved as acknowledged.
fn saved_acknowledgements(store: &Store) -> u64 {
    let stats = store.s3mq("stats --lake-path t --json").run();
    let Ok(line) = serde_json::from_str::<serde_json::Value>(&stats.stdout) else {
        return 0;
    };
    50_000 - line["backlog"].as_u64().unwrap()
}

#[test]
fn a_reader_that_takes_one_buffer_acknowledges_nothing() {
    for channel in channels() {
        let store = queue_of(500);
        let (mut child, mut reader) = start(&store, channel, "");

        // As `head -1` does.
        assert!(reader.read(&mut [0; 8192]).unwrap() > LINE_BYTES);
        drop(reader);

        assert!(child.wait().unwrap().success());
        assert_eq!(acknowledged(&store, 500), 0, "{channel:?}");
    }
}

#[test]
fn a_reader_that_dies_gets_its_last_messages_again() {
    for channel in channels() {
        let store = queue_of(400_000);
        let (mut child, mut reader) = start(&store, channel, "");

        take_lines(&mut reader, 300_000);
        drop(reader);

        assert!(child.wait().unwrap().success());
        let count = acknowledged(&store, 400_000);
        // A socket shows its progress at least once in a mebibyte, and the last step is
        // unconfirmed.
        assert!((80_000..=300_000).contains(&count), "{channel:?}: {count}");
    }
}

#[test]
fn a_reader_that_takes_everything_acknowledges_everything() {
    for channel in channels() {
        let store = queue_of(200_000);
        let (mut child, mut reader) = start(&store, channel, "");

        let text = io::read_to_string(&mut reader).unwrap();

        assert!(child.wait().unwrap().success());
        assert!(text == lines(0..200_000));
        assert_eq!(acknowledged(&store, 200_000), 200_000, "{channel:?}");
    }
}

#[test]
fn a_follower_hands_over_the_last_message_before_a_pause() {
    for channel in channels() {
        let store = queue_of(3);
        let (mut child, mut reader) = start(&store, channel, "--follow");

        take_lines(&mut reader, 3);
        send(&store, "", &lines(3..4)).exits(0);
        take_lines(&mut reader, 1);
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();

        assert_eq!(child.wait().unwrap().code(), Some(130));
        assert_eq!(acknowledged(&store, 4), 4, "{channel:?}");
    }
}

#[test]
fn a_signal_ends_the_wait_for_a_reader() {
    let store = queue_of(500);
    let (mut child, mut reader) = start(&store, Channel::Pipe, "--follow");

    take_lines(&mut reader, 1);
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();

    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert_eq!(acknowledged(&store, 500), 0);
}

#[test]
fn a_reader_that_takes_nothing_is_given_up() {
    let store = queue_of(500);
    let (child, _reader) = start(&store, Channel::Pipe, "--stall-timeout-seconds 5");

    let output = child.wait_with_output().unwrap();

    assert_eq!(output.status.code(), Some(1));
    snapshot!([String::from_utf8(output.stderr).unwrap()]);
    assert_eq!(acknowledged(&store, 500), 0);
}

#[test]
fn acknowledgements_follow_a_slow_reader_while_the_pipe_is_full() {
    let store = queue_of(50_000);
    let (mut child, mut reader) = start(&store, Channel::Pipe, "--ack-interval-ms 50");

    // The reader takes far less than a write, and goes on until some of that is acknowledged.
    let mut taken = 0;
    while saved_acknowledgements(&store) == 0 {
        take_lines(&mut reader, 1);
        taken += 1;
        assert!(taken < 300, "nothing was acknowledged");
    }
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    child.wait().unwrap();

    assert!((1..taken).contains(&acknowledged(&store, 50_000)));
}

/// Stops `receive` once it has filled the pipe. Returns what is in the pipe, and standard error.
fn stopped_while_full(store: &Store, options: &str) -> (String, String) {
    let mut command = with_streams(store, &format!("receive --lake-path t {options}"));
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let mut first = [0];
    stdout.read_exact(&mut first).unwrap();

    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let stderr = child.wait_with_output().unwrap().stderr;

    let taken = io::read_to_string(first.chain(stdout)).unwrap();
    (taken, String::from_utf8(stderr).unwrap())
}

#[test]
fn a_signal_leaves_only_whole_messages_in_the_pipe() {
    for message_bytes in [46, 2_100, 11_000] {
        let store = Store::start();
        let line = "x".repeat(message_bytes) + "\n";
        send(&store, "", &line.repeat(400_000 / message_bytes)).exits(0);

        for options in ["", "--subscription s"] {
            let (taken, stderr) = stopped_while_full(&store, options);

            assert_eq!(taken.len() % line.len(), 0, "{message_bytes} {options}");
            assert!(!stderr.contains("cut"), "{stderr}");
        }
    }
}

#[test]
fn a_message_that_is_larger_than_the_pipe_is_cut_with_a_warning() {
    let store = Store::start();
    send(&store, "", &"x".repeat(3_000_000)).exits(0);

    let (_, stderr) = stopped_while_full(&store, "--subscription s");

    assert!(stderr.contains("standard output is cut"), "{stderr}");
}

#[test]
fn a_subscription_stops_before_a_message_of_two_lines_unless_lines_are_asked_for() {
    let store = Store::start();
    let messages = "\0\0\0\x05first\0\0\0\x03a\nb\0\0\0\x04last";
    send(&store, "--format length-prefixed", messages).exits(0);

    let (child, reader) = start(&store, Channel::Pipe, "");
    let piped = io::read_to_string(reader).unwrap();
    let ended = child.wait_with_output().unwrap();

    assert_eq!(piped, "first\n");
    assert_eq!(ended.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("--format json"));
    assert_eq!(
        received(&store, "--subscription s --format lines"),
        "a\nb\nlast\n"
    );

    let filed = store
        .s3mq("receive --lake-path t --subscription other")
        .run();
    assert_eq!(filed.exits(1).stdout, "first\n");
    assert_eq!(
        received(&store, "--subscription other --format lines"),
        "a\nb\nlast\n"
    );
}
