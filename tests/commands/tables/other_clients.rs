//! Other people's readers and writers as the oracle, and the examples: what s3mq writes, the
//! `deltalake` Python package reads, and the other way round.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::snapshot_of_every_store;
use crate::support::common::python::*;
use crate::support::common::streams::*;
use crate::support::common::{TestStore, fresh_path};
use crate::support::tables::s3mq_on;
use rustix::process::{Pid, Signal, kill_process};
use s3mq_queue::measure::Received;
use s3mq_server::{Config, Faults, Server};

fn s3mq(store: &TestStore, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_s3mq"));
    command.args(arguments).envs(store.environment());
    command
}

fn last_event(stdout: &str) -> serde_json::Value {
    serde_json::from_str(stdout.lines().last().expect("an event")).unwrap()
}

async fn python_reads_every_row_that_a_producer_wrote(store: &TestStore) {
    for flags in [
        [].as_slice(),
        &["--message-size", "60", "--payload", "random"],
        &["--data-encoding", "prefix"],
        &["--data-compression", "lz4"],
        &["--data-compression", "zstd", "--data-encoding", "prefix"],
    ] {
        let path = fresh_path("read-by-python");
        let mut arguments = vec![
            "producer",
            "--lake-path",
            &path,
            "--rate",
            "5000",
            "--messages",
            "2345",
            "--producer-id",
            "4",
        ];
        arguments.extend(["--autocommit-duration-ms", "50"].iter().chain(flags));
        stdout(run(&mut s3mq(store, &arguments)), 0);

        let script = r#"
table = DeltaTable(uri, storage_options=options)
rows = table.to_pyarrow_table().sort_by("seq")
stamps = [float(data.split(b" ")[0]) for data in rows["data"].to_pylist()]
assert rows["seq"].to_pylist() == list(range(len(rows))), "seq"
assert set(rows["producer"].to_pylist()) == {4}, "producer"
assert stamps == sorted(stamps), "order of stamps"
assert 0.4 < stamps[-1] - stamps[0] < 0.6, "span of stamps"
assert table.protocol().min_reader_version == 1, table.protocol()
assert table.protocol().min_writer_version == 2, table.protocol()
assert table.metadata().configuration["delta.appendOnly"] == "false"
print(len(rows), sum(n or 0 for n in table.get_add_actions(flatten=True).column("num_records").to_pylist()), len(list(table.history())) == table.version() + 1)
"#;
        let printed = run_python(store, &path, script);
        assert_eq!(printed.trim(), "2345 2345 True", "{flags:?}");
    }
}

async fn python_reads_the_keys_of_messages(store: &TestStore) {
    let path = fresh_path("keys-read-by-python");
    let produce = |flags: &str| {
        let line =
            format!("producer --lake-path {path} --rate 5000 --autocommit-duration-ms 50 {flags}");
        run(&mut s3mq(
            store,
            &line.split_whitespace().collect::<Vec<_>>(),
        ))
    };

    let keys = "--messages 2345 --keys 20 --key-distribution zipf --partition-by key --seed 3";
    for number in [1, 2] {
        let share = format!("--schedule-share {number}/2 --producer-id {number}");
        let event = last_event(&stdout(produce(&format!("{keys} {share}")), 0));
        assert_eq!(event["planned"], event["committed"], "{event}");
    }
    stdout(produce("--messages 10"), 0);

    let script = r#"
rows = DeltaTable(uri, storage_options=options).to_pyarrow_table().sort_by("seq").to_pylist()
streams = {}
for row in rows:
    streams.setdefault(row["key"], []).append((row["producer"], float(row["data"])))
assert {producer for producer, _ in streams.pop(None)} == {0}, "messages without keys"
assert set(streams) == {str(key) for key in range(1, 21)}, "keys"
assert all(len({producer for producer, _ in stream}) == 1 for stream in streams.values()), "a key of both producers"
assert all(stream == sorted(stream) for stream in streams.values()), "order"
print(len(rows), len(streams["1"]) > 1.5 * len(streams["2"]) > 2 * len(streams["10"]))
"#;
    assert_eq!(run_python(store, &path, script).trim(), "2355 True");
}

