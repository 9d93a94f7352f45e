//! Bad input is refused in one line with exit code 2, before anything is started.

use crate::support::closed_port::{closed_address, closed_endpoint};
use crate::support::excerpts::grouped;
use crate::support::harness::{S3mq, s3mq};
use crate::support::snapshots::masked;
use crate::support::store::VARIABLES;

const BENCH: &str = "bench --range-start 100 --range-end 100 --range-step 100";

/// A command that has a store, as far as it can tell: nothing listens there.
fn with_variables(arguments: &str) -> S3mq {
    let values = [&closed_endpoint(), "queue", "key", "secret"];
    VARIABLES
        .iter()
        .zip(values)
        .fold(s3mq(arguments), |command, (name, value)| {
            command.env(name, value)
        })
}

#[test]
fn invalid_rates_are_refused() {
    let mut texts = Vec::new();
    for rate in ["0", "-1", "-0.5", "nan", "inf", "-inf", "1e12", "many"] {
        for flag in ["start", "end", "step"] {
            let others = ["start", "end", "step"]
                .into_iter()
                .filter(|other| *other != flag);
            let others: String = others
                .map(|other| format!(" --range-{other} 100"))
                .collect();
            texts.push(
                s3mq(&format!("bench{others}"))
                    .arg(format!("--range-{flag}={rate}"))
                    .run()
                    .refusal(),
            );
        }

        texts.push(
            with_variables("producer --lake-path queue --messages 1")
                .arg(format!("--rate={rate}"))
                .run()
                .refusal(),
        );
    }

    snapshot!(grouped(texts));
}

#[test]
fn a_negative_rate_is_refused_as_a_rate_and_not_as_an_unknown_flag() {
    let finished = s3mq("bench --range-start -1 --range-end 100 --range-step 100").run();
    snapshot!([
        finished.refusal(),
        with_variables("producer --lake-path queue --messages 1 --rate -1")
            .run()
            .refusal()
    ]);
}

#[test]
fn a_switch_in_the_environment_is_on_or_off_and_nothing_else() {
    snapshot!([with_variables("consumer --lake-path queue")
        .env("S3MQ_QUIET", "maybe")
        .run()
        .refusal()]);
}

#[test]
fn one_rate_needs_no_range_and_goes_with_none() {
    let bench = s3mq(
        "bench --rate 1k --seconds-to-stream 500ms --autocommit-duration-ms 50ms --message-size 300B",
    );
    let finished = bench.arg("--quiet").run();
    finished.exits(0);
    let result = finished.result(1000);
    finished.check(result["run"]["message_bytes"] == 300, "bytes a message");
    finished.check(result["result"]["producer"]["planned"] == 500, "messages");
    let mut texts = vec![s3mq("bench --rate 1k --range-start 1").run().refusal()];
    for command in ["bench", "bench --range-start 1"] {
        texts.push(s3mq(command).run().refusal());
    }
    snapshot!(grouped(texts));
}

#[test]
fn an_unknown_option_has_no_misleading_tip() {
    let finished = s3mq("bench --rate 10 --commit-period 50").run();
    snapshot!([finished.refusal()]);
    finished.check(
        !finished.stderr.contains("--checkpoint-interval"),
        "another option is suggested",
    );
}

#[test]
fn a_range_that_runs_backwards_is_refused() {
    snapshot!([
        s3mq("bench --range-start 200 --range-end 100 --range-step 100")
            .run()
            .refusal()
    ]);
}

#[test]
fn a_sweep_of_too_many_rates_is_refused() {
    snapshot!([s3mq(
        "bench --range-start 1 --range-end 100000000 --range-step 0.000001 --data-dir data"
    )
    .run()
    .refusal()]);
}

#[test]
fn a_rate_at_which_no_message_is_due_is_refused() {
    snapshot!([
        s3mq("bench --range-start 0.1 --range-end 1 --range-step 1 --seconds-to-stream 2")
            .run()
            .refusal(),
        with_variables("producer --lake-path queue --rate 0.1 --seconds-to-stream 2")
            .run()
            .refusal()
    ]);
}

#[test]
fn invalid_times_are_refused() {
    let refusal_of = |option: &str| s3mq(BENCH).arg(option).run().refusal();

    let mut texts = Vec::new();
    for seconds in ["0", "-1", "nan", "inf", "1e12"] {
        texts.push(refusal_of(&format!("--seconds-to-stream={seconds}")));
        texts.push(refusal_of(&format!("--drain-timeout-seconds={seconds}")));
    }
    for seconds in ["-1", "nan", "inf"] {
        texts.push(refusal_of(&format!("--warmup-seconds={seconds}")));
    }
    texts.push(refusal_of("--autocommit-duration-ms=0"));

    snapshot!(grouped(texts));
}

