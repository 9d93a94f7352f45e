//! What the program says of itself, `check`, and `serve`.

use std::fs;

use rustix::process::Signal;

use crate::support::harness::{SLOW_BUILD, s3mq};
use crate::support::store::{Store, VARIABLES};

const COMMANDS: [&str; 7] = [
    "bench", "producer", "consumer", "serve", "check", "preload", "maintain",
];

#[test]
fn the_version_and_the_results_say_how_the_binary_was_built() {
    let printed = s3mq("--version").run();
    let version = printed
        .exits(0)
        .stdout
        .trim_end()
        .strip_prefix("s3mq ")
        .unwrap();
    let bench = s3mq("bench --rate 100 --duration 100ms --commit-interval 50ms --quiet").run();
    let run = &bench.exits(0).result(100)["run"];
    assert_eq!(run["version"], version);

    let (number, build) = version.strip_suffix(')').unwrap().split_once(" (").unwrap();
    assert_eq!(number, env!("CARGO_PKG_VERSION"));
    if env!("S3MQ_BUILD_PROFILE") == "debug" {
        assert_eq!(build, "debug build");
        assert_eq!(run["build_profile"], "debug");
    } else {
        // Only a build that isn't fully optimized names its level after the commit.
        let (commit, profile) = build.split_once(", ").unwrap_or((build, "release"));
        let commit = commit.trim_end_matches("-modified");
        let is_known = commit.len() >= 7 && commit.chars().all(|c| c.is_ascii_hexdigit());
        printed.check(is_known || commit == "unknown commit", "no commit is named");
        assert_eq!(run["build_profile"], profile);
    }
}

#[test]
fn a_report_warns_of_results_whose_build_was_not_fully_optimized() {
    let bench =
        s3mq("bench --rate 100 --duration 100ms --commit-interval 50ms --quiet --output-dir out")
            .run();
    let file = bench.exits(0).path("out/100.json");
    let mut result = bench.json("out/100.json");

    // The oldest results don't name their build.
    for (profile, is_slow) in [
        ("debug", true),
        ("opt-level 1", true),
        ("release", false),
        ("", false),
    ] {
        result["run"]["build_profile"] = profile.into();
        fs::write(&file, result.to_string()).unwrap();

        let report = s3mq("report out").in_directory_of(&bench).run();

        let command_warns = report.exits(0).stderr.contains(SLOW_BUILD);
        assert_eq!(command_warns, is_slow, "{profile}");
        let page_warns = bench.read("report.html").contains(SLOW_BUILD);
        assert_eq!(page_warns, is_slow, "{profile}");
    }
}

#[test]
fn without_arguments_the_help_is_printed() {
    let finished = s3mq("").run();
    finished.exits(2);
    for command in COMMANDS {
        finished.check(
            finished.stderr.contains(&format!("\n  {command} ")),
            format_args!("{command} is missing"),
        );
    }
}

#[test]
fn each_commands_help_names_every_unit_default_and_variable() {
    for command in COMMANDS {
        let finished = s3mq(command).arg("--help").run();
        finished.exits(0);

        let text = finished
            .stdout
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        // An option begins a line, indented by six.
        let options: Vec<_> = finished.stdout.split("\n      --").skip(1).collect();
        for option in &options {
            let name = option
                .split(|c: char| c != '-' && !c.is_ascii_alphanumeric())
                .next()
                .unwrap();

            let variable = format!("S3MQ_{}]", name.to_uppercase().replace('-', "_"));
            let is_named = option.contains(&variable);
            let has_no_variable = name == "key";
            finished.check(
                is_named != has_no_variable,
                format_args!("--{name} does not name its variable"),
            );

            let units = match option.split_whitespace().nth(1) {
                Some("<PER_SECOND>") => "messages/second, or 20k",
                Some("<SECONDS>") => "seconds, or 500ms, 30s",
                Some("<MS>") => "milliseconds, or 100ms",
                Some("<BYTES>") => "bytes, or 300B, 1KiB",
                Some("<MIB>") => "in MiB",
                _ => "",
            };
            let option = option.split_whitespace().collect::<Vec<_>>().join(" ");
            finished.check(
                option.contains(units),
                format_args!("--{name} does not say `{units}`"),
            );
        }
        finished.check(options.len() > 2, "the options could not be told apart");

        if command != "serve" {
            let aws = [
                "AWS_S3_BUCKET",
                "AWS_S3_ACCESS_KEY",
                "AWS_S3_SECRET_ACCESS_KEY",
                "AWS_REGION",
                "MINIO_S3_REGION",
            ];
            for variable in VARIABLES.iter().chain(&aws) {
                finished.check(
                    text.contains(variable),
                    format_args!("{variable} is not explained"),
                );
            }
        }
    }
}

#[test]
fn the_general_help_explains_rust_log() {
    let general = s3mq("--help").run();

    general.check(
        general.stdout.contains("RUST_LOG"),
        "RUST_LOG is not explained",
    );
}

#[test]
fn asking_for_an_orchestrator_points_to_bench() {
    let finished = s3mq("orchestrator").run();

    finished.exits(2);
    finished.check(finished.stderr.contains("'s3mq bench'"), "there is no hint");
}

#[test]
fn a_check_says_what_it_tried_and_leaves_nothing() {
    let store = Store::start();
    let finished = store.s3mq("check --round-trips 3").run();
    finished.exits(0);
    let tried = finished
        .stdout
        .lines()
        .filter(|line| line.starts_with("ok  "))
        .count();
    finished.check(tried == 9, "not every check has its line");
    for trip in ["PUT ", "conditional PUT ", "GET ", "absent GET ", "LIST "] {
        let line = finished.stdout.lines().find(|line| line.starts_with(trip));
        let figures = line.map(|line| {
            line.split_whitespace()
                .rev()
                .take(2)
                .all(|cell| cell.parse::<f64>().is_ok())
        });
        finished.check(
            figures == Some(true),
            format_args!("no figures of the round trip {trip}"),
        );
    }
    assert!(store.keys().is_empty(), "{:?}", store.keys());
}

#[test]
fn a_server_says_how_to_reach_it_and_ends_when_asked_to() {
    // By default, the server makes its own keys and keeps objects in memory.
    let store = Store::from_server(s3mq("serve").spawn());
    store.s3mq("check --round-trips 1").run().exits(0);
    store.signal(Signal::TERM);
    let finished = store.finish();
    finished.exits(130);
    finished.check(finished.stderr.is_empty(), "it complains");
}

#[test]
fn a_server_on_a_taken_port_says_so() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let server = s3mq("serve --listen").arg(&address).run();
    snapshot!([server
        .check(server.stderr.contains(&address), "the address")
        .failure(1)]);
}