async fn python_and_a_consumer_read_the_records_of_a_file(store: &TestStore) {
    let files = tempfile::tempdir().unwrap();
    let file = files.path().join("records");

    // The last two would be taken for stamps if they were looked at.
    for (format, text) in [
        (
            "lines",
            b"{\"id\": 1}\n\xff\n5\n1724403133.066217\n".as_slice(),
        ),
        (
            "length-prefixed",
            b"\0\0\0\x02a\n\0\0\0\0\0\0\0\x015\0\0\0\x111724403133.066217",
        ),
    ] {
        std::fs::write(&file, text).unwrap();
        let path = fresh_path("records");
        let produce = [
            "producer",
            "--lake-path",
            &path,
            "--rate",
            "1000",
            "--messages",
            "500",
        ];
        let mut command = s3mq(store, &produce);
        command
            .args([
                "--autocommit-duration-ms",
                "50",
                "--payload-format",
                format,
                "--payload-file",
            ])
            .arg(&file);
        stdout(run(&mut command), 0);
        // Messages that say themselves when they were due may follow.
        stdout(run(&mut s3mq(store, &produce)), 0);

        let consume = [
            "consumer",
            "--start=earliest",
            "--lake-path",
            &path,
            "--producers=2",
        ];
        let event = last_event(&stdout(run(&mut s3mq(store, &consume)), 0));
        assert_eq!(event["received"], 1_000, "{event}");
        assert_eq!(event["unreadable"], 0, "{event}");
        assert_eq!(event["latency"]["count"], 1_000, "{event}");
        assert_eq!(event["negative_latencies"], 0, "{event}");
        // If the stamps of 2024 counted, the latency would be years.
        assert!(
            event["latency"]["max_us"].as_u64().unwrap() < 60_000_000,
            "{event}"
        );

        let script = r#"
rows = DeltaTable(uri, storage_options=options).to_pyarrow_table().sort_by("seq").to_pylist()
sent = [row for row in rows if row["due_us"] is not None]
records = RECORDS
assert [row["data"] for row in sent] == (records * 500)[:500], "records"
assert [row["due_us"] - sent[0]["due_us"] for row in sent] == [1000 * n for n in range(500)], "due times"
print(len(rows), len(sent))
"#;
        let records = match format {
            "lines" => r#"[b'{"id": 1}', b"\xff", b"5", b"1724403133.066217"]"#,
            _ => r#"[b"a\n", b"", b"5", b"1724403133.066217"]"#,
        };
        assert_eq!(
            run_python(store, &path, &script.replace("RECORDS", records)).trim(),
            "1000 500"
        );
    }
}

async fn a_table_without_a_column_is_refused_to_a_producer_that_needs_it(store: &TestStore) {
    let path = fresh_path("without-columns");
    let produce = [
        "producer",
        "--lake-path",
        &path,
        "--rate",
        "10",
        "--messages",
        "1",
    ];
    stdout(run(&mut s3mq(store, &produce)), 0);
    let flags = [
        ["--keys", "5"],
        ["--payload-file", &format!("{}/Cargo.toml", crate::ROOT)],
    ];
    snapshot_of_every_store!(flags.map(|flags| {
        s3mq_on(store, "")
            .args(produce)
            .args(flags)
            .run()
            .failure(1)
    }));
}