#[test]
fn a_payload_file_that_cannot_be_sent_is_refused() {
    let mut texts = Vec::new();
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(3 << 30).unwrap();
    let large = format!("--payload-file {}", file.path().display());
    for flags in [
        "--payload-file /dev/null",
        "--payload-file absent",
        &large,
        "--payload-file absent --message-size 20",
        "--payload-format lines",
    ] {
        texts.push(s3mq(&format!("{BENCH} {flags}")).run().refusal());
        texts.push(
            with_variables(&format!(
                "producer --lake-path queue --rate 1 --messages 1 {flags}"
            ))
            .run()
            .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_warm_up_that_leaves_nothing_to_measure_is_refused() {
    snapshot!([s3mq(BENCH)
        .arg("--seconds-to-stream=2")
        .arg("--warmup-seconds=2")
        .run()
        .refusal()]);
}

#[test]
fn an_unknown_backend_is_refused_with_those_there_are() {
    let mut texts = Vec::new();
    for command in [
        BENCH,
        "producer --lake-path queue --rate 1 --messages 1",
        "consumer --lake-path queue",
        "check",
    ] {
        texts.push(s3mq(command).arg("--s3-backend=azure").run().refusal());
    }
    snapshot!(grouped(texts));
}

#[test]
#[ignore = "slow"]
fn each_missing_variable_is_named() {
    let mut texts = Vec::new();
    let commands = [
        BENCH,
        "producer --lake-path queue --rate 1 --messages 1",
        "consumer --lake-path queue",
        "check",
    ];

    for variable in &VARIABLES {
        for command in commands {
            let arguments = format!("{command} --s3-backend minio");
            let unset = with_variables(&arguments).env_remove(variable);
            texts.push(unset.run().refusal());
            let empty = with_variables(&arguments).env(variable, "");
            texts.push(empty.run().refusal());
        }
    }

    for command in commands {
        let on_s3 = s3mq(command)
            .arg("--s3-backend=s3")
            .env("AWS_ENDPOINT_URL", &closed_endpoint());
        texts.push(on_s3.run().refusal());
    }

    snapshot!(grouped(texts));
}

#[test]
fn half_of_a_key_is_refused() {
    let mut texts = Vec::new();
    for set in ["AWS_S3_ACCESS_KEY", "AWS_S3_SECRET_ACCESS_KEY"] {
        texts.push(
            s3mq("check --s3-backend s3 --bucket queue")
                .env("AWS_ENDPOINT_URL", &closed_endpoint())
                .env(set, "half-of-it")
                .run()
                .refusal(),
        );
    }
    for variable in ["S3MQ_SERVE_ACCESS_KEY", "S3MQ_SERVE_SECRET_KEY"] {
        texts.push(s3mq("serve").env(variable, "half-of-it").run().refusal());
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_malformed_endpoint_is_refused() {
    let mut texts = Vec::new();
    let address = closed_address().to_string();

    for endpoint in [
        &address,
        "store.invalid",
        &format!("ftp://{address}"),
        "http://local host:9000",
        "http://",
        "http://h:x",
    ] {
        let with = |arguments| with_variables(arguments).env("MINIO_S3_ENDPOINT", endpoint);
        for command in [
            BENCH,
            "producer --lake-path queue --rate 1 --messages 1",
            "consumer --lake-path queue",
        ] {
            texts.push(with(command).run().refusal());
        }
        let with_flag = with_variables("check").arg("--endpoint").arg(endpoint);
        texts.push(with_flag.run().refusal());
    }

    snapshot!(grouped(texts));
}

#[test]
fn a_lake_path_without_a_bucket_or_out_of_it_is_refused() {
    let mut texts = Vec::new();
    for path in [
        "s3://",
        "s3:///x",
        "s3://bucket",
        "s3://bucket/",
        "s3://bucket/../x",
        "a/../b",
        "..",
        "",
        "/",
        "gs://b/x",
    ] {
        for command in ["producer --rate 1 --messages 1", "consumer"] {
            let role = with_variables(command).arg(format!("--lake-path={path}"));
            texts.push(role.run().refusal());
        }
    }

    // A bucket's name that no store takes.
    let invalid_bucket = with_variables("consumer --lake-path s3://Bu_cket/x");
    texts.push(invalid_bucket.run().refusal());
    let two_buckets = with_variables("consumer --lake-path s3://one-bucket/x --bucket another");
    texts.push(two_buckets.run().refusal());

    snapshot!(grouped(texts));
}

#[test]
fn a_prefix_that_is_empty_or_means_several_places_is_refused() {
    let mut texts = Vec::new();
    for prefix in ["", "/", "a/../b", "100%41"] {
        texts.push(
            with_variables("check")
                .arg(format!("--prefix={prefix}"))
                .run()
                .refusal(),
        );
        texts.push(
            s3mq(BENCH)
                .arg(format!("--prefix={prefix}"))
                .run()
                .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn results_that_cannot_be_written_are_refused() {
    let mut texts = Vec::new();
    // Permissions don't hold a superuser back; these places do.
    for place in ["/proc/results", "/dev/null", "/dev/null/results"] {
        texts.push(s3mq(BENCH).arg("--output-dir").arg(place).run().refusal());
        texts.push(
            with_variables("consumer --lake-path queue")
                .arg("--output-path")
                .arg(format!("{place}/1.csv"))
                .run()
                .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_result_file_whose_name_is_taken_by_a_directory_is_refused() {
    let mut texts = Vec::new();
    for flag in ["--output-path", "--raw-output-path"] {
        texts.push(
            with_variables("consumer --lake-path queue")
                .arg(flag)
                .arg(".")
                .run()
                .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn two_results_in_one_file_are_refused() {
    let mut texts = Vec::new();
    for files in [
        "--output-path a.csv --raw-output-path a.csv",
        "--raw-output-path a --hlog-output-path ./a",
    ] {
        texts.push(
            with_variables(&format!("consumer --lake-path queue {files}"))
                .run()
                .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_message_that_cannot_hold_its_stamp_is_refused() {
    let mut texts = Vec::new();
    for size in ["0", "16"] {
        texts.push(s3mq(BENCH).arg("--message-size").arg(size).run().refusal());
        texts.push(
            with_variables("producer --lake-path queue --rate 1 --messages 1 --message-size")
                .arg(size)
                .run()
                .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn flags_that_exclude_each_other_are_refused() {
    let producer = |flags: &str| with_variables(&format!("producer --lake-path queue {flags}"));
    let commands = [
        s3mq(BENCH).arg("--interval-seconds=0.001"),
        s3mq(BENCH).arg("--poll-interval-ms=5"),
        with_variables("consumer --lake-path queue --poll-interval-ms 5"),
        producer("--rate 1 --messages 1 --seconds-to-stream 1"),
        producer("--rate 1"),
        producer("--rate 1 --messages 1 --schedule-share 0/2"),
        producer("--rate 1 --messages 1 --schedule-share 3/2"),
        producer("--rate 1 --messages 1 --schedule-share 2"),
        producer("--rate max --messages 2 --schedule-share 1/2"),
        producer("--rate 1 --messages 1 --schedule-share 2/2"),
        with_variables(BENCH).arg("--data-dir=data"),
        s3mq(BENCH).args(["--bucket=mine", "--s3-backend=embedded"]),
    ];

    let texts = commands.map(|command| command.run().refusal());

    snapshot!(grouped(texts));
}

#[test]
fn a_role_on_its_own_is_told_how_to_get_an_embedded_store() {
    let mut texts = Vec::new();
    for command in [
        "producer --lake-path queue --rate 1 --messages 1",
        "consumer --lake-path queue",
        "check",
    ] {
        texts.push(s3mq(command).run().refusal());
        texts.push(
            with_variables(command)
                .arg("--s3-backend=embedded")
                .run()
                .refusal(),
        );
    }
    snapshot!(grouped(texts));
}

#[test]
fn a_bench_that_would_fill_the_memory_is_refused() {
    let sweep = "bench --range-start 100000000 --range-end 100000000 --range-step 1 --seconds-to-stream 31536000";
    let mut texts = vec![s3mq(sweep).run().refusal()];
    // Each rate would fit; all of them, kept, would not, however large their sum becomes.
    let sweep = "bench --range-start 1 --range-end 100000000 --range-step 20000 --seconds-to-stream 31536000";
    texts.push(s3mq(sweep).arg("--keep-data").run().refusal());
    snapshot!(
        texts
            .iter()
            .map(|text| masked(text, r"[\d,]+ MB of memory", "[N] MB of memory"))
    );
}

#[test]
#[cfg(not(feature = "kafka"))]
fn a_profile_needs_kafka() {
    snapshot!([s3mq(&format!(
        "profile --kafka-bootstrap {} --kafka-topic orders",
        closed_address()
    ))
    .run()
    .refusal()]);
}
