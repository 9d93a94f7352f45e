//! Files and options as people save and type them give the result of clean ones.

use std::fs;
use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;

use crate::support::excerpts::{grouped, lines_with};
use crate::support::harness::{Finished, s3mq, s3mq_via};
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

fn with_file(arguments: &str, content: impl AsRef<[u8]>) -> Finished {
    let command = s3mq(arguments).arg("given");
    fs::write(command.path("given"), content).unwrap();
    command.run()
}

#[track_caller]
fn stdout(finished: Finished) -> String {
    finished.exits(0).stdout.clone()
}

/// The ways in which this text may be saved.
pub(crate) fn as_saved(text: &str) -> [Vec<u8>; 4] {
    let of_windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = of_windows
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let spaced = format!("\n{}", text.trim_end().replace('\n', "\n \n"));
    let mut gzip = Vec::new();
    GzEncoder::new(text.as_bytes(), Compression::fast())
        .read_to_end(&mut gzip)
        .unwrap();
    [of_windows.into(), utf16, spaced.into(), gzip]
}

const RECORDS: &str = "{\"city\":\"S\u{e3}o Paulo\"}\n{\"total\":1.50}\n";

#[test]
fn a_file_means_the_same_however_it_was_saved() {
    for (flag, text) in [
        ("--config", "message-size = '300B'\nproducers = 3\n"),
        ("--payload-file", RECORDS),
        (
            "--faults",
            include_str!("../../examples/faults/throttled.toml"),
        ),
        (
            "--store-model",
            include_str!("../../fuzz/corpus/models/minio-lan.toml"),
        ),
        (
            "--prices",
            include_str!("../../src/spec/prices/tables/r2.toml"),
        ),
    ] {
        let plan = format!("bench --dry-run --rate 100 --json {flag}");
        let clean = stdout(with_file(&plan, text));
        for file in as_saved(text) {
            assert_eq!(stdout(with_file(&plan, file)), clean, "{flag}");
        }
    }
}

#[test]
fn the_records_of_a_json_array_are_its_elements() {
    let plan = "plan --rate 100 --json --payload-file";
    let array = "[\n  { \"city\": \"S\u{e3}o Paulo\" },\n  { \"total\": 1.50 }\n]";
    assert_eq!(
        stdout(with_file(plan, array)),
        stdout(with_file(plan, RECORDS))
    );
    snapshot!([with_file(plan, array.trim_end_matches(']')).failure(2)]);
}

#[tokio::test]
async fn a_payload_file_may_be_an_object_of_any_bucket() {
    use object_store::ObjectStoreExt;
    use s3mq_queue::storage;

    let store = Store::start();
    let config =
        storage::Config::of_server(store.endpoint(), "samples", ACCESS_KEY, SECRET_KEY).unwrap();
    let samples = crate::support::common::connect(config).await;
    s3mq_queue::admin::s3::ensure_bucket(&samples)
        .await
        .unwrap();
    // The file is too large for one request.
    let large = format!("{}\n", "x".repeat(999)).repeat(9_000) + "last";
    for (key, content) in [
        ("a b/large", large.as_bytes()),
        ("small.gz", &as_saved(RECORDS)[3]),
        ("empty", b""),
    ] {
        samples
            .objects()
            .put(&key.into(), content.to_vec().into())
            .await
            .unwrap();
    }
    let with = |command: &str, key: &str| {
        store
            .s3mq(command)
            .arg(format!("--payload-file=s3://samples/{key}"))
            .run()
    };

    let bench = with(
        "bench --bucket s3mq --rate 100 --duration 1s --commit-interval 50ms",
        "a b/large",
    );
    let result = bench.exits(0).result(100);
    let file = &result["run"]["payload_file"];
    assert_eq!(file["file"], "s3://samples/a b/large");
    assert_eq!(file["records"], 9_001);
    let mean_bytes = file["mean_bytes"].as_f64().unwrap();
    assert_eq!((mean_bytes * 9_001.0).round(), 8_991_004.0);

    with(
        "producer --lake-path queue --rate max --messages 2",
        "small.gz",
    )
    .exits(0);
    assert_eq!(
        stdout(store.s3mq("receive --lake-path queue").run()),
        RECORDS
    );

    let mut texts = Vec::new();
    for key in ["absent", "empty", "a b/"] {
        for command in [
            "plan --rate 1",
            "producer --lake-path queue --rate 1 --messages 1",
        ] {
            texts.push(with(command, key).refusal());
        }
    }
    let plan = store.s3mq("plan --rate 1 --payload-file s3://samples/empty");
    let with_wrong_secret = plan.env("MINIO_S3_SECRET_ACCESS_KEY", "wrong").run();
    texts.push(with_wrong_secret.failure(1));

    snapshot!(grouped(texts));
}