async fn python_reads_a_preloaded_table_with_its_checkpoints(store: &TestStore) {
    let path = fresh_path("preloaded-for-python");
    let preload = [
        "preload",
        "--lake-path",
        &path,
        "--versions",
        "30",
        "--checkpoint-interval",
        "10",
    ];
    let event = last_event(&stdout(run(&mut s3mq(store, &preload)), 0));
    assert_eq!(event["last_version"].as_u64(), Some(30));
    assert_eq!(event["checkpoints"].as_u64(), Some(3));

    // The producer runs until it has made a checkpoint, since a producer that has finished doesn't
    // wait for checkpoints.
    let produce = [
        "producer",
        "--lake-path",
        &path,
        "--rate",
        "100",
        "--seconds-to-stream",
        "300",
    ];
    let flags = [
        "--autocommit-duration-ms",
        "100",
        "--checkpoint-interval",
        "8",
    ];
    let mut producer = s3mq(store, &[produce.as_slice(), &flags].concat())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut events = BufReader::new(producer.stdout.take().unwrap())
        .lines()
        .map(|line| last_event(&line.unwrap()));
    assert!(events.any(|event| event["event"] == "mark" && event["outcome"] == "made"));
    kill_process(Pid::from_child(&producer), Signal::TERM).unwrap();
    let produced = events.find(|event| event["event"] == "produced").unwrap();
    let committed = produced["committed"].as_u64().unwrap();
    producer.wait().unwrap();

    let script = r#"
table = DeltaTable(uri, storage_options=options)
print(table.version() > 31, len(table.to_pyarrow_table()), len(DeltaTable(uri, version=30, storage_options=options).to_pyarrow_table()))
"#;
    assert_eq!(
        run_python(store, &path, script).trim(),
        format!("True {} 30", 30 + committed)
    );
}

async fn a_consumer_reads_what_python_wrote(store: &TestStore) {
    let binary = r#"[f"17244031{i:02}.5".encode() for i in range(50)], pa.binary()"#;
    let string = r#"[f"17244031{i:02}.5" for i in range(50)], pa.string()"#;
    for payload in [binary, string] {
        for with_diff in [false, true] {
            let path = fresh_path("written-by-python");
            // Three appends; with `diff`, as Pathway writes it, one of them retracts.
            let columns = if with_diff {
                r#", "time": pa.array([1] * 50), "diff": pa.array([-1] * extra + [1] * (50 - extra))"#
            } else {
                ""
            };
            let script = format!(
                r#"
for extra in (0, 0, 7):
    write_deltalake(uri, pa.table({{"data": pa.array({payload}){columns}}}), mode="append", storage_options=options)
"#
            );
            run_python(store, &path, &script);
            let expected: u64 = if with_diff { 143 } else { 150 };
            let count = expected.to_string();

            let consume = [
                "consumer",
                "--lake-path",
                &path,
                "--expected-messages",
                &count,
            ];
            let event = last_event(&stdout(run(&mut s3mq(store, &consume)), 0));

            assert_eq!(event["event"], "consumed");
            assert_eq!(event["received"], expected);
            assert_eq!(event["retractions"], if with_diff { 7 } else { 0 });
            assert_eq!(event["unreadable"].as_u64(), Some(0));
            assert_eq!(event["lost_files"].as_u64(), Some(0));
        }
    }
}

async fn a_table_that_python_optimizes_is_delivered_once(store: &TestStore) {
    let path = fresh_path("optimized");
    let produce = |messages: &'static str| {
        [
            "producer",
            "--lake-path",
            &path,
            "--rate",
            "1000",
            "--messages",
            messages,
            "--autocommit-duration-ms",
            "20",
        ]
        .map(str::to_owned)
    };

    for messages in ["200", "100"] {
        let arguments = produce(messages);
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        stdout(run(&mut s3mq(store, &arguments)), 0);
        let script =
            "print(DeltaTable(uri, storage_options=options).optimize.compact()['numFilesAdded'])";
        assert_eq!(run_python(store, &path, script).trim(), "1");
    }

    snapshot_of_every_store!([s3mq_on(store, "maintain --retention 1h --lake-path")
        .arg(&path)
        .run()
        .errors()]);

    let out = run(&mut s3mq(
        store,
        &[
            "consumer",
            "--start=earliest",
            "--lake-path",
            &path,
            "--producers=2",
        ],
    ));
    let event = last_event(&stdout(out, 0));
    assert_eq!(event["received"], 300);
}

