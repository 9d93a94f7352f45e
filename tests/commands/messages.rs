//! `s3mq send` and `s3mq receive`.

use std::fs;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::benches::json_lines;
use crate::support::harness::s3mq_via;
use crate::support::messages::{
    ENDLESS_SEND, LONG_LEASE, receive, received, send, shell, with_streams,
};
use crate::support::snapshots::masked;
use crate::support::store::Store;
use crate::user_files::as_saved;

fn send_bytes(store: &Store, options: &str, input: &[u8]) {
    let command = shell(
        store,
        &format!("\"$0\" send --lake-path t {options} < input"),
    );
    fs::write(command.path("input"), input).unwrap();
    command.run().exits(0);
}

fn numbered(count: usize) -> String {
    (0..count)
        .map(|number| format!("{number:0999}\n"))
        .collect()
}

#[test]
fn lines_come_back_in_order_across_data_files() {
    let store = Store::start();
    let lines = numbered(10_000);

    let sent = send(&store, "--commit-interval 600s", &lines);

    sent.exits(0);
    // 10 MB in files of 8 MiB, as in a bench.
    let keys = store.keys();
    let data_files = keys.iter().filter(|key| key.ends_with(".parquet"));
    assert_eq!(data_files.count(), 2);

    assert!(received(&store, "") == lines);
    assert!(received(&store, "--count 5k") == numbered(5_000));
    assert_eq!(received(&store, "--start latest"), "");

    // The two files may share a commit.
    let beyond = receive(&store, "--start 999").run().exits(2).errors();
    let beyond = masked(&beyond, r" [2-4];", " [LATEST];");
    snapshot!([sent.errors(), beyond]);
}

#[test]
#[ignore = "slow"]
fn the_largest_messages_are_sent_within_512_mib() {
    let line = "x".repeat(32 << 20) + "\n";
    for options in ["", "--data-compression zstd"] {
        let store = Store::with("--store-model s3-standard");
        let mut command = with_streams(&store, &format!("send --quiet --lake-path t {options}"));
        let mut sender = command.stdin(Stdio::piped()).spawn().unwrap();

        let input = sender.stdin.as_mut().unwrap();
        for _ in 0..30 {
            input.write_all(line.as_bytes()).unwrap();
        }
        let peak_mib = peak_memory_mib(sender.id());

        assert!(sender.wait().unwrap().success(), "{options}");
        assert!(peak_mib <= 512, "{peak_mib} MiB with '{options}'");
    }
}

fn peak_memory_mib(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let (_, peak) = status.split_once("VmHWM:").unwrap();
    let (kib, _) = peak.split_once("kB").unwrap();
    kib.trim().parse::<u64>().unwrap() >> 10
}

#[test]
fn text_is_sent_the_same_however_it_was_saved() {
    let store = Store::start();
    for input in &as_saved("a\n\u{e9}\n") {
        send_bytes(&store, "", input);
    }
    let messages = received(&store, "--format length-prefixed");
    assert_eq!(messages.trim_end(), "\0\0\0\x01a\0\0\0\x02\u{e9}".repeat(4));
    snapshot!([send(&store, "", "\n\n").exits(0).errors()]);
}

#[test]
fn keys_positions_and_any_bytes_are_printed() {
    let store = Store::start();
    send(&store, "-K \\t --commit-interval 1h", "k\ta\tb\n\tc\n").exits(0);
    assert_eq!(received(&store, "-K ="), "k=a\tb\n=c\n");

    send_bytes(
        &store,
        "--format length-prefixed --commit-interval 1h",
        b"\0\0\0\x02\xff\n\0\0\0\0",
    );

    let at =
        |version: u64, message: u64| json!({ "version": version, "file": 0, "message": message });
    let all = [
        json!({ "position": at(1, 0), "key": "k", "data": "a\tb" }),
        json!({ "position": at(1, 1), "key": "", "data": "c" }),
        json!({ "position": at(3, 0), "key": null, "data_base64": "/wo=" }),
        json!({ "position": at(3, 1), "key": null, "data": "" }),
    ];

    for (options, expected) in [
        ("", &all[..]),
        ("--subscription s", &all),
        ("--start 3", &all[2..]),
    ] {
        let lines = received(&store, &format!("--format json {options}"));
        let mut printed: Vec<Value> = lines
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();

        for message in &mut printed {
            let commit_time = message.as_object_mut().unwrap().remove("commit_time");
            assert!(commit_time.unwrap().is_string(), "{options}");
        }
        assert_eq!(printed, expected, "{options}");
    }

    let as_lines = receive(&store, "").stdout_to("/dev/null").run();
    snapshot!([as_lines.exits(0).errors()]);
}

