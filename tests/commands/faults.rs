//! Faults that are asked for on the command line.

use rustix::process::Signal;
use serde_json::Value;

use crate::support::benches::toml_file;
use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;
use crate::support::snapshots::masked;
use crate::support::store::Store;

const BENCH: &str = "bench --range-start 500 --range-end 500 --range-step 1 --seconds-to-stream 1 \
                     --autocommit-duration-ms 250 --quiet";

#[test]
fn a_file_that_is_wrong_is_refused_by_file_rule_and_key() {
    let mut texts = Vec::new();
    let (_directory, path) = toml_file("[[rule]]\nname = 'storm'\naction = 'status'\nstatus = 700");
    for command in ["serve", BENCH] {
        texts.push(s3mq(command).arg("--faults").arg(&path).run().refusal());
        texts.push(s3mq(command).arg("--faults=/absent.toml").run().refusal());
    }
    let (_directory, right) = toml_file("[[rule]]\naction = 'reset'");
    texts.push(
        s3mq(BENCH)
            .env("MINIO_S3_ENDPOINT", "http://127.0.0.1:1")
            .env("MINIO_S3_BUCKET", "queue")
            .arg("--faults")
            .arg(&right)
            .run()
            .refusal(),
    );
    snapshot!(texts);
}

/// A figure that was taken under faults can't be mistaken for one of a store as it is.
#[test]
fn every_result_says_that_there_were_faults() {
    let (_directory, path) = toml_file(
        "seed = 7\n[[rule]]\nkey = '*.parquet'\nprobability = 0.5\naction = 'delay'\ndelay_ms = 1",
    );
    let name = path.display().to_string();
    let injected = format!("faults injected: {name}");
    let finished = s3mq(BENCH).arg("--faults").arg(&path).run();
    finished.exits(0);
    let first = finished.stdout.lines().next().unwrap();
    finished.check(first.ends_with(&format!(", {injected}")), first);
    snapshot!([lines_with(&finished.said(), &format!("{injected};"))]);
    let run = &finished.result(500)["run"];
    let rule = serde_json::json!({"key": "*.parquet", "probability": 0.5, "action": "delay", "delay_ms": 1});
    let rules = serde_json::json!({"file": name, "seed": 7, "rules": [rule]});
    finished.check(run["faults"] == rules, format_args!("{}", run["faults"]));
    let row = finished.rows("summary.csv").remove(0);
    finished.check(row["faults"] == name, &row["faults"]);
    finished.check(
        row["store_server"].ends_with(" (faults injected)"),
        &row["store_server"],
    );
    finished.check(row["store_model"].is_empty(), &row["store_model"]);
}

#[test]
fn a_bench_learns_of_faults_from_the_server_header() {
    let mut texts = Vec::new();
    let (_directory, path) = toml_file("[[rule]]\nkey = 'nothing'\naction = 'reset'");
    let mut server = s3mq("serve --store-model minio-lan")
        .arg("--faults")
        .arg(&path)
        .spawn();
    let said = format!("# faults injected: {}", path.display());
    server.wait_for_line("that there are faults", |line| (line == said).then_some(()));
    let store = Store::from_server(server);

    let mut proxy = store
        .s3mq("serve")
        .arg("--faults")
        .arg(&path)
        .arg("--proxy")
        .arg(store.endpoint())
        .spawn();
    let endpoint = proxy.wait_for_line("its endpoint", |line| {
        line.strip_prefix("export MINIO_S3_ENDPOINT=")
            .map(str::to_owned)
    });

    for (endpoint, note_of_proxy) in [(store.endpoint(), ""), (&endpoint, " (faults injected)")] {
        let finished = store.s3mq(BENCH).env("MINIO_S3_ENDPOINT", endpoint).run();

        finished.exits(0);
        texts.push(lines_with(&finished.said(), "calls itself"));
        let name = format!(" (modelled: minio-lan; faults injected){note_of_proxy}");
        let summary = finished.read("benchmark-results/summary.csv");
        finished.check(summary.contains(&format!("{name},")), &summary);
    }

    snapshot!(texts);
}

#[test]
fn without_faults_there_are_none_in_the_result() {
    let finished = s3mq(BENCH).run();
    finished.exits(0);
    let result = &finished.result(500)["result"];
    finished.check(
        result["faults"] == Value::Array(Vec::new()),
        "there are faults",
    );
    finished.check(
        !finished.stdout.contains("faults"),
        "the console speaks of faults",
    );
}