async fn a_table_that_is_compacted_and_vacuumed_while_read_is_delivered_once_or_counted(
    store: &TestStore,
) {
    let lake = lake(store, "vacuumed");
    let first = send_each(&lake, 6).await;
    let one_batch = reading(&lake).max_inflight_messages(10);
    let mut slow = one_batch.open().await.unwrap();
    // While this batch is held, no other file is fetched.
    let Received::Batch(held) = next(&mut slow).await.unwrap() else {
        panic!("a batch")
    };

    let script = r#"
table = DeltaTable(uri, storage_options=options)
added = table.optimize.compact()["numFilesAdded"]
gone = table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)
print(added, len(gone), len(DeltaTable(uri, storage_options=options).to_pyarrow_table()))
"#;
    assert_eq!(run_python(store, &prefix(&lake), script).trim(), "1 6 60");
    let second = send_each(&lake, 2).await;
    drop(held);

    let mut lost = Vec::new();
    let mut received = 0;
    let mut ends = Vec::new();
    while ends.len() < 2 {
        match next(&mut slow).await.unwrap() {
            Received::Lost(file) => lost.push((file.origin.unwrap().first_seq, file.rows.unwrap())),
            Received::Batch(batch) => received += batch.len(),
            Received::End(end) => ends.push(end.by),
        }
    }

    let vacuumed: Vec<_> = (1..6).map(|batch| (batch * 10, 10)).collect();
    assert_eq!(lost, vacuumed);
    assert_eq!(received, 20);
    assert_eq!(ends, [first, second]);

    // Whoever comes later begins with a snapshot, and gets everything once.
    let arguments = [
        "consumer",
        "--lake-path",
        &prefix(&lake),
        "--producers",
        "2",
    ];
    let from_the_start = run(s3mq(store, &arguments).args(["--start", "earliest"]));
    let event = last_event(&stdout(from_the_start, 0));
    assert_eq!(event["received"].as_u64(), Some(80), "{event}");
    assert_eq!(event["lost_files"].as_u64(), Some(0), "{event}");
    let subscribed = [
        "receive",
        "--lake-path",
        &prefix(&lake),
        "--subscription=late",
    ];
    // The compacted file has lost its order, so a subscription has to ask for the snapshot.
    assert_eq!(stdout(run(&mut s3mq(store, &subscribed)), 1), "");
    let in_any_order = run(s3mq(store, &subscribed).args(["--start", "snapshot"]));
    assert_eq!(stdout(in_any_order, 0).lines().count(), 80);

    // The log's own files are still lost to whoever asks for them.
    let from_the_log = run(s3mq(store, &arguments).args(["--start", "0"]));
    let event = last_event(&stdout(from_the_log, 3));
    assert_eq!(event["received"].as_u64(), Some(20), "{event}");
    assert_eq!(event["lost_files"].as_u64(), Some(6), "{event}");
}

