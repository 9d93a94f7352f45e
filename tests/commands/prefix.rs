//! A bench touches what is below its own tables, and nothing beside them.

use rustix::process::Signal;

use crate::support::processes::{children, wait_for};
use crate::support::store::Store;

const SWEEP: &str = "bench --range-start 200 --range-end 200 --range-step 1 --seconds-to-stream 1 \
                     --autocommit-duration-ms 100";

#[test]
fn what_lies_beside_a_benchs_tables_is_left_alone() {
    let store = Store::start();
    // Each of these paths begins like one of the bench's own paths.
    let beside = ["runs/2000", "runs/20", "runs/200-old", "runs0/200", "runs-old"];
    for path in beside {
        store.s3mq("producer --rate max --messages 5 --lake-path").arg(path).run().exits(0);
    }
    let before = store.keys();
    store.s3mq(SWEEP).arg("--prefix=runs").run().exits(0);
    // Neither a table nor an object of the preflight is left.
    assert_eq!(store.keys(), before);
    for path in beside {
        let consumer = store.s3mq("consumer --lake-path").arg(path).run();
        consumer.exits(0);
        consumer.check(consumer.event("consumed")["received"] == 5, "it is not whole any more");
    }
}

#[test]
fn a_real_queue_in_the_place_of_a_rate_is_refused() {
    let store = Store::start();
    let stamped = format!("{}.000000 GET /index.html\n", s3mq_clock::wall_us() / 1_000_000);
    let (send, measure) = ("send", "producer --rate max --messages 5");
    for (prefix, commands, input) in [
        ("plain", &[send][..], "order\n"),
        ("stamped", &[send], &stamped),
        ("empty", &[send], ""),
        ("measured-later", &[send, measure], "order\n"),
        ("measured-first", &[measure, send], "order\n"),
    ] {
        for command in commands {
            store.s3mq(&format!("{command} --lake-path {prefix}/200")).stdin_of(input).run().exits(0);
        }
        let before = store.keys();
        let sweep =
            "bench --range-start 100 --range-end 200 --range-step 100 --duration 1s --keep-data --prefix";
        let refused = store.s3mq(sweep).arg(prefix).run();
        refused.exits(2).complains(&[&format!("s3mq clean --lake-path s3://s3mq/{prefix}/200")]);
        assert_eq!(store.keys(), before, "{prefix}");
    }
}

#[test]
fn messages_that_are_sent_to_the_table_of_a_running_bench_stay() {
    let store = Store::start();
    let bench = store.s3mq(SWEEP).arg("--prefix=joined").spawn();
    wait_for("its table", || {
        store.keys().iter().any(|key| key.starts_with("joined/200/_delta_log/")).then_some(())
    });
    bench.signal(Signal::STOP);
    store.s3mq("send --lake-path joined/200").stdin_of("order\n").run().exits(0);
    bench.signal(Signal::CONT);
    let bench = bench.finish();
    bench.check(bench.stderr.contains("is not emptied"), "no warning");
    let received = store.s3mq("receive --lake-path joined/200").run();
    received.exits(0).check(received.stdout.contains("order\n"), "the message is gone");
}

#[test]
fn kept_tables_can_be_read_and_do_not_pollute_the_next_run() {
    let store = Store::start();
    store.s3mq(SWEEP).arg("--prefix=kept").arg("--keep-data").run().exits(0);
    let keys = store.keys();
    assert!(!keys.is_empty() && keys.iter().all(|key| key.starts_with("kept/200/")), "{keys:?}");
    assert!(!keys.iter().any(|key| key.contains(".s3mq")), "{keys:?}");
    let consumer = store.s3mq("consumer --lake-path kept/200").run();
    consumer.exits(0);
    consumer.check(consumer.event("consumed")["received"] == 200, "not all of it was kept");

    let again = store.s3mq(SWEEP).arg("--prefix=kept").run();
    again.exits(0);
    again.check(
        again.read("benchmark-results/200.json").contains("\"received\": 200,"),
        "old messages were received",
    );
    assert_eq!(store.keys(), Vec::<String>::new());
}

#[test]
fn a_second_bench_on_one_prefix_is_refused_and_told_who_is_there() {
    let store = Store::start();
    let long = "bench --range-start 10 --range-end 10 --range-step 1 --seconds-to-stream 50 --prefix shared";
    let first = store.s3mq(long).spawn();
    wait_for("the first bench's children", || (!children(first.pid()).is_empty()).then_some(()));
    let second = store.s3mq(SWEEP).arg("--prefix=shared").run();
    second.exits(1).complains(&["another bench", "shared", &format!("process {} ", first.pid()), "--prefix"]);
    // Another prefix is free.
    store.s3mq(SWEEP).arg("--prefix=shared-not").run().exits(0);

    first.signal(Signal::INT);
    first.finish().exits(130);
    // The lock was given back by its holder, and the prefix is free again.
    store.s3mq(SWEEP).arg("--prefix=shared").run().exits(0);
}

const BENCH: &str = "bench --range-start 10 --range-end 10 --range-step 1 --seconds-to-stream 50";

#[test]
fn clean_asks_and_refuses_a_prefix_in_use() {
    let store = Store::start();
    store.s3mq("clean --yes").run().refuses(&["--lake-path", "--prefix"]);
    store.s3mq("clean --lake-path nowhere").run().exits(0);
    store.s3mq("producer --rate max --messages 5 --lake-path used/queue").run().exits(0);
    let before = store.keys();
    let asked = store.s3mq("clean --prefix used").run();
    asked.exits(2).complains(&["--yes"]);
    asked.check(asked.stdout.contains("used/queue: ") && asked.stdout.contains(" objects"), "what would go");
    assert_eq!(store.keys(), before);

    let bench = store.s3mq(BENCH).arg("--prefix=used").spawn();
    wait_for("the bench's children", || (!children(bench.pid()).is_empty()).then_some(()));
    wait_for("its table", || store.keys().iter().any(|key| key.starts_with("used/10/")).then_some(()));
    for place in ["--prefix used", "--lake-path used/10", "--prefix used/10"] {
        let refused = store.s3mq(&format!("clean {place} --yes")).run();
        refused.exits(1).complains(&["another bench", "used"]);
    }
    bench.signal(Signal::INT);
    bench.finish().exits(130);
    let cleaned = store.s3mq("clean --prefix used --yes").run();
    cleaned.exits(0);
    cleaned.check(cleaned.stdout.contains("deleted "), "how many");
    assert_eq!(store.keys(), Vec::<String>::new());
    // A prefix is also in use if a bench runs below it.
    let bench = store.s3mq(BENCH).arg("--prefix=used/below").spawn();
    wait_for("the bench's children", || (!children(bench.pid()).is_empty()).then_some(()));
    wait_for("its table", || (!store.keys().is_empty()).then_some(()));
    store.s3mq("clean --prefix used --yes").run().exits(1).complains(&["another bench", "used/below"]);
    bench.signal(Signal::INT);
    bench.finish().exits(130);
}
