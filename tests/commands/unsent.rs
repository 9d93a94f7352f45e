//! What `s3mq send` saves if it fails on a pipe.

use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use crate::support::messages::{received, send, with_streams};
use crate::support::store::Store;

/// What a failed `send` has left.
struct Failed {
    error: String,
    saved: String,
    /// The input that is still in the pipe, or was never written to it.
    unread: String,
}

fn fail_on_pipe(store: &Store, options: &str, input: &str) -> Failed {
    let directory = tempfile::tempdir().unwrap();
    let (mut reader, mut writer) = io::pipe().unwrap();
    let mut command = with_streams(store, &format!("send --lake-path t {options}"));
    command.env("TMPDIR", directory.path());
    command.stdin(reader.try_clone().unwrap());
    let child = command.stderr(Stdio::piped()).spawn().unwrap();
    let input = input.to_owned();
    std::thread::spawn(move || writer.write_all(input.as_bytes()));

    let output = child.wait_with_output().unwrap();

    assert!(!output.status.success());
    let error = String::from_utf8(output.stderr).unwrap();
    let mut files = fs::read_dir(directory.path()).unwrap();
    let path = files.next().expect(&error).unwrap().path();
    assert!(error.contains(path.to_str().unwrap()), "{error}");
    let mode = fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0);
    let mut unread = String::new();
    reader.read_to_string(&mut unread).unwrap();
    Failed {
        error,
        saved: fs::read_to_string(path).unwrap(),
        unread,
    }
}

fn store_that_refuses(key: &str) -> Store {
    let mut faults = tempfile::NamedTempFile::new().unwrap();
    let rule = format!("[[rule]]\nmethod = 'PUT'\nkey = '{key}'\naction = 'status'\nstatus = 403");
    faults.write_all(rule.as_bytes()).unwrap();
    Store::with(&format!("--faults {}", faults.path().display()))
}

fn schema_file() -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let field = r#"{"name":"a","type":"long","nullable":true,"metadata":{}}"#;
    write!(file, r#"{{"type":"struct","fields":[{field}]}}"#).unwrap();
    file
}

#[test]
fn a_pipe_stays_unread_if_its_messages_could_not_be_saved() {
    let store = Store::start();
    let directory = tempfile::tempdir().unwrap();
    let (mut reader, mut writer) = io::pipe().unwrap();
    writer.write_all(b"paid\n").unwrap();
    drop(writer);
    let mut command = with_streams(&store, "send --lake-path t");
    command.env("TMPDIR", directory.path().join("missing"));
    command.stdin(reader.try_clone().unwrap());

    let output = command.stderr(Stdio::piped()).output().unwrap();

    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("set TMPDIR"), "{error}");
    let mut unread = String::new();
    reader.read_to_string(&mut unread).unwrap();
    assert_eq!(unread, "paid\n");
}

#[test]
fn the_input_from_a_bad_line_on_is_saved_up_to_the_last_whole_line_that_was_read() {
    let schema = schema_file();
    let with_schema = format!("--schema {}", schema.path().display());
    for (options, good, bad) in [
        (with_schema.as_str(), "{\"a\":1}\n", "{\"b\":1}\n"),
        ("-K :", "ann:paid\n", "no key\n"),
    ] {
        let store = Store::start();
        let rest = bad.to_owned() + &good.repeat(1_000_000);

        let failed = fail_on_pipe(&store, options, &(good.repeat(3) + &rest));

        assert!(failed.error.contains("committed: 3)"), "{}", failed.error);
        assert!(failed.error.contains("start: 0)"), "{}", failed.error);
        assert_eq!(received(&store, "").lines().count(), 3);
        assert!(rest.starts_with(&failed.saved) && failed.saved.ends_with('\n'));
        let cut_bytes = rest.len() - failed.saved.len() - failed.unread.len();
        assert!(cut_bytes < good.len(), "{cut_bytes} bytes are nowhere");
    }
}

#[test]
fn the_messages_of_a_refused_upload_are_saved_as_they_were_sent() {
    let schema = schema_file();
    let with_schema = format!("--schema {}", schema.path().display());
    for (options, input) in [
        ("", "first\nwith a CR\r\r\nlast\n"),
        ("--data-compression zstd -K :", "ann:a:b\n:no key\n"),
        ("--format csv -K ,", "id,n\n\"a,\"\"b\",\"c\nd\"\n"),
        ("--format length-prefixed", "\0\0\0\x03a\nb\0\0\0\0"),
        (&with_schema, "{\"a\":1}\n{\"a\":null}\n"),
    ] {
        let store = store_that_refuses("*.parquet");

        let failed = fail_on_pipe(&store, options, input);

        assert_eq!(failed.saved, input, "{options}");
        assert!(failed.error.contains("committed: 0)"), "{}", failed.error);
        send(&Store::start(), options, &failed.saved).exits(0);
    }
}

#[test]
fn messages_in_doubt_are_counted_and_saved() {
    let store = store_that_refuses("*/_delta_log/*01.json");
    let options = "--commit-interval 1h --retry-timeout-seconds 1";

    let Failed { error, saved, .. } = fail_on_pipe(&store, options, "paid\nshipped\n");

    assert_eq!(saved, "paid\nshipped\n");
    assert!(error.contains("at least 0, at most 2)"), "{error}");
    assert!(error.contains("duplicates at its start: 2)"), "{error}");
}