/// Compacts and vacuums again and again while the roles stream, at this endpoint. What is compacted
/// is gone once the consumer has it: a reader that is slower is another test.
async fn is_compacted_and_vacuumed_while_streaming(store: &TestStore, endpoint: &str) {
    const MESSAGES: &str = "4000";
    let path = fresh_path("streaming-optimized");
    let files = tempfile::tempdir().unwrap();
    let told = files.path().join("consumer.out");
    let start = |arguments: &str, out: &std::path::Path| {
        let mut command = s3mq(store, &arguments.split(' ').collect::<Vec<_>>());
        let errors = std::fs::File::create(out.with_extension("err")).unwrap();
        command
            .env("MINIO_S3_ENDPOINT", endpoint)
            .stdout(std::fs::File::create(out).unwrap())
            .stderr(errors);
        command.spawn().unwrap()
    };

    let flags =
        format!("--lake-path {path} --autocommit-duration-ms 100 --request-timeout-seconds 5");
    let mut consumer = start(&format!("consumer {flags}"), &told);
    let produce =
        format!("producer {flags} --rate 500 --messages {MESSAGES} --checkpoint-interval 20");
    let mut producer = start(&produce, &files.path().join("producer.out"));

    let script = format!(
        r#"
import json, time
from deltalake import CommitProperties
from deltalake.exceptions import CommitFailedError
def received():
    lines = [json.loads(line) for line in open({told:?}) if line.endswith("}}\n")]
    # The last messages may come after the last line of progress.
    counts = {{"progress": "messages", "consumed": "received"}}
    return max((line[counts[line["event"]]] for line in lines if line["event"] in counts), default=0)
def until(holds):
    end = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < end, "the consumer came to nothing: " + open({told:?}).read()[-1500:]
        time.sleep(0.05)
until(lambda: received() > 0)
compacted = vacuumed = 0
deadline = time.monotonic() + 120
while (received() < {MESSAGES} // 2 or not vacuumed) and time.monotonic() < deadline:
    table = DeltaTable(uri, storage_options=options)
    try:
        compacted += table.optimize.compact()["numFilesRemoved"]
    except CommitFailedError:
        # The producer commits so often that the other client loses all its attempts; another time, then.
        continue
    until(lambda: received() >= len(table.to_pyarrow_table()))
    patient = CommitProperties(max_commit_retries=1000)
    vacuumed += len(table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False, commit_properties=patient))
print(compacted > 0 and vacuumed > 0)
"#,
        told = told.to_str().unwrap()
    );
    let done = run_python(store, &path, &script);
    assert_eq!(done.trim(), "True", "nothing was compacted and vacuumed");

    for (role, name) in [(&mut producer, "producer"), (&mut consumer, "consumer")] {
        let status = role.wait().unwrap();
        let errors =
            std::fs::read_to_string(files.path().join(name).with_extension("err")).unwrap();
        assert!(status.success(), "the {name} ends with {status}: {errors}");
    }
    let event = last_event(&std::fs::read_to_string(&told).unwrap());
    assert_eq!(event["received"].to_string(), MESSAGES, "{event}");

    let script = format!(
        r#"print(sorted(DeltaTable(uri, storage_options=options).to_pyarrow_table()["seq"].to_pylist()) == list(range({MESSAGES})))"#
    );
    assert_eq!(
        run_python(store, &path, &script).trim(),
        "True",
        "the table doesn't hold each message once"
    );
}

async fn a_table_that_python_compacts_and_vacuums_while_it_streams_loses_nothing(
    store: &TestStore,
) {
    let bare = store
        .store
        .config()
        .endpoint
        .as_ref()
        .unwrap()
        .as_str()
        .trim_end_matches('/')
        .to_owned();
    is_compacted_and_vacuumed_while_streaming(store, &bare).await;

    let rules = "[[rule]]\nmethod = 'PUT'\nkey = '*_delta_log/*.json'\nevery = 10\naction = 'apply-then-reset'\n\
                 [[rule]]\nmethod = ['GET', 'PUT']\nevery = 31\naction = 'status'\nstatus = 503\n\
                 [[rule]]\nmethod = 'GET'\nevery = 37\naction = 'reset'";
    let faults = Some(Faults::parse(rules).unwrap());
    let config = Config {
        faults,
        ..Config::proxy(bare.parse().unwrap())
    };
    let proxy = Server::start(config).await.unwrap();
    is_compacted_and_vacuumed_while_streaming(store, &proxy.endpoint()).await;
    assert!(
        proxy.fault_counts().iter().all(|rule| rule.fired > 0),
        "{:?}",
        proxy.fault_counts()
    );
}

