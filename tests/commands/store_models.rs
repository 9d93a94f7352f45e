//! Which store models are refused, and how a modelled store is marked.

use crate::support::benches::model_file;
use crate::support::closed_port::closed_endpoint;
use crate::support::harness::s3mq;
use crate::support::store::Store;

const BENCH: &str = "bench --range-start 500 --range-end 500 --range-step 1 --seconds-to-stream 2 \
                     --autocommit-duration-ms 100 --quiet";

#[test]
fn a_model_that_is_wrong_is_refused_by_file_and_key() {
    let mut texts = Vec::new();
    let (_directory, wrong) =
        model_file(|text| text.replace("list]\np50_ms = 10", "list]\np50_ms = 'soon'"));
    let (_other_directory, copied) = model_file(|text| text.replace("constant", "s3-standard"));

    for command in ["serve", BENCH] {
        for model in [&wrong, &copied] {
            let finished = s3mq(command).arg("--store-model").arg(model).run();
            texts.push(finished.refusal());
        }
        texts.push(s3mq(command).arg("--store-model=s3-slow").run().refusal());
    }

    let on_real_store = s3mq(BENCH)
        .env("MINIO_S3_ENDPOINT", &closed_endpoint())
        .args(["--bucket=queue", "--store-model=s3-express"]);
    texts.push(on_real_store.run().refusal());
    let as_proxy = s3mq("serve --store-model s3-express --proxy").arg(closed_endpoint());
    texts.push(as_proxy.run().refusal());

    snapshot!(texts);
}

#[test]
fn without_a_model_nothing_is_modelled() {
    let finished = s3mq("bench --rate 500 --duration 0.5 --commit-interval 250ms --quiet").run();
    finished.exits(0);
    let json = finished.result(500);
    finished.check(json["run"]["store_model"].is_null(), "there is a model");
    finished.check(
        !finished.stdout.contains("modelled"),
        "it says that it is modelled",
    );
}

#[test]
fn a_modelled_server_tells_its_clients_that_it_is() {
    let store = Store::with("--store-model minio-lan");
    let finished = store.s3mq("check --round-trips 3").run();
    finished.exits(0);
    finished.check(
        finished.stdout.contains("(modelled: minio-lan)"),
        "it is not said",
    );
}
