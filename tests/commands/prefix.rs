//! A bench touches what is below its own tables, and nothing beside them.

use crate::support::store::Store;

const SWEEP: &str = "bench --range-start 200 --range-end 200 --range-step 1 --seconds-to-stream 1 \
                     --autocommit-duration-ms 100";

#[test]
fn what_lies_beside_a_benchs_tables_is_left_alone() {
    let store = Store::start();
    // Each of these paths begins like one of the bench's own paths.
    let beside = [
        "runs/2000",
        "runs/20",
        "runs/200-old",
        "runs0/200",
        "runs-old",
    ];
    for path in beside {
        store
            .s3mq("producer --rate max --messages 5 --lake-path")
            .arg(path)
            .run()
            .exits(0);
    }
    let before = store.keys();

    store.s3mq(SWEEP).arg("--prefix=runs").run().exits(0);

    // Neither a table nor an object of the preflight is left.
    assert_eq!(store.keys(), before);
    for path in beside {
        let consumer = store
            .s3mq("consumer --start earliest --lake-path")
            .arg(path)
            .run();
        consumer.exits(0);
        consumer.check(
            consumer.event("consumed")["received"] == 5,
            "it is not whole any more",
        );
    }
}

#[test]
fn a_real_queue_in_the_place_of_a_rate_is_refused() {
    let store = Store::start();
    let stamped = format!(
        "{}.000000 GET /index.html\n",
        s3mq_clock::wall_us() / 1_000_000
    );
    let send = "send";
    let measure = "producer --rate max --messages 5 --append-to-existing";

    let mut errors = Vec::new();
    for (prefix, commands, input) in [
        ("plain", &[send][..], "order\n"),
        ("stamped", &[send], &stamped),
        ("empty", &[send], ""),
        ("measured-later", &[send, measure], "order\n"),
        ("measured-first", &[measure, send], "order\n"),
    ] {
        for command in commands {
            store
                .s3mq(&format!("{command} --lake-path {prefix}/200"))
                .stdin_of(input)
                .run()
                .exits(0);
        }
        let before = store.keys();

        let sweep = "bench --range-start 100 --range-end 200 --range-step 100 --duration 1s --keep-data --prefix";
        let refused = store.s3mq(sweep).arg(prefix).run();

        errors.push(refused.failure(2));
        assert_eq!(store.keys(), before, "{prefix}");
    }

    snapshot!(errors);
}

#[test]
fn kept_tables_can_be_read_and_do_not_pollute_the_next_run() {
    let store = Store::start();

    store
        .s3mq(SWEEP)
        .arg("--prefix=kept")
        .arg("--keep-data")
        .run()
        .exits(0);

    let keys = store.keys();
    assert!(!keys.is_empty(), "{keys:?}");
    assert!(
        keys.iter().all(|key| key.starts_with("kept/200/")),
        "{keys:?}"
    );
    assert!(!keys.iter().any(|key| key.contains(".s3mq")), "{keys:?}");

    let consumer = store
        .s3mq("consumer --start earliest --lake-path kept/200")
        .run();
    consumer.exits(0);
    consumer.check(
        consumer.event("consumed")["received"] == 200,
        "not all of it was kept",
    );

    let again = store.s3mq(SWEEP).arg("--prefix=kept").run();

    again.exits(0);
    again.check(
        again
            .read("benchmark-results/200.json")
            .contains("\"received\": 200,"),
        "old messages were received",
    );
    assert_eq!(store.keys(), Vec::<String>::new());
}

#[test]
fn clean_asks_before_it_deletes() {
    let store = Store::start();
    let aimless = store.s3mq("clean --yes").run();
    store.s3mq("clean --lake-path nowhere").run().exits(0);
    store
        .s3mq("producer --rate max --messages 5 --commit-interval 1h --lake-path used/queue")
        .run()
        .exits(0);
    let before = store.keys();
    let asked = store.s3mq("clean --prefix used").run();
    asked.failure(2);
    assert_eq!(store.keys(), before);

    let cleaned = store.s3mq("clean --prefix used --yes").run();
    snapshot!([
        aimless.refusal(),
        asked.transcript(),
        cleaned.exits(0).transcript()
    ]);
    assert_eq!(store.keys(), Vec::<String>::new());
}
