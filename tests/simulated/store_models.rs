//! The times and notifications of the embedded store when it imitates another store.

use s3mq_testkit::S3;

use crate::support::benches::{model_file, without_figures};
use crate::support::closed_port::closed_endpoint;
use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;
use crate::world;

const BENCH: &str = "bench --range-start 500 --range-end 500 --range-step 1 --seconds-to-stream 2 \
                     --autocommit-duration-ms 100 --quiet";

#[test]
fn a_bench_over_a_model_takes_its_times_and_says_so() {
    let (_directory, path) = model_file(|text| text);

    let finished = s3mq(BENCH).arg("--store-model").arg(&path).run();

    finished.exits(0);
    let json = finished.result(500);
    let model = &json["run"]["store_model"];
    finished.check(model["name"] == "constant", format_args!("{model}"));
    finished.check(model["seed"] == 3, format_args!("{model}"));
    finished.check(
        model["operations"]["put-conditional"]["p99_ms"] == 60.0,
        format_args!("{model}"),
    );
    let store = json["run"]["store"].as_str().unwrap();
    finished.check(
        store.ends_with(", modelled: constant"),
        format_args!("{store}"),
    );
    let consumer = &json["result"]["consumer"];
    let producer = &json["result"]["producer"];
    let server = producer["store_server"].as_str().unwrap();
    finished.check(
        server.ends_with(" (modelled: constant)"),
        format_args!("{server}"),
    );

    // The data file, half of the commit, half of the entry's GET (it may have looked as the commit
    // took effect). The data file's GET may run beside them. The minimum is exact.
    let min_us = consumer["latency"]["min_us"].as_u64().unwrap();
    finished.check(min_us >= 80_000, format_args!("a message took {min_us} us"));

    snapshot!([
        finished.stdout.lines().next().unwrap(),
        &lines_with(&finished.said(), "constant;")
    ]);
}

#[s3mq_testkit::test]
async fn a_check_says_how_commits_are_found() {
    let mut texts = Vec::new();
    for store in [S3::default().model("minio-lan"), S3::default()] {
        let check = world::start(store).await.run("check --round-trips 3").await;
        texts.push(without_figures(
            &["notifications", "If-Match"]
                .map(|word| lines_with(&check.exits(0).stdout, word))
                .join("\n"),
        ));
    }
    snapshot!(texts);
}

#[test]
fn a_bench_says_how_commits_are_found() {
    snapshot!(["", "--poll adaptive"].map(|poll| {
        let bench = s3mq(&format!("{BENCH} --store-model minio-lan {poll}")).run();
        without_figures(&lines_with(&bench.exits(0).said(), "notification"))
    }));
}

#[test]
fn a_client_far_from_its_store_is_told_so() {
    let operations = [
        "get",
        "get-absent",
        "head",
        "put",
        "put-conditional",
        "list",
        "delete",
    ];
    let times = operations.map(|name| format!("[operations.{name}]\np50_ms = 200\np99_ms = 201\n"));
    let (_directory, file) = model_file(|_| format!("name = 'far'\n{}", times.concat()));
    let bench =
        s3mq("bench --s3-backend embedded --rate 100 --duration 5s --slo mean<700ms --store-model")
            .arg(file)
            .run();
    snapshot!([lines_with(&bench.exits(4).said(), "round trip")]);
}

#[s3mq_testkit::test]
async fn a_modelled_express_is_billed_at_its_prices() {
    let store = world::start(S3::default().model("s3-express")).await;
    let results = tempfile::tempdir().unwrap();
    let bench = format!(
        "bench --rate 100 --duration 3s --commit-interval 100ms --output-dir {}",
        results.path().display()
    );
    for further in ["", "--s3-backend embedded --store-model s3-express"] {
        let finished = store.run(&format!("{bench} {further}")).await;
        finished.exits(0);
        finished.check(finished.stdout.contains("at S3 Express"), "the prices");
    }
}

#[test]
fn only_the_flag_of_a_model_overrides_the_variables_of_a_store() {
    let bench = |options: &str| {
        s3mq(&format!("bench --rate 20 --duration 1s {options}"))
            .env("MINIO_S3_ENDPOINT", &closed_endpoint())
            .env("MINIO_S3_BUCKET", "mine")
    };
    let modelled = bench("--store-model s3-standard").run();
    let store = &modelled.exits(0).result(20)["run"]["store"];
    assert_eq!(store, "embedded, in memory, modelled: s3-standard");

    let from_file = bench("--config model.toml");
    std::fs::write(from_file.path("model.toml"), "store-model = 's3-standard'").unwrap();
    for refused in [
        from_file,
        bench("").env("S3MQ_STORE_MODEL", "s3-standard"),
        bench("--store-model s3-standard --bucket mine"),
    ] {
        refused.run().exits(2).complains(&["--s3-backend embedded"]);
    }
}