#[test]
fn a_start_may_be_a_time_a_date_or_an_age() {
    let store = Store::start();
    for line in ["a\n", "b\n"] {
        send(&store, "", line).exits(0);
    }

    let json: Value = serde_json::from_str(&received(&store, "--start 3 --format json")).unwrap();
    let time_of_b = json["commit_time"].as_str().unwrap();
    let from_b = received(&store, &format!("--start {time_of_b}"));
    // The store's clock has whole seconds, so a start may be that much too early.
    assert!(from_b.ends_with("b\n"), "{from_b}");

    for options in [
        "--start 2999-01-01",
        "--start 2999-01-01T00:00:00+01:00 --subscription late",
    ] {
        assert_eq!(received(&store, options), "", "{options}");
    }

    let mut texts = Vec::new();
    for options in [
        "--start 2001-01-01",
        "--start 2h",
        "--start 2h --subscription early",
    ] {
        let finished = receive(&store, options).run();
        finished
            .exits(0)
            .check(finished.stdout == "a\nb\n", options);
        texts.push(finished.errors());
    }

    let consumed = store.s3mq("consumer --lake-path t --start 2h").run();
    // The consumer stops at the end of the first stream, and may have read the second by then.
    let consumed = masked(&consumed.exits(0).errors(), "[12] messages", "[N] messages");
    texts.push(consumed);
    texts.push(receive(&store, "--start 24.12.2026").run().refusal());

    // A commit at a whole second is printed without a fraction.
    snapshot!(
        texts
            .iter()
            .map(|text| masked(text, r"committed at \S+Z", "committed at [TIME]"))
    );
}

