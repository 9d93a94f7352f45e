//! A leader and its workers as processes. Deadlines and large fleets are tested in the library, on
//! a paused clock.

use std::fs;

use serde_json::{Value, json};

use crate::support::fleet::{RUN, fetch_report, leader, worker};
use crate::support::harness::{self, Running, S3mq, s3mq};
use crate::support::snapshots::masked;
use crate::support::store::Store;

#[test]
#[ignore = "slow"]
fn a_fleet_gives_the_files_of_a_local_bench_and_stores_them() {
    let store = Store::start();
    let bench = "bench --rate 200 --seconds-to-stream 2 --producers 2 --consumers 2 --raw-output --preload-versions 3 \
                 --payload-file mine.jsonl";
    let with_payload = |command: S3mq| {
        fs::write(
            command.path("mine.jsonl"),
            format!("{}\n", json!({ "text": "x".repeat(300) })),
        )
        .unwrap();
        command.run()
    };

    let workers =
        ["a --role producer", "b --role consumer"].map(|name| worker(&store, name).spawn());
    let led = with_payload(leader(&store, bench));
    let local = with_payload(s3mq(bench));

    assert_eq!(led.exits(0).files(), local.exits(0).files());
    for worker in workers.map(Running::finish) {
        worker
            .exits(0)
            .check(worker.files().is_empty(), "it left files");
    }

    let result = led.result(200)["result"].take();
    let local_result = local.result(200)["result"].take();
    assert_eq!(led.received("200"), 800);
    assert_eq!(local_result["fleet"], Value::Null);
    assert!(result["producer"]["data_bytes"].as_u64() > Some(400 * 300));
    let raw = led.read("benchmark-results/200.consumer-2.raw.csv");
    assert_eq!(raw.lines().count(), 401);

    for (index, kind) in ["producer", "consumer"].into_iter().enumerate() {
        let host = &result["fleet"]["hosts"][index];
        assert_eq!(
            host["roles"],
            json!([format!("{kind} 1 of 2"), format!("{kind} 2 of 2")])
        );
        let bound = |name: &str| host["offset_before"][name].as_i64().unwrap();
        assert!(bound("min_us") <= 0, "{host}");
        assert!(0 <= bound("max_us"), "{host}");
        assert!(host["machine"]["cpu"].is_string(), "{host}");
    }

    let keys = store.keys();
    let stored: Vec<_> = keys
        .iter()
        .filter_map(|key| key.strip_prefix("runs/a/_s3mq/results/"))
        .collect();
    assert_eq!(stored, harness::files_below(&led.path("benchmark-results")));
    assert_eq!(keys.len(), stored.len() + 1, "{keys:?}");

    fetch_report(&store, &led);
    store
        .s3mq("compare --force")
        .arg(RUN)
        .arg(local.path("benchmark-results"))
        .run()
        .exits(0);

    let late = [leader(&store, "bench --rate 1"), worker(&store, "late")];
    snapshot!(late.map(|host| masked(
        &host.run().failure(1),
        r"leader \S+-\d+",
        "leader [LEADER]"
    )));

    store
        .s3mq("clean --yes --results --run")
        .arg(RUN)
        .run()
        .exits(0);
    assert_eq!(store.keys(), [""; 0]);
}

#[test]
fn wrong_options_are_refused() {
    let commands = [
        "bench --run runs/a",
        "bench --workers 2",
        "bench --rate 1 --run runs/a --workers 2",
        "worker --run runs/a",
        "worker --run runs/a --name ../a",
    ];
    snapshot!(commands.map(|command| s3mq(command).run().refusal()));
}