#[test]
fn serve_says_at_its_end_what_fired_and_logs_each_time() {
    let (_directory, path) = toml_file(
        "[[rule]]\nname = 'no list'\nmethod = 'LIST'\naction = 'status'\nstatus = 500\ntimes = 1",
    );
    let store = Store::from_server(
        s3mq("serve")
            .arg("--faults")
            .arg(&path)
            .env("RUST_LOG", "s3mq=info")
            .spawn(),
    );
    // The request is tried again.
    store.s3mq("check --round-trips 1").run().exits(0);
    store.signal(Signal::INT);
    let finished = store.finish();
    finished.exits(130);
    let fired = masked(
        &lines_with(&finished.stdout, "fault rule"),
        r"of \d+",
        "of [MATCHED]",
    );
    snapshot!([fired, lines_with(&finished.stderr, "no list")]);
}

#[test]
fn a_proxy_puts_faults_in_front_of_another_store() {
    // Every run writes at least two log entries, so the rule fires.
    let (_directory, path) = toml_file(
        "[[rule]]\nname = 'lost'\nmethod = 'PUT'\nkey = '*/_delta_log/*.json'\nevery = 2\naction = 'apply-then-reset'",
    );
    let store = Store::start();
    let mut proxy = store
        .s3mq("serve")
        .arg("--faults")
        .arg(&path)
        .arg("--proxy")
        .arg(store.endpoint())
        .spawn();

    let line =
        |wanted: &'static str| move |line: &str| line.strip_prefix(wanted).map(str::to_owned);
    let upstream = proxy.wait_for_line("what it is before", line("# proxy at "));
    snapshot!([upstream.replace(store.endpoint(), "[STORE]")]);
    let endpoint = proxy.wait_for_line("its endpoint", line("export MINIO_S3_ENDPOINT="));

    let finished = store.s3mq(BENCH).env("MINIO_S3_ENDPOINT", &endpoint).run();

    finished.exits(0);
    let result = &finished.result(500)["result"];
    finished.check(
        result["consumer"]["received"] == 500,
        format_args!("not all came: {result}"),
    );
    // The faults are the proxy's, so the bench doesn't know of them.
    finished.check(
        result["faults"] == Value::Array(Vec::new()),
        "the bench knows of faults",
    );

    proxy.signal(Signal::INT);
    let finished = proxy.finish();

    finished.exits(130);
    let fired = finished.stdout.lines().find_map(|line| {
        line.strip_prefix("# fault rule 1 \"lost\" (apply-then-reset; ")?
            .split_once(": fired ")
    });
    finished.check(
        fired.is_some_and(|(_, fired)| !fired.starts_with("0 ")),
        "no answer was lost",
    );
}

#[test]
fn options_that_conflict_with_proxy_are_refused() {
    let mut texts = Vec::new();
    let proxy = || s3mq("serve --proxy http://127.0.0.1:1");
    texts.push(proxy().arg("--data-dir=data").run().refusal());
    texts.push(proxy().arg("--bucket=mine").run().refusal());
    texts.push(
        proxy()
            .arg("--bucket=mine")
            .arg("--data-dir=data")
            .run()
            .refusal(),
    );
    for wrong in [
        "https://127.0.0.1:1",
        "127.0.0.1:1",
        "http://127.0.0.1:1/path",
    ] {
        texts.push(s3mq("serve --proxy").arg(wrong).run().refusal());
    }
    let (_directory, path) =
        toml_file("[[rule]]\naction = 'reset'\n[[rule]]\nname = 'x'\naction = 'ignore-condition'");
    texts.push(proxy().arg("--faults").arg(&path).run().refusal());
    snapshot!(texts);
}

#[test]
fn the_debug_log_names_slow_and_broken_requests_but_no_message() {
    let (_directory, path) = toml_file(
        "[[rule]]\nkey = '*.parquet'\naction = 'delay'\ndelay_ms = 600\n\
         [[rule]]\nmethod = 'PUT'\nkey = '*01.json'\nnth = [1]\naction = 'apply-then-reset'",
    );
    let store = Store::with(&format!("--faults {}", path.display()));
    let command = store.s3mq("send --lake-path orders").stdin_of("private\n");
    let finished = command.env("RUST_LOG", "s3mq=debug").run();
    finished.exits(0);

    let slow = lines_with(&finished.stderr, "a request was slow");
    finished.check(slow.contains(".parquet"), "the slow file is named");
    let retried = lines_with(&finished.stderr, "retrying a request");
    finished.check(retried.contains("network_error="), "the retry has a cause");
    finished.check(!finished.stderr.contains("private"), "no message is logged");
}