async fn what_python_partitions_compresses_and_widens_is_read(store: &TestStore) {
    let path = fresh_path("by-python-in-parts");
    let script = r#"
from deltalake import WriterProperties
days = ["a b", "50%", "x/y:z", "grüße", "a%20b", "http://host/?q=1&r=2#s"]
table = pa.table({"day": days, "data": [f"172440310{i}.5" for i in range(6)]})
write_deltalake(uri, table, partition_by=["day"], storage_options=options)
for i, codec in enumerate(["UNCOMPRESSED", "SNAPPY", "GZIP", "BROTLI", "LZ4", "LZ4_RAW", "ZSTD"]):
    more = pa.table({"day": ["d"] * 3, "data": [f"172440311{i}.{j}" for j in range(3)]})
    level = {"compression_level": 3} if codec in ("GZIP", "BROTLI", "ZSTD") else {}
    write_deltalake(uri, more, mode="append", storage_options=options, writer_properties=WriterProperties(compression=codec, **level))
wider = pa.table({"day": ["e"] * 3, "data": [f"172440312{i}.5" for i in range(3)], "note": ["n"] * 3})
write_deltalake(uri, wider, mode="append", schema_mode="merge", storage_options=options)
print(len(DeltaTable(uri, storage_options=options).to_pyarrow_table()))
"#;
    assert_eq!(run_python(store, &path, script).trim(), "30");

    let arguments = [
        "consumer",
        "--lake-path",
        &path,
        "--expected-messages",
        "30",
    ];
    let event = last_event(&stdout(run(&mut s3mq(store, &arguments)), 0));

    assert_eq!(event["received"].as_u64(), Some(30), "{event}");
    assert_eq!(event["unreadable"].as_u64(), Some(0), "{event}");
}

async fn a_table_that_python_overwrites_stops_the_consumer_unless_told_otherwise(
    store: &TestStore,
) {
    let path = fresh_path("overwritten");
    let script = r#"
for n in (3, 4):
    write_deltalake(uri, pa.table({"data": [f"1724403100.{i}" for i in range(n)]}), mode="overwrite", storage_options=options)
"#;
    run_python(store, &path, script);

    let arguments = ["consumer", "--lake-path", &path, "--expected-messages", "7"];
    let replaying = s3mq_on(store, "").args(arguments).arg("--start=0").run();
    snapshot_of_every_store!([replaying.exits(1).errors()]);

    let ignoring_removes = run(s3mq(store, &arguments).arg("--ignore-removes"));
    let event = last_event(&stdout(ignoring_removes, 0));
    assert_eq!(event["received"], 7);

    let snapshot = [
        "consumer",
        "--lake-path",
        &path,
        "--start",
        "snapshot",
        "--expected-messages",
        "4",
    ];
    let event = last_event(&stdout(run(&mut s3mq(store, &snapshot)), 0));
    assert_eq!(event["received"], 4);
}

async fn a_producer_does_not_write_to_a_table_that_is_not_its_own(store: &TestStore) {
    let path = fresh_path("not-ours");
    let script = r#"write_deltalake(uri, pa.table({"data": pa.array([b"x"]), "other": pa.array([1])}), storage_options=options)"#;
    run_python(store, &path, script);
    let producer = s3mq_on(store, "producer --rate 10 --messages 1 --lake-path")
        .arg(path)
        .run();
    snapshot_of_every_store!([producer.exits(1).errors()]);
}

async fn a_subscription_outlives_a_vacuum_by_python(store: &TestStore) {
    let path = fresh_path("subscribed-and-vacuumed");
    let produce = [
        "producer",
        "--lake-path",
        &path,
        "--rate",
        "max",
        "--messages",
        "50",
    ];
    stdout(run(&mut s3mq(store, &produce)), 0);

    let consume = [
        "consumer",
        "--lake-path",
        &path,
        "--subscription",
        "billing",
    ];
    let event = last_event(&stdout(run(&mut s3mq(store, &consume)), 0));
    assert_eq!(event["received"], 50);

    let script = r#"
table = DeltaTable(uri, storage_options=options)
table.optimize.compact()
for full in (True, False):
    table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False, full=full)
