//! A variable takes effect as a file's entry does, or the command says that it doesn't.

use std::fs;

use crate::support::harness::s3mq;
use crate::support::store::Store;

#[test]
fn capacity_refuses_the_variable_of_a_dry_run() {
    let search = |value| {
        s3mq("capacity --max-rate 50 --print-config")
            .env("S3MQ_DRY_RUN", value)
            .run()
    };
    search("true").refuses(&["S3MQ_DRY_RUN", "no dry run"]);
    search("false").exits(0);
}

#[test]
fn check_reads_the_file_that_the_variable_names() {
    let store = Store::start();
    let check = store.s3mq("check").env("S3MQ_CONFIG", "topic.toml");
    fs::write(check.path("topic.toml"), "rate = 5\nbucket = 'absent'").unwrap();

    let check = check.run();

    check.exits(1).complains(&["absent"]);
}

#[test]
fn properties_without_an_address_do_not_make_check_use_kafka() {
    let store = Store::start();
    let check = store.s3mq("check --round-trips 1");
    fs::write(check.path("topic.conf"), "linger.ms=20").unwrap();

    let check = check.env("S3MQ_KAFKA_PROPERTIES", "topic.conf").run();

    check.exits(0);
}

#[test]
fn a_command_names_the_variable_of_its_own_option_that_it_ignores() {
    let store = Store::start();
    for (line, variable, value) in [
        ("plan --rate 5 --payload-file orders", "S3MQ_KEY", "id"),
        ("send --lake-path q", "S3MQ_GROUP_COMMIT", "true"),
        ("stats --lake-path q", "S3MQ_METRICS_LISTEN", "127.0.0.1:0"),
        ("clean --lake-path q --yes", "S3MQ_PREFIX", "other"),
    ] {
        let command = store.s3mq(line).env(variable, value).stdin_of("one\n");
        fs::write(command.path("orders"), "{\"id\":1}\n").unwrap();

        let finished = command.run();

        let words = format!("ignores {variable}");
        finished.exits(0);
        finished.check(finished.stderr.contains(&words), &words);
    }
}

#[test]
fn a_flag_that_replaces_the_conditions_of_a_variable_gets_a_warning() {
    let bench = |flags: &str| {
        let bench = s3mq(&format!("bench --print-config {flags}"));
        bench.env("S3MQ_ASSERT", "max<1ms").run()
    };

    let replaced = bench("--assert lost=0");
    let repeated = bench("--assert lost=0 --assert max<1ms");

    replaced.check(replaced.stderr.contains("of S3MQ_ASSERT"), "the warning");
    assert_eq!(repeated.exits(0).stderr, "");
}

#[test]
fn kafka_refuses_a_variable_whose_entry_it_would_refuse() {
    s3mq("bench --transport kafka --print-config")
        .env("S3MQ_DRY_RUN", "true")
        .run()
        .refuses(&["S3MQ_DRY_RUN has no meaning on Kafka"]);
}

#[test]
fn an_action_on_subscriptions_refuses_the_flags_of_another_but_skips_its_variables() {
    let store = Store::start();
    let send = store.s3mq("send --lake-path q").stdin_of("one\n");
    send.run().exits(0);
    let receive = store.s3mq("receive --lake-path q --subscription billing");
    receive.run().exits(0);
    let action = |words: &str| store.s3mq(&format!("subscription {words} --lake-path q"));

    let slip = action("delete --subscription billing --to earliest").run();
    let narrowed = action("list --subscription billing").run();
    let listed = action("list").env("S3MQ_SUBSCRIPTION", "other").run();

    slip.refuses(&["takes no --to"]);
    narrowed.refuses(&["takes no --subscription"]);
    assert_eq!(listed.exits(0).stdout, "billing\n");
    let warning = "ignores S3MQ_SUBSCRIPTION";
    listed.check(listed.stderr.contains(warning), warning);
}
