//! A store that refuses the credentials or lacks the bucket: each command says so in one line.

use crate::support::gateway::{Gateway, answer, refusal};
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
fn a_command_that_creates_no_bucket_does_not_offer_to() {
    let store = Store::start();
    let stats = store.s3mq("stats --lake-path s3://missing/queue").run();
    stats.check(stats.stderr.contains("or check its name"), "the advice");
}

#[test]
fn a_missing_bucket_is_created_where_asked() {
    let store = Store::start();
    let command =
        "producer --lake-path queue --rate 100 --messages 10 --create-bucket --bucket new-bucket";
    store.s3mq(command).run().exits(0);
    store
        .s3mq("consumer --start earliest --lake-path s3://new-bucket/queue")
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

#[test]
fn a_long_answer_is_cut_to_a_few_lines() {
    let store = Store::start();
    let long = "très long ".repeat(2000);
    let location = format!("Location: /login?{}\r\n", "x".repeat(5000));
    for response in [
        refusal("403 Forbidden", "AccessDenied", &long),
        refusal("400 Bad Request", &long, "no"),
        answer(
            "400 Bad Request",
            "",
            &format!("<html>\x1b[2J{long}</html>"),
        ),
        answer("302 Found", &location, ""),
    ] {
        let gateway = Gateway::alone(move |_| response.clone());
        for command in ["check", "consumer --lake-path queue --no-preflight"] {
            let command = store.s3mq(command);
            let failed = command.env("MINIO_S3_ENDPOINT", &gateway.endpoint()).run();
            failed.exits(1);
            let mut lines = failed.stderr.lines().chain(failed.stdout.lines());
            failed.check(lines.all(|line| line.len() < 1200), "a line is long");
            failed.check(!failed.stderr.contains('\x1b'), "an escape got through");
        }
    }
}
