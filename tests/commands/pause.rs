//! A consumer that pauses in the middle of a rate.

use crate::support::harness::s3mq;
use crate::support::store::Store;

const BENCH: &str =
    "bench --rate 1000 --seconds-to-stream 6 --autocommit-duration-ms 100 --warmup-seconds 0 --quiet";

#[test]
fn a_consumer_by_hand_pauses_and_receives_all() {
    let store = Store::start();
    let consumer =
        store.s3mq("consumer --lake-path queue --pause-seconds 1.5 --pause-after-seconds 0.5").spawn();
    store
        .s3mq("producer --lake-path queue --rate 1000 --messages 3000 --autocommit-duration-ms 100")
        .run()
        .exits(0);
    let consumer = consumer.finish();
    consumer.exits(0);
    let consumed = consumer.event("consumed");
    consumer.check(consumed["received"] == 3_000, &consumed["received"]);
    consumer.check(consumed["pause"]["seconds"].as_f64() >= Some(1.5), &consumed["pause"]);
    store.s3mq("consumer --lake-path queue --pause-seconds 1").run().refuses(&["--pause-after-seconds"]);
}

#[test]
fn a_pause_without_time_to_catch_up_is_refused() {
    s3mq(BENCH).arg("--consumer-pause=2.1").run().refuses(&["--consumer-pause 2.1", "2.0 s", "--duration 6"]);
}

#[test]
fn a_pause_in_which_messages_expire_is_refused() {
    let bench =
        "bench --s3-backend embedded --rate 100 --seconds-to-stream 60 --consumer-pause 15 --retention 10s";
    s3mq(bench).run().refuses(&["--consumer-pause 15", "--retention"]);
}
