//! A command that s3mq advises can be pasted into a shell, and works.

use std::fs;
use std::path::Path;

use clap::CommandFactory;
use s3mq::cli::Cli;

use crate::support::harness::{S3mq, files_below};
use crate::support::store::Store;

#[test]
fn the_advised_clean_finds_the_same_table_on_the_same_store() {
    let store = Store::start();
    let without_address = |arguments| -> S3mq {
        store
            .s3mq(arguments)
            .env_remove("MINIO_S3_ENDPOINT")
            .env_remove("MINIO_S3_BUCKET")
    };
    let send = store.s3mq("send --lake-path").arg("R&D's $tests/100");
    send.stdin_of("paid\n").run().exits(0);
    let bench = without_address("bench --rate 100 --duration 1s --bucket s3mq")
        .args(["--prefix", "R&D's $tests", "--endpoint", store.endpoint()])
        .run();

    let advice = bench.exits(2).stderr.rsplit('`').nth(1).unwrap();
    let mut clean = without_address("");
    for word in &shlex::split(advice).unwrap()[1..] {
        clean = clean.arg(word);
    }
    clean.arg("--yes").run().exits(0);
    assert!(!store.keys().iter().any(|key| key.contains("/100/")));
}

#[test]
fn every_command_in_the_sources_has_the_flags_that_follow_it() {
    let definition = Cli::command();
    let mut checked = 0;

    for file in files_below(Path::new("src")) {
        let source = fs::read_to_string(Path::new("src").join(&file)).unwrap_or_default();
        for after_program in source.split("s3mq ").skip(1) {
            let line = after_program
                .split(['`', '"', '\n', ';', ',', ')'])
                .next()
                .unwrap();
            let command = line.split(' ').next().unwrap();
            if definition.find_subcommand(command).is_none() {
                continue;
            }

            for flag in line.split([' ', '=']).filter(|word| word.starts_with("--")) {
                // A flag alone may lack its value, or other flags.
                let error = s3mq::fuzz::command_line(&[command, flag])
                    .err()
                    .unwrap_or_default();
                assert!(!error.contains("unexpected argument"), "{file}: {line}");
                checked += 1;
            }
        }
    }

    assert!(checked > 50, "{checked}");
}