write_deltalake(uri, pa.table({"data": pa.array([b"1724403100.5"]), "producer": pa.array([9], pa.int32()), "seq": pa.array([0])}),
                mode="append", storage_options=options)
"#;
    run_python(store, &path, script);

    // The subscription's acknowledgements hold, although the data files are gone.
    let resumed = run(s3mq(store, &consume).args(["--expected-messages", "1"]));
    let event = last_event(&stdout(resumed, 0));
    assert_eq!(event["received"], 1, "{event}");
    assert_eq!(event["lost_files"], 0, "{event}");
}

async fn producers_and_retention_go_on_with_a_change_data_feed(store: &TestStore) {
    let lake = lake(store, "change-data-feed");
    let (mut producer, mut told) = telling(&lake).await;
    let table = "DeltaTable(uri, storage_options=options)";
    run_python(
        store,
        &prefix(&lake),
        &format!("{table}.alter.set_table_properties({{'delta.enableChangeDataFeed': 'true'}})"),
    );

    append_one_by_one(&mut producer, &mut told, 2).await;
    producer.close().await.unwrap();
    send(&lake, 1, 1).await;
    let path = prefix(&lake);
    let arguments = ["maintain", "--lake-path", &path, "--retention", "1h"];
    stdout(run(&mut s3mq(store, &arguments)), 0);

    let inserts = format!(
        "print(pa.table({table}.load_cdf(1).read_all())['_change_type'].to_pylist().count('insert'))"
    );
    assert_eq!(run_python(store, &prefix(&lake), &inserts).trim(), "30");
}

async fn the_example_of_a_subscription_works(store: &TestStore) {
    let path = fresh_path("examples");
    let program =
        std::path::Path::new(env!("CARGO_BIN_EXE_s3mq")).with_file_name("examples/subscription");
    assert!(
        program.exists(),
        "build the examples first, with `cargo test-quick --no-run`"
    );
    let example = || {
        stdout(
            run(Command::new(&program).arg(&path).envs(store.environment())),
            0,
        )
    };

    let produce = [
        "producer",
        "--lake-path",
        &path,
        "--rate",
        "max",
        "--messages",
        "10",
    ];
    stdout(run(&mut s3mq(store, &produce)), 0);

    assert_eq!(example().lines().count(), 10);
    // Acknowledged messages aren't delivered again.
    assert_eq!(example(), "");
}

on_every_store!(
    #[ignore = "needs Python"]
    python_reads_every_row_that_a_producer_wrote,
    #[ignore = "needs Python"]
    python_reads_the_keys_of_messages,
    #[ignore = "needs Python"]
    python_and_a_consumer_read_the_records_of_a_file,
    a_table_without_a_column_is_refused_to_a_producer_that_needs_it,
    #[ignore = "needs Python"]
    python_reads_a_preloaded_table_with_its_checkpoints,
    #[ignore = "needs Python"]
    a_consumer_reads_what_python_wrote,
    #[ignore = "needs Python"]
    a_table_that_python_optimizes_is_delivered_once,
    #[ignore = "needs Python"]
    a_table_that_is_compacted_and_vacuumed_while_read_is_delivered_once_or_counted,
    #[ignore = "needs Python"]
    a_table_that_python_compacts_and_vacuums_while_it_streams_loses_nothing,
    #[ignore = "needs Python"]
    what_python_partitions_compresses_and_widens_is_read,
    #[ignore = "needs Python"]
    a_table_that_python_overwrites_stops_the_consumer_unless_told_otherwise,
    #[ignore = "needs Python"]
    a_producer_does_not_write_to_a_table_that_is_not_its_own,
    #[ignore = "needs Python"]
    a_subscription_outlives_a_vacuum_by_python,
    #[ignore = "needs Python"]
    producers_and_retention_go_on_with_a_change_data_feed,
    the_example_of_a_subscription_works,
);
