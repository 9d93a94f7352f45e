//! The policies of docs/stores.md on MinIO.

use std::process::Command;

use serde_json::{Value, json};

use super::BENCH;
use crate::support::harness::{Finished, S3mq, s3mq};
use crate::support::store::{SECRET_KEY, VARIABLES};

const PRODUCER: &str =
    "producer --rate 100 --messages 30 --autocommit-duration-ms 50 --checkpoint-interval 2";

fn minio() -> [String; 4] {
    VARIABLES.map(|name| std::env::var(name).expect("run this with scripts/with-minio.sh"))
}

fn unique_name() -> String {
    format!("test{:08x}", rand::random::<u32>())
}

fn documented(title: &str) -> Value {
    let (_, rest) = include_str!("../../../docs/stores.md")
        .split_once(&format!("### {title}\n\n```json"))
        .unwrap();
    serde_json::from_str(rest.split_once("```").unwrap().0).unwrap()
}

/// A user of MinIO with one policy for one prefix.
struct User {
    name: String,
    prefix: String,
}

impl User {
    fn new(policy: &Value, team: &str) -> Self {
        let name = unique_name();
        let prefix = format!("teams/{team}/orders");
        let [endpoint, bucket, key, secret] = minio();
        let directory = tempfile::tempdir().unwrap();
        let policy = policy
            .to_string()
            .replace("BUCKET", &bucket)
            .replace("PREFIX", &prefix);
        std::fs::write(directory.path().join("policy.json"), policy).unwrap();

        for arguments in [
            format!("user add test {name} {SECRET_KEY}"),
            format!("policy create test {name} policy.json"),
            format!("policy attach test {name} --user {name}"),
        ] {
            let output = Command::new("mc")
                .args(["--config-dir", "config", "admin"])
                .args(arguments.split(' '))
                .env(
                    "MC_HOST_test",
                    endpoint.replace("://", &format!("://{key}:{secret}@")),
                )
                .current_dir(&directory)
                .output()
                .expect("mc must be on the PATH");
            assert!(output.status.success(), "{output:?}");
        }

        Self { name, prefix }
    }

    fn s3mq(&self, arguments: &str) -> S3mq {
        let [endpoint, bucket, ..] = minio();
        let place = if arguments.starts_with("check ") || arguments == BENCH {
            "--prefix"
        } else {
            "--lake-path"
        };
        s3mq(arguments)
            .args([
                place,
                &self.prefix,
                "--bucket",
                &bucket,
                "--endpoint",
                &endpoint,
            ])
            .env("AWS_ACCESS_KEY_ID", &self.name)
            .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    }

    /// Runs a command that must succeed without being denied anything.
    #[track_caller]
    fn may(&self, arguments: &str) -> Finished {
        let finished = self.s3mq(arguments).run();
        finished
            .exits(0)
            .check(!finished.stderr.contains("denied"), "something was denied");
        finished
    }

    #[track_caller]
    fn lacks(&self, arguments: &str, permission: &str) {
        self.s3mq(arguments).run().exits(1).complains(&[
            "access denied",
            "AccessDenied",
            permission,
        ]);
    }
}

#[test]
#[ignore = "needs MinIO and mc"]
fn each_role_works_with_its_policy() {
    let team = unique_name();
    let [reader, subscriber, writer, owner] = ["Reader", "Subscriber", "Writer", "Owner"]
        .map(|title| User::new(&documented(title), &team));

    writer.may("preload --versions 3");
    writer.may("checkpoint --at-version 2");
    writer.may(&format!("{PRODUCER} --group-commit"));

    for (user, command) in [
        (&reader, "consumer --start earliest"),
        (
            &subscriber,
            "consumer --subscription one --lease-seconds 60",
        ),
        (
            &subscriber,
            "consumer --subscription many --subscription-type shared --lease-seconds 60",
        ),
    ] {
        let consumed = user.may(command).event("consumed");
        assert_eq!(consumed["received"], 33, "{command}");
    }

    writer.s3mq("send").stdin_of("last\n").run().exits(0);
    assert!(reader.may("receive --format json").stdout.contains("last"));
    reader.may("stats");
    reader.may("subscription list");

    subscriber.may("subscription seek --subscription one --to earliest");
    subscriber.may("subscription delete --subscription one");

    reader.lacks(PRODUCER, "s3:PutObject");
    reader.lacks("consumer --subscription other", "s3:PutObject");

    owner.may("maintain --retention 1d");
    assert!(owner.may("clean --yes").stdout.contains("deleted"));
}

#[test]
#[ignore = "needs MinIO and mc"]
fn an_owner_benches_within_its_prefix() {
    let owner = User::new(&documented("Owner"), &unique_name());
    owner.may("check --round-trips 1");
    assert_eq!(owner.may(BENCH).received("100"), 100);
    User {
        prefix: "elsewhere".to_owned(),
        ..owner
    }
    .lacks(BENCH, "s3:ListBucket");
}

#[test]
#[ignore = "needs MinIO and mc"]
fn a_writer_need_not_delete_and_a_reader_must_get() {
    let team = unique_name();
    let [writer, reader] = ["Writer", "Reader"].map(|title| {
        let mut policy = documented(title);
        policy["Statement"].as_array_mut().unwrap().pop();
        User::new(&policy, &team)
    });
    let produced = writer.s3mq(PRODUCER).run();
    produced
        .exits(0)
        .check(produced.stderr.contains("5 objects are left"), "no warning");
    writer.lacks("check --round-trips 1", "s3:DeleteObject");
    reader.lacks("consumer", "s3:GetObject");
    reader.lacks("consumer --start 1", "s3:GetObject");
}

#[test]
#[ignore = "needs MinIO and mc"]
fn a_policy_may_demand_encryption() {
    let mut policy = documented("Owner");
    policy["Statement"].as_array_mut().unwrap().push(json!({
        "Effect": "Deny", "Action": ["s3:PutObject"], "Resource": ["arn:aws:s3:::BUCKET/*"],
        "Condition": {"Null": {"s3:x-amz-server-side-encryption": ["true"]}},
    }));

    for encryption in ["AES256", "aws:kms"] {
        let user = User::new(&policy, &unique_name());
        user.lacks(PRODUCER, "AWS_SERVER_SIDE_ENCRYPTION");

        let run = |command| {
            user.s3mq(command)
                .env("AWS_SERVER_SIDE_ENCRYPTION", encryption)
                .env("AWS_CHECKSUM_ALGORITHM", "SHA256")
                .run()
        };
        let produced = run(PRODUCER).exits(0).event("produced");
        assert_eq!(produced["checkpoints"]["failed"], 0, "{encryption}");

        let consumer = run("consumer --subscription one --lease-seconds 60");
        let consumed = consumer.exits(0).event("consumed");
        assert_eq!(consumed["received"], 30, "{encryption}");
    }
}
