//! Several producers and consumers at one rate.

use rustix::process::Signal;

use crate::support::benches::{counts, due_us};
use crate::support::harness::s3mq;
use crate::support::processes::{Process, children};
use crate::support::store::Store;

const BENCH: &str = "bench --rate 600 --seconds-to-stream 2 --autocommit-duration-ms 100 --quiet";

#[test]
#[ignore = "slow"]
fn four_producers_write_to_a_preloaded_table_that_is_emptied() {
    let store = Store::start();

    let finished = store
        .s3mq(BENCH)
        .arg("--producers=4")
        .arg("--raw-output")
        .arg("--preload-versions=5")
        .arg("--keep-data")
        .arg("--prefix=many")
        .run();

    finished.exits(0);
    let result = finished.result(600)["result"].take();
    finished.check(
        counts(&result["consumers"], "received") == [1_200],
        "all messages",
    );
    finished.check(
        counts(&result["consumers"], "first_version") == [6],
        "after the preload",
    );

    let schedule: Vec<_> = (0..1_200).map(|index| index * 1_000_000 / 600).collect();
    finished.check(due_us(&finished, &["600"]) == schedule, "due times");

    let is_below = |table: &str| store.keys().iter().any(|key| key.starts_with(table));
    assert!(is_below("many/600/_delta_log/"), "{:?}", store.keys());

    store
        .s3mq("bench --rate 600 --duration 1s --producers 4 --prefix many")
        .run()
        .exits(0);
    assert!(!is_below("many/600/"), "{:?}", store.keys());
}

#[test]
fn a_process_that_is_killed_is_named_and_none_is_left() {
    let mut texts = Vec::new();
    for role in [" producer 2 ", " consumer 2 "] {
        let bench =
            s3mq("bench --rate 600 --duration 1h --autocommit-duration-ms 100 --warmup-seconds 0")
                .arg("--producers=3")
                .arg("--group-commit")
                .arg("--consumers=2")
                .arg("--checkpoint-interval=0")
                .arg("--quiet")
                .spawn();
        bench.wait_for_rows("benchmark-results/600.consumer-2.csv");
        let processes = children(bench.pid());
        assert_eq!(processes.len(), 5, "{processes:?}");

        let victim = processes
            .iter()
            .find(|process| process.command.contains(role));
        victim.unwrap().signal(Signal::KILL);
        let finished = bench.finish();

        texts.push(finished.failure(1));
        finished.check(processes.iter().all(Process::is_gone), "a process is left");
        let whole = finished
            .files()
            .into_iter()
            .find(|file| !file.ends_with(".partial"));
        finished.check(whole.is_none(), format_args!("{whole:?} looks whole"));
    }

    snapshot!(texts);
}

#[test]
fn processes_that_do_not_go_together_are_refused() {
    snapshot!([
        s3mq(BENCH).arg("--producers=32").arg("--consumers=36").run().refusal(),
        s3mq(BENCH).arg("--consumers=0").run().refusal(),
        s3mq(BENCH).arg("--partition-by=key").run().refusal(),
        s3mq("bench --rate 9 --producers 2 --autocommit-duration-ms auto").run().refusal(),
        s3mq("producer --lake-path x --rate 9 --messages 9 --group-commit --autocommit-duration-ms auto")
            .run()
            .refusal(),
        s3mq("bench --rate 1 --seconds-to-stream 3 --producers 4").run().refusal()
    ]);
}
