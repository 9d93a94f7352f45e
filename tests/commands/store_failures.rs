//! A store that refuses the credentials or lacks the bucket: each command says so in one line.

use crate::support::harness::{DEADLINE, S3mq};
use crate::support::stalls::each_command_fails;
use crate::support::store::{SECRET_KEY, Store};

#[test]
fn a_wrong_secret_is_said() {
    let spoil = |command: S3mq| {
        command.env(
            "MINIO_S3_SECRET_ACCESS_KEY",
            &format!("{SECRET_KEY}-but-wrong"),
        )
    };
    snapshot!(each_command_fails(DEADLINE, spoil).map(|finished| finished.failure(1)));
}

#[test]
fn an_unknown_access_key_is_said() {
    let spoil = |command: S3mq| command.env("MINIO_S3_ACCESS_KEY", "nobody");
    snapshot!(each_command_fails(DEADLINE, spoil).map(|finished| finished.failure(1)));
}

#[test]
fn a_missing_bucket_is_named() {
    let spoil = |command: S3mq| command.env("MINIO_S3_BUCKET", "no-such-bucket");
    snapshot!(each_command_fails(DEADLINE, spoil).map(|finished| finished.failure(1)));
}

#[test]
fn a_missing_bucket_is_created_where_asked() {
    let store = Store::start();
    let command =
        "producer --lake-path queue --rate 100 --messages 10 --create-bucket --bucket new-bucket";
    store.s3mq(command).run().exits(0);
    store
        .s3mq("consumer --lake-path s3://new-bucket/queue")
        .run()
        .exits(0);
}

#[test]
fn permanent_errors_are_said_without_a_preflight() {
    let store = Store::start();
    let mut errors = Vec::new();
    for (variable, value) in [
        ("MINIO_S3_SECRET_ACCESS_KEY", "wrong"),
        ("MINIO_S3_ACCESS_KEY", "nobody"),
        ("MINIO_S3_BUCKET", "no-such-bucket"),
    ] {
        for command in [
            "producer --lake-path queue --rate 1 --messages 1",
            "consumer --lake-path queue",
        ] {
            let running = store
                .s3mq(&format!("{command} --no-preflight"))
                .env(variable, value)
                .spawn();
            errors.push(running.finish().failure(1));
        }
    }
    snapshot!(errors);
}