#[test]
fn bad_input_is_named_and_what_precedes_it_is_committed() {
    let store = Store::start();
    snapshot!([send(&store, "-K :", "a:1\n\nb:2\nc\nd:4\n").failure(2)]);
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
    let failed = send(&store, "--retry-timeout-seconds 1", "a\n");
    snapshot!([masked(
        &failed.exits(1).errors(),
        r"\d+ attempts in [\d.]+ s",
        "[N] attempts in [TIME]"
    )]);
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
fn a_lease_needs_a_subscription() {
    snapshot!([receive(&Store::start(), LONG_LEASE).run().refusal()]);
}

#[test]
fn what_could_not_be_written_is_not_acknowledged() {
    let store = Store::start();
    // One delivery, and far more than a pipe holds.
    let lines = numbered(1_000);
    send(&store, "--commit-interval 1m", &lines).exits(0);

    let to_full_disk = receive(&store, "--subscription s")
        .stdout_to("/dev/full")
        .run();
    snapshot!([to_full_disk.failure(1)]);

    let to_closed_pipe = receive(&store, "--subscription s")
        .read_one_line_only()
        .run();
    assert_eq!(to_closed_pipe.exits(0).stderr, "");

    assert!(received(&store, "--subscription s") == lines);
}

#[test]
fn a_closed_output_is_refused_and_dev_null_is_not() {
    let store = Store::start();
    send(&store, "", "a\nb\nc\n").exits(0);
    let to = |output: &str| {
        shell(
            &store,
            &format!("\"$0\" receive --lake-path t --subscription s {LONG_LEASE} -c 1 {output}"),
        )
    };
    snapshot!([to(">&-").run().failure(1)]);
    to(">/dev/null").run().exits(0);
    // As Python's subprocess opens it, and Rust's runtime in place of a closed descriptor.
    to("1<>/dev/null").run().exits(0);
    assert_eq!(received(&store, "--subscription s"), "c\n");
}

#[test]
fn a_full_disk_leaves_no_torn_message() {
    let store = Store::start();
    let lines = numbered(5);
    send(&store, "", &lines).exits(0);

    for format in ["lines", "length-prefixed"] {
        let run = format!(
            "\"$0\" receive --lake-path t --subscription {format} {LONG_LEASE} --format {format}"
        );
        let script = format!(
            "{run} -c 1 >> out; (ulimit -f 4; exec {run} >> out); [ $? = 1 ] && {run} >> out"
        );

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
        let script = format!(
            "printf '{torn}' > out; \"$0\" receive --lake-path t --subscription s {LONG_LEASE} {options} >> out"
        );
        shell(&store, &script).run()
    };
    let torn = ["\\0\\0\\0\\1a\\0\\0\\0\\5wh", "a line of text"];
    snapshot!(torn.map(|torn| after(torn, "--format length-prefixed").failure(1)));
    assert_eq!(after("a\\nwh", "").exits(0).read("out"), "a\nwh\nwhole\n");
}

#[test]
fn a_non_blocking_socket_is_waited_for_and_its_reader_may_leave() {
    let store = Store::start();
    let lines = numbered(3_000);
    send(&store, "", &lines).exits(0);
    let start = || {
        let (ours, theirs) = UnixStream::pair().unwrap();
        theirs.set_nonblocking(true).unwrap();
        let child = with_streams(&store, "receive --lake-path t")
            .stdout(OwnedFd::from(theirs))
            .spawn();
        (ours, child.unwrap())
    };

    let (mut socket, mut child) = start();
    let mut read = Vec::<u8>::new();
    let mut piece = [0; 16];
    // In small pieces, so that the socket fills.
    while let count @ 1.. = socket.read(&mut piece).unwrap() {
        read.extend(&piece[..count]);
    }
    assert!(child.wait().unwrap().success());
    assert!(read == lines.as_bytes());

    let (mut socket, mut child) = start();
    socket.read_exact(&mut piece).unwrap();
    drop(socket);
    assert!(child.wait().unwrap().success());
}

#[test]
fn messages_flow_while_the_input_is_open() {
    let store = Store::start();
    snapshot!([receive(&store, "").run().failure(1)]);
    let mut follower = receive(&store, "--follow").spawn();
    let sender = shell(&store, ENDLESS_SEND).spawn();
    follower.wait_for_line("the message", |line| (line == "a").then_some(()));
    sender.signal(Signal::INT);
    sender.finish().exits(130);
    follower.signal(Signal::TERM);
    assert_eq!(follower.finish().exits(130).stdout, "a\n");
}

#[test]
fn refused_input_leaves_no_table_and_empty_input_does() {
    let store = Store::start();
    snapshot!([
        send(&store, "", "[{\"id\": 1},\n{\"id\": 2}]\n").failure(2),
        send(&store, "-K :", "no key\n").failure(2),
        shell(&store, "\"$0\" send --lake-path t <&-")
            .run()
            .failure(2)
    ]);
    assert_eq!(store.keys(), [""; 0]);
    send(&store, "", "").exits(0);
    assert_eq!(received(&store, ""), "");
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
    let files: Vec<_> = store
        .keys()
        .into_iter()
        .filter(|key| key.ends_with(".parquet"))
        .collect();
    assert_eq!(files.len(), 1, "{files:?}");
    assert!(files[0].contains("/batches/"), "{files:?}");
    assert_eq!(received(&store, ""), "a\n");

    let refused = ["--retention 10s", "--group-commit --commit-interval auto"];
    snapshot!(refused.map(|options| send(&store, options, "").refusal()));

    let alone = store
        .s3mq("send --lake-path t --commit-interval auto")
        .env("S3MQ_GROUP_COMMIT", "true");
    alone.stdin_of("b\n").run().exits(0);
}

#[test]
fn a_lost_file_is_reported_and_the_rest_is_printed() {
    let store = Store::start();
    send(&store, "", "a\n").exits(0);
    assert_eq!(store.spoil(".parquet"), 1);
    send(&store, "", "b\n").exits(0);
    snapshot!(["", "--subscription s"].map(|options| {
        let finished = receive(&store, options).run();
        finished
            .exits(3)
            .check(finished.stdout == "b\n", options)
            .errors()
    }));
}

#[test]
fn the_quickstart_sends_receives_and_acknowledges() {
    let example =
        std::path::Path::new(env!("CARGO_BIN_EXE_s3mq")).with_file_name("examples/quickstart");
    assert!(
        example.exists(),
        "build the examples first, with `cargo test-quick --no-run`"
    );
    let store = Store::start();

    let quickstart = s3mq_via(&[example.to_str().unwrap()], "");
    let finished = store.reached_by(quickstart).run();
    assert_eq!(finished.exits(0).stdout, "paid\n");

    let left = |options: &str| {
        store
            .s3mq(&format!("receive --lake-path orders -K : {options}"))
            .run()
    };
    assert_eq!(left("").exits(0).stdout, "ann:paid\n");
    let unacknowledged = left(&format!("--subscription billing {LONG_LEASE}"));
    assert_eq!(unacknowledged.exits(0).stdout, "");
}

#[test]
fn a_consumer_takes_sent_messages_for_no_loss() {
    let store = Store::start();
    send(&store, "", "a\nb\n").exits(0);
    let consumed = store.s3mq("consumer --start earliest --lake-path t").run();
    snapshot!([consumed.exits(0).errors()]);
}

/// The messages of the queue, which may have line breaks.
fn messages(store: &Store) -> Vec<String> {
    let mut messages = Vec::new();
    for line in received(store, "--format json").lines() {
        let message: Value = serde_json::from_str(line).unwrap();
        messages.push(message["data"].as_str().unwrap().to_owned());
    }
    messages
}

#[test]
fn csv_rows_are_sent_whole() {
    let store = Store::start();
    let rows = [",id,note", "0,1,\"two\r\n\r\nlines\"", "1,2,\"\"\"\""];
    let export = format!("\u{feff}{}\r\n2,3,\"open\r\nend\r\n", rows.join("\r\n"));

    let sent = send(&store, "--format csv", &export);

    snapshot!([sent.failure(2)]);
    assert_eq!(messages(&store), rows);
}

#[test]
fn a_quote_that_a_later_row_closes_merges_no_rows() {
    let store = Store::start();

    let sent = send(&store, "--format csv", "id,n\n1,\"oops\n2,b\n3,\"c d\"\n");

    sent.exits(2)
        .complains(&["line 2", "doesn't close at the end of a field"]);
    assert_eq!(messages(&store), ["id,n"]);
}

#[test]
fn csv_is_refused_for_typed_rows() {
    let store = Store::start();
    let script = r#"echo '{"a": 1}' > row; "$0" schema row > schema.json
        "$0" send --lake-path t --schema schema.json --format csv < row
        test $? = 2 && "$0" send --lake-path t --schema schema.json < row"#;
    shell(&store, script).run().exits(0);

    snapshot!([send(&store, "--format csv", "a\n1\n").failure(2)]);
}

#[test]
fn the_key_of_a_row_of_csv_may_be_quoted() {
    let store = Store::start();
    let rows = "\"Smith, \"\"Ann\"\"\",paid\nbob,\"a,b\"\n";

    send(&store, "--format csv -K ,", rows).exits(0);

    let received = store.s3mq("receive --lake-path t --format json").run();
    let messages = json_lines(received.exits(0));
    assert_eq!(messages[0]["key"], "Smith, \"Ann\"");
    assert_eq!(messages[0]["data"], "paid");
    assert_eq!(messages[1]["key"], "bob");
    assert_eq!(messages[1]["data"], "\"a,b\"");
}

#[test]
fn send_fails_if_it_has_rejected_every_line() {
    let store = Store::start();
    let options = "-K : --rejected rejected.jsonl";

    send(&store, options, "").exits(0);
    send(&store, options, "no key\nann:paid\n").exits(0);
    let error = send(&store, options, "no key\n").exits(2).errors();

    assert!(error.contains("no line could be sent"), "{error}");
}

#[test]
fn csv_rows_are_never_cut_silently() {
    let store = Store::start();
    let rows = "0,\"two\nlines\"\n1,\"two\nmore\"\n";
    let log = "query=\"SELECT 1;\"\nINFO {\"a\":\"b,\"}\n";
    snapshot!([
        send(&store, "", &format!("id,note\n{rows}")).failure(2),
        send(&store, "", &format!("_id,note\n{rows}"))
            .exits(0)
            .errors(),
        send(&store, "", log).exits(0).errors(),
    ]);
}

#[test]
fn a_line_that_a_guess_would_stop_at_is_rejected() {
    let store = Store::start();
    let no_text = send(&store, "--rejected saved", "\0\0\0\x01a");
    let document = send(&store, "--rejected saved", "```\n{\n}\n```\n");
    assert_eq!(store.keys(), [""; 0]);

    let input = "\0\0rotated\nid,name\n1,\"27\\\"\"\n2,\"28\\\"\"\nlast\n";
    let sent = send(&store, "--rejected saved", input);

    assert_eq!(messages(&store), ["id,name", "last"]);
    snapshot!([
        no_text.exits(2).errors(),
        document.exits(2).errors(),
        sent.exits(0).errors(),
        sent.read("saved"),
    ]);
}

#[test]
fn keys_for_a_queue_without_keys_get_advice_for_send() {
    let store = Store::start();
    let without_keys = "producer --lake-path t --rate max --messages 1";
    store.s3mq(without_keys).run().exits(0);
    snapshot!([send(&store, "-K :", "k:b\n").failure(1)]);
}

#[test]
fn lines_with_keys_are_not_taken_for_csv() {
    let store = Store::start();
    send(&store, "-K ,", "ann,paid\nbob,\"oops\n").exits(0);
}

#[test]
fn a_failed_cleanup_of_the_preflight_does_not_fail_a_committed_send() {
    let faults = tempfile::NamedTempFile::new().unwrap();
    let rule = "[[rule]]\nmethod = 'POST'\naction = 'status'\nstatus = 501";
    fs::write(&faults, rule).unwrap();
    let store = Store::with(&format!("--faults {}", faults.path().display()));

    let warning = send(&store, "", "paid\n").exits(0).errors();

    assert!(warning.contains("test objects stay"), "{warning}");
    assert_eq!(received(&store, ""), "paid\n");
}
