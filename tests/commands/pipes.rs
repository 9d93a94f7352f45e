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