#[test]
fn settings_that_are_huge_or_no_text_are_refused() {
    let mut texts = Vec::new();
    let huge = tempfile::NamedTempFile::new().unwrap();
    huge.as_file().set_len(5 << 30).unwrap();
    for flag in ["--config", "--faults", "--store-model", "--prices"] {
        let dry_run = format!("bench --dry-run --rate 100 {flag}");
        texts.push(s3mq(&dry_run).arg(huge.path()).run().refusal());
        texts.push(s3mq(&dry_run).arg("/dev/zero").run().refusal());
        texts.push(with_file(&dry_run, b"\n# caf\xe9\n").failure(2));
    }
    snapshot!(grouped(texts));
}

#[test]
fn options_may_be_spelled_as_people_type_them() {
    let plan =
        |options: &str| stdout(s3mq(&format!("plan --json --subscription a {options}")).run());
    let plain = plan(
        "--rate 1000 --seconds-to-stream 5400 --autocommit-duration-ms 200 --message-size 1000 --retention 604800 \
         --keys 1000 --subscription-type key_shared",
    );
    let typed = plan(
        "--rate 1,000 --duration 1h30m --commit-interval 0.2s --message_size 1kb --retention 7D --keys 1_000 \
         --subscription-type Key-Shared",
    );
    assert_eq!(typed, plain);
    let file = "rate = 1_000\nduration = '1h 30m'\ncommit_interval = '200ms'\nmessage_size = '1 kB'\n\
                retention = '7 days'\nkeys = '1k'\nsubscription_type = 'key-shared'\npercentiles = [50, 99.9]\n";
    assert_eq!(
        stdout(with_file("plan --json --subscription a --config", file)),
        plain
    );
}

#[test]
fn a_number_is_read_as_it_is_printed_with_a_note_if_it_may_be_a_list() {
    let plain = s3mq("plan --json --rate 13300 --broker-cost-per-month 12000").run();

    let printed = s3mq("plan --json --rate 13,300 --broker-cost-per-month $12,000").run();

    assert_eq!(printed.exits(0).stdout, plain.stdout);
    let note =
        "note: --rate 13,300 is read as one number, 13300; for several values, use --rates\n";
    assert!(printed.stderr.starts_with(note), "{}", printed.stderr);
    assert_eq!(printed.stderr.matches("note: ").count(), 1);
}

#[test]
fn a_bench_takes_its_payload_from_standard_input() {
    let mut texts = Vec::new();
    let bench = "TMPDIR=. \"$0\" bench --rate 100 --duration 0.5 --commit-interval 50ms --producers 2 --quiet \
                 --data-compression zstd --payload-file /dev/stdin";
    for script in [
        format!("echo first | {bench}"),
        format!("echo first > given; {bench} < given"),
    ] {
        let finished = s3mq_via(&["/bin/sh", "-c", &script, env!("CARGO_BIN_EXE_s3mq")], "").run();
        let file = finished.exits(0).result(100);
        assert_eq!(file["result"]["producer"]["data_bytes"], 50 * "first".len());
        assert_eq!(file["run"]["payload_file"]["file"], "/dev/stdin");
        texts.push(lines_with(&finished.stderr, "record"));
        finished.check(
            !finished
                .files()
                .iter()
                .any(|name| name.starts_with("s3mq-")),
            "a copy is left",
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn warns_if_few_records_exaggerate_compression() {
    let mut texts = Vec::new();
    let many: String = (0..20_000)
        .map(|number| format!("{number:099}\n"))
        .collect();
    for (compression, records, is_flattered) in [
        ("lz4", RECORDS, true),
        ("none", RECORDS, false),
        ("zstd", &many, false),
    ] {
        let plan = with_file(
            &format!("plan --rate 100 --data-compression {compression} --payload-file"),
            records,
        );
        assert_eq!(
            plan.exits(0).complaints().len(),
            usize::from(is_flattered),
            "{plan}"
        );
        texts.push(plan.errors());
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_web_address_as_a_payload_file_is_refused_with_what_to_give() {
    let store = Store::start();
    let option = format!("--payload-file={}/s3mq/orders", store.endpoint());
    for command in [
        "plan --rate 1",
        "producer --lake-path queue --rate 1 --messages 1",
    ] {
        let refused = store.s3mq(command).arg(&option).run();
        refused.refuses(&["s3://BUCKET/KEY"]);
    }
}
